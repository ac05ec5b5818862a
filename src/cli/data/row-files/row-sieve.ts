import { KeySet } from './key-set.ts';
import type { RowOptions } from './row-flags.ts';

/** The numbers of rows that --repeated-keys and --skip-missing-keys have left out. */
export interface LeftOut {
  readonly repeated: number;
  readonly missing: number;
}

export type SieveRules = Pick<RowOptions, 'repeatedKeys' | 'skipMissingKeys'>;

export function leavesRowsOut({ repeatedKeys, skipMissingKeys }: SieveRules): boolean {
  return repeatedKeys !== undefined || skipMissingKeys === true;
}

/**
 * Chooses the rows to leave out during one reading of a file, and removes them from later readings. It knows a row by
 * its number, because several rows of JSON may share a line.
 */
export class RowSieve {
  readonly leftOut: { repeated: number; missing: number };
  readonly #rules: SieveRules;
  readonly #keys: KeySet;
  /** Has a 1 at the number of each row that is left out. */
  #marks = new Uint8Array(1024);
  #count = 0;

  /** `before` counts the rows that an earlier sieve has left out. */
  constructor(rules: SieveRules, isComposite: boolean, before: LeftOut = { repeated: 0, missing: 0 }) {
    this.leftOut = { ...before };
    this.#rules = rules;
    this.#keys = new KeySet(isComposite);
  }

  /** Records the key of the next row, and decides which rows to leave out. `key` is undefined if the row has none. */
  add(key: string | undefined): void {
    const { repeatedKeys, skipMissingKeys } = this.#rules;
    const number = ++this.#count;
    if (number === this.#marks.length) this.#marks = Buffer.concat([this.#marks], 2 * number);
    if (key === undefined && skipMissingKeys) {
      this.#marks[number] = 1;
      this.leftOut.missing += 1;
    }
    if (key === undefined || repeatedKeys === undefined) return;
    const earlier = this.#keys.put(key, number);
    if (earlier === 0) return;
    this.#marks[repeatedKeys === 'last' ? earlier : number] = 1;
    this.leftOut.repeated += 1;
  }

  /** Passes the keys of all rows to `add`. Returns a function that reads only the rows that are kept. */
  async sift<T>(
    read: () => AsyncIterable<readonly T[]>,
    keyOf: (row: T) => string | undefined,
  ): Promise<() => AsyncIterable<T[]>> {
    for await (const rows of read()) for (const row of rows) this.add(keyOf(row));
    return () => this.kept(read());
  }

  async *kept<T>(groups: AsyncIterable<readonly T[]>): AsyncIterable<T[]> {
    let number = 0;
    for await (const rows of groups) {
      const staying = rows.filter(() => this.#marks[++number] !== 1);
      if (staying.length > 0) yield staying;
    }
  }
}

import { BitacoraError } from '../../runtime/errors.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { IdSet } from '../../store/id-set.ts';
import type { StoredValue } from '../../store/store.ts';
import { pageBits } from '../columns/column.ts';
import type { Block } from '../columns/row-pages.ts';
import type { SavedRows } from '../memory/saved-rows.ts';

/**
 * Keeps a query's result consistent with one point in time, although rows change while the query yields to other
 * requests.
 */
export interface Moment {
  /** Estimates the memory that this object holds, without saved rows. */
  readonly bytes: number;
  /**
   * Returns whether the query should examine a row that it has reached. If this method is absent, every row is
   * examined.
   */
  enters?(id: number): boolean;
  /**
   * Adds a block of matches that were found in columns to the result. It removes from `block` the rows that the query
   * must skip, and calls `add` for the rest. Returns what `add` returns: the number of rows that the caller still has
   * to read one by one.
   */
  take(block: Block, add: () => number): number;
  /** Notes that a row is about to change, or has just been added. */
  changing(id: number, isNew: boolean): void;
  /**
   * Sets aside a row that cannot be decoded until its schema is fetched. The query waits for the schema before it
   * continues.
   */
  putOff(id: number, key: string, value: StoredValue): void;
  /**
   * Examines the rows that were set aside because they changed during the query, or because their schema was missing.
   * Returns false if the query has to pause before all are done.
   */
  catchUp(isWalkDone: boolean): boolean;
  /** Frees the saved rows. */
  release?(): void;
}

/**
 * Makes a result reflect the table as it is when the query finishes. Rows that change during the query are examined
 * again at the end.
 */
export class End implements Moment {
  readonly #again = new Set<number>();
  readonly #examineAgain: (id: number) => boolean;

  constructor(examineAgain: (id: number) => boolean) {
    this.#examineAgain = examineAgain;
  }

  get bytes(): number {
    return 32 * this.#again.size;
  }

  take(_block: Block, add: () => number): number {
    return add();
  }

  changing(id: number): void {
    this.#again.add(id);
  }

  putOff(id: number): void {
    this.#again.add(id);
  }

  catchUp(isWalkDone: boolean): boolean {
    if (!isWalkDone) return true;
    for (const id of this.#again) {
      this.#again.delete(id);
      if (!this.#examineAgain(id)) return false;
    }
    return true;
  }
}

type Saved = SavedRows<readonly [key: string, value: StoredValue]>;

/**
 * Makes a result reflect the table as it was when the query began, by saving the old value of each row that is about to
 * change.
 */
export class Beginning implements Moment {
  /**
   * The ids of the rows that the query must skip, because it has handled them already or they were added after it
   * began. A row that was tested and did not match may be missing from the set. That is harmless, because a second test
   * would reject the same value again.
   */
  readonly #done = new IdSet();
  readonly #saved: Saved;
  readonly #rowOf: (id: number) => EntryCursor | undefined;
  readonly #examineSaved: (key: string, value: StoredValue) => boolean;
  #hasLostRows = false;

  constructor(
    openSaved: (onLost: () => void) => Saved,
    rowOf: (id: number) => EntryCursor | undefined,
    examineSaved: (key: string, value: StoredValue) => boolean,
  ) {
    this.#saved = openSaved(() => {
      this.#hasLostRows = true;
    });
    this.#rowOf = rowOf;
    this.#examineSaved = examineSaved;
  }

  get bytes(): number {
    return this.#done.bits.length;
  }

  enters(id: number): boolean {
    if (this.#done.has(id)) return false;
    this.#done.add(id);
    return true;
  }

  take(block: Block, add: () => number): number {
    const { offsets } = block;
    const base = block.page << pageBits;
    if (this.#done.addRange(block.start, block.end)) for (const id of block.others) this.#done.delete(id);
    else {
      let count = 0;
      for (const offset of offsets.subarray(0, block.count)) if (this.enters(base + offset)) offsets[count++] = offset;
      block.count = count;
    }
    const left = add();
    for (let i = 0; i < left; i += 1) this.#done.delete(base + offsets[i]!);
    return left;
  }

  changing(id: number, isNew: boolean): void {
    const entry = this.enters(id) && !isNew ? this.#rowOf(id) : undefined;
    if (entry !== undefined) this.putOff(id, entry.keyText, entry.copy());
  }

  putOff(_id: number, key: string, value: StoredValue): void {
    if (!this.#hasLostRows) this.#saved.push([key, value], key.length + value.latin1.length);
  }

  release(): void {
    this.#saved.clear();
  }

  /**
   * Examines the values that were saved because their rows changed before the query reached them, or because their
   * schema was missing. The query calls this after each pause, so that the values do not pile up. Returns false if the
   * query has to pause before all are done.
   */
  catchUp(): boolean {
    if (this.#hasLostRows) {
      throw new BitacoraError(
        'query_too_slow',
        'Rows change faster than the query can add them to its groups. Try again later.',
      );
    }
    while (this.#saved.last !== undefined) {
      if (!this.#examineSaved(...this.#saved.take()!)) return false;
    }
    return true;
  }
}

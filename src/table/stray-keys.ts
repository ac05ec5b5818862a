import { randomBytes } from 'node:crypto';
import type { KeyCopy, Store } from '../store/store.ts';

/**
 * A mark is the name of a node's list of stray keys. These two marks stand for no list: `none` says that the node has
 * found no stray key, and `any` says that any key may lie outside its home.
 */
export const strayMarks = { none: '', any: '*' } as const;

export const strayKeysMax = 1_000;
const strayBytesMax = 128 * 1024;

/**
 * Lists the keys that have a record outside their home, although PARTITIONER promises that none has. The nodes of a
 * divided table look only these keys up in all partitions. A key has one character for each byte.
 */
export class StrayKeys {
  readonly #store: Pick<Store, 'copies'>;
  readonly #keys = new Set<string>();
  #bytes = 0;
  #mark: string | undefined = strayMarks.none;

  constructor(store: Pick<Store, 'copies'>) {
    this.#store = store;
  }

  get keys(): ReadonlySet<string> {
    return this.#keys;
  }

  /**
   * A name for the list, which changes whenever the list does. It is random so that it reveals no keys, because other
   * nodes read it from a page that needs no login.
   */
  get mark(): string {
    this.#mark ??= this.#keys.size === 0 ? strayMarks.none : randomBytes(9).toString('base64url');
    return this.#mark;
  }

  /** Adds the key to the list. Returns false if the list has no room for it. */
  add(key: string): boolean {
    if (this.#keys.has(key)) return true;
    if (this.#keys.size >= strayKeysMax || this.#bytes + key.length > strayBytesMax) return false;
    this.#keys.add(key);
    this.#bytes += key.length;
    this.#mark = undefined;
    return true;
  }

  /** Forgets each key that no longer has a record outside its home in memory. */
  prune(homeOf: (key: Buffer) => number): void {
    for (const key of this.#keys) {
      if (this.#copiesOf(key, homeOf, 0).length > 0) continue;
      this.#keys.delete(key);
      this.#bytes -= key.length;
      this.#mark = undefined;
    }
  }

  /** Returns the first key that has a value outside its home, with that copy. */
  firstLive(homeOf: (key: Buffer) => number, nowMs: number): { key: Buffer; copy: KeyCopy } | undefined {
    for (const key of this.#keys) {
      const copy = this.#copiesOf(key, homeOf, nowMs).find(({ isLive }) => isLive);
      if (copy !== undefined) return { key: Buffer.from(key, 'latin1'), copy };
    }
    return undefined;
  }

  clear(): void {
    this.#keys.clear();
    this.#bytes = 0;
    this.#mark = undefined;
  }

  #copiesOf(text: string, homeOf: (key: Buffer) => number, nowMs: number): KeyCopy[] {
    const key = Buffer.from(text, 'latin1');
    const home = homeOf(key);
    return this.#store.copies(key, nowMs).filter(({ partition }) => partition !== home);
  }
}

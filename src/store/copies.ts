/** The last record of a key in one partition. */
export interface Copy {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly isTombstone: boolean;
  /** Whether the tombstone stands for a value that the table does not keep. It wins and loses as that value does. */
  readonly isLeftOut?: boolean | undefined;
}

/** The fields that decide which copy of a key wins. */
type Contender = Pick<Copy, 'partition' | 'timestampMs'> & Partial<Copy>;

/** A time in the year 2109. A later timestamp is taken as a producer's mistake, such as sending microseconds. */
const timestampMsMax = 2 ** 42;

/**
 * Returns the timestamp to use in deciding which copy of a key wins. An implausibly late one (`timestampMsMax` or more)
 * counts as 0, so its copy loses.
 */
export function rankMs(timestampMs: number): number {
  return timestampMs < timestampMsMax ? timestampMs : 0;
}

/**
 * Returns whether the copy `a` wins over `b`, which is in another partition. The later timestamp wins. On a tie, a
 * value wins over a tombstone, and then the higher partition wins. So all nodes agree, in whatever order they read the
 * partitions.
 */
export function beats(a: Contender, b: Contender): boolean {
  const aMs = rankMs(a.timestampMs);
  const bMs = rankMs(b.timestampMs);
  if (aMs !== bMs) return aMs > bMs;
  const aIsTombstone = a.isTombstone === true && a.isLeftOut !== true;
  const bIsTombstone = b.isTombstone === true && b.isLeftOut !== true;
  return aIsTombstone === bIsTombstone ? a.partition > b.partition : bIsTombstone;
}

/** Returns the copy that beats all others, or undefined if the list is empty. */
export function bestOf<T extends Contender>([first, ...others]: readonly T[]): T | undefined {
  return first && others.reduce((a, b) => (beats(b, a) ? b : a), first);
}

/**
 * Returns how many keys have a value. That is the number of a store's entries, minus its tombstones and its beaten
 * copies.
 */
export function valuesAmong(counts: {
  readonly entries: number;
  readonly tombstones: number;
  readonly beaten: number;
}): number {
  return counts.entries - counts.tombstones - counts.beaten;
}

/** Counts beaten copies, and the keys that have any. The copies must be added in the order of their hashes. */
export class CopyCount {
  /** The number of beaten copies. A copy is beaten if the same key has a winning record in another partition. */
  beaten = 0;
  /** Keys with records in several partitions. */
  splitKeys = 0;
  #pair = -1;
  readonly #keys = new Set<string>();

  /**
   * Counts one beaten copy of `key`. `hash` is the hash under which the copy is stored, which differs from the key's
   * hash only in the last bit.
   */
  add(hash: number, key: string): void {
    const pair = Math.floor(hash / 2);
    if (pair !== this.#pair) this.#keys.clear();
    this.#pair = pair;
    this.beaten += 1;
    if (!this.#keys.has(key)) this.splitKeys += 1;
    this.#keys.add(key);
  }
}

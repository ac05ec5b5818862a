import type { Place } from '../../../query/order.ts';

/**
 * Keeps the first `limit` matches in the query's sort order. For each, it has the row id and a `Place`, which encodes
 * the values by which the row is sorted. Matches may arrive in any order.
 */
export class Best {
  /**
   * The place of the page's last entry in the sort order. Matches that sort after it can be ignored. It is undefined
   * until more than `limit` matches were found.
   */
  bound: Place | undefined;
  /**
   * The place in the sort order of a match that was pushed off the end of the page, though not always of the first such
   * match. A live query ignores changes to rows that sort after this place. It is undefined until more than `limit`
   * matches were found.
   */
  beyond: Place | undefined;
  readonly #limit: number;
  readonly #after: Place | undefined;
  readonly #places = new Map<number, Place>();
  /**
   * The matches in sort order, each with its row id and its place in that order. This caches the result of `sorted`
   * until a match is added or removed.
   */
  #sorted: [id: number, place: Place][] | undefined;

  constructor(limit: number, after: Place | undefined) {
    this.#limit = limit;
    this.#after = after;
  }

  get size(): number {
    return this.#places.size;
  }

  has(id: number): boolean {
    return this.#places.has(id);
  }

  /**
   * Whether a match at this place in the sort order can still be on the page: it is after the query's cursor, and not
   * after the page's last entry (`bound`).
   */
  admits({ text }: Place): boolean {
    return (this.bound === undefined || text <= this.bound.text) && (!this.#after || text > this.#after.text);
  }

  /** Adds a match at `place` in the sort order. `admits` must have returned true for that place. */
  add(id: number, place: Place): void {
    this.#places.set(id, place);
    this.#sorted = undefined;
    if (this.#places.size > (this.bound === undefined ? 1 : 2) * this.#limit) this.sorted();
  }

  /**
   * Removes a match. Matches that were dropped earlier do not come back, so the page may end up with fewer entries than
   * the limit.
   */
  remove(id: number): void {
    if (this.#places.delete(id)) this.#sorted = undefined;
  }

  /** Returns the matches in their order, and drops those beyond the limit. */
  sorted(): readonly (readonly [id: number, place: Place])[] {
    if (this.#sorted !== undefined) return this.#sorted;
    const sorted: [number, Place][] = [];
    let isSorted = true;
    for (const each of this.#places) {
      isSorted &&= sorted.length === 0 || sorted[sorted.length - 1]![1].text < each[1].text;
      sorted.push(each);
    }
    if (!isSorted) sorted.sort((a, b) => (a[1].text < b[1].text ? -1 : 1));
    this.#sorted = sorted;
    this.keepFirst(this.#limit);
    return sorted;
  }

  /** Ends the page after this many matches, of which there must be one at least. Call `sorted` first. */
  keepFirst(count: number): void {
    const sorted = this.#sorted!;
    if (sorted.length <= count) return;
    this.bound = sorted[count - 1]![1];
    this.beyond = sorted[count]![1];
    while (sorted.length > count) this.#places.delete(sorted.pop()![0]);
  }
}

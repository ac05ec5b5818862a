import type { Place } from '../../../formats/query/order.ts';

/** Keeps the ids and sort positions of the first `limit` matches in the query's order. Matches may arrive in any order. */
export class Best {
  /** The sort position of the page's last entry; matches that sort after it can be ignored. It is undefined until more than `limit` matches were found. */
  bound: Place | undefined;
  /** The sort position of a match that did not fit on the page. It is set together with `bound`. */
  beyond: Place | undefined;
  readonly #limit: number;
  readonly #after: Place | undefined;
  readonly #places = new Map<number, Place>();
  /** The matches in sort order, each with its row id and sort position. This caches the result of `sorted` until a match is added or removed. */
  #sorted: [id: number, place: Place][] | undefined;

  constructor(limit: number, after: Place | undefined) {
    this.#limit = limit;
    this.#after = after;
  }

  get size(): number {
    return this.#places.size;
  }

  /** Whether a match at this sort position can still be on the page: it is after the query's cursor, and not after `bound`. */
  admits({ text }: Place): boolean {
    return (this.bound === undefined || text <= this.bound.text) && (!this.#after || text > this.#after.text);
  }

  /** Adds a match. `admits` must have returned true for its sort position, `place`. */
  add(id: number, place: Place): void {
    this.#places.set(id, place);
    this.#sorted = undefined;
    if (this.#places.size > (this.bound === undefined ? 1 : 2) * this.#limit) this.sorted();
  }

  /** Removes a match. Matches that were dropped earlier do not come back, so the page may end up with fewer entries than the limit. */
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
    if (sorted.length > this.#limit) [this.bound, this.beyond] = [sorted[this.#limit - 1]![1], sorted[this.#limit]![1]];
    while (sorted.length > this.#limit) this.#places.delete(sorted.pop()![0]);
    this.#sorted = sorted;
    return sorted;
  }
}

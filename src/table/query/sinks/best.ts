import type { Place } from '../../../formats/query/order.ts';

/** The first entries of a result, by their ids, from matches that come in any order. */
export class Best {
  /** The page ends here, and more matches follow. undefined: none is known to. */
  bound: Place | undefined;
  /** The place of one of the matches that follow. */
  beyond: Place | undefined;
  readonly #limit: number;
  readonly #after: Place | undefined;
  readonly #places = new Map<number, Place>();
  /** The result of `sorted`, until a place comes or goes. */
  #sorted: [id: number, place: Place][] | undefined;

  constructor(limit: number, after: Place | undefined) {
    this.#limit = limit;
    this.#after = after;
  }

  get size(): number {
    return this.#places.size;
  }

  /** Whether the place may be on the page. */
  admits({ text }: Place): boolean {
    return (this.bound === undefined || text <= this.bound.text) && (!this.#after || text > this.#after.text);
  }

  /** The page must admit the place. */
  add(id: number, place: Place): void {
    this.#places.set(id, place);
    this.#sorted = undefined;
    if (this.#places.size > (this.bound === undefined ? 1 : 2) * this.#limit) this.sorted();
  }

  /** `bound` stays, so the page may have fewer entries than the limit. */
  remove(id: number): void {
    if (this.#places.delete(id)) this.#sorted = undefined;
  }

  /** Also drops the places beyond the limit. */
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

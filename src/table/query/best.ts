import type { Place } from '../../formats/query/order.ts';

/** The first entries of a result, by their ids, from matches that come in any order. */
export class Best {
  /** The page ends here, and more matches follow. undefined: none is known to. */
  bound: Place | undefined;
  readonly #limit: number;
  #places = new Map<number, Place>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** The place must not be beyond `bound`. */
  add(id: number, place: Place): void {
    this.#places.set(id, place);
    if (this.#places.size > (this.bound === undefined ? 1 : 2) * this.#limit) this.#places = new Map(this.sorted());
  }

  /** `bound` stays, so the page may have fewer entries than the limit. */
  remove(id: number): void {
    this.#places.delete(id);
  }

  sorted(): [id: number, place: Place][] {
    const sorted = [...this.#places].sort(([, a], [, b]) => (a.text < b.text ? -1 : 1));
    if (sorted.length <= this.#limit) return sorted;
    this.bound = sorted[this.#limit - 1]![1];
    return sorted.slice(0, this.#limit);
  }
}

/** The ids of all matches. Adding one twice changes nothing. */
export class Counted {
  count = 0;
  #bits = new Uint8Array(0);

  add(id: number): void {
    const at = id >>> 3;
    if (at >= this.#bits.length) {
      const bits = new Uint8Array(2 * at + 1_024);
      bits.set(this.#bits);
      this.#bits = bits;
    }
    if ((this.#bits[at]! & (1 << (id & 7))) === 0) this.count += 1;
    this.#bits[at]! |= 1 << (id & 7);
  }

  remove(id: number): void {
    if (((this.#bits[id >>> 3] ?? 0) & (1 << (id & 7))) === 0) return;
    this.#bits[id >>> 3]! ^= 1 << (id & 7);
    this.count -= 1;
  }
}

/** A set of ids, with one bit for each. */
export class IdSet {
  #bits: Buffer;

  /** `from` is either the `bits` of a set, or the number of ids to make room for. The set grows as needed. */
  constructor(from: Buffer | number = 0) {
    this.#bits = typeof from === 'number' ? Buffer.alloc((from >>> 3) + 1) : from;
  }

  /** The set as a bitmap. Id 0 is the lowest bit of the first byte. The buffer changes with the set. */
  get bits(): Buffer {
    return this.#bits;
  }

  has(id: number): boolean {
    return id >>> 3 < this.#bits.length && (this.#bits[id >>> 3]! & (1 << (id & 7))) !== 0;
  }

  /** Returns the lowest id from `start` on, or Infinity if there is none. */
  firstFrom(start: number): number {
    const bits = this.#bits;
    for (let at = start >>> 3, mask = 0xff << (start & 7); at < bits.length; at += 1, mask = 0xff) {
      const found = bits[at]! & mask;
      if (found !== 0) return 8 * at + 31 - Math.clz32(found & -found);
    }
    return Number.POSITIVE_INFINITY;
  }

  add(id: number): void {
    this.#makeRoom(id);
    this.#bits[id >>> 3]! |= 1 << (id & 7);
  }

  /** Adds the ids in `[start, end)`, but only if the set has none of them. Returns whether it added them. */
  addRange(start: number, end: number): boolean {
    this.#makeRoom(end);
    const bits = this.#bits;
    const first = start >>> 3;
    const last = end >>> 3;
    const fromStart = 0xff << (start & 7);
    const beforeEnd = (1 << (end & 7)) - 1;
    const firstBits = first === last ? fromStart & beforeEnd : fromStart;
    const lastBits = first === last ? 0 : beforeEnd;
    if ((bits[first]! & firstBits) !== 0 || (bits[last]! & lastBits) !== 0) return false;
    for (let at = first + 1; at < last; at += 1) if (bits[at] !== 0) return false;
    if (first < last) bits.fill(0xff, first + 1, last);
    bits[first]! |= firstBits;
    bits[last]! |= lastBits;
    return true;
  }

  /** Moves all ids of the other set into this one. */
  takeAll(other: IdSet): void {
    const from = other.#bits;
    if (from.length > this.#bits.length) this.#bits = Buffer.concat([this.#bits], from.length);
    const bits = this.#bits;
    for (let at = 0; at < from.length; at += 1) bits[at]! |= from[at]!;
    from.fill(0);
  }

  /** Removes the id. Returns false if the set does not have it. */
  delete(id: number): boolean {
    if (!this.has(id)) return false;
    this.#bits[id >>> 3]! ^= 1 << (id & 7);
    return true;
  }

  #makeRoom(id: number): void {
    if (id >>> 3 >= this.#bits.length) this.#bits = Buffer.concat([this.#bits], 2 * (id >>> 3) + 1);
  }
}

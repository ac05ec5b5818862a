import type { Ranges } from './ranges.ts';

const slotsMax = 1 << 20;
/**
 * Keeps the look-up table of `RangeIds` small if the values lie far apart. On each side of its center, the table covers at most this many times the
 * total width of the ranges seen so far.
 */
const sparsenessMax = 64;
/** One range takes about this many bytes in the lists and the map of `RangeIds`. */
const rangeBytes = 64;

/**
 * Finds the range to which a number or time belongs, for one field of a query that groups with `every`. Computing a range's bounds and its label for each row
 * would be slow, so this class keeps a look-up table. The table divides an interval of values into slots of equal width. A slot that lies wholly inside a range
 * holds that range's id.
 */
export class RangeIds {
  /** A look-up table from values to ranges. Each slot covers a short interval of values, and holds its range's id plus 1, or 0 if that is not known. */
  slots = new Int32Array(0);
  /** The lowest number or time that the look-up table `slots` covers. */
  base = 0;
  readonly slotsPerPoint: number;
  readonly #ranges: Ranges;
  readonly #idOfText: (text: string) => number;
  readonly #idOfStart = new Map<number, number>();
  /** These two lists hold the bounds of each range, indexed by its id. */
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];
  /** Counts the values that fell outside the interval that the look-up table `slots` covers, since that table was last rebuilt. */
  #windowMisses = 0;
  /**
   * Caches the range id of one extreme value, such as the largest double, which many rows may use to mean "no limit". Doubles cannot represent the bounds of
   * such a value's range exactly, so the other caches of this class, which compare bounds, cannot hold it.
   */
  #inexact = { point: Number.NaN, id: 0 };

  constructor(ranges: Ranges, idOfText: (text: string) => number) {
    this.#ranges = ranges;
    this.#idOfText = idOfText;
    this.slotsPerPoint = ranges.slotsPerRange / ranges.width;
  }

  get bytes(): number {
    return this.slots.byteLength + rangeBytes * this.#idOfStart.size;
  }

  /** Returns the id of the range that contains `point`, which is a number, or a time in ms since 1970. */
  idOf(point: number): number {
    const { slots } = this;
    const slot = this.#slotOf(point);
    const isInside = slot > 0 && slot < slots.length - 1;
    // `slots` divides the values into equal intervals, and caches the id of the range that contains each interval. An interval that straddles two ranges has no
    // id, so also try the ranges of its two neighbors.
    for (let near = slot - 1; isInside && near <= slot + 1; near += 1) {
      const id = slots[near]! - 1;
      if (id >= 0 && point >= this.#starts[id]! && point < this.#ends[id]!) return id;
    }
    if (point === this.#inexact.point) return this.#inexact.id;
    const { start, end, text } = this.#ranges.around(point);
    if (Number.isNaN(start)) {
      this.#inexact = { point, id: this.#idOfText(text()) };
      return this.#inexact.id;
    }
    const id = this.#idOfStart.get(start) ?? this.#add(this.#idOfText(text()), start, end);
    // The look-up table `slots` covers only a limited interval of values. Rebuilding it around this range is slow, so do that only after enough values have
    // fallen outside it.
    if (!isInside && ++this.#windowMisses > slots.length / 256 + this.#starts.length / 8) this.#moveTo(start);
    return id;
  }

  #slotOf(point: number): number {
    return Math.floor((point - this.base) * this.slotsPerPoint);
  }

  #add(id: number, start: number, end: number): number {
    // Pad the lists with NaN up to this id. The ids in between belong to groups without numeric bounds, such as null or a date without a time of day.
    while (this.#starts.length <= id) for (const bounds of [this.#starts, this.#ends]) bounds.push(Number.NaN);
    this.#starts[id] = start;
    this.#ends[id] = end;
    this.#idOfStart.set(start, id);
    this.#fill(id);
    return id;
  }

  /**
   * Enters a range into the look-up table `slots`, in which each slot covers a short interval of values. Only the slots that lie wholly inside the range get
   * its id. The slots at the range's two edges are left out, because values of the neighboring ranges may map to them too.
   */
  #fill(id: number): void {
    const first = Math.max(0, this.#slotOf(this.#starts[id]! - this.#ranges.grain) + 1);
    const end = this.#slotOf(this.#ends[id]!);
    if (end > first) this.slots.fill(id + 1, first, end);
  }

  /**
   * Rebuilds `slots`, the look-up table from values to range ids, with the value `start` at its center. On each side, the table covers twice the distance from
   * `start` to the farthest range seen so far, unless `slotsMax` or `sparsenessMax` limits its size.
   */
  #moveTo(start: number): void {
    const { slotsPerRange, grain } = this.#ranges;
    const reachMax = Math.min(slotsMax / 2, sparsenessMax * slotsPerRange * this.#idOfStart.size);
    let reach = slotsPerRange;
    for (const other of this.#idOfStart.keys()) reach = Math.max(reach, Math.abs(other - start) * this.slotsPerPoint);
    reach = Math.min(reachMax, Math.ceil(2 * reach));
    this.slots = new Int32Array(2 * reach);
    // Center the look-up table on `start`, with `reach` slots of equal width on each side. The range at `start` then begins at a slot's boundary, so most other
    // ranges do too, and few slots straddle two ranges.
    this.base = start - reach / this.slotsPerPoint - grain / 2;
    this.#windowMisses = 0;
    for (const id of this.#idOfStart.values()) this.#fill(id);
  }
}

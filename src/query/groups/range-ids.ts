import type { Ranges } from './ranges.ts';

const slotsMax = 1 << 20;
/**
 * Limits the size of the cache in `RangeIds`, an array that covers a window of the number line. On each side of its
 * center, the window is at most this many times as wide as all ranges seen so far together. That keeps the array small
 * if a few values lie far apart.
 */
const sparsenessMax = 64;
/** One range takes about this many bytes in the lists and the map of `RangeIds`. */
const rangeBytes = 64;

/**
 * Finds the range to which a number or time belongs, for one field of a query that groups with `every`. Computing a
 * range's bounds and its label for each row would be slow, so this class keeps a look-up table. The table divides an
 * interval of values into slots of equal width. A slot that lies wholly inside a range holds that range's id.
 */
export class RangeIds {
  /**
   * A look-up table from values to ranges. Each slot covers a short interval of values, and holds its range's id plus
   * 1, or 0 if that is not known.
   */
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
  /**
   * Counts the values that fell outside the interval that the look-up table `slots` covers, since that table was last
   * rebuilt.
   */
  #windowMisses = 0;
  /**
   * Caches the last value whose range's bounds have more digits than a double holds, together with that range's id. The
   * look-up table `slots` cannot hold such a range, yet many rows may have the same extreme value, such as 1e308 for
   * "no limit".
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
    // Look up the range of `point` in the table `slots`. A slot that straddles two ranges holds no id, so also try the
    // slots on both sides.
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
    // The look-up table `slots` covers only a limited interval of values. Rebuilding it around this range is slow, so
    // do that only after enough values have fallen outside it.
    if (!isInside && ++this.#windowMisses > slots.length / 256 + this.#starts.length / 8) this.#moveTo(start);
    return id;
  }

  #slotOf(point: number): number {
    return Math.floor((point - this.base) * this.slotsPerPoint);
  }

  #add(id: number, start: number, end: number): number {
    // Pad the lists with NaN up to this id. The ids in between belong to groups without numeric bounds, such as null or
    // a date without a time of day.
    while (this.#starts.length <= id) for (const bounds of [this.#starts, this.#ends]) bounds.push(Number.NaN);
    this.#starts[id] = start;
    this.#ends[id] = end;
    this.#idOfStart.set(start, id);
    this.#fill(id);
    return id;
  }

  /**
   * Stores a range's id in each slot of the look-up table that lies wholly inside the range. Rounding cannot send a
   * value of another range to such a slot, because `#slotOf` never gives a larger value a lower slot.
   */
  #fill(id: number): void {
    const first = Math.max(0, this.#slotOf(this.#starts[id]! - this.#ranges.grain) + 1);
    const end = this.#slotOf(this.#ends[id]!);
    if (end > first) this.slots.fill(id + 1, first, end);
  }

  /**
   * Rebuilds the look-up table `slots`, so that it covers an interval of values centered on `start`, the lower bound of
   * one range. The interval extends twice as far as the farthest range seen so far, unless `slotsMax` or
   * `sparsenessMax` limits it.
   */
  #moveTo(start: number): void {
    const { slotsPerRange, grain } = this.#ranges;
    const reachMax = Math.min(slotsMax / 2, sparsenessMax * slotsPerRange * this.#idOfStart.size);
    let reach = slotsPerRange;
    for (const other of this.#idOfStart.keys()) reach = Math.max(reach, Math.abs(other - start) * this.slotsPerPoint);
    reach = Math.min(reachMax, Math.ceil(2 * reach));
    this.slots = new Int32Array(2 * reach);
    // Begin the look-up table a whole number of slots below `start`, so that the slots line up with the ranges and few
    // straddle two of them. The shift by `grain / 2` keeps a time on a boundary from being rounded into the slot
    // before.
    this.base = start - reach / this.slotsPerPoint - grain / 2;
    this.#windowMisses = 0;
    for (const id of this.#idOfStart.values()) this.#fill(id);
  }
}

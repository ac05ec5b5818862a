import type { Ranges } from './ranges.ts';

const slotsMax = 1 << 20;
/** Limits the window of `RangeIds` for sparse data. On each side of its center, it reaches at most this many times the total width of the known ranges. */
const sparsenessMax = 64;
/** One range takes about this many bytes in the lists and the map of `RangeIds`. */
const rangeBytes = 64;

/**
 * Caches the ids of one field's ranges in a query, so that a row needs neither calendar arithmetic nor a text. It cuts an interval of points,
 * the *window*, into equal slots. A slot that lies wholly inside a range holds that range's id.
 */
export class RangeIds {
  /** For each slot, the id of its range plus 1, or 0 if the slot has no known range. */
  slots = new Int32Array(0);
  /** The point at which the window begins. */
  base = 0;
  readonly slotsPerPoint: number;
  readonly #ranges: Ranges;
  readonly #idOfText: (text: string) => number;
  readonly #idOfStart = new Map<number, number>();
  /** These two lists hold the bounds of each range, indexed by its id. */
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];
  /** Counts the points that fell outside of the window since it last moved. */
  #windowMisses = 0;
  /** Caches the last point whose range has bounds that doubles cannot represent. Many rows may share that point, such as the largest double for "no limit". */
  #inexact = { point: Number.NaN, id: 0 };

  constructor(ranges: Ranges, idOfText: (text: string) => number) {
    this.#ranges = ranges;
    this.#idOfText = idOfText;
    this.slotsPerPoint = ranges.slotsPerRange / ranges.width;
  }

  get bytes(): number {
    return this.slots.byteLength + rangeBytes * this.#idOfStart.size;
  }

  /** Returns the id of the range that contains the point. */
  idOf(point: number): number {
    const { slots } = this;
    const slot = this.#slotOf(point);
    const isInside = slot > 0 && slot < slots.length - 1;
    // A slot in which two ranges meet is empty, so the neighboring slots are tried too.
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
    // Moving the window takes time, so it moves only after enough points have missed it.
    if (!isInside && ++this.#windowMisses > slots.length / 256 + this.#starts.length / 8) this.#moveTo(start);
    return id;
  }

  #slotOf(point: number): number {
    return Math.floor((point - this.base) * this.slotsPerPoint);
  }

  #add(id: number, start: number, end: number): number {
    // The skipped ids belong to null and to dates, which have no bounds here.
    while (this.#starts.length <= id) for (const bounds of [this.#starts, this.#ends]) bounds.push(Number.NaN);
    this.#starts[id] = start;
    this.#ends[id] = end;
    this.#idOfStart.set(start, id);
    this.#fill(id);
    return id;
  }

  /**
   * Writes the id into the slots that lie wholly inside its range. `#slotOf` is monotonic, so rounding cannot map a point of another range to these
   * slots.
   */
  #fill(id: number): void {
    const first = Math.max(0, this.#slotOf(this.#starts[id]! - this.#ranges.grain) + 1);
    const end = this.#slotOf(this.#ends[id]!);
    if (end > first) this.slots.fill(id + 1, first, end);
  }

  /** Centers the window on `start`. The window reaches twice as far as the known ranges do, within the limits on its size. */
  #moveTo(start: number): void {
    const { slotsPerRange, grain } = this.#ranges;
    const reachMax = Math.min(slotsMax / 2, sparsenessMax * slotsPerRange * this.#idOfStart.size);
    let reach = slotsPerRange;
    for (const other of this.#idOfStart.keys()) reach = Math.max(reach, Math.abs(other - start) * this.slotsPerPoint);
    reach = Math.min(reachMax, Math.ceil(2 * reach));
    this.slots = new Int32Array(2 * reach);
    // With this base, most ranges begin where a slot begins.
    this.base = start - reach / this.slotsPerPoint - grain / 2;
    this.#windowMisses = 0;
    for (const id of this.#idOfStart.values()) this.#fill(id);
  }
}

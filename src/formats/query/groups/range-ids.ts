import type { Ranges } from './ranges.ts';

const slotsMax = 1 << 20;
/** The window may be this many times as wide as all ranges that have rows. */
const sparsenessMax = 64;
/** A range takes about this much in the lists and the map. */
const rangeBytes = 64;

/**
 * Caches the numbers that the ranges of one field have in a query, so that a row needs neither a calendar nor a text. It cuts a window of the
 * line of points into equal slots, and a slot that lies wholly in a range has that range's number.
 */
export class RangeIds {
  /** For each slot, 1 more than the number of its range, or 0. */
  slots = new Int32Array(0);
  /** The point at which the window begins. */
  base = 0;
  readonly slotsPerPoint: number;
  readonly #ranges: Ranges;
  readonly #idOfText: (text: string) => number;
  readonly #idOfStart = new Map<number, number>();
  /** These two have the bounds of each range by its number. */
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];
  /** How many points were outside of the window since it has moved. */
  #strays = 0;
  /** Caches the last point whose range has bounds that are no doubles. Many rows may have the largest double for "no limit". */
  #inexact = { point: Number.NaN, id: 0 };

  constructor(ranges: Ranges, idOfText: (text: string) => number) {
    this.#ranges = ranges;
    this.#idOfText = idOfText;
    this.slotsPerPoint = ranges.slotsPerRange / ranges.width;
  }

  get bytes(): number {
    return this.slots.byteLength + rangeBytes * this.#idOfStart.size;
  }

  /** Returns the number of the range that has the point. */
  idOf(point: number): number {
    const { slots } = this;
    const slot = this.#slotOf(point);
    const isInside = slot > 0 && slot < slots.length - 1;
    // A slot in which two ranges meet is empty, but its neighbors have them.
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
    // The points that have missed the window pay for a new one.
    if (!isInside && ++this.#strays > slots.length / 256 + this.#starts.length / 8) this.#moveTo(start);
    return id;
  }

  #slotOf(point: number): number {
    return Math.floor((point - this.base) * this.slotsPerPoint);
  }

  #add(id: number, start: number, end: number): number {
    // Other numbers are those of null and of dates.
    while (this.#starts.length <= id) for (const bounds of [this.#starts, this.#ends]) bounds.push(Number.NaN);
    this.#starts[id] = start;
    this.#ends[id] = end;
    this.#idOfStart.set(start, id);
    this.#fill(id);
    return id;
  }

  /** A higher point never has a lower slot, so rounding cannot put a point of another range into these slots. */
  #fill(id: number): void {
    const first = Math.max(0, this.#slotOf(this.#starts[id]! - this.#ranges.grain) + 1);
    const end = this.#slotOf(this.#ends[id]!);
    if (end > first) this.slots.fill(id + 1, first, end);
  }

  /** Makes a window around the start of a range. It reaches twice as far as the known ranges do, if it may. */
  #moveTo(start: number): void {
    const { slotsPerRange, grain } = this.#ranges;
    const reachMax = Math.min(slotsMax / 2, sparsenessMax * slotsPerRange * this.#idOfStart.size);
    let reach = slotsPerRange;
    for (const other of this.#idOfStart.keys()) reach = Math.max(reach, Math.abs(other - start) * this.slotsPerPoint);
    reach = Math.min(reachMax, Math.ceil(2 * reach));
    this.slots = new Int32Array(2 * reach);
    // Most ranges then begin where a slot does.
    this.base = start - reach / this.slotsPerPoint - grain / 2;
    this.#strays = 0;
    for (const id of this.#idOfStart.values()) this.#fill(id);
  }
}

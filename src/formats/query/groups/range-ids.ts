import type { Range, Ranges } from './ranges.ts';

/** A slot has its number, the point at which it is split, and for each side 1 more than the number of the range, or 0 if that is not known. */
const slotCells = 4;
const slotsMin = 256;
const slotsMax = 1 << 17;
/** A slot is this much narrower than a usual range, so that February and a day of 23 hours do not split one twice. */
const slotsPerRange = 1.1;

/**
 * Caches the numbers that the ranges of one field have in a query, so that a row needs neither a calendar nor a text. It cuts the line of points into
 * equal slots, each of which meets at most two usual ranges.
 */
export class RangeIds {
  readonly #ranges: Ranges;
  readonly #idOfText: (text: string) => number;
  readonly #slotsPerPoint: number;
  #cells = new Float64Array(slotCells * slotsMin).fill(Number.NaN);
  #idEnd = 0;

  constructor(ranges: Ranges, idOfText: (text: string) => number) {
    this.#ranges = ranges;
    this.#idOfText = idOfText;
    this.#slotsPerPoint = slotsPerRange / ranges.width;
  }

  get bytes(): number {
    return this.#cells.byteLength;
  }

  /** Returns the number of the range that has the point. */
  idOf(point: number): number {
    const cells = this.#cells;
    const slot = Math.floor(point * this.#slotsPerPoint);
    const at = (slot * slotCells) & (cells.length - 1);
    const known = cells[at] === slot ? cells[at + 2 + +(point >= cells[at + 1]!)]! : 0;
    if (known > 0) return known - 1;
    const range = this.#ranges.around(point);
    const id = this.#idOfText(range.text);
    this.#remember(range, id);
    return id;
  }

  /** Writes the number of each row's range into `found`, at the row's place. Returns the place of the first row whose range is not known. */
  lookUp(points: Float64Array, offsets: Uint16Array, first: number, count: number, found: Int32Array): number {
    const [cells, slotsPerPoint] = [this.#cells, this.#slotsPerPoint];
    const mask = cells.length - 1;
    let i = first;
    for (; i < count; i += 1) {
      const point = points[offsets[i]!]!;
      const slot = Math.floor(point * slotsPerPoint);
      const at = (slot * slotCells) & mask;
      const known = cells[at + 2 + +(point >= cells[at + 1]!)]!;
      if (cells[at] !== slot || known === 0) break;
      found[i] = known - 1;
    }
    return i;
  }

  #remember({ start, end }: Range, id: number): void {
    this.#idEnd = Math.max(this.#idEnd, id + 1);
    const slots = this.#cells.length / slotCells;
    if (2 * this.#idEnd > slots && slots < slotsMax) this.#grow();
    const [first, last] = [Math.floor(start * this.#slotsPerPoint), Math.floor(end * this.#slotsPerPoint)];
    if (!(first < last && Number.isSafeInteger(first) && Number.isSafeInteger(last))) return;
    this.#set(first, start, 1, id);
    for (let slot = first + 1; slot < last; slot += 1) this.#set(slot, start, 1, id);
    this.#set(last, end, 0, id);
  }

  #set(slot: number, split: number, side: number, id: number): void {
    const cells = this.#cells;
    const at = (slot * slotCells) & (cells.length - 1);
    if (cells[at] !== slot || cells[at + 1] !== split) cells.set([slot, split, 0, 0], at);
    cells[at + 2 + side] = id + 1;
  }

  #grow(): void {
    const old = this.#cells;
    const cells = new Float64Array(2 * old.length).fill(Number.NaN);
    for (let from = 0; from < old.length; from += slotCells) {
      if (Number.isNaN(old[from])) continue;
      const to = (old[from]! * slotCells) & (cells.length - 1);
      for (let cell = 0; cell < slotCells; cell += 1) cells[to + cell] = old[from + cell]!;
    }
    this.#cells = cells;
  }
}

import { numberJson, powersOfTen } from '../fields/binary.ts';
import type { Document } from '../json/bytes.ts';

/** These bytes stand in the place of a value's JSON. kernels/json.ts reads them. */
const marks = { double: 1, members: 2, kind: 3 } as const;
/** An entry takes at most this many bytes beside its JSON. */
const entryBytesMax = 40;

/**
 * Writes the values that a field reader has found into the kernel's input, so that the kernel gives them kinds, digits
 * and cells as it does for stored JSON. An entry has a role, then JSON or a mark, and then a zero byte.
 */
export class Tape {
  /** The address of the next entry. */
  at = 0;
  readonly #bytes: Buffer;
  readonly #view: DataView;
  readonly #end: number;

  constructor(bytes: Buffer, end: number) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
    this.#end = end;
  }

  /** Begins an entry, to which the caller then adds one value. Returns false if there is no room. */
  begin(role: number, jsonBytes: number): boolean {
    if (this.at + entryBytesMax + jsonBytes > this.#end) return false;
    this.#view.setInt32(this.at, role, true);
    this.at += 4;
    return true;
  }

  addJson({ bytes: from, start, end }: Document): void {
    const bytes = this.#bytes;
    let { at } = this;
    if (end - start > 64) at += from.copy(bytes, at, start, end);
    else for (let i = start; i < end; i += 1) bytes[at++] = from[i]!;
    this.#finish(at);
  }

  /** Adds an object whose wanted members have entries of their own. */
  addMembers(): void {
    this.#bytes[this.at] = marks.members;
    this.#finish(this.at + 1);
  }

  /** Adds a whole entry for a member that is only summarized. A number must be an integer of up to 15 digits. */
  addKind(role: number, kind: number, number: number): boolean {
    const { at } = this;
    const view = this.#view;
    if (at + entryBytesMax > this.#end) return false;
    view.setInt32(at, role, true);
    view.setInt32(at + 4, marks.kind | (kind << 8), true);
    view.setFloat64(at + 8, number, true);
    this.at = at + 16;
    return true;
  }

  addDouble(number: number): void {
    this.#bytes[this.at] = marks.double;
    this.#view.setFloat64(this.at + 1, number, true);
    this.#finish(this.at + 9);
  }

  /** Adds a number as its shortest text, with at least `scaleMin` digits after the point. */
  addNumeral(number: number, scaleMin: number): void {
    const size = Math.abs(number);
    // JavaScript prints smaller numbers with an exponent.
    for (let scale = scaleMin; scale <= Math.max(6, scaleMin); scale += 1) {
      const unscaled = Math.round(size * powersOfTen[scale]!);
      if (unscaled >= 1e15 || unscaled / powersOfTen[scale]! !== size) continue;
      if (1 / number < 0) this.#bytes[this.at++] = 0x2d;
      this.#addDecimal(unscaled, scale);
      return;
    }
    this.#finish(this.at + this.#bytes.write(numberJson(number), this.at, 'latin1'));
  }

  #addDecimal(unscaled: number, scale: number): void {
    const bytes = this.#bytes;
    let digits = scale + 1;
    while (digits < 15 && unscaled >= powersOfTen[digits]!) digits += 1;
    const end = this.at + digits + (scale > 0 ? 1 : 0);
    for (let place = 0, at = end, rest = unscaled; place < digits; place += 1) {
      const higher = rest < 2 ** 31 ? ((rest | 0) / 10) | 0 : Math.floor(rest / 10);
      if (place === scale && scale > 0) bytes[--at] = 0x2e;
      bytes[--at] = 0x30 + (rest - 10 * higher);
      rest = higher;
    }
    this.#finish(end);
  }

  #finish(end: number): void {
    this.#bytes[end] = 0;
    this.at = end + 1;
  }
}

import type { Document } from '../json/bytes.ts';

/** These bytes stand in the place of a value's JSON. kernels/json.ts reads them. */
const marks = { double: 1, members: 2, kind: 3 } as const;
/** An entry takes at most this many bytes beside its JSON. */
const entryBytesMax = 40;

/** See kernels/programs/print.ts. */
export type PrintDouble = (to: number, number: number, scaleMin: number) => number;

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
  readonly #printDouble: PrintDouble;

  constructor(bytes: Buffer, end: number, printDouble: PrintDouble) {
    this.#printDouble = printDouble;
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
    this.#finish(this.#printDouble(this.at, number, scaleMin));
  }

  #finish(end: number): void {
    this.#bytes[end] = 0;
    this.at = end + 1;
  }
}

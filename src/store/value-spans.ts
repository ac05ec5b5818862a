import type { EntryCursor } from './entry-layout.ts';

const noBytes = Buffer.alloc(0);

/**
 * Says where the values of many rows lie in a store, with an item for each row. Its user lists the `ids`, and
 * `Rows.locate` fills the other lists. The places are valid only until the store changes.
 */
export class ValueSpans {
  count = 0;
  /** A negative id stands for no row. */
  readonly ids: Int32Array;
  readonly buffer = noBytes;
  readonly buffers: Buffer[];
  readonly valueStarts: Int32Array;
  /** The length is -1 if the id has no current row. Its other items then have no meaning. */
  readonly valueLengths: Int32Array;
  readonly contentTypes: (string | undefined)[];
  /** The time is infinite for a row that never expires. */
  readonly expiriesMs: Float64Array;
  #contentType = '';

  constructor(countMax: number) {
    this.ids = new Int32Array(countMax);
    this.buffers = Array.from(this.ids, () => noBytes);
    this.valueStarts = new Int32Array(countMax);
    this.valueLengths = new Int32Array(countMax);
    this.contentTypes = Array.from(this.ids, () => undefined);
    this.expiriesMs = new Float64Array(countMax);
  }

  set(row: number, entry: EntryCursor): void {
    this.buffers[row] = entry.chunk.bytes;
    this.valueStarts[row] = entry.valueStart;
    this.valueLengths[row] = entry.valueBytes;
    this.contentTypes[row] = entry.hasContentType ? this.#contentTypeOf(entry) : undefined;
    this.expiriesMs[row] = entry.droppableAtMs;
  }

  /** Forgets the buffers, which are large parts of the store. */
  release(): void {
    const { buffers, count } = this;
    for (let row = 0; row < count; row += 1) buffers[row] = noBytes;
  }

  /** Most rows have the content type of the row before them, and then get the same string. */
  #contentTypeOf({ chunk: { bytes }, contentTypeStart: start, contentTypeEnd: end }: EntryCursor): string {
    const last = this.#contentType;
    let at = start;
    if (last.length === end - start) while (at < end && bytes[at] === last.charCodeAt(at - start)) at += 1;
    if (at < end || start === end) this.#contentType = bytes.toString('latin1', start, end);
    return this.#contentType;
  }
}

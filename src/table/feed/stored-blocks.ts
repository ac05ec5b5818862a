import type { TableFormat } from '../../formats/format.ts';
import { partsAt } from '../../formats/records/record-row.ts';
import { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { IdSet } from '../../store/id-set.ts';
import type { VectorWriter } from './vector-writer.ts';

/** A block ends at the first of these limits. */
const idsMax = 1_024;
const bytesMax = 256 * 1024;
/** A pass begins to decode blocks after this many rows, which would travel whole anyway. Most passes are shorter. */
const plainRows = 64;

/**
 * Decodes the rows that a pass over a store has yet to send, a block at a time. A block outlasts a turn. That is safe
 * because a row that changes leaves the due ids, and the feed sends its saved state whole before any further row.
 */
export class StoredBlocks {
  readonly writer: VectorWriter;
  readonly #format: TableFormat;
  readonly #due: IdSet;
  readonly #rowOf: (id: number) => EntryCursor | undefined;
  #decoder: VectorDecoder | undefined;
  /** The ids of the block's rows, and the first row that has not been passed. */
  #ids: number[] = [];
  #row = 0;
  #plainCount = 0;
  #lastId = -1;

  /** `rowOf` returns only rows that the reader may see. Its result is valid until its next call. */
  constructor(writer: VectorWriter, format: TableFormat, due: IdSet, rowOf: (id: number) => EntryCursor | undefined) {
    this.writer = writer;
    this.#format = format;
    this.#due = due;
    this.#rowOf = rowOf;
  }

  /** Adds the row of the lowest due id to the writer. Returns false if it has no row, or one that travels whole. */
  add(id: number): boolean {
    // A refused row may be offered again, and must not count twice.
    if (id === this.#lastId) return false;
    this.#lastId = id;
    while (this.#row < this.#ids.length && this.#ids[this.#row]! < id) this.#row += 1;
    if (this.#row === this.#ids.length) {
      if (this.#rowOf(id) === undefined || ++this.#plainCount <= plainRows) return false;
      this.#decodeFrom(id);
    }
    const entry = this.#ids[this.#row] === id ? this.#rowOf(id) : undefined;
    return entry !== undefined && this.writer.addStored(this.#row, id, entry, contentTypeOf(entry));
  }

  #decodeFrom(first: number): void {
    const { plan } = this.writer;
    const { hasRecords, value } = this.#format;
    if (plan === undefined) return;
    if (plan !== this.#decoder?.plan) this.#decoder = new VectorDecoder(plan, value.recordValues ?? value);
    const ids: number[] = [];
    const buffers: Buffer[] = [];
    const valueStarts: number[] = [];
    const valueLengths: number[] = [];
    const contentTypes: (string | undefined)[] = [];
    let bytes = 0;
    for (let id = first, tried = 0; Number.isFinite(id); id = this.#due.firstFrom(id + 1)) {
      if (++tried > idsMax || bytes >= bytesMax) break;
      const entry = this.#rowOf(id);
      if (entry === undefined) continue;
      const record = hasRecords ? partsAt(entry.chunk.bytes, entry.valueStart) : undefined;
      const start = record?.valueStart ?? entry.valueStart;
      ids.push(id);
      buffers.push(entry.chunk.bytes);
      valueStarts.push(start);
      valueLengths.push(record?.isTombstone ? -1 : entry.valueEnd - start);
      contentTypes.push(contentTypeOf(entry));
      bytes += entry.valueEnd - start;
    }
    const spans = { count: ids.length, buffer: buffers[0]!, buffers, valueStarts, valueLengths, contentTypes };
    const decoded = this.#decoder.decode(spans, 0, 2 * bytesMax);
    ids.length = decoded.count;
    this.#ids = ids;
    this.#row = 0;
    this.writer.begin(decoded);
  }
}

export function contentTypeOf(entry: EntryCursor): string | undefined {
  const { chunk, hasContentType, contentTypeStart, contentTypeEnd } = entry;
  return hasContentType ? chunk.bytes.toString('latin1', contentTypeStart, contentTypeEnd) : undefined;
}

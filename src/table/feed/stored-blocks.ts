import type { TableFormat } from '../../formats/format.ts';
import { partsAt } from '../../formats/records/record-row.ts';
import { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { IdSet } from '../../store/id-set.ts';
import type { VectorWriter } from './vector-writer.ts';

/** A block ends at the first of these limits. */
const idsMax = 2_048;
const bytesMax = 512 * 1024;
/** A pass begins to decode blocks after this many rows, which would travel whole anyway. Most passes are shorter. */
const plainRows = 64;

/** Has an item for each row of a block, so that most rows are looked up only once. */
class BlockRows {
  count = 0;
  readonly ids = new Int32Array(idsMax);
  readonly valueStarts = new Int32Array(idsMax);
  readonly valueLengths = new Int32Array(idsMax);
  readonly partitions = new Int32Array(idsMax);
  readonly offsets = new Float64Array(idsMax);
  readonly timestampsMs = new Float64Array(idsMax);
  readonly expiriesMs = new Float64Array(idsMax);
}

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
  #rows: BlockRows | undefined;
  /** The block's first row that has not been passed. */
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
    if (this.#rows === undefined && (this.#rowOf(id) === undefined || ++this.#plainCount <= plainRows)) return false;
    this.#rows ??= new BlockRows();
    const rows = this.#rows;
    const { writer } = this;
    while (this.#row < rows.count && rows.ids[this.#row]! < id) this.#row += 1;
    if (this.#row === rows.count && this.#rowOf(id) !== undefined) this.#decodeFrom(id, rows);
    const row = this.#row;
    if (row === rows.count || rows.ids[row] !== id || !writer.isUsual(row)) return false;
    if ((this.#format.hasRecords || writer.needsKeys) && !this.#addLabels(row, this.#rowOf(id))) return false;
    writer.add(row, rows.valueLengths[row]!, rows.partitions[row]!, rows.offsets[row]!, rows.timestampsMs[row]!);
    writer.identify(id, rows.expiriesMs[row]!);
    return true;
  }

  #addLabels(row: number, entry: EntryCursor | undefined): boolean {
    if (entry === undefined) return false;
    const { writer } = this;
    return this.#format.hasRecords ? writer.addMembers(row, entry, contentTypeOf(entry)) : writer.addKey(entry.keyText);
  }

  #decodeFrom(first: number, rows: BlockRows): void {
    const { plan } = this.writer;
    const { hasRecords, value } = this.#format;
    if (plan === undefined) return;
    if (plan !== this.#decoder?.plan) this.#decoder = new VectorDecoder(plan, value.recordValues ?? value);
    const { valueStarts, valueLengths } = rows;
    const buffers = new Array<Buffer>(idsMax);
    const contentTypes = new Array<string | undefined>(idsMax);
    // The first blocks are small, because their rows travel whole if the plan still lacks one of their fields.
    const countMax = Math.max(plainRows, 2 * rows.count);
    let count = 0;
    let bytes = 0;
    for (let id = first, tried = 0; Number.isFinite(id); id = this.#due.firstFrom(id + 1)) {
      if (++tried > idsMax || count === countMax || bytes >= bytesMax) break;
      const entry = this.#rowOf(id);
      if (entry === undefined) continue;
      const record = hasRecords ? partsAt(entry.chunk.bytes, entry.valueStart) : undefined;
      const start = record?.valueStart ?? entry.valueStart;
      rows.ids[count] = id;
      rows.partitions[count] = entry.partition;
      rows.offsets[count] = entry.offset;
      rows.timestampsMs[count] = entry.timestampMs;
      rows.expiriesMs[count] = entry.droppableAtMs;
      buffers[count] = entry.chunk.bytes;
      valueStarts[count] = start;
      valueLengths[count] = record?.isTombstone ? -1 : entry.valueEnd - start;
      contentTypes[count] = contentTypeOf(entry);
      count += 1;
      bytes += entry.valueEnd - start;
    }
    const spans = { count, buffer: buffers[0]!, buffers, valueStarts, valueLengths, contentTypes };
    const decoded = this.#decoder.decode(spans, 0, 2 * bytesMax);
    rows.count = decoded.count;
    this.#row = 0;
    this.writer.begin(decoded);
  }
}

export function contentTypeOf(entry: EntryCursor): string | undefined {
  const { chunk, hasContentType, contentTypeStart, contentTypeEnd } = entry;
  return hasContentType ? chunk.bytes.toString('latin1', contentTypeStart, contentTypeEnd) : undefined;
}

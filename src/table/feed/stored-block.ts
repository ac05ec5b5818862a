import type { TableFormat } from '../../formats/format.ts';
import { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { ValueSpans } from '../../store/value-spans.ts';
import { narrowToRecordValues } from '../row-bytes.ts';
import type { VectorWriter } from './vector-writer.ts';

/** A block ends at the first of these limits. */
export const blockIdsMax = 2_048;
const bytesMax = 512 * 1024;

/** Finds the rows that a feed's reader may get. */
export interface FeedRows {
  /** The result is valid until the next call. */
  rowOf(id: number): EntryCursor | undefined;
  /** Works as `Rows.locate` does, and may overwrite the ids that have no row. */
  locate(spans: ValueSpans, bytesMax: number): void;
}

/** Decodes some rows of a store together, and gives the usual ones to a writer. The decoded values outlast a turn. */
export class StoredBlock {
  readonly writer: VectorWriter;
  readonly #format: TableFormat;
  readonly #rows: FeedRows;
  readonly #spans = new ValueSpans(blockIdsMax);
  #decoder: VectorDecoder | undefined;

  constructor(writer: VectorWriter, format: TableFormat, rows: FeedRows) {
    this.writer = writer;
    this.#format = format;
    this.#rows = rows;
  }

  /** Makes the first of these ids the block's rows, and returns their number. That is 0 if all rows travel whole. */
  decode(ids: Int32Array): number {
    const { plan } = this.writer;
    const { hasRecords, value } = this.#format;
    if (plan === undefined) return 0;
    if (plan !== this.#decoder?.plan) this.#decoder = new VectorDecoder(plan, value.recordValues ?? value);
    const spans = this.#spans;
    spans.count = Math.min(ids.length, blockIdsMax);
    spans.ids.set(ids.subarray(0, spans.count));
    this.#rows.locate(spans, bytesMax);
    if (hasRecords) narrowToRecordValues(spans);
    const decoded = this.#decoder.decode(spans, 0, 2 * bytesMax);
    spans.release();
    this.writer.begin(decoded);
    return decoded.count;
  }

  /** Adds a row of the block to the writer. Returns false if its id has no row, or one that travels whole. */
  add(row: number): boolean {
    const { writer } = this;
    const { ids, valueLengths, expiriesMs } = this.#spans;
    if (!writer.isUsual(row)) return false;
    if (writer.needsOnlyValues) writer.add(row, valueLengths[row]!, 0, 0, 0);
    else {
      const entry = this.#rows.rowOf(ids[row]!);
      if (entry === undefined || !this.#addLabels(row, entry)) return false;
      writer.add(row, valueLengths[row]!, entry.partition, entry.offset, entry.timestampMs);
    }
    writer.identify(ids[row]!, expiriesMs[row]!);
    return true;
  }

  #addLabels(row: number, entry: EntryCursor): boolean {
    const { writer } = this;
    if (this.#format.hasRecords) return writer.addMembers(row, entry, this.#spans.contentTypes[row]);
    return !writer.needsKeys || writer.addKey(entry.keyText);
  }
}

export function contentTypeOf(entry: EntryCursor): string | undefined {
  const { chunk, hasContentType, contentTypeStart, contentTypeEnd } = entry;
  return hasContentType ? chunk.bytes.toString('latin1', contentTypeStart, contentTypeEnd) : undefined;
}

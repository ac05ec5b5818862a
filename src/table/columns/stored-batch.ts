import type { Reached } from '../../formats/documents/path.ts';
import type { Format, LabelReader } from '../../formats/format.ts';
import { offsetAt, partitionAt, recordTimeAt } from '../../formats/records/record-row.ts';
import type { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { LentVectors, Vector } from '../../formats/vectors/vectors.ts';
import { ValueSpans } from '../../store/value-spans.ts';
import { narrowToRecordValues } from '../row-bytes.ts';
import { pageRows } from './column.ts';
import type { Batch, PlaceMember } from './fillers.ts';

/**
 * Says where some rows of one page lie in a store, and decodes them together. The store must not change between
 * `Rows.locate` and `clear`.
 */
export class StoredBatch implements Batch {
  readonly spans = new ValueSpans(pageRows);
  /** These are the bit masks of the columns that already have all of the rows, and that have any of them. */
  knownToAll = -1;
  knownToSome = 0;
  /** Whether any row is declined. */
  hasDeclined = false;
  /** How many rows of stored JSON `decode` has taken. Records do not count. */
  rowsAsStored = 0;
  decoded!: LentVectors;
  readonly offsets = new Uint16Array(pageRows);
  readonly declined = new Uint8Array(pageRows);
  /** In a table of records, each stored record begins here, and `valueStarts` has the start of its own value. */
  readonly #recordStarts = new Int32Array(pageRows);

  /**
   * Prepares the located spans for `decode`, and returns their earliest expiry. It declines the ids that have no row,
   * or a large one. `known` has the bit masks of the page's rows.
   */
  prepare(known: Int32Array, format: Format, rowBytesMax: number): number {
    const { spans, offsets, declined } = this;
    const { count, ids, valueLengths, expiriesMs } = spans;
    let expiryMs = Number.POSITIVE_INFINITY;
    for (let row = 0; row < count; row += 1) {
      const offset = ids[row]! & (pageRows - 1);
      offsets[row] = offset;
      declined[row] = 0;
      if (valueLengths[row]! < 0 || valueLengths[row]! > rowBytesMax) this.#decline(row);
      else {
        this.knownToAll &= known[offset]!;
        this.knownToSome |= known[offset]!;
        if (expiriesMs[row]! < expiryMs) expiryMs = expiriesMs[row]!;
      }
    }
    if (format.labelReader !== undefined) {
      this.#recordStarts.set(spans.valueStarts.subarray(0, count));
      narrowToRecordValues(spans);
    }
    return expiryMs;
  }

  #decline(row: number): void {
    this.spans.valueLengths[row] = -1;
    this.declined[row] = 1;
    this.hasDeclined = true;
  }

  /** Decodes the first rows, and returns their number. Without a decoder, it declines all rows. */
  decode(decoder: VectorDecoder | undefined, bytesMax: number): number {
    const { spans } = this;
    if (decoder === undefined) for (let row = 0; row < spans.count; row += 1) this.#decline(row);
    if (decoder === undefined || (decoder.plan.hasRecords && decoder.plan.paths.length === 0)) return spans.count;
    this.decoded = decoder.lend(spans, 0, bytesMax);
    const { count, sourceNumbers } = this.decoded;
    let stored = 0;
    for (let row = 0; row < count; row += 1) {
      const source = sourceNumbers[row];
      // The record of a tombstone lacks all fields, which is what the vectors say.
      if (source === 0 && spans.valueLengths[row]! >= 0) this.#decline(row);
      if (source === 1) stored += 1;
    }
    if (!decoder.plan.hasRecords) this.rowsAsStored = stored;
    return count;
  }

  vectorOf(index: number): Vector {
    return this.decoded.vectorOf(index);
  }

  placeOf(row: number, member: PlaceMember): number {
    const bytes = this.spans.buffers[row]!;
    const start = this.#recordStarts[row]!;
    if (member === 'time') return recordTimeAt(bytes, start);
    return member === 'offset' ? offsetAt(bytes, start) : partitionAt(bytes, start);
  }

  labelOf(row: number, reader: LabelReader): Reached | undefined {
    return reader.reach(this.spans.buffers[row]!, this.#recordStarts[row]!);
  }

  /** Forgets the rows, and their buffers, which are large parts of the store. */
  clear(): void {
    this.spans.release();
    this.knownToAll = -1;
    this.knownToSome = 0;
    this.hasDeclined = false;
    this.rowsAsStored = 0;
  }
}

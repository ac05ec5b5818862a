import type { Reached } from '../../formats/documents/path.ts';
import type { Format, LabelReader } from '../../formats/format.ts';
import { offsetAt, partitionAt, recordTimeAt, valueStartAt } from '../../formats/records/record-row.ts';
import type { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { Spans } from '../../formats/vectors/spans.ts';
import type { LentVectors, Vector } from '../../formats/vectors/vectors.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { pageRows } from './column.ts';
import type { Batch, PlaceMember } from './fillers.ts';

const noBytes = Buffer.alloc(0);

/**
 * Says where some rows of one page lie in a store, and decodes them together. The store must not change between `add`
 * and `clear`.
 */
export class StoredBatch implements Spans, Batch {
  count = 0;
  /** The size of the rows. */
  bytes = 0;
  /** These are the bit masks of the columns that already have all of the rows, and that have any of them. */
  knownToAll = -1;
  knownToSome = 0;
  /** Whether `decode` has declined any row. */
  hasDeclined = false;
  /** How many rows of stored JSON `decode` has taken. Records do not count. */
  rowsAsStored = 0;
  decoded!: LentVectors;
  readonly buffer = noBytes;
  readonly buffers: Buffer[] = [];
  readonly valueStarts = new Int32Array(pageRows);
  readonly valueLengths = new Int32Array(pageRows);
  readonly contentTypes: (string | undefined)[] = [];
  readonly offsets = new Uint16Array(pageRows);
  readonly declined = new Uint8Array(pageRows);
  /** In a table of records, each stored record begins here, and `valueStarts` has the start of its own value. */
  readonly #recordStarts = new Int32Array(pageRows);
  #contentType = '';

  add(entry: EntryCursor, offset: number, knownBits: number, format: Format): void {
    const row = this.count++;
    const { chunk, valueStart } = entry;
    const start = format.labelReader === undefined ? valueStart : valueStartAt(chunk.view, valueStart);
    this.bytes += entry.bytes;
    this.knownToAll &= knownBits;
    this.knownToSome |= knownBits;
    this.buffers[row] = chunk.bytes;
    this.valueStarts[row] = start;
    this.valueLengths[row] = start < 0 ? -1 : entry.valueEnd - start;
    this.contentTypes[row] = entry.hasContentType && format.documents ? this.#contentTypeOf(entry) : undefined;
    this.offsets[row] = offset;
    this.#recordStarts[row] = valueStart;
  }

  /** Decodes the first rows, and returns their number. Without a decoder, it declines all rows. */
  decode(decoder: VectorDecoder | undefined, bytesMax: number): number {
    if (decoder === undefined || (decoder.plan.hasRecords && decoder.plan.paths.length === 0)) {
      this.declined.fill(Number(decoder === undefined), 0, this.count);
      this.hasDeclined = decoder === undefined;
      return this.count;
    }
    this.decoded = decoder.lend(this, 0, bytesMax);
    const { count, sourceNumbers } = this.decoded;
    const { declined, valueLengths } = this;
    let stored = 0;
    for (let row = 0; row < count; row += 1) {
      const source = sourceNumbers[row];
      // The record of a tombstone lacks all fields, which is what the vectors say.
      const isDeclined = source === 0 && valueLengths[row]! >= 0;
      declined[row] = isDeclined ? 1 : 0;
      if (isDeclined) this.hasDeclined = true;
      if (source === 1) stored += 1;
    }
    if (!decoder.plan.hasRecords) this.rowsAsStored = stored;
    return count;
  }

  vectorOf(index: number): Vector {
    return this.decoded.vectorOf(index);
  }

  placeOf(row: number, member: PlaceMember): number {
    const bytes = this.buffers[row]!;
    const start = this.#recordStarts[row]!;
    if (member === 'time') return recordTimeAt(bytes, start);
    return member === 'offset' ? offsetAt(bytes, start) : partitionAt(bytes, start);
  }

  labelOf(row: number, reader: LabelReader): Reached | undefined {
    return reader.reach(this.buffers[row]!, this.#recordStarts[row]!);
  }

  /** Forgets the rows, and their buffers, which are large parts of the store. */
  clear(): void {
    for (let row = 0; row < this.count; row += 1) this.buffers[row] = noBytes;
    this.count = 0;
    this.bytes = 0;
    this.knownToAll = -1;
    this.knownToSome = 0;
    this.hasDeclined = false;
    this.rowsAsStored = 0;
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

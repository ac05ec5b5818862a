import type { Patterns } from '../../../formats/records/record-marks.ts';
import type { SharedPrograms } from '../../../formats/vectors/decoder.ts';
import type { VectorPlan, Vectors } from '../../../formats/vectors/vectors.ts';
import { type RecordSlices, wholeBatch } from '../../../kafka/log.ts';
import type { OffsetRange } from '../../../kafka/read/partition-reader.ts';

/** Says what a query wants to know of each block of one topic. It is plain data. */
export interface BlockWishes {
  readonly sieves: readonly Patterns[];
  /** The beginnings of the names of the headers from which a content type is made. */
  readonly typeNames: readonly string[];
  /** With a plan, the records between the two times are decoded, unless a sieve seems to rule them out. */
  readonly plan: VectorPlan | undefined;
  readonly programs?: SharedPrograms | undefined;
  /** With programs, this has the marks of the sieves that do not seem to rule out the records of their schemas. */
  readonly idleMarks?: number;
  readonly sinceMs: number;
  readonly untilMs: number;
}

export interface BlockJob extends BlockWishes {
  /** Each item has one or more whole batches, as Kafka stores them. */
  readonly packed: readonly Uint8Array[];
  /** Whether all batches are known to have the right checksums. */
  readonly isSound?: boolean;
  /** Whether the block may lack its records, because the query will probably need only its marks and vectors. */
  readonly omitsRecords?: boolean;
  readonly range: OffsetRange;
  /** The job is declined if the batches unpack to more than this. */
  readonly bytesMax: number;
  /** The block is written into this buffer if it fits. `packed` may lie in it. */
  readonly buffer: ArrayBuffer;
}

export const wideColumns = ['offsets', 'timestampsMs', 'keyStarts', 'valueStarts'] as const;
export const narrowColumns = ['keyLengths', 'valueLengths', 'headerLengths', 'typeRows', 'marks'] as const;
export const columnBytesPerRow = 8 * wideColumns.length + 4 * narrowColumns.length;

export interface BlockColumns
  extends Pick<RecordSlices, 'count' | 'buffer' | 'keyLengths' | 'valueLengths' | (typeof wideColumns)[number]> {
  /** The size of a record's headers, which follow its value. It is 0 if there are none. */
  readonly headerLengths: Int32Array;
  /** A row of the block that has the same content type, or -1 if the record has none. */
  readonly typeRows: Int32Array;
  /** See src/formats/records/record-marks.ts. */
  readonly marks: Int32Array;
}

/** The vectors of the records with the indexes `chosen`. Each begins at the first record that the earlier ones lack. */
export interface DecodedStep {
  readonly chosen: Uint16Array;
  readonly parts: readonly Vectors[];
  /** Names the programs that the job had. */
  readonly decoderId: number | undefined;
}

/**
 * The checked and unpacked records of consecutive batches of one partition. It is plain data. Its buffer has the wide
 * columns, the narrow ones, and then the records. It belongs to one query, which uses it again for a later block.
 */
export interface Block {
  readonly buffer: ArrayBuffer;
  readonly count: number;
  readonly recordBytes: number;
  readonly hasRecords: boolean;
  readonly hasHeaders: boolean;
  /** Has an item for each step, if the job had a plan. */
  readonly decoded: readonly DecodedStep[];
}

/** A query chooses among the records of one step without a pause. */
const stepMax = { rows: wholeBatch.recordsMax, bytes: 1024 * 1024 } as const;
const allRows = new Uint16Array(stepMax.rows).map((_, i) => i);

/** Returns the index after the step that begins at `first`. */
export function stepEnd({ count, keyStarts }: Pick<RecordSlices, 'count' | 'keyStarts'>, first: number): number {
  let end = Math.min(count, first + stepMax.rows);
  while (keyStarts[end - 1]! - keyStarts[first]! > stepMax.bytes) end -= 1;
  return end;
}

/** Returns the indexes of the records from `first` up to `end` that lie within a range and between two times. */
export function rowsWithin(
  { offsets, timestampsMs }: Pick<RecordSlices, 'offsets' | 'timestampsMs'>,
  first: number,
  end: number,
  { range: { from, to }, sinceMs, untilMs }: Pick<BlockJob, 'range' | 'sinceMs' | 'untilMs'>,
): Uint16Array {
  const hasTimes = sinceMs > Number.NEGATIVE_INFINITY || untilMs < Number.POSITIVE_INFINITY;
  if (!hasTimes && offsets[first]! >= from && offsets[end - 1]! < to) return allRows.slice(first, end);
  const rows = new Uint16Array(end - first);
  let count = 0;
  for (let i = first; i < end; i += 1) {
    const timeMs = timestampsMs[i]!;
    if (offsets[i]! >= from && offsets[i]! < to && timeMs >= sinceMs && timeMs < untilMs) rows[count++] = i;
  }
  return rows.subarray(0, count);
}

/** Returns the columns of the rows from `first` up to `end`. */
export function columnsOf({ buffer, count, recordBytes, hasRecords }: Block, first = 0, end = count): BlockColumns {
  const wide = (place: number) => new Float64Array(buffer, 8 * (place * count + first), end - first);
  const narrow = (place: number) =>
    new Int32Array(buffer, 8 * wideColumns.length * count + 4 * (place * count + first), end - first);
  return {
    count: end - first,
    buffer: Buffer.from(buffer, columnBytesPerRow * count, hasRecords ? recordBytes : 0),
    offsets: wide(0),
    timestampsMs: wide(1),
    keyStarts: wide(2),
    valueStarts: wide(3),
    keyLengths: narrow(0),
    valueLengths: narrow(1),
    headerLengths: narrow(2),
    typeRows: narrow(3),
    marks: narrow(4),
  };
}

export function* stepsOf(block: Block): Generator<{ first: number; columns: BlockColumns }, void> {
  const all = columnsOf(block);
  for (let first = 0; first < block.count; ) {
    const end = stepEnd(all, first);
    yield { first, columns: columnsOf(block, first, end) };
    first = end;
  }
}

/** Returns all buffers of a block, which move with it between threads. */
export function buffersOf({ buffer, decoded }: Block): ArrayBuffer[] {
  const vectors = decoded.flatMap(({ parts }) => parts.flatMap((part) => part.vectors));
  return [buffer, ...new Set(vectors.map(({ kinds }) => kinds.buffer as ArrayBuffer))];
}

import type { StretchBatch } from '../../../kafka/log.ts';
import type { OffsetRange, Piece } from '../../../kafka/read/partition-reader.ts';

/** Consecutive batches of one piece, which are read as one block. */
export interface BatchRun {
  readonly partition: number;
  readonly batches: readonly StretchBatch[];
  /** The offsets of the batches, as far as they belong to the piece. */
  readonly range: OffsetRange;
  readonly packedBytes: number;
}

/** Each batch costs some work in JavaScript, however small it is. */
const batchesMax = 1_024;

/** Joins a piece's batches into runs of up to `bytesMax`, or of one larger batch. No run crosses an end of `apart`. */
export function runsOf(piece: Piece, partition: number, bytesMax: number, apart: OffsetRange): BatchRun[] {
  const isApart = ({ baseOffset, nextOffset }: StretchBatch): boolean =>
    baseOffset < apart.to && nextOffset > apart.from;
  const runs: { batches: StretchBatch[]; packedBytes: number }[] = [];
  for (const batch of piece.batches) {
    const size = batch.stored === undefined ? Number.POSITIVE_INFINITY : batch.stored.end - batch.stored.start;
    const run = runs.at(-1);
    const fits = run !== undefined && run.packedBytes + size <= bytesMax && run.batches.length < batchesMax;
    if (fits && isApart(batch) === isApart(run.batches[0]!)) {
      run.batches.push(batch);
      run.packedBytes += size;
    } else runs.push({ batches: [batch], packedBytes: size });
  }
  return runs.map((run) => ({ partition, range: rangeWithin(piece, run.batches[0]!, run.batches.at(-1)), ...run }));
}

/** Returns the offsets of a range from the batch `first` through the batch `last`. */
export function rangeWithin({ from, to }: OffsetRange, first: StretchBatch, last = first): OffsetRange {
  return { from: Math.max(from, first.baseOffset), to: Math.min(to, last.nextOffset) };
}

/** Returns the bytes of a run in as few parts as possible, without copying them. */
export function packedPartsOf({ batches }: BatchRun): Buffer[] {
  const parts: { bytes: Buffer; start: number; end: number }[] = [];
  for (const { stored } of batches) {
    const { bytes, start, end } = stored!;
    const last = parts.at(-1);
    if (last?.bytes === bytes && last.end === start) last.end = end;
    else parts.push({ bytes, start, end });
  }
  return parts.map(({ bytes, start, end }) => bytes.subarray(start, end));
}

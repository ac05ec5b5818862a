import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { Log, RecordSlices, Stretch, StretchBatch, StretchRequest } from '../log.ts';

/** The offsets from `from` up to, but not including, `to`. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

/** A part of a range that has been fetched. Its batches may have records outside of it. */
export interface Piece extends OffsetRange {
  /** The batches with committed records, in their order. */
  readonly batches: readonly StretchBatch[];
  /** The size of the batches, as Kafka stores them. */
  readonly bytes: number;
  /** Whether compaction has removed records from the piece. */
  readonly hasHoles: boolean;
  /** Whether Kafka's retention has deleted the whole piece. It then has no batches. */
  readonly isLost: boolean;
}

export type ReadableLog = Pick<Log, 'fetchStretch' | 'ends' | 'leaderOf'>;
type Sharing = Pick<StretchRequest, 'beforeAlone'>;

/** The assumed size of a record, until the reader has seen some. */
const usualBytesPerOffset = 512;
/** Each piece may have this many times the offsets of the last, so a sparse part of the log misleads only briefly. */
const growthMax = 8;
/** A fetch asks for this much more than the estimate of its range, so that one fetch usually suffices. */
const margin = 1.1;
const fetchBytesMin = 4 * 1024;

/**
 * Reads ranges of one partition piece by piece, from either end, without a consumer group. The caller keeps the
 * position: it asks for the next piece of the range that is left. The reader keeps only what it has learned of the
 * records' sizes, by which it avoids fetching beyond the range. Methods reject as those of `Log` do.
 */
export class PartitionReader {
  readonly partition: number;
  /** The size of the last response, and the mean size of its batches. */
  fetchedBytes = 0;
  batchBytes = 0;
  /** The size of the last response if it has exceeded its limit, as WarpStream's may, and otherwise 0. */
  forcedBytes = 0;
  readonly #log: ReadableLog;
  #bytesPerOffset: number | undefined;
  /** Kafka has deleted the records before this offset. */
  #earliest = 0;

  constructor(log: ReadableLog, partition: number, bytesPerOffset?: number) {
    this.#log = log;
    this.partition = partition;
    this.#bytesPerOffset = bytesPerOffset;
  }

  get leader(): number | undefined {
    return this.#log.leaderOf?.(this.partition);
  }

  /** Returns the size of the response that a piece of about `bytesWanted` needs. */
  fetchBytesFor({ from, to }: OffsetRange, bytesWanted: number): number {
    const rangeBytes = (to - from) * (this.#bytesPerOffset ?? usualBytesPerOffset) + this.batchBytes + fetchBytesMin;
    return Math.ceil(margin * Math.min(this.#inWholeBatches(bytesWanted), rangeBytes));
  }

  /** Fetches the beginning of a range that is not empty. The piece has about `bytesWanted`, or one larger batch. */
  async first({ from, to }: OffsetRange, bytesWanted: number, { beforeAlone }: Sharing = {}): Promise<Piece> {
    const stretch = from < this.#earliest ? undefined : await this.#fetch({ from, to }, bytesWanted, beforeAlone);
    if (stretch === undefined) return lostPiece(from, Math.min(to, this.#earliest));
    const { next, batches, bytes, hasHoles } = stretch;
    return { from, to: Math.min(to, next), batches, bytes, hasHoles, isLost: false };
  }

  /**
   * Fetches the end of a range that is not empty. The piece has about `bytesWanted`, and at most twice as much plus
   * one response. Kafka reads only forwards, so the reader has to guess at which offset such a piece begins.
   *
   * With `isStrict`, the piece has no record that was fetched before a hole behind it was seen. Compaction may have
   * removed such a record meanwhile, together with its successor.
   */
  async last(
    range: OffsetRange,
    bytesWanted: number,
    { isStrict, beforeAlone }: Sharing & { isStrict?: boolean } = {},
  ): Promise<Piece> {
    const { to } = range;
    for (let lowest = range.from; ; ) {
      if (to <= this.#earliest) return lostPiece(range.from, to);
      const pieceBytes = Math.max(this.#inWholeBatches(bytesWanted), this.forcedBytes);
      // Any offset of a batch fetches all of it, so the reader aims at the middle of the first one.
      const span = Math.ceil((pieceBytes - this.batchBytes / 2) / (this.#bytesPerOffset ?? usualBytesPerOffset));
      const stretches: Stretch[] = [];
      let next = Math.max(lowest, this.#earliest, to - span);
      let bytes = 0;
      while (next < to && bytes < 2 * Math.max(bytesWanted, pieceBytes)) {
        const stretch = await this.#fetch({ from: next, to }, bytesWanted, beforeAlone);
        if (stretch === undefined) break;
        if (isStrict && stretch.hasHoles) stretches.length = 0;
        stretches.push(stretch);
        next = stretch.next;
        bytes += stretch.bytes;
      }
      if (next >= to) {
        const from = Math.max(range.from, this.#earliest, stretches[0]!.first);
        const batches = stretches.flatMap((stretch) => stretch.batches);
        return { from, to, batches, bytes, hasHoles: stretches.some(({ hasHoles }) => hasHoles), isLost: false };
      }
      // The piece would be too large, or Kafka has deleted its beginning. Try again with a shorter one.
      lowest = next;
    }
  }

  /** Rounds a size to whole batches, because Kafka sends a cut one at the limit, which is of no use. */
  #inWholeBatches(bytes: number): number {
    return Math.max(bytes - (bytes % (this.batchBytes || 1)), this.batchBytes);
  }

  /** Fetches from an offset on. Returns undefined if retention has deleted that offset, and then knows `#earliest`. */
  async #fetch(
    { from, to }: OffsetRange,
    bytesWanted: number,
    beforeAlone: Sharing['beforeAlone'],
  ): Promise<Stretch | undefined> {
    const { partition } = this;
    const known = this.#bytesPerOffset;
    const bytesMax = this.fetchBytesFor({ from, to }, bytesWanted);
    const stretch = await this.#log.fetchStretch({ partition, from, to, bytesMax, beforeAlone });
    if (stretch !== undefined) {
      this.fetchedBytes = stretch.fetchedBytes;
      const { bytes, batches, first, next } = stretch;
      // Aborted batches count in `bytes`, but are not among `batches`.
      const offsets = batches.reduce((sum, { baseOffset, nextOffset }) => sum + nextOffset - baseOffset, 0);
      this.batchBytes = Math.ceil((bytes * offsets) / (next - first) / Math.max(1, batches.length));
      this.forcedBytes = stretch.fetchedBytes > bytesMax ? stretch.fetchedBytes : 0;
      const seen = bytes / (next - first);
      this.#bytesPerOffset = Math.max(seen, (known ?? usualBytesPerOffset) / growthMax, Number.MIN_VALUE);
      return stretch;
    }
    const { earliest = 0 } = (await this.#log.ends())[partition] ?? {};
    if (earliest <= from) {
      throw new BitacoraError('log_unavailable', 'The topic has lost records during the search. Begin again.');
    }
    this.#earliest = earliest;
    return undefined;
  }
}

function lostPiece(from: number, to: number): Piece {
  return { from, to, batches: [], bytes: 0, hasHoles: false, isLost: true };
}

/**
 * Fetches one stretch, and passes its records to `onRecords`. Returns undefined if the partition does not have the
 * offset `from`.
 */
export async function readStretch(
  log: Pick<Log, 'fetchStretch'>,
  request: StretchRequest,
  onRecords: (slices: RecordSlices) => void,
): Promise<Stretch | undefined> {
  const stretch = await log.fetchStretch(request);
  await passOn(stretch?.batches ?? [], onRecords);
  return stretch;
}

export async function passOn(
  batches: readonly StretchBatch[],
  onRecords: (slices: RecordSlices) => void,
): Promise<void> {
  const pace = paced();
  for (const batch of batches) {
    for (const slices of await batch.open()) {
      onRecords(slices);
      await pace();
    }
  }
}

import {
  type OffsetRange,
  PartitionReader,
  type Piece,
  type ReadableLog,
} from '../../../kafka/read/partition-reader.ts';
import { batchIn } from '../../../kafka/read/stretch.ts';
import type { Cutting, Excerpt } from './excerpt.ts';
import type { Leader, LeaderWaits } from './leader.ts';

/** A piece from Kafka, or one from an excerpt, which has `cuttings` and lacks the records that cannot match. */
export interface ScanPiece extends Piece {
  readonly cuttings?: readonly Cutting[];
}

/** Says what one query may use of a topic's excerpts. */
export interface Offers {
  readonly topic: string;
  readonly own: Leader;
  readonly follower: LeaderWaits;
  /** The excerpts whose subjects fit the query, the sparsest first. */
  readonly excerpts: readonly Excerpt[];
  /** The earlier queries that fill such excerpts. */
  readonly leaders: readonly Leader[];
  isUsable(cutting: Cutting): boolean;
  noteUse(excerpt: Excerpt): void;
}

type Options = Parameters<PartitionReader['last']>[2];

/** One piece looks at this many cuttings of an excerpt. */
const cuttingsMax = 512;

/** Takes a partition's pieces from excerpts, and fetches only the offsets between those. */
export class ExcerptReader extends PartitionReader {
  readonly #offers: Offers;
  readonly #planned: OffsetRange;

  constructor(log: ReadableLog, partition: number, planned: OffsetRange, offers: Offers) {
    super(log, partition);
    this.#offers = offers;
    this.#planned = planned;
  }

  override first(range: OffsetRange, bytesWanted: number, options?: Options): Promise<ScanPiece> {
    return this.#next(range, bytesWanted, false, (gap) => super.first(gap, bytesWanted, options));
  }

  override last(range: OffsetRange, bytesWanted: number, options?: Options): Promise<ScanPiece> {
    return this.#next(range, bytesWanted, true, (gap) => super.last(gap, bytesWanted, options));
  }

  async #next(
    range: OffsetRange,
    bytesWanted: number,
    isBackward: boolean,
    fetch: (gap: OffsetRange) => Promise<Piece>,
  ): Promise<ScanPiece> {
    /** Counts the offsets of the range that are read before another range begins. */
    const distanceTo = ({ from, to }: OffsetRange): number => (isBackward ? range.to - to : from - range.from);
    for (;;) {
      let gap = range.to - range.from;
      for (const excerpt of this.#offers.excerpts) {
        const nearest = this.#nearestIn(excerpt, range, isBackward);
        if (nearest === undefined) continue;
        if (distanceTo(nearest) <= 0) return this.#pieceOf(excerpt, range, bytesWanted, isBackward);
        gap = Math.min(gap, distanceTo(nearest));
      }
      let step: Promise<void> | undefined;
      for (const leader of this.#offers.leaders) {
        const unread = leader.unread.get(this.partition);
        if (unread === undefined || Math.max(unread.from, range.from) >= Math.min(unread.to, range.to)) continue;
        // A leader with the same question soon catches up, because it finds the same excerpts.
        const catchesUp =
          leader.question === this.#offers.own.question && distanceTo(unread) >= distanceTo(this.#planned);
        if (distanceTo(unread) < 0 && !catchesUp) continue;
        gap = Math.min(gap, Math.max(0, distanceTo(unread)));
        if (gap === 0) step ??= this.#offers.follower.waitFor(leader);
      }
      const { from, to } = range;
      if (step === undefined) return fetch(isBackward ? { from: to - gap, to } : { from, to: from + gap });
      await step;
    }
  }

  /** Returns the first usable cutting, or a distant one at which to look again. */
  #nearestIn(excerpt: Excerpt, range: OffsetRange, isBackward: boolean): Cutting | undefined {
    let left = cuttingsMax;
    for (const cutting of excerpt.within(this.partition, range, isBackward)) {
      left -= 1;
      if (left === 0 || this.#offers.isUsable(cutting)) return cutting;
    }
    return undefined;
  }

  #pieceOf(excerpt: Excerpt, range: OffsetRange, bytesWanted: number, isBackward: boolean): ScanPiece {
    const { partition } = this;
    const cuttings: Cutting[] = [];
    let bytes = 0;
    for (const cutting of excerpt.within(partition, range, isBackward)) {
      const last = cuttings.at(-1);
      const isNext = last === undefined || last.to === cutting.from || last.from === cutting.to;
      if (!isNext || !this.#offers.isUsable(cutting)) break;
      cuttings.push(cutting);
      bytes += cutting.batch?.length ?? 0;
      if (bytes >= bytesWanted || cuttings.length === cuttingsMax) break;
    }
    if (isBackward) cuttings.reverse();
    this.#offers.noteUse(excerpt);
    this.fetchedBytes = 0;
    return {
      from: Math.max(range.from, cuttings[0]!.from),
      to: Math.min(range.to, cuttings.at(-1)!.to),
      batches: cuttings.filter(({ batch }) => batch).map(({ batch }) => batchIn(batch!, this.#offers.topic, partition)),
      cuttings,
      bytes,
      hasHoles: false,
      isLost: false,
    };
  }
}

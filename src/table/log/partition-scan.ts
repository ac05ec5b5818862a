import type { StretchBatch } from '../../kafka/log.ts';
import type { OffsetRange, PartitionReader, Piece } from '../../kafka/read/partition-reader.ts';
import type { Ahead, ReadAhead } from '../../kafka/read/read-ahead.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import type { BatchMatches } from './batch-matches.ts';
import { runsOf } from './blocks/batch-run.ts';
import type { BlockOrder, BlockReader, BlockTopic } from './blocks/block-reader.ts';
import type { ScanPiece } from './excerpts/excerpt-reader.ts';
import { type FlawCounts, Flaws } from './flaws.ts';
import type { LogMatch } from './match.ts';

/** The first piece of a partition is small, because a page often needs no more. Later pieces are larger. */
const firstPieceBytes = 32 * 1024;
const growth = 4;

interface Waiting {
  readonly match: LogMatch;
  /** The latest timestamp that is known at or before the match's offset. */
  rankMs: number;
}

interface ScanParts {
  readonly isBackward: boolean;
  /** Whether partitions advance by the times of their records, and not by equal shares of their offsets. */
  readonly goesByTime: boolean;
  readonly isStream: boolean;
  /** Whether the first piece has the full size, because the query needs all offsets and has to fetch few. */
  readonly startsLarge: boolean;
  readonly futureMs: number;
  readonly blocks: BlockReader;
  readonly topic: BlockTopic & { readonly ofExcerpts: BlockTopic };
}

/** The progress of a query in one partition, which it reads from one end. */
export class PartitionScan {
  readonly partition: number;
  planned: OffsetRange;
  readonly isBackward: boolean;
  /** The offsets that have not been examined. */
  from: number;
  to: number;
  /** The next piece, once it has been ordered. */
  ahead: Ahead | undefined;
  /** Whether a piece has had holes since the planned end was set. */
  hasHoles = false;
  readonly #reader: PartitionReader;
  readonly #goesByTime: boolean;
  readonly #ranksByTime: boolean;
  readonly #flaws = new Flaws();
  /** A timestamp from this one on comes from a wrong clock, and says nothing about the record's place. */
  readonly #futureMs: number;
  #pieceBytes: number;
  /** Whether the matches of the last piece have left room for those of a larger one. */
  #mayGrow = true;
  readonly #blocks: BlockReader;
  readonly #topic: ScanParts['topic'];
  /** The piece of `ahead` once it has arrived, and its blocks once they have been asked for. */
  #arrived: { readonly piece: Piece; orders?: readonly BlockOrder[] } | undefined;
  /** For each batch of the piece that is being examined, its end and the latest timestamp of the batches before it. */
  #earlier: readonly { readonly nextOffset: number; readonly ms: number }[] = [];
  /** The matches that have not been sent, from the index `#sent` on, in the order of reading. */
  #waiting: Waiting[] = [];
  #sent = 0;
  #lastSentOffset: number | undefined;
  /** The unexamined records are probably no later than this. It is -Infinity if the page needs none of them. */
  #frontierMs = Number.POSITIVE_INFINITY;
  /** The offsets that have never been examined. Unlike `from` and `to`, they do not return with dropped matches. */
  #unseen: OffsetRange;

  constructor(reader: PartitionReader, planned: OffsetRange, parts: ScanParts) {
    const { isBackward, goesByTime, futureMs, blocks, topic } = parts;
    this.partition = reader.partition;
    this.#reader = reader;
    this.planned = planned;
    this.isBackward = isBackward;
    this.#goesByTime = goesByTime;
    this.#ranksByTime = isBackward && parts.isStream;
    this.#pieceBytes = parts.startsLarge ? Number.POSITIVE_INFINITY : firstPieceBytes;
    this.from = planned.from;
    this.to = planned.to;
    this.#unseen = planned;
    this.#futureMs = futureMs;
    this.#blocks = blocks;
    this.#topic = topic;
  }

  get isExamined(): boolean {
    return this.from >= this.to;
  }

  /** The blocks of the piece that was fetched ahead, in the order of reading. There are none until it has arrived. */
  get blocksAhead(): readonly BlockOrder[] {
    if (this.#arrived === undefined) return [];
    this.#arrived.orders ??= this.#blocksOf(this.#arrived.piece);
    return this.#arrived.orders;
  }

  get waitingCount(): number {
    return this.#waiting.length - this.#sent;
  }

  /**
   * The offsets that a later page has to read: those that were not examined, and those from the first unsent match on.
   */
  get left(): OffsetRange {
    const offset = this.#waiting[this.#sent]?.match.stored.offset;
    return offset === undefined ? { from: this.from, to: this.to } : this.#restFrom(offset);
  }

  /**
   * How urgent it is to read on. By time, the partition with the latest records goes first. Otherwise the one that
   * has advanced least does, so that a query that is cut short has covered all partitions alike.
   */
  get urgency(): number {
    if (this.isExamined || this.#frontierMs === Number.NEGATIVE_INFINITY) return Number.NEGATIVE_INFINITY;
    return this.#goesByTime ? this.#frontierMs : (this.to - this.from) / (this.planned.to - this.planned.from);
  }

  /**
   * How urgent it is to send the first waiting match, in the unit of `urgency`. Backwards, a match ranks as high as the
   * latest record before it. So a record with an old timestamp, such as a dead letter, does not hold back its
   * partition. Forwards, it ranks just below the urgency that its scan had at its offset.
   */
  get rank(): number {
    const first = this.#waiting[this.#sent];
    return first === undefined ? Number.NEGATIVE_INFINITY : this.#rankOf(first);
  }

  /** The rank of the waiting match that would be sent last. It cannot go before the first one. */
  get lastRank(): number {
    return Math.min(this.rank, this.#rankOf(this.#waiting.at(-1)!));
  }

  /** Counts the flaws in the offsets that the page covers. Call it once the read has ended. */
  countFlaws(): FlawCounts {
    return this.#flaws.settle(this.left);
  }

  /** Returns the unexamined offsets up to the next multiple of `step`. There are none if the scan has not begun. */
  restOfStep(step: number): OffsetRange {
    const { from, to, planned } = this;
    if (from === planned.from && to === planned.to) return { from, to: from };
    if (this.isBackward) return { from: Math.max(from, step * Math.floor(to / step)), to };
    return { from, to: Math.min(to, step * Math.ceil(from / step)) };
  }

  /** Moves the end of a forward scan to a later offset. */
  extend(to: number): void {
    this.hasHoles = false;
    if (to <= this.to) return;
    this.to = to;
    this.planned = { from: this.planned.from, to };
    this.#unseen = { from: this.#unseen.from, to };
  }

  /** Returns the unexamined offsets up to the far end of a range. */
  through({ from, to }: OffsetRange): OffsetRange {
    return this.isBackward ? { from, to: this.to } : { from: this.from, to };
  }

  /** Returns whether a block's range is examined for the first time. */
  isNew(range: OffsetRange): boolean {
    return range.from < this.#unseen.to && range.to > this.#unseen.from;
  }

  /** Notes that a new range has been examined. */
  markSeen(range: OffsetRange): void {
    const { from, to } = this.#unseen;
    this.#unseen = this.isBackward ? { from, to: range.from } : { from: range.to, to };
  }

  /** Orders the next piece of a range, unless that has been done. `after` is a piece that is still being examined. */
  order(window: ReadAhead, bytesMax: number, { from, to }: OffsetRange, after?: Piece): void {
    if (this.ahead !== undefined) return;
    const { isBackward } = this;
    const range = { from: after && !isBackward ? after.to : from, to: after && isBackward ? after.from : to };
    if (range.from >= range.to) return;
    const bytes = Math.min(bytesMax, this.#pieceBytes * (after && this.#mayGrow ? growth : 1));
    this.#pieceBytes = Math.min(bytesMax, this.#pieceBytes);
    this.ahead = window.order({ reader: this.#reader, range, bytes, isBackward });
    const { ahead } = this;
    const note = (piece: Piece): void => {
      if (this.ahead === ahead) this.#arrived = { piece };
    };
    // The query may end without this piece, so its error is ignored here.
    ahead.piece.then(note, () => {});
  }

  /** Takes the piece that was ordered, and returns its blocks in the order of reading. */
  begin(piece: ScanPiece): readonly BlockOrder[] {
    const orders = this.#arrived?.orders ?? this.#blocksOf(piece);
    this.ahead = undefined;
    this.#arrived = undefined;
    this.hasHoles ||= piece.hasHoles;
    if (piece.isLost) this.#flaws.add({ kind: 'lost', offset: piece.from, count: piece.to - piece.from });
    if (!this.#ranksByTime) return orders;
    let latestMs = Number.NEGATIVE_INFINITY;
    const marks = piece.cuttings?.flatMap((cutting) => cutting.marks) ?? piece.batches;
    this.#earlier = marks.map(({ nextOffset, maxTimestampMs }) => {
      const ms = latestMs;
      // A batch or a cutting may reach beyond its piece, to records that come after the waiting matches.
      if (nextOffset <= piece.to) latestMs = Math.max(latestMs, this.#plausible(maxTimestampMs));
      return { nextOffset, ms };
    });
    for (let i = this.#sent; i < this.#waiting.length; i += 1) {
      this.#waiting[i]!.rankMs = Math.max(this.#waiting[i]!.rankMs, latestMs);
    }
    return orders;
  }

  /** Notes that a block has been examined, and takes its matches and flaws. */
  advance({ range, kept, flaws, droppedMs }: BatchMatches): void {
    let rankMs = this.#plausible(droppedMs);
    const waiting = kept.map((match) => {
      const { offset, timestampMs } = match.stored;
      const earlier = this.#earlier[firstWhere(this.#earlier, ({ nextOffset }) => nextOffset > offset)];
      rankMs = Math.max(rankMs, earlier?.ms ?? rankMs, this.#plausible(timestampMs));
      return { match, rankMs: Math.max(rankMs, timestampMs) };
    });
    for (const each of this.isBackward ? waiting.reverse() : waiting) this.#waiting.push(each);
    for (const flaw of this.isBackward ? flaws.reverse() : flaws) this.#flaws.add(flaw);
    this.#pass(range);
  }

  /**
   * Notes that the query is done with a piece. `examined` has the batches that it has examined, in the order of
   * reading, and `isWhole` says whether it has kept all their matches. Any rest is fetched again in a smaller piece.
   * With `hasRoom`, memory allows for the matches of a larger one.
   */
  end(
    piece: Piece,
    examined: readonly StretchBatch[],
    { isWhole, hasRoom }: Record<'isWhole' | 'hasRoom', boolean>,
  ): void {
    this.#mayGrow = hasRoom;
    this.#earlier = [];
    if (examined.length < piece.batches.length || !isWhole) {
      this.forgetAhead();
      this.#pieceBytes = Math.ceil((piece.bytes * examined.length) / piece.batches.length) + 1;
    } else {
      this.#pass(piece);
      if (hasRoom) this.#pieceBytes *= growth;
    }
    // Two batches decide, so that one with an old timestamp does not make the partition wait for all others.
    const timesMs = examined.slice(-2).map(({ maxTimestampMs }) => this.#plausible(maxTimestampMs));
    const latestMs = Math.max(...timesMs);
    if (Number.isFinite(latestMs)) this.#frontierMs = latestMs;
    else if (examined.length > 0) this.#frontierMs = Math.min(this.#frontierMs, this.#futureMs);
  }

  /** Removes and returns the first waiting match. */
  take(): LogMatch {
    const { match } = this.#waiting[this.#sent]!;
    this.#sent += 1;
    this.#lastSentOffset = match.stored.offset;
    if (2 * this.#sent >= this.#waiting.length) {
      this.#flaws.settle(this.#restFrom(match.stored.offset));
      this.#waiting = this.#waiting.slice(this.#sent);
      this.#sent = 0;
    }
    return match;
  }

  /**
   * Removes and returns the last waiting match, because other matches fill the page. Its offset counts as not
   * examined again, and the scan has no urgency any more.
   */
  dropLast(): LogMatch {
    const { match } = this.#waiting.pop()!;
    this.#returnTo(this.#restFrom(match.stored.offset));
    this.#frontierMs = Number.NEGATIVE_INFINITY;
    this.forgetAhead();
    return match;
  }

  /** Counts all offsets beyond the last sent match as not examined. */
  rewind(): void {
    const last = this.#lastSentOffset;
    this.#returnTo(last === undefined ? this.planned : this.#restFrom(this.isBackward ? last - 1 : last + 1));
    this.#waiting = [];
    this.#sent = 0;
  }

  forgetAhead(): void {
    this.ahead?.drop();
    this.ahead = undefined;
    for (const { run } of this.#arrived?.orders ?? []) this.#blocks.drop(run);
    this.#arrived = undefined;
  }

  #pass({ from, to }: OffsetRange): void {
    if (this.isBackward) this.to = from;
    else this.from = to;
  }

  /** Returns an offset and all that are read after it. */
  #restFrom(offset: number): OffsetRange {
    return this.isBackward ? { from: this.from, to: offset + 1 } : { from: offset, to: this.to };
  }

  #returnTo(unexamined: OffsetRange): void {
    this.from = unexamined.from;
    this.to = unexamined.to;
    this.#flaws.takeBack(unexamined);
  }

  #rankOf({ match, rankMs }: Waiting): number {
    const { from, to } = this.planned;
    return this.isBackward ? rankMs : (to - match.stored.offset - 0.5) / (to - from);
  }

  #blocksOf(piece: ScanPiece): BlockOrder[] {
    const topic = piece.cuttings === undefined ? this.#topic : this.#topic.ofExcerpts;
    const runs = runsOf(piece, this.partition, this.#blocks.blockBytes / topic.growth, this.#unseen);
    return (this.isBackward ? runs.reverse() : runs).map((run) => ({ run, topic }));
  }

  #plausible(timestampMs: number): number {
    return timestampMs < this.#futureMs ? timestampMs : Number.NEGATIVE_INFINITY;
  }
}

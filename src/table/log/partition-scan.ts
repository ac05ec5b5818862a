import type { StretchBatch } from '../../kafka/log.ts';
import type { OffsetRange, PartitionReader, Piece } from '../../kafka/read/partition-reader.ts';
import type { Ahead, ReadAhead } from '../../kafka/read/read-ahead.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { runsOf } from './blocks/batch-run.ts';
import type { BlockOrder, BlockReader, BlockTopic } from './blocks/block-reader.ts';
import type { ScanPiece } from './excerpts/excerpt-reader.ts';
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
  /** A timestamp from this one on comes from a wrong clock, and says nothing about the record's place. */
  readonly #futureMs: number;
  #pieceBytes = firstPieceBytes;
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
  /** The unexamined records are probably no later than this. */
  #frontierMs = Number.POSITIVE_INFINITY;
  /** The offsets that have never been examined. Unlike `from` and `to`, they do not return with dropped matches. */
  #unseen: OffsetRange;

  constructor(reader: PartitionReader, planned: OffsetRange, { isBackward, futureMs, blocks, topic }: ScanParts) {
    this.partition = reader.partition;
    this.#reader = reader;
    this.planned = planned;
    this.isBackward = isBackward;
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
    if (offset === undefined) return { from: this.from, to: this.to };
    return this.isBackward ? { from: this.from, to: offset + 1 } : { from: offset, to: this.to };
  }

  /**
   * How urgent it is to read on. Backwards, the partition with the latest records goes first. Forwards, the one that
   * has advanced least does, so that a query that is cut short has covered all partitions alike.
   */
  get urgency(): number {
    if (this.isExamined) return Number.NEGATIVE_INFINITY;
    return this.isBackward ? this.#frontierMs : (this.to - this.from) / (this.planned.to - this.planned.from);
  }

  /**
   * How urgent it is to send the first waiting match, in the unit of `urgency`. Backwards, a match ranks as high as the
   * latest record before it. So a record with an old timestamp, such as a dead letter, does not hold back its
   * partition. Forwards, it ranks just below the urgency that its scan had at its offset.
   */
  get rank(): number {
    const first = this.#waiting[this.#sent];
    if (first === undefined) return Number.NEGATIVE_INFINITY;
    const { from, to } = this.planned;
    return this.isBackward ? first.rankMs : (to - first.match.stored.offset - 0.5) / (to - from);
  }

  /** The rank of the waiting match that would be sent last. It cannot go before the first one. */
  get lastRank(): number {
    return Math.min(this.rank, this.#waiting.at(-1)!.rankMs);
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

  /** Orders the next piece, unless that has been done. `after` is a piece that is still being examined. */
  order(window: ReadAhead, bytesMax: number, after?: Piece): void {
    if (this.ahead !== undefined) return;
    const { isBackward } = this;
    const range = { from: after && !isBackward ? after.to : this.from, to: after && isBackward ? after.from : this.to };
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
    if (!this.isBackward) return orders;
    let latestMs = Number.NEGATIVE_INFINITY;
    const marks = piece.cuttings?.flatMap((cutting) => cutting.marks) ?? piece.batches;
    this.#earlier = marks.map(({ nextOffset, maxTimestampMs }) => {
      const ms = latestMs;
      // A cutting may reach far beyond its piece, to records that come after the waiting matches.
      const isBeyond = piece.cuttings !== undefined && nextOffset > piece.to;
      if (!isBeyond) latestMs = Math.max(latestMs, this.#plausible(maxTimestampMs));
      return { nextOffset, ms };
    });
    for (let i = this.#sent; i < this.#waiting.length; i += 1) {
      this.#waiting[i]!.rankMs = Math.max(this.#waiting[i]!.rankMs, latestMs);
    }
    return orders;
  }

  /**
   * Notes that a block has been examined, and takes its matches, which are in the order of their offsets. `earlierMs`
   * is the timestamp of a record before them.
   */
  advance(range: OffsetRange, matches: readonly LogMatch[], earlierMs = Number.NEGATIVE_INFINITY): void {
    let rankMs = this.#plausible(earlierMs);
    const waiting = matches.map((match) => {
      const { offset, timestampMs } = match.stored;
      const earlier = this.#earlier[firstWhere(this.#earlier, ({ nextOffset }) => nextOffset > offset)];
      rankMs = Math.max(rankMs, earlier?.ms ?? rankMs, this.#plausible(timestampMs));
      return { match, rankMs: Math.max(rankMs, timestampMs) };
    });
    for (const each of this.isBackward ? waiting.reverse() : waiting) this.#waiting.push(each);
    if (this.isBackward) this.to = range.from;
    else this.from = range.to;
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
      this.advance(piece, []);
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
      this.#waiting = this.#waiting.slice(this.#sent);
      this.#sent = 0;
    }
    return match;
  }

  /**
   * Removes and returns the last match that waits in a backward scan, because other matches fill the page. Its offset
   * counts as not examined again, and the scan has no urgency any more.
   */
  dropLast(): LogMatch {
    const { match } = this.#waiting.pop()!;
    this.to = match.stored.offset + 1;
    this.#frontierMs = Number.NEGATIVE_INFINITY;
    this.forgetAhead();
    return match;
  }

  /** Counts all offsets beyond the last sent match as not examined. */
  rewind(): void {
    const last = this.#lastSentOffset;
    if (this.isBackward) this.to = last ?? this.planned.to;
    else this.from = last === undefined ? this.planned.from : last + 1;
    this.#waiting = [];
    this.#sent = 0;
  }

  forgetAhead(): void {
    this.ahead?.drop();
    this.ahead = undefined;
    for (const { run } of this.#arrived?.orders ?? []) this.#blocks.drop(run);
    this.#arrived = undefined;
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

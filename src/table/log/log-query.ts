import type { OffsetRange } from '../../kafka/read/partition-reader.ts';
import type { Hint } from '../../query/hints/field-check.ts';
import { passedOverHints } from '../../query/hints/passed-over.ts';
import { type Clock, pause, unlessAborted, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode, hasCode } from '../../runtime/errors.ts';
import type { Reservation } from '../memory/allowance.ts';
import { isReplaced, jointTopicId } from '../topic-id.ts';
import { BatchMatches } from './batch-matches.ts';
import { sharesOf } from './block-sinks.ts';
import { rangeWithin, runsOf } from './blocks/batch-run.ts';
import { type BlockOrder, BlockReader } from './blocks/block-reader.ts';
import { type Collected, type Collector, collectorOf } from './collectors.ts';
import { badLogCursor, formatLogCursor } from './cursor.ts';
import type { ScanPiece } from './excerpts/excerpt-reader.ts';
import type { Excerpts } from './excerpts/excerpts.ts';
import { LeaderWaits } from './excerpts/leader.ts';
import { type FacetResult, Facets } from './facets.ts';
import { olderSchemaHints, ReturnedFields, sampleHints } from './hints.ts';
import { type LogClient, type LogLimits, Meter, outOfMemory } from './limits.ts';
import type { LogMatch } from './match.ts';
import type { PartitionScan } from './partition-scan.ts';
import { gapsOf, type LogProgress, type LogReport } from './report.ts';
import type { LogRequest } from './request.ts';
import type { NamedSource } from './source.ts';
import { Examined } from './topic-matcher.ts';
import { TopicScan, type TopicScanParts } from './topic-scan.ts';
import type { SinkTopic, VectorSink } from './vector-sink.ts';

export { Excerpts } from './excerpts/excerpts.ts';
export type { FacetResult } from './facets.ts';
export { LogLimits } from './limits.ts';
export type { LogMatch } from './match.ts';
export { planTopic } from './plan.ts';
export { type Gap, gapCodes, gapsOf, type LogProgress, type LogReport } from './report.ts';
export { boundMsOf, type LogRequest, type LogTexts, parseLogRequest } from './request.ts';
export type { LogSource, NamedSource, TableLog } from './source.ts';
export type { Examined } from './topic-matcher.ts';

/** The count or the groups of the records that have been read so far. */
export type Interim = Pick<Collected, 'count' | 'groups'>;

/** The query waits for the promises of these callbacks, so a slow client slows it down. */
export interface LogListener extends LogClient {
  /** Gets each entry of the result. A stream's entries come as they are found, and sorted ones at the end. */
  onMatch(match: LogMatch): Promise<void> | undefined;
  /**
   * Gets each match of a stream that goes forwards without a limit, while the query examines it. If it returns true, no
   * copy of the match is made, and `onMatch` does not get it.
   */
  takes?(row: Examined): boolean;
  /** Returns a sink that takes a topic's records in blocks, for a stream that goes forwards without a limit. */
  vectorsFor?(topic: SinkTopic): VectorSink | undefined;
  /** Is called a few times a second. `interim` returns nothing for entries, for too many groups, and for a view. */
  onProgress?(progress: LogProgress, interim: () => Promise<Interim>): Promise<void> | undefined;
  /** Ends a stream's page before its limit, if it returns true. */
  isFull?(): boolean;
  /** Whether the matches need their raw headers. */
  readonly keepsHeaders?: boolean;
  /** Cancels the query. It then resolves with what it has covered. */
  readonly signal: AbortSignal;
}

export interface LogResult extends Interim {
  /** The cursor for the next page. A stream has one whenever offsets are left, even if none of them matches. */
  readonly after: string | undefined;
  readonly facets?: readonly FacetResult[] | undefined;
  readonly hints: readonly Hint[];
  readonly report: LogReport;
}

interface Lane {
  readonly topic: TopicScan;
  readonly scan: PartitionScan;
}

const progressEveryMs = 250;
/**
 * A view's progress is rounded down to this many offsets, and a read that the limit on bytes cuts goes on to a multiple
 * of it. The exact ends of pieces would tell the size of hidden fields.
 */
const viewStep = 1_000;
/** Taking a cutting from an excerpt costs as much as reading this many bytes. */
const cuttingWork = 1_024;
const lookForRoomEveryMs = 20;
/** The most topics that are opened at a time. Their requests to Kafka are shared. */
const opensMax = 1_000;
/** These errors concern the query or its client, so they end all topics. */
const fatalCodes: ReadonlySet<ErrorCode> = new Set(['too_many_groups', 'access_denied', 'parameter_invalid']);

/**
 * Runs a query over the records of topics, up to the ends that they have now, in bounded memory. See docs/LOG.md. If
 * no topic can be opened, it rejects with the error of the first. It also rejects with `too_many_log_queries`,
 * `too_many_groups`, `access_denied` and `parameter_invalid`.
 */
export function runLogQuery(
  limits: LogLimits,
  sources: readonly NamedSource[],
  request: LogRequest,
  listener: LogListener,
): Promise<LogResult> {
  return limits.run(listener, async (memory) => {
    const ended = new AbortController();
    try {
      const signal = AbortSignal.any([listener.signal, ended.signal]);
      return await new LogRun(limits, memory, request, listener, signal).run(sources);
    } finally {
      // Pieces that were to be fetched ahead may still wait for their turn.
      ended.abort();
    }
  });
}

/** Decides which partition is read next and which match is sent next, among all topics of one query. */
class LogRun {
  readonly #request: LogRequest;
  readonly #listener: LogListener;
  readonly #signal: AbortSignal;
  readonly #clock: Clock;
  readonly #memory: Reservation;
  readonly #meter: Meter;
  readonly #blocks: BlockReader;
  readonly #row: Examined;
  readonly #collector: Collector;
  readonly #returned: ReturnedFields;
  readonly #facets: Facets | undefined;
  readonly #excerpts: Excerpts | undefined;
  #topics: readonly TopicScan[] = [];
  #lanes: readonly Lane[] = [];
  /** Whether any opened topic is read through a named view. */
  #hidesFields = false;
  /** The flaws, and the matches of a stream, in the block that is being examined. */
  #found: BatchMatches | undefined;
  /** The most bytes of a piece. It is set whenever a lane is chosen. */
  #pieceBytes = 0;
  #waitingBytes = 0;
  #matches = 0;
  #sent = 0;
  #progressAtMs: number;

  constructor(limits: LogLimits, memory: Reservation, request: LogRequest, listener: LogListener, signal: AbortSignal) {
    const { clock } = limits.options;
    this.#request = request;
    this.#listener = listener;
    this.#signal = signal;
    this.#clock = clock;
    this.#memory = memory;
    // A listener that takes records itself, as SQL does, also needs those that do not match.
    this.#excerpts = (listener.takes ?? listener.vectorsFor) ? undefined : limits.options.excerpts;
    this.#meter = new Meter(limits, signal);
    this.#blocks = new BlockReader(limits);
    this.#row = new Examined(limits.options, listener.keepsHeaders ?? false);
    const onMatch = (match: LogMatch): void => this.#found!.add(match);
    const newReserve = sharesOf((bytes) => this.#blocks.reserveForColumns(bytes));
    const collectorFor = (query: LogRequest['query']): Collector =>
      collectorOf({ ...request, query }, this.#row, { clock, onMatch, reserve: newReserve() });
    this.#collector = collectorFor(request.query);
    this.#returned = new ReturnedFields(request.query);
    this.#facets = request.facets && new Facets(request.facets, collectorFor);
    this.#progressAtMs = clock.monotonicMs() + progressEveryMs;
  }

  async run(sources: readonly NamedSource[]): Promise<LogResult> {
    await this.#waitForRoom();
    try {
      await this.#open(sources);
      await this.#read();
      if (this.#request.readsOn) await this.#readOn();
    } finally {
      this.#blocks.close();
      for (const topic of this.#topics) topic.close();
    }
    // How far the query has read beyond a full page would tell the size of hidden fields.
    if (this.#hidesFields && this.#request.isStream && this.#isPageFull) {
      for (const { scan } of this.#lanes) scan.rewind();
    }
    const isCut = !this.#isPageFull && this.#lanes.some(({ topic, scan }) => !topic.error && !scan.isExamined);
    const isCancelled = this.#signal.aborted;
    await this.#forEach(isCancelled ? [] : this.#topics.filter(({ error }) => error === undefined), (topic) =>
      topic.checkSame(),
    );
    return this.#result(isCancelled ? 'cancelled' : isCut ? 'bytes_limit' : undefined);
  }

  /** Waits for the query's share of the pool. It does not take the turn for that, which other queries need. */
  async #waitForRoom(): Promise<void> {
    while (!this.#memory.take(this.#meter.roomBytes) && !this.#signal.aborted) {
      await pause(this.#clock, lookForRoomEveryMs, this.#signal);
      await this.#tellProgress();
    }
  }

  async #open(sources: readonly NamedSource[]): Promise<void> {
    const request = this.#request;
    const plans = request.cursor && new Map(request.cursor.topics.map((plan) => [plan.name, plan]));
    const topics = sources
      .filter(({ name }) => plans?.has(name) ?? true)
      .map((source) => new TopicScan(source, this.#excerpts));
    if (plans !== undefined && topics.length < plans.size) throw badLogCursor();
    const collector = this.#collector;
    const sink: TopicScanParts['sink'] = {
      paths: collector.paths,
      add: (_, document, row) => {
        this.#matches += 1;
        if (!this.#listener.takes?.(this.#row)) collector.add(document, row);
        return true;
      },
      vectorsFor: (topic) => this.#listener.vectorsFor?.(topic) ?? collector.vectorsFor(topic),
      countMatches: (count) => {
        this.#matches += count;
      },
      addFlaw: (flaw) => this.#found!.addFlaw(flaw),
    };
    const parts = {
      request,
      meter: this.#meter,
      blocks: this.#blocks,
      clock: this.#clock,
      nowMs: this.#clock.nowMs(),
      signal: this.#signal,
      user: this.#listener.user,
      follower: new LeaderWaits(),
      facets: this.#facets,
      row: this.#row,
      sink,
    };
    const unopened = topics.values();
    const openEach = async (): Promise<void> => {
      for (const topic of unopened) {
        if (!this.#signal.aborted) await this.#guarded(topic, () => topic.open(parts, plans?.get(topic.name)));
        this.#hidesFields ||= topic.matcher?.query.view.hidesFields === true;
      }
    };
    this.#topics = topics;
    await this.#waitFor(Promise.all(Array.from({ length: Math.min(opensMax, topics.length) }, openEach)));
    if (topics.length > 0 && topics.every(({ error }) => error !== undefined)) throw topics[0]!.error;
    this.#lanes = topics.flatMap((topic) => topic.partitions.map((scan) => ({ topic, scan })));
    // The query lines up in all topics at once. So queries have one order, and cannot wait for each other in a circle.
    for (const { matcher, partitions } of topics) matcher?.excerpts?.lead(partitions);
  }

  /** Sends and reads in turn, until the page is full or nothing is left that the query may read. */
  async #read(): Promise<void> {
    while (this.#goesOn) {
      if (this.#excessBytes > 0) this.#dropSurplus();
      const sender = best(this.#lanes, ({ scan }) => (scan.waitingCount > 0 ? scan.rank : undefined));
      const reader = best(this.#lanes, (lane) => (this.#mayRead(lane) ? lane.scan.urgency : undefined));
      // If the page's own matches find no memory, they are sent although another partition may have later ones.
      const isCrowded = this.#request.isStream && !this.#holdsWaiting();
      if (sender !== undefined && (reader === undefined || isCrowded || this.#goesFirst(sender, reader))) {
        await this.#sendFirst(sender);
      } else if (reader === undefined) return;
      else {
        const lane = this.#choose(reader);
        if (lane === undefined) await this.#waitFor(this.#meter.ahead.change);
        else await this.#guarded(lane.topic, () => this.#readPiece(lane, lane === reader || !this.#mayBeCut));
      }
    }
  }

  /** In a view, the order of the lanes breaks a tie. Otherwise the ends of pieces would, which tell hidden sizes. */
  #goesFirst(sender: Lane, reader: Lane): boolean {
    if (sender.scan.rank !== reader.scan.urgency) return sender.scan.rank > reader.scan.urgency;
    return !this.#hidesFields || this.#lanes.indexOf(sender) <= this.#lanes.indexOf(reader);
  }

  /** Returns the lane to read next, or undefined if the query has to wait for a piece. */
  #choose(mostUrgent: Lane): Lane | undefined {
    const { ahead, isSpent, roomBytes } = this.#meter;
    const readable = this.#lanes.filter((lane) => this.#mayRead(lane));
    const isOnDisk = this.#topics.every(({ isMostlyOnDisk }) => isMostlyOnDisk);
    this.#meter.isSparedByDisk = isOnDisk && !this.#mayBeCut && 2 * this.#meter.bytes < this.#meter.bytesMax;
    // Beyond the limit on bytes, the window lets only one piece through at a time.
    this.#pieceBytes = isSpent ? roomBytes / 4 : ahead.pieceBytesFor(readable.length);
    // A piece that cannot be read would hold its room in the window.
    for (const lane of this.#lanes) if (!this.#mayRead(lane)) lane.scan.forgetAhead();
    const order = (lanes: readonly Lane[]): void => {
      const idle = lanes.flatMap(({ scan }) => (scan.ahead === undefined ? scan : []));
      for (const scan of idle.sort((a, b) => b.urgency - a.urgency || 0)) {
        scan.order(ahead, this.#pieceBytes, this.#allowedOf(scan));
      }
    };
    // If the query has to wait for Kafka anyway, all lanes share that round trip.
    if (mostUrgent.scan.ahead === undefined) order(readable);
    const state = mostUrgent.scan.ahead?.state;
    if (state === 'arrived') return mostUrgent;
    // Other lanes go on meanwhile, unless their matches would pile up. They may hold the room that this one needs.
    const hasRoom = this.#waitingBytes < this.#meter.roomBytes / 8;
    if (!hasRoom || (state !== 'queued' && this.#mayBeCut)) return mostUrgent;
    const others = readable.filter(({ scan }) => state === 'queued' || scan.waitingCount === 0);
    const other = best(others, ({ scan }) => (scan.ahead?.state === 'arrived' ? scan.urgency : undefined));
    if (other === undefined && state === 'fetching') order(others);
    return other;
  }

  /** Whether the limit on bytes may end the read. Those bytes then belong to the most urgent lanes. */
  get #mayBeCut(): boolean {
    return 2 * this.#topics.reduce((sum, { bytesEstimate }) => sum + (bytesEstimate || 0), 0) > this.#meter.bytesMax;
  }

  /** Reads further rounds until one meets no holes. The limit on bytes ends a read that compaction always outruns. */
  async #readOn(): Promise<void> {
    while (this.#goesOn) {
      const topics = this.#topics.filter(({ mayLackSuccessors }) => mayLackSuccessors);
      if (topics.length === 0) return;
      await this.#forEach(topics, (topic) => topic.extend());
      await this.#read();
    }
  }

  /** Drops the waiting matches with the lowest ranks, as far as the page has no place for them. */
  #dropSurplus(): void {
    if (this.#placesLeft === Number.POSITIVE_INFINITY) return;
    // Among equal ranks, the last lane's match would be sent last.
    const scans = this.#lanes.flatMap(({ scan }) => (scan.waitingCount > 0 ? scan : [])).reverse();
    const waitingCount = scans.reduce((sum, scan) => sum + scan.waitingCount, 0);
    for (let surplus = waitingCount - this.#placesLeft; surplus > 0; surplus -= 1) {
      const lowest = best(scans, (scan) => (scan.waitingCount > 0 ? -scan.lastRank : undefined))!;
      this.#waitingBytes -= lowest.dropLast().bytes;
    }
  }

  /** The bytes of the waiting matches beyond the part of the query's share that is meant for them. */
  get #excessBytes(): number {
    return Math.max(0, this.#waitingBytes - this.#meter.roomBytes / 4);
  }

  /** A page with a limit may have an excess, because for it the order also decides which matches it has. */
  get #excessBytesMax(): number {
    return Number.isFinite(this.#placesLeft) ? 2 * this.#meter.roomBytes : 0;
  }

  /** Adjusts the reservation to the waiting matches, and returns whether it covers them. It never takes the turn. */
  #holdsWaiting(): boolean {
    const coveredBytes = Math.min(this.#excessBytes, this.#excessBytesMax);
    return this.#memory.take(this.#meter.roomBytes + coveredBytes) && coveredBytes === this.#excessBytes;
  }

  get #placesLeft(): number {
    return this.#request.matchesMax - this.#sent;
  }

  get #isPageFull(): boolean {
    return this.#placesLeft <= 0 || this.#listener.isFull?.() === true;
  }

  get #goesOn(): boolean {
    return !this.#isPageFull && !this.#signal.aborted;
  }

  #mayRead({ topic, scan }: Lane): boolean {
    const isNeeded = topic.error === undefined && !scan.isExamined && scan.waitingCount < this.#placesLeft;
    const hasStarted = scan.ahead !== undefined && scan.ahead.state !== 'queued';
    const { from, to } = this.#allowedOf(scan);
    return isNeeded && (hasStarted || from < to);
  }

  /** Returns the unexamined offsets that the limit on bytes lets the query fetch. */
  #allowedOf(scan: PartitionScan): OffsetRange {
    return this.#meter.isSpent ? scan.restOfStep(this.#hidesFields ? viewStep : 1) : scan;
  }

  #sendFirst({ topic, scan }: Lane): Promise<void> {
    const match = scan.take();
    this.#waitingBytes -= match.bytes;
    return this.#send(topic, match);
  }

  async #send(topic: TopicScan, match: LogMatch): Promise<void> {
    topic.matcher!.source.checkRights?.();
    this.#sent += 1;
    await this.#listener.onMatch(match);
    this.#returned.see(topic.matcher!, match);
    if (!this.#row.goesOn(8 * match.bytes + this.#lanes.length)) await this.#row.yield();
    await this.#tellProgress();
  }

  async #readPiece(lane: Lane, mayOrderNext: boolean): Promise<void> {
    const { topic, scan } = lane;
    const piece: ScanPiece | undefined = await this.#waitFor(scan.ahead!.take());
    if (piece === undefined) return;
    const matcher = topic.matcher!;
    matcher.source.checkRights?.();
    const hadEstimate = this.#hasEstimate;
    topic.arrived(piece);
    if (!hadEstimate && this.#hasEstimate && !this.#hidesFields) this.#progressAtMs = 0;
    const orders = [...scan.begin(piece)];
    // The first pieces often fill a page. Otherwise, Kafka should work while this piece is examined.
    const isFirst = scan.from === scan.planned.from && scan.to === scan.planned.to;
    const maySuffice = isFirst && this.#request.isStream && Number.isFinite(this.#placesLeft);
    if (mayOrderNext && !maySuffice && !this.#meter.isSpent) {
      scan.order(this.#meter.ahead, this.#pieceBytes, scan, piece);
    }
    if (!maySuffice) this.#blocks.expect(topic.bytesEstimate);
    const { roomBytes } = this.#meter;
    // Matches that may go on waiting must not keep the pieces of other partitions small.
    const keptBytes = Math.min(this.#waitingBytes, this.#excessBytesMax);
    const { excerpts } = matcher;
    const isFetched = piece.cuttings === undefined && !piece.isLost;
    if (isFetched && orders.length === 0) {
      excerpts?.keep(scan.partition, piece, [], excerpts.notesFor(scan.partition, piece));
    }
    // Forwards, partitions have no order. A view's matches go by rank, or their order would tell where pieces end.
    const sendsAtOnce = !scan.isBackward && !this.#hidesFields;
    let done = 0;
    let isWhole = true;
    const upcoming = (): Iterable<BlockOrder> => this.#upcoming(orders.slice(done), lane);
    try {
      while (done < orders.length) {
        const order = orders[done]!;
        // The offsets of markers and aborted records are kept with the nearest block.
        const keptRange = isFetched ? scan.through(done === orders.length - 1 ? piece : order.run.range) : undefined;
        const found = await this.#examine(lane, order, upcoming, keptRange);
        this.#blocks.drop(order.run);
        if (found === undefined) {
          const runs = runsOf({ ...piece, batches: order.run.batches }, scan.partition, 0, piece);
          orders.splice(done, 1, ...(scan.isBackward ? runs.reverse() : runs).map((run) => ({ ...order, run })));
          continue;
        }
        scan.advance(found);
        this.#waitingBytes += found.bytes;
        isWhole = found.range === order.run.range;
        done += 1;
        await this.#tellProgress();
        while (sendsAtOnce && scan.waitingCount > 0 && this.#goesOn) await this.#sendFirst(lane);
        const hasEnough = this.#waitingBytes - keptBytes > roomBytes / 2 || scan.waitingCount >= this.#placesLeft;
        if (hasEnough || !isWhole || !this.#goesOn) break;
      }
    } finally {
      this.#blocks.rest();
      for (const { run } of orders.slice(done)) this.#blocks.drop(run);
    }
    const examined = orders
      .slice(0, done)
      .flatMap(({ run }) => (scan.isBackward ? run.batches.toReversed() : run.batches));
    scan.end(piece, examined, { isWhole, hasRoom: this.#waitingBytes - keptBytes < roomBytes / 8 });
    const passed = scan.isBackward ? { from: scan.to, to: piece.to } : { from: piece.from, to: scan.from };
    excerpts?.countLeftOut(piece.cuttings ?? [], passed);
    excerpts?.own.tellStep();
    if (!this.#row.goesOn(cuttingWork * (piece.cuttings?.length ?? 0))) await this.#row.yield();
    const resultBytes = this.#collector.bytes + (this.#facets?.bytes ?? 0);
    if (!this.#request.isStream) await this.#waitFor(this.#memory.hold(roomBytes + resultBytes));
  }

  /**
   * Examines one block, and returns the matches of a stream in it. Returns undefined if its batches have to be examined
   * one by one, because a schema is missing and the page may end before the batch that needs it. With `keptRange`, the
   * matches go into an excerpt for those offsets.
   */
  async #examine(
    { topic, scan }: Lane,
    order: BlockOrder,
    upcoming: () => Iterable<BlockOrder>,
    keptRange: OffsetRange | undefined,
  ): Promise<BatchMatches | undefined> {
    const { range, batches } = order.run;
    const matcher = topic.matcher!;
    const found = new BatchMatches(range, scan.isBackward, this.#placesLeft);
    const isNew = scan.isNew(range);
    const steps = await this.#blocks.read(order, upcoming);
    const { examined, excerpts } = matcher;
    const notes = steps && keptRange && excerpts?.notesFor(scan.partition, keptRange);
    // Matches that a listener or a collector has taken cannot be taken back.
    const maySplit =
      batches.length > 1 && this.#request.isStream && !this.#listener.takes && !this.#listener.vectorsFor;
    this.#found = found;
    try {
      if (steps !== undefined) await matcher.examine(steps, range, isNew, notes);
      for (const batch of steps === undefined ? batches : []) {
        await matcher.examine(batch.open({ freesBytes: !maySplit }), rangeWithin(range, batch), isNew);
      }
    } catch (error) {
      if (!maySplit || !hasCode(error, 'schema_unavailable')) throw error;
      matcher.examined = examined;
      return undefined;
    }
    this.#found = undefined;
    if (keptRange !== undefined) excerpts?.keep(scan.partition, keptRange, batches, notes);
    if (steps !== undefined || maySplit) for (const { stored } of batches) stored!.free();
    if (isNew) scan.markSeen(range);
    return found;
  }

  /** Lists the blocks that have been fetched, in the order in which they will probably be examined. */
  *#upcoming(ofPiece: readonly BlockOrder[], current: Lane): Generator<BlockOrder, void> {
    yield* ofPiece;
    const others = this.#lanes.filter((lane) => lane !== current && lane.scan.ahead?.state === 'arrived');
    for (const { scan } of others.sort((a, b) => b.scan.urgency - a.scan.urgency || 0)) yield* scan.blocksAhead;
    yield* current.scan.blocksAhead;
  }

  /** Runs a step of one topic. If it fails, the query gives up the topic, and goes on with the others. */
  async #guarded(topic: TopicScan, step: () => Promise<unknown>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (this.#signal.aborted) return;
      if (!(error instanceof BitacoraError) || fatalCodes.has(error.code)) throw error;
      topic.giveUp(error);
    }
  }

  /** Runs a step of several topics at once, so that they share their requests. */
  async #forEach(topics: readonly TopicScan[], step: (topic: TopicScan) => Promise<void>): Promise<void> {
    await this.#waitFor(Promise.all(topics.map((topic) => this.#guarded(topic, () => step(topic)))));
  }

  /** Waits for a promise, and tells the progress meanwhile. Returns undefined if the query is cancelled. */
  async #waitFor<T>(promise: Promise<T> | undefined): Promise<T | undefined> {
    if (promise === undefined) return undefined;
    const settled = unlessAborted(promise, this.#signal).then((value) => ({ value }));
    settled.catch(() => {});
    for (;;) {
      const outcome = await withDeadline(settled, progressEveryMs, this.#clock);
      if (outcome !== undefined) return outcome.value;
      await this.#tellProgress();
    }
  }

  #tellProgress(): Promise<void> | undefined {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#progressAtMs || this.#listener.onProgress === undefined) return undefined;
    this.#progressAtMs = nowMs + progressEveryMs;
    return this.#listener.onProgress(this.#progress(this.#hidesFields ? viewStep : 1), async () => {
      this.#checkRights();
      if (this.#hidesFields) return {};
      const { count, groups } = this.#collector.hasInterim ? await this.#collector.result() : ({} as Collected);
      return { count, groups };
    });
  }

  #checkRights(): void {
    for (const { matcher } of this.#topics) matcher?.source.checkRights?.();
  }

  get #hasEstimate(): boolean {
    return this.#topics.every(({ bytesEstimate }) => !Number.isNaN(bytesEstimate));
  }

  #progress(step = 1): LogProgress {
    const rounded = (count: number): number => count - (count % step);
    const topics = this.#topics;
    const sum = (pick: (topic: TopicScan) => number): number => topics.reduce((total, topic) => total + pick(topic), 0);
    const offsetsTotal = sum((topic) => topic.offsetsTotal);
    const offsetsKept = sum((topic) => topic.offsetsKept);
    const unexamined = sum(({ partitions }) => partitions.reduce((total, { from, to }) => total + to - from, 0));
    const isOpen = topics.every(({ matcher, error }) => matcher ?? error);
    // The bytes of a read tell how large the records are that the client may not see.
    const showsBytes = isOpen && !topics.some(({ matcher }) => matcher?.query.view.hidesRows);
    const matches = this.#request.isStream ? this.#sent : rounded(this.#matches);
    return {
      offsetsDone: rounded(offsetsTotal - unexamined),
      offsetsTotal,
      ...(showsBytes && offsetsKept > 0 && { offsetsKept }),
      examined: this.#hidesFields
        ? matches
        : sum(({ matcher }) => (matcher?.examined ?? 0) + (matcher?.excerpts?.leftOut ?? 0)),
      matches,
      bytes: showsBytes ? this.#meter.bytes : undefined,
      bytesEstimate: showsBytes && this.#hasEstimate ? Math.round(sum((topic) => topic.bytesEstimate)) : undefined,
      paused: this.#meter.whyPaused,
    };
  }

  async #result(cut: 'bytes_limit' | 'cancelled' | undefined): Promise<LogResult> {
    const { query, isStream, isOldestFirst, sinceMs, untilMs, cursor } = this.#request;
    // Join the topics' ids into one, because the cursor of a sorted page or of groups has room for only one id.
    const topicId = jointTopicId(this.#topics);
    if (isReplaced(query.after?.topicId, topicId)) {
      throw new BitacoraError('position_gone', 'A topic was replaced since the previous page. Begin again.');
    }
    const { count, groups, sorted = [], after, idleFields = [], passedOver } = await this.#collector.result();
    const { cancel } = this.#listener;
    // A large page may hold the turn, for which other queries must not wait as long as a slow client reads.
    if (sorted.length > 0 && cancel !== undefined) this.#memory.stepAside(() => cancel(outOfMemory()));
    for (const match of sorted) await this.#send(this.#topics.find(({ name }) => name === match.name)!, match);
    const matchers = this.#topics.flatMap(({ matcher }) => matcher ?? []);
    const tables = this.#topics.map(({ report }) => report);
    const rest = isStream ? this.#topics.flatMap((topic) => topic.rest ?? []) : [];
    const views = matchers.flatMap((matcher) => (matcher.query.view.hidesFields ? matcher.name : []));
    const gaps = gapsOf(tables, cut, cursor?.givenUp ?? [], views);
    const facets = await this.#facets?.results(tables, (own) => gapsOf(own, cut, [], views));
    const isFirstPage = cursor === undefined && query.after === undefined;
    const outcome = { query, isEmpty: this.#matches === 0, idleFields };
    const hints = isFirstPage ? await sampleHints(matchers, outcome, this.#facets?.outcomes ?? [], this.#returned) : [];
    if (isFirstPage) hints.push(...(await olderSchemaHints(matchers)));
    if (passedOver !== undefined) hints.push(...passedOverHints(query.grouping!, passedOver));
    this.#checkRights();
    const givenUp = [...(cursor?.givenUp ?? []), ...tables.flatMap(({ table, error }) => (error ? table : []))];
    const complete = gaps.length === 0 && tables.every(({ offsetsLeft }) => offsetsLeft === 0);
    // A sorted page or a page of groups that was cut has no next one, which would skip what this one has missed.
    const next = after && cut === undefined ? query.order.format(after, topicId) : undefined;
    // A query that was cancelled before it had opened all topics cannot say what is left of them.
    const mayGoOn = rest.length > 0 && this.#topics.every(({ matcher, error }) => matcher ?? error);
    return {
      count,
      groups,
      facets,
      after: mayGoOn ? formatLogCursor({ sinceMs, untilMs, topics: rest, givenUp }, isOldestFirst) : next,
      hints,
      report: { ...this.#progress(), paused: undefined, complete, gaps, tables },
    };
  }
}

/** Returns the first item with the highest score. An item whose score is undefined is passed over. */
function best<Item>(items: readonly Item[], scoreOf: (item: Item) => number | undefined): Item | undefined {
  let found: Item | undefined;
  let highest = Number.NEGATIVE_INFINITY;
  for (const item of items) {
    const score = scoreOf(item);
    if (score === undefined || (found !== undefined && score <= highest)) continue;
    found = item;
    highest = score;
  }
  return found;
}

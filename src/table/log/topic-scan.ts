import { isCompacted } from '../../kafka/follow/retention.ts';
import type { PartitionEnds, TopicDescription } from '../../kafka/log.ts';
import { PartitionReader } from '../../kafka/read/partition-reader.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError, type ErrorCode } from '../../runtime/errors.ts';
import type { User } from '../../runtime/working-memory.ts';
import { topicIdOf } from '../topic-id.ts';
import type { BlockReader } from './blocks/block-reader.ts';
import type { TopicPlan } from './cursor.ts';
import { ExcerptReader, type ScanPiece } from './excerpts/excerpt-reader.ts';
import type { Excerpts, Shelf } from './excerpts/excerpts.ts';
import { Leader, type LeaderWaits } from './excerpts/leader.ts';
import { TopicExcerpts } from './excerpts/topic-excerpts.ts';
import type { Facets } from './facets.ts';
import type { FlawCounts } from './flaws.ts';
import type { Meter } from './limits.ts';
import { type Narrowing, narrowingOf } from './narrowing.ts';
import { PartitionScan } from './partition-scan.ts';
import { awaitTransactions, describeTopic, type FreshPlan, lowerBoundMsOf, planTopic, slackMs } from './plan.ts';
import type { TopicReport } from './report.ts';
import type { LogRequest } from './request.ts';
import type { LogSource, NamedSource } from './source.ts';
import { TopicMatcher, type TopicMatcherOptions } from './topic-matcher.ts';

export interface TopicScanParts extends Pick<TopicMatcherOptions, 'row' | 'sink'> {
  readonly request: LogRequest;
  readonly meter: Meter;
  readonly blocks: BlockReader;
  readonly clock: Clock;
  readonly nowMs: number;
  readonly signal: AbortSignal;
  readonly user: User;
  readonly follower: LeaderWaits;
  readonly facets: Facets | undefined;
}

/** These errors say that the topic is gone, or that the login may not read it. */
const erasingCodes: readonly ErrorCode[] = ['table_unknown', 'position_gone', 'log_rejected', 'topic_unreadable'];

/** The progress of a query in one topic. */
export class TopicScan {
  readonly name: string;
  /** It is undefined until the topic has been opened. */
  matcher: TopicMatcher | undefined;
  partitions: readonly PartitionScan[] = [];
  /** Says why the query has given up the topic. */
  error: BitacoraError | undefined;
  /** Estimates the planned offsets that excerpts had when the query began. */
  offsetsKept = 0;
  /** The id of the topic, or undefined until Kafka has described the topic. */
  topicId: string | undefined;
  readonly #named: NamedSource;
  readonly #excerpts: Excerpts | undefined;
  #topic: string | undefined;
  #leave: (() => void) | undefined;
  #narrowing: Narrowing | undefined;
  #plan: FreshPlan | undefined;
  /** The bound of the table's own setting `since`, if it is later than that of the query. */
  #ownSinceMs: number | undefined;
  #isCompacted = false;
  /** The ends beyond which the query may not read, even for the successors of removed records. */
  #pinnedEnds: readonly number[] | undefined;
  #isOvertaken = false;
  #hasUsedExcerpts = false;
  #offsetsOnDisk = 0;
  /** The bytes and the offsets of all fetched pieces so far. */
  readonly #seen = { bytes: 0, offsets: 0 };

  constructor(named: NamedSource, excerpts: Excerpts | undefined) {
    this.#excerpts = excerpts;
    this.name = named.name;
    this.#named = named;
  }

  get offsetsTotal(): number {
    return this.partitions.reduce((sum, { planned }) => sum + planned.to - planned.from, 0);
  }

  /** Estimates the bytes of all offsets to fetch. It is NaN until a piece has arrived. */
  get bytesEstimate(): number {
    const offsets = this.error === undefined ? this.offsetsTotal - Math.max(this.offsetsKept, this.#offsetsOnDisk) : 0;
    const hasFetchedNothing = this.#hasUsedExcerpts && this.#seen.offsets === 0;
    if (hasFetchedNothing && this.partitions.every(({ isExamined }) => isExamined)) return 0;
    return offsets === 0 ? 0 : (this.#seen.bytes / this.#seen.offsets) * offsets;
  }

  /** Whether the disk has nine tenths of the offsets, and the size of the others can be estimated. */
  get isMostlyOnDisk(): boolean {
    return this.#offsetsOnDisk >= 0.9 * this.offsetsTotal && !Number.isNaN(this.bytesEstimate);
  }

  /** Opens the topic, and finds the offsets to read, unless `continued` has them from an earlier page. */
  async open(
    { request, meter, blocks, clock, nowMs, signal, row, sink, user, follower, facets }: TopicScanParts,
    continued?: TopicPlan,
  ): Promise<void> {
    const opened = await this.#named.open(signal);
    const source = { ...opened, log: meter.limited(opened.log) };
    this.#topic = source.topic;
    const { query, untilMs } = request;
    const askedMs = Math.max(
      request.sinceMs ?? Number.NEGATIVE_INFINITY,
      lowerBoundMsOf(query.filter) ?? Number.NEGATIVE_INFINITY,
    );
    const ownMs = nowMs - (source.ageMsMax ?? Number.POSITIVE_INFINITY);
    if (ownMs > askedMs) this.#ownSinceMs = ownMs;
    const sinceMs = this.#ownSinceMs ?? request.sinceMs;
    const checked = continued && (await checkTopic(source, continued));
    const topic = checked?.topic ?? (await describeTopic(source.log));
    this.topicId = topicIdOf(topic);
    this.#isCompacted = isCompacted(topic);
    const hidesNoEarlier = request.readsOn && !request.ends && (await awaitTransactions(source.log, clock, signal));
    this.#pinnedEnds = request.readsOn ? undefined : request.ends;
    const places = request.places ?? query.filter;
    this.#narrowing = await narrowingOf(places, source.format, topic.partitions, request.partitioner);
    const ends = checked?.ends ?? (await source.log.ends());
    signal.throwIfAborted();
    // A count that the limit on bytes cuts should cover the recent past.
    const goesByTime = request.isStream ? !request.isOldestFirst : query.isCount || query.grouping !== undefined;
    // A sort that descends is mostly by time, and then finds its page first.
    const isBackward = goesByTime || (!request.isStream && query.order.fields[0]?.isDescending === true);
    const own = new Leader(user, query.filter.json, isBackward, clock);
    const shelf = source.reading && this.#excerpts?.enter({ log: opened.log, description: topic, ends }, own);
    this.#leave = shelf && (() => this.#excerpts!.leave(shelf, own));
    // An error of another topic may end the query while this one is being opened.
    if (this.#leave !== undefined) signal.addEventListener('abort', this.#leave, { once: true });
    const planning =
      continued ??
      planTopic({
        log: source.log,
        topic,
        ends,
        ahead: meter.ahead,
        sinceMs: Math.max(askedMs, ownMs),
        untilMs: request.readsToEnd ? undefined : untilMs,
        endsMax: request.ends,
        narrowing: this.#narrowing,
        nowMs,
        isSpent: () => meter.isSpent,
      });
    const [plan] = await Promise.all([planning, shelf && checkShelf(source, shelf)]);
    for (const [partition, from, to] of plan.ranges) {
      this.#offsetsOnDisk += (await source.log.offsetsOnDisk?.(partition, { from, to })) ?? 0;
    }
    signal.throwIfAborted();
    const bounds = { sinceMs: sinceMs ?? Number.NEGATIVE_INFINITY, untilMs: untilMs ?? Number.POSITIVE_INFINITY };
    const futureMs = nowMs + slackMs;
    const options = { name: this.name, source, query, ...bounds, row, sink };
    const matcher = new TopicMatcher(options);
    matcher.onChosen = facets?.examine.bind(facets, options);
    const excerpts =
      shelf &&
      new TopicExcerpts({ all: this.#excerpts!, shelf, own, follower, source, query: matcher.query, bounds, futureMs });
    matcher.excerpts = excerpts;
    this.matcher = matcher;
    const isByKey = continued ? continued.isByKey : request.partitioner !== undefined && topic.partitions > 1;
    this.#plan = { ...plan, hidden: hidesNoEarlier ? 0 : plan.hidden, isByKey };
    this.partitions = plan.ranges.map(([partition, from, to]) => {
      const range = { from, to };
      const reader = excerpts
        ? new ExcerptReader(source.log, partition, range, excerpts)
        : new PartitionReader(source.log, partition);
      const offsetsKept = excerpts?.offsetsIn(partition, range) ?? 0;
      this.offsetsKept += offsetsKept;
      const { isStream } = request;
      const startsLarge = !isStream && offsetsKept > (to - from) / 2;
      const parts = { isBackward, goesByTime, isStream, startsLarge, futureMs, blocks, topic: matcher };
      return new PartitionScan(reader, range, parts);
    });
    await facets?.check(options);
  }

  /** Ends the reading. It may be called again. */
  close(): void {
    for (const scan of this.partitions) scan.forgetAhead();
    this.#leave?.();
  }

  giveUp(error: BitacoraError): void {
    this.error = error;
    this.close();
    if (erasingCodes.includes(error.code)) this.#excerpts?.forget(this.#topic ?? this.name);
  }

  arrived({ from, to, bytes, cuttings }: ScanPiece): void {
    this.#hasUsedExcerpts ||= cuttings !== undefined;
    if (cuttings !== undefined) return;
    this.#seen.bytes += bytes;
    this.#seen.offsets += to - from;
  }

  /** Whether compaction may have replaced records of the plan by some beyond its ends. */
  get mayLackSuccessors(): boolean {
    return this.error === undefined && !this.#plan?.stoppedAtUntil && this.partitions.some(({ hasHoles }) => hasHoles);
  }

  /** Moves the end of each partition that has had holes to the end that it has now, as far as records can match. */
  async extend(): Promise<void> {
    const ends = await this.matcher!.source.log.ends();
    for (const scan of this.partitions) {
      if (scan.hasHoles) scan.extend(Math.min(ends[scan.partition]?.end ?? 0, this.#narrowing!(scan.partition).to));
    }
  }

  /**
   * Rejects if the topic has been replaced since the plan was made, because the query may then have read a part of
   * each. It also finds out whether compaction may have changed what lies before pinned ends.
   */
  async checkSame(): Promise<void> {
    if (this.#hasUsedExcerpts || this.#seen.offsets > 0) await checkTopic(this.matcher!.source, this.#plan!);
    if (this.#pinnedEnds === undefined || !this.mayLackSuccessors) return;
    const ends = await this.matcher!.source.log.ends();
    this.#isOvertaken = this.partitions.some(({ partition, hasHoles, to }) => hasHoles && ends[partition]!.end > to);
  }

  /** Returns the plan for the next page, or undefined if nothing is left to read. */
  get rest(): (TopicPlan & { readonly name: string }) | undefined {
    const ranges = this.partitions.flatMap(({ partition, left: { from, to } }) =>
      from < to ? [[partition, from, to] as const] : [],
    );
    if (this.error !== undefined || ranges.length === 0) return undefined;
    const { topicId, hidden, stoppedAtUntil, isByKey } = this.#plan!;
    return { name: this.name, topicId, ranges, hidden, stoppedAtUntil, isByKey };
  }

  get report(): TopicReport {
    const { matcher, error } = this;
    // The formats of a topic do not matter if none of its records is read.
    const doubts = this.partitions.length > 0 ? matcher?.source.doubts : undefined;
    const countOf = (kind: keyof FlawCounts): number =>
      this.partitions.reduce((sum, scan) => sum + scan.countFlaws()[kind], 0);
    return {
      table: this.name,
      covered: this.partitions.map(({ partition, planned, left, isBackward }) =>
        isBackward ? { partition, from: left.to, to: planned.to } : { partition, from: planned.from, to: left.from },
      ),
      offsetsLeft: this.partitions.reduce((sum, { left }) => sum + left.to - left.from, 0),
      undecoded: countOf('undecoded'),
      damaged: countOf('damaged'),
      hidden: this.#plan?.hidden ?? 0,
      lost: countOf('lost'),
      stoppedAtUntil: this.#plan?.stoppedAtUntil ?? false,
      ...(this.#plan?.isByKey && { byKey: true }),
      compacted: this.#isCompacted || undefined,
      ...(this.#isOvertaken && { overtaken: true }),
      ...(this.#pinnedEnds && this.mayLackSuccessors && { hasHoles: true }),
      ...(this.#pinnedEnds && { deletedOffsets: this.#plan?.deletedOffsets }),
      since: this.#ownSinceMs === undefined ? undefined : new Date(this.#ownSinceMs).toISOString(),
      doubts: doubts?.length ? doubts : undefined,
      error: error && { code: error.code, detail: error.detail },
    };
  }
}

/** Asks what a fresh read would find out on its way: whether it is allowed, and whether there are newer schemas. */
async function checkShelf({ log, format }: LogSource, { excerpts, subjects }: Shelf): Promise<void> {
  if (excerpts.size === 0) return;
  await Promise.all([log.checkReadable?.(), (format.value.schemas ?? format.key.schemas)?.refresh([...subjects])]);
}

async function checkTopic(
  { log }: LogSource,
  { topicId, ranges }: TopicPlan,
): Promise<{ topic: TopicDescription; ends: readonly PartitionEnds[] }> {
  const asked = log.ends();
  // The ends of a topic that is gone are never awaited.
  asked.catch(() => {});
  const topic = await describeTopic(log);
  const isSame = (topic.topicId ?? '') === topicId;
  const ends = await asked;
  if (isSame && ranges.every(([partition, , to]) => to <= (ends[partition]?.end ?? 0))) return { topic, ends };
  throw new BitacoraError('position_gone', 'The topic was replaced or truncated during the query. Begin again.');
}

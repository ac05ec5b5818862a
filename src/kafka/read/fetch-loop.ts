import { Backoff, type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import { paced } from '../../runtime/turns.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers, Purpose } from '../connection/brokers.ts';
import type { BrokerConnection, HeldAnswer } from '../connection/connection.ts';
import { kafkaErrorName, kafkaErrorOf, kafkaErrors } from '../protocol/errors.ts';
import type { fetchApi } from '../protocol/messages/fetch.ts';
import { type MessageValue, noUuid } from '../protocol/schema.ts';
import type { Delivery, FetchedPartition } from './delivery.ts';
import { checkEpochs } from './epoch-check.ts';
import { type Asked, FetchSession } from './fetch-session.ts';
import { fetchSizesOf } from './fetch-sizes.ts';
import { fetchedBatches } from './fetched-batches.ts';
import type { NearReplicas } from './near-replicas.ts';
import type { OutageLog } from './outage-log.ts';
import type { OwnBatches } from './own-batches.ts';
import type { PartitionCursor } from './partition-cursor.ts';
import { endOf, type IsolationLevel } from './single-fetch.ts';
import type { Stalls } from './stalls.ts';
import { TransactionFilter } from './transaction-filter.ts';
import { UnreadableBatchError } from './unreadable-batch.ts';

/** The state and callbacks that the fetch loops of all brokers share. */
export interface FetchContext {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly connection: Purpose;
  /** Returns the topic's id. If that is undefined, requests identify the topic by its name. */
  readonly topicId: () => string | undefined;
  readonly isolation: IsolationLevel;
  readonly delivery: Delivery;
  readonly ownBatches: OwnBatches | undefined;
  readonly outages: OutageLog;
  readonly near: NearReplicas;
  readonly stalls: Stalls;
  readonly clock: Clock;
  /** Ends the loops. */
  readonly signal: AbortSignal;
  /** Makes the reader look up the leaders again, because one may have changed. */
  readonly seekLeaders: () => void;
  /** Called when a partition's leader answers after earlier attempts had failed to reach it. */
  readonly foundLeader: () => void;
  /** Called when a loop has stopped working on a partition, so that the loop of another broker may now fetch it. */
  readonly released: () => void;
  readonly fetched: (nodeId: number, bytes: number) => void;
  readonly failed: () => void;
  readonly outOfRange: (cursor: PartitionCursor) => void;
  readonly unreadable: (cursor: PartitionCursor, error: UnreadableBatchError) => void;
  readonly lost: (reason: string) => void;
}

type Answer = MessageValue<typeof fetchApi.response>;
type AnsweredPartition = Answer['responses'][number]['partitions'][number];

interface Fetched {
  readonly held: HeldAnswer<Answer>;
  readonly selection: Selection;
  /** Whether the answer continues a fetch session. Such an answer leaves out the partitions that have not changed. */
  readonly isIncremental: boolean;
}

/** The set of partitions that a Fetch asks for. The next Fetch reuses the object if the set has not changed. */
interface Selection {
  readonly cursors: readonly PartitionCursor[];
  readonly members: ReadonlySet<PartitionCursor>;
  readonly partitions: readonly number[];
}

const nothing = selectionOf([]);
const mebibyte = 1024 * 1024;
/** The size limit of one answer. It is below the broker's own limit (`fetch.max.bytes`, 55 MiB). */
const fetchBytesMax = 50 * mebibyte;
/**
 * The size limit for one partition in an answer. A higher limit is not faster: see docs/adr/0013-direct-log-reader.md.
 */
const partitionBytesMax = 4 * mebibyte;
const fetchWaitMs = 500;
/**
 * A Fetch fails after this long without a byte of the answer. The limit is generous, because the broker's disk may be
 * busy.
 */
const fetchTimeoutMs = 30_000;
/** The last version of Fetch that identifies topics by name. Later versions use ids (KIP-516). */
const byNameVersionMax = 12;
const throttleMsMax = 30_000;
/** The least time between empty Fetches, in case a broker answers immediately instead of waiting for records. */
const idlePauseMs = 50;
/**
 * How long to pause after a Fetch that returned only batches that this process wrote. Such batches are normally applied
 * as soon as Kafka acknowledges them, so fetching them is not urgent. The pause lets one Fetch return many of them. One
 * Fetch for each batch would double the cost of a write.
 */
const ownPauseMs = 5;
/** After this many such Fetches in a row, the process seems to be the only writer, and pauses for longer. */
const soleWriter = { fetchesMin: 200, pauseMs: 20 } as const;
/**
 * An outage is logged only after this many attempts in a row have failed to reach the partition's leader, because
 * leader changes are routine.
 */
const missesMin = 3;
/**
 * After a follower has left a Fetch unanswered for this long, the loop abandons the Fetch as soon as one of its
 * partitions is moved to another broker.
 */
const followerPatienceMs = 1_500;
const lookAgainMs = 100;
const consumerReplicaId = -1;
const noRecords = Buffer.alloc(0);

/** These errors mean that the broker has dropped the session, for example to make room for another one. */
const sessionErrors = new Set<number>([
  kafkaErrors.FETCH_SESSION_ID_NOT_FOUND.code,
  kafkaErrors.INVALID_FETCH_SESSION_EPOCH.code,
  kafkaErrors.FETCH_SESSION_TOPIC_ID_ERROR.code,
]);

/** These errors mean that the broker does not lead the partition, or does not know yet that it does. */
const leaderErrors = new Set<number>([
  kafkaErrors.NOT_LEADER_OR_FOLLOWER.code,
  kafkaErrors.LEADER_NOT_AVAILABLE.code,
  kafkaErrors.REPLICA_NOT_AVAILABLE.code,
  kafkaErrors.FENCED_LEADER_EPOCH.code,
  kafkaErrors.UNKNOWN_LEADER_EPOCH.code,
  kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code,
  kafkaErrors.UNKNOWN_TOPIC_ID.code,
  kafkaErrors.INCONSISTENT_TOPIC_ID.code,
  kafkaErrors.OFFSET_NOT_AVAILABLE.code,
  kafkaErrors.KAFKA_STORAGE_ERROR.code,
]);

/**
 * Fetches partitions from one broker, which is their leader or their nearest follower. The next Fetch is sent while the
 * previous response is being delivered, so at most two responses are in memory.
 */
export class FetchLoop {
  readonly #context: FetchContext;
  readonly #nodeId: number;
  /**
   * The partitions' cursors, in the order in which the next Fetch lists them. A broker returns a batch that exceeds the
   * size limits only for the first partition that has records. So partitions that got records move to the end, and
   * every partition gets its turn at the front. In a fetch session, the broker chooses the order.
   */
  #cursors: readonly PartitionCursor[];
  readonly #backoff = new Backoff(250, 2_000);
  readonly #session = new FetchSession();
  /**
   * The last reported end of each partition that has more to fetch. The loop must remember it, because a fetch session
   * does not repeat an unchanged end.
   */
  readonly #ends = new Map<PartitionCursor, number>();
  /** The connection of the last Fetch. */
  #connection: BrokerConnection | undefined;
  #selected = nothing;
  /** The partitions of the Fetch that is under way, or whose answer has just arrived. */
  #fetching = nothing;
  #delivering = nothing;
  /** Aborting this controller ends the loop's pause. It exists only while the loop may be pausing. */
  #wake: AbortController | undefined;
  #wakes = 0;
  #ownFetchesInRow = 0;
  #isOver = false;
  /**
   * Whether the latest Fetch failed. Delivering records to the handler normally reports that an outage is over. That
   * report is suppressed while this flag is set, because the records then come from a Fetch before the failure.
   */
  #isFailing = false;
  /** No request is sent before this time, by the monotonic clock. */
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  /** `cursors` has the cursors of all partitions, including those that other brokers lead. */
  constructor(context: FetchContext, nodeId: number, cursors: readonly PartitionCursor[]) {
    this.#context = context;
    this.#nodeId = nodeId;
    this.#cursors = cursors;
  }

  /** Adds the cursors of partitions that were added to the topic. */
  add(cursors: readonly PartitionCursor[]): void {
    this.#cursors = [...this.#cursors, ...cursors];
  }

  /** Ends the loop's pause. Call this when something has changed that the loop may be waiting for. */
  wake(): void {
    // Pass a reason, because otherwise each abort would create a DOMException with a stack trace.
    this.#wake?.abort('woken');
    this.#wake = undefined;
    this.#wakes += 1;
  }

  /** Fetches until the broker has no partition left to serve, or the reader stops. Rejects if the handler rejects. */
  async run(): Promise<void> {
    try {
      let fetched = await this.#fetch();
      while (fetched !== undefined) {
        this.#delivering = this.#fetching;
        this.#fetching = nothing;
        const partitions = await this.#readAnswer(fetched);
        this.#pauseAfterOwn(partitions);
        // The next Fetch runs while this answer is delivered. It never rejects.
        const next = this.#fetch();
        for (const each of partitions) await this.#deliver(each);
        fetched.held.release();
        this.#delivering = nothing;
        this.#release(fetched.selection);
        this.wake();
        fetched = await next;
      }
    } finally {
      this.#isOver = true;
      this.#fetching = nothing;
      this.#delivering = nothing;
      this.#release(selectionOf(this.#cursors));
    }
  }

  #pauseAfterOwn(partitions: readonly FetchedPartition[]): void {
    const { ownBatches, clock } = this.#context;
    const isOwn = ({ cursor, records, found }: FetchedPartition): boolean =>
      ownBatches?.areAll(cursor.partition, records, found.count) ?? false;
    if (partitions.length === 0) return;
    if (!partitions.every(isOwn)) {
      if (partitions.some((each) => each.found.count > 0 && !isOwn(each))) this.#ownFetchesInRow = 0;
      return;
    }
    this.#ownFetchesInRow += 1;
    const pauseMs = this.#ownFetchesInRow > soleWriter.fetchesMin ? soleWriter.pauseMs : ownPauseMs;
    this.#notBeforeMs = Math.max(this.#notBeforeMs, clock.monotonicMs() + pauseMs);
  }

  /**
   * Retries until there is an answer. Returns undefined if the broker has no partition left to serve, or the reader
   * stops.
   */
  async #fetch(): Promise<Fetched | undefined> {
    const { signal } = this.#context;
    while (!signal.aborted && !this.#isOver && this.#cursors.some((cursor) => this.#concerns(cursor))) {
      const wakes = this.#wakes;
      try {
        const fetched = await unlessAborted(this.#fetchOnce(), signal);
        if (fetched !== undefined) {
          this.#isFailing = false;
          this.#backoff.reset();
          return fetched;
        }
        await this.#pause(this.#waitMs(), wakes);
      } catch (error) {
        if (signal.aborted || this.#isOver) return undefined;
        this.#isFailing = true;
        this.#failed(error);
        await this.#pause(this.#backoff.nextMs(), wakes);
      }
    }
    return undefined;
  }

  /**
   * Pauses for `durationMs`, or until `wake` is called. `wakes` is the value of `#wakes` that the caller read earlier.
   * If `wake` has been called since then, there is no pause.
   */
  async #pause(durationMs: number, wakes: number): Promise<void> {
    if (wakes !== this.#wakes) return;
    this.#wake = new AbortController();
    await pause(this.#context.clock, durationMs, this.#wake.signal);
  }

  #failed(error: unknown): void {
    const { failed, outages, near, seekLeaders } = this.#context;
    const { message } = error as Error;
    for (const cursor of this.#cursors) if (cursor.follower === this.#nodeId) near.leave(cursor, message);
    const concerned = this.#concerned().filter((cursor) => !near.hasLeft(cursor, this.#nodeId));
    for (const cursor of concerned) cursor.misses += 1;
    const partitions = concerned.map(({ partition }) => partition);
    outages.interrupted(partitions, message);
    failed();
    this.#session.reset();
    this.#fetching = nothing;
    this.#release(this.#selected);
    seekLeaders();
  }

  /**
   * Whether this loop is responsible for the partition. That is so if the partition is to be fetched from this loop's
   * broker. It stays so after the partition has moved to another broker, until this loop has finished fetching and
   * delivering its records.
   */
  #concerns(cursor: PartitionCursor): boolean {
    return cursor.source === this.#nodeId || cursor.holder === this;
  }

  #concerned(): PartitionCursor[] {
    return this.#cursors.filter((cursor) => this.#concerns(cursor));
  }

  /**
   * Sends one Fetch. Returns undefined if there is nothing to fetch at the moment. Rejects if the broker does not
   * answer.
   */
  async #fetchOnce(): Promise<Fetched | undefined> {
    const { clock, signal, brokers, topic, connection: purpose, topicId, isolation, near, fetched } = this.#context;
    const quietMs = this.#notBeforeMs - clock.monotonicMs();
    if (quietMs > 0) await pause(clock, quietMs, signal);
    const opening = brokers.node(this.#nodeId, purpose);
    const connection = await (this.#connection?.isFresh ? opening : this.#fromSource(opening));
    if (connection !== this.#connection) this.#session.reset();
    this.#connection = connection;
    let selection = this.#select();
    if (selection === undefined) {
      await this.#checkEpochs();
      selection = this.#select({ skipsUnchecked: true })!;
    }
    if (selection.cursors.length === 0 || signal.aborted || this.#isOver) return undefined;
    for (const cursor of selection.cursors) cursor.holder = this;
    this.#fetching = selection;
    const isIncremental = this.#session.isOpen;
    const sizes = fetchSizesOf(this.#context.brokers);
    const { sessionId, sessionEpoch, named, forgotten } = this.#session.request(
      selection.cursors,
      ({ partition, fetchOffset }) => sizes.bytesAt({ topic, partition, offset: fetchOffset }, partitionBytesMax),
    );
    const id = topicId();
    const name = { topic, topicId: id ?? noUuid };
    const partitions = named.map(({ partition, leaderEpoch, fetchOffset }) => {
      const partitionMaxBytes = this.#session.asked(partition)!.bytesMax;
      return { partition, currentLeaderEpoch: leaderEpoch, fetchOffset, partitionMaxBytes };
    });
    const startedMs = clock.monotonicMs();
    const answer = connection.requestHeld(
      apis.fetch,
      {
        replicaId: consumerReplicaId,
        maxWaitMs: fetchWaitMs,
        minBytes: 1,
        maxBytes: fetchBytesMax,
        isolationLevel: isolation === 'read_committed' ? 1 : 0,
        sessionId,
        sessionEpoch,
        topics: partitions.length === 0 ? [] : [{ ...name, partitions }],
        forgottenTopicsData: forgotten.length === 0 ? [] : [{ ...name, partitions: forgotten }],
        rackId: near.rackFor(selection.cursors),
      },
      { timeoutMs: fetchTimeoutMs, isLarge: true, ...(id === undefined ? { versionMax: byNameVersionMax } : {}) },
    );
    const held = await this.#fromSource(answer, selection).catch((error) => {
      // Close the connection, so that a late answer cannot repeat records that a new leader has delivered meanwhile.
      connection.close();
      throw error;
    });
    const { errorCode, throttleTimeMs } = held.answer;
    const nowMs = clock.monotonicMs();
    fetched(this.#nodeId, held.bytes);
    const idleMs = hasRecords(held.answer) ? 0 : idlePauseMs - (nowMs - startedMs);
    this.#notBeforeMs = nowMs + Math.max(idleMs, Math.min(throttleTimeMs, throttleMsMax));
    if (errorCode === 0) {
      this.#session.answered(held.answer.sessionId);
      return { held, selection, isIncremental };
    }
    held.release();
    if (isIncremental && sessionErrors.has(errorCode)) {
      this.#session.reset();
      this.#fetching = nothing;
      this.#release(selection);
      this.wake();
      return undefined;
    }
    throw kafkaErrorOf(errorCode, `broker ${this.#nodeId} answered ${nameOf(errorCode)}`);
  }

  /**
   * Waits for this broker's `answer`. Rejects if the answer is overdue and one of the requested partitions is now to be
   * read from another broker.
   */
  #fromSource<T>(answer: Promise<T>, { cursors, partitions }: Selection = selectionOf(this.#concerned())): Promise<T> {
    const { brokers, topic, clock } = this.#context;
    const nodeId = this.#nodeId;
    if (!cursors.some(({ follower }) => follower === nodeId)) {
      return brokers.fromLeader(answer, { topic, partitions, leader: nodeId });
    }
    const followed = cursors.filter(({ follower }) => follower === nodeId);
    const led = cursors.filter(({ follower }) => follower !== nodeId).map(({ partition }) => partition);
    const guarded = led.length === 0 ? answer : brokers.fromLeader(answer, { topic, partitions: led, leader: nodeId });
    return new Promise((resolve, reject) => {
      const look = (): void => {
        if (followed.every(({ source }) => source === nodeId)) cancel = clock.after(lookAgainMs, look);
        else reject(new Error(`broker ${nodeId} does not answer`));
      };
      let cancel = clock.after(followerPatienceMs, look);
      guarded.then(resolve, reject).finally(() => cancel());
    });
  }

  #isFree(cursor: PartitionCursor, nowMs: number): boolean {
    const { source, holder, readyAtMs } = cursor;
    return source === this.#nodeId && (holder === undefined || holder === this) && readyAtMs <= nowMs;
  }

  /**
   * Returns the partitions to fetch now, or undefined if `#checkEpochs` must run first. It reuses its last result if
   * the partitions are the same.
   */
  #select({ skipsUnchecked = false } = {}): Selection | undefined {
    const nowMs = this.#context.clock.monotonicMs();
    const { cursors } = this.#selected;
    let count = 0;
    let isSame = true;
    for (const cursor of this.#cursors) {
      if (!this.#isFree(cursor, nowMs)) continue;
      if (!cursor.isUnchecked) {
        isSame &&= cursors[count] === cursor;
        count += 1;
      } else if (!skipsUnchecked) return undefined;
    }
    if (!isSame || count !== cursors.length) {
      this.#selected = selectionOf(this.#cursors.filter((each) => this.#isFree(each, nowMs) && !each.isUnchecked));
    }
    return this.#selected;
  }

  /** Asks a new leader to confirm that it still has the records that were read before. */
  async #checkEpochs(): Promise<void> {
    const { brokers, topic, clock, lost } = this.#context;
    const nowMs = clock.monotonicMs();
    // Skip partitions whose records are still being passed to the handler, because their positions are about to change.
    const unchecked = this.#cursors.filter(
      (cursor) => this.#isFree(cursor, nowMs) && cursor.isUnchecked && !this.#delivering.members.has(cursor),
    );
    if (unchecked.length === 0) return;
    const { lostBecause, failed } = await this.#fromSource(
      brokers.node(this.#nodeId).then((connection) => checkEpochs(connection, topic, unchecked)),
    );
    for (const { cursor, errorCode } of failed) this.#refused(cursor, errorCode);
    if (lostBecause !== undefined) lost(lostBecause);
  }

  /**
   * Reads the batch headers of an answer to find the batches to deliver, and where the next Fetch of each partition
   * begins.
   */
  async #readAnswer({ held, selection, isIncremental }: Fetched): Promise<FetchedPartition[]> {
    const fetched: FetchedPartition[] = [];
    const { topic, topicId, outages, stalls } = this.#context;
    const pace = paced();
    const responses = held.answer.responses.filter((each) => each.topic === topic || each.topicId === topicId());
    const answers = responses.length === 1 ? responses[0]!.partitions : responses.flatMap((each) => each.partitions);
    // Find the partition to which the broker owed a whole batch, because a cut batch is an error only there. Kafka
    // guarantees a whole batch only to the first partition of a Fetch. In a fetch session, the broker chooses the
    // order, so that is the first partition in the response that has records.
    const first = isIncremental
      ? answers.find(({ records }) => records?.length)?.partitionIndex
      : selection.partitions[0];
    const seen = new Set<PartitionCursor>();
    for (const answered of answers) {
      const asked = this.#session.asked(answered.partitionIndex);
      if (asked === undefined || seen.has(asked.cursor)) continue;
      const { cursor } = asked;
      seen.add(cursor);
      // Ignore a stale answer: the cursor may have been rewound since the request was sent.
      if (cursor.fetchOffset !== asked.fetchOffset) continue;
      if (answered.errorCode !== 0) this.#refused(cursor, answered.errorCode);
      else if (answered.preferredReadReplica >= 0 && !answered.records?.length) {
        this.#redirected(asked, answered.preferredReadReplica);
      } else this.#readPartition(cursor, answered, { isFirst: cursor.partition === first, fetched });
      // Yield regularly, because one partition may have tens of thousands of tiny batches.
      const turn = pace();
      if (turn !== undefined) await turn;
    }
    for (const [cursor, end] of this.#ends) {
      if (cursor.fetchOffset >= end || !selection.members.has(cursor)) this.#ends.delete(cursor);
      else if (!seen.has(cursor)) stalls.note(cursor);
    }
    // Ask for less only if the whole response was empty. If other partitions had records, the response may simply have
    // had no room for more.
    if (fetched.length === 0 && held.answer.throttleTimeMs === 0) this.#askForLess();
    if (isIncremental && outages.isInterrupted && held.answer.throttleTimeMs === 0) {
      for (const cursor of selection.cursors) if (!seen.has(cursor)) this.#recovered(cursor);
    }
    if (this.#session.isOpen || fetched.length === 0) return fetched;
    const brought = new Set(fetched.map(({ cursor }) => cursor));
    this.#cursors = [
      ...this.#cursors.filter((cursor) => !brought.has(cursor)),
      ...this.#cursors.filter((cursor) => brought.has(cursor)),
    ];
    return fetched;
  }

  #redirected({ cursor, leaderEpoch }: Asked, follower: number): void {
    this.#recovered(cursor);
    // The broker has told the reader to fetch from a follower. Ignore that if a leader was elected since the request
    // was sent. The reader must first ask the new leader whether the log was truncated (KIP-320). The new leader will
    // then name a follower itself.
    const isCurrent = cursor.leader === this.#nodeId && cursor.leaderEpoch === leaderEpoch;
    if (isCurrent && follower !== this.#nodeId) this.#context.near.follow(cursor, follower);
  }

  #readPartition(
    cursor: PartitionCursor,
    answered: AnsweredPartition,
    { isFirst, fetched }: { isFirst: boolean; fetched: FetchedPartition[] },
  ): void {
    const { isolation, stalls } = this.#context;
    const { records, abortedTransactions } = answered;
    const fromOffset = cursor.fetchOffset;
    const end = endOf(answered, isolation);
    if (fromOffset < end) this.#ends.set(cursor, end);
    const bytes = records ?? noRecords;
    let found = fetchedBatches(bytes, fromOffset);
    const brings = found.count > 0 || found.fault !== undefined;
    if (!brings && bytes.length > 0 && (isFirst || !found.isCut)) {
      // The response has bytes, but no usable batch, so the broker has broken the protocol. Either all its batches lie
      // before the requested offset, or it has cut off the batch of the first partition, which must come whole
      // (KIP-74). Report the batch at this offset as unreadable.
      const detail = found.isCut ? 'the broker sent only a part of it' : 'the broker sent only records before it';
      found = { ...found, fault: { reason: 'format', offset: fromOffset, detail } };
    }
    if (found.count === 0 && found.fault === undefined) {
      // Only a part of a batch came, because other partitions filled the response. A later Fetch gets the batch.
      if (bytes.length > 0) return;
      this.#recovered(cursor);
      if (fromOffset < end) stalls.note(cursor);
      return;
    }
    cursor.fetchOffset = found.nextOffset;
    // Stop fetching the partition, because nothing after an unreadable batch can be used.
    if (found.fault !== undefined) cursor.readyAtMs = Number.POSITIVE_INFINITY;
    const filter = new TransactionFilter(isolation === 'read_committed' ? abortedTransactions : null);
    fetched.push({ cursor, fromOffset, end, records: bytes, found, filter });
  }

  async #deliver(fetched: FetchedPartition): Promise<void> {
    const { delivery, unreadable, near, clock } = this.#context;
    const { cursor } = fetched;
    try {
      await delivery.deliver(fetched);
      this.#recovered(cursor);
    } catch (error) {
      if (!(error instanceof UnreadableBatchError)) throw error;
      // If a follower sent the unreadable batch, try the leader, whose copy may be intact.
      if (cursor.follower === this.#nodeId) near.leave(cursor, error.message);
      else unreadable(cursor, error);
      cursor.retryLater(clock.monotonicMs());
    }
  }

  #recovered(cursor: PartitionCursor): void {
    if (cursor.misses > 0) this.#context.foundLeader();
    cursor.recovered();
    if (!this.#isFailing) this.#context.outages.resumed(cursor.partition);
  }

  /** Handles an error code that the broker returned for one partition. */
  #refused(cursor: PartitionCursor, errorCode: number): void {
    const { clock, outages, seekLeaders, outOfRange, unreadable, near, topic } = this.#context;
    const { partition, fetchOffset: offset } = cursor;
    const reason = `broker ${this.#nodeId} answered ${nameOf(errorCode)} for partition ${partition}`;
    // If a follower returned the error, go back to the leader without reporting it, because a follower may lack offsets
    // that the leader has. An error that an election caused is not held against the follower.
    const isElection = errorCode === kafkaErrors.FENCED_LEADER_EPOCH.code;
    if (cursor.follower === this.#nodeId && !isElection) near.leave(cursor, `it answered ${nameOf(errorCode)}`);
    if (near.hasLeft(cursor, this.#nodeId) && !isElection) {
      cursor.rewind();
      return;
    }
    if (leaderErrors.has(errorCode)) {
      cursor.rewind();
      cursor.follower = undefined;
      cursor.leader = undefined;
      cursor.misses += 1;
      if (cursor.misses >= missesMin) outages.interrupted([partition], reason);
      seekLeaders();
      return;
    }
    if (errorCode === kafkaErrors.OFFSET_OUT_OF_RANGE.code) outOfRange(cursor);
    else if (errorCode === kafkaErrors.CORRUPT_MESSAGE.code) {
      const detail = 'the broker answered CORRUPT_MESSAGE';
      unreadable(cursor, new UnreadableBatchError('broker', { topic, partition, offset }, detail));
    } else outages.interrupted([partition], reason);
    cursor.retryLater(clock.monotonicMs());
  }

  /** Makes the next Fetches smaller for the partitions that have not been read to their ends. */
  #askForLess(): void {
    const { brokers, topic } = this.#context;
    for (const { partition, fetchOffset: offset } of this.#ends.keys()) {
      fetchSizesOf(brokers).noteWithheld({ topic, partition, offset });
    }
  }

  /** Returns the time until a postponed partition can be fetched again, and at most `fetchWaitMs`. */
  #waitMs(): number {
    const nowMs = this.#context.clock.monotonicMs();
    const waits = this.#cursors
      .filter(({ source }) => source === this.#nodeId)
      .map(({ readyAtMs }) => readyAtMs - nowMs)
      .filter((waitMs) => waitMs > 0);
    return Math.min(fetchWaitMs, ...waits);
  }

  /**
   * Releases the partitions that this loop neither fetches nor delivers any more, so that other loops can fetch them.
   */
  #release(selection: Selection): void {
    if (selection === this.#fetching || selection === this.#delivering) return;
    const fetching = this.#fetching.members;
    const delivering = this.#delivering.members;
    let any = false;
    for (const cursor of selection.cursors) {
      if (cursor.holder !== this || fetching.has(cursor) || delivering.has(cursor)) continue;
      cursor.holder = undefined;
      if (cursor.fetchOffset !== cursor.position) cursor.rewind();
      any ||= cursor.source !== this.#nodeId;
    }
    if (any) this.#context.released();
  }
}

function selectionOf(cursors: readonly PartitionCursor[]): Selection {
  return { cursors, members: new Set(cursors), partitions: cursors.map(({ partition }) => partition) };
}

function hasRecords({ responses }: Answer): boolean {
  return responses.some(({ partitions }) => partitions.some(({ records }) => records !== null && records.length > 0));
}

function nameOf(errorCode: number): string {
  return kafkaErrorName(errorCode) ?? `error ${errorCode}`;
}

import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { Backoff, type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import { turnMs } from '../../runtime/turns.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers, Purpose } from '../connection/brokers.ts';
import type { HeldAnswer } from '../connection/connection.ts';
import { kafkaErrorName, kafkaErrorOf, kafkaErrors } from '../protocol/errors.ts';
import type { fetchApi } from '../protocol/messages/fetch.ts';
import { type MessageValue, noUuid } from '../protocol/schema.ts';
import type { Delivery, FetchedPartition } from './delivery.ts';
import { checkEpochs } from './epoch-check.ts';
import { fetchedBatches } from './fetched-batches.ts';
import type { OutageLog } from './outage-log.ts';
import type { PartitionCursor } from './partition-cursor.ts';
import { TransactionFilter } from './transaction-filter.ts';
import { UnreadableBatchError } from './unreadable-batch.ts';

export type IsolationLevel = 'read_committed' | 'read_uncommitted';

/** What the loops of all brokers share. */
export interface FetchContext {
  readonly brokers: Brokers;
  readonly topic: string;
  readonly connection: Purpose;
  /** undefined: brokers are asked by the topic's name. */
  readonly topicId: () => string | undefined;
  readonly isolation: IsolationLevel;
  readonly delivery: Delivery;
  readonly outages: OutageLog;
  readonly clock: Clock;
  /** Ends the loops. */
  readonly signal: AbortSignal;
  /** Another broker may lead now. */
  readonly seekLeaders: () => void;
  /** A leader that was sought has answered. */
  readonly foundLeader: () => void;
  /** Another loop may fetch a partition that this one held. */
  readonly released: () => void;
  readonly fetched: (bytes: number) => void;
  readonly failed: () => void;
  readonly outOfRange: (cursor: PartitionCursor) => void;
  readonly unreadable: (cursor: PartitionCursor, error: UnreadableBatchError) => void;
  readonly lost: (reason: string) => void;
}

type Answer = MessageValue<typeof fetchApi.response>;
type AnsweredPartition = Answer['responses'][number]['partitions'][number];

interface Fetched {
  readonly held: HeldAnswer<Answer>;
  /** Where each partition was fetched from, in the order of the request. */
  readonly offsets: ReadonlyMap<PartitionCursor, number>;
}

const mebibyte = 1024 * 1024;
/** Below the broker's own limit of an answer (`fetch.max.bytes`, 55 MiB). */
const fetchBytesMax = 50 * mebibyte;
/** More is not faster: see docs/adr/0013-direct-log-reader.md. */
const partitionBytesMax = 4 * mebibyte;
const fetchWaitMs = 500;
/** Without a byte of the answer. The broker's disk may be busy. */
const fetchTimeoutMs = 30_000;
/** Later versions name topics by id (KIP-516). */
const namesUpTo = 12;
const throttleMsMax = 30_000;
/** Between empty answers of a broker that does not wait as it was asked to. */
const idlePauseMs = 50;
/** Leaders change without trouble now and then, so only repeated misses are logged. */
const missesMin = 3;
const consumerReplicaId = -1;
const noRecords = Buffer.alloc(0);

/** The broker does not lead the partition, or does not know yet that it does. */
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
 * Fetches from one broker the partitions that it leads. The next Fetch is sent while the records of the last are delivered, so memory
 * is bounded by two answers.
 */
export class FetchLoop {
  readonly #context: FetchContext;
  readonly #nodeId: number;
  /** In the order of the next request. Partitions that had records go to the end, so that no large batch waits for ever. */
  #cursors: readonly PartitionCursor[];
  readonly #backoff = new Backoff(250, 2_000);
  /** In the Fetch under way, or in its answer. */
  #fetching: ReadonlySet<PartitionCursor> = new Set();
  #delivering: ReadonlySet<PartitionCursor> = new Set();
  #wake = new AbortController();
  #isOver = false;
  /** The latest Fetch failed. Records of the one before may still be delivered, which does not end the outage. */
  #isFailing = false;
  /** No request is sent before this time, by the monotonic clock. */
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  /** `cursors` are those of all partitions, whoever leads them. */
  constructor(context: FetchContext, nodeId: number, cursors: readonly PartitionCursor[]) {
    this.#context = context;
    this.#nodeId = nodeId;
    this.#cursors = cursors;
  }

  /** Partitions were added to the topic. */
  add(cursors: readonly PartitionCursor[]): void {
    this.#cursors = [...this.#cursors, ...cursors];
  }

  /** Something has changed that the loop may be waiting for. */
  wake(): void {
    // Without a reason, each call would make a DOMException with a stack trace.
    this.#wake.abort('woken');
    this.#wake = new AbortController();
  }

  /** Ends when the broker leads nothing any more, or the reader stops. Rejects when the handler did. */
  async run(): Promise<void> {
    try {
      let fetched = await this.#fetch();
      while (fetched !== undefined) {
        this.#delivering = this.#fetching;
        this.#fetching = new Set();
        const partitions = await this.#take(fetched);
        // Under way while this answer is delivered. It never rejects.
        const next = this.#fetch();
        for (const each of partitions) await this.#deliver(each);
        fetched.held.release();
        this.#delivering = new Set();
        this.#release();
        this.wake();
        fetched = await next;
      }
    } finally {
      this.#isOver = true;
      this.#fetching = new Set();
      this.#delivering = new Set();
      this.#release();
    }
  }

  /** Retries until there is an answer; undefined when the broker leads nothing any more, or the reader stops. */
  async #fetch(): Promise<Fetched | undefined> {
    const { signal, clock } = this.#context;
    while (!signal.aborted && !this.#isOver && this.#concerned().length > 0) {
      const wake = this.#wake.signal;
      try {
        const fetched = await unlessAborted(this.#fetchOnce(), signal);
        if (fetched !== undefined) {
          this.#isFailing = false;
          this.#backoff.reset();
          return fetched;
        }
        await pause(clock, this.#waitMs(), wake);
      } catch (error) {
        if (signal.aborted || this.#isOver) return undefined;
        this.#isFailing = true;
        this.#failed(error);
        await pause(clock, this.#backoff.nextMs(), wake);
      }
    }
    return undefined;
  }

  #failed(error: unknown): void {
    const { failed, outages, seekLeaders } = this.#context;
    const concerned = this.#concerned();
    for (const cursor of concerned) cursor.misses += 1;
    const partitions = concerned.map(({ partition }) => partition);
    outages.interrupted(partitions, (error as Error).message);
    failed();
    this.#fetching = new Set();
    this.#release();
    seekLeaders();
  }

  /** What the broker leads, or this loop still holds. */
  #concerned(): PartitionCursor[] {
    return this.#cursors.filter((cursor) => cursor.leader === this.#nodeId || cursor.holder === this);
  }

  /** undefined: there is nothing to fetch at the moment. Rejects when the broker did not answer. */
  async #fetchOnce(): Promise<Fetched | undefined> {
    const { clock, signal, brokers, topic, connection: purpose, topicId, isolation, fetched } = this.#context;
    const quietMs = this.#notBeforeMs - clock.monotonicMs();
    if (quietMs > 0) await pause(clock, quietMs, signal);
    const connection = await this.#fromLeader(brokers.node(this.#nodeId, purpose));
    const cursors = await this.#ready();
    if (cursors.length === 0 || signal.aborted || this.#isOver) return undefined;
    for (const cursor of cursors) cursor.holder = this;
    this.#fetching = new Set(cursors);
    const offsets = new Map(cursors.map((cursor) => [cursor, cursor.fetchOffset]));
    const id = topicId();
    const startedMs = clock.monotonicMs();
    const answer = connection.requestHeld(
      apis.fetch,
      {
        replicaId: consumerReplicaId,
        maxWaitMs: fetchWaitMs,
        minBytes: 1,
        maxBytes: fetchBytesMax,
        isolationLevel: isolation === 'read_committed' ? 1 : 0,
        topics: [
          {
            topic,
            topicId: id ?? noUuid,
            partitions: cursors.map(({ partition, leaderEpoch, fetchOffset }) => ({
              partition,
              currentLeaderEpoch: leaderEpoch,
              fetchOffset,
              partitionMaxBytes: partitionBytesMax,
            })),
          },
        ],
      },
      { timeoutMs: fetchTimeoutMs, isLarge: true, ...(id === undefined ? { versionMax: namesUpTo } : {}) },
    );
    const held = await this.#fromLeader(answer).catch((error) => {
      // So that no late answer brings records that another leader has delivered by then.
      connection.close();
      throw error;
    });
    const { errorCode, throttleTimeMs } = held.answer;
    const nowMs = clock.monotonicMs();
    fetched(held.bytes);
    const idleMs = hasRecords(held.answer) ? 0 : idlePauseMs - (nowMs - startedMs);
    this.#notBeforeMs = nowMs + Math.max(idleMs, Math.min(throttleTimeMs, throttleMsMax));
    if (errorCode === 0) return { held, offsets };
    held.release();
    throw kafkaErrorOf(errorCode, `broker ${this.#nodeId} answered ${nameOf(errorCode)}`);
  }

  /** Rejects once another broker leads what this one does not answer for. */
  #fromLeader<T>(answer: Promise<T>): Promise<T> {
    const { brokers, topic } = this.#context;
    const partitions = this.#concerned().map(({ partition }) => partition);
    return brokers.fromLeader(answer, { topic, partitions, leader: this.#nodeId });
  }

  /** What can be fetched now. A new leader first has to confirm what was read before. */
  async #ready(): Promise<readonly PartitionCursor[]> {
    const { brokers, topic, clock, lost } = this.#context;
    const free = (cursor: PartitionCursor): boolean =>
      cursor.leader === this.#nodeId &&
      (cursor.holder === undefined || cursor.holder === this) &&
      cursor.readyAtMs <= clock.monotonicMs();
    // Only after delivery is it known how far the partition was read.
    const unchecked = this.#cursors.filter(
      (cursor) => free(cursor) && cursor.isUnchecked && !this.#delivering.has(cursor),
    );
    if (unchecked.length > 0) {
      const { lostBecause, failed } = await this.#fromLeader(
        brokers.node(this.#nodeId).then((connection) => checkEpochs(connection, topic, unchecked)),
      );
      for (const { cursor, errorCode } of failed) this.#refused(cursor, errorCode);
      if (lostBecause !== undefined) lost(lostBecause);
    }
    return this.#cursors.filter((cursor) => free(cursor) && !cursor.isUnchecked);
  }

  /** Finds by the batch headers what there is to deliver, and where the next Fetch of each partition begins. */
  async #take({ held, offsets }: Fetched): Promise<FetchedPartition[]> {
    const fetched: FetchedPartition[] = [];
    const [first] = offsets.keys();
    const byPartition = new Map([...offsets.keys()].map((cursor) => [cursor.partition, cursor]));
    const { topic, topicId, clock } = this.#context;
    let turnSinceMs = clock.monotonicMs();
    const responses = held.answer.responses.filter((each) => each.topic === topic || each.topicId === topicId());
    for (const answered of responses.flatMap(({ partitions }) => partitions)) {
      const cursor = byPartition.get(answered.partitionIndex);
      byPartition.delete(answered.partitionIndex);
      // The partition may have been rewound meanwhile.
      if (cursor === undefined || cursor.fetchOffset !== offsets.get(cursor)) continue;
      if (answered.errorCode !== 0) this.#refused(cursor, answered.errorCode);
      else this.#takePartition(cursor, answered, { isFirst: cursor === first, fetched });
      // One partition may have tens of thousands of tiny batches.
      if (clock.monotonicMs() - turnSinceMs < turnMs) continue;
      await yieldToEventLoop();
      turnSinceMs = clock.monotonicMs();
    }
    const brought = new Set(fetched.map(({ cursor }) => cursor));
    this.#cursors = [
      ...this.#cursors.filter((cursor) => !brought.has(cursor)),
      ...this.#cursors.filter((cursor) => brought.has(cursor)),
    ];
    return fetched;
  }

  #takePartition(
    cursor: PartitionCursor,
    { records, abortedTransactions }: AnsweredPartition,
    { isFirst, fetched }: { isFirst: boolean; fetched: FetchedPartition[] },
  ): void {
    const { isolation } = this.#context;
    const fromOffset = cursor.fetchOffset;
    const bytes = records ?? noRecords;
    let found = fetchedBatches(bytes, fromOffset);
    const brings = found.count > 0 || found.fault !== undefined;
    if (!brings && bytes.length > 0 && (isFirst || !found.isCut)) {
      // The first partition of a request always gets one whole batch (KIP-74).
      const detail = found.isCut ? 'the broker sent only a part of it' : 'the broker sent only records before it';
      found = { ...found, fault: { reason: 'format', offset: fromOffset, detail } };
    }
    if (found.count === 0 && found.fault === undefined) {
      // Bytes without a whole batch: there was no room beside other partitions.
      if (bytes.length === 0) this.#recovered(cursor);
      return;
    }
    cursor.fetchOffset = found.nextOffset;
    // Nothing beyond an unreadable batch is of use.
    if (found.fault !== undefined) cursor.readyAtMs = Number.POSITIVE_INFINITY;
    const filter = new TransactionFilter(isolation === 'read_committed' ? abortedTransactions : null);
    fetched.push({ cursor, fromOffset, records: bytes, found, filter });
  }

  async #deliver(fetched: FetchedPartition): Promise<void> {
    const { delivery, unreadable, clock } = this.#context;
    const { cursor } = fetched;
    try {
      await delivery.deliver(fetched);
      this.#recovered(cursor);
    } catch (error) {
      if (!(error instanceof UnreadableBatchError)) throw error;
      unreadable(cursor, error);
      cursor.retryLater(clock.monotonicMs());
    }
  }

  #recovered(cursor: PartitionCursor): void {
    if (cursor.misses > 0) this.#context.foundLeader();
    cursor.recovered();
    if (!this.#isFailing) this.#context.outages.resumed(cursor.partition);
  }

  /** The broker answered for this partition with an error. */
  #refused(cursor: PartitionCursor, errorCode: number): void {
    const { clock, outages, seekLeaders, outOfRange, unreadable, topic } = this.#context;
    const { partition, fetchOffset: offset } = cursor;
    const reason = `broker ${this.#nodeId} answered ${nameOf(errorCode)} for partition ${partition}`;
    if (leaderErrors.has(errorCode)) {
      cursor.rewind();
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

  /** Until a partition that was put off can be fetched again. */
  #waitMs(): number {
    const nowMs = this.#context.clock.monotonicMs();
    const waits = this.#cursors
      .filter(({ leader }) => leader === this.#nodeId)
      .map(({ readyAtMs }) => readyAtMs - nowMs)
      .filter((waitMs) => waitMs > 0);
    return Math.min(fetchWaitMs, ...waits);
  }

  /** Lets other loops fetch what this one neither fetches nor delivers any more. */
  #release(): void {
    let any = false;
    for (const cursor of this.#cursors) {
      if (cursor.holder !== this || this.#fetching.has(cursor) || this.#delivering.has(cursor)) continue;
      cursor.holder = undefined;
      if (cursor.fetchOffset !== cursor.position) cursor.rewind();
      any ||= cursor.leader !== this.#nodeId;
    }
    if (any) this.#context.released();
  }
}

function hasRecords({ responses }: Answer): boolean {
  return responses.some(({ partitions }) => partitions.some(({ records }) => records !== null && records.length > 0));
}

function nameOf(errorCode: number): string {
  return kafkaErrorName(errorCode) ?? `error ${errorCode}`;
}

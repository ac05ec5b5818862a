import { setMaxListeners } from 'node:events';
import { Backoff, type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Brokers } from '../connection/brokers.ts';
import type { TopicMetadata } from '../connection/topic-metadata.ts';
import type { LogReader, ReadFrom, ReadHandler } from '../log.ts';
import { kafkaErrorName } from '../protocol/errors.ts';
import { Delivery } from './delivery.ts';
import { type FetchContext, FetchLoop } from './fetch-loop.ts';
import { GroupOffsets } from './group-offsets.ts';
import { NearReplicas } from './near-replicas.ts';
import { OutageLog } from './outage-log.ts';
import type { OwnBatches } from './own-batches.ts';
import { PartitionCursor } from './partition-cursor.ts';
import type { IsolationLevel } from './single-fetch.ts';
import { Stalls } from './stalls.ts';
import { type UnreadableBatchError, type UnreadableReason, unreadableReasons } from './unreadable-batch.ts';

export interface TopicReaderOptions {
  readonly brokers: Brokers;
  readonly topic: string;
  /** The id of the topic to read, if it is known. It distinguishes the topic from another one of the same name. */
  readonly topicId: string | undefined;
  /** The consumer group under which positions are committed. If it is undefined, they are not committed. */
  readonly groupId: string | undefined;
  /** Where to begin in each partition. A partition with undefined is not read. */
  readonly from: readonly (ReadFrom | undefined)[];
  readonly handler: ReadHandler;
  readonly ownBatches?: OwnBatches;
  /** The client's rack. The reader uses a replica in this rack if the leader names one. */
  readonly rack?: string | undefined;
  /**
   * Returns a text that names a partition's damaged file and how to repair it. It is only set if this process runs the
   * broker.
   */
  readonly damageOf?: ((topic: string, partition: number) => string | undefined) | undefined;
  readonly isolation: IsolationLevel;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The counters that the successive readers of one topic share. */
export class ReaderStats {
  /** How often fetching failed and had to start again, usually because a broker did not answer. */
  restarts = 0;
  /** How many Fetches asked for an offset that the partition does not have. */
  disturbances = 0;
  fetches = 0;
  fetchedBytes = 0;
  /** The part of `fetchedBytes` that came from each broker, by node id. */
  readonly fetchedBytesFrom = new Map<number, number>();
  readonly unreadable: Record<UnreadableReason, number> = zeros();
}

/**
 * How often to look up the leaders when nothing is wrong. The look-up also detects a topic that was deleted and created
 * again.
 */
const leadersEveryMs = 180_000;
const missesMin = 3;
const commitWithinMs = 2_000;
const restartPauseMs = 1_000;

/**
 * Reads every partition of a topic, starting at the given positions. It runs one loop of Fetch requests for each broker
 * that it reads from. It never skips a batch that it cannot read (see `UnreadableBatchError`), and retries after all
 * other errors until it is stopped.
 */
export class TopicReader implements LogReader {
  static #readers = 0;
  readonly #options: TopicReaderOptions;
  readonly #connection: `fetch ${string}`;
  readonly #stats: ReaderStats;
  readonly #cursors: PartitionCursor[];
  /** The number of partitions of the topic, including those that are not read. */
  #partitions = 0;
  /** Aborted when the reader is stopped, or when it finds that the topic was recreated or has lost records. */
  readonly #ending = new AbortController();
  readonly #context: FetchContext;
  readonly #outages: OutageLog;
  readonly #groupOffsets: GroupOffsets | undefined;
  readonly #loops = new Map<number, FetchLoop>();
  readonly #running = new Set<Promise<void>>();
  #topicId: string | undefined;
  /** Aborting this controller makes the reader look up the leaders again. */
  #search = new AbortController();
  readonly #searchBackoff = new Backoff(50, 1_000);
  #isStartDue = false;
  #isStopped = false;
  #hasLost = false;
  #stopped: Promise<void> | undefined;

  constructor(options: TopicReaderOptions, stats: ReaderStats) {
    this.#options = options;
    TopicReader.#readers += 1;
    this.#connection = `fetch ${options.topic}#${TopicReader.#readers}`;
    this.#stats = stats;
    this.#topicId = options.topicId;
    this.#cursors = this.#cursorsFor(options.from);
    this.#outages = new OutageLog(options.topic, options.logger);
    const { brokers, topic, groupId, handler, isolation, clock, logger } = options;
    const { signal } = this.#ending;
    // Each broker's loop listens to this signal, and Node.js would warn of a leak at more than ten listeners.
    setMaxListeners(0, signal);
    const positions = () => this.#positions();
    this.#groupOffsets =
      groupId === undefined ? undefined : new GroupOffsets({ brokers, topic, groupId, positions, clock, logger });
    const seekLeaders = () => this.#search.abort();
    const near = new NearReplicas({
      brokers,
      topic,
      rack: options.rack,
      connection: this.#connection,
      cursors: this.#cursors,
      moved: () => this.#startLoopsSoon(),
      seekLeaders,
      clock,
      logger,
      signal,
    });
    const delivery = new Delivery({ topic, handler, unpackedBytesMax: brokers.unpackedBytesMax, signal });
    const track = (task: Promise<void>): void => this.#track(task);
    this.#context = {
      brokers,
      topic,
      connection: this.#connection,
      topicId: () => this.#topicId,
      isolation,
      delivery,
      stalls: new Stalls({ brokers, topic, isolation, delivery, track, clock, logger, signal }),
      ownBatches: options.ownBatches,
      outages: this.#outages,
      near,
      clock,
      signal,
      seekLeaders,
      foundLeader: () => this.#searchBackoff.reset(),
      released: () => this.#wakeLoops(),
      fetched: (nodeId, bytes) => {
        stats.fetches += 1;
        stats.fetchedBytes += bytes;
        stats.fetchedBytesFrom.set(nodeId, (stats.fetchedBytesFrom.get(nodeId) ?? 0) + bytes);
      },
      failed: () => {
        stats.restarts += 1;
      },
      outOfRange: (cursor) => this.#outOfRange(cursor),
      unreadable: (cursor, error) => this.#unreadable(cursor, error),
      lost: (reason) => this.#lose(reason),
    };
    this.#track(this.#followLeaders());
    this.#track(near.run());
    if (this.#groupOffsets !== undefined) this.#track(this.#groupOffsets.run(signal));
  }

  add(from: readonly (ReadFrom | undefined)[]): void {
    const added = this.#cursorsFor(from);
    this.#cursors.push(...added);
    for (const loop of this.#loops.values()) loop.add(added);
    this.#search.abort();
  }

  /**
   * Creates the cursors for additional partitions, which are numbered from `#partitions` on. An undefined entry in
   * `from` gets a number but no cursor.
   */
  #cursorsFor(from: readonly (ReadFrom | undefined)[]): PartitionCursor[] {
    const first = this.#partitions;
    this.#partitions += from.length;
    return from.flatMap((each, i) => (each === undefined ? [] : [new PartitionCursor(first + i, each)]));
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopped ??= this.#end();
    return this.#stopped;
  }

  async #end(): Promise<void> {
    const { brokers, clock } = this.#options;
    this.#endReading();
    while (this.#running.size > 0) await Promise.all(this.#running);
    if (!this.#hasLost) await Promise.race([this.#groupOffsets?.commit(), pause(clock, commitWithinMs)]);
    brokers.end(this.#connection);
  }

  #endReading(): void {
    this.#ending.abort();
    this.#search.abort();
    this.#wakeLoops();
  }

  #track(task: Promise<void>): void {
    const tracked = task.finally(() => this.#running.delete(tracked));
    this.#running.add(tracked);
  }

  #positions() {
    return this.#cursors.map(({ partition, position, readEpoch }) => {
      return { partition, offset: position, leaderEpoch: readEpoch };
    });
  }

  async #followLeaders(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#ending;
    while (!signal.aborted) {
      this.#search = new AbortController();
      const areFound = await this.#findLeaders();
      if (areFound) await pause(clock, leadersEveryMs, this.#search.signal);
      if (!signal.aborted) await pause(clock, this.#searchBackoff.nextMs(), signal);
    }
  }

  /** Looks up the leaders and starts their loops. Returns whether every partition has a leader now. */
  async #findLeaders(): Promise<boolean> {
    const { brokers, topic } = this.#options;
    let metadata: TopicMetadata | undefined;
    try {
      metadata = await unlessAborted(brokers.metadata(topic), this.#ending.signal);
    } catch (error) {
      this.#interrupted((error as Error).message);
      return false;
    }
    if (metadata === undefined || this.#ending.signal.aborted) return false;
    const { errorCode, topicId } = metadata;
    if (errorCode !== 0) {
      this.#interrupted(kafkaErrorName(errorCode) ?? `error ${errorCode}`);
      return false;
    }
    this.#topicId ??= topicId;
    if (topicId !== undefined && topicId !== this.#topicId) {
      this.#lose(`topic "${topic}" was deleted and created again: its id is ${topicId}, not ${this.#topicId}`);
      return false;
    }
    const areFound = this.#assignLeaders(metadata);
    this.#startLoops();
    return areFound;
  }

  #interrupted(reason: string): void {
    const partitions = this.#cursors.map(({ partition }) => partition);
    if (!this.#ending.signal.aborted) this.#outages.interrupted(partitions, reason);
  }

  #assignLeaders({ partitions }: TopicMetadata): boolean {
    const found = new Map(partitions.map((each) => [each.partition, each]));
    for (const cursor of this.#cursors) {
      const { leader = -1, leaderEpoch = -1 } = found.get(cursor.partition) ?? {};
      if (leader >= 0) {
        cursor.ledBy(leader, leaderEpoch);
        continue;
      }
      cursor.leader = undefined;
      cursor.misses += 1;
      const { partition, misses } = cursor;
      if (misses >= missesMin) this.#outages.interrupted([partition], `partition ${partition} has no leader`);
    }
    return this.#cursors.every(({ leader }) => leader !== undefined);
  }

  /**
   * Schedules a call of `#startLoops`, unless one is scheduled already. This batches the calls, because one response
   * may move a thousand partitions.
   */
  #startLoopsSoon(): void {
    if (this.#isStartDue) return;
    this.#isStartDue = true;
    queueMicrotask(() => {
      this.#isStartDue = false;
      this.#startLoops();
    });
  }

  #startLoops(): void {
    if (this.#ending.signal.aborted) return;
    for (const nodeId of new Set(this.#cursors.flatMap(({ source }) => source ?? []))) {
      if (this.#loops.has(nodeId)) continue;
      const loop = new FetchLoop(this.#context, nodeId, this.#cursors);
      this.#loops.set(nodeId, loop);
      this.#track(this.#run(loop, nodeId));
    }
    this.#wakeLoops();
  }

  async #run(loop: FetchLoop, nodeId: number): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#ending;
    try {
      await loop.run();
    } catch (error) {
      // The loop handles all errors of brokers itself, so this error is a bug. Reading continues from the same
      // position.
      logger.error({ err: error }, `reading from broker ${nodeId} failed`);
      this.#stats.restarts += 1;
      await pause(clock, restartPauseMs, signal);
    }
    this.#loops.delete(nodeId);
    this.#startLoops();
  }

  #wakeLoops(): void {
    for (const loop of this.#loops.values()) loop.wake();
  }

  #outOfRange({ partition, fetchOffset }: PartitionCursor): void {
    this.#stats.disturbances += 1;
    if (this.#ending.signal.aborted) return;
    this.#options.handler.onDisturbance(`partition ${partition} has no offset ${fetchOffset}`);
  }

  #unreadable(cursor: PartitionCursor, error: UnreadableBatchError): void {
    this.#stats.unreadable[error.reason] += 1;
    const { topic, handler, damageOf } = this.#options;
    const { partition, offset } = error;
    const damage = damageOf?.(topic, partition);
    const reason =
      damage && `partition ${partition} cannot be read from offset ${offset} on: the broker's file ${damage}`;
    if (!this.#ending.signal.aborted) handler.onUnreadable?.(partition, reason ?? error.message.replace(/\.$/, ''));
    const what = `${error.reason} ${error.offset}`;
    if (cursor.unreadable === what) return;
    cursor.unreadable = what;
    this.#options.logger.error({ err: error }, error.message);
  }

  #lose(reason: string): void {
    if (this.#ending.signal.aborted || this.#isStopped) return;
    this.#hasLost = true;
    this.#endReading();
    this.#options.handler.onLineageLost(reason);
  }
}

function zeros(): Record<UnreadableReason, number> {
  return Object.fromEntries(unreadableReasons.map((reason) => [reason, 0])) as Record<UnreadableReason, number>;
}

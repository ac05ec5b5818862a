import { pause } from '../runtime/clock.ts';
import type { Service } from '../runtime/lifecycle.ts';
import { getOrAdd } from '../runtime/maps.ts';
import type { Metrics } from '../runtime/metrics.ts';
import { isTracing, startCall, traced } from '../runtime/tracing.ts';
import { defaultMaxMessageBytes, TopicAdmin } from './admin.ts';
import { CachedReader } from './cache/cached-reader.ts';
import { CachedTopic } from './cache/cached-topic.ts';
import { type CacheOptions, DiskCache } from './cache/disk-cache.ts';
import { type OnCacheable, UncachedTopic } from './cache/uncached-topic.ts';
import type { LastValue } from './cluster-state.ts';
import { Brokers, type BrokersOptions } from './connection/brokers.ts';
import type { Throttled } from './connection/throttles.ts';
import { leftOutText } from './create-topic.ts';
import { unfit } from './follow/topic-guard.ts';
import {
  type Appended,
  type AppendRecord,
  blameQuota,
  type Epoch,
  type HeaderList,
  type Log,
  type LogReader,
  type PartitionEnds,
  type QueuedWrite,
  type ReadFrom,
  type ReadHandler,
  type Stretch,
  type StretchRequest,
  type TopicDescription,
  type TopicSettings,
  type TransactionHolder,
} from './log.ts';
import type { RecordRun } from './protocol/record-run.ts';
import { Sampler, type TopicSample } from './read/newest-records.ts';
import { OwnBatches } from './read/own-batches.ts';
import type { OffsetRange } from './read/partition-reader.ts';
import { Patience } from './read/patience.ts';
import { ReaderStats, TopicReader, type TopicReaderOptions } from './read/reader.ts';
import { registerReaderMetrics } from './read/reader-metrics.ts';
import { type ListedTopic, listTopics } from './topic-list.ts';
import { Append, type OnAppended } from './write/appends.ts';
import { GroupCommit } from './write/group-commit.ts';
import { OwnerLease, successorWaitMs } from './write/lease.ts';
import type { QueueBudget } from './write/pending-writes.ts';
import { batchRoomBytes } from './write/produce-lanes.ts';
import { checkEpoch, checkTakeOver, type TakeOverOptions, takeOver } from './write/take-over.ts';
import { TransactionalWriter } from './write/transactional-writer.ts';
import { PartitionWriter, type PartitionWriterOptions } from './write/writer.ts';

export type { ListedTopic };

/** A client that only reads may keep batches on disk, or else learn what that would save. */
export interface Caching {
  readonly cache?: CacheOptions;
  readonly onCacheable?: OnCacheable;
}

export interface KafkaClientOptions extends BrokersOptions, Caching {
  /**
   * The suffix of a consumer group's name. If it is set, the process commits its positions to the group
   * `TOPIC-groupSuffix`, so that Kafka's tools show its lag.
   */
  readonly groupSuffix?: string | undefined;
  readonly writeTimeoutMs: number;
  readonly damageOf?: TopicReaderOptions['damageOf'];
}

export interface TopicOptions {
  /** Counts the topic's reads and writes. */
  readonly metrics?: Metrics;
  /**
   * Whether to read from the leaders even if a rack is configured. Set this for a small topic whose records must not be
   * delayed by a follower.
   */
  readonly readsFromLeaders?: boolean;
}

/** The contents of the first partition of a small compacted topic. */
export interface CompactedTopic {
  readonly description: TopicDescription;
  readonly values: ReadonlyMap<string, LastValue>;
}

/** The size limit for all writes to one topic that are queued or in flight. */
const queueBytesMax = 64 * 1024 * 1024;
const batchRecordsMax = 10_000;

/**
 * The process's Kafka client. All topics share its connections. Requests that would block others get separate
 * connections: see `Purpose`.
 */
export class KafkaClient implements Service {
  readonly name = 'Kafka client';
  readonly #options: KafkaClientOptions;
  readonly #brokers: Brokers;
  readonly #sampler: Sampler;
  readonly #cache: DiskCache | undefined;
  readonly #admins = new Map<string, TopicAdmin>();

  constructor(options: KafkaClientOptions) {
    this.#options = options;
    this.#brokers = new Brokers(options);
    this.#sampler = new Sampler(this.#brokers, (topic) => this.#adminOf(topic));
    this.#cache = options.cache && new DiskCache(options.cache, this.#brokers);
  }

  /** Rejects with a `FatalError` if the cache's folder cannot be used. */
  async run(): Promise<void> {
    await this.#cache?.folder.prepare();
  }

  async stop(): Promise<void> {
    if (this.#cache !== undefined) await this.#cache.stop();
    this.#brokers.close();
  }

  /** Registers the metrics that concern all topics. */
  register(metrics: Metrics): void {
    this.#brokers.throttles.register(metrics);
  }

  /** The names of all topics that this client may see. */
  async topicNames(): Promise<string[]> {
    const listed = await this.#brokers.allTopics();
    this.#cache?.keepSwept(listed, (topic) => (this.#adminOf(topic) as CachedTopic).sweep());
    return listed.topics.flatMap(({ name }) => name ?? []);
  }

  /**
   * Lists the size and kind of all topics that this client may see, or of the topic `only`. Rejects with
   * `log_unavailable` or `log_rejected`.
   */
  listTopics(only?: string): Promise<ListedTopic[]> {
    return listTopics(this.#brokers, only);
  }

  /** Reads a small topic once. Returns undefined if the topic does not exist or is not compacted. */
  async compactedTopic(topic: string): Promise<CompactedTopic | undefined> {
    const admin = new TopicAdmin({ brokers: this.#brokers, topic, clock: this.#options.clock });
    const description = await admin.describe();
    if (description === undefined || unfit(description) !== undefined) return undefined;
    return { description, values: await admin.lastValues() };
  }

  /**
   * Reads a few of a topic's newest records, and writes nothing to Kafka. Returns undefined if the topic does not
   * exist. The records count toward the memory of all samples until `used` resolves.
   */
  sample(topic: string, signal?: AbortSignal, used?: Promise<void>): Promise<TopicSample | undefined> {
    return this.#sampler.sample(topic, signal, used);
  }

  /** Returns how many offsets of a topic are hidden from readers of committed records by open transactions. */
  async hiddenOffsets(topic: string, signal?: AbortSignal): Promise<number> {
    const { clock } = this.#options;
    const admin = new TopicAdmin({ brokers: this.#brokers, topic, clock });
    const ends = await new Patience({ clock, signal }).ask(() => admin.ends());
    return ends.reduce((sum, { end, highWatermark = end }) => sum + highWatermark - end, 0);
  }

  /**
   * Deletes the oldest records of a topic. `before` maps each partition to the offset of the first record that stays.
   */
  deleteRecords(topic: string, before: ReadonlyMap<number, number>): Promise<void> {
    return new TopicAdmin({ brokers: this.#brokers, topic, clock: this.#options.clock }).deleteRecords(before);
  }

  /**
   * Returns a writer that commits output records and the consumer group's position in one transaction. See
   * `TransactionalWriterOptions`.
   */
  transactionalWriter(transactionalId: string, groupId: string): TransactionalWriter {
    const { clock, writeTimeoutMs: requestTimeoutMs } = this.#options;
    const { compression } = this.#options.connection;
    return new TransactionalWriter({
      brokers: this.#brokers,
      transactionalId,
      groupId,
      requestTimeoutMs,
      compression,
      clock,
    });
  }

  /** Creates the `Log` that reads and writes a topic. Call this only once for each topic. */
  topic(name: string, { metrics, readsFromLeaders }: TopicOptions = {}): Log {
    const options = readsFromLeaders ? withoutRack(this.#options) : this.#options;
    const topic = new KafkaTopic(name, options, this.#brokers, this.#adminOf(name));
    if (metrics !== undefined) topic.register(metrics);
    return topic;
  }

  #adminOf(topic: string): TopicAdmin {
    const { clock, onCacheable } = this.#options;
    const options = { brokers: this.#brokers, topic, clock };
    const cache = this.#cache;
    if (cache !== undefined) return getOrAdd(this.#admins, topic, () => new CachedTopic(options, cache));
    if (onCacheable !== undefined) return getOrAdd(this.#admins, topic, () => new UncachedTopic(options, onCacheable));
    return new TopicAdmin(options);
  }
}

function withoutRack(options: KafkaClientOptions): KafkaClientOptions {
  return { ...options, connection: { ...options.connection, rack: undefined } };
}

class KafkaTopic implements Log {
  readonly name: string;
  readonly #topic: string;
  readonly #options: KafkaClientOptions;
  readonly #brokers: Brokers;
  readonly #admin: TopicAdmin;
  readonly #budget: QueueBudget = { bytes: 0, bytesMax: queueBytesMax };
  readonly #writers = new Map<number, GroupCommit>();
  readonly #readerStats = new ReaderStats();
  /** The topic's id, as `describe` last found it. */
  #topicId: string | undefined;
  /** The number of the topic's partitions, as `describe` last found it. */
  #partitions = Number.POSITIVE_INFINITY;
  #maxMessageBytes = defaultMaxMessageBytes;
  #draining = false;
  /** Passes this process's acknowledged batches to the handler of the latest reader. */
  #ownBatches: OwnBatches | undefined;

  constructor(topic: string, options: KafkaClientOptions, brokers: Brokers, admin?: TopicAdmin) {
    this.name = `topic "${topic}"`;
    this.#topic = topic;
    this.#options = options;
    this.#brokers = brokers;
    this.#admin = admin ?? new TopicAdmin({ brokers, topic, clock: options.clock });
  }

  async run(): Promise<void> {}

  async drain(): Promise<void> {
    this.#draining = true;
    const drained = Promise.all([...this.#writers.values()].map((writer) => writer.drain()));
    // All writes have settled after one write timeout, even if a request still hangs.
    await Promise.race([drained, pause(this.#options.clock, this.#options.writeTimeoutMs)]);
  }

  async stop(): Promise<void> {
    for (const writer of this.#writers.values()) writer.stop();
  }

  async describe(): Promise<TopicDescription | undefined> {
    const description = await this.#admin.describe();
    this.#topicId = description?.topicId;
    this.#partitions = description?.partitions ?? this.#partitions;
    this.#maxMessageBytes = description?.maxMessageBytes ?? this.#maxMessageBytes;
    return description;
  }

  async create(settings: TopicSettings): Promise<void> {
    const creation = await this.#admin.create(settings);
    const text = leftOutText(this.#topic, creation);
    if (text !== undefined) this.#options.logger.info(text);
    const hasOtherLimit = creation.leftOut.some(([name]) => name === 'max.message.bytes');
    if (!hasOtherLimit) this.#maxMessageBytes = settings.maxMessageBytes;
  }

  ends({ isPoll = false } = {}): Promise<readonly PartitionEnds[]> {
    return this.#admin instanceof CachedTopic ? this.#admin.ends({ isPoll }) : this.#admin.ends();
  }

  latestEnds(only?: number): Promise<readonly (number | undefined)[]> {
    return this.#admin.latestEnds(only);
  }

  highWatermarks(): Promise<readonly number[]> {
    return this.#admin.highWatermarks();
  }

  highWatermark(partition: number): Promise<number> {
    return this.#admin.highWatermark(partition);
  }

  transactionHolders(partitions: readonly number[]): Promise<ReadonlyMap<number, TransactionHolder>> {
    return this.#admin.transactionHolders(partitions);
  }

  firstOffsetsSince(timesMs: readonly (number | undefined)[]): Promise<readonly (number | undefined)[]> {
    return this.#admin.firstOffsetsSince(timesMs);
  }

  append(record: AppendRecord, deadlineMs?: number): Promise<Appended> {
    const writer = this.#writer(record.partition);
    return traced(...this.#sendSpan, () => writer.append(record, deadlineMs));
  }

  beginAppend(records: AppendRecord | RecordRun, deadlineMs: number, onSettled: OnAppended): void {
    const settled = isTracing() ? this.#observed(onSettled) : onSettled;
    this.submit(records.partition, new Append(records, deadlineMs, settled));
  }

  get #sendSpan(): Parameters<typeof startCall> {
    const attributes = { 'messaging.system': 'kafka', 'messaging.destination.name': this.#topic };
    return ['PRODUCER', `send ${this.#topic}`, attributes];
  }

  /** Starts a tracing span for an append, and returns a callback that ends the span and then calls `onSettled`. */
  #observed(onSettled: OnAppended): OnAppended {
    const span = startCall(...this.#sendSpan);
    return (outcome, from, count) => {
      span?.end(outcome instanceof Error ? outcome : undefined);
      onSettled(outcome, from, count);
    };
  }

  submit(partition: number, write: QueuedWrite): void {
    this.#writer(partition).submit(write);
  }

  async takeOver(partition: number, lastProducerId?: number): Promise<Epoch> {
    const { clock, logger } = this.#options;
    const options = this.#takeOverOptions(partition);
    const producer = await takeOver(options);
    if (lastProducerId !== undefined && lastProducerId !== producer.producerId) {
      logger.warn(
        `the last owner of partition ${partition} of ${this.name} had another producer id, so writes wait ${successorWaitMs} ms for it to stop; ` +
          'if this happens often, raise transactional.id.expiration.ms on the brokers to 3 hours or more',
      );
      await pause(clock, successorWaitMs);
    }
    const lease = new OwnerLease({
      sender: new PartitionWriter({ ...this.#writerOptions(partition), producer }),
      end: producer.end,
      highWatermark: () => this.#admin.leaderHighWatermark(partition),
      checkEpoch: () => checkEpoch(options, producer),
      clock,
    });
    return {
      ...producer,
      renew: () => lease.renew(),
      send: (batch) => lease.send(batch),
      forget: () => lease.forget(),
    };
  }

  checkTakeOver(): Promise<void> {
    return checkTakeOver(this.#takeOverOptions(0));
  }

  #takeOverOptions(partition: number): TakeOverOptions {
    const { writeTimeoutMs: timeoutMs, clock } = this.#options;
    return { ...this.#writerOptions(partition), highWatermark: () => this.highWatermark(partition), timeoutMs, clock };
  }

  headersAt(partition: number, offset: number, key?: Buffer): Promise<HeaderList | undefined> {
    return this.#admin.headersAt(partition, offset, key).catch((error: unknown) => {
      throw blameQuota(this, error);
    });
  }

  fetchStretch(request: StretchRequest): Promise<Stretch | undefined> {
    return this.#admin.fetchStretch({ ...request, rack: this.#options.connection.rack }).catch((error: unknown) => {
      throw blameQuota(this, error);
    });
  }

  checkReadable(): Promise<void> {
    return this.#admin.checkReadable();
  }

  async offsetsOnDisk(partition: number, range: OffsetRange): Promise<number> {
    return this.#admin instanceof CachedTopic ? this.#admin.offsetsOnDisk(partition, range) : 0;
  }

  leaderOf(partition: number): number | undefined {
    return this.#admin.leaderOf(partition);
  }

  fingerprintAt(partition: number, offset: number): Promise<string | undefined> {
    return this.#admin.fingerprintAt(partition, offset);
  }

  whyWritesFail(): string | undefined {
    // The topic may have been created again with fewer partitions. The writers of the lost ones never recover.
    const inUse = [...this.#writers].filter(([partition]) => partition < this.#partitions);
    return inUse.map(([, { whyFailing }]) => whyFailing).find((why) => why !== undefined);
  }

  quotaError(): Throttled | undefined {
    return this.#brokers.throttles.current();
  }

  beside(suffix: string): Log {
    return new KafkaTopic(
      `${this.#topic}${suffix}`,
      { ...withoutRack(this.#options), groupSuffix: undefined },
      this.#brokers,
    );
  }

  read(from: readonly (ReadFrom | undefined)[], handler: ReadHandler): LogReader {
    const { groupSuffix, damageOf, clock, logger } = this.#options;
    const options = {
      brokers: this.#brokers,
      topic: this.#topic,
      topicId: this.#topicId,
      rack: this.#options.connection.rack,
      groupId: groupSuffix === undefined ? undefined : `${this.#topic}-${groupSuffix}`,
      handler,
      damageOf,
      isolation: 'read_committed',
      clock,
      logger,
    } as const;
    const ownBatches = new OwnBatches(handler);
    this.#ownBatches = ownBatches;
    const follow = (positions: typeof from): LogReader =>
      new TopicReader({ ...options, from: positions, ownBatches }, this.#readerStats);
    if (!(this.#admin instanceof CachedTopic)) return follow(from);
    const onFetched = (bytes: number): void => {
      this.#readerStats.fetchedBytes += bytes;
    };
    return new CachedReader(from, { topic: this.#admin, topicId: this.#topicId, handler, follow, onFetched });
  }

  #writer(partition: number): GroupCommit {
    const known = this.#writers.get(partition);
    if (known !== undefined) return known;
    const { writeTimeoutMs, clock } = this.#options;
    const onAppended: PartitionWriterOptions['onAppended'] = (bytes, appended) =>
      this.#ownBatches?.[writer.isBusy ? 'deliverSoon' : 'deliver'](partition, bytes, appended);
    const writer: GroupCommit = new GroupCommit(
      new PartitionWriter({ ...this.#writerOptions(partition), onAppended }),
      {
        clock,
        writeTimeoutMs,
        batchBytesMax: batchRoomBytes(this.#brokers, this.#maxMessageBytes),
        batchRecordsMax,
        budget: this.#budget,
        quotaError: () => this.quotaError(),
        onBug: (err) =>
          this.#options.logger.error(
            { err },
            `internal error in the writes to partition ${partition} of ${this.#topic}`,
          ),
        gather: () => new Promise((resolve) => setImmediate(resolve)),
      },
    );
    if (this.#draining) writer.stop();
    this.#writers.set(partition, writer);
    return writer;
  }

  #writerOptions(partition: number): PartitionWriterOptions {
    return {
      brokers: this.#brokers,
      topic: this.#topic,
      partition,
      requestTimeoutMs: this.#options.writeTimeoutMs,
      compression: this.#options.connection.compression,
      onAppended: (bytes, appended) => this.#ownBatches?.deliver(partition, bytes, appended),
    };
  }

  register(metrics: Metrics): void {
    const sum = (pick: (commit: GroupCommit) => number) => () =>
      [...this.#writers.values()].reduce((total, writer) => total + pick(writer), 0);
    metrics.counter(
      'bitacora_log_appends_total',
      'Writes to Kafka, by outcome: appended, refused (not written) or unknown.',
      () => [
        { labels: { outcome: 'appended' }, value: sum((commit) => commit.stats.appended)() },
        { labels: { outcome: 'refused' }, value: sum((commit) => commit.stats.refused)() },
        { labels: { outcome: 'unknown' }, value: sum((commit) => commit.stats.unknown)() },
      ],
      'outcome',
    );
    metrics.counter(
      'bitacora_log_append_batches_total',
      'Batches in which the writes were sent.',
      sum((commit) => commit.stats.batches),
    );
    metrics.gauge(
      'bitacora_log_append_queue_records',
      'Writes that wait for the batch in flight.',
      sum((commit) => commit.queuedWrites),
    );
    metrics.gauge('bitacora_log_append_queue_bytes', 'Bytes of writes that wait for Kafka.', () => this.#budget.bytes);
    registerReaderMetrics(metrics, this.#readerStats);
  }
}

import type { Admin, Consumer, EachBatchPayload, KafkaMessage } from 'kafkajs';
import type { Brokers } from '../../kafka/connection/brokers.ts';
import { kafkajsClient } from '../../kafka/kafkajs-client.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { pause, systemClock, unlessAborted } from '../../runtime/clock.ts';
import { registerCodecs } from './codecs.ts';
import { EndWatch, keyOf, type WatchedPartition } from './end-watch.ts';
import { committedOffsets } from './groups.ts';
import { asFatal, withAdmin } from './kafkajs-admin.ts';
import type { LoggedRecord, RecordSink } from './record-json.ts';
import { maxMessageBytes, partitionBounds, topicMetadata } from './topics.ts';

export interface GroupRequest {
  readonly topics: readonly string[];
  /** The group whose offsets the reader continues from and commits. */
  readonly group: string;
  /** Whether a partition without a committed offset is read from its oldest record, instead of from its end. */
  readonly fromBeginning: boolean;
  readonly recordsMax: number | undefined;
  /** Whether to stop at the ends that the partitions have when reading starts. */
  readonly stopsAtEnd: boolean;
  readonly readUncommitted: boolean;
}

const mebibyte = 1024 * 1024;
/** The size limit of a fetch. It is below the brokers' own limit for a response (`fetch.max.bytes`, 55 MiB). */
const fetchBytesMax = 50 * mebibyte;
const partitionBytesMax = 4 * mebibyte;
const recordsAtOnce = 500;
const heartbeatEveryMs = 3_000;
const examineEveryMs = 500;

/** Reads as a member of a group until `signal` aborts or the request is fulfilled. Rejects with a `FatalError`. */
export async function readInGroup(
  connection: KafkaConnection,
  request: GroupRequest,
  sink: RecordSink,
  signal: AbortSignal,
): Promise<void> {
  registerCodecs(connection.unpackedBytesMax);
  const doing = `read ${request.topics.map((topic) => `"${topic}"`).join(', ')}`;
  await withAdmin(connection, doing, async (admin, brokers) => {
    const { partitions, batchBytesMax } = await survey(admin, brokers, request);
    const nothingToRead = request.stopsAtEnd && partitions.every(({ position, end }) => position >= end);
    if (nothingToRead || request.recordsMax === 0) return;
    const reading = new Reading(connection, brokers, request, partitions, batchBytesMax, sink);
    try {
      await reading.run(admin, signal);
    } finally {
      await reading.close();
    }
  });
}

/** Finds out where to start and stop in each partition. */
async function survey(
  admin: Admin,
  brokers: Brokers,
  { topics, group, fromBeginning }: GroupRequest,
): Promise<{ partitions: WatchedPartition[]; batchBytesMax: number }> {
  await topicMetadata(brokers, topics);
  const committed = new Map(
    (await committedOffsets(admin, group)).map((each) => [keyOf(each.topic, each.partition), each.offset]),
  );
  const partitions: WatchedPartition[] = [];
  let batchBytesMax = 0;
  for (const topic of topics) {
    batchBytesMax = Math.max(batchBytesMax, await maxMessageBytes(brokers, topic));
    for (const [id, { earliest, end }] of await partitionBounds(admin, brokers, topic)) {
      const position = committed.get(keyOf(topic, id)) ?? (fromBeginning ? earliest : end);
      partitions.push({ topic, partition: id, position: Math.max(position, earliest), end });
    }
  }
  return { partitions, batchBytesMax };
}

/** Runs one kafkajs consumer for a `GroupRequest`, and passes its records to the sink. */
class Reading {
  readonly #connection: KafkaConnection;
  readonly #request: GroupRequest;
  readonly #sink: RecordSink;
  readonly #consumer: Consumer;
  readonly #watch: EndWatch;
  readonly #finished = new AbortController();
  /** The next offset to read in each partition. */
  readonly #positions: Map<string, WatchedPartition>;
  #recordsLeft: number;
  #failure: unknown;

  constructor(
    connection: KafkaConnection,
    brokers: Brokers,
    request: GroupRequest,
    partitions: readonly WatchedPartition[],
    batchBytesMax: number,
    sink: RecordSink,
  ) {
    this.#connection = connection;
    this.#request = request;
    this.#sink = sink;
    this.#recordsLeft = request.recordsMax ?? Number.POSITIVE_INFINITY;
    this.#positions = new Map(partitions.map((each) => [keyOf(each.topic, each.partition), each]));
    this.#watch = new EndWatch(partitions, brokers, request.readUncommitted ? 'read_uncommitted' : 'read_committed');
    const share = Math.min(partitionBytesMax, Math.floor(fetchBytesMax / partitions.length));
    // The consumer retries forever if the brokers go away. They responded a moment ago, so the addresses are right and
    // the outage is probably temporary.
    this.#consumer = kafkajsClient(connection, Number.MAX_SAFE_INTEGER).consumer({
      groupId: request.group,
      allowAutoTopicCreation: false,
      readUncommitted: request.readUncommitted,
      maxWaitTimeInMs: 500,
      heartbeatInterval: heartbeatEveryMs,
      // This limit must fit the largest batch. A broker skips a partition whose next batch is larger, unless that
      // partition is the first in the response.
      maxBytesPerPartition: Math.max(share, batchBytesMax),
      maxBytes: fetchBytesMax,
      retry: {
        retries: Number.MAX_SAFE_INTEGER,
        initialRetryTime: 250,
        maxRetryTime: 2_000,
      },
    });
    this.#watch.observe(this.#consumer);
  }

  async run(admin: Admin, signal: AbortSignal): Promise<void> {
    const consumer = this.#consumer;
    const { topics, fromBeginning } = this.#request;
    const ends = AbortSignal.any([signal, this.#finished.signal]);
    consumer.on(consumer.events.CRASH, ({ payload }) => {
      // kafkajs restarts the consumer itself after temporary errors.
      if (!payload.restart) this.#fail(payload.error);
    });
    consumer.on(consumer.events.END_BATCH_PROCESS, () => this.#finishAtEnd());
    const reads = async (): Promise<void> => {
      await consumer.connect();
      await consumer.subscribe({ topics: [...topics], fromBeginning });
      await consumer.run({
        autoCommit: true,
        eachBatchAutoResolve: false,
        eachBatch: (payload) => this.#onBatch(payload, ends),
      });
      // If reading was stopped while the consumer was starting, the earlier call of `close` came too soon to stop the
      // consumer. So close it again.
      if (ends.aborted) await this.close();
    };
    await unlessAborted(reads(), ends);
    while (!ends.aborted) {
      await pause(systemClock, examineEveryMs, ends);
      if (!ends.aborted && this.#request.stopsAtEnd) await unlessAborted(this.#examine(admin), ends);
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Commits offsets, leaves the group and closes the connections. */
  async close(): Promise<void> {
    await this.#consumer.disconnect().catch(() => undefined);
  }

  #fail(error: unknown): void {
    this.#failure ??= asFatal(error, 'continue to read', this.#connection);
    this.#finished.abort();
  }

  #finishAtEnd(): void {
    if (this.#request.stopsAtEnd && this.#watch.done) this.#finished.abort();
  }

  async #examine(admin: Admin): Promise<void> {
    await this.#followGroup(admin);
    await this.#watch.examine();
    this.#finishAtEnd();
  }

  /**
   * Fetches the group's committed offsets, and advances the reader's positions to them, so that the reader notices when
   * it is at the end. kafkajs resumes from the committed offsets and does not report where that is. They can differ
   * from what this reader has seen, because another member may have committed an offset, or Kafka may have deleted an
   * offset.
   */
  async #followGroup(admin: Admin): Promise<void> {
    const committed = await committedOffsets(admin, this.#request.group).catch(() => undefined);
    if (committed === undefined) return;
    const offsets = new Map(committed.map(({ topic, partition, offset }) => [keyOf(topic, partition), offset]));
    const { fromBeginning } = this.#request;
    for (const [key, { topic, partition, end }] of this.#positions) {
      this.#watch.advance(topic, partition, offsets.get(key) ?? (fromBeginning ? 0 : end));
    }
  }

  async #onBatch(payload: EachBatchPayload, ends: AbortSignal): Promise<void> {
    const { batch, resolveOffset, heartbeat, isRunning, isStale } = payload;
    const { topic, partition, messages } = batch;
    // Records below the reader's position are skipped. kafkajs may deliver such records if the position is in the
    // middle of a batch.
    const from = this.#positions.get(keyOf(topic, partition))?.position ?? 0;
    for (let at = 0; at < messages.length; ) {
      if (ends.aborted || !isRunning() || isStale()) return;
      const slice = messages.slice(at, at + Math.min(recordsAtOnce, this.#recordsLeft));
      at += slice.length;
      const records = slice
        .map((message) => asRecord(topic, partition, message))
        .filter(({ offset }) => offset >= from);
      await this.#deliver(records, heartbeat);
      const isLast = at >= messages.length;
      const { offset } = slice.at(-1)!;
      resolveOffset(offset);
      this.#watch.advance(topic, partition, Number(isLast ? batch.lastOffset() : offset) + 1);
      this.#recordsLeft -= records.length;
      if (this.#recordsLeft <= 0) return this.#finished.abort();
      await heartbeat();
    }
  }

  /** Passes the records to the sink, and sends heartbeats to the group while the sink is busy. */
  async #deliver(records: readonly LoggedRecord[], heartbeat: () => Promise<void>): Promise<void> {
    // Ignore a failed heartbeat, such as one during a rebalance. The next heartbeat that kafkajs sends itself fails the
    // same way, and kafkajs handles that.
    const beating = setInterval(() => void heartbeat().catch(() => undefined), heartbeatEveryMs);
    try {
      await this.#sink(records);
    } catch (error) {
      this.#failure ??= error;
      this.#finished.abort();
      throw error;
    } finally {
      clearInterval(beating);
    }
  }
}

function asRecord(topic: string, partition: number, message: KafkaMessage): LoggedRecord {
  const headers = new Map<string, (Buffer | null)[]>();
  for (const [name, value] of Object.entries(message.headers ?? {})) {
    const values = Array.isArray(value) ? value : [value];
    headers.set(
      name,
      values.map((each) => (each === undefined || each === null ? null : Buffer.from(each))),
    );
  }
  const { key, value } = message;
  return {
    topic,
    partition,
    offset: Number(message.offset),
    timestampMs: Number(message.timestamp),
    key,
    value,
    headers,
  };
}

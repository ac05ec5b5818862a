import { setTimeout } from 'node:timers/promises';
import { Brokers } from '../../kafka/connection/brokers.ts';
import { Throttled } from '../../kafka/connection/throttles.ts';
import { requestTimeoutMs } from '../../kafka/kafkajs-client.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { partitioners } from '../../kafka/partitioner.ts';
import { type EncodableRecord, type HeaderList, recordBytesMax } from '../../kafka/protocol/batch-encoder.ts';
import { isRetriable, KafkaError } from '../../kafka/protocol/errors.ts';
import { batchRoomBytes } from '../../kafka/write/produce-lanes.ts';
import { PartitionWriter } from '../../kafka/write/writer.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import { createLogger } from '../../runtime/logger.ts';
import type { PartitionerChoice } from '../../server/topic-rules.ts';
import { asFatal, hasAnswer, inKafkajsWords, isLoginFault, withAdmin } from './kafkajs-admin.ts';
import type { NewRecord } from './record-json.ts';
import { type TopicHomes, topicHomes } from './topic-homes.ts';
import { maxMessageBytes, topicMetadata } from './topics.ts';

export interface RecordWriterOptions {
  readonly connection: KafkaConnection;
  readonly topic: string;
  /** Chooses the partition of a record that has a key and names none. The default is `auto`. */
  readonly partitioner?: PartitionerChoice;
}

const retries = 15;
const firstPauseMs = 100;
const pauseMsMax = 2_000;
/** `add` waits while the queue holds more bytes than this. */
const queueBytesMax = 8 * 1024 * 1024;
/** The timestamps in one batch must differ by less than this, so that the encoder writes them exactly. */
const timestampSpanMs = 2 ** 52;

interface Batch {
  readonly records: EncodableRecord[];
  bytes: number;
}

/**
 * Writes records to a topic with acks=all through an idempotent producer. It keeps their order within each partition.
 * Records that arrive during a request go out together in the next one.
 *
 * It uses the node's Kafka client, because kafkajs takes several times as long to encode a record.
 */
export class RecordWriter {
  readonly #options: RecordWriterOptions;
  readonly #brokers: Brokers;
  /** The writer of each partition, indexed by partition. */
  readonly #writers: readonly PartitionWriter[];
  readonly #batchBytesMax: number;
  /** The batches that have not been sent yet, by partition. A partition without batches has no entry. */
  readonly #queue = new Map<number, Batch[]>();
  #queueBytes = 0;
  #written = 0;
  #sending: Promise<void> | undefined;
  #failure: unknown;
  /** Wakes a waiting `add`. It is called after each round of requests, when the queue may have room again. */
  #onRound: () => void = () => {};
  /**
   * The partition that gets records without a key. It moves on to the next partition whenever one of its batches is
   * sent.
   */
  #keylessPartition: number;
  /** Where keys go. With `auto`, it is found at the first record that needs it. */
  #homes: TopicHomes | undefined;

  private constructor(options: RecordWriterOptions, partitions: number, bytesMax: number) {
    const { connection, topic, partitioner = 'auto' } = options;
    const { compression } = connection;
    const logger = createLogger('silent', { terminal: false });
    const brokers = new Brokers({ connection, clock: systemClock, logger });
    this.#options = options;
    this.#brokers = brokers;
    this.#writers = Array.from(
      { length: partitions },
      (_, partition) => new PartitionWriter({ brokers, topic, partition, requestTimeoutMs, compression }),
    );
    this.#batchBytesMax = batchRoomBytes(brokers, bytesMax);
    this.#keylessPartition = Math.floor(Math.random() * partitions);
    if (partitioner !== 'auto') this.#homes = { partitioner, partitions };
  }

  /**
   * Creates a writer for the topic. Rejects with a `FatalError` if Kafka is not available or the topic does not exist.
   */
  static async open(options: RecordWriterOptions): Promise<RecordWriter> {
    const { connection, topic } = options;
    const doing = `write to topic "${topic}"`;
    const [partitions, bytesMax] = await withAdmin(connection, doing, async (_admin, brokers) => {
      const [metadata] = await topicMetadata(brokers, [topic]);
      return [metadata!.partitions.length, await maxMessageBytes(brokers, topic)] as const;
    });
    return new RecordWriter(options, partitions, bytesMax);
  }

  /** Number of acknowledged records. */
  get written(): number {
    return this.#written;
  }

  /**
   * Queues the records for sending, and resolves once the queue has room for more. Rejects with a `FatalError` if any
   * record so far has failed.
   */
  async add(records: readonly NewRecord[]): Promise<void> {
    if (this.#homes === undefined && records.some(({ partition, key }) => partition === undefined && key !== null)) {
      const { connection, topic } = this.#options;
      this.#homes = await topicHomes(connection, topic, this.#writers.length).catch((error: unknown) => {
        if (!(error instanceof FatalError)) throw error;
        const cure =
          'To write without reading the topic, name the partitioner of its other producers with --partitioner';
        throw new FatalError(`cannot tell where the topic has its keys: ${error.message}. ${cure}`, { cause: error });
      });
    }
    const nowMs = systemClock.nowMs();
    for (const record of records) {
      const { key, value, headers, timestampMs = nowMs } = record;
      this.#enqueue(this.#partitionOf(record), { key, value, headers: listOf(headers), timestampMs });
    }
    if (this.#queue.size > 0 && this.#failure === undefined) this.#sending ??= this.#sendQueue();
    while (this.#queueBytes > queueBytesMax && this.#failure === undefined) await this.#roundDone();
    this.#check();
  }

  /** Resolves once Kafka has acknowledged all queued records. Rejects with a `FatalError` if a record has failed. */
  async finish(): Promise<void> {
    await this.#sending;
    this.#check();
  }

  async close(): Promise<void> {
    await this.#sending;
    this.#brokers.close();
  }

  #check(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  #roundDone(): Promise<void> {
    return new Promise((resolve) => {
      this.#onRound = resolve;
    });
  }

  /**
   * Sends batches until the queue is empty or a batch has failed. It never rejects: the next `add` or `finish` reports
   * the failure.
   */
  async #sendQueue(): Promise<void> {
    do {
      await Promise.all([...this.#queue].map(([partition, batches]) => this.#sendFirst(partition, batches)));
      this.#onRound();
    } while (this.#queue.size > 0 && this.#failure === undefined);
    this.#sending = undefined;
  }

  #partitionOf({ partition, key }: NewRecord): number {
    const { topic } = this.#options;
    const partitions = this.#writers.length;
    if (partition === undefined) {
      if (key === null) return this.#keylessPartition;
      return partitioners[this.#homes!.partitioner](key, this.#homes!.partitions);
    }
    if (partition >= partitions) throw new FatalError(`topic "${topic}" has no partition ${partition}`);
    return partition;
  }

  #enqueue(partition: number, record: EncodableRecord): void {
    const bytes = recordBytesMax(record);
    const batches = this.#queue.get(partition);
    const last = batches?.[batches.length - 1];
    this.#queueBytes += bytes;
    if (
      last !== undefined &&
      last.bytes + bytes <= this.#batchBytesMax &&
      Math.abs(record.timestampMs - last.records[0]!.timestampMs) < timestampSpanMs
    ) {
      last.records.push(record);
      last.bytes += bytes;
      return;
    }
    // Start a new batch. A record above the size limit is still sent, in a batch of its own, because it may fit after
    // compression.
    const batch = { records: [record], bytes };
    if (batches === undefined) this.#queue.set(partition, [batch]);
    else batches.push(batch);
  }

  async #sendFirst(partition: number, batches: Batch[]): Promise<void> {
    const { topic, connection } = this.#options;
    const { records, bytes } = batches.shift()!;
    if (batches.length === 0) this.#queue.delete(partition);
    this.#queueBytes -= bytes;
    if (partition === this.#keylessPartition) this.#keylessPartition = (partition + 1) % this.#writers.length;
    try {
      await append(this.#writers[partition]!, records);
      this.#written += records.length;
    } catch (error) {
      const doing = `write to partition ${partition} of topic "${topic}"${hintOf(error)}`;
      this.#failure ??= asFatal(error, doing, connection);
    }
  }
}

/**
 * Sends a batch, and retries it after temporary errors, up to `retries` times. It gives up sooner if a retry could
 * write the batch twice.
 */
async function append(writer: PartitionWriter, records: readonly EncodableRecord[]): Promise<void> {
  let mayBeWritten = false;
  for (let failures = 0; ; ) {
    const outcome = await writer.send(records);
    if (outcome.kind === 'appended') return;
    const { error } = outcome;
    // Throttling by a quota only delays the batch, so it does not count as a failure.
    if (!(error instanceof Throttled)) failures += 1;
    mayBeWritten ||= outcome.kind === 'unknown';
    // Decide whether to retry. For a rejected batch, `outcome.retry` says how it can be sent again: under the `same`
    // producer id, or `anew` under a new one. Kafka cannot detect a duplicate under a new producer id. So do not retry
    // `anew` if an earlier attempt may have written the batch.
    const mayHelp =
      outcome.kind === 'rejected'
        ? outcome.retry === 'same' || (outcome.retry === 'anew' && !mayBeWritten)
        : isRetriable(error) || !(error instanceof KafkaError || isLoginFault(error));
    if (!mayHelp || failures > retries) throw inKafkajsWords(error);
    // Wait with a Node.js timer, because it keeps the process alive while no connection is open.
    await setTimeout(Math.min(pauseMsMax, firstPauseMs * 2 ** Math.max(0, failures - 1)));
  }
}

/** Returns the likely cause of an error where Kafka's own message does not give it, or an empty string. */
function hintOf(error: unknown): string {
  const isTooLarge = hasAnswer(error, 'MESSAGE_TOO_LARGE') || hasAnswer(error, 'RECORD_LIST_TOO_LARGE');
  if (isTooLarge) return ' (a record is larger than the topic’s max.message.bytes)';
  return hasAnswer(error, 'INVALID_RECORD') ? ' (a compacted topic needs a key in every record)' : '';
}

function listOf(headers: NewRecord['headers']): HeaderList | undefined {
  if (headers.size === 0) return undefined;
  const list: Array<HeaderList[number]> = [];
  for (const [name, values] of headers) for (const value of values) list.push([name, value]);
  return list;
}

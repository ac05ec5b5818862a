import { type Clock, pause } from '../../runtime/clock.ts';
import { rootMessage } from '../../runtime/errors.ts';
import { apis } from '../connection/apis.ts';
import type { Brokers } from '../connection/brokers.ts';
import { WireClientError } from '../connection/client-error.ts';
import { Throttled } from '../connection/throttles.ts';
import type { Compression } from '../options.ts';
import { type EncodableRecord, recordBytesMax } from '../protocol/batch-encoder.ts';
import { isRetriable, KafkaError, type KafkaErrorName } from '../protocol/errors.ts';
import type { SendOutcome } from './batch.ts';
import { Coordinator, check, type ProducerEpoch, type Retries, retried, type Transactional } from './coordinator.ts';
import { batchRoomBytes } from './produce-lanes.ts';
import { identityLost, PartitionWriter } from './writer.ts';

export interface TransactionalWriterOptions {
  readonly brokers: Brokers;
  /** If several processes use the same id, only the last one that has called `begin` may write. */
  readonly transactionalId: string;
  /** The consumer group whose offsets are committed. */
  readonly groupId: string;
  /** How long brokers may take to answer, retries included. */
  readonly requestTimeoutMs: number;
  readonly compression?: Compression | undefined;
  readonly clock: Clock;
}

export interface PartitionRecords {
  readonly topic: string;
  readonly partition: number;
  readonly records: readonly EncodableRecord[];
}

export interface GroupOffset {
  readonly position: number;
  readonly metadata: string;
}

export interface SourceOffset extends GroupOffset {
  readonly topic: string;
  readonly partition: number;
}

const batchRecordsMax = 10_000;

const fencedBy: ReadonlySet<KafkaErrorName> = new Set([
  ...identityLost,
  'INVALID_PRODUCER_ID_MAPPING',
  'INVALID_TXN_STATE',
]);

/**
 * Whether the error means that this producer was fenced: another process has called `begin`, or Kafka has ended the
 * transaction after its timeout.
 */
export function isFenced(error: unknown): boolean {
  return error instanceof KafkaError && fencedBy.has(error.error);
}

/**
 * Writes the output for the records of one source partition, and commits the position up to which they were read, in
 * one transaction (KIP-98). After any error, call `begin` and then `positions` to learn whether the transaction was
 * committed.
 */
export class TransactionalWriter {
  readonly #options: TransactionalWriterOptions;
  #producer: ProducerEpoch = { producerId: -1, producerEpoch: -1 };
  /** The writers of the current epoch, by topic and partition. */
  #writers = new Map<string, PartitionWriter>();
  readonly #ends = new WeakMap<PartitionWriter, number>();
  readonly #retries: Retries;
  readonly #group: Coordinator;
  readonly #transactions: Coordinator;

  constructor(options: TransactionalWriterOptions) {
    const { brokers, transactionalId, groupId, requestTimeoutMs: withinMs, clock } = options;
    const purpose = `transactions ${transactionalId}` as const;
    this.#options = options;
    this.#retries = { clock, withinMs, isPassing };
    this.#group = new Coordinator(brokers, ['group', groupId], purpose, this.#retries);
    this.#transactions = new Coordinator(brokers, ['transaction', transactionalId], purpose, this.#retries);
  }

  /**
   * Fences all other processes with the same id. Their open transaction is aborted, or committed if they had asked for
   * that.
   */
  async begin(signal?: AbortSignal): Promise<void> {
    this.#producer = await this.#transactions.nextEpoch(signal);
    this.#writers = new Map();
  }

  /**
   * Returns the group's committed position in each of the partitions, or undefined for a partition without one. After
   * `begin`, no other process changes these positions. With `requireStable`, it waits for transactions that are open or
   * have just ended (KIP-447).
   */
  positions(
    name: string,
    partitionIndexes: number[],
    requireStable = true,
  ): Promise<readonly (GroupOffset | undefined)[]> {
    const { groupId } = this.#options;
    const topics = [{ name, partitionIndexes }];
    return this.#group.ask(async (connection) => {
      const question = { groupId, topics, groups: [{ groupId, topics }], requireStable };
      const answer = await connection.request(apis.offsetFetch, question);
      const group = answer.groups[0] ?? answer;
      check(group.errorCode, `group ${groupId}`);
      const found = new Map(group.topics[0]?.partitions.map((each) => [each.partitionIndex, each]));
      return partitionIndexes.map((partition) => {
        const { errorCode = 0, committedOffset = -1, metadata } = found.get(partition) ?? {};
        check(errorCode, `group ${groupId}`);
        return committedOffset < 0 ? undefined : { position: committedOffset, metadata: metadata ?? '' };
      });
    });
  }

  /**
   * Commits the records together with the next offsets to read. Rejects if fenced (see `isFenced`), or after
   * the request timeout. The record of `last` is made once Kafka has the others, so it may depend on `endOf`.
   */
  async commit(
    written: readonly PartitionRecords[],
    sources: readonly SourceOffset[],
    last?: { readonly topic: string; readonly partition: number; record(): EncodableRecord },
  ): Promise<void> {
    const own = this.#identity;
    const all = last === undefined ? written : [...written, last];
    if (all.length > 0) {
      const topics = byTopic(all, ({ partition }) => partition);
      await this.#transactions.addPartitions(own, topics);
    }
    const write = async (): Promise<void> => {
      const writers = this.#writers;
      await Promise.all(written.map((each) => this.#write(each)));
      // If the commit has failed meanwhile, its record must not get into a transaction of the next epoch.
      if (last !== undefined && writers === this.#writers) await this.#write({ ...last, records: [last.record()] });
    };
    await Promise.all([this.#addOffsets(own, sources), write()]);
    await this.#transactions.endTransaction(own, true);
  }

  /**
   * Commits the offsets if `isAllowed` resolves with true, and returns its answer. While it runs, the offsets are
   * pending, so each process that asks for stable positions waits for the outcome.
   */
  async commitOffsetsIf(sources: readonly SourceOffset[], isAllowed: () => Promise<boolean>): Promise<boolean> {
    const own = this.#identity;
    await this.#addOffsets(own, sources);
    const commits = await isAllowed();
    await this.#transactions.endTransaction(own, commits);
    return commits;
  }

  get #identity(): Transactional {
    const { producerId, producerEpoch } = this.#producer;
    return { transactionalId: this.#options.transactionalId, producerId, producerEpoch };
  }

  async #addOffsets(own: Transactional, sources: readonly SourceOffset[]): Promise<void> {
    const { transactionalId, groupId } = this.#options;
    await this.#transactions.ask(async (connection) => {
      check((await connection.request(apis.addOffsetsToTxn, { ...own, groupId })).errorCode, transactionalId);
    });
    await this.#group.ask(async (connection) => {
      const topics = byTopic(sources, ({ partition, position, metadata }) => ({
        partitionIndex: partition,
        committedOffset: position,
        committedMetadata: metadata,
      }));
      const answer = await connection.request(apis.txnOffsetCommit, { ...own, groupId, topics });
      for (const { errorCode } of answer.topics.flatMap(({ partitions }) => partitions)) check(errorCode, groupId);
    });
  }

  /** Returns the offset after the last record that it has written to the partition since `begin`, or 0. */
  endOf(topic: string, partition: number): number {
    const writer = this.#writers.get(`${topic} ${partition}`);
    return (writer && this.#ends.get(writer)) ?? 0;
  }

  /** Closes its connections. */
  close(): void {
    this.#options.brokers.end(`transactions ${this.#options.transactionalId}`);
  }

  async #write({ topic, partition, records }: PartitionRecords): Promise<void> {
    const { brokers, transactionalId, requestTimeoutMs, compression } = this.#options;
    const name = `${topic} ${partition}`;
    let writer = this.#writers.get(name);
    if (writer === undefined) {
      const producer = { ...this.#producer, transactionalId };
      writer = new PartitionWriter({ brokers, topic, partition, requestTimeoutMs, compression, producer });
      this.#writers.set(name, writer);
    }
    for (const batch of batchesOf(records, batchRoomBytes(brokers))) await this.#send(writer, batch);
  }

  async #send(writer: PartitionWriter, batch: readonly EncodableRecord[]): Promise<void> {
    const isSent = await retried(async () => {
      const outcome = await this.#sendWithinQuota(writer, batch);
      if (outcome.kind === 'appended') {
        this.#ends.set(writer, outcome.baseOffset + batch.length);
        return true;
      }
      const { error } = outcome;
      if (outcome.kind === 'rejected' && outcome.retry !== 'same') {
        if (outcome.retry === 'split' && batch.length > 1) return false;
        throw isFenced(outcome.error.cause) ? outcome.error.cause : error;
      }
      // Throw an error that the retry loop can act on. Sending the batch again is safe, because Kafka appends the same
      // batch only once.
      throw error instanceof KafkaError ? error : new WireClientError('closed', rootMessage(error));
    }, this.#retries);
    if (isSent) return;
    const middle = batch.length >> 1;
    await this.#send(writer, batch.slice(0, middle));
    await this.#send(writer, batch.slice(middle));
  }

  /**
   * Sends a batch. If Kafka throttles the client, it waits and tries again, without a time limit. Failing the
   * transaction would not help: the next transaction would send the same records, and so exceed the quota again.
   */
  async #sendWithinQuota(writer: PartitionWriter, batch: readonly EncodableRecord[]): Promise<SendOutcome> {
    const { clock } = this.#options;
    for (;;) {
      const outcome = await writer.send(batch);
      if (outcome.kind !== 'not-sent' || !(outcome.error instanceof Throttled)) return outcome;
      await pause(clock, Math.max(1, Math.ceil(outcome.error.untilMs - clock.monotonicMs())));
    }
  }
}

function byTopic<T extends { readonly topic: string }, P>(
  items: readonly T[],
  partitionOf: (item: T) => P,
): { name: string; partitions: P[] }[] {
  const names = [...new Set(items.map(({ topic }) => topic))];
  return names.map((name) => ({ name, partitions: items.filter(({ topic }) => topic === name).map(partitionOf) }));
}

function isPassing(error: unknown): boolean {
  if (!(error instanceof WireClientError)) return isRetriable(error);
  return error.kind !== 'login-refused' && error.kind !== 'unsupported';
}

function* batchesOf(records: readonly EncodableRecord[], bytesMax: number): Generator<readonly EncodableRecord[]> {
  let from = 0;
  let bytes = 0;
  for (const [at, record] of records.entries()) {
    const more = recordBytesMax(record);
    if (at > from && (bytes + more > bytesMax || at - from >= batchRecordsMax)) {
      yield records.slice(from, at);
      from = at;
      bytes = 0;
    }
    bytes += more;
  }
  if (records.length > from) yield records.slice(from);
}

import { BitacoraError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Throttled } from './connection/throttles.ts';
import type { HeaderList } from './protocol/batch-encoder.ts';
import type { Appended, AppendRecord, OnAppended } from './write/appends.ts';
import type { BatchSender, QueuedWrite } from './write/batch.ts';
import type { ProducerEpoch } from './write/coordinator.ts';

export { type HeaderList, recordBytesMax } from './protocol/batch-encoder.ts';
export type { Appended, AppendRecord, OnAppended } from './write/appends.ts';
export type {
  AppendedBatch,
  Batch,
  BatchRoom,
  BatchSender,
  Composer,
  Exceptions,
  KeyedRecord,
  QueuedWrite,
  SendOutcome,
} from './write/batch.ts';
export type { ProducerEpoch } from './write/coordinator.ts';

/**
 * One topic: an ordered, durable sequence of records in each partition.
 *
 * Offsets are integers below 2^53. A *position* is the next offset to read, not the last one read plus one: control records and
 * compaction leave gaps.
 *
 * Every method rejects with a `BitacoraError` of one of these codes:
 * - `log_unavailable`: Kafka did not answer, and nothing was changed. A retry may help.
 * - `log_rejected`: Kafka refused (authorization, policy, configuration), and nothing was changed.
 * - `quota_exceeded` (only `append`, `headersAt` and `readStretch`): Kafka throttles this client for too long, and nothing was written.
 * - `write_outcome_unknown` (only `append`): the record may be in the topic, now or later.
 * - `overloaded` (only `append`): the queue is full, and nothing was written.
 * - `value_too_large` (only `append`): the topic does not accept records of this size, and nothing was written.
 * - `shutting_down` (only `append`): `drain` was called, and nothing was written.
 */
export interface Log extends Service {
  /** undefined: the topic does not exist. */
  describe(): Promise<TopicDescription | undefined>;

  /** Succeeds if the topic exists already. Settings that Kafka refuses are left out, except those that decide which records it removes. */
  create(settings: TopicSettings): Promise<void>;

  /** Where every partition began and ended at some moment after the call, in partition order. */
  ends(): Promise<readonly PartitionEnds[]>;

  /**
   * The ends for a linearizable read, one for each partition that the topic has: after every record that was acknowledged before the call,
   * even if a leader was replaced and does not know it. With `only`, the other ends are undefined, and their partitions need no leader.
   * Calls at the same time share one question.
   */
  latestEnds(only?: number): Promise<readonly (number | undefined)[]>;

  /**
   * By partition, the offset after the last record that all in-sync replicas have. Unlike the ends, it counts records behind an open
   * transaction, which cannot be read yet.
   */
  highWatermarks(): Promise<readonly number[]>;

  /** The same for one partition. The others need no leader. */
  highWatermark(partition: number): Promise<number>;

  /** By partition, the producer whose open transaction hides records. Partitions are missing if Kafka does not tell. */
  transactionHolders(partitions: readonly number[]): Promise<ReadonlyMap<number, TransactionHolder>>;

  /**
   * By partition, the first offset with a timestamp of that partition's time or later; if there is none, the end at the time of the call.
   * Partitions without a time get no offset, and need no leader. Each leader is asked about all of its partitions at once.
   */
  firstOffsetsSince(timesMs: readonly (number | undefined)[]): Promise<readonly (number | undefined)[]>;

  /**
   * Resolves once every in-sync replica has the record. Records of one partition keep the order of the calls. The buffers must not change
   * until the promise settles. It settles by `deadlineMs` on the monotonic clock, which by default is one write timeout from now.
   */
  append(record: AppendRecord, deadlineMs?: number): Promise<Appended>;

  /** Like `append`, but calls back. A promise for each record would take a large part of a batch's time. */
  beginAppend(record: AppendRecord, deadlineMs: number, onSettled: OnAppended): void;

  /** Puts a write into the queue that `append` uses. It settles with the same errors, or with those of its composer. */
  submit(partition: number, write: QueuedWrite): void;

  /**
   * Makes this process the only owner of the partition: from then on, Kafka refuses the batches of all earlier ones. Consumers see nothing of
   * it. Also rejects with `owner_changed` if another process does the same at that moment. See docs/adr/0018-conditional-writes.md.
   * If the last known owner had another producer id, Kafka does not refuse its batches, and this waits until its lease is over.
   */
  takeOver(partition: number, lastProducerId?: number): Promise<Epoch>;

  /** Rejects if Kafka lets this process take no partition over. It changes nothing. */
  checkTakeOver(): Promise<void>;

  /**
   * The headers of one record. undefined: there is none at this offset, for example because compaction has removed it, or it has another
   * key than `key`, because the topic was recreated.
   */
  headersAt(partition: number, offset: number, key?: Buffer): Promise<HeaderList | undefined>;

  /**
   * Reads some committed records from `from` towards `to`, without a consumer group, and at least one offset. It delivers whole batches,
   * which may reach beyond both. undefined: the partition does not have the offset `from`.
   */
  readStretch(request: StretchRequest): Promise<Stretch | undefined>;

  /** The `fingerprintOf` one record; undefined: there is none at this offset. */
  fingerprintAt(partition: number, offset: number): Promise<string | undefined>;

  /** A `quota_exceeded` while Kafka throttles this client, which explains why something takes too long. Absent: there are no quotas. */
  quotaError?(): Throttled | undefined;

  /** The topic whose name is this one's with the suffix. The caller runs and stops it. */
  beside(suffix: string): Log;

  /** Reads from one place in each partition, in partition order, until stopped; undefined: not that partition. */
  read(from: readonly (ReadFrom | undefined)[], handler: ReadHandler): LogReader;
}

/** Kafka is not unavailable if it only throttles: returns the error that names the quota in that case, and otherwise `error`. */
export function blameQuota(log: Pick<Log, 'quotaError'>, error: unknown): unknown {
  const isUnavailable = error instanceof BitacoraError && error.code === 'log_unavailable';
  return (isUnavailable && log.quotaError?.()) || error;
}

/** Sends the batches of an owner. A rejection with `anew` means that the epoch has ended; `forget` ends it too. */
export interface Epoch extends ProducerEpoch, BatchSender {
  /** The offset after its marker. All records of earlier owners lie before it. */
  readonly end: number;
  /** Does ahead of `send` what that would have to wait for. Rejects with `owner_changed` if the epoch has ended. */
  renew?(): Promise<void> | undefined;
}

export interface StretchRequest {
  readonly partition: number;
  readonly from: number;
  /** At most the partition's end. */
  readonly to: number;
  onRecords(slices: RecordSlices): Promise<void>;
}

/** All committed records from `first` up to `next` were delivered. */
export interface Stretch {
  readonly first: number;
  readonly next: number;
  /** The size of the batches, unpacked. */
  readonly bytes: number;
  /** Some offsets have nothing any more, so compaction has been there. */
  readonly hasHoles: boolean;
}

export interface ReadFrom {
  /** The next offset to read. */
  readonly offset: number;
  /** The leader epoch of the last record before `knownTo`, which shows whether it was truncated since (KIP-320); -1: unknown. */
  readonly leaderEpoch: number;
  /**
   * Memory may hold records up to here; by default, up to `offset`. A snapshot is written while records are applied, so it has some
   * from beyond the position that reading continues from. If the topic has lost those, memory is wrong too.
   */
  readonly knownTo?: number;
}

export interface TopicDescription {
  readonly topic: string;
  /** undefined: the cluster has no id. */
  readonly clusterId: string | undefined;
  /** Tells the topic from another one of the same name (KIP-516); undefined: the brokers are older than Kafka 2.8. */
  readonly topicId: string | undefined;
  readonly partitions: number;
  /** For example `compact` or `compact,delete`; undefined: this user may not read the settings, and the others are Kafka's defaults. */
  readonly cleanupPolicy: string | undefined;
  readonly deleteRetentionMs: number;
  readonly maxMessageBytes: number;
  readonly minInsyncReplicas: number;
  readonly replicationFactor: number;
  /** Negative: no limit. Both count only if the policy has `delete`. Absent: Kafka's default. */
  readonly retentionMs?: number;
  readonly retentionBytes?: number;
  /** Absent: Kafka's default. */
  readonly minCompactionLagMs?: number;
  readonly maxCompactionLagMs?: number;
}

export interface TopicSettings {
  readonly partitions: number;
  /** The largest record batch that the topic accepts, in bytes. */
  readonly maxMessageBytes: number;
  /**
   * How much of the topic may be uncompacted, for a topic whose few keys are written over and over: every start reads all of it. By
   * default, the cluster's settings apply.
   */
  readonly uncompactedBytesMax?: number;
  /** Every record counts, not only the last one of each key, so Kafka must not remove any. */
  readonly isJournal?: boolean;
}

export interface PartitionEnds {
  readonly partition: number;
  /** The first offset that can still be read. */
  readonly earliest: number;
  /** The position of a reader that has read everything: the last stable offset. */
  readonly end: number;
  /** The offset after the last record. It is beyond `end` while a transaction is open. Absent: the same as `end`. */
  readonly highWatermark?: number;
}

export interface TransactionHolder {
  readonly producerId: number;
  /** undefined: this user may not know it, or Kafka has lost track of the transaction. */
  readonly transactionalId: string | undefined;
}

/** The last value of each header, unless it is null. */
export interface RecordHeaders extends ReadonlyMap<string, Buffer> {
  /** All headers in their order. It is absent if the map has them all, because no name is repeated and no value is null. */
  readonly list?: HeaderList;
}

/** Returns all headers in their order, with values that no longer depend on the buffer of their batch. */
export function copyOfHeaderList(headers: RecordHeaders): HeaderList {
  return Array.from(headers.list ?? headers, ([name, value]) => [name, value && Buffer.from(value)]);
}

/** The node applies a record batch within these limits at once, so that no reader sees only a part of it. */
export const wholeBatch = { recordsMax: 4_096, headerBytesMax: 128 * 1024 } as const;

/** The headers of a record that has too many to be read. */
export const excessiveHeaders: RecordHeaders = new Map();

/**
 * Consecutive records of one partition, as columns over one buffer: record i's key is
 * `buffer[keyStarts[i], keyStarts[i] + keyLengths[i])`, and likewise its value. A length of -1 means null. Creating an object for each
 * record would cost more than everything else in a replay.
 *
 * The buffer and the arrays are reused once `onBatch` resolves: copy the bytes that you keep.
 */
export interface RecordSlices {
  readonly partition: number;
  readonly count: number;
  readonly buffer: Buffer;
  readonly offsets: Float64Array;
  readonly timestampsMs: Float64Array;
  readonly keyStarts: Float64Array;
  readonly keyLengths: Int32Array;
  readonly valueStarts: Float64Array;
  readonly valueLengths: Int32Array;
  /** Only of records that have headers, by index; undefined: none has. */
  readonly headers: ReadonlyMap<number, RecordHeaders> | undefined;
  /** The reader's position after these records. */
  readonly nextOffset: number;
  /** The leader epoch in which the last of them was appended; -1: unknown. */
  readonly leaderEpoch: number;
  /** The producer of their batch. */
  readonly producerId?: number;
  readonly producerEpoch?: number;
}

export interface ReadHandler {
  /** Kafka has just acknowledged these records of this process. `onBatch` gets them too, before or after this. */
  onAppended?(batch: RecordSlices): void;
  /** Called for one batch at a time; the reader waits for the promise. Must not reject. */
  onBatch(batch: RecordSlices): Promise<void>;
  /** The offsets up to `nextOffset` hold nothing to deliver: control records, or records that were aborted or compacted away. */
  onGap(partition: number, nextOffset: number, leaderEpoch: number): void;
  /** The partition does not have the offset that was asked for: the topic may have been truncated or recreated. The reader keeps trying. */
  onDisturbance(reason: string): void;
  /** The next batch of the partition cannot be read. `reason` says why and what to do. The reader keeps trying. */
  onUnreadable?(partition: number, reason: string): void;
  /** Records that were read are no longer in the topic: it was truncated or recreated. The reader delivers nothing more. */
  onLineageLost(reason: string): void;
}

export interface LogReader {
  /** Also reads partitions that were added to the topic: the next ones in partition order. */
  add(from: readonly (ReadFrom | undefined)[]): void;
  /** The handler is not called after the promise has resolved. */
  stop(): Promise<void>;
}

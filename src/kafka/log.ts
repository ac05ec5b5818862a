import { BitacoraError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Throttled } from './connection/throttles.ts';
import type { HeaderList } from './protocol/batch-encoder.ts';
import type { RecordRun } from './protocol/record-run.ts';
import type { Appended, AppendRecord, OnAppended } from './write/appends.ts';
import type { BatchSender, QueuedWrite } from './write/batch.ts';
import type { ProducerEpoch } from './write/coordinator.ts';

export { type HeaderList, recordBytesMax } from './protocol/batch-encoder.ts';
export { RecordRun } from './protocol/record-run.ts';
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
 * Offsets are integers below 2^53. A *position* is the next offset to read, not the last one read plus one: control
 * records and compaction leave gaps.
 *
 * Every method rejects with a `BitacoraError` of one of these codes:
 * - `log_unavailable`: Kafka did not answer, and nothing was changed. A retry may help.
 * - `log_rejected`: Kafka refused (authorization, policy, configuration), and nothing was changed.
 * - `quota_exceeded` (only `append`, `headersAt` and `fetchStretch`): Kafka throttles this client for too long, and
 *   nothing was written.
 * - `write_outcome_unknown` (only `append`): the record may be in the topic, now or later.
 * - `overloaded` (only `append`): the queue is full, and nothing was written.
 * - `value_too_large` (only `append`): the topic does not accept records of this size, and nothing was written.
 * - `shutting_down` (only `append`): `drain` was called, and nothing was written.
 */
export interface Log extends Service {
  /** Returns the topic's id, number of partitions and settings, or undefined if the topic does not exist. */
  describe(): Promise<TopicDescription | undefined>;

  /**
   * Creates the topic, unless it exists already. Settings that Kafka refuses are left out, except those that decide
   * which records Kafka removes.
   */
  create(settings: TopicSettings): Promise<void>;

  /**
   * Returns the first offset and the end of every partition, in partition order. The values are from some moment after
   * the call. A cache then checks its files, unless the call `isPoll`, which means that no `fetchStretch` relies on it.
   */
  ends(options?: { readonly isPoll?: boolean }): Promise<readonly PartitionEnds[]>;

  /**
   * Returns the end of each partition for a linearizable read. It lies after every record that was acknowledged before
   * the call, even if a leader was replaced and does not know it. With `only`, the other ends are undefined, and their
   * partitions need no leader. Concurrent calls share one request.
   */
  latestEnds(only?: number): Promise<readonly (number | undefined)[]>;

  /**
   * Returns the offset after the last record that all in-sync replicas have, for each partition. Unlike the ends, it
   * counts records behind an open transaction, which cannot be read yet.
   */
  highWatermarks(): Promise<readonly number[]>;

  /** Returns the high watermark of one partition. The other partitions need no leader. */
  highWatermark(partition: number): Promise<number>;

  /**
   * Returns the producer whose open transaction hides records, by partition. A partition is missing if Kafka reports no
   * such producer.
   */
  transactionHolders(partitions: readonly number[]): Promise<ReadonlyMap<number, TransactionHolder>>;

  /**
   * Returns each partition's first offset with a timestamp at or after its time in `timesMs`. If there is none, it
   * returns the partition's end at the time of the call. Partitions without a time get no offset, and need no leader.
   * Each leader is asked about all of its partitions at once.
   */
  firstOffsetsSince(timesMs: readonly (number | undefined)[]): Promise<readonly (number | undefined)[]>;

  /**
   * Resolves once every in-sync replica has the record. Records of one partition keep the order of the calls. The
   * buffers must not change until the promise settles. It settles by `deadlineMs` on the monotonic clock, which by
   * default is one write timeout from now.
   */
  append(record: AppendRecord, deadlineMs?: number): Promise<Appended>;

  /**
   * Appends one record, or several independent ones in a `RecordRun`, and passes the outcome to `onSettled`. It works
   * like `append`, but with a callback instead of a promise.
   */
  beginAppend(records: AppendRecord | RecordRun, deadlineMs: number, onSettled: OnAppended): void;

  /**
   * Adds a write to the partition's queue, which `append` uses too. The write can fail with the errors of `append`, or
   * with errors from `write.composer`, which converts it into records.
   */
  submit(partition: number, write: QueuedWrite): void;

  /**
   * Makes this process the only owner of the partition: from then on, Kafka refuses the batches of all earlier owners.
   * Consumers see nothing of the take-over. Also rejects with `owner_changed` if another process takes over at the same
   * moment. If the last known owner had another producer id, Kafka does not refuse its batches, so this method waits
   * until its lease is over. See docs/adr/0018-conditional-writes.md.
   */
  takeOver(partition: number, lastProducerId?: number): Promise<Epoch>;

  /** Rejects if Kafka does not allow this process to take over partitions. It changes nothing. */
  checkTakeOver(): Promise<void>;

  /**
   * Returns the headers of one record. Returns undefined if the offset has no record, for example after compaction. It
   * also does so if the record's key is not `key`, which means that the topic was recreated.
   */
  headersAt(partition: number, offset: number, key?: Buffer): Promise<HeaderList | undefined>;

  /**
   * Fetches some committed records from `from` towards `to` without a consumer group, and advances by at least one
   * offset. It returns whole batches, which may reach beyond both limits. Returns undefined if the partition does not
   * have the offset `from`. `PartitionReader` reads longer ranges with it.
   */
  fetchStretch(request: StretchRequest): Promise<Stretch | undefined>;

  /**
   * Rejects with `log_rejected` unless Kafka lets this client read the topic now. It takes one round trip, and fetches
   * no records. A log without rights lacks this method.
   */
  checkReadable?(): Promise<void>;

  /** Returns how many offsets of a range need no fetch, because a cache had them at the last call of `ends`. */
  offsetsOnDisk?(partition: number, range: { readonly from: number; readonly to: number }): Promise<number>;

  /** Returns the id of the broker that was last known to lead the partition. It sends no request. */
  leaderOf?(partition: number): number | undefined;

  /** Returns a record's fingerprint (see `fingerprintOf`), or undefined if the offset has no record. */
  fingerprintAt(partition: number, offset: number): Promise<string | undefined>;

  /**
   * Returns a `quota_exceeded` error while Kafka throttles this client, and otherwise undefined. Callers use it to
   * explain a delay. A log without quotas lacks this method.
   */
  quotaError?(): Throttled | undefined;

  /** Returns why this client's writes to the topic fail, as text for users, or undefined if they do not. */
  whyWritesFail?(): string | undefined;

  /** Returns the topic whose name is this topic's name followed by `suffix`. The caller runs and stops it. */
  beside(suffix: string): Log;

  /**
   * Reads until stopped. `from` has the starting point of each partition, in partition order, or undefined for a
   * partition to skip.
   */
  read(from: readonly (ReadFrom | undefined)[], handler: ReadHandler): LogReader;
}

/**
 * Replaces a `log_unavailable` error with a `quota_exceeded` error if Kafka is throttling this client. In all other
 * cases, it returns `error` unchanged.
 */
export function blameQuota(log: Pick<Log, 'quotaError'>, error: unknown): unknown {
  const isUnavailable = error instanceof BitacoraError && error.code === 'log_unavailable';
  return (isUnavailable && log.quotaError?.()) || error;
}

/**
 * Sends this process's batches while it owns a partition. The ownership ends when a batch is rejected with
 * `retry: 'anew'`, or when `forget` is called.
 */
export interface Epoch extends ProducerEpoch, BatchSender {
  /**
   * The offset after the transaction marker by which this process became the owner. All records of earlier owners lie
   * before it.
   */
  readonly end: number;
  /**
   * Renews the lease in advance, so that `send` need not wait for it. Rejects with `owner_changed` if the epoch has
   * ended.
   */
  renew?(): Promise<void> | undefined;
}

export interface StretchRequest {
  readonly partition: number;
  readonly from: number;
  /** The offset at which to stop. It must not exceed the partition's end. */
  readonly to: number;
  /** The size limit of the response. The first batch always comes whole. The default is 1 MiB. */
  readonly bytesMax?: number | undefined;
  /**
   * With this function, the request shares a Fetch with others. If its first batch does not fit there, the request
   * awaits the function, and is then sent alone.
   */
  readonly beforeAlone?: (() => Promise<void>) | undefined;
  /** The client's rack. The records come from a replica in this rack if the leader names one. */
  readonly rack?: string | undefined;
}

/** The result of `fetchStretch`. It has all committed records from `first` up to `next`. */
export interface Stretch {
  readonly first: number;
  readonly next: number;
  /** The batches that have committed records, in their order. */
  readonly batches: readonly StretchBatch[];
  /** The size of all batches from `first` up to `next`, as Kafka stores them. */
  readonly bytes: number;
  /** The size of the response, which may go on beyond `next`. It is 0 for a stretch from the cache. */
  readonly fetchedBytes: number;
  /** Whether some offsets from `first` up to `next` have no record any more, which shows that compaction has run. */
  readonly hasHoles: boolean;
  readonly witness?: Witness | undefined;
}

/** No truncation has changed a stretch for as long as this leader epoch reaches at least to the offset `end`. */
export interface Witness {
  readonly leaderEpoch: number;
  readonly end: number;
}

/** A fetched batch, which is checked and unpacked only when it is opened. */
export interface StretchBatch {
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly count: number;
  readonly maxTimestampMs: number;
  /** Whether the batch was sound when it was kept, and is known to be unchanged, so that it needs no checksum. */
  readonly isSound?: boolean;
  /** The unchecked batch as Kafka stores it, for a reader that unpacks it itself. After `free`, it cannot be read. */
  readonly stored?: { readonly bytes: Buffer; readonly start: number; readonly end: number; free(): void };
  /**
   * Returns the batch's records. Their arrays are used again, so they are valid only until the next step. The
   * promise and the iterator throw a `DamagedBatchError` if the batch cannot be read. With `freesBytes`, the
   * records' buffer may be overwritten after the iteration, and the batch cannot be opened again. Records before the
   * offset `from` are left out.
   */
  open(options?: { readonly freesBytes?: boolean; readonly from?: number }): Promise<Iterable<RecordSlices>>;
}

/** A fetched batch has a wrong checksum, or its records cannot be unpacked or parsed. */
export class DamagedBatchError extends BitacoraError {
  constructor(topic: string, partition: number, offset: number, detail: string) {
    super(
      'log_unavailable',
      `Cannot read the batch at offset ${offset} in partition ${partition} of topic "${topic}": ${detail}`,
    );
  }
}

/** Kafka sends nothing for offsets that have records. */
export class WithheldError extends BitacoraError {
  static readonly advice =
    'With tiered storage, the remote store may be slow or away: try again, or raise remote.fetch.max.wait.ms on the brokers';
  readonly problem: string;

  constructor(topic: string, partition: number, offset: number, end: number) {
    const problem = `Kafka sends no records from offset ${offset} of partition ${partition} of topic "${topic}", which ends at offset ${end}`;
    super('log_unavailable', `${problem}. ${WithheldError.advice}.`);
    this.problem = problem;
  }
}

export interface ReadFrom {
  /** The next offset to read. */
  readonly offset: number;
  /**
   * The leader epoch of the last record before `knownTo`, or -1 if it is unknown. It reveals whether the log was
   * truncated since (KIP-320).
   */
  readonly leaderEpoch: number;
  /**
   * The offset up to which memory may already hold records. The default is `offset`. A snapshot is written while
   * records are applied, so it may include records after `offset`. If the topic has lost those records, memory is
   * wrong.
   */
  readonly knownTo?: number;
}

export interface TopicDescription {
  readonly topic: string;
  /** The cluster's id, or undefined if it has none. */
  readonly clusterId: string | undefined;
  /**
   * Distinguishes the topic from another one of the same name (KIP-516). It is undefined if the brokers are older than
   * Kafka 2.8.
   */
  readonly topicId: string | undefined;
  readonly partitions: number;
  /**
   * For example `compact` or `compact,delete`. It is undefined if this user may not read the settings; the other
   * settings then show Kafka's defaults.
   */
  readonly cleanupPolicy: string | undefined;
  readonly deleteRetentionMs: number;
  readonly maxMessageBytes: number;
  readonly minInsyncReplicas: number;
  readonly replicationFactor: number;
  /**
   * The topic's retention.ms and retention.bytes. They apply only if the cleanup policy includes `delete`. A negative
   * value means no limit, and an absent one means Kafka's default.
   */
  readonly retentionMs?: number;
  readonly retentionBytes?: number;
  /** The topic's min.compaction.lag.ms and max.compaction.lag.ms. If one is absent, Kafka's default applies. */
  readonly minCompactionLagMs?: number;
  readonly maxCompactionLagMs?: number;
}

export interface TopicSettings {
  readonly partitions: number;
  /** The largest record batch that the topic accepts, in bytes. */
  readonly maxMessageBytes: number;
  /**
   * The size limit for the topic's uncompacted part. Set it if a few keys are overwritten often, because every start
   * reads that whole part. By default, the cluster's settings apply.
   */
  readonly uncompactedBytesMax?: number;
  /** The topic's min.compaction.lag.ms. If it is absent or 0, the cluster's setting applies. */
  readonly keepPastMs?: number | undefined;
  /** Stands in for an absent `keepPastMs` when the topic is created, unless Kafka refuses it or keeps more. */
  readonly defaultPastMs?: number | undefined;
  /**
   * Whether the topic is a journal, in which every record counts and not only the last one of each key. Kafka must then
   * remove none.
   */
  readonly isJournal?: boolean;
}

export interface PartitionEnds {
  readonly partition: number;
  /** The first offset that can still be read. */
  readonly earliest: number;
  /** The position of a reader that has read everything: the last stable offset. */
  readonly end: number;
  /**
   * The offset after the last record. It is beyond `end` while a transaction is open, and may be absent if it equals
   * `end`.
   */
  readonly highWatermark?: number;
  /** The epoch of the leader that has answered, or -1 if it has none. Within one epoch, the log is never truncated. */
  readonly leaderEpoch?: number;
}

export interface TransactionHolder {
  readonly producerId: number;
  /**
   * The producer's transactional id. It is undefined if this user may not see it, or if Kafka has lost track of the
   * transaction.
   */
  readonly transactionalId: string | undefined;
}

/** Maps the name of each header to its last value. A header whose last value is null is left out. */
export interface RecordHeaders extends ReadonlyMap<string, Buffer> {
  /**
   * All headers of the record in their order, including repeated names and null values. It is set only if the record
   * has a repeated name or a null value, which a `Map` of the headers would lose.
   */
  readonly list?: HeaderList;
}

/** Returns a copy of all headers in their order. The copy stays valid after the batch's buffer is reused. */
export function copyOfHeaderList(headers: RecordHeaders): HeaderList {
  return Array.from(headers.list ?? headers, ([name, value]) => [name, value && Buffer.from(value)]);
}

/** The size limits up to which the node applies a record batch in one step, so that no read sees only a part of it. */
export const wholeBatch = { recordsMax: 4_096, headerBytesMax: 128 * 1024 } as const;

/** A placeholder for the headers of a record that are too large to be parsed. */
export const excessiveHeaders: RecordHeaders = new Map();

/**
 * Consecutive records of one partition, as columns over one buffer: record i's key is
 * `buffer[keyStarts[i], keyStarts[i] + keyLengths[i])`, and likewise its value. A length of -1 means null. Creating an
 * object for each record would cost more than everything else in a replay.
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
  /** The headers by record index, for the records that have any. It is undefined if no record has headers. */
  readonly headers: Pick<ReadonlyMap<number, RecordHeaders>, 'get'> | undefined;
  /** The reader's position after these records. */
  readonly nextOffset: number;
  /** The leader epoch in which the last of these records was appended, or -1 if it is unknown. */
  readonly leaderEpoch: number;
  /** The producer of the batch that holds these records. */
  readonly producerId?: number;
  readonly producerEpoch?: number;
}

export interface ReadHandler {
  /**
   * Called when Kafka acknowledges records that this process wrote. `onBatch` gets the same records too, before or
   * after this call.
   */
  onAppended?(batch: RecordSlices): void;
  /** Called for one batch at a time; the reader waits for the promise. Must not reject. */
  onBatch(batch: RecordSlices): Promise<void>;
  /**
   * Called when the reader skips to `nextOffset` because the offsets before it hold only transaction markers, or
   * records that were aborted or compacted away.
   */
  onGap(partition: number, nextOffset: number, leaderEpoch: number): void;
  /**
   * Called before the reader passes offsets whose records Kafka has removed. The records that have replaced them lie
   * below `end`, which is where the partition ended when Kafka responded.
   */
  onHoles?(partition: number, end: number): void;
  /**
   * Called when the partition lacks the requested offset. The topic may have been truncated or recreated. The reader
   * keeps trying.
   */
  onDisturbance(reason: string): void;
  /**
   * Called when the partition's next batch cannot be read. `reason` says why, and what to do. The reader keeps trying.
   */
  onUnreadable?(partition: number, reason: string): void;
  /**
   * Called when records that were read are no longer in the topic, because it was truncated or recreated, or when a
   * batch that this process wrote could not be applied. The handler must then start over with a new reader.
   */
  onLineageLost(reason: string): void;
}

export interface LogReader {
  /**
   * Starts to read partitions that were added to the topic. `from` has one item for each new partition, in partition
   * order: where to start reading, or undefined to skip that partition.
   */
  add(from: readonly (ReadFrom | undefined)[]): void;
  /** Stops reading. The handler is not called after the promise has resolved. */
  stop(): Promise<void>;
}

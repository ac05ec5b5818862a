import { mkdir, rm } from 'node:fs/promises';
import { writeMarker } from '../../kafka/protocol/control-batch.ts';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import type { Clock } from '../../runtime/clock.ts';
import { move } from '../../runtime/files.ts';
import type { Logger } from '../../runtime/logger.ts';
import { checkBatch, checkCompressedRecords, checkOwnBatch } from './batch-validation.ts';
import { type CompactionResult, compactSegments, isDirtyEnough } from './compaction.ts';
import { LogFiles } from './log-files.ts';
import type { ReadOptions, ReadResult, TimestampedOffset } from './log-reader.ts';
import type {
  ActiveProducer,
  Appended,
  AppendOptions,
  DeletedSegments,
  FlushPolicy,
  LogConfig,
  Marker,
} from './log-types.ts';
import type { ProducerStates } from './producer-state.ts';
import { type RecoveredLog, recover } from './recovery.ts';
import { expiredCount } from './retention.ts';
import type { SegmentFacts } from './segment.ts';

const flushIntervalMs = 1_000;

export interface PartitionLogOptions {
  /** The partition's own folder. It is created if it is missing. */
  readonly folder: string;
  readonly config: LogConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly flush: FlushPolicy;
  /** The current leader epoch. When the log is opened, its end offset becomes the first offset of this epoch. */
  readonly leaderEpoch: number;
  /** Whether to open the log even if records that were on the disk are now lost. */
  readonly acceptsDataLoss?: boolean;
}

/** The log forgets a producer that has not written for this long, like Kafka's `producer.id.expiration.ms`. */
const producerExpirationMs = 24 * 60 * 60 * 1000;
const noTimestamp = -1;

/**
 * The log of one partition, in Kafka's file layout. `append` writes to the system's page cache and does not wait for
 * the disk. `flushed` resolves when the flush policy is met. There is one replica, so the end of the log is also the
 * high watermark.
 */
export class PartitionLog {
  readonly #options: PartitionLogOptions;
  readonly #files: LogFiles;
  readonly #producers: ProducerStates;
  readonly #listeners = new Set<() => void>();
  #isClosed = false;
  #maintenance: Promise<unknown> = Promise.resolve();
  #cancelFlush: (() => void) | undefined;

  private constructor(options: PartitionLogOptions, recovered: RecoveredLog) {
    this.#options = options;
    this.#files = new LogFiles(options, recovered);
    this.#producers = recovered.producers;
  }

  /** Opens or creates the log, and recovers it if the broker crashed. */
  static async open(options: PartitionLogOptions): Promise<PartitionLog> {
    const { folder, clock, logger, acceptsDataLoss = false } = options;
    await mkdir(folder, { recursive: true });
    let log: PartitionLog | undefined;
    const indexIntervalBytes = (): number => (log?.config ?? options.config).indexIntervalBytes;
    const recovered = await recover({ folder, indexIntervalBytes, nowMs: clock.nowMs(), logger, acceptsDataLoss });
    log = new PartitionLog(options, recovered);
    // Start the new leader epoch at the log's end. As in Kafka, this ends the previous epoch even if nothing is ever
    // appended (KIP-101).
    log.#files.epochs.assign(options.leaderEpoch, log.#files.endOffset);
    if (log.#files.isChanged) log.#files.settleRecovered();
    return log;
  }

  get config(): LogConfig {
    return this.#files.config;
  }

  configure(config: LogConfig): void {
    this.#files.config = config;
  }

  get logStartOffset(): number {
    return this.#files.logStartOffset;
  }

  /** The offset after the last record, which is also the high watermark. */
  get endOffset(): number {
    return this.#files.endOffset;
  }

  /** The start of the oldest open transaction, or the end of the log. */
  get lastStableOffset(): number {
    return this.#files.lastStableOffset;
  }

  get sizeBytes(): number {
    return this.#files.sizeBytes;
  }

  /** Bytes appended since the log was opened. Unlike its size, this never shrinks. */
  get appendedBytes(): number {
    return this.#files.appendedBytes;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether the log accepts appends. It does not if it is closed, or if a write or flush has failed permanently. */
  get isWritable(): boolean {
    return !this.#isClosed && !this.#files.hasFailed && !this.#files.durability.hasFailed;
  }

  /** All segments except the active one, which takes the appends. The oldest comes first. */
  get closedSegments(): readonly SegmentFacts[] {
    return this.#files.segments.slice(0, -1).map(({ facts }) => facts);
  }

  /**
   * Appends one batch synchronously. Sets its offset, leader epoch and append time in place. Throws a `KafkaError` from
   * `checkBatch` or `ProducerStates.check`, or KAFKA_STORAGE_ERROR; in that case nothing was appended.
   */
  append(batch: Buffer, { leaderEpoch, origin }: AppendOptions): Appended {
    this.#requireWritable();
    const isClient = origin === 'client';
    const nowMs = this.#options.clock.nowMs();
    const header = isClient ? checkBatch(batch, this.#files.config, nowMs) : checkOwnBatch(batch, this.#files.config);
    const seen = header.producerId < 0 ? undefined : this.#producers.check(header, isClient);
    if (seen !== undefined) {
      const { baseOffset, lastOffset, timestampMs } = seen;
      const logAppendTimeMs = this.#files.config.messageTimestampType === 'LogAppendTime' ? timestampMs : noTimestamp;
      return { baseOffset, lastOffset, logAppendTimeMs, logStartOffset: this.#files.logStartOffset, isDuplicate: true };
    }
    const placed = this.#files.place(batch, header, leaderEpoch, nowMs);
    if (placed.producerId >= 0) this.#producers.add(placed, nowMs);
    this.#advance();
    return {
      baseOffset: placed.baseOffset,
      lastOffset: placed.lastOffset,
      logAppendTimeMs: placed.isLogAppendTime ? placed.maxTimestampMs : noTimestamp,
      logStartOffset: this.#files.logStartOffset,
      isDuplicate: false,
    };
  }

  /**
   * Validates the records of a compressed batch if the topic is compacted or limits how old timestamps may be. If this
   * returns a promise, await it before calling `append`. Rejects with a `KafkaError` INVALID_RECORD, INVALID_TIMESTAMP
   * or CORRUPT_MESSAGE.
   */
  checkCompressedRecords(batch: Buffer): Promise<void> | undefined {
    return checkCompressedRecords(batch, this.#files.config, this.#options.clock.nowMs());
  }

  /**
   * Appends a transaction marker and returns its offset. The marker ends the producer's open transaction in this
   * partition, if there is one. Throws a `KafkaError` INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED or
   * KAFKA_STORAGE_ERROR.
   */
  appendMarker({ leaderEpoch, ...marker }: Marker & { readonly leaderEpoch: number }): { offset: number } {
    this.#requireWritable();
    const nowMs = this.#options.clock.nowMs();
    this.#producers.checkMarker(marker);
    const batch = writeMarker(marker, nowMs);
    const { lastOffset: offset } = this.#files.place(
      batch,
      checkOwnBatch(batch, this.#files.config),
      leaderEpoch,
      nowMs,
    );
    const completed = this.#producers.addMarker({ ...marker, timestampMs: nowMs }, offset, nowMs);
    if (completed !== undefined && !marker.commit) {
      this.#files.active.noteAborted({ ...completed, lastStableOffset: this.#producers.firstOpenOffset ?? offset + 1 });
    }
    this.#advance();
    return { offset };
  }

  /**
   * Resolves when everything before `offset` is as durable as the flush policy demands. Rejects with a `KafkaError`
   * KAFKA_STORAGE_ERROR.
   */
  async flushed(offset: number): Promise<void> {
    if (this.#options.flush === 'acks-all') await this.#files.durability.upTo(offset);
  }

  /** Reads batches from `offset` on. Rejects with a `KafkaError` OFFSET_OUT_OF_RANGE or KAFKA_STORAGE_ERROR. */
  async read(offset: number, options: ReadOptions): Promise<ReadResult> {
    this.#requireOpen();
    return this.#files.reader.read(offset, options);
  }

  /** Calls `listener` after each append and when the log is closed. Returns a function that removes the listener. */
  onAdvance(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Returns the first record at or after `timestampMs`, or undefined if there is none. */
  async offsetForTime(timestampMs: number): Promise<TimestampedOffset | undefined> {
    this.#requireOpen();
    return this.#files.reader.offsetForTime(timestampMs);
  }

  /** Returns the first record with the largest timestamp, or undefined if no record has a timestamp. */
  async offsetOfMaxTimestamp(): Promise<TimestampedOffset | undefined> {
    this.#requireOpen();
    return this.#files.reader.offsetOfMaxTimestamp();
  }

  /**
   * Returns the latest leader epoch of this log that is not above `leaderEpoch`, and its end offset. Both are -1 if the
   * epoch is unknown.
   */
  endOffsetForEpoch(leaderEpoch: number): { leaderEpoch: number; endOffset: number } {
    return this.#files.epochs.endOffsetFor(leaderEpoch, this.#files.endOffset);
  }

  /** Returns the epoch of the record at this offset, or of the next record. Returns -1 if the epoch is unknown. */
  epochAt(offset: number): number {
    return this.#files.epochs.epochAt(offset);
  }

  /**
   * Moves the start of the log to `offset`, or to its end for -1. The next `retain` deletes whole segments before it.
   * Throws a `KafkaError` OFFSET_OUT_OF_RANGE, POLICY_VIOLATION or KAFKA_STORAGE_ERROR.
   */
  deleteRecordsBefore(offset: number): void {
    this.#requireWritable();
    if (!this.#files.config.cleanupPolicy.delete) {
      throw new KafkaError('POLICY_VIOLATION', 'Records can only be deleted from topics with cleanup.policy=delete.');
    }
    const startOffset = offset === -1 ? this.#files.endOffset : offset;
    if (startOffset < 0 || startOffset > this.#files.endOffset) {
      throw new KafkaError(
        'OFFSET_OUT_OF_RANGE',
        `Offset ${offset} is out of range: the log ends at ${this.#files.endOffset}.`,
      );
    }
    if (startOffset > this.#files.logStartOffset) this.#files.storing(() => this.#files.startAt(startOffset));
  }

  activeProducers(): IterableIterator<ActiveProducer> {
    return this.#producers.active();
  }

  /** Deletes the segments that exceed the retention by age or size, or that lie before the start of the log. */
  retain(nowMs: number): Promise<DeletedSegments> {
    return this.#inTurn(() => {
      this.#tidy(nowMs);
      const limits = () => ({ config: this.#files.config, logStartOffset: this.#files.logStartOffset, nowMs });
      const expired = () => expiredCount(this.#files.segments, limits());
      if (this.#files.active.bytes > 0 && expired() === this.#files.segments.length) this.#files.roll();
      return this.#files.drop(Math.min(expired(), this.#files.segments.length - 1));
    });
  }

  /** Deletes the oldest segment unless it is active. Rejects with a `KafkaError` KAFKA_STORAGE_ERROR. */
  dropOldestSegment(): Promise<DeletedSegments> {
    return this.#inTurn(async () => {
      // A closed log must not delete files, because its folder may belong to a new log by now.
      this.#requireWritable();
      return this.#files.drop(Math.min(1, this.#files.segments.length - 1));
    });
  }

  /** Whether compaction is due, because enough of the log is new or a record has waited too long (KIP-354). */
  isDirtyEnough(nowMs: number): boolean {
    const closed = this.#files.isOld(this.#files.active, nowMs)
      ? this.#files.segments
      : this.#files.segments.slice(0, -1);
    return isDirtyEnough(this.#files.segments, closed, this.#compactionLimits(nowMs), this.#files.config);
  }

  /** Removes all but the last record of each key, as far as the settings allow. */
  compact(nowMs: number): Promise<CompactionResult> {
    return this.#inTurn(async () => {
      this.#tidy(nowMs);
      const result = await compactSegments({
        folder: this.#options.folder,
        segments: () => this.#files.segments.slice(0, -1),
        aborted: () => this.#files.segments.flatMap(({ aborted }) => aborted),
        limits: this.#compactionLimits(nowMs),
        config: this.#files.config,
        producers: this.#producers,
        isStopping: () => this.#isClosed,
        replace: (old, swap) => this.#files.replace(old, swap),
        noteClean: (offset) => {
          this.#files.cleanOffset = offset;
        },
      });
      await this.#files.durability.checkpoint();
      return result;
    });
  }

  /** Forces everything to the disk. Rejects with a `KafkaError` KAFKA_STORAGE_ERROR. */
  flush(): Promise<void> {
    return this.#files.durability.upTo(this.#files.endOffset);
  }

  /** Finishes running work, saves the state that speeds up the next start, and closes the files. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    await this.#stop();
    try {
      if (this.#files.isChanged && !this.#files.hasFailed) await this.#files.durability.settle();
    } finally {
      for (const segment of this.#files.segments) segment.release();
    }
  }

  /**
   * Waits for running work and deletes the log's folder. If `aside` is given, the folder is first renamed to that path,
   * so that a crash cannot leave a half-deleted log under the partition's name.
   */
  async remove({ aside }: { readonly aside?: string } = {}): Promise<void> {
    await this.#stop();
    for (const segment of this.#files.segments) segment.release();
    const { folder } = this.#options;
    if (aside !== undefined) await move(folder, aside);
    await rm(aside ?? folder, { recursive: true, force: true });
  }

  #advance(): void {
    for (const listener of this.#listeners) listener();
    const { flush, clock, logger } = this.#options;
    if (flush === 'none' || this.#cancelFlush !== undefined) return;
    this.#cancelFlush = clock.after(flushIntervalMs, () => {
      this.#cancelFlush = undefined;
      this.flush().catch((error: unknown) => logger.error({ err: error }, 'Cannot force the log to the disk'));
    });
  }

  #compactionLimits(nowMs: number) {
    return {
      cleanOffset: this.#files.cleanOffset,
      endOffset: this.lastStableOffset,
      nowMs,
      lagMs: this.#files.config.minCompactionLagMs,
    };
  }

  #tidy(nowMs: number): void {
    this.#requireWritable();
    this.#producers.expire(nowMs - producerExpirationMs);
    this.#files.tail.check();
    if (this.#files.isOld(this.#files.active, nowMs)) this.#files.storing(() => this.#files.roll());
  }

  async #stop(): Promise<void> {
    this.#isClosed = true;
    this.#cancelFlush?.();
    this.#files.tail.clear();
    for (const listener of this.#listeners) listener();
    await this.#maintenance;
    await this.#files.durability.stop();
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#maintenance.then(work);
    this.#maintenance = done.catch(() => undefined);
    return done;
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new KafkaError('KAFKA_STORAGE_ERROR', 'The log is closed.');
  }

  #requireWritable(): void {
    this.#requireOpen();
    if (!this.isWritable) {
      throw new KafkaError('KAFKA_STORAGE_ERROR', 'An earlier write to the log failed. Restart the broker.');
    }
  }
}

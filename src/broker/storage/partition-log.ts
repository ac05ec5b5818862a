import { unlink } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import { assignAppendTime, assignOffset, type BatchHeader } from '../../kafka/protocol/record-batch.ts';
import type { Clock } from '../../runtime/clock.ts';
import { move } from '../../runtime/files.ts';
import type { Logger } from '../../runtime/logger.ts';
import { checkBatch, checkCompressedRecords, checkOwnBatch } from './batch-validation.ts';
import { type CompactionResult, compactSegments, isDirtyEnough, type Swapped } from './compaction.ts';
import { writeMarker } from './control-batch.ts';
import { leaderEpochsFile } from './file-names.ts';
import type { LeaderEpochs } from './leader-epochs.ts';
import { type ChangingLog, LogDurability } from './log-durability.ts';
import {
  LogReader,
  type ReadableLog,
  type ReadOptions,
  type ReadResult,
  type TimestampedOffset,
} from './log-reader.ts';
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
import { Segment, type SegmentFacts } from './segment.ts';
import { TailCache, tailMemory } from './tail-cache.ts';
import { replaceFile } from './whole-file.ts';

export interface PartitionLogOptions {
  /** Belongs to this partition alone; created if missing. */
  readonly folder: string;
  readonly config: LogConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly flush: FlushPolicy;
  /** The epoch of new batches. */
  readonly leaderEpoch: number;
  /** See `RecoveryOptions`. */
  readonly acceptsDataLoss?: boolean;
}

/** Kafka's `producer.id.expiration.ms`. */
const producerExpirationMs = 24 * 60 * 60 * 1000;
const noTimestamp = -1;

/**
 * The log of one partition, in Kafka's file layout. `append` writes to the system's page cache and returns at once;
 * `flushed` resolves when the flush policy is met. There is one replica, so the end of the log is also the high
 * watermark.
 */
export class PartitionLog {
  readonly #options: PartitionLogOptions;
  #config: LogConfig;
  /**
   * In order; the last one is active. The array is replaced when segments are removed, since readers may hold on to it.
   */
  #segments: Segment[];
  readonly #producers: ProducerStates;
  readonly #epochs: LeaderEpochs;
  readonly #tail = new TailCache(tailMemory);
  readonly #reader: LogReader;
  readonly #durability: LogDurability;
  readonly #listeners = new Set<() => void>();
  #closedBytes: number;
  #logStartOffset: number;
  #cleanOffset: number;
  #endOffset: number;
  #appendedBytes = 0;
  /** Whether the file of epochs is up to date. */
  #areEpochsSaved = false;
  /** Whether closing the log must write anything. */
  #isChanged: boolean;
  #isClosed = false;
  #failure: unknown;
  #maintenance: Promise<unknown> = Promise.resolve();
  #cancelFlush: (() => void) | undefined;

  private constructor(options: PartitionLogOptions, recovered: RecoveredLog) {
    this.#options = options;
    this.#config = options.config;
    this.#segments = recovered.segments;
    this.#closedBytes = closedBytesOf(recovered.segments);
    this.#producers = recovered.producers;
    this.#epochs = recovered.epochs;
    this.#logStartOffset = recovered.logStartOffset;
    this.#cleanOffset = recovered.cleanOffset;
    this.#endOffset = this.#active.nextOffset;
    this.#isChanged = this.#segments.some(({ isSynced }) => !isSynced);
    const { folder, logger } = options;
    this.#durability = new LogDurability({ folder, logger, log: this.#view(), snapshots: recovered.snapshots });
    this.#reader = new LogReader(this.#view());
  }

  /** Opens the log, also after a crash. */
  static async open(options: PartitionLogOptions): Promise<PartitionLog> {
    const { folder, clock, logger, acceptsDataLoss = false } = options;
    await mkdir(folder, { recursive: true });
    let log: PartitionLog | undefined;
    const indexIntervalBytes = (): number => (log?.config ?? options.config).indexIntervalBytes;
    const recovered = await recover({ folder, indexIntervalBytes, nowMs: clock.nowMs(), logger, acceptsDataLoss });
    log = new PartitionLog(options, recovered);
    // Kafka's leaders do the same: the previous epoch ends here, even if nothing is ever appended (KIP-101).
    log.#epochs.assign(options.leaderEpoch, log.#endOffset);
    if (log.#isChanged) log.#settleRecovered();
    return log;
  }

  get config(): LogConfig {
    return this.#config;
  }

  configure(config: LogConfig): void {
    this.#config = config;
  }

  get logStartOffset(): number {
    return this.#logStartOffset;
  }

  /** The offset after the last record, which is also the high watermark. */
  get endOffset(): number {
    return this.#endOffset;
  }

  /** The start of the oldest open transaction, or the end of the log. */
  get lastStableOffset(): number {
    return Math.max(this.#logStartOffset, this.#producers.firstOpenOffset ?? this.#endOffset);
  }

  get sizeBytes(): number {
    return this.#closedBytes + this.#active.bytes;
  }

  /** Bytes appended since the log was opened. Unlike its size, this never shrinks. */
  get appendedBytes(): number {
    return this.#appendedBytes;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** False if the log is closed or has failed for good. */
  get isWritable(): boolean {
    return !this.#isClosed && this.#failure === undefined && !this.#durability.hasFailed;
  }

  /** Closed segments, oldest first. */
  get closedSegments(): readonly SegmentFacts[] {
    return this.#segments.slice(0, -1).map(({ facts }) => facts);
  }

  /**
   * Appends one batch in this turn. Sets its offset, leader epoch and append time in place. Throws a `KafkaError` from
   * `checkBatch` or `ProducerStates.check`, or KAFKA_STORAGE_ERROR; then nothing was appended.
   */
  append(batch: Buffer, { leaderEpoch, origin }: AppendOptions): Appended {
    this.#requireWritable();
    const isClient = origin === 'client';
    const nowMs = this.#options.clock.nowMs();
    const header = isClient ? checkBatch(batch, this.#config, nowMs) : checkOwnBatch(batch, this.#config);
    const seen = header.producerId < 0 ? undefined : this.#producers.check(header, isClient);
    if (seen !== undefined) {
      const { baseOffset, lastOffset, timestampMs } = seen;
      const logAppendTimeMs = this.#config.messageTimestampType === 'LogAppendTime' ? timestampMs : noTimestamp;
      return { baseOffset, lastOffset, logAppendTimeMs, logStartOffset: this.#logStartOffset, isDuplicate: true };
    }
    const placed = this.#place(batch, header, leaderEpoch, nowMs);
    if (placed.producerId >= 0) this.#producers.add(placed, nowMs);
    this.#advance();
    return {
      baseOffset: placed.baseOffset,
      lastOffset: placed.lastOffset,
      logAppendTimeMs: placed.isLogAppendTime ? placed.maxTimestampMs : noTimestamp,
      logStartOffset: this.#logStartOffset,
      isDuplicate: false,
    };
  }

  /**
   * Checks compressed records where the topic has rules for them. If the result is not undefined, await it before
   * `append`. Rejects with a `KafkaError` INVALID_RECORD, INVALID_TIMESTAMP or CORRUPT_MESSAGE.
   */
  checkCompressedRecords(batch: Buffer): Promise<void> | undefined {
    return checkCompressedRecords(batch, this.#config, this.#options.clock.nowMs());
  }

  /**
   * Ends a producer's open transaction, if it has one in this partition. Throws a `KafkaError` INVALID_PRODUCER_EPOCH,
   * TRANSACTION_COORDINATOR_FENCED or KAFKA_STORAGE_ERROR.
   */
  appendMarker({ leaderEpoch, ...marker }: Marker & { readonly leaderEpoch: number }): { offset: number } {
    this.#requireWritable();
    const nowMs = this.#options.clock.nowMs();
    this.#producers.checkMarker(marker);
    const batch = writeMarker(marker, nowMs);
    const { lastOffset: offset } = this.#place(batch, checkOwnBatch(batch, this.#config), leaderEpoch, nowMs);
    const completed = this.#producers.addMarker({ ...marker, timestampMs: nowMs }, offset, nowMs);
    if (completed !== undefined && !marker.commit) {
      this.#active.noteAborted({ ...completed, lastStableOffset: this.#producers.firstOpenOffset ?? offset + 1 });
    }
    this.#advance();
    return { offset };
  }

  /**
   * Resolves when everything before `offset` is as durable as the flush policy demands. Rejects with a `KafkaError`
   * KAFKA_STORAGE_ERROR.
   */
  async flushed(offset: number): Promise<void> {
    if (this.#options.flush === 'acks-all') await this.#durability.upTo(offset);
  }

  /** Rejects with a `KafkaError` OFFSET_OUT_OF_RANGE or KAFKA_STORAGE_ERROR. */
  async read(offset: number, options: ReadOptions): Promise<ReadResult> {
    this.#requireOpen();
    return this.#reader.read(offset, options);
  }

  /** Calls `listener` after each append and when the log is closed. Returns a function that stops that. */
  onAdvance(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The first record at or after `timestampMs`; undefined: there is none. */
  async offsetForTime(timestampMs: number): Promise<TimestampedOffset | undefined> {
    this.#requireOpen();
    return this.#reader.offsetForTime(timestampMs);
  }

  /** The first record with the largest timestamp; undefined: no record has a timestamp. */
  async offsetOfMaxTimestamp(): Promise<TimestampedOffset | undefined> {
    this.#requireOpen();
    return this.#reader.offsetOfMaxTimestamp();
  }

  /** The largest epoch up to `leaderEpoch`, and where it ends; -1 and -1: unknown. */
  endOffsetForEpoch(leaderEpoch: number): { leaderEpoch: number; endOffset: number } {
    return this.#epochs.endOffsetFor(leaderEpoch, this.#endOffset);
  }

  /** The epoch of the record at this offset, or of the next one; -1: unknown. */
  epochAt(offset: number): number {
    return this.#epochs.epochAt(offset);
  }

  /**
   * Moves the start of the log to `offset`, or to its end for -1. The next `retain` deletes whole segments before it.
   * Throws a `KafkaError` OFFSET_OUT_OF_RANGE, POLICY_VIOLATION or KAFKA_STORAGE_ERROR.
   */
  deleteRecordsBefore(offset: number): void {
    this.#requireWritable();
    if (!this.#config.cleanupPolicy.delete) {
      throw new KafkaError('POLICY_VIOLATION', 'Records can only be deleted from topics with cleanup.policy=delete.');
    }
    const startOffset = offset === -1 ? this.#endOffset : offset;
    if (startOffset < 0 || startOffset > this.#endOffset) {
      throw new KafkaError(
        'OFFSET_OUT_OF_RANGE',
        `Offset ${offset} is out of range: the log ends at ${this.#endOffset}.`,
      );
    }
    if (startOffset > this.#logStartOffset) this.#storing(() => this.#startAt(startOffset));
  }

  activeProducers(): IterableIterator<ActiveProducer> {
    return this.#producers.active();
  }

  /** Deletes old segments by age, size and start of the log. */
  retain(nowMs: number): Promise<DeletedSegments> {
    return this.#inTurn(() => {
      this.#tidy(nowMs);
      const limits = () => ({ config: this.#config, logStartOffset: this.#logStartOffset, nowMs });
      const expired = () => expiredCount(this.#segments, limits());
      if (this.#active.bytes > 0 && expired() === this.#segments.length) this.#roll();
      return this.#drop(Math.min(expired(), this.#segments.length - 1));
    });
  }

  /** Deletes the oldest segment unless it is active. Rejects with a `KafkaError` KAFKA_STORAGE_ERROR. */
  dropOldestSegment(): Promise<DeletedSegments> {
    return this.#inTurn(async () => {
      // After closing, the folder may belong to another log.
      this.#requireWritable();
      return this.#drop(Math.min(1, this.#segments.length - 1));
    });
  }

  /** Whether enough of the log is new, or something has waited too long (KIP-354). */
  isDirtyEnough(nowMs: number): boolean {
    const closed = this.#isOld(this.#active, nowMs) ? this.#segments : this.#segments.slice(0, -1);
    return isDirtyEnough(this.#segments, closed, this.#compactionLimits(nowMs), this.#config);
  }

  /** Removes all but the last record of each key, as far as the settings allow. */
  compact(nowMs: number): Promise<CompactionResult> {
    return this.#inTurn(async () => {
      this.#tidy(nowMs);
      const result = await compactSegments({
        folder: this.#options.folder,
        segments: () => this.#segments.slice(0, -1),
        aborted: () => this.#segments.flatMap(({ aborted }) => aborted),
        limits: this.#compactionLimits(nowMs),
        config: this.#config,
        producers: this.#producers,
        isStopping: () => this.#isClosed,
        replace: (old, swap) => this.#replace(old, swap),
        noteClean: (offset) => {
          this.#cleanOffset = offset;
        },
      });
      await this.#durability.checkpoint();
      return result;
    });
  }

  /** Forces everything to the disk. Rejects with a `KafkaError` KAFKA_STORAGE_ERROR. */
  flush(): Promise<void> {
    return this.#durability.upTo(this.#endOffset);
  }

  /** Finishes running work and saves what shortens the next start. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    await this.#stop();
    try {
      if (this.#isChanged && this.#failure === undefined) await this.#durability.settle();
    } finally {
      for (const segment of this.#segments) segment.release();
    }
  }

  /**
   * Finishes running work and deletes the folder. With `aside` the folder is renamed first, so that a crash halfway
   * does not leave what looks like a log.
   */
  async remove({ aside }: { readonly aside?: string } = {}): Promise<void> {
    await this.#stop();
    for (const segment of this.#segments) segment.release();
    const { folder } = this.#options;
    if (aside !== undefined) await move(folder, aside);
    await rm(aside ?? folder, { recursive: true, force: true });
  }

  get #active(): Segment {
    return this.#segments.at(-1)!;
  }

  /** The current state of the log, for its parts. */
  #view(): ReadableLog & ChangingLog {
    const log = this;
    return {
      get segments() {
        return log.#segments;
      },
      get logStartOffset() {
        return log.#logStartOffset;
      },
      get cleanOffset() {
        return log.#cleanOffset;
      },
      get endOffset() {
        return log.#endOffset;
      },
      get lastStableOffset() {
        return log.lastStableOffset;
      },
      producers: this.#producers,
      tail: this.#tail,
    };
  }

  /** Writes a batch at the end. Throws a `KafkaError` KAFKA_STORAGE_ERROR; then nothing has changed. */
  #place(batch: Buffer, header: BatchHeader, leaderEpoch: number, nowMs: number): BatchHeader {
    const baseOffset = this.#endOffset;
    const lastOffset = baseOffset + (header.lastOffset - header.baseOffset);
    const isLogAppendTime = this.#config.messageTimestampType === 'LogAppendTime';
    const maxTimestampMs = isLogAppendTime ? nowMs : header.maxTimestampMs;
    assignOffset(batch, 0, baseOffset, leaderEpoch);
    if (isLogAppendTime) assignAppendTime(batch, 0, header.bytes, nowMs);
    const placed = { ...header, baseOffset, lastOffset, leaderEpoch, maxTimestampMs, isLogAppendTime };
    this.#storing(() => {
      const active = this.#active;
      const isFull = active.bytes + header.bytes > this.#config.segmentBytes || !active.canHold(lastOffset);
      if (active.bytes > 0 && (isFull || this.#isOld(active, nowMs))) this.#roll();
      if (this.#epochs.assign(leaderEpoch, baseOffset)) this.#areEpochsSaved = false;
      if (!this.#areEpochsSaved) this.#writeEpochs();
      this.#writeOrUndo(batch);
    });
    this.#active.note(placed, nowMs);
    this.#endOffset = lastOffset + 1;
    this.#appendedBytes += header.bytes;
    this.#isChanged = true;
    this.#tail.append(batch, baseOffset, lastOffset);
    return placed;
  }

  #writeOrUndo(batch: Buffer): void {
    const active = this.#active;
    try {
      active.write(batch);
    } catch (error) {
      try {
        active.undo();
      } catch (second) {
        // The end of the file is unknown now, so nothing more can be appended.
        this.#failure = second;
      }
      throw error;
    }
  }

  /** Turns any error of `work` into a `KafkaError` KAFKA_STORAGE_ERROR. */
  #storing(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.logger.error({ err: error, folder: this.#options.folder }, 'Cannot write to the log');
      throw new KafkaError('KAFKA_STORAGE_ERROR', 'Cannot write to the log.', { cause: error });
    }
  }

  #advance(): void {
    for (const listener of this.#listeners) listener();
    const { flush, clock, logger } = this.#options;
    if (typeof flush !== 'object' || this.#cancelFlush !== undefined) return;
    this.#cancelFlush = clock.after(flush.intervalMs, () => {
      this.#cancelFlush = undefined;
      this.flush().catch((error: unknown) => logger.error({ err: error }, 'Cannot force the log to the disk'));
    });
  }

  #isOld(segment: Segment, nowMs: number): boolean {
    const { cleanupPolicy, segmentMs, maxCompactionLagMs } = this.#config;
    const ageMaxMs = cleanupPolicy.compact ? Math.min(segmentMs, maxCompactionLagMs) : segmentMs;
    return segment.bytes > 0 && nowMs - segment.firstAppendMs >= ageMaxMs;
  }

  /** Starts a new segment. If it throws, nothing has changed. */
  #roll(): void {
    const old = this.#active;
    const next = new Segment(this.#options.folder, this.#endOffset, () => this.#config.indexIntervalBytes);
    this.#durability.writeSnapshot();
    next.create();
    this.#writeIndexes(old);
    this.#segments.push(next);
    this.#closedBytes += old.bytes;
    this.#durability.noteNames();
    this.#isChanged = true;
    this.#reader.noteClosed(old);
    void this.#durability.checkpoint();
  }

  #writeEpochs(): void {
    replaceFile(join(this.#options.folder, leaderEpochsFile), this.#epochs.text());
    this.#areEpochsSaved = true;
  }

  #writeIndexes(segment: Segment): void {
    try {
      segment.writeIndexes();
    } catch (error) {
      // The index is rebuilt when it is needed.
      const { baseOffset } = segment;
      this.#options.logger.warn({ err: error, baseOffset }, 'Cannot write the index of a segment');
    }
  }

  #compactionLimits(nowMs: number) {
    return {
      cleanOffset: this.#cleanOffset,
      endOffset: this.lastStableOffset,
      nowMs,
      lagMs: this.#config.minCompactionLagMs,
    };
  }

  #tidy(nowMs: number): void {
    this.#requireWritable();
    this.#producers.expire(nowMs - producerExpirationMs);
    this.#tail.check();
    if (this.#isOld(this.#active, nowMs)) this.#storing(() => this.#roll());
  }

  #startAt(offset: number): void {
    this.#logStartOffset = offset;
    this.#isChanged = true;
    this.#epochs.cutBefore(offset);
    this.#areEpochsSaved = false;
    this.#writeEpochs();
    this.#durability.saveNow();
  }

  async #drop(count: number): Promise<DeletedSegments> {
    const old = this.#segments.slice(0, count);
    const first = this.#segments[count]!;
    if (count === 0) return { segments: 0, bytes: 0 };
    this.#storing(() => {
      this.#startAt(Math.max(this.#logStartOffset, first.baseOffset));
      this.#setSegments(this.#segments.slice(count));
      this.#unlink(old.flatMap((segment) => segment.retire()));
      this.#durability.noteNames();
    });
    await this.#durability.checkpoint();
    return { segments: count, bytes: old.reduce((sum, { bytes }) => sum + bytes, 0) };
  }

  #replace(old: readonly Segment[], swap: () => Swapped): void {
    this.#storing(() => {
      // A new file may have the name and size of an old one, so the old ones must leave the manifest first.
      this.#durability.saveNow(old);
      const { segments, left } = this.#swapOrFail(swap);
      this.#setSegments(this.#segments.toSpliced(this.#segments.indexOf(old[0]!), old.length, ...segments));
      this.#durability.noteNames();
      this.#isChanged = true;
      // The tail may contain removed records, such as aborted ones that no index lists any more.
      this.#tail.clear();
      for (const segment of segments) this.#writeIndexes(segment);
      this.#unlink(left);
    });
  }

  #setSegments(segments: Segment[]): void {
    this.#segments = segments;
    this.#closedBytes = closedBytesOf(segments);
  }

  #swapOrFail(swap: () => Swapped): Swapped {
    try {
      return swap();
    } catch (error) {
      // Some files may have been renamed; the next start completes or undoes that.
      this.#failure = error;
      throw error;
    }
  }

  #unlink(paths: readonly string[]): void {
    for (const path of paths) {
      unlink(path, (error) => {
        if (error !== null && error.code !== 'ENOENT') {
          this.#options.logger.warn({ err: error, path }, 'Cannot delete an old segment; the next start will');
        }
      });
    }
  }

  /** Saves what a start found by scanning, so that the next one need not scan again. */
  #settleRecovered(): void {
    this.#storing(() => {
      this.#writeEpochs();
      for (const segment of this.#segments.slice(0, -1)) {
        segment.writeIndexes();
        this.#reader.noteClosed(segment);
      }
    });
    void this.#durability.checkpoint();
  }

  async #stop(): Promise<void> {
    this.#isClosed = true;
    this.#cancelFlush?.();
    this.#tail.clear();
    for (const listener of this.#listeners) listener();
    await this.#maintenance;
    await this.#durability.stop();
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

const closedBytesOf = (segments: readonly Segment[]): number =>
  segments.slice(0, -1).reduce((sum, { bytes }) => sum + bytes, 0);

import { unlink } from 'node:fs';
import { join } from 'node:path';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import { assignAppendTime, assignOffset, type BatchHeader } from '../../kafka/protocol/record-batch.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Swapped } from './compaction.ts';
import { leaderEpochsFile } from './file-names.ts';
import type { LeaderEpochs } from './leader-epochs.ts';
import { type ChangingLog, LogDurability } from './log-durability.ts';
import { LogReader, type ReadableLog } from './log-reader.ts';
import type { DeletedSegments, LogConfig } from './log-types.ts';
import type { ProducerStates } from './producer-state.ts';
import type { RecoveredLog } from './recovery.ts';
import { Segment } from './segment.ts';
import { TailCache, tailMemory } from './tail-cache.ts';
import { replaceFile } from './whole-file.ts';

interface LogFilesOptions {
  readonly folder: string;
  readonly config: LogConfig;
  readonly logger: Logger;
}

/**
 * The files of one partition's log, and the offsets that they span. `PartitionLog` decides what is written and deleted,
 * and when.
 */
export class LogFiles implements ReadableLog, ChangingLog {
  config: LogConfig;
  /**
   * The segments in order. The last one is active. Removing segments replaces the array, since readers may still use
   * the old one.
   */
  segments: Segment[];
  logStartOffset: number;
  cleanOffset: number;
  endOffset: number;
  appendedBytes = 0;
  /**
   * Whether closing the log must save its state. That is so after any change, and also if recovery had to scan segments
   * when the log was opened.
   */
  isChanged: boolean;
  /** Whether a write has left the files in a state that only the next start can repair. */
  hasFailed = false;
  readonly producers: ProducerStates;
  readonly epochs: LeaderEpochs;
  readonly tail = new TailCache(tailMemory);
  readonly reader: LogReader;
  readonly durability: LogDurability;
  readonly #options: LogFilesOptions;
  #closedBytes: number;
  /** Whether the file of epochs is up to date. */
  #areEpochsSaved = false;

  constructor(options: LogFilesOptions, recovered: RecoveredLog) {
    this.#options = options;
    this.config = options.config;
    this.segments = recovered.segments;
    this.#closedBytes = closedBytesOf(recovered.segments);
    this.producers = recovered.producers;
    this.epochs = recovered.epochs;
    this.logStartOffset = recovered.logStartOffset;
    this.cleanOffset = recovered.cleanOffset;
    this.endOffset = this.active.nextOffset;
    this.isChanged = this.segments.some(({ isSynced }) => !isSynced);
    const { folder, logger } = options;
    this.durability = new LogDurability({ folder, logger, log: this, snapshots: recovered.snapshots });
    this.reader = new LogReader(this);
  }

  get lastStableOffset(): number {
    return Math.max(this.logStartOffset, this.producers.firstOpenOffset ?? this.endOffset);
  }

  get sizeBytes(): number {
    return this.#closedBytes + this.active.bytes;
  }

  get active(): Segment {
    return this.segments.at(-1)!;
  }

  /**
   * Gives a batch its offsets, appends it to the log, and returns its updated header. Throws a `KafkaError`
   * KAFKA_STORAGE_ERROR if nothing was appended.
   */
  place(batch: Buffer, header: BatchHeader, leaderEpoch: number, nowMs: number): BatchHeader {
    const baseOffset = this.endOffset;
    const lastOffset = baseOffset + (header.lastOffset - header.baseOffset);
    const isLogAppendTime = this.config.messageTimestampType === 'LogAppendTime';
    const maxTimestampMs = isLogAppendTime ? nowMs : header.maxTimestampMs;
    assignOffset(batch, 0, baseOffset, leaderEpoch);
    if (isLogAppendTime) assignAppendTime(batch, 0, header.bytes, nowMs);
    const placed = { ...header, baseOffset, lastOffset, leaderEpoch, maxTimestampMs, isLogAppendTime };
    this.storing(() => {
      const active = this.active;
      const isFull = active.bytes + header.bytes > this.config.segmentBytes || !active.canHold(lastOffset);
      if (active.bytes > 0 && (isFull || this.isOld(active, nowMs))) this.roll();
      if (this.epochs.assign(leaderEpoch, baseOffset)) this.#areEpochsSaved = false;
      if (!this.#areEpochsSaved) this.#writeEpochs();
      this.#writeOrUndo(batch);
    });
    this.active.note(placed, nowMs);
    this.endOffset = lastOffset + 1;
    this.appendedBytes += header.bytes;
    this.isChanged = true;
    this.tail.append(batch, baseOffset, lastOffset);
    return placed;
  }

  /** Runs `work`. If it throws, logs the error and throws a `KafkaError` KAFKA_STORAGE_ERROR instead. */
  storing(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.logger.error({ err: error, folder: this.#options.folder }, 'Cannot write to the log');
      throw new KafkaError('KAFKA_STORAGE_ERROR', 'Cannot write to the log.', { cause: error });
    }
  }

  isOld(segment: Segment, nowMs: number): boolean {
    const { cleanupPolicy, segmentMs, maxCompactionLagMs } = this.config;
    const ageMaxMs = cleanupPolicy.compact ? Math.min(segmentMs, maxCompactionLagMs) : segmentMs;
    return segment.bytes > 0 && nowMs - segment.firstAppendMs >= ageMaxMs;
  }

  /** Starts a new segment. If it throws, nothing has changed. */
  roll(): void {
    const old = this.active;
    const next = new Segment(this.#options.folder, this.endOffset, () => this.config.indexIntervalBytes);
    this.durability.writeSnapshot();
    next.create();
    this.#writeIndexes(old);
    this.segments.push(next);
    this.#closedBytes += old.bytes;
    this.durability.noteNames();
    this.isChanged = true;
    this.reader.noteClosed(old);
    void this.durability.checkpoint();
  }

  startAt(offset: number): void {
    this.logStartOffset = offset;
    this.isChanged = true;
    this.epochs.cutBefore(offset);
    this.#areEpochsSaved = false;
    this.#writeEpochs();
    this.durability.saveNow();
  }

  async drop(count: number): Promise<DeletedSegments> {
    const old = this.segments.slice(0, count);
    const first = this.segments[count]!;
    if (count === 0) return { segments: 0, bytes: 0 };
    this.storing(() => {
      this.startAt(Math.max(this.logStartOffset, first.baseOffset));
      this.#setSegments(this.segments.slice(count));
      this.#unlink(old.flatMap((segment) => segment.retire()));
      this.durability.noteNames();
    });
    await this.durability.checkpoint();
    return { segments: count, bytes: old.reduce((sum, { bytes }) => sum + bytes, 0) };
  }

  replace(old: readonly Segment[], swap: () => Swapped): void {
    this.storing(() => {
      // Remove the old segments from the manifest first. After a crash, recovery could otherwise trust an old entry for
      // a new file with the same name and size.
      this.durability.saveNow(old);
      const { segments, left } = this.#swapOrFail(swap);
      this.#setSegments(this.segments.toSpliced(this.segments.indexOf(old[0]!), old.length, ...segments));
      this.durability.noteNames();
      this.isChanged = true;
      // Clear the cache of the log's newest batches, because it may hold records that compaction has removed. Some may
      // belong to an aborted transaction that the new segments no longer list as aborted, so readers would take those
      // records for committed.
      this.tail.clear();
      for (const segment of segments) this.#writeIndexes(segment);
      this.#unlink(left);
    });
  }

  /** Saves what recovery found by scanning the log, so that the next start need not scan it again. */
  settleRecovered(): void {
    this.storing(() => {
      this.#writeEpochs();
      for (const segment of this.segments.slice(0, -1)) {
        segment.writeIndexes();
        this.reader.noteClosed(segment);
      }
    });
    void this.durability.checkpoint();
  }

  #writeOrUndo(batch: Buffer): void {
    const active = this.active;
    try {
      active.write(batch);
    } catch (error) {
      try {
        active.undo();
      } catch {
        // The partly written batch could not be removed from the file, so the log must refuse all further appends.
        this.hasFailed = true;
      }
      throw error;
    }
  }

  #writeEpochs(): void {
    replaceFile(join(this.#options.folder, leaderEpochsFile), this.epochs.text());
    this.#areEpochsSaved = true;
  }

  #writeIndexes(segment: Segment): void {
    try {
      segment.writeIndexes();
    } catch (error) {
      // The segment's index files could not be written. Only log a warning, because a missing index is rebuilt when it
      // is needed.
      const { baseOffset } = segment;
      this.#options.logger.warn({ err: error, baseOffset }, 'Cannot write the index of a segment');
    }
  }

  #setSegments(segments: Segment[]): void {
    this.segments = segments;
    this.#closedBytes = closedBytesOf(segments);
  }

  #swapOrFail(swap: () => Swapped): Swapped {
    try {
      return swap();
    } catch (error) {
      // Only some of the segment files may have been renamed, so refuse further writes. The next start completes or
      // undoes the renaming.
      this.hasFailed = true;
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
}

const closedBytesOf = (segments: readonly Segment[]): number =>
  segments.slice(0, -1).reduce((sum, { bytes }) => sum + bytes, 0);

import {
  closeSync,
  existsSync,
  fdatasync,
  ftruncateSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { BatchHeader } from '../../kafka/protocol/record-batch.ts';
import { crc32c } from '../../runtime/crc32c.ts';
import { moveSync } from '../../runtime/files.ts';
import { type AbortedTransaction, readAborted, writeAborted } from './aborted-transactions.ts';
import { scanBatches } from './batch-scan.ts';
import {
  deletedSuffix,
  indexSuffixes,
  logSuffix,
  offsetFileName,
  offsetIndexSuffix,
  timeIndexSuffix,
  transactionIndexSuffix,
} from './file-names.ts';
import { readHandles, writeHandles } from './read-handles.ts';
import { SegmentIndex } from './segment-index.ts';

const syncData = promisify(fdatasync);
/** The checksum of an empty transaction index, which has no file. */
const noTransactions = crc32c(Buffer.alloc(0));
const relativeOffsetMax = 0x7fff_ffff;

/** Facts about a segment that the manifest saves, so that a start need not read the file. */
export interface SegmentFacts {
  readonly baseOffset: number;
  readonly bytes: number;
  /** The offset after the last batch. */
  readonly nextOffset: number;
  /** The largest record timestamp in the segment, or -1 if no batch has one. */
  readonly maxTimestampMs: number;
  /** The last offset of the batch with `maxTimestampMs`. */
  readonly maxTimestampOffset: number;
  /** The timestamp of the first batch that has one. */
  readonly firstTimestampMs: number;
  /** The times of the first and last append, by the clock of this machine. */
  readonly firstAppendMs: number;
  readonly lastAppendMs: number;
}

/** Checksums of the index files. An index that does not match is rebuilt. */
export interface IndexChecksums {
  readonly offsets: number;
  readonly times: number;
  readonly transactions: number;
}

/** A part of the log: a file of batches and its indexes. */
export class Segment implements SegmentFacts {
  readonly baseOffset: number;
  // The following fields are public for reading. Only the methods of this class may change them.
  bytes = 0;
  nextOffset: number;
  maxTimestampMs = -1;
  maxTimestampOffset: number;
  firstTimestampMs = -1;
  firstAppendMs = -1;
  lastAppendMs = -1;
  readonly #folder: string;
  readonly #indexIntervalBytes: () => number;
  #aborted: AbortedTransaction[] = [];
  #index: SegmentIndex | undefined;
  #bytesSinceIndex = 0;
  #checksums: IndexChecksums | undefined;
  #writeFd: number | undefined;
  #isSyncing = false;
  #syncedBytes = 0;
  #closesAfterSync = false;
  #isGone = false;
  #suffix: string;

  /**
   * Creates an empty segment in memory. `suffix` is appended to the file's name after `.log`, and marks the output of a
   * compaction.
   */
  constructor(folder: string, baseOffset: number, indexIntervalBytes: () => number, suffix = '') {
    this.#folder = folder;
    this.baseOffset = baseOffset;
    this.#indexIntervalBytes = indexIntervalBytes;
    this.nextOffset = baseOffset;
    this.maxTimestampOffset = baseOffset;
    this.#index = new SegmentIndex(baseOffset);
    this.#suffix = suffix;
  }

  /**
   * Creates a segment from the facts in the manifest, without a scan. Returns undefined if its transaction index is
   * damaged, since only a scan can rebuild that.
   */
  static trusted(
    folder: string,
    facts: SegmentFacts,
    checksums: IndexChecksums,
    indexIntervalBytes: () => number,
  ): Segment | undefined {
    const segment = new Segment(folder, facts.baseOffset, indexIntervalBytes);
    if (checksums.transactions !== noTransactions) {
      const path = segment.#path(transactionIndexSuffix);
      const transactions = existsSync(path) ? readFileSync(path) : Buffer.alloc(0);
      if (crc32c(transactions) !== checksums.transactions) return undefined;
      segment.#aborted = readAborted(transactions);
    }
    Object.assign(segment, factsOf(facts));
    segment.#syncedBytes = facts.bytes;
    segment.#index = undefined;
    segment.#checksums = checksums;
    return segment;
  }

  get logPath(): string {
    return this.#path(`${logSuffix}${this.#suffix}`);
  }

  get aborted(): readonly AbortedTransaction[] {
    return this.#aborted;
  }

  /** Whether the segment was deleted, replaced, or closed with its log. */
  get isGone(): boolean {
    return this.#isGone;
  }

  /** Whether the whole segment has been forced to the disk. */
  get isSynced(): boolean {
    return this.#syncedBytes === this.bytes;
  }

  get facts(): SegmentFacts {
    return factsOf(this);
  }

  /** The checksums of the index files, or undefined if the segment has changed since those were written. */
  get checksums(): IndexChecksums | undefined {
    return this.#checksums;
  }

  /** Whether this offset fits into the indexes, which store 32-bit differences from the base offset. */
  canHold(lastOffset: number): boolean {
    return lastOffset - this.baseOffset <= relativeOffsetMax;
  }

  /** Creates the file. Throws if it exists. */
  create(): void {
    this.#writeFd = openSync(this.logPath, 'wx');
    writeHandles.use(this);
  }

  /**
   * Writes a batch to the file at the segment's end. Afterwards, call `note` to make the batch part of the segment, or
   * `undo` if this throws.
   */
  write(batch: Buffer): void {
    const fd = this.#openWriting();
    let written = 0;
    while (written < batch.length) {
      written += writeSync(fd, batch, written, batch.length - written, this.bytes + written);
    }
  }

  /** Truncates the file to remove the bytes that a failed `write` has left. */
  undo(): void {
    if (this.#writeFd !== undefined) ftruncateSync(this.#writeFd, this.bytes);
  }

  /**
   * Registers a batch that is in the file as the segment's next one: updates the size, offsets, times and index. The
   * index must be in memory.
   */
  note(header: BatchHeader, nowMs: number): void {
    const index = this.#index!;
    const position = this.bytes;
    if (header.maxTimestampMs > this.maxTimestampMs) {
      this.maxTimestampMs = header.maxTimestampMs;
      this.maxTimestampOffset = header.lastOffset;
    }
    if (this.firstTimestampMs < 0) this.firstTimestampMs = header.maxTimestampMs;
    if (this.firstAppendMs < 0) this.firstAppendMs = nowMs;
    this.lastAppendMs = nowMs;
    if (this.#bytesSinceIndex > this.#indexIntervalBytes()) {
      index.addOffset(header.lastOffset, position);
      index.addTime(this.maxTimestampMs, this.maxTimestampOffset);
      this.#bytesSinceIndex = 0;
    }
    this.bytes = position + header.bytes;
    this.#bytesSinceIndex += header.bytes;
    this.nextOffset = header.lastOffset + 1;
    this.#checksums = undefined;
  }

  noteAborted(transaction: AbortedTransaction): void {
    this.#aborted.push(transaction);
    this.#checksums = undefined;
  }

  /**
   * Sets the times of the first and last append. Compaction uses this to carry over the times of the segments that it
   * replaces.
   */
  noteTimes(firstAppendMs: number, lastAppendMs: number): void {
    this.firstAppendMs = firstAppendMs;
    this.lastAppendMs = lastAppendMs;
  }

  /** The index, or undefined if it is not in memory. */
  get loadedIndex(): SegmentIndex | undefined {
    return this.#index;
  }

  /** Reads the index files, or rebuilds the index if they are damaged. */
  async loadIndex(): Promise<SegmentIndex> {
    if (this.#index !== undefined) return this.#index;
    const index = (await this.#readIndex()) ?? (await this.#rebuildIndex());
    this.#index ??= index;
    return this.#index;
  }

  forgetIndex(): void {
    if (this.#checksums !== undefined) this.#index = undefined;
  }

  writeIndexes(): void {
    if (this.#checksums !== undefined || this.#index === undefined) return;
    this.#index.addTime(this.maxTimestampMs, this.maxTimestampOffset);
    const { offsetsFile, timesFile } = this.#index;
    const transactions = writeAborted(this.#aborted);
    writeFileSync(this.#path(offsetIndexSuffix), offsetsFile);
    writeFileSync(this.#path(timeIndexSuffix), timesFile);
    const transactionsPath = this.#path(transactionIndexSuffix);
    if (transactions.length > 0) writeFileSync(transactionsPath, transactions);
    else rmSync(transactionsPath, { force: true });
    this.#checksums = {
      offsets: crc32c(offsetsFile),
      times: crc32c(timesFile),
      transactions: crc32c(transactions),
    };
  }

  /** Forces everything written so far to the disk. */
  async sync(): Promise<void> {
    const bytes = this.bytes;
    if (this.#syncedBytes === bytes || this.#isGone) return;
    const fd = this.#openWriting();
    this.#isSyncing = true;
    try {
      await syncData(fd);
      this.#syncedBytes = bytes;
    } finally {
      this.#isSyncing = false;
      if (this.#closesAfterSync) this.#closeWriting();
    }
  }

  /** Closes the file for writing; another write opens it again. */
  closeWriting(): void {
    if (this.#isSyncing) this.#closesAfterSync = true;
    else this.#closeWriting();
  }

  /**
   * Cuts off any bytes in the file after the segment's last valid batch, which is the last one that was passed to
   * `note`.
   */
  truncateToNoted(): void {
    ftruncateSync(this.#openWriting(), this.bytes);
  }

  rename(suffix: string): void {
    moveSync(this.logPath, this.#path(`${logSuffix}${suffix}`));
    this.#suffix = suffix;
  }

  /**
   * Prepares the segment for deletion: renames its file and removes its indexes. Running reads can finish. Returns the
   * paths to delete.
   */
  retire(): string[] {
    this.rename(deletedSuffix);
    for (const suffix of indexSuffixes) rmSync(this.#path(suffix), { force: true });
    this.release();
    return [this.logPath];
  }

  /** Closes the segment's files and marks the segment as gone. */
  release(): void {
    this.#isGone = true;
    this.#index = undefined;
    this.closeWriting();
    readHandles.drop(this);
  }

  #path(suffix: string): string {
    return join(this.#folder, offsetFileName(this.baseOffset, suffix));
  }

  #openWriting(): number {
    this.#writeFd ??= openSync(this.logPath, 'r+');
    writeHandles.use(this);
    return this.#writeFd;
  }

  #closeWriting(): void {
    this.#closesAfterSync = false;
    writeHandles.drop(this);
    if (this.#writeFd !== undefined) closeSync(this.#writeFd);
    this.#writeFd = undefined;
  }

  async #readIndex(): Promise<SegmentIndex | undefined> {
    if (this.#checksums === undefined) return undefined;
    try {
      const [offsets, times] = await Promise.all([
        readFile(this.#path(offsetIndexSuffix)),
        readFile(this.#path(timeIndexSuffix)),
      ]);
      const areRight = crc32c(offsets) === this.#checksums?.offsets && crc32c(times) === this.#checksums.times;
      return areRight ? new SegmentIndex(this.baseOffset, offsets, times) : undefined;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }

  async #rebuildIndex(): Promise<SegmentIndex> {
    const again = new Segment(this.#folder, this.baseOffset, this.#indexIntervalBytes, this.#suffix);
    const handle = readHandles.acquire(this);
    try {
      await scanBatches(handle.fd, { fromPosition: 0, toPosition: this.bytes, checksCrc: false }, ({ header }) =>
        again.note(header, 0),
      );
    } finally {
      handle.release();
    }
    this.#checksums = undefined;
    this.#bytesSinceIndex = again.#bytesSinceIndex;
    return again.#index!;
  }
}

function factsOf(segment: SegmentFacts): SegmentFacts {
  const { baseOffset, bytes, nextOffset, maxTimestampMs, maxTimestampOffset } = segment;
  const { firstTimestampMs, firstAppendMs, lastAppendMs } = segment;
  return {
    baseOffset,
    bytes,
    nextOffset,
    maxTimestampMs,
    maxTimestampOffset,
    firstTimestampMs,
    firstAppendMs,
    lastAppendMs,
  };
}

import { readSync } from 'node:fs';
import { CodecError } from '../../kafka/protocol/codecs.ts';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import { announcedBytes, batchHeaderBytes, recordBytes, walkRecords } from '../../kafka/protocol/record-batch.ts';
import { WireError } from '../../kafka/protocol/wire.ts';
import { abortedWithin } from './aborted-transactions.ts';
import { readFromFile, type ScannedBatch, scanBatches } from './batch-scan.ts';
import { baseOffsetAt, DamagedSegmentError, soundLastOffset } from './damage.ts';
import { readHandles } from './read-handles.ts';
import type { Segment } from './segment.ts';
import type { SegmentIndex } from './segment-index.ts';
import type { TailCache } from './tail-cache.ts';

export interface ReadOptions {
  readonly maxBytes: number;
  /** Whether to return the first batch even if it is larger than `maxBytes`. */
  readonly minOneBatch: boolean;
  readonly isolation: 'read_uncommitted' | 'read_committed';
  /** Allocates the buffer for records that are read from a file. This lets the caller supply buffers from a pool. */
  readonly allocate?: (bytes: number) => Buffer;
}

export interface ReadResult {
  /**
   * Whole record batches. The first one contains the requested offset, or starts after that offset if compaction left a
   * gap.
   */
  readonly records: Buffer;
  /** The aborted transactions that overlap `records`. The list is empty for `read_uncommitted`. */
  readonly abortedTransactions: readonly { readonly producerId: number; readonly firstOffset: number }[];
}

export interface TimestampedOffset {
  readonly offset: number;
  readonly timestampMs: number;
  readonly leaderEpoch: number;
}

/** The live state of a log, which `LogReader` consults for each read. */
export interface ReadableLog {
  readonly segments: readonly Segment[];
  readonly logStartOffset: number;
  readonly endOffset: number;
  readonly lastStableOffset: number;
  readonly tail: TailCache;
}

/** The most bytes of one read, because a response is built in memory. A single batch may be larger. */
const readBytesMax = 16 * 1024 * 1024;
/** The most bytes to decompress when a batch is searched for a timestamp. */
const unpackedBytesMax = 64 * 1024 * 1024;
const hintsMax = 64;
/** The most indexes to keep in memory besides the index of the active segment. */
const indexesMax = 4;
const stepBytes = 4096;
const lastOffsetDeltaAt = 23;
/** A read that is faster than this probably came from the page cache, so the next read may be synchronous. */
const memoryReadMsMax = 1;
const nothing: ReadResult = { records: Buffer.alloc(0), abortedTransactions: [] };

/** A shared buffer for reading batch headers. Its content is valid only until the next `await`. */
const stepBuffer = Buffer.allocUnsafe(stepBytes);

interface ReadLimits {
  readonly maxBytes: number;
  readonly minOneBatch: boolean;
  readonly allocate: (bytes: number) => Buffer;
}

interface Batches {
  readonly records: Buffer;
  readonly nextOffset: number;
  /**
   * The log's segments at the time when `records` was read. The reader looks up the aborted transactions for `records`
   * in this list. The log's current segments would not do, because a compaction may have removed those transactions
   * since the read.
   */
  readonly segments: readonly Segment[];
}

interface OpenSegment {
  readonly segment: Segment;
  /** All segments of the log at the time when `segment` was opened. */
  readonly segments: readonly Segment[];
  readonly index: SegmentIndex;
  readonly handle: { readonly fd: number; release: () => void };
}

interface Place {
  readonly segment: Segment;
  readonly position: number;
  /**
   * Whether the read that ended at this position probably came from the system's page cache. If so, the next read
   * probably will too.
   */
  readonly isInMemory: boolean;
}

/** Finds and reads batches by offset or time. */
export class LogReader {
  readonly #log: ReadableLog;
  /**
   * Caches the file positions at which recent reads ended, by offset. Most reads continue an earlier one, and so need
   * no index look-up.
   */
  readonly #hints = new Map<number, Place>();
  readonly #indexed = new Set<Segment>();

  constructor(log: ReadableLog) {
    this.#log = log;
  }

  /**
   * Reads batches from `offset` on. Rejects with a `KafkaError` OFFSET_OUT_OF_RANGE or KAFKA_STORAGE_ERROR, or a
   * `DamagedSegmentError`.
   */
  async read(offset: number, options: ReadOptions): Promise<ReadResult> {
    const log = this.#log;
    const isCommitted = options.isolation === 'read_committed';
    if (offset < log.logStartOffset || offset > log.endOffset) {
      const range = `${log.logStartOffset} to ${log.endOffset}`;
      throw new KafkaError('OFFSET_OUT_OF_RANGE', `Offset ${offset} is out of range: the log has ${range}.`);
    }
    const limit = isCommitted ? log.lastStableOffset : log.endOffset;
    if (offset >= limit) {
      log.tail.want();
      return nothing;
    }
    const maxBytes = Math.min(Math.max(options.maxBytes, 0), readBytesMax);
    const { minOneBatch, allocate = Buffer.allocUnsafe } = options;
    const limits = { maxBytes, minOneBatch, allocate };
    const found = this.#readTail(offset, limit, limits) ?? (await this.#readFile(offset, limit, limits));
    if (found.nextOffset >= log.endOffset) log.tail.want();
    if (!isCommitted || found.records.length === 0) return { ...nothing, records: found.records };
    const lists = found.segments.filter(({ nextOffset }) => nextOffset > offset).map(({ aborted }) => aborted);
    const aborted = abortedWithin(lists, offset, found.nextOffset);
    const abortedTransactions = aborted.map(({ producerId, firstOffset }) => ({ producerId, firstOffset }));
    return { records: found.records, abortedTransactions };
  }

  /** Returns the first record at or after `timestampMs`, or undefined if there is none. */
  async offsetForTime(timestampMs: number): Promise<TimestampedOffset | undefined> {
    for (let fromOffset = 0; ; ) {
      const open = await this.#openOne(({ segments, logStartOffset }) => {
        const isLeft = ({ nextOffset }: Segment): boolean => nextOffset > Math.max(fromOffset, logStartOffset);
        return segments.find((segment) => isLeft(segment) && segment.maxTimestampMs >= timestampMs);
      });
      if (open === undefined) return undefined;
      const { nextOffset } = open.segment;
      const found = await this.#search(open, timestampMs, open.index.offsetBefore(timestampMs));
      if (found !== undefined) return found;
      fromOffset = nextOffset;
    }
  }

  /** Returns the first record with the largest timestamp, or undefined if no record has a timestamp. */
  async offsetOfMaxTimestamp(): Promise<TimestampedOffset | undefined> {
    const open = await this.#openOne(({ segments }) => {
      let latest: Segment | undefined;
      for (const segment of segments) if (segment.maxTimestampMs > (latest?.maxTimestampMs ?? -1)) latest = segment;
      return latest;
    });
    if (open === undefined) return undefined;
    const { maxTimestampMs, maxTimestampOffset } = open.segment;
    return this.#search(open, maxTimestampMs, maxTimestampOffset);
  }

  /**
   * Call this when a segment stops being the active one. Its index then joins the cache of recently used indexes, from
   * which it can be evicted.
   */
  noteClosed(segment: Segment): void {
    this.#keepIndex(segment);
  }

  #readTail(offset: number, limit: number, limits: ReadLimits): Batches | undefined {
    const found = this.#log.tail.read(offset, limit, limits);
    return found && { ...found, segments: this.#log.segments };
  }

  async #readFile(offset: number, limit: number, { maxBytes, minOneBatch, allocate }: ReadLimits): Promise<Batches> {
    const { segment, segments, index, handle } = await this.#openAt(offset);
    try {
      const { bytes: endPosition, nextOffset: endOffset } = segment;
      const position = this.#positionOf(offset, { segment, index, fd: handle.fd });
      if (position >= endPosition) throw damaged(segment, endPosition);
      const startMs = performance.now();
      let records = await readBytes(
        handle.fd,
        position,
        allocate(Math.min(Math.max(maxBytes, batchHeaderBytes), endPosition - position)),
        this.#hints.get(offset)?.isInMemory ?? false,
      );
      const isInMemory = performance.now() - startMs < memoryReadMsMax;
      const first = announcedBytes(records, 0) ?? 0;
      if (first < batchHeaderBytes || first > endPosition - position) throw damaged(segment, position);
      if (first > Math.min(records.length, maxBytes)) {
        if (!minOneBatch) return { records: nothing.records, nextOffset: offset, segments };
        records = await readBytes(handle.fd, position, allocate(first), false);
      }
      const offsetAt = (at: number): number => {
        if (position + at >= endPosition) return endOffset;
        if (at + batchHeaderBytes <= records.length) return baseOffsetAt(records, at);
        const bytesRead = readSync(handle.fd, stepBuffer, 0, batchHeaderBytes, position + at);
        // If the file is shorter than expected, ignore that here. The next read reports it.
        return bytesRead < batchHeaderBytes ? endOffset : baseOffsetAt(stepBuffer, 0);
      };
      const whole = soundBatches(records, { firstOffset: segment.baseOffset, endOffset, limit, maxBytes, offsetAt });
      if (whole === undefined) throw damaged(segment, position);
      // Even the first batch has offsets that the reader must not get yet, such as those of an open transaction, so
      // return no records. This happens if compaction has removed the requested offset, and the next remaining batch
      // lies beyond the readable part of the log.
      if (whole.bytes === 0) return { records: nothing.records, nextOffset: offset, segments };
      this.#addHint(whole.nextOffset, { segment, position: position + whole.bytes, isInMemory });
      return { records: records.subarray(0, whole.bytes), nextOffset: whole.nextOffset, segments };
    } finally {
      handle.release();
    }
  }

  /**
   * Opens the segment that has this offset, or the next one after a gap. The open file stays readable even if the
   * segment is replaced or deleted.
   */
  async #openAt(offset: number): Promise<OpenSegment> {
    for (;;) {
      // Compaction may leave segments without batches.
      const segment = this.#log.segments.find(({ nextOffset, bytes }) => nextOffset > offset && bytes > 0);
      if (segment === undefined) throw new KafkaError('OFFSET_OUT_OF_RANGE', `Offset ${offset} is not in the log.`);
      const open = await this.#open(segment);
      if (offset >= this.#log.logStartOffset && open !== undefined) return open;
      open?.handle.release();
      if (offset < this.#log.logStartOffset) {
        throw new KafkaError('OFFSET_OUT_OF_RANGE', `Offset ${offset} has been deleted.`);
      }
    }
  }

  /** Opens the segment that `choose` returns. Calls `choose` again if that segment is removed before it is open. */
  async #openOne(choose: (log: ReadableLog) => Segment | undefined): Promise<OpenSegment | undefined> {
    for (;;) {
      const segment = choose(this.#log);
      if (segment === undefined) return undefined;
      const open = await this.#open(segment);
      if (open !== undefined) return open;
    }
  }

  /**
   * Opens a segment. Returns undefined if it was removed meanwhile. Rejects with a `KafkaError` KAFKA_STORAGE_ERROR.
   */
  async #open(segment: Segment): Promise<OpenSegment | undefined> {
    try {
      const index = segment.loadedIndex ?? (await segment.loadIndex());
      // There must be no `await` between this check and opening the file, or compaction or retention could remove the
      // file in between.
      if (!segment.isGone) {
        const handle = readHandles.acquire(segment);
        this.#keepIndex(segment);
        return { segment, segments: this.#log.segments, index, handle };
      }
    } catch (error) {
      if (!segment.isGone) {
        throw new KafkaError('KAFKA_STORAGE_ERROR', `Cannot read ${segment.logPath}.`, { cause: error });
      }
    }
    if (!this.#log.segments.includes(segment)) return undefined;
    throw new KafkaError('KAFKA_STORAGE_ERROR', 'The log was closed.');
  }

  #positionOf(offset: number, { segment, index, fd }: { segment: Segment; index: SegmentIndex; fd: number }): number {
    const hint = this.#hints.get(offset);
    if (hint?.segment === segment && hint.position < segment.bytes) return hint.position;
    // Start the search at least one batch before the wanted batch. The CRC does not cover a batch's base offset. So a
    // damaged base offset can be detected only by comparing it with the offset at which the preceding batch ends.
    return positionIn(fd, segment, index.positionBefore(offset - 1), offset);
  }

  #addHint(offset: number, place: Place): void {
    this.#hints.delete(offset);
    this.#hints.set(offset, place);
    if (this.#hints.size <= hintsMax) return;
    for (const oldest of this.#hints.keys()) {
      this.#hints.delete(oldest);
      return;
    }
  }

  #keepIndex(segment: Segment): void {
    if (segment === this.#log.segments.at(-1)) return;
    this.#indexed.delete(segment);
    this.#indexed.add(segment);
    if (this.#indexed.size <= indexesMax) return;
    for (const oldest of this.#indexed) {
      this.#indexed.delete(oldest);
      oldest.forgetIndex();
      return;
    }
  }

  /**
   * Returns the segment's first record at or after `timestampMs`, from `fromOffset` on. Releases the segment's file
   * handle.
   */
  async #search(
    { segment, index, handle }: OpenSegment,
    timestampMs: number,
    fromOffset: number,
  ): Promise<TimestampedOffset | undefined> {
    const { logStartOffset } = this.#log;
    try {
      const start = Math.max(fromOffset, logStartOffset);
      const fromPosition = positionIn(handle.fd, segment, index.positionBefore(start), start);
      let found: TimestampedOffset | undefined;
      await scanBatches(handle.fd, { fromPosition, toPosition: segment.bytes, checksCrc: false }, async (batch) => {
        if (batch.header.maxTimestampMs < timestampMs) return true;
        found = await firstRecordAtOrAfter(timestampMs, logStartOffset, batch);
        return found === undefined;
      });
      return found;
    } finally {
      handle.release();
    }
  }
}

/**
 * The size limit of a synchronous read. Data that is expected in the page cache is read synchronously. The limit keeps
 * the thread from blocking for long if the data has to come from the disk after all.
 */
const blockingReadBytesMax = 1024 * 1024;

/** Fills the buffer. With `isInMemory`, it may read synchronously, which is faster than a read on another thread. */
async function readBytes(fd: number, position: number, buffer: Buffer, isInMemory: boolean): Promise<Buffer> {
  let filled = 0;
  while (filled < buffer.length) {
    const range = [fd, buffer, filled, buffer.length - filled, position + filled] as const;
    let bytesRead: number;
    try {
      const blocks = isInMemory && buffer.length <= blockingReadBytesMax;
      bytesRead = blocks ? readSync(...range) : (await readFromFile(...range)).bytesRead;
    } catch (error) {
      throw new KafkaError('KAFKA_STORAGE_ERROR', 'Cannot read the log.', { cause: error });
    }
    if (bytesRead === 0) throw shortened();
    filled += bytesRead;
  }
  return buffer;
}

function shortened(): KafkaError {
  return new KafkaError('KAFKA_STORAGE_ERROR', 'A segment is shorter than expected.');
}

function damaged(segment: Segment, position: number): KafkaError {
  return new DamagedSegmentError(segment.logPath, position);
}

interface BatchBounds {
  /** The segment's base offset, and the offset after its last batch. */
  readonly firstOffset: number;
  readonly endOffset: number;
  /** The first offset that the reader must not get. */
  readonly limit: number;
  /** The most bytes to return. Only the first batch may exceed this limit. */
  readonly maxBytes: number;
  /**
   * Returns the base offset of the batch that begins `at` bytes into the data that was read. If that is past the data,
   * it looks in the file.
   */
  readonly offsetAt: (at: number) => number;
}

/**
 * Returns the length and end offset of the leading batches that are complete, undamaged and within `bounds`, or
 * undefined if the first is damaged.
 */
function soundBatches(records: Buffer, bounds: BatchBounds): { bytes: number; nextOffset: number } | undefined {
  const { firstOffset, endOffset, limit, maxBytes, offsetAt } = bounds;
  let bytes = 0;
  let nextOffset = firstOffset;
  while (bytes < records.length) {
    const end = bytes + (announcedBytes(records, bytes) ?? Number.POSITIVE_INFINITY);
    if (bytes > 0 && end > Math.min(records.length, maxBytes)) break;
    const lastOffset = soundLastOffset(records, bytes);
    // Check the offsets too, since the CRC does not cover the base offset. If it were too high, the reader would skip
    // the following batches.
    const isSound =
      lastOffset !== undefined &&
      baseOffsetAt(records, bytes) >= nextOffset &&
      lastOffset < Math.min(endOffset, offsetAt(end));
    if (!isSound && bytes === 0) return undefined;
    if (!isSound || lastOffset >= limit) break;
    bytes = end;
    nextOffset = lastOffset + 1;
  }
  return { bytes, nextOffset };
}

/**
 * Returns the position of the batch with `offset`, or of the next batch. `fromPosition` must not be after that batch.
 */
function positionIn(fd: number, segment: Segment, fromPosition: number, offset: number): number {
  let position = fromPosition;
  let chunkStart = position;
  let chunkBytes = 0;
  let nextOffset = segment.baseOffset;
  while (position < segment.bytes) {
    if (position + batchHeaderBytes > segment.bytes) throw damaged(segment, position);
    if (position + batchHeaderBytes > chunkStart + chunkBytes) {
      chunkStart = position;
      chunkBytes = readSync(fd, stepBuffer, 0, stepBytes, position);
      if (chunkBytes < batchHeaderBytes) throw shortened();
    }
    const at = position - chunkStart;
    const bytes = announcedBytes(stepBuffer, at)!;
    const baseOffset = baseOffsetAt(stepBuffer, at);
    const lastOffsetDelta = stepBuffer.readInt32BE(at + lastOffsetDeltaAt);
    if (bytes < batchHeaderBytes || baseOffset < nextOffset || lastOffsetDelta < 0) throw damaged(segment, position);
    nextOffset = baseOffset + lastOffsetDelta + 1;
    if (nextOffset > offset) return position;
    position += bytes;
  }
  return position;
}

async function firstRecordAtOrAfter(
  timestampMs: number,
  fromOffset: number,
  { header, buffer, at }: ScannedBatch,
): Promise<TimestampedOffset | undefined> {
  const { baseOffset, leaderEpoch } = header;
  const first = { offset: Math.max(baseOffset, fromOffset), timestampMs: header.maxTimestampMs, leaderEpoch };
  if (header.isLogAppendTime) return first;
  let found: TimestampedOffset | undefined;
  try {
    walkRecords(
      await recordBytes(buffer, at, header, unpackedBytesMax),
      header.count,
      ({ offsetDelta, timestampDelta }) => {
        const record = {
          offset: baseOffset + offsetDelta,
          timestampMs: header.baseTimestampMs + timestampDelta,
          leaderEpoch,
        };
        if (found === undefined && record.timestampMs >= timestampMs && record.offset >= fromOffset) found = record;
      },
    );
  } catch (error) {
    // Compressed records are not always validated on append, so they may be unreadable. Fall back to the start of the
    // batch.
    if (error instanceof CodecError || error instanceof WireError) return first;
    throw error;
  }
  return found;
}

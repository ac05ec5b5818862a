import { rm } from 'node:fs/promises';
import { CodecError } from '../../kafka/protocol/codecs.ts';
import { readMarker } from '../../kafka/protocol/control-batch.ts';
import { type BatchHeader, batchHeaderBytes, recordBytes, walkRecords } from '../../kafka/protocol/record-batch.ts';
import { WireError } from '../../kafka/protocol/wire.ts';
import type { AbortedTransaction } from './aborted-transactions.ts';
import { type ScannedBatch, scanBatches } from './batch-scan.ts';
import { CompactionOutput } from './compaction-output.ts';
import { swapSegments } from './compaction-swap.ts';
import type { LogConfig } from './log-types.ts';
import { OffsetMap } from './offset-map.ts';
import type { ProducerStates } from './producer-state.ts';
import { readHandles } from './read-handles.ts';
import { emptied, rewritten } from './record-rewrite.ts';
import { lateness } from './retention.ts';
import type { Segment } from './segment.ts';
import { CompactionFilter } from './transaction-filter.ts';

/** The parts of a log that compaction reads, and the callbacks by which it changes the log. */
export interface CompactionJob {
  readonly folder: string;
  /** Returns the log's current closed segments. */
  readonly segments: () => readonly Segment[];
  /**
   * Returns all aborted transactions of the log. This includes the active segment, whose markers may abort records in
   * older segments.
   */
  readonly aborted: () => readonly AbortedTransaction[];
  readonly limits: DirtyLimits;
  readonly config: LogConfig;
  readonly producers: ProducerStates;
  readonly isStopping: () => boolean;
  /**
   * Replaces the log's `old` segments with the compacted segments that `swap` returns. `swap` must rename the new files
   * into place. The replacement is synchronous, so no reader sees it half done.
   */
  readonly replace: (old: readonly Segment[], swap: () => Swapped) => void;
  /** Tells the log that everything before `offset` has been compacted. */
  readonly noteClean: (offset: number) => void;
}

export interface Swapped {
  readonly segments: readonly Segment[];
  /** The files of the old segments that compaction has replaced. The log must delete these files. */
  readonly left: readonly string[];
}

export interface CompactionResult {
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

export interface DirtyLimits {
  /** Everything before this offset has been compacted. */
  readonly cleanOffset: number;
  /** The last stable offset. Compaction stops there. */
  readonly endOffset: number;
  readonly nowMs: number;
  /** The topic's `min.compaction.lag.ms`. */
  readonly lagMs: number;
}

/**
 * The memory limit of the map from keys to their last offsets. If the keys do not fit, the log is compacted in several
 * passes.
 */
const mapBytesMax = 32 * 1024 * 1024;
/** Compaction keeps a batch unchanged if it has more bytes than this after decompression. */
const unpackedBytesMax = 64 * 1024 * 1024;
/**
 * The largest size of an output segment. Positions in the index have 31 bits, and batches may grow because they are
 * rewritten uncompressed.
 */
const positionMax = 0x7fff_ffff;

/**
 * Returns the segments that have uncompacted records. Stops at the first segment that is too young or reaches beyond
 * the last stable offset.
 */
function dirtySegments(segments: readonly Segment[], limits: DirtyLimits): readonly Segment[] {
  const end = segments.findIndex((segment) => {
    const isTooYoung = limits.lagMs > 0 && limits.nowMs - lateness(segment) < limits.lagMs;
    return segment.nextOffset > limits.endOffset || isTooYoung;
  });
  const old = end < 0 ? segments : segments.slice(0, end);
  return old.filter(({ nextOffset, bytes }) => bytes > 0 && nextOffset > limits.cleanOffset);
}

/** Whether compaction is due, because enough of the log is new or a record has waited too long (KIP-354). */
export function isDirtyEnough(
  all: readonly Segment[],
  closed: readonly Segment[],
  limits: DirtyLimits,
  { minCleanableDirtyRatio, maxCompactionLagMs }: LogConfig,
): boolean {
  const bytesOf = (segments: readonly Segment[]): number => segments.reduce((sum, { bytes }) => sum + bytes, 0);
  const dirty = dirtySegments(closed, limits);
  const dirtyBytes = bytesOf(dirty);
  if (dirtyBytes === 0) return false;
  const cleanBytes = bytesOf(all.filter(({ nextOffset }) => nextOffset <= limits.cleanOffset));
  if (dirtyBytes / (cleanBytes + dirtyBytes) > minCleanableDirtyRatio) return true;
  return dirty.some((segment) => limits.nowMs - lateness(segment) > maxCompactionLagMs);
}

/**
 * Compacts a log as Kafka does (https://kafka.apache.org/documentation/#design_compactionbasics). It first finds the
 * last offset of each key in the uncompacted part of the log. It then rewrites all segments up to the end of that part,
 * without the older records of those keys. Offsets do not change. Compaction yields to other work every few hundred KB.
 *
 * Records of aborted transactions are removed right away. Tombstones, and markers whose transaction has no records
 * left, are removed later: the first compaction that sees them sets their delete horizon, the time from which they may
 * be removed (KIP-534).
 *
 * Some batches are kept even if all their records are removed. One is the last batch of each producer, from which a
 * restart reads the producer's sequence numbers. The other is the last batch of the compacted range.
 */
export async function compactSegments(job: CompactionJob): Promise<CompactionResult> {
  let bytesBefore = 0;
  let bytesAfter = 0;
  let { cleanOffset } = job.limits;
  for (;;) {
    const dirty = dirtySegments(job.segments(), { ...job.limits, cleanOffset });
    const last = dirty.at(-1);
    if (last === undefined) return { bytesBefore, bytesAfter };
    const { map, endOffset } = await mapOf(job, dirty, cleanOffset);
    if (job.isStopping()) return { bytesBefore, bytesAfter };
    const pass = new CleaningPass(job, map, endOffset);
    for (const group of groupsOf(
      job.segments().filter(({ baseOffset }) => baseOffset < endOffset),
      job.config,
    )) {
      const cleaned = await pass.clean(group);
      if (cleaned === undefined) return { bytesBefore, bytesAfter };
      bytesBefore += cleaned.bytesBefore;
      bytesAfter += cleaned.bytesAfter;
    }
    cleanOffset = endOffset;
    job.noteClean(cleanOffset);
  }
}

/** Groups neighboring segments that together fit into one segment. */
function groupsOf(segments: readonly Segment[], { segmentBytes }: LogConfig): Segment[][] {
  const groups: Segment[][] = [];
  let bytes = 0;
  for (const segment of segments) {
    const group = groups.at(-1);
    const fits = group !== undefined && bytes + segment.bytes <= segmentBytes && group[0]!.canHold(segment.nextOffset);
    if (fits) {
      group.push(segment);
      bytes += segment.bytes;
    } else {
      groups.push([segment]);
      bytes = segment.bytes;
    }
  }
  return groups;
}

/**
 * Maps each key from `fromOffset` on to its last offset. Also returns the offset where the map ends: the end of the
 * last segment, or where the map became full.
 */
async function mapOf(
  job: CompactionJob,
  dirty: readonly Segment[],
  fromOffset: number,
): Promise<{ map: OffsetMap; endOffset: number }> {
  const map = new OffsetMap(mapBytesMax);
  const filter = new CompactionFilter(job.aborted().filter(({ lastOffset }) => lastOffset >= fromOffset));
  let endOffset = fromOffset;
  for (const segment of dirty) {
    await scanSegment(segment, async (batch) => {
      const { header } = batch;
      if (job.isStopping() || map.isFull) return false;
      endOffset = Math.max(endOffset, header.lastOffset + 1);
      if (header.lastOffset < fromOffset) return true;
      if (header.isControl) noteMarker(filter, batch);
      else if (!filter.isAborted(header)) await addKeys(map, batch);
      return true;
    });
    if (map.isFull) return { map, endOffset };
    endOffset = Math.max(endOffset, segment.nextOffset);
  }
  return { map, endOffset };
}

async function addKeys(map: OffsetMap, { header, buffer, at }: ScannedBatch): Promise<void> {
  const bytes = await unpacked(buffer, at, header);
  if (bytes === undefined) return;
  walkRecords(bytes, header.count, ({ keyStart, keyLength, offsetDelta }) => {
    if (keyLength >= 0) map.put(bytes, keyStart, keyLength, header.baseOffset + offsetDelta);
  });
}

/**
 * Returns the decompressed records of a batch, or undefined if they cannot be read. Compaction then keeps the batch
 * unchanged.
 */
async function unpacked(buffer: Buffer, at: number, header: BatchHeader): Promise<Buffer | undefined> {
  try {
    const bytes = await recordBytes(buffer, at, header, unpackedBytesMax);
    walkRecords(bytes, header.count, () => undefined);
    return bytes;
  } catch (error) {
    if (error instanceof CodecError || error instanceof WireError) return undefined;
    throw error;
  }
}

/**
 * Rebuilds a batch with only the kept records. Returns undefined if its timestamps cannot be encoded; compaction then
 * keeps the batch unchanged.
 */
function tryRewrite(...batch: Parameters<typeof rewritten>): Buffer | undefined {
  try {
    return rewritten(...batch);
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function noteMarker(filter: CompactionFilter, { header, buffer, at }: ScannedBatch): void {
  const marker = readMarker(buffer, at, header);
  if (marker !== undefined) filter.marker(header, marker.commit);
}

async function scanSegment(segment: Segment, visit: (batch: ScannedBatch) => unknown): Promise<void> {
  const handle = readHandles.acquire(segment);
  try {
    const range = { fromPosition: 0, toPosition: segment.bytes, checksCrc: true };
    const { fault, position } = await scanBatches(handle.fd, range, visit);
    if (fault !== undefined) throw new Error(`${segment.logPath} is damaged at byte ${position}: ${fault}`);
  } finally {
    handle.release();
  }
}

/**
 * Rewrites the segments up to `endOffset` without their outdated records. `map` has the last offset of each key up to
 * there. If the keys do not fit into one map, a compaction needs several such passes.
 */
class CleaningPass {
  readonly #job: CompactionJob;
  readonly #map: OffsetMap;
  readonly #endOffset: number;
  readonly #filter: CompactionFilter;

  constructor(job: CompactionJob, map: OffsetMap, endOffset: number) {
    this.#job = job;
    this.#map = map;
    this.#endOffset = endOffset;
    this.#filter = new CompactionFilter(job.aborted());
  }

  /** Compacts neighboring segments into one. Returns undefined, and changes nothing, if the log is closing. */
  async clean(old: readonly Segment[]): Promise<CompactionResult | undefined> {
    const { folder, config, replace } = this.#job;
    const output = new CompactionOutput(folder, old[0]!.baseOffset, {
      segmentBytesMax: Math.min(config.segmentBytes, positionMax),
      indexIntervalBytes: () => config.indexIntervalBytes,
    });
    const isWhole = await this.#write(old, output).catch(async (error: unknown) => {
      await this.#discard(output);
      throw error;
    });
    if (!isWhole) {
      await this.#discard(output);
      return undefined;
    }
    const bytesBefore = old.reduce((sum, { bytes }) => sum + bytes, 0);
    if (old.length === 1 && output.isUnchanged) {
      await this.#discard(output);
      return { bytesBefore, bytesAfter: bytesBefore };
    }
    const { segments } = output;
    let hasBegun = false;
    try {
      replace(old, () => {
        hasBegun = true;
        return { segments, left: swapSegments(segments, old) };
      });
    } catch (error) {
      // Delete the output files, since the next attempt uses the same names. If they have begun to replace the old
      // segments, leave them for the next start to sort out.
      if (!hasBegun) await this.#discard(output);
      throw error;
    }
    return { bytesBefore, bytesAfter: segments.reduce((sum, { bytes }) => sum + bytes, 0) };
  }

  /**
   * Writes the compacted batches of the old segments to `output`. Returns false if the log is closing, so that the
   * output must be discarded.
   */
  async #write(old: readonly Segment[], output: CompactionOutput): Promise<boolean> {
    const { isStopping } = this.#job;
    for (const segment of old) {
      await scanSegment(segment, async (batch) => {
        if (!isStopping()) await this.#cleanBatch(batch, output);
        return !isStopping();
      });
      if (isStopping()) return false;
    }
    await output.finish({ firstAppendMs: old[0]!.firstAppendMs, lastAppendMs: old.at(-1)!.lastAppendMs });
    return !isStopping();
  }

  async #discard(output: CompactionOutput): Promise<void> {
    for (const path of output.discard()) await rm(path, { force: true });
  }

  async #cleanBatch(batch: ScannedBatch, output: CompactionOutput): Promise<void> {
    const { header } = batch;
    if (header.isControl) this.#cleanMarker(batch, output);
    else if (this.#filter.isAborted(header) || header.count === 0) this.#remove(header, output);
    else await this.#cleanRecords(batch, output);
  }

  #cleanMarker(batch: ScannedBatch, output: CompactionOutput): void {
    const { header, buffer, at } = batch;
    const marker = readMarker(buffer, at, header);
    if (marker === undefined) {
      if (header.count === 0) this.#remove(header, output);
      else output.keep(batch);
      return;
    }
    const { canGo, aborted } = this.#filter.marker(header, marker.commit);
    if (canGo && this.#isPastHorizon(header)) this.#remove(header, output);
    else if (canGo && !header.hasDeleteHorizon) {
      const records = buffer.subarray(at + batchHeaderBytes, at + header.bytes);
      output.rewrite(rewritten(header, records, () => true, this.#newHorizonMs()));
    } else output.keep(batch);
    if (aborted !== undefined) output.noteAborted(aborted);
  }

  async #cleanRecords(batch: ScannedBatch, output: CompactionOutput): Promise<void> {
    const { header, buffer, at } = batch;
    const bytes = await unpacked(buffer, at, header);
    if (bytes === undefined) {
      output.keep(batch);
      return;
    }
    const isKept: boolean[] = [];
    let kept = 0;
    let tombstones = 0;
    walkRecords(bytes, header.count, ({ keyStart, keyLength, valueLength, offsetDelta }) => {
      const isLatest = keyLength >= 0 && this.#map.get(bytes, keyStart, keyLength) <= header.baseOffset + offsetDelta;
      const isTombstone = valueLength < 0;
      const stays = isLatest && !(isTombstone && this.#isPastHorizon(header));
      isKept.push(stays);
      if (stays) kept += 1;
      if (stays && isTombstone) tombstones += 1;
    });
    const needsHorizon = tombstones > 0 && !header.hasDeleteHorizon;
    if (kept === 0) this.#remove(header, output);
    else if (kept === header.count && !needsHorizon) output.keep(batch);
    else {
      const oldHorizonMs = header.hasDeleteHorizon ? header.baseTimestampMs : undefined;
      const horizonMs = needsHorizon ? this.#newHorizonMs() : oldHorizonMs;
      const rewrite = tryRewrite(header, bytes, (index) => isKept[index]!, horizonMs);
      if (rewrite === undefined) output.keep(batch);
      else output.rewrite(rewrite);
    }
  }

  /**
   * Leaves a batch whose records are all obsolete out of the compaction's output. In two cases, it writes a batch with
   * the same offsets and no records instead:
   * - The batch is the last of the compacted range. The empty batch preserves the range's end offset.
   * - The batch is its producer's latest. The empty batch preserves the producer's sequence numbers.
   */
  #remove(header: BatchHeader, output: CompactionOutput): void {
    const isNeeded =
      header.lastOffset + 1 === this.#endOffset || (header.producerId >= 0 && this.#job.producers.isLastOf(header));
    if (isNeeded) output.rewrite(emptied(header));
    else output.drop();
  }

  #isPastHorizon({ hasDeleteHorizon, baseTimestampMs }: BatchHeader): boolean {
    return hasDeleteHorizon && baseTimestampMs <= this.#job.limits.nowMs;
  }

  #newHorizonMs(): number {
    return this.#job.limits.nowMs + this.#job.config.deleteRetentionMs;
  }
}

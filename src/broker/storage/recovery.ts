import { appendFile, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readMarker } from '../../kafka/protocol/control-batch.ts';
import { readHeader, writeBatch } from '../../kafka/protocol/record-batch.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { type ScannedBatch, scanBatches } from './batch-scan.ts';
import { finishSwap } from './compaction-swap.ts';
import {
  cleanedSuffix,
  deletedSuffix,
  indexSuffixes,
  leaderEpochsFile,
  logSuffix,
  offsetFileName,
  offsetInName,
  offsetsInNames,
  snapshotSuffix,
  swapSuffix,
} from './file-names.ts';
import { LeaderEpochs } from './leader-epochs.ts';
import { type Manifest, manifestFile, readManifest } from './manifest.ts';
import { ProducerStates } from './producer-state.ts';
import { readHandles } from './read-handles.ts';
import { Segment } from './segment.ts';
import { damagedSuffix, dropDamagedBatches, isSound } from './segment-repair.ts';

export interface RecoveryOptions {
  readonly folder: string;
  readonly indexIntervalBytes: () => number;
  readonly nowMs: number;
  readonly logger: Logger;
  /** Whether to continue even if records that were on the disk are now lost. */
  readonly acceptsDataLoss: boolean;
}

export interface RecoveredLog {
  /** The segments, of which there is at least one. The last one is active, and its index is in memory. */
  readonly segments: Segment[];
  readonly producers: ProducerStates;
  readonly epochs: LeaderEpochs;
  readonly logStartOffset: number;
  readonly cleanOffset: number;
  /** The offsets of the snapshot files. Each file stores the state of the producers at that offset. */
  readonly snapshots: readonly number[];
}

/** Returns an error that says what to do about lost acknowledged records. */
export function lostRecords(what: string): FatalError {
  const advice =
    'restore the folder from a backup, or start with --accept-data-loss true to go on without these records';
  return new FatalError(`${what}: ${advice}`);
}

/**
 * Opens the files of a log, and repairs them after a crash. Segments that match the manifest are trusted. The other
 * segments may have been incomplete when the process ended, so they are scanned. The log is truncated before the first
 * batch with a wrong length, CRC or offset.
 *
 * Rejects with a `FatalError` if truncating would lose records that the manifest lists, since those had reached the
 * disk. With `acceptsDataLoss`, it instead reads all listed segments first and drops their damaged batches.
 */
export async function recover(options: RecoveryOptions): Promise<RecoveredLog> {
  return new Recovery(options).run();
}

class Recovery {
  readonly #options: RecoveryOptions;
  readonly #segments: Segment[] = [];
  #producers = new ProducerStates();
  #epochs = new LeaderEpochs();

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  async run(): Promise<RecoveredLog> {
    const { folder } = this.#options;
    await this.#removeLeftovers();
    const manifest = await readManifest(join(folder, manifestFile));
    await this.#requireListed(manifest);
    await this.#keepStart(manifest);
    const bases = offsetsInNames(await readdir(folder), logSuffix);
    const firstRepaired = this.#options.acceptsDataLoss ? await this.#repair(manifest) : Number.POSITIVE_INFINITY;
    const trusted = await this.#trusted(
      manifest,
      bases.filter((base) => base < firstRepaired),
    );
    await this.#takeState(trusted, bases, manifest);
    await this.#scan(bases, manifest);
    const last = this.#segments.at(-1);
    const logStartOffset = Math.max(manifest?.logStartOffset ?? 0, this.#segments[0]?.baseOffset ?? 0);
    // If recovery has left the log ending before its start offset, begin an empty log at the start offset. Otherwise
    // deleted records would come back.
    if (last === undefined || last.nextOffset < logStartOffset) await this.#startOver(logStartOffset);
    else await last.loadIndex();
    if (this.#options.acceptsDataLoss) await this.#closeLastGap();
    this.#epochs.cutFrom(this.#segments.at(-1)!.nextOffset);
    await this.#removeOrphans();
    return {
      segments: this.#segments,
      producers: this.#producers,
      epochs: this.#epochs,
      logStartOffset,
      cleanOffset: manifest?.cleanOffset ?? 0,
      snapshots: offsetsInNames(await readdir(folder), snapshotSuffix),
    };
  }

  async #removeLeftovers(): Promise<void> {
    const { folder } = this.#options;
    await finishSwap(folder);
    for (const name of await readdir(folder)) {
      if ([deletedSuffix, cleanedSuffix, swapSuffix, '.tmp'].some((suffix) => name.endsWith(suffix))) {
        await rm(join(folder, name));
      }
    }
  }

  /**
   * Deletes index files whose segment is gone. Also deletes producer snapshots for offsets past the log's end, which
   * new appends would make wrong.
   */
  async #removeOrphans(): Promise<void> {
    const { folder } = this.#options;
    const bases = new Set(this.#segments.map(({ baseOffset }) => baseOffset));
    const endOffset = this.#segments.at(-1)!.nextOffset;
    for (const name of await readdir(folder)) {
      const indexed = indexSuffixes.map((suffix) => offsetInName(name, suffix)).find((base) => base !== undefined);
      const isOrphan =
        (indexed !== undefined && !bases.has(indexed)) || (offsetInName(name, snapshotSuffix) ?? 0) > endOffset;
      if (isOrphan) await rm(join(folder, name));
    }
  }

  /** Checks that every segment in the manifest exists and has not shrunk, unless its records were deleted. */
  async #requireListed(manifest: Manifest | undefined): Promise<void> {
    const { folder } = this.#options;
    for (const { baseOffset, bytes, nextOffset } of manifest?.segments ?? []) {
      if (nextOffset <= manifest!.logStartOffset) continue;
      const path = join(folder, offsetFileName(baseOffset, logSuffix));
      const size = await sizeOf(path);
      if (size === undefined) this.#reportLoss(`${path} is missing`);
      else if (size < bytes) this.#reportLoss(`${path} has ${size} bytes, and had ${bytes} before`);
    }
  }

  /**
   * Replaces a lost first segment with an empty file, so that the log keeps its start offset. If that offset rose,
   * nodes would take the lost records for deleted and drop them from memory, although no other copy of them is left.
   */
  async #keepStart(manifest: Manifest | undefined): Promise<void> {
    const first = manifest?.segments.find(({ nextOffset }) => nextOffset > manifest.logStartOffset);
    if (first === undefined || !this.#options.acceptsDataLoss) return;
    await appendFile(join(this.#options.folder, offsetFileName(first.baseOffset, logSuffix)), '');
  }

  /** Drops damaged batches. Returns the base offset of the first damaged segment, or Infinity if there was none. */
  async #repair(manifest: Manifest | undefined): Promise<number> {
    const { folder, logger } = this.#options;
    let first = Number.POSITIVE_INFINITY;
    for (const facts of manifest?.segments ?? []) {
      const path = join(folder, offsetFileName(facts.baseOffset, logSuffix));
      const size = await sizeOf(path);
      if (size === undefined || size < facts.bytes || (await isSound(path, facts))) continue;
      const dropped = await dropDamagedBatches(path, facts);
      logger.error(
        `${path} was damaged; going on without ${dropped} of its ${size} bytes. The keys in them have their previous ` +
          `value or none. The damaged file is kept as ${path}${damagedSuffix}`,
      );
      first = Math.min(first, facts.baseOffset);
    }
    return first;
  }

  /**
   * If a repair has dropped the log's last batch, writes an empty batch at the last offset. Readers advance only by
   * reading batches, so they would otherwise never reach the end offset.
   */
  async #closeLastGap(): Promise<void> {
    const endOffset = this.#segments.at(-1)!.nextOffset;
    const filled = this.#segments.findLast(({ bytes }) => bytes > 0);
    const segment = this.#segments.at(-2);
    if (segment === undefined || filled?.nextOffset === endOffset || !segment.canHold(endOffset - 1)) return;
    const baseOffset = endOffset - 1;
    const batch = writeBatch({ baseOffset, leaderEpoch: this.#epochs.epochAt(baseOffset), records: [] });
    await segment.loadIndex();
    segment.write(batch);
    segment.note(readHeader(batch), this.#options.nowMs);
  }

  /** Reports lost records: throws, or only logs an error if the user has accepted the loss. */
  #reportLoss(what: string): void {
    const { acceptsDataLoss, logger } = this.#options;
    if (!acceptsDataLoss) throw lostRecords(what);
    logger.error(`${what}; going on without its records`);
  }

  /** Returns the leading segments whose files match the manifest. Stops at the first segment that does not match. */
  async #trusted(manifest: Manifest | undefined, bases: readonly number[]): Promise<Segment[]> {
    const { folder, indexIntervalBytes } = this.#options;
    const known = new Map(manifest?.segments.map((facts) => [facts.baseOffset, facts]));
    const trusted: Segment[] = [];
    for (const base of bases) {
      const facts = known.get(base);
      if (facts === undefined) return trusted;
      const { size } = await stat(join(folder, offsetFileName(base, logSuffix)));
      const segment =
        size === facts.bytes ? Segment.trusted(folder, facts, facts.checksums, indexIntervalBytes) : undefined;
      if (segment === undefined) return trusted;
      trusted.push(segment);
    }
    return trusted;
  }

  /**
   * Restores the producers' state from the latest usable `.snapshot` file. `trusted` has the leading segments that
   * match the manifest, and so are known to be complete on the disk. Those before the file's offset are accepted
   * without a scan. Later segments must be scanned, because their batches change the producers' state.
   */
  async #takeState(
    trusted: readonly Segment[],
    bases: readonly number[],
    manifest: Manifest | undefined,
  ): Promise<void> {
    const { folder, nowMs } = this.#options;
    const epochs = LeaderEpochs.parse(await textOf(join(folder, leaderEpochsFile)));
    if (epochs === undefined) return;
    for (let count = trusted.length; count >= 0 && bases.length > 0; count -= 1) {
      const endOffset = bases[count] ?? trusted[count - 1]!.nextOffset;
      const path = join(folder, offsetFileName(endOffset, snapshotSuffix));
      const producers = ProducerStates.parse(await bytesOf(path), nowMs);
      if (producers === undefined) continue;
      this.#producers = producers;
      this.#epochs = epochs;
      // Recovery is going to scan all batches from `endOffset` on, and will find the leader epochs of those batches
      // again. So drop the saved epochs that start there or later.
      this.#epochs.cutFrom(Math.max(endOffset, manifest?.logStartOffset ?? 0));
      this.#segments.push(...trusted.slice(0, count));
      return;
    }
  }

  async #scan(bases: readonly number[], manifest: Manifest | undefined): Promise<void> {
    const { folder, indexIntervalBytes, logger } = this.#options;
    for (const [index, base] of bases.entries()) {
      if (index < this.#segments.length) continue;
      const segment = new Segment(folder, base, indexIntervalBytes);
      const fault = await this.#scanSegment(segment, bases[index + 1] ?? Number.MAX_SAFE_INTEGER);
      this.#segments.push(segment);
      if (fault === undefined) continue;
      const isListed = manifest?.segments.some(
        ({ baseOffset, bytes }) => baseOffset > base || (baseOffset === base && bytes > segment.bytes),
      );
      if (isListed) this.#reportLoss(`${segment.logPath} is damaged after ${segment.bytes} bytes (${fault.what})`);
      logger.warn({ folder, offset: segment.nextOffset, lostBytes: fault.lostBytes }, `Cut the log: ${fault.what}`);
      segment.truncateToNoted();
      for (const later of bases.slice(index + 1)) {
        logger.warn({ folder, baseOffset: later }, 'Removed a segment behind the cut');
        await rm(join(folder, offsetFileName(later, logSuffix)));
      }
      return;
    }
  }

  async #scanSegment(segment: Segment, endOffset: number): Promise<{ what: string; lostBytes: number } | undefined> {
    const { size } = await stat(segment.logPath);
    const handle = readHandles.acquire(segment);
    try {
      let misplaced: string | undefined;
      const range = { fromPosition: 0, toPosition: size, checksCrc: true };
      const { position, fault } = await scanBatches(handle.fd, range, (batch) => {
        const { baseOffset, lastOffset } = batch.header;
        const isInPlace = baseOffset >= segment.nextOffset && lastOffset < endOffset && segment.canHold(lastOffset);
        if (!isInPlace) misplaced = `a batch has offset ${baseOffset}, which is out of order`;
        else this.#replay(segment, batch);
        return isInPlace;
      });
      const what = fault ?? misplaced;
      return what === undefined ? undefined : { what, lostBytes: size - position };
    } finally {
      handle.release();
    }
  }

  #replay(segment: Segment, { header, buffer, at }: ScannedBatch): void {
    const { nowMs } = this.#options;
    segment.note(header, Math.min(nowMs, header.maxTimestampMs < 0 ? nowMs : header.maxTimestampMs));
    this.#epochs.assign(header.leaderEpoch, header.baseOffset);
    if (header.producerId < 0) return;
    if (!header.isControl) {
      this.#producers.add(header, nowMs);
      return;
    }
    const marker = readMarker(buffer, at, header);
    if (marker === undefined) return;
    const { producerId, producerEpoch, lastOffset, maxTimestampMs: timestampMs } = header;
    const completed = this.#producers.addMarker(
      { producerId, producerEpoch, timestampMs, ...marker },
      lastOffset,
      nowMs,
    );
    if (completed === undefined || marker.commit) return;
    segment.noteAborted({ ...completed, lastStableOffset: this.#producers.firstOpenOffset ?? lastOffset + 1 });
  }

  async #startOver(offset: number): Promise<void> {
    const { folder, indexIntervalBytes } = this.#options;
    for (const segment of this.#segments.splice(0)) {
      segment.release();
      await rm(segment.logPath);
    }
    const first = new Segment(folder, offset, indexIntervalBytes);
    first.create();
    this.#segments.push(first);
  }
}

async function sizeOf(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

async function bytesOf(path: string): Promise<Buffer> {
  try {
    return await readFile(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return Buffer.alloc(0);
    throw error;
  }
}

async function textOf(path: string): Promise<string> {
  return (await bytesOf(path)).toString();
}

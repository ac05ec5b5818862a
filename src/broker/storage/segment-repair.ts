import { open, readFile, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { announcedBytes, batchHeaderBytes, hasSoundCrc } from '../../kafka/protocol/record-batch.ts';
import { linkOrCopy, move, syncFolder } from '../../runtime/files.ts';
import { scanBatches } from './batch-scan.ts';
import { baseOffsetAt, soundLastOffset } from './damage.ts';
import type { SegmentFacts } from './segment.ts';
import { writeSynced } from './whole-file.ts';

/** A repair keeps the original, damaged file under its name plus this suffix. */
export const damagedSuffix = '.damaged';

interface SoundBatch {
  readonly at: number;
  readonly end: number;
  readonly baseOffset: number;
  readonly nextOffset: number;
}

/**
 * Whether the first `facts.bytes` bytes of the file are undamaged batches, in order, that end at `facts.nextOffset`.
 */
export async function isSound(path: string, facts: SegmentFacts): Promise<boolean> {
  const handle = await open(path, 'r');
  try {
    let nextOffset = facts.baseOffset;
    const range = { fromPosition: 0, toPosition: facts.bytes, checksCrc: true };
    const { position } = await scanBatches(handle.fd, range, ({ header }) => {
      if (header.baseOffset < nextOffset) return false;
      nextOffset = header.lastOffset + 1;
      return true;
    });
    return position === facts.bytes && nextOffset === facts.nextOffset;
  } finally {
    await handle.close();
  }
}

/**
 * Replaces the file with its undamaged batches, and returns how many bytes it dropped. To readers, the missing offsets
 * look like a gap that compaction left.
 */
export async function dropDamagedBatches(path: string, facts: SegmentFacts): Promise<number> {
  const bytes = await readFile(path);
  const kept = soundBatches(bytes, facts);
  let length = 0;
  for (const { at, end } of kept) length += bytes.copy(bytes, length, at, end);
  await writeSynced(`${path}.tmp`, bytes.subarray(0, length));
  const original = `${path}${damagedSuffix}`;
  await rm(original, { force: true });
  await linkOrCopy(path, original);
  await move(`${path}.tmp`, path);
  await syncFolder(dirname(path));
  return bytes.length - length;
}

function soundBatches(bytes: Buffer, facts: SegmentFacts): SoundBatch[] {
  const kept: SoundBatch[] = [];
  for (let at = 0; at < bytes.length; ) {
    const lastOffset = soundLastOffset(bytes, at);
    if (lastOffset === undefined) {
      at = nextBatchAt(bytes, at);
      continue;
    }
    const end = at + announcedBytes(bytes, at)!;
    const batch = { at, end, baseOffset: baseOffsetAt(bytes, at), nextOffset: lastOffset + 1 };
    // Drop a batch whose offsets go past the segment's end offset in the manifest, because they are damaged. A batch
    // that was appended after the manifest was written is exempt.
    if (at >= facts.bytes || batch.nextOffset <= facts.nextOffset) keepInOrder(kept, batch, facts.baseOffset);
    at = end;
  }
  return kept;
}

/**
 * Adds `batch` to `kept`, and keeps the offsets in that list ascending. If `batch` overlaps the previous batch, one of
 * the two has a damaged base offset, which the CRC does not cover.
 *
 * A gap in the offsets before the previous batch suggests that damage has raised its offset. In that case, `batch`
 * replaces the previous batch, provided that `batch` overlaps no earlier one. Otherwise `batch` is dropped.
 */
function keepInOrder(kept: SoundBatch[], batch: SoundBatch, firstOffset: number): void {
  const last = kept.at(-1);
  const beforeLast = kept.at(-2)?.nextOffset ?? firstOffset;
  if (batch.baseOffset >= (last?.nextOffset ?? firstOffset)) {
    kept.push(batch);
  } else if (last !== undefined && last.baseOffset > beforeLast && batch.baseOffset >= beforeLast) {
    kept.splice(-1, 1, batch);
  }
}

/**
 * Returns the position of the first valid batch after a damaged one, or the end of the file. The damaged batch's length
 * field may be wrong, and its values may look like batches, so neither the length nor the first match can be trusted
 * alone.
 */
function nextBatchAt(bytes: Buffer, damagedAt: number): number {
  const announcedEnd = damagedAt + (announcedBytes(bytes, damagedAt) ?? 0);
  const isPlausible =
    announcedEnd > damagedAt && (announcedEnd === bytes.length || soundLastOffset(bytes, announcedEnd) !== undefined);
  for (let at = damagedAt + batchHeaderBytes; at < bytes.length; at += 1) {
    if (soundLastOffset(bytes, at) === undefined) continue;
    if (!isPlausible || at >= announcedEnd || hasSoundCrc(bytes, damagedAt, at - damagedAt)) return at;
  }
  return bytes.length;
}

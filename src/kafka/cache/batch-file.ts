// A file of the cache has the committed batches of some offsets of one partition, and never changes. Its name says
// what it has, so a folder's listing is the cache's only index. docs/contributors/STORED-FORMATS.md has the layout.
import type { FileHandle } from 'node:fs/promises';
import { crc32c } from '../../runtime/crc32c.ts';
import type { StretchBatch, Witness } from '../log.ts';
import type { BufferPool } from '../protocol/buffer-pool.ts';
import type { OffsetRange } from '../read/partition-reader.ts';

export interface BatchFile extends OffsetRange {
  /** The name of the topic's folder. */
  readonly folder: string;
  readonly partition: number;
  readonly witness: Witness;
  readonly newestMs: number;
  /** The beginning of the hour in which the batches were fetched. A name without it stands for 0, and has expired. */
  readonly fetchedMs: number;
  /** The size of the batches. */
  readonly bytes: number;
}

/** Consecutive batches, and the offsets of which they are all that is committed. */
export interface BatchGroup extends OffsetRange {
  readonly batches: readonly StretchBatch[];
  readonly bytes: number;
}

const marker = Buffer.from('BITACCH\x01', 'latin1');
const slotsAt = marker.length + 4;
const slotBytes = 16;
/** Each chunk has its own checksum, so that a part of a file can be read alone. */
const chunkBytesMin = 32 * 1024;
const diskBlockBytes = 4096;

export function pathOf({ folder, partition, from, to, witness, newestMs, bytes, fetchedMs }: BatchFile): string {
  const numbers = [partition, from, to, witness.leaderEpoch, witness.end, newestMs, bytes];
  if (fetchedMs > 0) numbers.push(fetchedMs);
  return `${folder}/${numbers.join('-')}.batches`;
}

/** Returns undefined for a name that the cache would not give. */
export function fileNamed(folder: string, name: string): BatchFile | undefined {
  const numbers = name.split('-').map((part) => Number.parseInt(part, 10));
  const [partition = 0, from = 0, to = 0, leaderEpoch = 0, end = 0, newestMs = 0, bytes = 0, fetchedMs = 0] = numbers;
  const file = { folder, partition, from, to, witness: { leaderEpoch, end }, newestMs, bytes, fetchedMs };
  return numbers.every(Number.isSafeInteger) && pathOf(file) === `${folder}/${name}` ? file : undefined;
}

export function diskBytesOf(file: BatchFile): number {
  return Math.ceil((headBytesOf(file) + file.bytes) / diskBlockBytes) * diskBlockBytes;
}

/** Divides a range into groups, of which all but the last have at least `bytesMin`. */
export function groupsOf({ from, to }: OffsetRange, batches: readonly StretchBatch[], bytesMin: number): BatchGroup[] {
  let group = { from, to, batches: [] as StretchBatch[], bytes: 0 };
  const groups = [group];
  for (const batch of batches) {
    if (group.bytes >= bytesMin) {
      group.to = batch.baseOffset;
      group = { from: batch.baseOffset, to, batches: [], bytes: 0 };
      groups.push(group);
    }
    group.batches.push(batch);
    group.bytes += batch.stored!.end - batch.stored!.start;
  }
  return groups;
}

/** Returns the content of a file in a buffer from the pool. */
export function contentOf(file: BatchFile, batches: readonly StretchBatch[], pool: BufferPool): Buffer {
  let at = headBytesOf(file);
  const content = pool.take(at + file.bytes);
  const head = content.subarray(0, at).fill(0);
  for (const [i, chunk] of groupsOf(file, batches, chunkBytesMin).entries()) {
    for (const { stored } of chunk.batches) at += stored!.bytes.copy(content, at, stored!.start, stored!.end);
    const slot = slotsAt + i * slotBytes;
    head.writeDoubleBE(chunk.to, slot);
    head.writeUInt32BE(chunk.bytes, slot + 8);
    head.writeUInt32BE(crc32c(content.subarray(at - chunk.bytes, at)), slot + 12);
  }
  marker.copy(head);
  head.writeUInt32BE(headSumOf(file, head), marker.length);
  return content;
}

/**
 * Reads the chunk that has the range's beginning, and further ones up to `bytesMax`, into a buffer from the pool. The
 * result has all committed batches up to `next`. Rejects if the file is damaged.
 */
export async function readChunks(
  handle: FileHandle,
  file: BatchFile,
  { from, to, bytesMax }: OffsetRange & { readonly bytesMax: number },
  pool: BufferPool,
): Promise<{ readonly bytes: Buffer; readonly next: number }> {
  const head = await filled(handle, Buffer.allocUnsafe(headBytesOf(file)), 0);
  const isOurs = marker.equals(head.subarray(0, marker.length));
  if (!isOurs || head.readUInt32BE(marker.length) !== headSumOf(file, head)) throw new Error('the head is damaged');
  const chunks: { start: number; end: number; sum: number }[] = [];
  let position = head.length;
  let length = 0;
  let next = from;
  for (let slot = slotsAt; next < Math.min(to, file.to); slot += slotBytes) {
    const size = head.readUInt32BE(slot + 8);
    if (length > 0 && length + size > bytesMax) break;
    next = head.readDoubleBE(slot);
    if (next <= from) position += size;
    else {
      chunks.push({ start: length, end: length + size, sum: head.readUInt32BE(slot + 12) });
      length += size;
    }
  }
  const bytes = await filled(handle, pool.take(length), position);
  if (chunks.some(({ start, end, sum }) => crc32c(bytes.subarray(start, end)) !== sum)) {
    throw new Error('a chunk is damaged');
  }
  return { bytes, next };
}

async function filled(handle: FileHandle, buffer: Buffer, position: number): Promise<Buffer> {
  const { bytesRead } = await handle.read(buffer, 0, buffer.length, position);
  if (bytesRead < buffer.length) throw new Error('the file is cut');
  return buffer;
}

function headBytesOf({ bytes }: BatchFile): number {
  return slotsAt + slotBytes * (1 + Math.floor(bytes / chunkBytesMin));
}

/** The sum covers the path, so that no file passes for another one. */
function headSumOf(file: BatchFile, head: Buffer): number {
  return crc32c(head.subarray(slotsAt), crc32c(pathOf(file)));
}

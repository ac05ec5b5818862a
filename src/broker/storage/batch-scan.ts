import { read } from 'node:fs';
import { promisify } from 'node:util';
import {
  announcedBytes,
  type BatchHeader,
  batchHeaderBytes,
  batchPrefixBytes,
  hasSoundCrc,
  readHeader,
} from '../../kafka/protocol/record-batch.ts';
import { WireError } from '../../kafka/protocol/wire.ts';

export const readFromFile = promisify(read);

/** The size of one read, small enough that scanning it does not block the event loop for long. */
const chunkBytes = 256 * 1024;

/** A batch that a scan has read. The scan reuses `buffer` for later batches. */
export interface ScannedBatch {
  readonly header: BatchHeader;
  readonly buffer: Buffer;
  readonly at: number;
  /** The batch's position in the file. */
  readonly position: number;
}

export interface ScanRange {
  readonly fromPosition: number;
  readonly toPosition: number;
  readonly checksCrc: boolean;
}

export interface ScanEnd {
  /** Where the last valid batch ends. */
  readonly position: number;
  /** Why the scan ended early, or undefined if it reached the end or `visit` stopped it. */
  readonly fault: string | undefined;
}

/**
 * Calls `visit` for each batch in a range of a file. Stops when `visit` returns false, or before the first damaged
 * batch.
 */
export async function scanBatches(
  fd: number,
  { fromPosition, toPosition, checksCrc }: ScanRange,
  visit: (batch: ScannedBatch) => unknown,
): Promise<ScanEnd> {
  let buffer: Buffer = Buffer.allocUnsafe(Math.max(0, Math.min(chunkBytes, toPosition - fromPosition)));
  let filled = 0;
  let at = 0;
  let position = fromPosition;
  const end = (fault?: string): ScanEnd => ({ position, fault });
  while (position < toPosition) {
    const announced =
      filled - at < batchPrefixBytes ? batchPrefixBytes : announcedBytes(buffer.subarray(0, filled), at)!;
    if (announced > toPosition - position) return end('a batch is cut short');
    if (announced > filled - at) {
      buffer = moved(buffer, at, filled, announced);
      filled -= at;
      at = 0;
      const room = Math.min(buffer.length, toPosition - position) - filled;
      const { bytesRead } = await readFromFile(fd, buffer, filled, room, position + filled);
      if (bytesRead === 0) return end('the file ends early');
      filled += bytesRead;
      continue;
    }
    if (announced === batchPrefixBytes) return end('a batch has no header');
    const header = soundHeader(buffer.subarray(0, filled), at, announced, checksCrc);
    if (typeof header === 'string') return end(header);
    const answer = visit({ header, buffer, at, position });
    if ((answer instanceof Promise ? await answer : answer) === false) return end();
    at += header.bytes;
    position += header.bytes;
  }
  return end();
}

/**
 * Moves the bytes from `at` to `filled` to the start of a buffer with room for `needed` bytes. Returns `buffer` itself
 * if it is large enough.
 */
function moved(buffer: Buffer, at: number, filled: number, needed: number): Buffer {
  if (needed <= buffer.length) {
    buffer.copy(buffer, 0, at, filled);
    return buffer;
  }
  const larger = Buffer.allocUnsafe(needed);
  buffer.copy(larger, 0, at, filled);
  return larger;
}

function soundHeader(buffer: Buffer, at: number, announced: number, checksCrc: boolean): BatchHeader | string {
  if (announced < batchHeaderBytes) return `a batch has only ${announced} bytes`;
  try {
    const header = readHeader(buffer, at);
    return checksCrc && !hasSoundCrc(buffer, at, header.bytes) ? 'a batch has a wrong CRC' : header;
  } catch (error) {
    if (error instanceof WireError) return error.message;
    throw error;
  }
}

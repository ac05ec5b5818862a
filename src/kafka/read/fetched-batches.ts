import { announcedBytes, type BatchHeader, lastOffsetAt, readHeader } from '../protocol/record-batch.ts';
import { WireError, WireReader } from '../protocol/wire.ts';
import type { UnreadableReason } from './unreadable-batch.ts';

/** A batch and where it begins in the answer. */
export interface FetchedBatch {
  readonly at: number;
  readonly header: BatchHeader;
}

/** A summary of one partition's part of an answer, made from its batch headers alone. */
export interface FetchedBatches {
  readonly count: number;
  /**
   * The batches, parsed lazily. An answer may have several hundred thousand batches, and their parsed headers would
   * take more memory than the answer.
   */
  readonly batches: Iterable<FetchedBatch>;
  /** Where the next Fetch begins. */
  readonly nextOffset: number;
  /** The fault, if the bytes after the last good batch are not a valid batch. */
  readonly fault: BatchFault | undefined;
  /** Whether the answer has bytes but no whole batch, because the first batch did not fit. */
  readonly isCut: boolean;
}

export interface BatchFault {
  readonly reason: UnreadableReason;
  readonly offset: number;
  readonly detail: string;
}

/** The position of the format version in a batch. It is the same in all formats. */
const magicAt = 16;

/**
 * Scans a partition's fetched bytes for the batches at or after `position`. It ignores an incomplete last batch, which
 * the broker's size limit has cut off.
 */
export function fetchedBatches(records: Buffer, position: number): FetchedBatches {
  let count = 0;
  let nextOffset = position;
  let at = 0;
  let fault: BatchFault | undefined;
  while (records.length - at > magicAt) {
    const bytes = announcedBytes(records, at)!;
    const version = records.readInt8(at + magicAt);
    if (version === 0 || version === 1) {
      const detail = `it has message format ${version}, which Kafka wrote before version 0.11`;
      fault = { reason: 'old_format', offset: baseOffsetAt(records, at), detail };
      break;
    }
    if (bytes > records.length - at && version === 2) break;
    const lastOffset = lastOffsetAt(records, at);
    if (lastOffset === undefined || !Number.isSafeInteger(lastOffset + 1) || records.readInt32BE(at) < 0) {
      fault = { reason: 'format', offset: nextOffset, detail: whatIsWrong(records, at) };
      break;
    }
    if (lastOffset >= nextOffset) {
      count += 1;
      nextOffset = lastOffset + 1;
    }
    at += bytes;
  }
  const isCut = at === 0 && records.length > 0 && fault === undefined;
  return { count, batches: batchesOf(records, position, at), nextOffset, fault, isCut };
}

function* batchesOf(records: Buffer, position: number, end: number): Generator<FetchedBatch> {
  let nextOffset = position;
  for (let at = 0; at < end; at += announcedBytes(records, at)!) {
    if (lastOffsetAt(records, at)! < nextOffset) continue;
    const header = readHeader(records, at);
    nextOffset = header.lastOffset + 1;
    yield { at, header };
  }
}

function baseOffsetAt(records: Buffer, at: number): number {
  return new WireReader(records, at).int64();
}

function whatIsWrong(records: Buffer, at: number): string {
  try {
    readHeader(records, at);
  } catch (error) {
    if (error instanceof WireError) return error.message;
    throw error;
  }
  return `a batch has offset ${baseOffsetAt(records, at)}`;
}

import { KafkaError } from '../../kafka/protocol/errors.ts';
import { announcedBytes, hasSoundCrc, lastOffsetAt } from '../../kafka/protocol/record-batch.ts';

/** A segment file does not hold what was written to it. The message names the file and how to repair it. */
export class DamagedSegmentError extends KafkaError {
  readonly path: string;

  constructor(path: string, position: number) {
    super(
      'CORRUPT_MESSAGE',
      `${path} is damaged at byte ${position}. Stop the broker and restore this file from a backup, or start it once ` +
        'with ACCEPT_DATA_LOSS=true, which drops the damaged records and keeps all others',
    );
    this.path = path;
  }
}

/**
 * Returns the last offset of the batch at `at`, or undefined if the batch is incomplete, or its header or CRC is wrong.
 */
export function soundLastOffset(buffer: Buffer, at: number): number | undefined {
  const lastOffset = lastOffsetAt(buffer, at);
  return lastOffset !== undefined && hasSoundCrc(buffer, at, announcedBytes(buffer, at)!) ? lastOffset : undefined;
}

/**
 * Reads the base offset of a batch. The CRC does not cover this field, so only the neighboring batches can show that it
 * is damaged.
 */
export function baseOffsetAt(buffer: Buffer, at: number): number {
  return buffer.readInt32BE(at) * 0x1_0000_0000 + buffer.readUInt32BE(at + 4);
}

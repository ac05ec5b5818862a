import { unpackedBytesRange } from '../options.ts';
import { CodecError } from '../protocol/codecs.ts';

/**
 * - `crc`: the checksum is wrong.
 * - `format`: the bytes are no record batch, or its records do not match its header.
 * - `old_format`: the message format is older than Kafka 0.11.
 * - `codec`: the records cannot be unpacked.
 * - `too_large`: the records unpack to more than is allowed.
 * - `broker`: the broker itself cannot read them.
 */
export const unreadableReasons = ['crc', 'format', 'old_format', 'codec', 'too_large', 'broker'] as const;
export type UnreadableReason = (typeof unreadableReasons)[number];

/** Says how to read a batch that unpacks to more than the limit. Kafka cannot delete one batch of a topic. */
const tooLargeAdvice =
  `raise BITACORA_KAFKA_UNPACKED_BYTES_MAX (in the library, unpackedBytesMax), at most to ${unpackedBytesRange.max}. ` +
  'If the batch is larger still, copy the topic with MirrorMaker to a new one, which will have smaller batches';

/** Adds the advice to the error of a batch that unpacks to too much. Returns any other error as it is. */
export function withAdvice<T>(error: T): T | CodecError {
  const isTooLarge = error instanceof CodecError && error.reason === 'too-large';
  return isTooLarge ? new CodecError('too-large', `${error.message}; ${tooLargeAdvice}`) : error;
}

const advice: Record<UnreadableReason, string> = {
  crc: 'if it stays unreadable, check the disk of the broker',
  format: 'inspect it with kafka-dump-log.sh --deep-iteration',
  old_format: 'copy the topic to a new one, which will have the current format',
  codec: 'inspect it with kafka-dump-log.sh --deep-iteration',
  too_large: tooLargeAdvice,
  broker:
    'the log of the broker names the damaged file. Restore it from a backup, or start "bitacora broker", or the node that ' +
    'runs the broker, once with ACCEPT_DATA_LOSS=true',
};

/**
 * A batch cannot be read. The reader fetches it again and never skips it, because it may hold the last value of a key.
 */
export class UnreadableBatchError extends Error {
  readonly reason: UnreadableReason;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;

  constructor(
    reason: UnreadableReason,
    place: { readonly topic: string; readonly partition: number; readonly offset: number },
    detail: string,
    options?: { cause?: unknown },
  ) {
    const { topic, partition, offset } = place;
    super(
      `cannot read the batch at offset ${offset} in partition ${partition} of topic "${topic}" (${detail}), so the partition ` +
        `is stuck there; retrying. Advice: ${advice[reason]}.`,
      options,
    );
    this.name = 'UnreadableBatchError';
    this.reason = reason;
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
  }
}

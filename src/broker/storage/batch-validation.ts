import { CodecError } from '../../kafka/protocol/codecs.ts';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import {
  announcedBytes,
  type BatchHeader,
  batchHeaderBytes,
  hasSoundCrc,
  readHeader,
  recordBytes,
  walkRecords,
} from '../../kafka/protocol/record-batch.ts';
import { WireError } from '../../kafka/protocol/wire.ts';
import type { LogConfig } from './log-types.ts';

/**
 * The size limit of a batch after decompression. A batch that is decompressed for validation is refused if it is
 * larger, to protect the memory.
 */
const unpackedBytesMax = 64 * 1024 * 1024;
/**
 * The most records that a batch may have. Checking or compacting a batch blocks the event loop, so this limits how long
 * other clients wait.
 */
const batchRecordsMax = 500_000;
const magicAt = 16;
const noTimestamp = -1;
/** The most invalid records that an error response lists. A hostile batch may have millions. */
const recordErrorsMax = 100;

export interface RecordError {
  /** The record's index in the batch. */
  readonly index: number;
  readonly message: string;
}

/** The error for a batch with invalid records. It lists these records for the client (KIP-467). */
export class RejectedRecords extends KafkaError {
  readonly records: readonly RecordError[];

  constructor(error: 'INVALID_RECORD' | 'INVALID_TIMESTAMP', records: readonly RecordError[]) {
    super(error, `The batch has invalid records. ${records[0]!.message}`);
    this.records = records;
  }
}

/**
 * Validates a client's batch as Kafka does, and returns its header. The records of a compressed batch are left to
 * `checkCompressedRecords`. Throws a `KafkaError` CORRUPT_MESSAGE, UNSUPPORTED_FOR_MESSAGE_FORMAT, INVALID_RECORD,
 * INVALID_TIMESTAMP, MESSAGE_TOO_LARGE or RECORD_LIST_TOO_LARGE.
 */
export function checkBatch(batch: Buffer, config: LogConfig, nowMs: number): BatchHeader {
  const header = soundHeader(batch);
  checkSize(header.bytes, config);
  checkClaims(header, config);
  if (header.codec === undefined) {
    checkRecords(batch.subarray(batchHeaderBytes, header.bytes), header, config, nowMs);
  } else if (header.maxTimestampMs > timestampLimits(config, nowMs).latestMs) {
    throw new KafkaError('INVALID_TIMESTAMP', `Timestamp ${header.maxTimestampMs} is too far in the future.`);
  }
  return header;
}

/**
 * Checks the format, CRC and size of a batch that the broker has built, and returns its header. Throws a `KafkaError`
 * if a check fails.
 */
export function checkOwnBatch(batch: Buffer, config: LogConfig): BatchHeader {
  const header = soundHeader(batch);
  checkSize(header.bytes, config);
  return header;
}

/**
 * Decompresses a batch and validates its records, if the topic is compacted or limits how old timestamps may be. Other
 * topics skip this check, so their consumers are the first to notice unreadable records. Returns undefined if there is
 * nothing to check. Rejects with a `KafkaError` INVALID_RECORD, INVALID_TIMESTAMP or CORRUPT_MESSAGE.
 */
export function checkCompressedRecords(batch: Buffer, config: LogConfig, nowMs: number): Promise<void> | undefined {
  const limitsPast = timestampLimits(config, nowMs).earliestMs > -Infinity;
  if (!config.cleanupPolicy.compact && !limitsPast) return undefined;
  // Skip a batch that is uncompressed, damaged or has too many records. `checkBatch` handles those.
  const header = headerOrNone(batch);
  if (header?.codec === undefined || header.count > batchRecordsMax || !hasSoundCrc(batch, 0, header.bytes)) {
    return undefined;
  }
  return recordBytes(batch, 0, header, unpackedBytesMax).then(
    (bytes) => checkRecords(bytes, header, config, nowMs),
    (error: unknown) => {
      if (!(error instanceof CodecError)) throw error;
      const name = error.reason === 'too-large' ? 'INVALID_RECORD' : 'CORRUPT_MESSAGE';
      throw new KafkaError(name, error.message, { cause: error });
    },
  );
}

function headerOrNone(batch: Buffer): BatchHeader | undefined {
  try {
    return readHeader(batch);
  } catch {
    return undefined;
  }
}

function soundHeader(batch: Buffer): BatchHeader {
  // Detect the old record formats 0 and 1. All formats store their version at the same byte.
  if (batch.length > magicAt && (batch[magicAt] === 0 || batch[magicAt] === 1)) {
    throw new KafkaError('UNSUPPORTED_FOR_MESSAGE_FORMAT', `Record format ${batch[magicAt]} is not supported.`);
  }
  const header = readHeaderOf(batch);
  if (announcedBytes(batch, 0) !== batch.length) {
    throw new KafkaError('INVALID_RECORD', 'Each partition in a request must have exactly one batch.');
  }
  if (!hasSoundCrc(batch, 0, header.bytes)) throw new KafkaError('CORRUPT_MESSAGE', 'The CRC of the batch is wrong.');
  return header;
}

function readHeaderOf(batch: Buffer): BatchHeader {
  try {
    return readHeader(batch);
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    throw new KafkaError('CORRUPT_MESSAGE', error.message, { cause: error });
  }
}

function checkSize(bytes: number, { maxMessageBytes, segmentBytes }: LogConfig): void {
  if (bytes > maxMessageBytes) {
    throw new KafkaError('MESSAGE_TOO_LARGE', `The batch has ${bytes} bytes; max.message.bytes is ${maxMessageBytes}.`);
  }
  if (bytes > segmentBytes) {
    throw new KafkaError('RECORD_LIST_TOO_LARGE', `The batch has ${bytes} bytes; segment.bytes is ${segmentBytes}.`);
  }
}

function checkClaims(header: BatchHeader, { messageTimestampType }: LogConfig): void {
  const { baseOffset, lastOffset, count, producerId, baseTimestampMs, maxTimestampMs } = header;
  const refuse = (message: string): never => {
    throw new KafkaError('INVALID_RECORD', message);
  };
  if (header.isControl) refuse('Clients must not write control records.');
  if (baseOffset !== 0) refuse(`The base offset of a new batch must be 0, not ${baseOffset}.`);
  if (count > batchRecordsMax) refuse(`The batch has ${count} records; up to ${batchRecordsMax} are allowed.`);
  if (count < 1 || count !== lastOffset + 1) refuse(`The batch has ${count} records over ${lastOffset + 1} offsets.`);
  if (producerId < -1 || !Number.isSafeInteger(producerId)) refuse(`Producer id ${producerId} is invalid.`);
  if (producerId >= 0 && (header.producerEpoch < 0 || header.baseSequence < 0)) {
    refuse(
      `The batch of producer ${producerId} has epoch ${header.producerEpoch} and sequence ${header.baseSequence}.`,
    );
  }
  if (header.isTransactional && producerId < 0) refuse('A transactional batch must have a producer id.');
  if (maxTimestampMs < -1 || !Number.isSafeInteger(maxTimestampMs)) {
    throw new KafkaError('INVALID_TIMESTAMP', `Timestamp ${maxTimestampMs} is invalid.`);
  }
  // Refuse a base timestamp that JavaScript cannot hold exactly. The records' timestamps are relative to it, so
  // compaction could not rewrite them correctly.
  if (!Number.isSafeInteger(baseTimestampMs)) {
    throw new KafkaError('INVALID_TIMESTAMP', `Timestamp ${baseTimestampMs} is invalid.`);
  }
  if (header.isLogAppendTime && messageTimestampType === 'CreateTime') {
    throw new KafkaError('INVALID_TIMESTAMP', 'Only the broker may set the timestamp type LogAppendTime.');
  }
}

/** Checks the number of records, their offsets, their timestamps, and their keys on a compacted topic. */
function checkRecords(bytes: Buffer, header: BatchHeader, config: LogConfig, nowMs: number): void {
  const { count, baseTimestampMs } = header;
  const { compact } = config.cleanupPolicy;
  const { earliestMs, latestMs } = timestampLimits(config, nowMs);
  const errors: RecordError[] = [];
  let name: 'INVALID_RECORD' | 'INVALID_TIMESTAMP' = 'INVALID_RECORD';
  const reject = (message: string): void => {
    if (errors.length < recordErrorsMax) errors.push({ index, message });
  };
  let index = 0;
  try {
    walkRecords(bytes, count, ({ offsetDelta, timestampDelta, keyLength }) => {
      if (offsetDelta !== index) {
        throw new KafkaError('INVALID_RECORD', `Record ${index} of the batch has offset ${offsetDelta}.`);
      }
      const timestampMs = baseTimestampMs + timestampDelta;
      if (compact && keyLength < 0) {
        reject('Records of a compacted topic must have a key.');
      } else if ((timestampMs < earliestMs && timestampMs !== noTimestamp) || timestampMs > latestMs) {
        name = 'INVALID_TIMESTAMP';
        reject(`Timestamp ${timestampMs} must be from ${earliestMs} to ${latestMs}.`);
      }
      index += 1;
    });
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    throw new KafkaError('CORRUPT_MESSAGE', error.message, { cause: error });
  }
  if (errors.length > 0) throw new RejectedRecords(name, errors);
}

/**
 * Returns the range of timestamps that `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms` allow.
 */
function timestampLimits(config: LogConfig, nowMs: number): { earliestMs: number; latestMs: number } {
  if (config.messageTimestampType === 'LogAppendTime') return { earliestMs: -Infinity, latestMs: Infinity };
  const { timestampBeforeMaxMs, timestampAfterMaxMs } = config;
  const earliestMs = timestampBeforeMaxMs === Number.MAX_SAFE_INTEGER ? -Infinity : nowMs - timestampBeforeMaxMs;
  return { earliestMs, latestMs: nowMs + timestampAfterMaxMs };
}

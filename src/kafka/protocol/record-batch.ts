import { crc32c } from '../../runtime/crc32c.ts';
import type { Codec } from './codecs.ts';
import { compress, type WritableCodec } from './compress.ts';
import { unpack } from './unpack.ts';
import { WireError, WireReader, WireWriter, writeInt64 } from './wire.ts';

/**
 * Record batches of format version 2 (https://kafka.apache.org/documentation/#recordbatch):
 *
 *     0 baseOffset 8 | 8 batchLength 4 | 12 partitionLeaderEpoch 4 | 16 magic 1 | 17 crc 4 | 21 attributes 2 |
 *     23 lastOffsetDelta 4 | 27 baseTimestamp 8 | 35 maxTimestamp 8 | 43 producerId 8 | 51 producerEpoch 2 |
 *     53 baseSequence 4 | 57 count 4 | 61 records
 *
 * batchLength counts from byte 12. The CRC-32C covers everything from byte 21, so a broker can set the base offset and
 * the leader epoch without computing it again.
 */
export const batchHeaderBytes = 61;
/**
 * The size of a batch's first two fields, baseOffset and batchLength. The value of batchLength does not include them.
 */
export const batchPrefixBytes = 12;

const at = {
  baseOffset: 0,
  batchLength: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  count: 57,
} as const;

const codecs: readonly (Codec | undefined)[] = [undefined, 'gzip', 'snappy', 'lz4', 'zstd'];
const codecMask = 0x07;
const logAppendTimeFlag = 0x08;
const transactionalFlag = 0x10;
const controlFlag = 0x20;
const deleteHorizonFlag = 0x40;

export interface BatchHeader {
  readonly baseOffset: number;
  /** The offset of the last record, even if compaction has removed it. */
  readonly lastOffset: number;
  /** Size of the whole batch. */
  readonly bytes: number;
  readonly leaderEpoch: number;
  readonly attributes: number;
  /** The codec, or undefined if the batch is not compressed. */
  readonly codec: Codec | undefined;
  readonly isLogAppendTime: boolean;
  readonly isTransactional: boolean;
  readonly isControl: boolean;
  /** Whether the base timestamp is the time when tombstones and markers may be removed (KIP-534). */
  readonly hasDeleteHorizon: boolean;
  readonly baseTimestampMs: number;
  readonly maxTimestampMs: number;
  /** The producer's id, or -1 if the producer is not idempotent. */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly count: number;
}

/**
 * Returns the size of the batch at `offset` according to its unchecked length field, or undefined if that field is cut
 * short.
 */
export function announcedBytes(buffer: Buffer, offset: number): number | undefined {
  if (buffer.length - offset < batchPrefixBytes) return undefined;
  return buffer.readInt32BE(offset + at.batchLength) + batchPrefixBytes;
}

/**
 * Reads the header at `offset`. Throws a `WireError` unless the whole batch is there. Does not check the CRC: see
 * `hasSoundCrc`.
 */
export function readHeader(buffer: Buffer, offset = 0): BatchHeader {
  const there = buffer.length - offset;
  if (there < batchHeaderBytes) {
    throw new WireError(`a batch header has ${batchHeaderBytes} bytes, but only ${there} are there`);
  }
  const bytes = announcedBytes(buffer, offset)!;
  if (bytes < batchHeaderBytes || bytes > there) {
    throw new WireError(`a batch announces ${bytes} bytes, but ${there} are there`);
  }
  const magic = buffer.readInt8(offset + at.magic);
  if (magic !== 2) throw new WireError(`a batch has format version ${magic}; only 2 is supported`);
  const attributes = buffer.readInt16BE(offset + at.attributes);
  const codecId = attributes & codecMask;
  if (codecId >= codecs.length) throw new WireError(`a batch has unknown codec ${codecId}`);
  const reader = new WireReader(buffer, offset + at.lastOffsetDelta);
  const lastOffsetDelta = reader.int32();
  const baseTimestampMs = reader.int64();
  const maxTimestampMs = reader.int64();
  const producerId = reader.int64();
  const producerEpoch = reader.int16();
  const baseSequence = reader.int32();
  const count = reader.int32();
  if (lastOffsetDelta < 0 || count < 0 || count > lastOffsetDelta + 1) {
    throw new WireError(`a batch has ${count} records over ${lastOffsetDelta + 1} offsets`);
  }
  const baseOffset = new WireReader(buffer, offset + at.baseOffset).int64();
  return {
    baseOffset,
    lastOffset: baseOffset + lastOffsetDelta,
    bytes,
    leaderEpoch: buffer.readInt32BE(offset + at.leaderEpoch),
    attributes,
    codec: codecs[codecId],
    isLogAppendTime: (attributes & logAppendTimeFlag) !== 0,
    isTransactional: (attributes & transactionalFlag) !== 0,
    isControl: (attributes & controlFlag) !== 0,
    hasDeleteHorizon: (attributes & deleteHorizonFlag) !== 0,
    baseTimestampMs,
    maxTimestampMs,
    producerId,
    producerEpoch,
    baseSequence,
    count,
  };
}

/**
 * Returns the last offset of the batch at `offset`, or undefined if `readHeader` would throw. It allocates nothing,
 * since a replay calls it for tens of thousands of batches in each response.
 */
export function lastOffsetAt(buffer: Buffer, offset: number): number | undefined {
  const bytes = announcedBytes(buffer, offset);
  if (bytes === undefined || bytes < batchHeaderBytes || bytes > buffer.length - offset) return undefined;
  const codecId = buffer.readInt16BE(offset + at.attributes) & codecMask;
  if (buffer.readInt8(offset + at.magic) !== 2 || codecId >= codecs.length) return undefined;
  const lastOffsetDelta = buffer.readInt32BE(offset + at.lastOffsetDelta);
  const count = buffer.readInt32BE(offset + at.count);
  if (lastOffsetDelta < 0 || count < 0 || count > lastOffsetDelta + 1) return undefined;
  const baseOffset = buffer.readInt32BE(offset) * 0x1_0000_0000 + buffer.readUInt32BE(offset + 4);
  return baseOffset + lastOffsetDelta;
}

/** Checks the CRC of the batch at `offset`, which has `bytes` bytes. */
export function hasSoundCrc(buffer: Buffer, offset: number, bytes: number): boolean {
  return buffer.readUInt32BE(offset + at.crc) === crc32c(buffer.subarray(offset + at.attributes, offset + bytes));
}

/** Sets the offset and leader epoch of a batch in place. The CRC does not cover them. */
export function assignOffset(buffer: Buffer, offset: number, baseOffset: number, leaderEpoch: number): void {
  writeInt64(buffer, baseOffset, offset + at.baseOffset);
  buffer.writeInt32BE(leaderEpoch, offset + at.leaderEpoch);
}

/** Sets the time of the append (`message.timestamp.type=LogAppendTime`) and the new CRC in place. */
export function assignAppendTime(buffer: Buffer, offset: number, bytes: number, timestampMs: number): void {
  const attributes = buffer.readInt16BE(offset + at.attributes) | logAppendTimeFlag;
  buffer.writeInt16BE(attributes, offset + at.attributes);
  writeInt64(buffer, timestampMs, offset + at.maxTimestamp);
  buffer.writeUInt32BE(crc32c(buffer.subarray(offset + at.attributes, offset + bytes)), offset + at.crc);
}

/** A compressed copy of an uncompressed batch, or the batch itself if compression would not make it smaller. */
export async function compressedBatch(batch: Buffer, codec: WritableCodec): Promise<Buffer> {
  const records = await compress(codec, batch.subarray(batchHeaderBytes));
  if (batchHeaderBytes + records.length >= batch.length) return batch;
  const packed = Buffer.concat([batch.subarray(0, batchHeaderBytes), records]);
  packed.writeInt32BE(packed.length - batchPrefixBytes, at.batchLength);
  packed.writeInt16BE(batch.readInt16BE(at.attributes) | codecs.indexOf(codec), at.attributes);
  packed.writeUInt32BE(crc32c(packed.subarray(at.attributes)), at.crc);
  return packed;
}

/** The records of the batch at `offset`, decompressed to at most `bytesMax` bytes. Rejects with a `CodecError`. */
export async function recordBytes(
  buffer: Buffer,
  offset: number,
  header: BatchHeader,
  bytesMax: number,
): Promise<Buffer> {
  const packed = buffer.subarray(offset + batchHeaderBytes, offset + header.bytes);
  return header.codec === undefined || header.count === 0 ? packed : unpack(header.codec, packed, bytesMax);
}

/**
 * The size limit for the headers of one record. Larger headers are neither parsed nor checked. A compressed record of
 * 61 KB may have 30 million headers, and parsing them would take seconds.
 */
export const headerBytesMax = 256 * 1024;

/** Where a record is in the bytes of its batch. A length of -1 means null. One object is reused for all records. */
export interface RecordSpan {
  /** Where the record begins, including its length field. */
  start: number;
  end: number;
  offsetDelta: number;
  timestampDelta: number;
  keyStart: number;
  keyLength: number;
  valueStart: number;
  valueLength: number;
  /** Where the record's headers begin, starting with their count. */
  headersStart: number;
}

/**
 * Calls `visit` for each of the `count` records in `bytes`, with the same object. Throws a `WireError` if the bytes are
 * not exactly that many records.
 */
export function walkRecords(bytes: Buffer, count: number, visit: (record: RecordSpan) => void): void {
  const span: RecordSpan = {
    start: 0,
    end: 0,
    offsetDelta: 0,
    timestampDelta: 0,
    keyStart: 0,
    keyLength: 0,
    valueStart: 0,
    valueLength: 0,
    headersStart: 0,
  };
  const reader = new WireReader(bytes);
  for (let index = 0; index < count; index += 1) {
    span.start = reader.at;
    const length = reader.varint();
    if (length < 0 || length > reader.remaining) {
      throw new WireError(`a record announces ${length} bytes, but ${reader.remaining} are there`);
    }
    span.end = reader.at + length;
    reader.skip(1);
    span.timestampDelta = reader.varlong();
    span.offsetDelta = reader.varint();
    span.keyLength = skipNullable(reader);
    span.keyStart = reader.at - Math.max(span.keyLength, 0);
    span.valueLength = skipNullable(reader);
    span.valueStart = reader.at - Math.max(span.valueLength, 0);
    span.headersStart = reader.at;
    if (span.end - reader.at > headerBytesMax) reader.at = span.end;
    else skipHeaders(reader);
    if (reader.at !== span.end) throw new WireError('a record does not have its announced length');
    visit(span);
  }
  if (reader.remaining > 0) throw new WireError(`${reader.remaining} bytes follow the last record of a batch`);
}

/**
 * Skips a length-prefixed field. Returns its length, or -1 for null. Like Kafka, it treats any negative length as null.
 */
function skipNullable(reader: WireReader): number {
  const length = reader.varint();
  if (length < 0) return -1;
  if (length > 0) reader.skip(length);
  return length;
}

/**
 * Checks and skips the headers of a record. They must be checked, because consumers stop at headers that they cannot
 * read.
 */
function skipHeaders(reader: WireReader): void {
  const count = reader.varint();
  if (count < 0) throw new WireError(`a record has ${count} headers`);
  for (let left = count; left > 0; left -= 1) {
    if (skipNullable(reader) < 0) throw new WireError('a record header has no name');
    skipNullable(reader);
  }
}

export interface NewRecord {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers?: ReadonlyArray<readonly [name: string, value: Buffer | null]>;
  /** The encoded headers of another record, including their count. They replace `headers`. */
  readonly headerBytes?: Buffer;
  readonly timestampMs: number;
  /** The record's offset relative to the batch's base. It defaults to the record's index in the batch. */
  readonly offsetDelta?: number;
}

export interface NewBatch {
  readonly baseOffset?: number;
  /** The batch's last offset, relative to its base. It defaults to that of the last record. */
  readonly lastOffsetDelta?: number;
  readonly leaderEpoch?: number;
  readonly producerId?: number;
  readonly producerEpoch?: number;
  readonly baseSequence?: number;
  readonly isTransactional?: boolean;
  readonly isControl?: boolean;
  readonly isLogAppendTime?: boolean;
  /** When tombstones in the batch may be removed. It replaces the base timestamp (KIP-534). */
  readonly deleteHorizonMs?: number;
  readonly records: readonly NewRecord[];
}

/** Writes an uncompressed batch. */
export function writeBatch(batch: NewBatch): Buffer {
  const { records } = batch;
  const baseTimestampMs = batch.deleteHorizonMs ?? records[0]?.timestampMs ?? -1;
  const body = new WireWriter();
  let maxTimestampMs = -1;
  for (const [index, record] of records.entries()) {
    maxTimestampMs = Math.max(maxTimestampMs, record.timestampMs);
    writeRecord(body, record, record.timestampMs - baseTimestampMs, record.offsetDelta ?? index);
  }
  const lastDelta = records.length === 0 ? 0 : (records.at(-1)!.offsetDelta ?? records.length - 1);
  const bytes = body.finish();
  const buffer = Buffer.alloc(batchHeaderBytes + bytes.length);
  bytes.copy(buffer, batchHeaderBytes);
  sealBatch(buffer, batch, {
    codecId: 0,
    count: records.length,
    lastOffsetDelta: batch.lastOffsetDelta ?? lastDelta,
    baseTimestampMs,
    maxTimestampMs,
  });
  return buffer;
}

interface Assembly {
  readonly codecId: number;
  readonly count: number;
  readonly lastOffsetDelta: number;
  readonly baseTimestampMs: number;
  readonly maxTimestampMs: number;
}

/** Writes the header of a batch whose records are in place and fill the rest of the buffer. */
export function sealBatch(buffer: Buffer, batch: Omit<NewBatch, 'records'>, assembly: Assembly): void {
  const attributes =
    assembly.codecId |
    (batch.isLogAppendTime ? logAppendTimeFlag : 0) |
    (batch.isTransactional ? transactionalFlag : 0) |
    (batch.isControl ? controlFlag : 0) |
    (batch.deleteHorizonMs === undefined ? 0 : deleteHorizonFlag);
  assignOffset(buffer, 0, batch.baseOffset ?? 0, batch.leaderEpoch ?? -1);
  buffer.writeInt32BE(buffer.length - batchPrefixBytes, at.batchLength);
  buffer.writeInt8(2, at.magic);
  buffer.writeInt16BE(attributes, at.attributes);
  buffer.writeInt32BE(assembly.lastOffsetDelta, at.lastOffsetDelta);
  writeInt64(buffer, assembly.baseTimestampMs, at.baseTimestamp);
  writeInt64(buffer, assembly.maxTimestampMs, at.maxTimestamp);
  writeInt64(buffer, batch.producerId ?? -1, at.producerId);
  buffer.writeInt16BE(batch.producerEpoch ?? -1, at.producerEpoch);
  buffer.writeInt32BE(batch.baseSequence ?? -1, at.baseSequence);
  buffer.writeInt32BE(assembly.count, at.count);
  buffer.writeUInt32BE(crc32c(buffer.subarray(at.attributes)), at.crc);
}

function writeRecord(writer: WireWriter, record: NewRecord, timestampDelta: number, offsetDelta: number): void {
  const inner = new WireWriter((record.key?.length ?? 0) + (record.value?.length ?? 0) + 64);
  inner.int8(0);
  inner.varlong(timestampDelta);
  inner.varint(offsetDelta);
  writeNullable(inner, record.key);
  writeNullable(inner, record.value);
  if (record.headerBytes === undefined) writeHeaders(inner, record.headers ?? []);
  else inner.bytes(record.headerBytes);
  const bytes = inner.finish();
  writer.varint(bytes.length);
  writer.bytes(bytes);
}

function writeHeaders(writer: WireWriter, headers: NonNullable<NewRecord['headers']>): void {
  writer.varint(headers.length);
  for (const [name, value] of headers) {
    const length = Buffer.byteLength(name);
    writer.varint(length);
    writer.text(name, length);
    writeNullable(writer, value);
  }
}

function writeNullable(writer: WireWriter, value: Buffer | null): void {
  writer.varint(value === null ? -1 : value.length);
  if (value !== null) writer.bytes(value);
}

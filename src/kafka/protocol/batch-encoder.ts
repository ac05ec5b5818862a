import { copyBytes, type Memory, memoryOf } from '../../runtime/copy-bytes.ts';
import { batchHeaderBytes, sealBatch } from './record-batch.ts';
import { RecordRun } from './record-run.ts';

/** The headers of a record as Kafka has them: a name may be repeated, and a value may be null. */
export type HeaderList = readonly (readonly [name: string, value: Buffer | null])[];

type Headers = ReadonlyMap<string, Buffer> | HeaderList;

/** A record to write. Its offset is its position in the batch. */
export interface EncodableRecord {
  readonly key: Buffer | null;
  /** null deletes the key (a tombstone). */
  readonly value: Buffer | null;
  readonly headers?: Headers | undefined;
  /** Kafka ignores this timestamp if the topic has message.timestamp.type=LogAppendTime. */
  readonly timestampMs: number;
}

/** One record of a batch, or several. */
export type BatchItem = EncodableRecord | RecordRun;

/**
 * The producer's id, epoch and sequence number in a batch. The broker uses them to detect a duplicate batch (KIP-98).
 */
export interface BatchProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly isTransactional?: boolean;
}

const firstBytes = 64 * 1024;
/**
 * The most bytes that a record's lengths, deltas and attributes can take: six varints of 5 bytes, one of 10, and one
 * byte.
 */
const recordOverheadBytes = 41;
const headerOverheadBytes = 10;

/**
 * Writes uncompressed record batches of format 2. All appends go through here, so it makes one pass over one buffer and
 * allocates nothing for a record.
 */
export class BatchEncoder {
  #buffer = Buffer.allocUnsafeSlow(firstBytes);
  #memory: Memory | undefined;
  #usedBytes = 0;

  /** Encodes a batch of at least one record. The result is valid until the next call. */
  encode(records: readonly BatchItem[], producer: BatchProducer): Buffer {
    this.clear();
    return this.add(records, producer);
  }

  /** Resets the buffer for reuse. Later batches overwrite those that were encoded before. */
  clear(): void {
    this.#usedBytes = 0;
  }

  /**
   * Encodes a batch of at least one record without overwriting earlier batches. The result is valid until `clear` or
   * `encode` is called.
   */
  add(records: readonly BatchItem[], producer: BatchProducer): Buffer {
    const bytesMax = batchHeaderBytes + recordsBytesMax(records);
    if (this.#buffer.length - this.#usedBytes < bytesMax) {
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(bytesMax, this.#buffer.length * 2));
      this.#usedBytes = 0;
    }
    const start = this.#usedBytes;
    const buffer = this.#buffer;
    const baseTimestampMs = records[0]!.timestampMs;
    let maxTimestampMs = baseTimestampMs;
    let at = start + batchHeaderBytes;
    let index = 0;
    for (const record of records) {
      const { timestampMs } = record;
      if (timestampMs > maxTimestampMs) maxTimestampMs = timestampMs;
      const timestampDelta = zigzag(timestampMs - baseTimestampMs);
      if (record instanceof RecordRun) {
        if (this.#memory?.bytes !== buffer) this.#memory = memoryOf(buffer);
        at = writeRun(this.#memory, record, timestampDelta, index, at);
        index += record.length;
        continue;
      }
      at = writeUvarint(buffer, zigzag(recordBytes(record, timestampDelta, index)), at);
      buffer[at] = 0;
      at = writeUvarint(buffer, timestampDelta, at + 1);
      at = writeUvarint(buffer, zigzag(index), at);
      at = writeNullable(buffer, record.key, at);
      at = writeNullable(buffer, record.value, at);
      at = record.headers === undefined ? writeUvarint(buffer, 0, at) : writeHeaders(buffer, record.headers, at);
      index += 1;
    }
    const batch = buffer.subarray(start, at);
    sealBatch(batch, producer, {
      codecId: 0,
      count: index,
      lastOffsetDelta: index - 1,
      baseTimestampMs,
      maxTimestampMs,
    });
    this.#usedBytes = at;
    return batch;
  }
}

/** Encodes all records of a `RecordRun`. `firstIndex` is the index of its first record in the batch. */
function writeRun(to: Memory, run: RecordRun, timestampDelta: number, firstIndex: number, start: number): number {
  const { bytes: buffer } = to;
  const { bounds } = run;
  const from = memoryOf(run.bytes).view;
  const fixedBytes = 2 + uvarintBytes(timestampDelta);
  let at = start;
  for (let i = 0, index = 2 * firstIndex; i < bounds.length; i += 4, index += 2) {
    const keyLength = bounds[i + 1]! - bounds[i]!;
    const valueLength = bounds[i + 3]! - bounds[i + 2]!;
    const lengthBytes = uvarintBytes(index) + uvarintBytes(2 * keyLength) + uvarintBytes(2 * valueLength);
    at = writeUvarint(buffer, 2 * (fixedBytes + lengthBytes + keyLength + valueLength), at);
    buffer[at] = 0;
    at = writeUvarint(buffer, index, writeUvarint(buffer, timestampDelta, at + 1));
    at = writeUvarint(buffer, 2 * keyLength, at);
    copyBytes(to, at, from, bounds[i]!, keyLength);
    at = writeUvarint(buffer, 2 * valueLength, at + keyLength);
    copyBytes(to, at, from, bounds[i + 2]!, valueLength);
    buffer[at + valueLength] = 0;
    at += valueLength + 1;
  }
  return at;
}

export function recordCountOf(items: readonly BatchItem[]): number {
  let count = 0;
  for (const item of items) count += item instanceof RecordRun ? item.length : 1;
  return count;
}

export function recordsBytesMax(records: readonly BatchItem[]): number {
  let bytes = 0;
  for (let index = 0; index < records.length; index += 1) bytes += recordBytesMax(records[index]!);
  return bytes;
}

/** Returns the most bytes that the record, or all records of the run, can take in a batch. */
export function recordBytesMax(item: BatchItem): number {
  if (item instanceof RecordRun) return item.length * recordOverheadBytes + item.contentBytes;
  const { key, value, headers } = item;
  let bytes = recordOverheadBytes + (key === null ? 0 : key.length) + (value === null ? 0 : value.length);
  if (headers !== undefined) {
    for (const [name, content] of headers) {
      bytes += headerOverheadBytes + Buffer.byteLength(name) + (content?.length ?? 0);
    }
  }
  return bytes;
}

/** Returns the encoded size of a record without its length field. */
function recordBytes(record: EncodableRecord, timestampDelta: number, index: number): number {
  const { key, value, headers } = record;
  const bytes =
    1 +
    uvarintBytes(timestampDelta) +
    uvarintBytes(zigzag(index)) +
    (key === null ? 1 : uvarintBytes(zigzag(key.length)) + key.length) +
    (value === null ? 1 : uvarintBytes(zigzag(value.length)) + value.length);
  return headers === undefined ? bytes + 1 : bytes + headersBytes(headers);
}

function countOf(headers: Headers): number {
  return 'size' in headers ? headers.size : headers.length;
}

function headersBytes(headers: Headers): number {
  let bytes = uvarintBytes(zigzag(countOf(headers)));
  for (const [name, content] of headers) {
    const nameBytes = Buffer.byteLength(name);
    bytes += uvarintBytes(zigzag(nameBytes)) + nameBytes;
    bytes += content === null ? 1 : uvarintBytes(zigzag(content.length)) + content.length;
  }
  return bytes;
}

function writeHeaders(buffer: Buffer, headers: Headers, start: number): number {
  let at = writeUvarint(buffer, zigzag(countOf(headers)), start);
  for (const [name, content] of headers) {
    const nameBytes = Buffer.byteLength(name);
    at = writeUvarint(buffer, zigzag(nameBytes), at);
    buffer.write(name, at, nameBytes, 'utf8');
    at = writeNullable(buffer, content, at + nameBytes);
  }
  return at;
}

function writeNullable(buffer: Buffer, value: Buffer | null, start: number): number {
  if (value === null) {
    buffer[start] = 1;
    return start + 1;
  }
  const at = writeUvarint(buffer, zigzag(value.length), start);
  buffer.set(value, at);
  return at + value.length;
}

/**
 * Returns the zigzag encoding of a value. It is exact below 2^52, which even the largest input, a difference of
 * timestamps, never reaches.
 */
export function zigzag(value: number): number {
  return value >= 0 ? value * 2 : -value * 2 - 1;
}

export function uvarintBytes(value: number): number {
  if (value < 0x4000) return value < 0x80 ? 1 : 2;
  let bytes = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 128)) bytes += 1;
  return bytes;
}

export function writeUvarint(buffer: Buffer, value: number, start: number): number {
  let at = start;
  let rest = value;
  while (rest >= 0x80) {
    buffer[at] = (rest & 0x7f) | 0x80;
    at += 1;
    rest = rest <= 0x7fff_ffff ? rest >> 7 : Math.floor(rest / 128);
  }
  buffer[at] = rest;
  return at + 1;
}

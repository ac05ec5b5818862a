import { excessiveHeaders, type RecordHeaders, type RecordSlices, wholeBatch } from '../log.ts';
import { type BatchHeader, headerBytesMax } from '../protocol/record-batch.ts';
import { headersAt } from '../protocol/record-headers.ts';
import { WireError, WireReader } from '../protocol/wire.ts';

/**
 * The most records in one `RecordSlices`. Larger batches are split. Arrays of this length stay in a processor's cache.
 */
export const { recordsMax: sliceRecordsMax } = wholeBatch;
/**
 * A batch is also split once the headers of a `RecordSlices` add up to this size, because headers take much longer to
 * parse than other bytes.
 */
const { headerBytesMax: sliceHeaderBytesMax } = wholeBatch;

const noBytes = Buffer.alloc(0);

/**
 * Fills the columns of `RecordSlices` from the records of one batch, without copying them. It accepts exactly what
 * `walkRecords` in record-batch.ts accepts. A replay spends its time in this loop, so the code is written out here: no
 * objects, closures or calls for a record whose numbers have one or two bytes, as nearly all have.
 *
 * Unlike `walkRecords`, it
 * - skips records below the position, because a Fetch from the middle of a batch returns the whole batch;
 * - rejects records beyond the last offset of the batch, because the position would go back afterwards.
 */
export class BatchColumns {
  readonly #offsets = new Float64Array(sliceRecordsMax);
  readonly #timestampsMs = new Float64Array(sliceRecordsMax);
  readonly #keyStarts = new Float64Array(sliceRecordsMax);
  readonly #keyLengths = new Int32Array(sliceRecordsMax);
  readonly #valueStarts = new Float64Array(sliceRecordsMax);
  readonly #valueLengths = new Int32Array(sliceRecordsMax);
  #headers: Map<number, RecordHeaders> | undefined;
  /** The headers that were read last, and where they are in the batch. */
  #last: RecordHeaders | undefined;
  #lastStart = 0;
  #lastEnd = 0;
  #partition = 0;
  #bytes: Buffer = noBytes;
  /** Reads the varints that have more than two bytes. */
  #reader = new WireReader(noBytes);
  #at = 0;
  #left = 0;
  /** How many records, and how many bytes of headers, `next` has already returned from the current slice. */
  #sliceRecords = 0;
  #sliceHeaderBytes = 0;
  /** The next offset to deliver. */
  #position = 0;
  #baseOffset = 0;
  #lastOffset = -1;
  #leaderEpoch = -1;
  #producerId = -1;
  #producerEpoch = -1;
  #baseTimestampMs = 0;
  /** The timestamp that all records of the batch share, or NaN if each has its own. */
  #appendTimeMs = Number.NaN;

  /** Starts to read a batch. `bytes` has its unpacked records. */
  start(partition: number, bytes: Buffer, header: BatchHeader, position: number): void {
    this.#partition = partition;
    this.#bytes = bytes;
    this.#last = undefined;
    this.#reader = new WireReader(bytes);
    this.#at = 0;
    this.#left = header.count;
    this.#beginSlice();
    this.#position = position;
    this.#baseOffset = header.baseOffset;
    this.#lastOffset = header.lastOffset;
    this.#leaderEpoch = header.leaderEpoch;
    this.#producerId = header.producerId;
    this.#producerEpoch = header.producerEpoch;
    this.#baseTimestampMs = header.baseTimestampMs;
    this.#appendTimeMs = header.isLogAppendTime ? header.maxTimestampMs : Number.NaN;
  }

  /** Releases the batch's memory. */
  end(): void {
    this.#bytes = noBytes;
    this.#last = undefined;
    this.#reader = new WireReader(noBytes);
    this.#headers = undefined;
    this.#left = 0;
    this.#at = 0;
  }

  /**
   * Returns the next records, at most `countMax`, or undefined if there are no more. Throws a `WireError` if they do
   * not match the batch's header.
   *
   * A batch is cut into slices at fixed places. `countMax` may divide a slice into pieces, but no piece spans two
   * slices. `AppliedAhead` relies on that to recognize the pieces of a batch that was applied in whole slices.
   */
  next(countMax: number = sliceRecordsMax): RecordSlices | undefined {
    this.#headers = undefined;
    if (this.#sliceRecords === sliceRecordsMax || this.#sliceHeaderBytes >= sliceHeaderBytesMax) this.#beginSlice();
    const count = this.#fill(Math.min(countMax, sliceRecordsMax - this.#sliceRecords));
    if (this.#left === 0 && this.#at < this.#bytes.length) {
      throw new WireError(`${this.#bytes.length - this.#at} bytes follow the last record of a batch`);
    }
    if (count === 0) return undefined;
    return {
      partition: this.#partition,
      count,
      buffer: this.#bytes,
      offsets: this.#offsets,
      timestampsMs: this.#timestampsMs,
      keyStarts: this.#keyStarts,
      keyLengths: this.#keyLengths,
      valueStarts: this.#valueStarts,
      valueLengths: this.#valueLengths,
      headers: this.#headers,
      // After the last record, continue at the batch's end, because compaction may have removed the batch's final
      // records.
      nextOffset: this.#left === 0 ? Math.max(this.#lastOffset + 1, this.#position) : this.#position,
      leaderEpoch: this.#leaderEpoch,
      producerId: this.#producerId,
      producerEpoch: this.#producerEpoch,
    };
  }

  #beginSlice(): void {
    this.#sliceRecords = 0;
    this.#sliceHeaderBytes = 0;
  }

  #fill(countMax: number): number {
    const bytes = this.#bytes;
    const reader = this.#reader;
    const bytesEnd = bytes.length;
    const baseOffset = this.#baseOffset;
    const lastOffset = this.#lastOffset;
    const baseTimestampMs = this.#baseTimestampMs;
    const appendTimeMs = this.#appendTimeMs;
    const hasAppendTime = !Number.isNaN(appendTimeMs);
    const offsets = this.#offsets;
    const timestampsMs = this.#timestampsMs;
    const keyStarts = this.#keyStarts;
    const keyLengths = this.#keyLengths;
    const valueStarts = this.#valueStarts;
    const valueLengths = this.#valueLengths;
    let position = this.#position;
    let left = this.#left;
    let at = this.#at;
    let count = 0;
    let headerBytes = this.#sliceHeaderBytes;
    while (left > 0 && count < countMax && headerBytes < sliceHeaderBytesMax) {
      left -= 1;
      // Read the record's length, a zigzag varint: `2n` stands for `n`, and `2n + 1` for `-n - 1`. Check the bounds
      // first, because a read beyond them is slow.
      let raw = at < bytesEnd ? bytes[at]! : 0x80;
      if (raw < 0x80) at += 1;
      else if (at + 1 < bytesEnd && bytes[at + 1]! < 0x80) {
        raw = (raw & 0x7f) | (bytes[at + 1]! << 7);
        at += 2;
      } else {
        reader.at = at;
        reader.end = bytesEnd;
        raw = reader.uvarint();
        at = reader.at;
      }
      const length = (raw >>> 1) ^ -(raw & 1);
      if (length < 0 || length > bytesEnd - at) {
        throw new WireError(`a record announces ${length} bytes, and ${bytesEnd - at} are there`);
      }
      const end = at + length;
      // Skip the record's attributes: none is in use.
      at += 1;

      let timestampDelta: number;
      raw = at < end ? bytes[at]! : 0x80;
      if (raw < 0x80) {
        at += 1;
        timestampDelta = (raw >>> 1) ^ -(raw & 1);
      } else if (at + 1 < end && bytes[at + 1]! < 0x80) {
        raw = (raw & 0x7f) | (bytes[at + 1]! << 7);
        at += 2;
        timestampDelta = (raw >>> 1) ^ -(raw & 1);
      } else {
        reader.at = at;
        reader.end = end;
        timestampDelta = reader.varlong();
        at = reader.at;
      }

      raw = at < end ? bytes[at]! : 0x80;
      if (raw < 0x80) at += 1;
      else if (at + 1 < end && bytes[at + 1]! < 0x80) {
        raw = (raw & 0x7f) | (bytes[at + 1]! << 7);
        at += 2;
      } else {
        reader.at = at;
        reader.end = end;
        raw = reader.uvarint();
        at = reader.at;
      }
      const offset = baseOffset + ((raw >>> 1) ^ -(raw & 1));

      raw = at < end ? bytes[at]! : 0x80;
      if (raw < 0x80) at += 1;
      else if (at + 1 < end && bytes[at + 1]! < 0x80) {
        raw = (raw & 0x7f) | (bytes[at + 1]! << 7);
        at += 2;
      } else {
        reader.at = at;
        reader.end = end;
        raw = reader.uvarint();
        at = reader.at;
      }
      // An odd zigzag value is a negative length. Like Kafka, treat any negative length as null.
      const keyLength = (raw & 1) === 0 ? raw >>> 1 : -1;
      const keyStart = at;
      if (keyLength > 0) at += keyLength;

      raw = at < end ? bytes[at]! : 0x80;
      if (raw < 0x80) at += 1;
      else if (at + 1 < end && bytes[at + 1]! < 0x80) {
        raw = (raw & 0x7f) | (bytes[at + 1]! << 7);
        at += 2;
      } else {
        reader.at = at;
        reader.end = end;
        raw = reader.uvarint();
        at = reader.at;
      }
      const valueLength = (raw & 1) === 0 ? raw >>> 1 : -1;
      const valueStart = at;
      if (valueLength > 0) at += valueLength;

      let headers: RecordHeaders | undefined;
      if (at < end && bytes[at] === 0) at += 1;
      else {
        reader.at = at;
        reader.end = end;
        if (end - at > headerBytesMax) {
          headers = excessiveHeaders;
          reader.at = end;
        } else {
          headers = this.#headersAt(reader);
          headerBytes += reader.at - at;
        }
        at = reader.at;
      }
      if (at !== end) throw new WireError('a record is not as long as it announces');
      if (offset > lastOffset) {
        throw new WireError(`a record has offset ${offset}, and its batch ends at ${lastOffset}`);
      }
      if (offset < position) continue;
      position = offset + 1;
      offsets[count] = offset;
      timestampsMs[count] = hasAppendTime ? appendTimeMs : baseTimestampMs + timestampDelta;
      keyStarts[count] = keyStart;
      keyLengths[count] = keyLength;
      valueStarts[count] = valueStart;
      valueLengths[count] = valueLength;
      if (headers !== undefined) {
        this.#headers ??= new Map();
        this.#headers.set(count, headers);
      }
      count += 1;
    }
    this.#position = position;
    this.#left = left;
    this.#sliceRecords += count;
    this.#sliceHeaderBytes = headerBytes;
    this.#at = at;
    return count;
  }

  /**
   * Reads a record's headers, and reuses the previous object if the bytes are equal. Producers such as Debezium give
   * all records the same headers.
   */
  #headersAt(reader: WireReader): RecordHeaders | undefined {
    const { at, end } = reader;
    const bytes = this.#bytes;
    const start = this.#lastStart;
    if (this.#last !== undefined && end - at === this.#lastEnd - start) {
      let same = 0;
      while (at + same < end && bytes[at + same] === bytes[start + same]) same += 1;
      if (at + same === end) {
        reader.at = end;
        return this.#last;
      }
    }
    this.#last = headersAt(reader);
    this.#lastStart = at;
    this.#lastEnd = reader.at;
    return this.#last;
  }
}

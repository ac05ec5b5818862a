import type { Encoder } from '../../client/wire/outbox.ts';
import { shownType } from '../../formats/kept/row-note.ts';
import { BitacoraError, errorTable } from '../../runtime/errors.ts';
import { type KeyRun, keyStates } from '../../store/key-run.ts';
import type { RangeScan, TableApi } from '../../table/api/table-api.ts';
import {
  type ChangePage,
  formatPagePosition,
  type Memory,
  type Reading,
  type ScanPage,
  type StoredValue,
} from '../../table/table.ts';

// These encoders write the types of `schemas/database.avdl` exactly as avsc does, but take values straight from the
// store. avsc would need an object with a Buffer for each value, which takes a fifth of the time of a read.

/**
 * The most bytes that a `Reading`, `Entry` or `Failure` needs besides its keys, values and texts: six 10-byte numbers,
 * three 5-byte lengths and four flags.
 */
const overheadBytesMax = 80;
const positionBytesMax = 20;
/** The most UTF-8 bytes that one character of a JavaScript string can take. */
const utf8BytesMax = 3;
/**
 * The largest number that these encoders can write. Avro's zigzag encoding doubles a number, and the result must still
 * be exact in JavaScript.
 */
const exactMax = 2 ** 52;
/** The bytes that select the first or the second branch of a union. Avro writes twice the branch's index. */
const firstBranch = 0;
const secondBranch = 2;

/** A result together with its table's topic. `topic` is undefined if the topic has the same name as the table. */
export type WithTopic<T> = T & { readonly topic?: string | undefined };

/** Encodes the Avro type `Reading`. */
export const readingEncoder: Encoder<WithTopic<Reading>> = {
  encode(reading, buffer, start) {
    const missing = readingBytesMax(reading) - (buffer.length - start);
    return missing > 0 ? -missing : writeReading(buffer, start, reading);
  },
};

/** Encodes the Avro type `Reading` for one key of a `KeyRun`, given its index. The key must be found or absent. */
export class RunEncoder implements Encoder<number> {
  readonly #run: KeyRun;
  readonly #reads: TableApi['reads'];
  readonly #topic: string | undefined;
  #memory: Memory | undefined;

  constructor(run: KeyRun, reads: TableApi['reads'], topic: string | undefined) {
    this.#run = run;
    this.#reads = reads;
    this.#topic = topic;
  }

  encode(key: number, bytes: Buffer, start: number): number {
    const run = this.#run;
    const entry = run.states[key] === keyStates.found ? run.entry(key) : undefined;
    const storedBytes = entry === undefined ? 0 : entry.valueBytes + utf8BytesMax * (entry.contentType?.length ?? 0);
    const missing = overheadBytesMax + storedBytes + topicBytesMax(this.#topic) - (bytes.length - start);
    if (missing > 0) return -missing;
    let at = start;
    bytes[at++] = entry === undefined ? firstBranch : secondBranch;
    if (entry !== undefined) {
      if (this.#memory?.bytes !== bytes) {
        this.#memory = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
      }
      at = writeLong(bytes, at, entry.valueBytes);
      run.copyValue(key, this.#memory, at);
      at = writeVersion(bytes, at + entry.valueBytes, entry);
    }
    const partition = entry?.partition ?? this.#reads.partitionAt(run, key);
    return writePlace(bytes, at, 'log', partition, this.#reads.position(partition), this.#topic);
  }
}

/**
 * Returns the encoder for `array<union { Reading, Failure }>`, the response of `multiGet`. To save memory, values are
 * copied only during encoding, because a client may have many such calls in progress. Once the values exceed
 * `valueBytesMax`, the remaining ones are left out, and their keys get `answer_too_large`.
 */
export function readingsEncoder(valueBytesMax: number): Encoder<readonly (WithTopic<Reading> | BitacoraError)[]> {
  const tooLarge = new BitacoraError(
    'answer_too_large',
    `One response has at most ${valueBytesMax} bytes of values; read the remaining keys in another call.`,
  );
  return {
    encode(results, buffer, start) {
      let bytesLeft = valueBytesMax;
      let bytesMax = overheadBytesMax;
      const sent = results.map((result) => {
        const bytes = result instanceof BitacoraError ? 0 : (result.found?.latin1.length ?? 0);
        bytesLeft = bytes <= bytesLeft ? bytesLeft - bytes : -1;
        const each = bytesLeft >= 0 || bytes === 0 ? result : tooLarge;
        bytesMax += 1 + (each instanceof BitacoraError ? failureBytesMax(each) : readingBytesMax(each));
        return each;
      });
      const missing = bytesMax - (buffer.length - start);
      if (missing > 0) return -missing;
      let at = start;
      if (sent.length > 0) at = writeLong(buffer, at, sent.length);
      for (const each of sent) {
        const isFailure = each instanceof BitacoraError;
        buffer[at++] = isFailure ? secondBranch : firstBranch;
        at = isFailure ? writeFailure(buffer, at, each) : writeReading(buffer, at, each);
      }
      buffer[at++] = 0;
      return at;
    },
  };
}

/**
 * A page of a scan that is read only when it is encoded. That saves memory, since many scans may be in progress, and
 * each page can be large.
 */
export class LazyPage {
  readonly scan: Pick<RangeScan, 'positions' | 'range'>;
  readonly topic: string | undefined;
  readonly #read: () => ScanPage;
  #page: ScanPage | undefined;

  constructor(scan: LazyPage['scan'], read: () => ScanPage, topic?: string) {
    this.topic = topic;
    this.scan = scan;
    this.#read = read;
  }

  get keysOnly(): boolean {
    return this.scan.range.keysOnly ?? false;
  }

  /**
   * Reads the page at the first call, and returns the cached page afterwards. Throws if the scan cannot read the page.
   */
  read(): ScanPage {
    this.#page ??= this.#read();
    return this.#page;
  }
}

/** Encodes the Avro type `ScanPage`. */
export const scanEncoder: Encoder<LazyPage> = {
  encode(page, buffer, start) {
    const { entries, after } = page.read();
    const { positions } = page.scan;
    const { topic } = page;
    let bytesMax = overheadBytesMax + (after?.length ?? 0) + positionBytesMax * positions.length;
    bytesMax += topicBytesMax(topic) * (positions.length + 1);
    for (const [key, stored] of entries) bytesMax += key.length + storedBytesMax(stored);
    const missing = bytesMax - (buffer.length - start);
    if (missing > 0) return -missing;
    let at = start;
    if (entries.length > 0) at = writeLong(buffer, at, entries.length);
    for (const [key, stored] of entries) {
      at = writeBytes(buffer, at, key);
      buffer[at++] = page.keysOnly ? firstBranch : secondBranch;
      if (!page.keysOnly) at = writeLatin1(buffer, at, stored.latin1);
      at = writeVersion(buffer, at, stored);
    }
    buffer[at++] = 0;
    buffer[at++] = after === undefined ? firstBranch : secondBranch;
    if (after !== undefined) at = writeBytes(buffer, at, after);
    if (positions.length > 0) at = writeLong(buffer, at, positions.length);
    for (const [partition, position] of positions.entries()) {
      at = writeTopic(buffer, writeLong(buffer, writeLong(buffer, at, partition), position), topic);
    }
    buffer[at++] = 0;
    return writeTopic(buffer, at, topic);
  },
};

/** Encodes the Avro type `ChangePage`. */
export const changesEncoder: Encoder<WithTopic<ChangePage>> = {
  encode({ changes, position, isCurrent, topic }, buffer, start) {
    const id = formatPagePosition(position);
    let bytesMax = overheadBytesMax + id.length + topicBytesMax(topic);
    for (const { key, record } of changes) bytesMax += key.length + storedBytesMax(record);
    const missing = bytesMax - (buffer.length - start);
    if (missing > 0) return -missing;
    let at = start;
    if (changes.length > 0) at = writeLong(buffer, at, changes.length);
    for (const { key, record, gone, isUnmatched } of changes) {
      at = writeBytes(buffer, at, key);
      buffer[at++] = gone === undefined ? secondBranch : firstBranch;
      if (gone === undefined) at = writeVersion(buffer, writeLatin1(buffer, at, record.latin1), record);
      else at = writeVersion(buffer, at, { ...record, expiresAtMs: undefined, contentType: undefined });
      const hasReason = gone !== undefined && !isUnmatched;
      buffer[at++] = hasReason ? secondBranch : firstBranch;
      if (hasReason) buffer[at++] = gone === 'deleted' ? 0 : 2;
    }
    buffer[at++] = 0;
    at = writeLatin1(buffer, at, id);
    buffer[at++] = isCurrent ? 1 : 0;
    return writeTopic(buffer, at, topic);
  },
};

/** Clamps a timestamp to the range that avsc can read. A producer may give a record any 64-bit timestamp. */
export function writableTimeMs(timestampMs: number): number {
  return Math.max(-exactMax, Math.min(exactMax, timestampMs));
}

function readingBytesMax({ found, topic }: WithTopic<Reading>): number {
  return (found === undefined ? overheadBytesMax : storedBytesMax(found)) + topicBytesMax(topic);
}

/** Returns the most bytes that an optional topic takes. The name of a topic has up to 249 ASCII characters. */
function topicBytesMax(topic: string | undefined): number {
  return topic === undefined ? 1 : 3 + topic.length;
}

function storedBytesMax({ latin1, contentType }: StoredValue): number {
  return overheadBytesMax + latin1.length + utf8BytesMax * (contentType?.length ?? 0);
}

function failureBytesMax({ code, detail }: BitacoraError): number {
  return overheadBytesMax + utf8BytesMax * (code.length + detail.length);
}

// Each function below writes into a buffer that has enough room, and returns the offset after its last byte.

function writeReading(
  buffer: Buffer,
  start: number,
  { found, source, partition, position, topic }: WithTopic<Reading>,
): number {
  let at = start;
  buffer[at++] = found === undefined ? firstBranch : secondBranch;
  if (found !== undefined) at = writeVersion(buffer, writeLatin1(buffer, at, found.latin1), found);
  return writePlace(buffer, at, source, partition, position, topic);
}

/** Writes the fields that follow the value in the Avro type `Reading`. */
function writePlace(
  buffer: Buffer,
  start: number,
  source: Reading['source'],
  partition: number,
  position: number,
  topic: string | undefined,
): number {
  buffer[start] = source === 'log' ? 0 : 2;
  return writeTopic(buffer, writeLong(buffer, writeLong(buffer, start + 1, partition), position), topic);
}

function writeTopic(buffer: Buffer, start: number, topic: string | undefined): number {
  buffer[start] = topic === undefined ? firstBranch : secondBranch;
  return topic === undefined ? start + 1 : writeLatin1(buffer, start + 1, topic);
}

/** Writes the fields that follow the value in the Avro types `Value` and `Entry`. */
function writeVersion(buffer: Buffer, start: number, stored: Omit<StoredValue, 'value' | 'latin1'>): number {
  const { partition, offset, timestampMs, expiresAtMs } = stored;
  const contentType = shownType(stored.contentType);
  let at = writeLong(buffer, writeLong(buffer, start, partition), offset);
  at = writeLong(buffer, at, writableTimeMs(timestampMs));
  buffer[at++] = expiresAtMs === undefined ? firstBranch : secondBranch;
  if (expiresAtMs !== undefined) at = writeLong(buffer, at, expiresAtMs);
  buffer[at++] = contentType === undefined ? firstBranch : secondBranch;
  return contentType === undefined ? at : writeText(buffer, at, contentType);
}

function writeFailure(buffer: Buffer, start: number, { code, detail }: BitacoraError): number {
  let at = writeLong(buffer, writeText(buffer, start, code), errorTable[code].status);
  at = writeText(buffer, at, detail);
  // The Avro type `Failure` ends with a list of positions and a version. The error of a read has neither, so write an
  // empty list and a null.
  buffer[at++] = 0;
  buffer[at++] = 0;
  return at;
}

function writeBytes(buffer: Buffer, start: number, bytes: Buffer): number {
  const at = writeLong(buffer, start, bytes.length);
  return at + bytes.copy(buffer, at);
}

function writeLatin1(buffer: Buffer, start: number, latin1: string): number {
  const at = writeLong(buffer, start, latin1.length);
  return at + buffer.write(latin1, at, 'latin1');
}

function writeText(buffer: Buffer, start: number, text: string): number {
  const at = writeLong(buffer, start, Buffer.byteLength(text));
  return at + buffer.write(text, at, 'utf8');
}

/** Writes a zigzag varint. Throws a `RangeError` for a number that it cannot write exactly. */
function writeLong(buffer: Buffer, start: number, value: number): number {
  if (!Number.isInteger(value) || Math.abs(value) > exactMax) throw new RangeError(`${value} has more than 52 bits`);
  let at = start;
  let rest = value < 0 ? -2 * value - 1 : 2 * value;
  // Bit operators are much faster but work on only 32 bits, so this loop divides until the rest fits.
  while (rest > 0x7fff_ffff) {
    const high = Math.floor(rest / 128);
    buffer[at++] = (rest - 128 * high) | 0x80;
    rest = high;
  }
  while (rest > 0x7f) {
    buffer[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  buffer[at++] = rest;
  return at;
}

import { BitacoraError } from '../../runtime/errors.ts';

/*
 * Defines how a table of records keeps one record in memory. This layout is never written to a disk or sent.
 *
 * The key is partition and offset, big-endian, so that keys sort as the log does. The value has a head of fixed size,
 * and then the record's key, its headers as `headerMembers` writes them, and its value.
 */

export const rowKeyBytes = 11;
const timeAt = 11;
const keyLengthAt = 19;
const headersLengthAt = 23;
const isTombstoneAt = 27;
export const headBytes = 28;
const word = 2 ** 32;
const yearTenThousandMs = 253_402_300_800_000;

/** Writes a row's key, which is its partition and offset. A stored value begins with the same bytes. */
export function writeRowKey(to: Buffer, partition: number, offset: number): void {
  const high = Math.floor(offset / word);
  // The offset has seven bytes, so the partition overwrites the first byte of this word.
  putWord(to, 3, high);
  putWord(to, 0, partition);
  putWord(to, 7, offset - high * word);
}

/** Writes four bytes, big-endian. Buffer's own methods check their arguments, which takes longer than the writing. */
function putWord(to: Buffer, at: number, value: number): void {
  to[at] = value >>> 24;
  to[at + 1] = value >>> 16;
  to[at + 2] = value >>> 8;
  to[at + 3] = value;
}

/**
 * Writes the fixed-size fields that follow the partition and offset in a stored record. `keyLength` is -1 for a record
 * without a key.
 */
export function writeHead(
  to: Buffer,
  timeMs: number,
  keyLength: number,
  headersLength: number,
  isTombstone: boolean,
): void {
  to.writeDoubleLE(timeMs, timeAt);
  to.writeInt32LE(keyLength, keyLengthAt);
  to.writeInt32LE(headersLength, headersLengthAt);
  to[isTombstoneAt] = Number(isTombstone);
}

export function partitionAt(bytes: Buffer, start: number): number {
  return bytes.readUInt32BE(start);
}

export function offsetAt(bytes: Buffer, start: number): number {
  return bytes.readUIntBE(start + 4, 3) * word + bytes.readUInt32BE(start + 7);
}

export function recordTimeAt(bytes: Buffer, start: number): number {
  return bytes.readDoubleLE(start + timeAt);
}

/** Whether a row shows this timestamp as its time. Otherwise its time is null. */
export function isShownTime(timeMs: number): boolean {
  return timeMs >= 0 && timeMs < yearTenThousandMs;
}

/** The fixed-size fields of a stored record, and the positions at which its key, headers and value begin. */
export interface RecordParts {
  readonly timeMs: number;
  readonly hasKey: boolean;
  readonly keyStart: number;
  readonly headersStart: number;
  readonly valueStart: number;
  readonly isTombstone: boolean;
}

export function partsAt(bytes: Buffer, start: number): RecordParts {
  const keyLength = bytes.readInt32LE(start + keyLengthAt);
  const keyStart = start + headBytes;
  const headersStart = keyStart + Math.max(0, keyLength);
  return {
    timeMs: recordTimeAt(bytes, start),
    hasKey: keyLength >= 0,
    keyStart,
    headersStart,
    valueStart: headersStart + bytes.readInt32LE(start + headersLengthAt),
    isTombstone: bytes[start + isTombstoneAt] === 1,
  };
}

/**
 * Returns the length of the record's key, or -1 if it has none. This is faster than `partsAt` for a scan that needs
 * only the sizes.
 */
export function keyBytesAt(view: DataView, start: number): number {
  return view.getInt32(start + keyLengthAt, true);
}

export function headersBytesAt(view: DataView, start: number): number {
  return view.getInt32(start + headersLengthAt, true);
}

/** Returns the position of the record's own value, or -1 for a tombstone. */
export function valueStartAt(view: DataView, start: number): number {
  if (view.getUint8(start + isTombstoneAt) === 1) return -1;
  return start + headBytes + Math.max(0, keyBytesAt(view, start)) + headersBytesAt(view, start);
}

/** Whether the record's own key begins with one of the prefixes, none of which is empty. */
export function hasRecordKey(bytes: Buffer, start: number, prefixes: readonly Buffer[]): boolean {
  const keyLength = bytes.readInt32LE(start + keyLengthAt);
  const keyStart = start + headBytes;
  return prefixes.some(
    (prefix) => prefix.length <= keyLength && prefix.compare(bytes, keyStart, keyStart + prefix.length) === 0,
  );
}

/**
 * Parses a text such as `0:17` (partition and offset) into a row's key. Returns undefined if the text has another form.
 */
export function rowKeyIn(text: Buffer): Buffer | undefined {
  const [, partition, offset] = /^(\d{1,9}):(\d{1,16})$/.exec(text.toString('latin1', 0, 32)) ?? [];
  if (partition === undefined || !Number.isSafeInteger(Number(offset))) return undefined;
  const key = Buffer.alloc(rowKeyBytes);
  writeRowKey(key, Number(partition), Number(offset));
  return key;
}

export function noRowKey(): BitacoraError {
  return new BitacoraError(
    'parameter_invalid',
    'In a table of records, a key is partition:offset, such as 0:17. To find records by their own key, query "$record.key".',
  );
}

/**
 * Bits that select parts of a row. `fields` is the value's fields, `place` is time, partition and offset, and `labels`
 * is key and headers.
 */
export const rowParts = { fields: 1, place: 2, labels: 4, all: 7 } as const;

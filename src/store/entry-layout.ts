import { copyBytes, type Memory } from '../runtime/copy-bytes.ts';
import { type Chunk, wholeGranules } from './chunk-arena.ts';
import { endMsOf, hasExpired } from './expiry.ts';
import { type Models, places } from './packing/models.ts';
import type { RecordView, StoredValue } from './record-types.ts';

/*
 * An entry in a chunk, in whole granules:
 *
 *   head         varint   partition * 8, +1 for a dead entry, +2 if it has traits, +4 for a beaten copy
 *   keyLength    varint
 *   valueLength  varint   0 in a tombstone; in a packed entry, the packed size
 *   offset       varint
 *   id           4 bytes, little-endian; only in an ordered store
 *   traits       1 byte   only if the head says so: the sum of the flags below, and 32 times the model's number
 *   timestampMs  6 bytes, unsigned, little-endian; with `wideTimestamp` 8 bytes, a float64
 *   droppableAt  8 bytes, a float64; only with `droppable`
 *   plainLength  varint   only in a packed entry, which is one with a model's number
 *   contentType  varint length, then bytes; only with `typed`. In a tombstone, an empty one means that the value
 *                has expired
 *   key, value
 *
 * A varint has 7 bits in each byte, low ones first. A typical entry, with a key of 15 bytes and a value of 100, takes
 * 128 bytes (136 in an ordered store).
 */

/**
 * The versions of the layout above, without and with packed entries. Snapshots store entries in this layout, so add a
 * version for every change that older releases would misread.
 */
export const entryLayouts = { plain: 2, packed: 3 } as const;

export function isKnownLayout(version: number): boolean {
  return version === entryLayouts.plain || version === entryLayouts.packed;
}

/** A packed value. It takes `size` bytes of `source` from `start` on, and `model` is the number of its model. */
export interface PackedValue {
  source: DataView;
  start: number;
  model: number;
  size: number;
}

/**
 * The size of the smallest entry. A key of one byte without a value takes 11 bytes, which are rounded up to a multiple
 * of 8.
 */
export const entryBytesMin = 16;

const deadBit = 1;
const traitsBit = 2;
const beatenBit = 4;
const headUnit = 8;

const tombstone = 1;
const droppable = 2;
const typed = 4;
const wideTimestamp = 8;
const withHeaders = 16;
const modelShift = 5;

/** This content type marks a tombstone as `isLeftOut`: its record has a value, but the table does not keep it. */
const leftOutType = '-';

const idBytes = 4;
const timestampBytes = 6;
const timestampMsMax = 2 ** 48;
const wordsUnit = 2 ** 32;
/**
 * The value of a 1 in the eighth byte of a varint, which has 7 bits per byte. Eight bytes are enough for every number
 * below 2^53.
 */
const varintUnitMax = 2 ** 49;
/** A varint below this takes up to four bytes, and can be computed with 32-bit arithmetic. */
const shortVarintMax = 1 << 28;

/**
 * Returns the size in bytes of a record's entry, rounded up to a multiple of 8. A tombstone's entry stores no value.
 */
export function entryBytes(
  record: RecordView,
  isTombstone: boolean,
  droppableAtMs: number | undefined,
  hasId: boolean,
  packed?: PackedValue,
): number {
  const keyLength = record.keyEnd - record.keyStart;
  const plainLength = isTombstone ? 0 : record.valueEnd - record.valueStart;
  const valueLength = packed === undefined ? plainLength : packed.size;
  const contentType = contentTypeOf(record, isTombstone);
  const traits = traitsOf(record, isTombstone, droppableAtMs);
  const bytes =
    varintBytes(record.partition * headUnit) +
    varintBytes(keyLength) +
    varintBytes(valueLength) +
    varintBytes(record.offset) +
    (hasId ? idBytes : 0) +
    (traits === 0 && packed === undefined ? 0 : 1) +
    (packed === undefined ? 0 : varintBytes(plainLength)) +
    ((traits & wideTimestamp) === 0 ? timestampBytes : 8) +
    ((traits & droppable) === 0 ? 0 : 8) +
    (contentType === undefined ? 0 : varintBytes(contentType.length) + contentType.length) +
    keyLength +
    valueLength;
  return wholeGranules(bytes);
}

/** Writes the entry for a record. `source` is a view of the record's buffer. If `id` is -1, no id is written. */
export function writeEntry(
  chunk: Chunk,
  position: number,
  record: RecordView,
  source: DataView,
  isTombstone: boolean,
  droppableAtMs: number | undefined,
  id: number,
  packed?: PackedValue,
): void {
  const { bytes, view } = chunk;
  const { timestampMs } = record;
  const keyLength = record.keyEnd - record.keyStart;
  const plainLength = isTombstone ? 0 : record.valueEnd - record.valueStart;
  const valueLength = packed === undefined ? plainLength : packed.size;
  const traits = traitsOf(record, isTombstone, droppableAtMs) + ((packed?.model ?? 0) << modelShift);
  let at = writeVarint(bytes, position, record.partition * headUnit + (traits === 0 ? 0 : traitsBit));
  at = writeVarint(bytes, at, keyLength);
  at = writeVarint(bytes, at, valueLength);
  at = writeVarint(bytes, at, record.offset);
  if (id >= 0) {
    view.setInt32(at, id, true);
    at += idBytes;
  }
  if (traits !== 0) {
    bytes[at] = traits;
    at += 1;
  }
  if ((traits & wideTimestamp) === 0) {
    view.setUint32(at, timestampMs, true);
    view.setUint16(at + 4, timestampMs / wordsUnit, true);
    at += timestampBytes;
  } else {
    view.setFloat64(at, timestampMs, true);
    at += 8;
  }
  if ((traits & droppable) !== 0) {
    view.setFloat64(at, droppableAtMs!, true);
    at += 8;
  }
  if (packed !== undefined) at = writeVarint(bytes, at, plainLength);
  if ((traits & typed) !== 0) {
    const contentType = contentTypeOf(record, isTombstone)!;
    at = writeVarint(bytes, at, contentType.length);
    for (let i = 0; i < contentType.length; i += 1) bytes[at + i] = contentType.charCodeAt(i);
    at += contentType.length;
  }
  copyBytes(chunk, at, source, record.keyStart, keyLength);
  if (packed === undefined) copyBytes(chunk, at + keyLength, source, record.valueStart, valueLength);
  else copyBytes(chunk, at + keyLength, packed.source, packed.start, valueLength);
}

/** Marks the entry as dead, so that the compactor and `EntryWalk` skip it. */
export function markDead(chunk: Chunk, position: number): void {
  chunk.bytes[position]! |= deadBit;
}

/** Makes a beaten copy of a key the winner, or the other way round. */
export function toggleBeaten(chunk: Chunk, position: number): void {
  chunk.bytes[position]! ^= beatenBit;
}

/** Replaces the id of an entry in an ordered store. */
export function writeId({ bytes, view }: Chunk, position: number, id: number): void {
  view.setInt32(idPosition(bytes, position), id, true);
}

/** Returns the id of an entry in an ordered store without decoding the rest, or -1 if `bytes` ends before the id. */
export function readId(bytes: Buffer, position: number): number {
  const at = idPosition(bytes, position);
  if (at + idBytes > bytes.length) return -1;
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

export function isBeatenAt(bytes: Buffer, position: number): boolean {
  return (bytes[position]! & beatenBit) !== 0;
}

/**
 * Returns when an entry's value expires, without decoding the rest. Returns infinity for a tombstone, for a value that
 * never expires, and if `bytes` ends too early.
 */
export function readExpiry(bytes: Buffer, position: number, hasId: boolean): number {
  if ((bytes[position]! & traitsBit) === 0) return Number.POSITIVE_INFINITY;
  const traitsAt = idPosition(bytes, position) + (hasId ? idBytes : 0);
  const traits = bytes[traitsAt] ?? 0;
  const at = traitsAt + 1 + ((traits & wideTimestamp) === 0 ? timestampBytes : 8);
  const expires = (traits & (tombstone | droppable)) === droppable && at + 8 <= bytes.length;
  return expires ? bytes.readDoubleLE(at) : Number.POSITIVE_INFINITY;
}

/**
 * A fast path that finds the value of an entry in an ordered store, and sets `starts[row]`. Returns the value's length,
 * or -1 if only a cursor can read the entry, because it has traits, is beaten, or has a long key.
 */
export function findPlainValue(bytes: Buffer, position: number, starts: Int32Array, row: number): number {
  let at = position;
  if ((bytes[at]! & (traitsBit | beatenBit)) !== 0) return -1;
  while (bytes[at]! >= 0x80) at += 1;
  const keyLength = bytes[++at]!;
  if (keyLength >= 0x80) return -1;
  let length = bytes[++at]! & 0x7f;
  for (let shift = 7; bytes[at++]! >= 0x80; shift += 7) length |= (bytes[at]! & 0x7f) << shift;
  while (bytes[at]! >= 0x80) at += 1;
  starts[row] = at + 1 + idBytes + timestampBytes + keyLength;
  return length;
}

/**
 * A fast path that unpacks an entry's value to the address `to` in `models.memory`, and returns its length. Returns -1
 * if the value is not packed or only a cursor can read the entry, for example because it has an expiry.
 */
export function unpackUsualValue(chunk: Chunk, position: number, models: Models, to: number): number {
  const { bytes } = chunk;
  if ((bytes[position]! & (0x80 | traitsBit | beatenBit)) !== traitsBit) return -1;
  const keyLength = bytes[position + 1]!;
  let at = position + 2;
  let size = bytes[at]! & 0x7f;
  for (let shift = 7; bytes[at++]! >= 0x80; shift += 7) size |= (bytes[at]! & 0x7f) << shift;
  while (bytes[at]! >= 0x80) at += 1;
  const traits = bytes[at + 1 + idBytes]!;
  if (keyLength >= 0x80 || (traits & ((1 << modelShift) - 1) & ~withHeaders) !== 0 || traits < 1 << modelShift) {
    return -1;
  }
  at += 2 + idBytes + timestampBytes;
  let length = bytes[at]! & 0x7f;
  for (let shift = 7; bytes[at++]! >= 0x80; shift += 7) length |= (bytes[at]! & 0x7f) << shift;
  models.unpack(traits >> modelShift, chunk, at + keyLength, size, to, length);
  return length;
}

function idPosition(bytes: Buffer, position: number): number {
  let at = position;
  for (let varints = 0; varints < 4 && at < bytes.length; at += 1) if (bytes[at]! < 0x80) varints += 1;
  return at;
}

function traitsOf(record: RecordView, isTombstone: boolean, droppableAtMs: number | undefined): number {
  const { timestampMs } = record;
  return (
    (isTombstone ? tombstone : 0) +
    (contentTypeOf(record, isTombstone) === undefined ? 0 : typed) +
    (droppableAtMs === undefined ? 0 : droppable) +
    (record.hasHeaders === true && !isTombstone ? withHeaders : 0) +
    (timestampMs >= 0 && timestampMs < timestampMsMax ? 0 : wideTimestamp)
  );
}

function contentTypeOf({ contentType, expiresAtMs, isLeftOut }: RecordView, isTombstone: boolean): string | undefined {
  if (isTombstone && isLeftOut) return leftOutType;
  if (isTombstone) return expiresAtMs === undefined ? undefined : '';
  return contentType;
}

function varintBytes(value: number): number {
  if (value < 1 << 7) return 1;
  if (value < 1 << 14) return 2;
  if (value < 1 << 21) return 3;
  if (value < shortVarintMax) return 4;
  return 4 + varintBytes(Math.floor(value / shortVarintMax));
}

function writeVarint(bytes: Buffer, start: number, value: number): number {
  let at = start;
  let rest = value;
  if (value >= shortVarintMax) {
    const low = value % shortVarintMax;
    for (let shift = 0; shift < 28; shift += 7) bytes[at++] = ((low >>> shift) & 0x7f) | 0x80;
    rest = Math.floor(value / shortVarintMax);
  }
  while (rest >= 0x80) {
    bytes[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  bytes[at++] = rest;
  return at;
}

/** A value copied out of the arena, so that it never changes. */
class CopiedValue implements StoredValue {
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly expiresAtMs: number | undefined;
  readonly contentType: string | undefined;
  readonly hasHeaders: boolean;
  readonly latin1: string;

  constructor(entry: EntryCursor, withValue: boolean) {
    this.partition = entry.partition;
    this.offset = entry.offset;
    this.timestampMs = entry.timestampMs;
    this.expiresAtMs = entry.expiresAtMs;
    this.contentType = entry.contentType;
    this.hasHeaders = entry.hasHeaders;
    this.latin1 = withValue ? entry.valueText : '';
  }

  get value(): Buffer {
    return Buffer.from(this.latin1, 'latin1');
  }
}

/** A cursor without the positions of its value. The value may be packed, so read it through the cursor's methods. */
export type ClosedEntry = Omit<EntryCursor, 'valueStart' | 'valueEnd'>;

/** Decodes entries. One cursor is reused for many entries, and each `read` overwrites its fields. */
export class EntryCursor {
  chunk!: Chunk;
  partition = 0;
  offset = 0;
  id = -1;
  timestampMs = 0;
  isDead = false;
  /** Whether a record of the key in another partition wins over this one (see `beats`). */
  isBeaten = false;
  isTombstone = false;
  /** The time at which the entry may be dropped. It is infinite for a value that neither expires nor ages. */
  droppableAtMs = Number.POSITIVE_INFINITY;
  /** Where the content type starts, or -1 if the entry has none. */
  contentTypeStart = -1;
  contentTypeEnd = -1;
  keyStart = 0;
  keyEnd = 0;
  valueEnd = 0;
  /** The size of the entry, rounded up to a multiple of 8 bytes. */
  bytes = 0;
  /** The number of the model that the value is packed with, or 0 if the value is not packed. */
  model = 0;
  readonly #models: Models | undefined;
  readonly #maxAgeMs: number | undefined;
  /** The expiry that is stored in the entry, before `maxAge` is applied. It is set only if there is a `#maxAgeMs`. */
  #storedEndMs = Number.POSITIVE_INFINITY;
  #plainLength = 0;
  #position = 0;
  readonly #hasId: boolean;
  readonly #headersKnownFrom: readonly number[] | undefined;
  #lastType = '';
  #traits = 0;
  #at = 0;

  /**
   * `headersKnownFrom` gives, for each partition, the first offset from which an entry's has-headers flag can be
   * trusted. Entries restored from an old snapshot lack that flag. Without this parameter, no flag is trusted, and
   * `hasHeaders` reports that every record may have headers. Without `models`, the cursor cannot read packed values.
   */
  constructor(hasId: boolean, headersKnownFrom?: readonly number[], models?: Models, maxAgeMs?: number) {
    this.#models = models;
    this.#maxAgeMs = maxAgeMs;
    this.#hasId = hasId;
    this.#headersKnownFrom = headersKnownFrom;
  }

  /**
   * Whether the record may have headers besides those for its times and its content type. It is also true if that is
   * not known.
   */
  get hasHeaders(): boolean {
    const knownFrom = this.#headersKnownFrom;
    if (this.isMarkedWithHeaders || knownFrom === undefined) return true;
    return this.partition < knownFrom.length && this.offset < knownFrom[this.partition]!;
  }

  get isMarkedWithHeaders(): boolean {
    return (this.#traits & withHeaders) !== 0;
  }

  /** The content type. Consecutive entries with the same type share one string. */
  get contentType(): string | undefined {
    if (!this.hasContentType) return undefined;
    if (!this.isOfType(this.#lastType)) {
      this.#lastType = this.chunk.bytes.toString('latin1', this.contentTypeStart, this.contentTypeEnd);
    }
    return this.#lastType;
  }

  /** The record's own time of expiry, or undefined if it has none. `maxAge` has no part in it. */
  get expiresAtMs(): number | undefined {
    const endMs = this.#maxAgeMs === undefined ? this.droppableAtMs : this.#storedEndMs;
    return endMs === Number.POSITIVE_INFINITY ? undefined : endMs;
  }

  /** Whether the value ends by `maxAge`, and not by an expiry of its own. */
  get endsByAge(): boolean {
    return this.#maxAgeMs !== undefined && this.droppableAtMs < this.#storedEndMs;
  }

  get isLeftOut(): boolean {
    return this.isTombstone && this.isOfType(leftOutType);
  }

  get hasContentType(): boolean {
    return this.contentTypeStart >= 0;
  }

  /** Whether the entry's key is `bytes[start, end)`. */
  hasKey(bytes: Buffer, start: number, end: number): boolean {
    const own = this.chunk.bytes;
    if (this.keyEnd - this.keyStart !== end - start) return false;
    for (let i = this.keyStart, j = start; j < end; i += 1, j += 1) if (own[i] !== bytes[j]) return false;
    return true;
  }

  /** Whether the entry has this content type. Unlike `copy`, it makes no string. */
  isOfType(contentType: string): boolean {
    const { contentTypeStart: start, chunk } = this;
    if (start < 0 || this.contentTypeEnd - start !== contentType.length) return false;
    for (let i = 0; i < contentType.length; i += 1) {
      if (chunk.bytes[start + i] !== contentType.charCodeAt(i)) return false;
    }
    return true;
  }

  get valueStart(): number {
    return this.keyEnd;
  }

  /** The unpacked size of the value. */
  get valueBytes(): number {
    return this.model === 0 ? this.valueEnd - this.keyEnd : this.#plainLength;
  }

  get firstByte(): number {
    if (this.model !== 0) return this.unpackTo(places.passing).bytes[places.passing]!;
    return this.valueEnd > this.keyEnd ? this.chunk.bytes[this.keyEnd]! : -1;
  }

  /** The value as a string with one character for each byte. */
  get valueText(): string {
    if (this.model === 0) return this.chunk.bytes.toString('latin1', this.keyEnd, this.valueEnd);
    return this.unpackTo(places.passing).bytes.toString('latin1', places.passing, places.passing + this.#plainLength);
  }

  /** Whether `chunk` holds only a temporary copy made by `open`, which the next packed entry will overwrite. */
  get isCopy(): boolean {
    return this.chunk === this.#models?.memory;
  }

  copyValue(to: Memory, at: number): void {
    if (this.model === 0) copyBytes(to, at, this.chunk.view, this.keyEnd, this.valueEnd - this.keyEnd);
    else copyBytes(to, at, this.unpackTo(places.passing).view, places.passing, this.#plainLength);
  }

  /** Unpacks a packed value to the address `place` in `Models.memory`, and returns that memory. */
  unpackTo(place: number): Chunk {
    const models = this.#models!;
    models.unpack(this.model, this.chunk, this.keyEnd, this.valueEnd - this.keyEnd, place, this.#plainLength);
    return models.memory;
  }

  /** Unpacks a packed entry into a temporary copy at `place`, one of `places`, and points the cursor at the copy. */
  open(place: number = places.run): EntryCursor {
    if (this.model === 0) return this;
    const start = this.contentTypeStart < 0 ? this.keyStart : this.contentTypeStart;
    const shift = place - start;
    const memory = this.unpackTo(this.keyEnd + shift);
    copyBytes(memory, place, this.chunk.view, start, this.keyEnd - start);
    this.chunk = memory;
    if (this.contentTypeStart >= 0) {
      this.contentTypeStart += shift;
      this.contentTypeEnd += shift;
    }
    this.bytes += this.savedBytes;
    this.keyStart += shift;
    this.keyEnd += shift;
    this.valueEnd = this.keyEnd + this.#plainLength;
    this.model = 0;
    return this;
  }

  /** Copies the value and its version out of the arena. If `withValue` is false, the copied value is empty. */
  copy(withValue = true): StoredValue {
    return new CopiedValue(this, withValue);
  }

  copyKey(): Buffer {
    const { keyStart, keyEnd } = this;
    const { bytes } = this.chunk;
    const key = Buffer.allocUnsafe(keyEnd - keyStart);
    // Copy short keys in a loop, because a call of `Buffer.copy` costs as much as looping over a few dozen bytes.
    if (key.length > 48) bytes.copy(key, 0, keyStart, keyEnd);
    else for (let at = keyStart; at < keyEnd; at += 1) key[at - keyStart] = bytes[at]!;
    return key;
  }

  /** The key as a string with one character for each byte. */
  get keyText(): string {
    return this.chunk.bytes.toString('latin1', this.keyStart, this.keyEnd);
  }

  /** Returns why the key has no value, or undefined if it has one. */
  goneBy(nowMs: number): 'deleted' | 'expired' | undefined {
    if (this.isTombstone) return this.contentTypeStart < 0 || this.isLeftOut ? 'deleted' : 'expired';
    return hasExpired(this.droppableAtMs, nowMs) ? 'expired' : undefined;
  }

  isLive(nowMs: number): boolean {
    return !this.isTombstone && !hasExpired(this.droppableAtMs, nowMs);
  }

  read(chunk: Chunk, position: number): void {
    const { bytes, view } = chunk;
    this.chunk = chunk;
    this.#at = position;
    const head = this.#varint(bytes);
    const keyLength = this.#varint(bytes);
    const valueLength = this.#varint(bytes);
    this.partition = Math.floor(head / headUnit);
    this.isDead = (head & deadBit) !== 0;
    this.isBeaten = (head & beatenBit) !== 0;
    this.offset = this.#varint(bytes);
    if (this.#hasId) {
      this.id = view.getInt32(this.#at, true);
      this.#at += idBytes;
    }
    if ((head & traitsBit) === 0) {
      this.#traits = 0;
      this.model = 0;
      this.isTombstone = false;
      this.droppableAtMs = Number.POSITIVE_INFINITY;
      this.contentTypeStart = -1;
      this.timestampMs = view.getUint32(this.#at, true) + view.getUint16(this.#at + 4, true) * wordsUnit;
      this.#at += timestampBytes;
    } else {
      this.#readTraits(bytes, view);
    }
    if (this.#maxAgeMs !== undefined) {
      this.#storedEndMs = this.droppableAtMs;
      if (!this.isTombstone) this.droppableAtMs = endMsOf(this, this.#maxAgeMs);
    }
    this.keyStart = this.#at;
    this.keyEnd = this.keyStart + keyLength;
    this.valueEnd = this.keyEnd + valueLength;
    this.bytes = wholeGranules(this.valueEnd - position);
    this.#position = position;
  }

  /** The bytes by which the entry would be larger if it were not packed. */
  get savedBytes(): number {
    if (this.model === 0) return 0;
    const addedBytes = varintBytes(this.valueEnd - this.keyEnd) + (this.#traits === this.model << modelShift ? 1 : 0);
    return wholeGranules(this.keyEnd - this.#position - addedBytes + this.#plainLength) - this.bytes;
  }

  #readTraits(bytes: Buffer, view: DataView): void {
    const traits = bytes[this.#at]!;
    let at = this.#at + 1;
    this.#traits = traits;
    this.isTombstone = (traits & tombstone) !== 0;
    if ((traits & wideTimestamp) === 0) {
      this.timestampMs = view.getUint32(at, true) + view.getUint16(at + 4, true) * wordsUnit;
      at += timestampBytes;
    } else {
      this.timestampMs = view.getFloat64(at, true);
      at += 8;
    }
    this.droppableAtMs = Number.POSITIVE_INFINITY;
    if ((traits & droppable) !== 0) {
      this.droppableAtMs = view.getFloat64(at, true);
      at += 8;
    }
    this.#at = at;
    this.model = traits >> modelShift;
    if (this.model !== 0) this.#plainLength = this.#varint(bytes);
    this.contentTypeStart = -1;
    if ((traits & typed) !== 0) {
      const length = this.#varint(bytes);
      this.contentTypeStart = this.#at;
      this.contentTypeEnd = this.#at + length;
      this.#at += length;
    }
  }

  #varint(bytes: Buffer): number {
    let at = this.#at;
    let value = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = bytes[at++]!;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        this.#at = at;
        return value;
      }
    }
    // The loop stops after eight bytes, because an entry from a damaged file may have a varint without an end.
    for (let unit = shortVarintMax; ; unit *= 128) {
      const byte = bytes[at++]!;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80 || unit === varintUnitMax) {
        this.#at = at;
        return value;
      }
    }
  }
}

import { isUtf8 } from 'node:buffer';
import { withRoomFor } from '../../runtime/with-room.ts';
import { depthMax } from './depth.ts';

/*
 * Finds values in the bytes of JSON without making objects of them. Only `isValid` checks the syntax. The other
 * functions stop at `end` whatever the bytes are, so most values that a query rejects never need a check.
 *
 * Even in bytes that are not JSON, all functions must agree on where strings and brackets are. Then a walk through the
 * items of a value ends within that value. Otherwise it would run on into the next value, and the work could double
 * with each value.
 *
 * The loops over bytes use numeric literals in place of the constants below, because V8 loads an exported constant at
 * each use.
 */

/** A JSON value in `bytes[start, end)`. */
export interface Document {
  bytes: Buffer;
  start: number;
  end: number;
  /**
   * Whether the JSON was decoded with a schema. If so, it may have the internal notation for queries, in which a time
   * is a string that begins with a control byte. It may also have decimals and large longs as numbers, although
   * responses show those as strings.
   */
  isTyped: boolean;
  /** The table's setting `types`. A `Path` applies them to the values that it reaches. */
  types?: ReadonlyMap<string, ValueType> | undefined;
  /** The key of the row whose value this is. The path `$record.key` leads to it. */
  key?: DocumentKey | undefined;
}

export interface DocumentKey {
  /** The key's JSON. A key that cannot be decoded is a text. */
  readonly json: string;
  /** Says why the key could not be decoded. With `lacking`, its schema has not been fetched yet. */
  readonly fault: 'lacking' | 'undecoded' | undefined;
  /** Whether anything has asked for `json` or `fault`. */
  readonly wasRead: boolean;
}

export interface ValueType {
  /** Whether `convert` never changes a value, so that queries can ignore the type. */
  readonly keepsValues: boolean;
  /** Whether a value that is still a plain string is unfit, even if it looks like a time. */
  readonly isFixedTime: boolean;
  /**
   * Converts the value at `at` to the form that queries see. The result begins at position 0, and is valid until the
   * next call. Returns undefined if the value needs no conversion.
   */
  convert(document: Document, at: number): Document | undefined;
  /** Whether the type is fixed, and its strict column in SQL has NULL or another text for this converted value. */
  differsInSql(document: Document, at: number): boolean;
}

/** Returned in place of a position if there is no such item, member or value. */
export const missing = -1;

export const quote = 0x22;
export const backslash = 0x5c;
export const openBrace = 0x7b;
export const closeBrace = 0x7d;
export const openBracket = 0x5b;
const closeBracket = 0x5d;
const comma = 0x2c;
const colon = 0x3a;

export function documentOf(json: string | Buffer, isTyped = false): Document {
  const bytes = typeof json === 'string' ? Buffer.from(json) : json;
  return {
    bytes,
    start: skipSpace(bytes, 0, bytes.length),
    end: bytes.length,
    isTyped,
    types: undefined,
    key: undefined,
  };
}

const passing = Buffer.alloc(256);

/**
 * Wraps a JSON text in a `Document` that is valid only until the next call. Short ASCII texts share one buffer, which
 * saves an allocation.
 */
export function passingDocumentOf(json: string): Document {
  const end = json.length;
  if (end >= passing.length) return documentOf(json);
  for (let at = 0; at < end; at += 1) {
    if (json.charCodeAt(at) > 0x7f) return documentOf(json);
    passing[at] = json.charCodeAt(at);
  }
  // End the text with a zero byte. Some JSON functions look one byte beyond the end, and must not see a leftover of the
  // previous text in this shared buffer.
  passing[end] = 0;
  return { bytes: passing, start: skipSpace(passing, 0, end), end, isTyped: false, types: undefined };
}

export function skipSpace(bytes: Buffer, start: number, end: number): number {
  let at = start;
  while (at < end && bytes[at]! <= 0x20 && isSpace(bytes[at]!)) at += 1;
  return at;
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
}

/** Returns the position after the string that begins at `start`. */
export function skipString(bytes: Buffer, start: number, end: number): number {
  for (let at = start + 1; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte === 0x22) return at + 1;
    if (byte === 0x5c) at += 1;
  }
  return end;
}

/**
 * Returns the position after the value that begins at `start`. Returns `start` if a comma or a closing bracket is
 * there.
 */
export function skipValue(bytes: Buffer, start: number, end: number): number {
  const first = bytes[start]!;
  if (first === quote) return skipString(bytes, start, end);
  if (first !== openBrace && first !== openBracket) {
    let at = start;
    // Skip a number, `true`, `false` or `null`. These consist of `+` and bytes from `-` to `z`. `[` and `]` lie in that
    // range too, but must end the value. Setting the bit 0x20 turns them into `{` and `}`, which are above `z`.
    for (let byte = first; at < end && (byte > 0x2c ? (byte | 0x20) < 0x7b : byte === 0x2b); byte = bytes[at]!) at += 1;
    return at;
  }
  // The ASCII codes of brackets and braces differ only in the bit 0x20, so one test finds both.
  for (let at = start + 1, depth = 1; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte === 0x22) at = skipString(bytes, at, end) - 1;
    else if ((byte | 0x20) === 0x7b) depth += 1;
    else if ((byte | 0x20) === 0x7d && --depth === 0) return at + 1;
  }
  return end;
}

/**
 * Returns the position of the first item, or of the first member's name, in the array or object at `start`. Returns
 * `missing` if it is empty.
 */
export function firstItem(bytes: Buffer, start: number, end: number): number {
  const at = skipSpace(bytes, start + 1, end);
  return at >= end || (bytes[at]! | 0x20) === closeBrace ? missing : at;
}

/**
 * Returns the position of the item, or of the member's name, that follows the value at `start`. Returns `missing` if
 * none follows.
 */
export function nextItem(bytes: Buffer, start: number, end: number): number {
  return itemAfter(bytes, skipValue(bytes, start, end), end);
}

/**
 * Returns the position of the item, or of the member's name, that follows the value ending at `valueEnd`. Returns
 * `missing` if none follows.
 */
export function itemAfter(bytes: Buffer, valueEnd: number, end: number): number {
  const after = skipSpace(bytes, valueEnd, end);
  const at = bytes[after] === comma ? skipSpace(bytes, after + 1, end) : end;
  return at >= end ? missing : at;
}

/** Returns the position of the value of the member whose name ends at `nameEnd`, or `missing`. */
export function valueAfter(bytes: Buffer, nameEnd: number, end: number): number {
  const after = skipSpace(bytes, nameEnd, end);
  const at = bytes[after] === colon ? skipSpace(bytes, after + 1, end) : end;
  return at >= end ? missing : at;
}

/**
 * Finds the first member with this name in the object at `start`. Returns the position of its value, or `missing`. With
 * `isPrefix`, the member's name only has to begin with `name`.
 */
export function findMember(bytes: Buffer, start: number, end: number, name: Buffer, isPrefix = false): number {
  const { length } = name;
  for (let at = nameAt(bytes, firstItem(bytes, start, end)); at !== missing; ) {
    let same = 0;
    let next = bytes[at + 1];
    while (same < length && next === name[same] && next !== 0x5c && next !== 0x22) {
      same += 1;
      next = bytes[at + 1 + same];
    }
    const nameEnd = skipString(bytes, at + same, end);
    // This is a fast path for JSON without spaces, which is the usual case. A scan spends most of its time here.
    const isTight = nameEnd + 1 < end && bytes[nameEnd] === colon && bytes[nameEnd + 1]! > 0x20;
    const value = isTight ? nameEnd + 1 : valueAfter(bytes, nameEnd, end);
    if (value === missing || (same === length && (next === quote || isPrefix))) return value;
    if (next === backslash && name.equals(unescaped(bytes, at, nameEnd).subarray(0, isPrefix ? length : undefined))) {
      return value;
    }
    const after = skipValue(bytes, value, end);
    const isFollowed = after + 1 < end && bytes[after] === comma && bytes[after + 1] === quote;
    at = isFollowed ? after + 1 : nameAt(bytes, itemAfter(bytes, after, end));
  }
  return missing;
}

function nameAt(bytes: Buffer, at: number): number {
  return at !== missing && bytes[at] === quote ? at : missing;
}

/** Returns the content of the JSON string in `bytes[start, end)` as UTF-8, with its escapes resolved. */
export function unescaped(bytes: Buffer, start: number, end: number): Buffer {
  // The string is validated first, because that is much faster than catching an exception from `JSON.parse`.
  if (checkString(bytes, start, end) !== end) return bytes.subarray(start, end);
  return Buffer.from(JSON.parse(bytes.toString('utf8', start, end)) as string);
}

/**
 * Parses the string at `at` as a JSON object or array, as a database's JSON column holds it. Returns undefined if the
 * string holds neither, or if the document was not decoded with a schema.
 */
export function documentInText({ bytes, end, isTyped, types }: Document, at: number): Document | undefined {
  const first = bytes[at + 1]!;
  if (!isTyped || bytes[at] !== quote || ((first | 0x20) !== openBrace && first !== 0x20 && first !== backslash)) {
    return undefined;
  }
  const inner = documentOf(unescaped(bytes, at, skipString(bytes, at, end)));
  inner.types = types;
  return isNested(inner, inner.start) && isValid(inner) ? inner : undefined;
}

/** Whether the value is an object or an array. */
export function isNested({ bytes }: Document, at: number): boolean {
  return (bytes[at]! | 0x20) === openBrace;
}

/**
 * Estimates the number of values in JSON by counting its commas and opening brackets. It stops once the count exceeds
 * `valuesMax`.
 */
export function countValues(bytes: Buffer, valuesMax: number): number {
  let values = 0;
  for (let at = 0; at < bytes.length && values <= valuesMax; at += 1) {
    const byte = bytes[at]!;
    if (byte === quote) at = skipString(bytes, at, bytes.length) - 1;
    else if (byte === comma || (byte | 0x20) === openBrace) values += 1;
  }
  return values;
}

/** Holds where the members of one object are. It can be used again after `count` has been set to 0. */
export class MemberPlaces {
  count = 0;
  /** Has four items for each member: the start and the end of its name, and the start and the end of its value. */
  places = new Int32Array(64);

  add(nameStart: number, nameEnd: number, valueStart: number, valueEnd: number): void {
    const at = 4 * this.count++;
    if (at === this.places.length) this.places = withRoomFor(at + 3, this.places);
    const { places } = this;
    places[at] = nameStart;
    places[at + 1] = nameEnd;
    places[at + 2] = valueStart;
    places[at + 3] = valueEnd;
  }

  /** Adds the members of the object at `start` without checking its syntax. */
  addAll(bytes: Buffer, start: number, end: number): void {
    for (let at = firstItem(bytes, start, end); at !== missing; ) {
      const nameEnd = skipString(bytes, at, end);
      const valueStart = valueAfter(bytes, nameEnd, end);
      const valueEnd = skipValue(bytes, valueStart, end);
      this.add(at, nameEnd, valueStart, valueEnd);
      at = itemAfter(bytes, valueEnd, end);
    }
  }
}

/** Set if a string in the document that `isValid` is checking has bytes beyond ASCII. */
let hasHighBytes = false;

/**
 * Whether the document is valid JSON in UTF-8, within the depth limit. `levelsAbove` is the number of enclosing levels,
 * which count toward that limit. If the document is an object, `members` is told of each of its own members.
 */
export function isValid({ bytes, start, end }: Document, levelsAbove = 0, members?: MemberPlaces): boolean {
  hasHighBytes = false;
  const after = checkValue(bytes, start, end, levelsAbove, members);
  return (
    after !== missing && skipSpace(bytes, after, end) === end && (!hasHighBytes || isUtf8(bytes.subarray(start, end)))
  );
}

/**
 * Returns the position after the value, or `missing` if it is invalid. The other `check` functions below return the
 * same.
 */
function checkValue(bytes: Buffer, start: number, end: number, depth: number, members?: MemberPlaces): number {
  if (start >= end) return missing;
  const first = bytes[start]!;
  if (first === quote) return checkString(bytes, start, end);
  if (first !== openBrace && first !== openBracket) return checkWord(bytes, start, end);
  const closing = first === openBrace ? closeBrace : closeBracket;
  let at = skipSpace(bytes, start + 1, end);
  if (depth >= depthMax || at >= end) return missing;
  if (bytes[at] === closing) return at + 1;
  for (;;) {
    const nameStart = at;
    let nameEnd = at;
    if (first === openBrace) {
      nameEnd = bytes[at] === quote ? checkString(bytes, at, end) : missing;
      if (nameEnd === missing) return missing;
      at = skipSpace(bytes, nameEnd, end);
      if (bytes[at] !== colon) return missing;
      at = skipSpace(bytes, at + 1, end);
    }
    const valueStart = at;
    at = at < end && bytes[at] === quote ? checkString(bytes, at, end) : checkValue(bytes, at, end, depth + 1);
    if (at === missing) return missing;
    if (first === openBrace) members?.add(nameStart, nameEnd, valueStart, at);
    at = skipSpace(bytes, at, end);
    if (at >= end) return missing;
    if (bytes[at] !== comma) return bytes[at] === closing ? at + 1 : missing;
    at = skipSpace(bytes, at + 1, end);
  }
}

/** Has a 1 for each byte that needs no special handling in a string. */
const ordinary = new Uint8Array(256)
  .fill(1, 0x20, 0x80)
  .fill(0, quote, quote + 1)
  .fill(0, backslash, backslash + 1);

function checkString(bytes: Buffer, start: number, end: number): number {
  for (let at = start + 1; at < end; at += 1) {
    const byte = bytes[at]!;
    if (ordinary[byte] === 1) continue;
    if (byte === quote) return at + 1;
    if (byte < 0x20) return missing;
    if (byte > 0x7f) hasHighBytes = true;
    if (byte !== backslash) continue;
    at += 1;
    const isEscape = bytes[at] === 0x75 ? at + 4 < end && areHex(bytes, at + 1) : shortEscapes.has(bytes[at]!);
    if (!isEscape) return missing;
  }
  return missing;
}

export const shortEscapes: ReadonlySet<number> = new Set(Buffer.from('"\\/bfnrt'));
const hex = new Uint8Array(256).fill(1, 0x30, 0x3a).fill(1, 0x41, 0x47).fill(1, 0x61, 0x67);

export function areHex(bytes: Buffer, at: number): boolean {
  return hex[bytes[at]!]! + hex[bytes[at + 1]!]! + hex[bytes[at + 2]!]! + hex[bytes[at + 3]!]! === 4;
}

const words: readonly Buffer[] = ['true', 'false', 'null'].map((word) => Buffer.from(word));

function checkWord(bytes: Buffer, start: number, end: number): number {
  if (bytes[start]! > 0x39) {
    const word = words.find((each) => start + each.length <= end && each.every((byte, i) => byte === bytes[start + i]));
    return word === undefined ? missing : start + word.length;
  }
  return afterNumber(bytes, start, end);
}

/** Returns the position after the number at `start`, or `missing` if none is there. */
export function afterNumber(bytes: Buffer, start: number, end: number): number {
  let at = bytes[start] === 0x2d ? start + 1 : start;
  at = bytes[at] === 0x30 && at < end ? at + 1 : checkDigits(bytes, at, end);
  if (at !== missing && at < end && bytes[at] === 0x2e) at = checkDigits(bytes, at + 1, end);
  if (at === missing || at === end || (bytes[at]! | 0x20) !== 0x65) return at;
  return checkDigits(bytes, bytes[at + 1] === 0x2b || bytes[at + 1] === 0x2d ? at + 2 : at + 1, end);
}

function checkDigits(bytes: Buffer, start: number, end: number): number {
  let at = start;
  while (at < end && bytes[at]! >= 0x30 && bytes[at]! <= 0x39) at += 1;
  return at === start ? missing : at;
}

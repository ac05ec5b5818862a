import { afterNumber, areHex, missing, shortEscapes, skipSpace } from '../json/bytes.ts';
import { depthMax } from '../json/depth.ts';
import { type Field, type FieldReader, holds, type Label } from './field.ts';
import { afterCharacter } from './scratch.ts';

/*
 * Checks JSON and finds the wanted fields in the same pass. Each function returns the position after what it has read,
 * or -1 if that is not JSON. The loops use numeric literals in place of named constants for speed, as json/bytes.ts
 * explains.
 */

/**
 * The deepest nesting that this reader accepts. It is below `depthMax`, because a row may wrap the value in more
 * levels. Deeper values go to the plain decoder.
 */
const levelsMax = depthMax - 8;

const labelBytesMax = 56;
const labelsMax = 128;
/**
 * Member names are cached only for objects up to this depth. That limits the memory for queries with many long paths.
 */
const labelLevelsMax = 4;
const noLabels: readonly Label[] = [];
/**
 * `childNamed` returns this for a member name with an escape or a dot. Comparing bytes cannot tell whether a query's
 * path refers to such a member.
 */
const unclear = -2;

const noBytes = Buffer.alloc(0);
const noView = new DataView(new ArrayBuffer(0));
let viewed: Buffer = noBytes;
let view: DataView = noView;
/** Set when a string with an escape is read. `readObject` resets it before each name. */
let hasEscape = false;

/**
 * Returns a `DataView` of the bytes. The last view is cached, because consecutive rows mostly lie in the same buffer.
 */
export function viewOf(bytes: Buffer): DataView {
  if (bytes !== viewed) {
    viewed = bytes;
    view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }
  return view;
}

/**
 * Drops the `DataView` that `viewOf` has cached for the last row's buffer, so that the buffer can be garbage collected.
 */
export function releaseView(): void {
  viewed = noBytes;
  view = noView;
}

/** Returns a reader for values that are stored as JSON. */
export function jsonReader(root: Field): FieldReader {
  return (bytes, start, end) => {
    const after = readValue(root, bytes, viewOf(bytes), skipSpace(bytes, start, end), end, 0);
    return after === end || (after !== missing && skipSpace(bytes, after, end) === end);
  };
}

/** Reads the value that begins at `start` into the field, or only checks it if there is no field. */
function readValue(
  field: Field | undefined,
  bytes: Buffer,
  words: DataView,
  start: number,
  end: number,
  depth: number,
): number {
  if (start >= end) return -1;
  const first = bytes[start]!;
  if (first === 0x7b) return readObject(field, bytes, words, start, end, depth + 1);
  if (first !== 0x22 && first <= 0x39) return readNumber(field, bytes, words, start, end);
  let after: number;
  if (first === 0x22) after = afterString(bytes, words, start, end);
  else after = first === 0x5b ? afterArray(bytes, words, start, end, depth + 1) : afterWord(bytes, words, start, end);
  field?.setJson(bytes, start, after);
  return after;
}

function readObject(
  field: Field | undefined,
  bytes: Buffer,
  words: DataView,
  start: number,
  end: number,
  depth: number,
): number {
  if (depth > levelsMax) return -1;
  let children = field?.children;
  const labels = field === undefined ? noLabels : field.labels;
  let at = start;
  for (let member = 0; ; member += 1) {
    let index = -1;
    if (member < labels.length && hasLabel(words, at, end, labels[member]!)) {
      at += labels[member]!.length;
      index = labels[member]!.index;
    } else {
      const first = at;
      if (bytes[at]! <= 0x20) at = skipSpace(bytes, at, end);
      if (member > 0 && bytes[at] !== 0x2c) break;
      if (bytes[++at] !== 0x22) at = skipSpace(bytes, at, end);
      if (member === 0 && bytes[at] === 0x7d) break;
      if (bytes[at] !== 0x22) return -1;
      hasEscape = false;
      const name = at + 1;
      at = afterString(bytes, words, at, end);
      if (at < 0) return -1;
      if (children !== undefined) index = childNamed(children, bytes, name, at - 1);
      if (bytes[at] !== 0x3a) at = skipSpace(bytes, at, end);
      if (at >= end || bytes[at++] !== 0x3a) return -1;
      if (bytes[at]! <= 0x20) at = skipSpace(bytes, at, end);
      if (children !== undefined && depth <= labelLevelsMax) noteLabel(field!.labels, member, index, words, first, at);
    }
    let child = index < 0 ? undefined : children?.[index];
    // Store the object's whole JSON in `field`, instead of filling its children, in two cases:
    // - A name has an escape or a dot (`unclear`), so comparing bytes cannot tell whether a query's path refers to it.
    // - A wanted name occurs twice, and decoders disagree on which occurrence counts.
    if (index === unclear || (child !== undefined && child.holds !== holds.nothing)) child = children = undefined;
    if (child !== undefined) child.place = member;
    let byte = bytes[at]!;
    if (byte <= 0x20) {
      at = skipSpace(bytes, at, end);
      byte = bytes[at]!;
    }
    const value = at;
    if (byte === 0x22) {
      at = afterString(bytes, words, value, end);
      child?.setJson(bytes, value, at);
    } else if (byte <= 0x39) at = readNumber(child, bytes, words, value, end);
    else if (byte === 0x7b) at = readObject(child, bytes, words, at, end, depth + 1);
    else at = readValue(child, bytes, words, at, end, depth);
    if (at < 0) return -1;
  }
  if (at >= end || bytes[at] !== 0x7d) return -1;
  if (children !== undefined) field!.holds = holds.members;
  else if (field !== undefined) {
    field.clear();
    field.setJson(bytes, start, at + 1);
  }
  return at + 1;
}

function hasLabel(words: DataView, at: number, end: number, label: Label): boolean {
  const after = at + label.length;
  if (after > end) return false;
  if (after - at < 8) return words.getInt32(at, true) === label.first && words.getInt32(after - 4, true) === label.last;
  if (words.getFloat64(at, true) !== label.first || words.getFloat64(after - 8, true) !== label.last) return false;
  for (let next = at + 8, i = 0; next < after - 8; next += 8) {
    if (words.getFloat64(next, true) !== label.middle[i++]) return false;
  }
  return true;
}

/**
 * Caches a member's label (the bytes before its value, such as `,"name":`), so that the next row can be matched without
 * parsing the name. `member` is the member's position in its object, and `index` is the index of the child field that
 * receives its value.
 */
function noteLabel(labels: Label[], member: number, index: number, words: DataView, start: number, end: number): void {
  if (member >= labelsMax) return;
  // Start with NaN, which equals nothing, so that the cache entry matches no bytes until it is filled in below.
  if (member === labels.length) labels.push({ length: 4, index, first: Number.NaN, last: Number.NaN, middle: [] });
  const label = labels[member]!;
  if (end - start > labelBytesMax) return;
  const isShort = end - start < 8;
  label.length = end - start;
  label.index = index;
  label.first = isShort ? words.getInt32(start, true) : words.getFloat64(start, true);
  label.last = isShort ? words.getInt32(end - 4, true) : words.getFloat64(end - 8, true);
  for (let at = start + 8, i = 0; at < end - 8; at += 8) label.middle[i++] = words.getFloat64(at, true);
}

/** Returns the index of the child for the name in `bytes[start, end)`, -1 if there is none, or `unclear`. */
function childNamed(children: readonly Field[], bytes: Buffer, start: number, end: number): number {
  if (hasEscape) return unclear;
  let found = -1;
  for (let i = 0; i < children.length; i += 1) {
    const name = children[i]!.nameBytes;
    const after = start + name.length;
    if (after !== end && (after > end || bytes[after] !== 0x2e)) continue;
    let at = start;
    while (at < after && bytes[at] === name[at - start]) at += 1;
    if (at < after) continue;
    if (after < end) return unclear;
    found = i;
  }
  // A summary must not miss a member that has no field.
  return children[0]?.isSummarized && !children[found]?.isSummarized ? unclear : found;
}

/** Reads a number. If the number is an unwanted integer, its digits are skipped four at a time. */
function readNumber(field: Field | undefined, bytes: Buffer, words: DataView, start: number, end: number): number {
  if (field === undefined && bytes[start]! > 0x30) {
    // Skip the digits of an unwanted positive integer four at a time. Most skipped numbers are such integers, and in
    // change events they are long.
    for (let at = start; at + 4 <= end; at += 4) {
      const word = words.getInt32(at, true) ^ 0x30303030;
      const stops = (word | (word + 0x76767676)) & 0x80808080;
      if (stops === 0) continue;
      at += (31 - Math.clz32(stops & -stops)) >> 3;
      if (bytes[at] === 0x2c || bytes[at] === 0x7d) return at;
      break;
    }
  }
  const after = afterNumber(bytes, start, end);
  field?.setJson(bytes, start, after);
  return after;
}

function afterArray(bytes: Buffer, words: DataView, start: number, end: number, depth: number): number {
  let at = start + 1;
  if (depth > levelsMax) return -1;
  if (bytes[at]! <= 0x20) at = skipSpace(bytes, at, end);
  if (bytes[at] !== 0x5d) {
    for (;;) {
      at = bytes[at] === 0x22 ? afterString(bytes, words, at, end) : readValue(undefined, bytes, words, at, end, depth);
      if (at < 0) return -1;
      if (bytes[at]! <= 0x20) at = skipSpace(bytes, at, end);
      if (bytes[at] !== 0x2c) break;
      if (bytes[++at]! <= 0x20) at = skipSpace(bytes, at, end);
    }
  }
  return at < end && bytes[at] === 0x5d ? at + 1 : -1;
}

function afterString(bytes: Buffer, words: DataView, start: number, end: number): number {
  let at = start + 1;
  for (const last = end - 8; at <= last; at += 8) {
    let stops = stopsIn(words.getInt32(at, true));
    if (stops === 0) {
      stops = stopsIn(words.getInt32(at + 4, true));
      if (stops === 0) continue;
      at += 4;
    }
    at += (31 - Math.clz32(stops & -stops)) >> 3;
    break;
  }
  return at < end && bytes[at] === 0x22 ? at + 1 : afterRestOfString(bytes, words, at, end);
}

/**
 * Tests four bytes at once for a quote, a backslash, a control character or a non-ASCII byte. Returns 0 if there is
 * none. Otherwise the result's lowest set bit is the high bit of the first such byte.
 */
function stopsIn(word: number): number {
  return (word | ((word ^ 0x02020202) - 0x21212121) | ((word ^ 0x5c5c5c5c) - 0x01010101)) & 0x80808080;
}

function afterRestOfString(bytes: Buffer, words: DataView, start: number, end: number): number {
  for (let at = start; at >= 0 && at < end; ) {
    const byte = bytes[at]!;
    if (byte === 0x22) return at + 1;
    if (byte > 0x7f) at = afterCharacter(bytes, at, end);
    else if (byte === 0x5c) at = afterEscape(bytes, at);
    else if (byte < 0x20) return -1;
    else for (at += 1; at + 4 <= end && stopsIn(words.getInt32(at, true)) === 0; ) at += 4;
  }
  return -1;
}

/**
 * Returns the position after an escape, or -1 if it is invalid. The caller checks whether the position is beyond the
 * end.
 */
function afterEscape(bytes: Buffer, start: number): number {
  hasEscape = true;
  const letter = bytes[start + 1]!;
  if (letter !== 0x75) return shortEscapes.has(letter) ? start + 2 : -1;
  return areHex(bytes, start + 2) ? start + 6 : -1;
}

function afterWord(bytes: Buffer, words: DataView, start: number, end: number): number {
  const after = start + (bytes[start] === 0x66 ? 5 : 4);
  if (after > end) return -1;
  // Compare the last four bytes as one integer. The constants below are the last four letters of `false`, `true` and
  // `null`.
  const word = words.getInt32(after - 4);
  return (after - start === 5 ? word === 0x616c7365 : word === 0x74727565 || word === 0x6e756c6c) ? after : -1;
}

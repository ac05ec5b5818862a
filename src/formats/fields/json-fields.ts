import { afterNumber, areHex, missing, shortEscapes, skipSpace } from '../json/bytes.ts';
import { depthMax } from '../json/depth.ts';
import { type Field, type FieldReader, holds } from './field.ts';
import { afterCharacter } from './scratch.ts';

/*
 * Checks JSON and finds the wanted fields in the same pass. Each function returns the position after what it has read, or -1 if that is not
 * JSON. The loops have numbers in place of names, as those of json/bytes.ts do.
 */

/** Wrappers put a value some levels deep into a row. The plain decoder judges values that come near the limit. */
const levelsMax = depthMax - 8;

const noBytes = Buffer.alloc(0);
let viewed: Buffer = noBytes;
let view: DataView = new DataView(new ArrayBuffer(0));
/** Whether a string has had an escape since this was last reset. */
let hasEscape = false;

/** Returns a view with the same positions as the bytes. Rows that follow each other mostly share one. */
export function viewOf(bytes: Buffer): DataView {
  if (bytes !== viewed) {
    viewed = bytes;
    view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }
  return view;
}

export function releaseView(): void {
  viewOf(noBytes);
}

/** Returns a reader for values that are stored as JSON. */
export function jsonReader(root: Field): FieldReader {
  return (bytes, start, end) => {
    const after = readJson(root, bytes, skipSpace(bytes, start, end), end);
    return after === end || (after !== missing && skipSpace(bytes, after, end) === end);
  };
}

/** Reads the value that begins at `start` into the field, or only checks it if there is no field. Returns its end, or `missing`. */
export function readJson(field: Field | undefined, bytes: Buffer, start: number, end: number): number {
  return readValue(field, bytes, viewOf(bytes), start, end, 0);
}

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
  let after: number;
  if (first === 0x22) after = afterString(bytes, words, start, end);
  else if (first <= 0x39) after = afterNumber(bytes, start, end);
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
  let children = field?.children;
  let at = start + 1;
  if (depth > levelsMax) return -1;
  if (bytes[at] !== 0x22) at = skipSpace(bytes, at, end);
  if (bytes[at] !== 0x7d) {
    for (;;) {
      if (bytes[at] !== 0x22) return -1;
      hasEscape = false;
      const name = at + 1;
      at = afterString(bytes, words, at, end);
      if (at < 0) return -1;
      let child = children === undefined ? undefined : childNamed(children, bytes, name, at - 1);
      // Of two members with one name, `Path` takes the first, and a change event has the last.
      if (child === null || (child !== undefined && child.holds !== holds.nothing)) child = children = undefined;
      if (bytes[at] !== 0x3a) at = skipSpace(bytes, at, end);
      if (bytes[at++] !== 0x3a) return -1;
      if (bytes[at]! <= 0x20) at = skipSpace(bytes, at, end);
      at = readValue(child, bytes, words, at, end, depth);
      if (at < 0) return -1;
      if (bytes[at]! <= 0x20) at = skipSpace(bytes, at, end);
      if (bytes[at] !== 0x2c) break;
      at += 1;
      if (bytes[at] !== 0x22) at = skipSpace(bytes, at, end);
    }
  }
  if (at >= end || bytes[at] !== 0x7d) return -1;
  if (children !== undefined) field!.holds = holds.members;
  else if (field !== undefined) {
    field.clear();
    field.setJson(bytes, start, at + 1);
  }
  return at + 1;
}

/** Finds the child for the name in `bytes[start, end)`. Returns null if only `Path` can tell, because of an escape or a dot in the name. */
function childNamed(children: readonly Field[], bytes: Buffer, start: number, end: number): Field | undefined | null {
  if (hasEscape) return null;
  let found: Field | undefined;
  for (let i = 0; i < children.length; i += 1) {
    const name = children[i]!.nameBytes;
    const after = start + name.length;
    if (after !== end && (after > end || bytes[after] !== 0x2e)) continue;
    let at = start;
    while (at < after && bytes[at] === name[at - start]) at += 1;
    if (at < after) continue;
    if (after < end) return null;
    found = children[i];
  }
  return found;
}

function afterArray(bytes: Buffer, words: DataView, start: number, end: number, depth: number): number {
  let at = skipSpace(bytes, start + 1, end);
  if (depth > levelsMax) return -1;
  if (bytes[at] !== 0x5d) {
    for (;;) {
      at = readValue(undefined, bytes, words, at, end, depth);
      if (at < 0) return -1;
      at = skipSpace(bytes, at, end);
      if (bytes[at] !== 0x2c) break;
      at = skipSpace(bytes, at + 1, end);
    }
  }
  return at < end && bytes[at] === 0x5d ? at + 1 : -1;
}

function afterString(bytes: Buffer, words: DataView, start: number, end: number): number {
  let at = start + 1;
  while (at < end) {
    if (at + 4 <= end) {
      // This sets the high bit of the first byte that is a quote, a backslash, a control character or beyond ASCII, and of none before it.
      const word = words.getInt32(at, true);
      const stops = (word | ((word ^ 0x02020202) - 0x21212121) | ((word ^ 0x5c5c5c5c) - 0x01010101)) & 0x80808080;
      if (stops === 0) {
        at += 4;
        continue;
      }
      at += (31 - Math.clz32(stops & -stops)) >> 3;
    }
    const byte = bytes[at]!;
    if (byte === 0x22) return at + 1;
    if (byte > 0x7f) at = afterCharacter(bytes, at, end);
    else at = byte === 0x5c ? afterEscape(bytes, at) : byte < 0x20 ? -1 : at + 1;
    if (at < 0) return -1;
  }
  return -1;
}

/** The caller notices if the escape goes beyond the end. */
function afterEscape(bytes: Buffer, start: number): number {
  hasEscape = true;
  const letter = bytes[start + 1]!;
  if (letter !== 0x75) return shortEscapes.has(letter) ? start + 2 : -1;
  return areHex(bytes, start + 2) ? start + 6 : -1;
}

function afterWord(bytes: Buffer, words: DataView, start: number, end: number): number {
  const after = start + (bytes[start] === 0x66 ? 5 : 4);
  if (after > end) return -1;
  // These are the bytes of `alse`, `true` and `null`.
  const word = words.getInt32(after - 4);
  return (after - start === 5 ? word === 0x616c7365 : word === 0x74727565 || word === 0x6e756c6c) ? after : -1;
}

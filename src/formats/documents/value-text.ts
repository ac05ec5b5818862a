import {
  backslash,
  closeBrace,
  type Document,
  firstItem,
  itemAfter,
  missing,
  openBrace,
  openBracket,
  quote,
  skipSpace,
  skipString,
  skipValue,
  unescaped,
  valueAfter,
} from '../json/bytes.ts';
import { depthMax } from '../json/depth.ts';
import { closed, numberText, plainNumberText, tags, writePlainNumber } from '../sort-text.ts';
import { timeForms } from '../times/time.ts';

// A *sort text* encodes a value so that values compare as their texts do. This file makes the sort texts of queries.
// Unlike in the sort texts of keys, the fields of an object compare in their written order, as in MongoDB.

/**
 * A kind of value, such as numbers. Values compare only within their kind. Queries encode values as sortable strings,
 * and every string `s` of one kind satisfies `from <= s < to`.
 */
export interface Kind {
  readonly from: string;
  readonly to: string;
}

export const kinds = {
  null: { from: tags.null, to: tags.below },
  number: { from: tags.below, to: tags.string },
  string: { from: tags.string, to: tags.object },
  object: { from: tags.object, to: tags.array },
  array: { from: tags.array, to: '\x08' },
  boolean: { from: '\x08', to: '\x0a' },
} as const satisfies Record<string, Kind>;

export const nullText = tags.null;
const stringByte = tags.string.charCodeAt(0);

/** Returns the kind of the value at `at`. A missing field counts as null. */
export function kindAt({ bytes }: Document, at: number): Kind {
  const first = at === missing ? 0x6e : bytes[at]!;
  if (first === quote) return kinds.string;
  if (first <= 0x39) return kinds.number;
  if (first === openBrace) return kinds.object;
  if (first === openBracket) return kinds.array;
  return first === 0x6e ? kinds.null : kinds.boolean;
}

/**
 * Returns the *mark* of a time that a schema or the setting `types` has decoded, or 0 for any other value. The mark is
 * the control byte with which such a time's JSON string begins. It is the index of the time's form in `timeForms`,
 * plus 1.
 */
export function timeMarkAt({ bytes, isTyped }: Document, at: number): number {
  return isTyped && bytes[at] === quote && bytes[at + 1]! <= timeForms.length ? bytes[at + 1]! : 0;
}

/**
 * A second result of `textAt`: the position after the value that it has read last. Without it, each level of a nested
 * value would be scanned twice.
 */
let valueEnd = 0;

/**
 * Encodes the value at `at` as a string that sorts as the value does. The string may be cut after `lengthMax`
 * characters, which saves encoding all of a large array.
 */
export function textAt(document: Document, at: number, lengthMax = Number.POSITIVE_INFINITY, depth = 0): string {
  const { bytes, end } = document;
  if (at === missing) return nullText;
  const kind = kindAt(document, at);
  if ((kind === kinds.object || kind === kinds.array) && depth < depthMax) {
    return nestedText(document, at, kind, lengthMax, depth);
  }
  const after = kind === kinds.string ? skipString(bytes, at, end) : skipValue(bytes, at, end);
  valueEnd = after;
  if (kind === kinds.string) return tags.string + stringText(bytes, timeMarkAt(document, at) > 0 ? at + 1 : at, after);
  if (kind === kinds.number) {
    return plainNumberText(bytes, at, after) ?? numberText(bytes.toString('latin1', at, after), true);
  }
  if (kind === kinds.boolean) return bytes[at] === 0x66 ? '\x08' : '\x09';
  return nullText;
}

/**
 * Encodes the value at `at` as bytes that sort as the value does. Writes at most `lengthMax` of these bytes into `to`
 * at `start`, and returns the offset after the last one. `lengthMax` must be at least `plainNumberBytesMax`.
 */
export function writeText(document: Document, at: number, to: Buffer, start: number, lengthMax: number): number {
  const { bytes, end } = document;
  const kind = kindAt(document, at);
  if (kind === kinds.number) {
    const after = writePlainNumber(bytes, at, skipValue(bytes, at, end), to, start);
    if (after >= 0) return after;
  } else if (kind === kinds.string) {
    const first = timeMarkAt(document, at) > 0 ? at + 2 : at + 1;
    let size = start;
    to[size++] = stringByte;
    for (let i = first, limit = Math.min(end, first + lengthMax - 2); i < limit && bytes[i] !== backslash; i += 1) {
      if (bytes[i] === quote) {
        to[size++] = 0;
        to[size++] = 1;
        return size;
      }
      to[size++] = bytes[i]!;
    }
  }
  return start + to.write(textAt(document, at, lengthMax), start, lengthMax, 'latin1');
}

function nestedText(document: Document, at: number, kind: Kind, lengthMax: number, depth: number): string {
  const { bytes, end } = document;
  let text = kind.from;
  valueEnd = at + 1;
  for (let item = firstItem(bytes, at, end); item !== missing; item = itemAfter(bytes, valueEnd, end)) {
    if (text.length >= lengthMax) break;
    if (kind === kinds.object) {
      if (bytes[item] !== quote) break;
      const name = item;
      const nameEnd = skipString(bytes, item, end);
      item = valueAfter(bytes, nameEnd, end);
      if (item === missing) break;
      // Put the kind of the value before the name, because members compare by kind first, then by name, and then by
      // value.
      text += kindAt(document, item).from + stringText(bytes, name, nameEnd);
    }
    text += textAt(document, item, lengthMax - text.length, depth + 1);
  }
  const closing = skipSpace(bytes, valueEnd, end);
  // Tell the caller where this array or object ends. If its closing bracket was not reached, because of `lengthMax` or
  // invalid JSON, report the end of the document. The calls for the enclosing arrays and objects then stop reading too.
  valueEnd = (bytes[closing]! | 0x20) === closeBrace ? closing + 1 : end;
  return `${text}\x00`;
}

function stringText(bytes: Buffer, start: number, end: number): string {
  for (let at = start; at < end; at += 1) {
    if (bytes[at] === backslash) return closed(unescaped(bytes, start, end).toString('latin1'));
  }
  return `${bytes.toString('latin1', start + 1, end - 1)}\x00\x01`;
}

/** Returns the lowest text that sorts after all texts which begin with `text`. */
export function successor(text: string): string {
  let last = text.length - 1;
  while (last > 0 && text.charCodeAt(last) === 0xff) last -= 1;
  return text.slice(0, last) + String.fromCharCode(text.charCodeAt(last) + 1);
}

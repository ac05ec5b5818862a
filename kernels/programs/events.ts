// Recognizes the usual change events that have a row, as `eventReader` of src/formats/connect/event-fields.ts does.

import { afterNested, afterNumber, afterSpace, afterText, afterWord, byteAt } from '../json/syntax';
import { repeated } from '../shared/vectors';
import { isPlaceholder } from './host';

// These bits stand for the items of `Recipe.signs`.
const afterSign = 1;
const sourceSign = 2;
export const opSign = 4;
export const allSigns = 7;
const placeholderBytesMin: usize = 30;

let signs = 0;

/** Whether the text is `c`, `r` or `u`. */
export function isOpOfRow(start: usize, end: usize): bool {
  return end === start + 1 && (byteAt(start) === 0x63 || byteAt(start) === 0x72 || byteAt(start) === 0x75);
}

export function holdsPlaceholder(start: usize, end: usize): bool {
  return end >= start + placeholderBytesMin && isPlaceholder(start, end);
}

/** Checks an event in JSON up to its row. Returns the address of the row, or 0 to decline the event. */
export function rowOfEvent(start: usize): usize {
  signs = 0;
  const at = byteAt(start) === 0x7b ? afterMembers(start) : 0;
  return at !== 0 && (signs & afterSign) !== 0 && byteAt(at) === 0x7b ? at : 0;
}

/** Checks the rest of the event, after its row. */
export function endsEvent(rowEnd: usize, end: usize): bool {
  let at = afterSpace(rowEnd);
  if (byteAt(at) === 0x2c) at = afterMembers(at);
  return at !== 0 && byteAt(at) === 0x7d && afterSpace(at + 1) === end && signs === allSigns;
}

/** Reads the members that follow a brace or a comma. It stops at the value of `after`, or behind the last member. */
function afterMembers(start: usize): usize {
  let at = start;
  do {
    const name = inline.always(afterSpace(at + 1));
    const nameEnd = byteAt(name) === 0x22 ? inline.always(afterText(name)) : 0;
    if (nameEnd === 0) return 0;
    const sign = inline.always(signOf(name, nameEnd));
    at = inline.always(afterSpace(nameEnd));
    if (byteAt(at) !== 0x3a || sign < 0 || (signs & sign) !== 0) return 0;
    signs |= sign;
    const value = inline.always(afterSpace(at + 1));
    if (sign === afterSign) return value;
    at = inline.always(afterValue(value));
    if (at === 0 || (sign === sourceSign && byteAt(value) !== 0x7b)) return 0;
    if (sign === opSign && !(byteAt(value) === 0x22 && isOpOfRow(value + 1, at - 1))) return 0;
    at = inline.always(afterSpace(at));
  } while (byteAt(at) === 0x2c);
  return at;
}

/** Returns -1 for the name `schema`, and for one with an escape, which may hide any name. */
function signOf(name: usize, nameEnd: usize): i32 {
  // The words below are `"after"`, `"source"`, `"op"` and `"schema"`, with their quotes.
  const head = load<u32>(name);
  const tail = load<u32>(name, 4);
  if (head === 0x74666122 && (tail & 0xffffff) === 0x227265) return afterSign;
  if (head === 0x756f7322 && tail === 0x22656372) return sourceSign;
  if (head === 0x22706f22) return opSign;
  const escapes = i8x16.bitmask(i8x16.eq(v128.load(name), repeated(0x5c)));
  return (head === 0x68637322 && tail === 0x22616d65) || (escapes !== 0 && name + ctz(escapes) < nameEnd) ? -1 : 0;
}

function afterValue(at: usize): usize {
  const first = byteAt(at);
  if (first === 0x22) return inline.always(afterText(at));
  if (first <= 0x39) return afterNumber(at);
  return (first | 0x20) === 0x7b ? afterNested(at, 2) : afterWord(at);
}

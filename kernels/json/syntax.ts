// Checks JSON. Each function returns the address after what it has read, or 0 if that is invalid. A zero byte must
// follow the record. Every loop stops there, and no load reaches more than 16 bytes beyond it.

import { escapedTextKind, oddTextKind, textKind, timeKind } from './kinds';

/** A row may wrap a value in further levels, so this is below the plain decoder's limit. */
const levelsMax = 92;

/** The highest kind of the texts that were read since `forgetTexts`. */
export let kindOfTexts = textKind;

/** Counts the escapes of NUL and of halves of surrogate pairs. */
export let oddEscapeCount = 0;

/** Whether a text may have a control character, which marks a time in the notation for queries. */
let hasMarks = false;

export function allowMarks(allows: bool): void {
  hasMarks = allows;
}

export function forgetTexts(): void {
  kindOfTexts = textKind;
}

export function byteAt(at: usize): u32 {
  return load<u8>(at);
}

export function afterSpace(start: usize): usize {
  let at = start;
  for (let byte = byteAt(at); byte <= 0x20; byte = byteAt(++at)) {
    if (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09) break;
  }
  return at;
}

/** Returns a bit for each quote, backslash, control character and byte beyond ASCII among 16 bytes. */
function stopsAt(at: usize): i32 {
  const bytes = v128.load(at);
  // The XOR turns a quote into 0x20, and a space into 0x22. Bytes beyond ASCII are negative.
  const low = i8x16.lt_s(v128.xor(bytes, i8x16.splat(2)), i8x16.splat(0x21));
  return i8x16.bitmask(v128.or(low, i8x16.eq(bytes, i8x16.splat(0x5c))));
}

export function afterText(start: usize): usize {
  let at = start + 1;
  let stops = inline.always(stopsAt(at));
  while (stops === 0) {
    at += 16;
    stops = inline.always(stopsAt(at));
  }
  at += ctz(stops);
  return byteAt(at) === 0x22 ? at + 1 : afterUntidyText(at);
}

function afterUntidyText(start: usize): usize {
  for (let at = start; at !== 0; ) {
    const byte = byteAt(at);
    if (byte === 0x22) return at + 1;
    if (byte > 0x7f) at = inline.always(afterCharacter(at));
    else if (byte === 0x5c) at = inline.always(afterEscape(at));
    else if (byte >= 0x20) at += ctz(inline.always(stopsAt(at)) | 0x10000);
    else if (byte === 0 || !hasMarks) return 0;
    else {
      kindOfTexts = timeKind;
      at += 1;
    }
  }
  return 0;
}

/** Reads a character of several bytes. It refuses overlong forms, surrogates, and characters beyond U+10FFFF. */
function afterCharacter(at: usize): usize {
  const word = load<u32>(at);
  const head = (byteAt(at) << 8) | byteAt(at + 1);
  if ((word & 0xc0e0) === 0x80c0) return head >= 0xc280 ? at + 2 : 0;
  if ((word & 0xc0c0f0) === 0x8080e0) return head >= 0xe0a0 && (head & 0xffe0) !== 0xeda0 ? at + 3 : 0;
  return (word & 0xc0c0c0f8) === 0x808080f0 && head >= 0xf090 && head <= 0xf48f ? at + 4 : 0;
}

function afterEscape(at: usize): usize {
  const letter = byteAt(at + 1);
  kindOfTexts = max(kindOfTexts, escapedTextKind);
  if (letter !== 0x75) {
    const isControl = letter === 0x6e || letter === 0x74 || letter === 0x72 || letter === 0x62 || letter === 0x66;
    return isControl || letter === 0x22 || letter === 0x5c || letter === 0x2f ? at + 2 : 0;
  }
  const code = hexAt(at + 2);
  if (code < 0) return 0;
  if (code >> 10 === 0x36 && load<u16>(at, 6) === 0x755c && hexAt(at + 8) >> 10 === 0x37) return at + 12;
  if (code === 0 || code >> 11 === 0x1b) {
    kindOfTexts = oddTextKind;
    oddEscapeCount += 1;
  }
  return at + 6;
}

/** Returns the value of four hex digits, or a negative number. */
function hexAt(at: usize): i32 {
  return (hexDigitAt(at) << 12) | (hexDigitAt(at + 1) << 8) | (hexDigitAt(at + 2) << 4) | hexDigitAt(at + 3);
}

function hexDigitAt(at: usize): i32 {
  const digit = byteAt(at) - 0x30;
  const letter = (byteAt(at) | 0x20) - 0x61;
  return select<i32>(digit, select<i32>(letter + 10, -1, letter < 6), digit < 10);
}

export function afterDigits(start: usize): usize {
  let at = start;
  for (let count = 16; count === 16; at += count) {
    count = ctz(~i8x16.bitmask(i8x16.lt_u(i8x16.sub(v128.load(at), i8x16.splat(0x30)), i8x16.splat(10))));
  }
  return at === start ? 0 : at;
}

export function afterNumber(start: usize): usize {
  let at = start + usize(byteAt(start) === 0x2d);
  at = byteAt(at) === 0x30 ? at + 1 : inline.always(afterDigits(at));
  if (at !== 0 && byteAt(at) === 0x2e) at = inline.always(afterDigits(at + 1));
  if (at === 0 || (byteAt(at) | 0x20) !== 0x65) return at;
  return afterDigits(byteAt(at + 1) === 0x2b || byteAt(at + 1) === 0x2d ? at + 2 : at + 1);
}

/** Reads `true`, `null` or `false`. */
export function afterWord(at: usize): usize {
  const word = load<u32>(at);
  if (word === 0x65757274 || word === 0x6c6c756e) return at + 4;
  return word === 0x736c6166 && byteAt(at + 4) === 0x65 ? at + 5 : 0;
}

/** Reads an object or an array, which lies within `level` others. */
export function afterNested(start: usize, level: i32): usize {
  const closing = byteAt(start) + 2;
  let at = afterSpace(start + 1);
  if (level >= levelsMax) return 0;
  if (byteAt(at) === closing) return at + 1;
  for (;;) {
    if (closing === 0x7d) {
      at = byteAt(at) === 0x22 ? inline.always(afterText(at)) : 0;
      if (at === 0) return 0;
      at = inline.always(afterSpace(at));
      if (byteAt(at) !== 0x3a) return 0;
      at = inline.always(afterSpace(at + 1));
    }
    const first = byteAt(at);
    if (first === 0x22) at = inline.always(afterText(at));
    else if (first <= 0x39) at = inline.always(afterNumber(at));
    else at = (first | 0x20) === 0x7b ? afterNested(at, level + 1) : afterWord(at);
    if (at === 0) return 0;
    at = inline.always(afterSpace(at));
    if (byteAt(at) !== 0x2c) break;
    at = inline.always(afterSpace(at + 1));
  }
  return byteAt(at) === closing ? at + 1 : 0;
}

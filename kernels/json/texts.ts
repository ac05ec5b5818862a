// Checks JSON's texts, as kernels/json/syntax.ts checks the rest. Escapes and characters beyond ASCII come at places
// that the processor cannot predict, so they are checked by masks with a bit for each of 32 bytes, without branches.

import { repeated, topBitsOf } from '../shared/vectors';
import { escapedTextKind, oddTextKind, textKind, timeKind } from './kinds';
import { isUtf8 } from './utf8';

/** The highest kind of the texts that were read since `forgetTexts`. */
export let kindOfTexts = textKind;

/** Counts the escapes of NUL and of halves of surrogate pairs. */
export let oddEscapeCount = 0;

/** Whether a text may have a control character, which marks a time in the notation for queries. */
let hasMarks = false;
/** The address of the `u` in the second half of the text's last surrogate pair. */
let secondHalf: usize = 0;

const evenBits: u64 = (u64(1) << 32) | 0x55555555;
/**
 * Has each of the letters `bfnrtu` at half its distance from `b`, rounded up. The items are XORed with a quote, so the
 * zero that a look-up gives for other bytes stands for the quote.
 */
const escapeLetters = memory.data<u8>([0x40, 0, 0x44, 0, 0, 0, 0x4c, 0, 0x50, 0x56, 0x57, 0, 0, 0, 0, 0]);

export function allowMarks(allows: bool): void {
  hasMarks = allows;
}

export function forgetTexts(): void {
  kindOfTexts = textKind;
}

/** Returns a bit for each quote, backslash, control character and byte beyond ASCII among 16 bytes. */
function stopsAt(at: usize): i32 {
  const bytes = v128.load(at);
  // The XOR turns a quote into 0x20, and a space into 0x22. Bytes beyond ASCII are negative.
  const low = i8x16.lt_s(v128.xor(bytes, repeated(2)), repeated(0x21));
  return i8x16.bitmask(v128.or(low, i8x16.eq(bytes, repeated(0x5c))));
}

/** Returns the address of the next byte that `stopsAt` finds. */
export function afterPlainCharacters(start: usize): usize {
  let at = start;
  let stops = inline.always(stopsAt(at));
  while (stops === 0) {
    at += 16;
    stops = inline.always(stopsAt(at));
  }
  return at + ctz(stops);
}

export function afterText(start: usize): usize {
  const at = inline.always(afterPlainCharacters(start + 1));
  return load<u8>(at) === 0x22 ? at + 1 : afterUntidyText(at);
}

function afterUntidyText(start: usize): usize {
  for (let at = start; at !== 0; ) {
    const byte = load<u8>(at);
    if (byte === 0x22) return at + 1;
    if (byte >= 0x20) at = afterCharacters(at);
    else if (byte === 0 || !hasMarks) return 0;
    else {
      kindOfTexts = timeKind;
      at += 1;
    }
  }
  return 0;
}

/** Reads up to the next control character or closing quote. Bits from 32 on carry over to the next round. */
function afterCharacters(start: usize): usize {
  let escaped: u64 = 0;
  let digits: u64 = 0;
  let allEscaped: u32 = 0;
  let allHigh: u32 = 0;
  let ends: u32 = 0;
  let at = start - 32;
  secondHalf = 0;
  while (ends === 0) {
    at += 32;
    const low = v128.load(at);
    const high = v128.load(at, 16);
    escaped = inline.always(escapedBy(inline.always(bitsOfByte(low, high, 0x5c)), escaped >> 32));
    ends = topBitsOf(inline.always(endsIn(low)), inline.always(endsIn(high))) & ~u32(escaped);
    const within = ends ^ (ends - 1);
    const letters = u32(escaped) & within;
    if (letters & ~topBitsOf(inline.always(escapableIn(low)), inline.always(escapableIn(high)))) return 0;
    allEscaped |= letters;
    allHigh |= topBitsOf(low, high) & within;
    const units = u64(letters & inline.always(bitsOfByte(low, high, 0x75)));
    digits = (digits >> 32) | (units << 1) | (units << 2) | (units << 3) | (units << 4);
    if (digits === 0) continue;
    if (u32(digits) & ~topBitsOf(inline.always(hexDigitsIn(low)), inline.always(hexDigitsIn(high)))) return 0;
    let suspects = u32(units) & topBitsOf(inline.always(mayBeOddAt(at)), inline.always(mayBeOddAt(at + 16)));
    for (; suspects !== 0; suspects &= suspects - 1) inline.always(noteIfOdd(at + ctz(suspects)));
  }
  const end = at + ctz(ends);
  if (allEscaped !== 0) kindOfTexts = max(kindOfTexts, escapedTextKind);
  return allHigh === 0 || isUtf8(start, end) ? end : 0;
}

function bitsOfByte(low: v128, high: v128, byte: usize): u32 {
  return topBitsOf(i8x16.eq(low, repeated(byte)), i8x16.eq(high, repeated(byte)));
}

/** Returns the bits of the bytes that a backslash escapes. `first` is 1 if the first byte is escaped. */
function escapedBy(given: u32, first: u64): u64 {
  const backslashes = u64(given) & ~first;
  const runStarts = backslashes & ~(backslashes << 1);
  // Adding a run's first bit clears the run. In each run, every second backslash begins an escape.
  const evenRuns = backslashes & ~(backslashes + (runStarts & evenBits));
  return first | ((backslashes & ~(evenRuns ^ evenBits)) << 1);
}

/** Finds quotes and control characters. */
function endsIn(bytes: v128): v128 {
  return i8x16.le_u(v128.xor(bytes, repeated(2)), repeated(0x20));
}

function escapableIn(bytes: v128): v128 {
  const place = i8x16.avgr_u(i8x16.sub(bytes, repeated(0x62)), i8x16.splat(0));
  const letters = i8x16.eq(v128.xor(bytes, repeated(0x22)), i8x16.swizzle(v128.load(escapeLetters), place));
  return v128.or(letters, v128.or(i8x16.eq(bytes, repeated(0x2f)), i8x16.eq(bytes, repeated(0x5c))));
}

function hexDigitsIn(bytes: v128): v128 {
  const letters = i8x16.le_u(i8x16.sub(v128.or(bytes, repeated(0x20)), repeated(0x61)), repeated(5));
  return v128.or(letters, i8x16.le_u(i8x16.sub(bytes, repeated(0x30)), repeated(9)));
}

/** Finds the bytes whose next four hex digits begin with `d`, or end with `00`. */
function mayBeOddAt(at: usize): v128 {
  const zeros = i8x16.eq(v128.or(v128.load(at, 3), v128.load(at, 4)), repeated(0x30));
  return v128.or(zeros, i8x16.eq(v128.or(v128.load(at, 1), repeated(0x20)), repeated(0x64)));
}

/** `at` is the address of an escape's `u`. */
function noteIfOdd(at: usize): void {
  if (at === secondHalf) return;
  const half = inline.always(halfAt(at));
  if (half === 1 && load<u16>(at, 5) === 0x755c && inline.always(halfAt(at + 6)) === 2) secondHalf = at + 6;
  else if (half !== 0 || load<u32>(at, 1) === 0x30303030) {
    kindOfTexts = oddTextKind;
    oddEscapeCount += 1;
  }
}

/** Returns which half of a surrogate pair the hex digits after `at` are, or 0 if they are none. */
function halfAt(at: usize): i32 {
  const second = load<u8>(at, 2) | 0x20;
  return (load<u8>(at, 1) | 0x20) === 0x64 ? i32(second >= 0x38) + i32(second >= 0x63) : 0;
}

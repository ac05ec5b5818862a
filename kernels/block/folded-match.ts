// Finds the matches that have an unusual character, which is an escape or lies beyond ASCII, by the first such one. It
// tries each backslash as an escape, so it need not know whether the bytes are JSON, plain text or binary.

import { repeated, wideTopBitsOf } from '../shared/vectors';
import { backslash, backslashesMax, codeMask, escapeAt, unitsOf, unsure, utf8At } from './characters';
import { keyShifts, suspects, windowBytes } from './layout';
import { indexes, slotOf, useless, uselessBits } from './pattern';

export const absent = 0;
/** The pattern is absent, and the bytes are not UTF-8. */
export const binary = 1;
export const possible = 2;

/** Limits the work on partial matches. Once it is used up, the bytes count as a possible match. */
let stepsLeft = 0;
/** Counts the bytes beyond ASCII that belong to no valid character. */
let strayBytes = 0;

for (let first = 0; first < 256; first += 1) {
  store<u8>(keyShifts + first, 64 - 8 * min(4, max(2, clz(~(first << 24)))));
}
for (let second = 1; second < 256; second += 1) memory.copy(keyShifts + 256 * second, keyShifts, 256);
store<u8>(keyShifts + 0x755c, 64 - 8 * 6);

export function findFolded(pattern: usize, start: usize, end: usize): i32 {
  let at = start;
  let bits = inline.always(unusualBitsAt(at));
  for (; bits === 0 && at < end; bits = inline.always(unusualBitsAt(at))) at += 32;
  if (at + ctz(bits) >= end) return absent;
  stepsLeft = 2 * i32(end - start) + 256;
  strayBytes = 0;
  for (; at < end; at += windowBytes) {
    const listEnd = dropUseless(pattern, listUnusual(at, min(end, at + windowBytes)), end);
    for (let item = suspects; item < listEnd; item += 4) {
      if (mayMatchWith(pattern, load<usize>(item), end)) return possible;
    }
  }
  return strayBytes === 0 ? absent : binary;
}

function unusualBitsAt(at: usize): i32 {
  const backslashes = repeated(backslash);
  const low = v128.load(at);
  const high = v128.load(at, 16);
  const lowBits = i8x16.bitmask(v128.or(low, i8x16.eq(low, backslashes)));
  return lowBits | (i8x16.bitmask(v128.or(high, i8x16.eq(high, backslashes))) << 16);
}

/** Sets the top bit of each backslash, and of each first byte of a character beyond ASCII. */
function firstsIn(bytes: v128): v128 {
  return v128.or(v128.and(bytes, i8x16.add(bytes, bytes)), i8x16.eq(bytes, repeated(backslash)));
}

/** Lists the places of the unusual characters in `suspects`, and returns the list's end. */
function listUnusual(start: usize, end: usize): usize {
  let item = suspects;
  let highBytes = 0;
  for (let at = start; at < end; at += 64) {
    const within = u64.MAX_VALUE >> (64 - min<usize>(64, end - at));
    const a = v128.load(at);
    const b = v128.load(at, 16);
    const c = v128.load(at, 32);
    const d = v128.load(at, 48);
    highBytes += i32(popcnt(inline.always(wideTopBitsOf(a, b, c, d)) & within));
    let bits = inline.always(wideTopBitsOf(firstsIn(a), firstsIn(b), firstsIn(c), firstsIn(d))) & within;
    const next = item + 4 * usize(popcnt(bits));
    // To write some items too many costs less than a branch that the processor cannot predict.
    do {
      store<usize>(item, at + usize(ctz(bits)));
      bits &= bits - 1;
      store<usize>(item, at + usize(ctz(bits)), 4);
      bits &= bits - 1;
      store<usize>(item, at + usize(ctz(bits)), 8);
      bits &= bits - 1;
      store<usize>(item, at + usize(ctz(bits)), 12);
      bits &= bits - 1;
      item += 16;
    } while (bits !== 0);
    item = next;
  }
  strayBytes += highBytes;
  return item;
}

/** Removes the characters that are known to be useless from `suspects`, and returns the list's new end. */
function dropUseless(pattern: usize, listEnd: usize, end: usize): usize {
  let kept = suspects;
  let validBytes = 0;
  for (let item = suspects; item < listEnd; item += 4) {
    const place = load<usize>(item);
    const key = inline.always(keyAt(place));
    const size = load<u64>(pattern + inline.always(hashOf(key)), useless) ^ key;
    if (size <= u64(min<usize>(4, end - place))) validBytes += i32(size);
    else {
      store<usize>(kept, place);
      kept += 4;
    }
  }
  strayBytes -= validBytes;
  return kept;
}

/** Returns the size that the first byte of a character announces, or 0 for a backslash. */
function utf8BytesAt(place: usize): i32 {
  return clz(~(i32(load<u8>(place)) << 24));
}

/** Returns the bytes of an unusual character, of half of an escaped pair, or of two backslashes. */
function keyAt(place: usize): u64 {
  return load<u64>(place) << load<u8>(load<u16>(place), keyShifts);
}

function hashOf(key: u64): usize {
  return 8 * usize((u32(key >> 32) * 0x9e3779b1) >> (32 - uselessBits));
}

/** Whether the character at `place` may be the first unusual one of a match. Notes it if it never can. */
function mayMatchWith(pattern: usize, place: usize, end: usize): bool {
  // Only the last one of several backslashes is tried.
  if (load<u16>(place) === 0x5c5c) {
    noteUseless(pattern, place);
    return false;
  }
  const isEscape = load<u8>(place) === backslash;
  const character = isEscape ? escapeAt(place) : utf8At(place);
  const after = place + (character >> 24);
  if (character === 0 || after > end) return false;
  if (!isEscape) strayBytes -= character >> 24;
  const code = character & codeMask;
  const units = inline.always(unitsOf(code));
  if (units === unsure) return true;
  // The key of an escaped pair has only its first half, which other characters share.
  let mayBeUseful = isEscape && (code > 0xffff || (code & 0xfc00) === 0xd800);
  for (let rest = units; u16(rest) !== 0; rest >>= 16) {
    if (u16(rest) !== load<u16>(pattern)) continue;
    if (goesOnAt(pattern, rest, after, end)) return true;
    mayBeUseful = true;
  }
  const later = (u16(units) === 0 ? u64.MAX_VALUE : load<u64>(pattern + slotOf(u16(units)), indexes)) & ~1;
  if (later !== 0) return followsPlain(pattern, later, place, end);
  if (!mayBeUseful) noteUseless(pattern, place);
  return false;
}

function noteUseless(pattern: usize, place: usize): void {
  const key = keyAt(place);
  store<u64>(pattern + hashOf(key), key | utf8BytesAt(place), useless);
}

/** Whether a match may begin with ASCII, and have the character at `place` at one of the given indexes. */
function followsPlain(pattern: usize, given: u64, place: usize, end: usize): bool {
  let plainEnd = place;
  for (; load<u8>(plainEnd - 1) === backslash; plainEnd -= 1) if (place - plainEnd > backslashesMax) return true;
  const before = u32(load<u8>(plainEnd - 1));
  if (before >= 0x80) return false;
  const fitting = given & (load<u64>(pattern + slotOf(u16(inline.always(unitsOf(before)))), indexes) << 1);
  for (let bits = fitting; bits !== 0; bits &= bits - 1) {
    if (goesOnAt(pattern, 0, plainEnd - usize(ctz(bits)), end)) return true;
  }
  return false;
}

/** Whether the pattern may equal the given units, followed by the characters from `start` on. */
function goesOnAt(pattern: usize, given: u64, start: usize, end: usize): bool {
  let units = given;
  let at = start;
  for (let wanted = pattern; load<u16>(wanted) !== 0; wanted += 2) {
    while (u16(units) === 0) {
      if (at >= end) return false;
      const byte = u32(load<u8>(at));
      const character = byte === backslash ? escapeAt(at) : byte < 0x80 ? (1 << 24) | byte : utf8At(at);
      if ((character & codeMask) === 0) return false;
      units = inline.always(unitsOf(character & codeMask));
      stepsLeft -= 1;
      if (units === unsure || stepsLeft < 0) return true;
      at += character >> 24;
    }
    if (u16(units) !== load<u16>(wanted)) return false;
    units >>= 16;
  }
  return true;
}

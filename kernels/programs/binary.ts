// Reads the values that Avro and Protobuf have in common. A load may reach 32 bytes beyond a row, which the input's
// padding allows, so each caller compares the address that it gets with the row's end.

import { byteAt } from '../json/syntax';
import { isUtf8 } from '../json/utf8';
import { repeated, topBitsOf } from '../shared/vectors';

/** This is `levelsMax` of src/formats/fields/binary.ts. */
export const levelsMax = 30;
/** A function returns this address to decline the row. It lies beyond the end of every row. */
export const declined: usize = 0x7fff_0000;

/** The number that `afterVarint` or `readUnscaled` has read last. */
export let integer: i64 = 0;

export function afterVarint(start: usize): usize {
  let at = start;
  let byte = byteAt(at);
  let value = u64(byte & 0x7f);
  for (let shift: u64 = 7; byte > 0x7f; shift += 7) {
    byte = byteAt(++at);
    if (shift === 63 && byte > 1) return declined;
    value |= u64(byte & 0x7f) << shift;
  }
  integer = value;
  return at + 1;
}

/** Returns the bytes of a varint, or 9 if it has more than 8. */
export function varintBytesAt(start: usize): usize {
  return usize(ctz(~load<u64>(start) & ((u64(0x80808080) << 32) | 0x80808080)) >> 3) + 1;
}

export function fromZigzag(value: i64): i64 {
  return (value >>> 1) ^ -(value & 1);
}

/** Reads the big-endian digits of a decimal. Returns false if they do not fit 64 bits. */
export function readUnscaled(start: usize, end: usize): bool {
  integer = start < end ? load<i8>(start) : 0;
  for (let at = start + 1; at < end; at += 1) {
    if (integer >> 55 !== integer >> 63) return false;
    integer = (integer << 8) | byteAt(at);
  }
  return end - start <= 32;
}

/** Whether the bytes are UTF-8 without NUL. In SQL, a NUL anywhere in a field decides the values of all its paths. */
export function isUsualText(start: usize, end: usize): bool {
  return inline.always(isAscii(start, end)) || (isUtf8(start, end) && !hasNul(start, end));
}

/** Whether the bytes are ASCII other than NUL. */
export function isAscii(start: usize, end: usize): bool {
  let at = start;
  let stops: u32 = 0;
  do {
    stops = topBitsOf(i8x16.lt_s(v128.load(at), repeated(1)), i8x16.lt_s(v128.load(at, 16), repeated(1)));
    at += 32;
  } while (at < end && stops === 0);
  return at - 32 + ctz(stops) >= end;
}

function hasNul(start: usize, end: usize): bool {
  for (let at = start; at < end; at += 16) {
    const zeros = i8x16.bitmask(i8x16.eq(v128.load(at), i8x16.splat(0)));
    if (zeros !== 0) return at + ctz(zeros) < end;
  }
  return false;
}

// Prints JSON as the plain decoders do. Each function returns the address after it. The caller makes sure of the room.

import { tenTo } from '../json/numbers';
import { byteAt } from '../json/syntax';
import { repeated } from '../shared/vectors';
import { printNumber } from './host';

/** Prints valid UTF-8 as a string. It takes up to six bytes for each, and may write 16 bytes beyond its end. */
export function printText(first: usize, start: usize, end: usize): usize {
  let to = first + 1;
  store<u8>(first, 0x22);
  for (let at = start; at < end; ) {
    const bytes = v128.load(at);
    const low = i8x16.lt_u(v128.xor(bytes, repeated(2)), repeated(0x21));
    const stops = i8x16.bitmask(v128.or(low, i8x16.eq(bytes, repeated(0x5c))));
    const length = min<usize>(end - at, ctz(stops | 0x10000));
    v128.store(to, bytes);
    at += length;
    to += length;
    if (at < end && stops !== 0) to = printEscape(to, byteAt(at++));
  }
  store<u8>(to, 0x22);
  return to + 1;
}

/** The letters of the escapes of the characters from 8 to 13: b, t, n, u, f and r. */
const escapeLetters = memory.data<u8>([0x62, 0x74, 0x6e, 0x75, 0x66, 0x72]);

function printEscape(to: usize, byte: u32): usize {
  const letter = byte > 0x20 ? byte : byte - 8 < 6 ? byteAt(escapeLetters + byte - 8) : 0x75;
  const digit = byte & 15;
  store<u32>(to, 0x3030005c | (letter << 8));
  store<u8>(to, 0x30 + (byte >> 4), 4);
  store<u8>(to, digit + (digit < 10 ? 0x30 : 0x57), 5);
  return to + (letter === 0x75 ? 6 : 2);
}

/** Prints `size / 10^scale`, with `scale` digits after the point. */
export function printDecimal(to: usize, isNegative: bool, size: u64, scale: i32): usize {
  let digits = 1;
  for (let limit: u64 = 10; digits < 20 && size >= limit; limit *= 10) digits += 1;
  digits = max(digits, scale + 1);
  const end = to + usize(isNegative) + digits + usize(scale > 0);
  store<u8>(to, 0x2d);
  for (let place = 0, at = end, rest = size; place < digits; place += 1) {
    // The product divides a number of 32 bits by ten, several times as fast as a division.
    const higher = rest >> 32 === 0 ? (rest * 0xcccccccd) >> 35 : rest / 10;
    if (place === scale && scale > 0) store<u8>(--at, 0x2e);
    store<u8>(--at, 0x30 + u32(rest - 10 * higher));
    rest = higher;
  }
  return end;
}

/** Prints a finite double as its shortest text, with at least `scaleMin` digits after the point. */
export function printDouble(to: usize, number: f64, scaleMin: i32): usize {
  const size = abs(number);
  // JavaScript prints smaller numbers with an exponent.
  for (let scale = scaleMin, power = tenTo(scale); scale <= max(6, scaleMin); scale += 1, power *= 10) {
    const unscaled = nearest(size * power);
    if (unscaled < 1e15 && unscaled / power === size) {
      return printDecimal(to, reinterpret<i64>(number) < 0, i64(unscaled), scale);
    }
  }
  return printNumber(to, number);
}

// Measures numbers, and converts them to doubles.

import { doubleOf } from './host';
import { hugeNumberKind, numberKind } from './kinds';
import { afterNumber, byteAt } from './syntax';

const decimalDigitsMax = 38;
const doubleDigits = 15;
const exactPowerMax = 22;
const powersOfTen = memory.data<f64>([
  1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20,
  1e21, 1e22,
]);

// WebAssembly's functions return one value here, so `readNumber` leaves its other results in these variables.
export let kindOfNumber = numberKind;
/** The double that prints as the number, or NaN if there is none. */
export let double: f64 = 0;
/** Six lanes have the members of `Digits` in src/formats/vectors/summary.ts, in their order. */
export let digits = i16x8.splat(0);

export function tenTo(power: i32): f64 {
  return load<f64>(powersOfTen + (usize(power) << 3));
}

/** Returns the address after the number, or 0 if it is invalid. */
export function readNumber(start: usize): usize {
  const first = start + usize(byteAt(start) === 0x2d);
  let at = first;
  let all: u64 = 0;
  for (; byteAt(at) - 0x30 < 10; at += 1) all = 10 * all + (byteAt(at) - 0x30);
  const point = at;
  if (byteAt(at) === 0x2e) for (at += 1; byteAt(at) - 0x30 < 10; at += 1) all = 10 * all + (byteAt(at) - 0x30);
  const isBelowOne = byteAt(first) === 0x30;
  if (point === first || at === point + 1 || (isBelowOne && point > first + 1)) return 0;
  const whole = isBelowOne ? 0 : i32(point - first);
  const scale = max(0, i32(at - point) - 1);
  let needed = scale;
  while (needed > 0 && byteAt(point + needed) === 0x30) needed -= 1;
  const magnitude = all - u64(first > start);
  let bits = whole < 11 ? 32 : whole < 19 ? 64 : 128;
  if (scale === 0 && (whole === 10 || whole === 19))
    bits = magnitude >> 31 === 0 ? 32 : magnitude >> 63 === 0 ? 64 : 128;
  kindOfNumber = numberKind;
  digits = i16x8(
    i16(whole),
    i16(min(scale, 0x7fff)),
    i16(needed),
    i16(bits),
    0,
    i16(scale > 1 && needed < scale),
    0,
    0,
  );
  const hasExponent = (byteAt(at) | 0x20) === 0x65;
  if (hasExponent || whole + scale > doubleDigits) {
    return readLongNumber(start, point, at, hasExponent || whole + needed > decimalDigitsMax);
  }
  const size = scale === 0 ? f64(i64(all)) : f64(i64(all)) / tenTo(scale);
  double = first > start ? -size : size;
  return at;
}

/** Sets `digits` for an integer of up to 15 digits. */
export function measureInteger(integer: f64): void {
  const guess = (i32(64 - clz(i64(abs(integer)))) * 1_233) >> 12;
  const whole = guess + i32(abs(integer) >= tenTo(guess));
  digits = i16x8(i16(whole), 0, 0, integer >= i32.MIN_VALUE && integer <= i32.MAX_VALUE ? 32 : 64, 0, 0, 0, 0);
}

/** With `isMeasuredByValue`, the digits are those of the number's shortest spelling without an exponent. */
function readLongNumber(start: usize, point: usize, digitsEnd: usize, isMeasuredByValue: bool): usize {
  const end = isMeasuredByValue ? afterNumber(start) : digitsEnd;
  if (end === 0) return 0;
  let first = start;
  let last = digitsEnd;
  while (first < last && byteAt(first) <= 0x30) first += 1;
  while (first < last && byteAt(last - 1) <= 0x30) last -= 1;
  const count = i32(last - first) - i32(first < point && point < last);
  const whole = count === 0 ? 0 : i32(point - first) + i32(first > point) + exponentAt(digitsEnd, end);
  let significant: i64 = 0;
  for (let at = first; at < last; at += 1) if (at !== point) significant = 10 * significant + (byteAt(at) - 0x30);
  const size = sizeOf(significant, count, count - whole);
  double = size < 0 ? doubleOf(start, end) : byteAt(start) === 0x2d ? -size : size;
  const isInexact = F64.isNaN(double);
  if (isMeasuredByValue) {
    const scale = max(0, count - whole);
    if (isInexact && max(0, whole) + scale > decimalDigitsMax) kindOfNumber = hugeNumberKind;
    digits = i16x8(i16(max(0, whole)), i16(scale), i16(scale), 128, 0, 0, 0, 0);
  }
  digits = i16x8.replace_lane(digits, 4, i16(isInexact));
  return end;
}

function exponentAt(start: usize, end: usize): i32 {
  let size = 0;
  for (let at = start + 1; at < end; at += 1) size = min(100_000_000, 10 * size + max(0, i32(byteAt(at)) - 0x30));
  return byteAt(start + 1) === 0x2d ? -size : size;
}

/**
 * Returns the double that prints as `significant / 10^scale`, NaN if there is none, or -1 if this function cannot tell.
 * `significant` has `count` digits, of which the last is not 0.
 */
function sizeOf(significant: i64, count: i32, scale: i32): f64 {
  if (count > 17) return f64.NaN;
  if (abs(scale) > exactPowerMax) return -1;
  const high = f64(significant);
  const power = tenTo(abs(scale));
  if (count <= doubleDigits) return scale < 0 ? high * power : high / power;
  if (scale < 0) return -1;
  // The distances below are in units of the last digit. `rest` is how far the number lies above the nearest double.
  const guess = high / power;
  const error = high - guess * power - productError(guess, power) + f64(significant - i64(high));
  const nearest = guess + error / power;
  const rest = error - (nearest - guess) * power;
  const bits = reinterpret<i64>(nearest);
  const halfGap = ((reinterpret<f64>(bits + 1) - nearest) * power) / 2;
  const toShorter = abs(5 - abs(f64(significant % 10) - rest - 5));
  // A double prints as the closest number with the fewest digits. Ties and powers of two have further rules.
  const margin = min(abs(halfGap - abs(rest)), min(abs(0.5 - abs(rest)), abs(toShorter - halfGap)));
  if (margin < 1e-6 || bits << 12 === 0) return -1;
  return abs(rest) < 0.5 && toShorter > halfGap ? nearest : f64.NaN;
}

/** Returns exactly what rounding has taken from `a * b`, by Dekker's method. */
function productError(a: f64, b: f64): f64 {
  const aHigh = upperHalf(a);
  const bHigh = upperHalf(b);
  return aHigh * bHigh - a * b + aHigh * (b - bHigh) + (a - aHigh) * bHigh + (a - aHigh) * (b - bHigh);
}

function upperHalf(value: f64): f64 {
  const shifted = 134_217_729 * value;
  return shifted - (shifted - value);
}

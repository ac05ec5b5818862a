// Measures the numbers of whole rows, as the decoder does for the rows in vectors.

import { isSameNumber, partsOf } from '../../formats/numbers.ts';
import { type Digits, mergeDigits } from '../../formats/vectors/summary.ts';

/** A decimal of DuckDB has at most this many digits. */
export const digitsMax = 38;
/** A double can represent any number with up to this many digits without losing one. */
export const doubleDigits = 15;

/**
 * Merges the number in `bytes[start, end)` into `known`, as `mergeDigits` does. Returns undefined if the number fits
 * neither a decimal nor a double.
 */
export function withNumber(known: Digits, bytes: Buffer, start: number, end: number): Digits | undefined {
  const first = bytes[start] === 0x2d ? start + 1 : start;
  let point = end;
  for (let at = first; at < end; at += 1) {
    if (bytes[at]! > 0x39) return withUnusual(known, bytes.toString('latin1', start, end));
    if (bytes[at] === 0x2e) point = at;
  }
  const whole = bytes[first] === 0x30 ? 0 : point - first;
  const scale = Math.max(0, end - point - 1);
  let neededScale = scale;
  while (neededScale > 0 && bytes[point + neededScale] === 0x30) neededScale -= 1;
  if (whole + neededScale > digitsMax) return withUnusual(known, bytes.toString('latin1', start, end));
  let integerBits = whole < 11 ? 32 : whole < 19 ? 64 : 128;
  if (scale === 0 && ((whole === 10 && known.integerBits <= 32) || whole === 19)) {
    integerBits = bitsOf(BigInt(bytes.toString('latin1', start, end)));
  }
  const hasInexact =
    known.hasInexact || (whole + neededScale > doubleDigits && !isDouble(bytes.toString('latin1', start, end)));
  // Floats are never printed with trailing zeros, except for a single one as in `1.0`.
  const hasZeros = scale > 1 && neededScale < scale;
  return mergeDigits(known, { whole, scale, neededScale, integerBits, hasInexact, hasZeros });
}

export function hasExponent(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at += 1) if (bytes[at]! > 0x39) return true;
  return false;
}

/** Merges a number that has an exponent or too many digits. */
function withUnusual(known: Digits, text: string): Digits | undefined {
  const { digits, exponent } = partsOf(text);
  const whole = Math.max(0, exponent);
  const scale = Math.max(0, digits.length - exponent);
  const hasInexact = !isDouble(text);
  if (whole + scale > digitsMax && hasInexact) return undefined;
  return mergeDigits(known, { whole, scale, neededScale: scale, integerBits: 128, hasInexact, hasZeros: false });
}

function isDouble(text: string): boolean {
  const number = Number(text);
  return Number.isFinite(number) && isSameNumber(text, String(number));
}

function bitsOf(integer: bigint): number {
  return BigInt.asIntN(32, integer) === integer ? 32 : BigInt.asIntN(64, integer) === integer ? 64 : 128;
}

// A *stray* number looks like a float, but does not prove that its field holds floats: it is huge or tiny, or it is an
// amount with the noise of a float, such as 0.30000000000000004. See docs/adr/0053-declared-types-hold.md.

import { type DigitLimits, fitsDigits, partsOf } from '../../numbers.ts';
import { usualDigitLimits } from './field-type.ts';

/** A number with more digits is probably a float rather than an amount of money. */
export const amountLimits: DigitLimits = { whole: usualDigitLimits.whole, scale: 9 };
/** The noise of a few operations on floats leaves this many digits right. */
const soundDigits = 12;

/** Whether the JSON number in `bytes[start, end)` is stray. */
export function isStray(bytes: Buffer, start: number, end: number): boolean {
  if (fitsDigits(bytes, start, end, amountLimits)) return false;
  if (!fitsDigits(bytes, start, end, usualDigitLimits)) return true;
  const { digits, exponent } = partsOf(Number(bytes.toString('latin1', start, end)).toPrecision(soundDigits));
  // Noise follows a run of zeros or nines, which the rounding has removed.
  return digits.length <= soundDigits - 3 && digits.length - exponent <= amountLimits.scale;
}

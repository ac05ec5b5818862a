import { backslash, type Document, missing, quote, skipString, unescaped } from '../json/bytes.ts';
import { infinity, isClock, parseTime, readableText, remainder, type Time, timeForms } from '../times/time.ts';
import { timeMarkAt } from './value-text.ts';

// A *moment* is a time as a number: its ms since 1970, plus 0.5 if the time lies between two whole ms. A moment thus
// compares exactly with any whole ms.

/** Times that are more than 100,000 years away from 1970 count as infinite. */
const finiteMsMax = 3_155_695_200_000_000;
const msNanos = 1_000_000n;
const textBytesMax = 400;
const dateShape = Buffer.from('0000-00-00');
const monthDays = [0, 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

export function momentOf({ nanos }: Pick<Time, 'nanos'>): number {
  const rest = remainder(nanos, msNanos);
  const ms = Number((nanos - rest) / msNanos);
  if (Math.abs(ms) > finiteMsMax) return ms * Number.POSITIVE_INFINITY;
  return rest === 0n ? ms : ms + 0.5;
}

/** Converts milliseconds since 1970 to nanoseconds. The argument must be a whole number or infinite. */
export function nanosOf(moment: number): bigint {
  return Number.isFinite(moment) ? BigInt(moment) * msNanos : BigInt(Math.sign(moment)) * infinity;
}

/**
 * Returns the time at `at` in ms since 1970, plus 0.5 if it lies between two whole ms. The value may be a time that a
 * schema has decoded, or a text that begins with a date such as `2026-03-01`. Returns NaN for any other value,
 * including a time of day without a date.
 */
export function momentAt(document: Document, at: number): number {
  const { bytes } = document;
  if (at === missing || bytes[at] !== quote) return Number.NaN;
  const isMarked = timeMarkAt(document, at) > 0;
  const start = isMarked ? at + 2 : at + 1;
  for (let i = 0; i < dateShape.length; i += 1) {
    const byte = bytes[start + i]!;
    if (dateShape[i] === 0x30 ? byte >= 0x30 && byte <= 0x39 : byte === 0x2d) continue;
    return isMarked || byte === backslash ? parsedMoment(document, at) : Number.NaN;
  }
  const moment = usualMoment(bytes, start);
  return Number.isNaN(moment) ? parsedMoment(document, at) : moment;
}

/**
 * Whether the value is a date without a time of day. Call it only for a value for which `momentAt` does not return NaN.
 */
export function isDateAt(document: Document, at: number): boolean {
  const mark = timeMarkAt(document, at);
  if (mark > 0) return timeForms[mark - 1] === 'date';
  const { bytes } = document;
  // Look for a colon after the date, which shows that a time of day follows.
  for (let i = at + 11; bytes[i] !== quote; i += 1) {
    if (bytes[i] === 0x3a) return false;
    if (bytes[i] === backslash) return plainTime(document, at)!.form === 'date';
  }
  return true;
}

function parsedMoment(document: Document, at: number): number {
  const form = timeForms[timeMarkAt(document, at) - 1];
  if (form !== undefined && isClock(form)) return Number.NaN;
  const { bytes, end } = document;
  const time =
    form === undefined
      ? plainTime(document, at)
      : parseTime(readableText(bytes.toString('latin1', at + 2, skipString(bytes, at, end) - 1), form));
  return time === undefined ? Number.NaN : momentOf(time);
}

/**
 * Parses a JSON string as a time, but only if it begins with a date such as `2026-03-01`. An index sorts strings as
 * text, so it can find times only in that form. Other forms are refused here too, so that a query finds the same rows
 * with and without an index.
 */
function plainTime({ bytes, end }: Document, at: number): Time | undefined {
  const after = skipString(bytes, at, end);
  const text = after - at > textBytesMax ? '' : unescaped(bytes, at, after).toString('latin1');
  return /^\d{4}-\d\d-\d\d(?!.* BC$)/i.test(text) ? parseTime(text) : undefined;
}

/**
 * Parses a text that begins with a date such as `2026-03-01`, many times faster than `parseTime` does. Returns ms since
 * 1970, as `momentAt` does, or NaN for an unusual spelling.
 */
function usualMoment(bytes: Buffer, start: number): number {
  const month = pairAt(bytes, start + 5);
  const day = pairAt(bytes, start + 8);
  if (month > 12 || day < 1 || day > monthDays[month]!) return Number.NaN;
  // The year is shifted to begin in March, so that it ends with the leap day. It is also raised by 400, so that it is
  // never negative.
  const year = 100 * pairAt(bytes, start) + pairAt(bytes, start + 2) + (month < 3 ? 399 : 400);
  const leapDays = (year >> 2) - Math.floor(year / 100) + Math.floor(year / 400);
  const days = 365 * year + leapDays + Math.floor((153 * ((month + 9) % 12) + 2) / 5) + day - 865_566;
  const separator = bytes[start + 10];
  if (separator === quote) return days * 86_400_000;
  if ((separator !== 0x54 && separator !== 0x20) || bytes[start + 13] !== 0x3a || bytes[start + 16] !== 0x3a) {
    return Number.NaN;
  }
  const seconds = pairAt(bytes, start + 17);
  if (seconds > 59) return Number.NaN;
  let ms = ((days * 1_440 + minutesAt(bytes, start + 11)) * 60 + seconds) * 1_000;
  let at = start + 19;
  if (bytes[at] === 0x2e) {
    let finer = 0;
    for (at += 1; at < start + 29 && bytes[at]! >= 0x30 && bytes[at]! <= 0x39; at += 1) {
      const digit = bytes[at]! - 0x30;
      if (at > start + 22) finer |= digit;
      else ms += digit * (at === start + 20 ? 100 : at === start + 21 ? 10 : 1);
    }
    if (at === start + 20) return Number.NaN;
    if (finer > 0) ms += 0.5;
  }
  const sign = bytes[at];
  if (sign === quote || (sign === 0x5a && bytes[at + 1] === quote)) return ms;
  if ((sign !== 0x2b && sign !== 0x2d) || bytes[at + 3] !== 0x3a || bytes[at + 6] !== quote) return Number.NaN;
  return ms + minutesAt(bytes, at + 1) * (sign === 0x2b ? -60_000 : 60_000);
}

/** Reads a clock time such as `23:59` as minutes. Returns NaN if the hours or minutes are invalid. */
function minutesAt(bytes: Buffer, at: number): number {
  const hours = pairAt(bytes, at);
  const minutes = pairAt(bytes, at + 3);
  return hours > 23 || minutes > 59 ? Number.NaN : 60 * hours + minutes;
}

/** Returns the two-digit number at `at`, or 100 if either byte is not a digit. */
function pairAt(bytes: Buffer, at: number): number {
  const tens = bytes[at]! - 0x30;
  const ones = bytes[at + 1]! - 0x30;
  return tens >= 0 && tens <= 9 && ones >= 0 && ones <= 9 ? 10 * tens + ones : 100;
}

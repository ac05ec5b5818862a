import { timeForms } from '../../times/time.ts';

/*
 * Reads the usual spellings of times, and writes the JSON that `comparableTimeJson` makes for queries. A column has
 * millions of them, so these functions use no pattern, string or BigInt. A reader returns undefined for an unusual or
 * invalid spelling, and its result is valid until the next time is read.
 */

export const dateMark = timeForms.indexOf('date') + 1;
const localMark = timeForms.indexOf('local') + 1;
const zonedMark = timeForms.indexOf('zoned') + 1;
const daySeconds = 86_400;
const yearTenThousandSeconds = 253_402_300_800;
const monthDays: readonly number[] = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
/**
 * The Gregorian calendar repeats after 400 years, which have this many days. Years begin in March here, so that a leap
 * day is the last day.
 */
const cycleDays = 146_097;
const daysBefore1970 = 719_468;
const nanosOfDigit: readonly number[] = [1e8, 1e7, 1e6, 1e5, 1e4, 1e3, 100, 10, 1];

/** A date or timestamp. `mark` is the index of its form in `timeForms`, plus 1. `seconds` count from 1970, in UTC. */
export interface DayTime {
  readonly mark: number;
  readonly seconds: number;
  readonly nanos: number;
}

const lastTime = { mark: 0, seconds: 0, nanos: 0 };
/** Consecutive rows mostly have the same date. */
const lastDate = { year: 1970, month: 1, day: 1, days: 0 };

function timeOf(mark: number, seconds: number, nanos: number): DayTime {
  lastTime.mark = mark;
  lastTime.seconds = seconds;
  lastTime.nanos = nanos;
  return lastTime;
}

/** Reads an ISO 8601 date such as `2026-03-01`, optionally with `T10:15:30`, a fraction and a zone. */
export function readIsoTime(bytes: Buffer, start: number, end: number): DayTime | undefined {
  if (end - start < 10 || bytes[start + 4] !== 0x2d || bytes[start + 7] !== 0x2d) return undefined;
  const year = pairAt(bytes, start) * 100 + pairAt(bytes, start + 2);
  const month = pairAt(bytes, start + 5);
  const day = pairAt(bytes, start + 8);
  if (day !== lastDate.day || month !== lastDate.month || year !== lastDate.year) {
    if (!(year > 0 && year < 9_999 && month > 0 && month <= 12 && day > 0)) return undefined;
    const isLeap = month === 2 && year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
    if (day > monthDays[month - 1]! + Number(isLeap)) return undefined;
    lastDate.year = year;
    lastDate.month = month;
    lastDate.day = day;
    lastDate.days = daysOf(year, month, day);
  }
  let seconds = lastDate.days * daySeconds;
  if (end === start + 10) return timeOf(dateMark, seconds, 0);
  const isClockNext = bytes[start + 10] === 0x54 || bytes[start + 10] === 0x20;
  if (end < start + 19 || !isClockNext || bytes[start + 13] !== 0x3a || bytes[start + 16] !== 0x3a) return undefined;
  const hours = pairAt(bytes, start + 11);
  const minutes = pairAt(bytes, start + 14);
  const second = pairAt(bytes, start + 17);
  if (!(hours < 24 && minutes < 60 && second < 60)) return undefined;
  seconds += hours * 3_600 + minutes * 60 + second;
  let at = start + 19;
  let nanos = 0;
  if (at < end && bytes[at] === 0x2e) {
    for (at += 1; at < end && at < start + 29 && isDigit(bytes[at]!); at += 1) {
      nanos += (bytes[at]! - 0x30) * nanosOfDigit[at - start - 20]!;
    }
    if (at === start + 20) return undefined;
  }
  if (at === end) return timeOf(localMark, seconds, nanos);
  const offset = at + 1 === end && bytes[at] === 0x5a ? 0 : offsetSeconds(bytes, at, end);
  return Number.isNaN(offset) ? undefined : timeOf(zonedMark, seconds - offset, nanos);
}

/** Reads an epoch time, which may have a fraction. `unitDigits` is 0 for seconds, 3 for milliseconds, and so on. */
export function readEpochTime(bytes: Buffer, start: number, end: number, unitDigits: number): DayTime | undefined {
  let point = start;
  while (point < end && isDigit(bytes[point]!)) point += 1;
  if (point - start <= unitDigits || (point < end && (bytes[point] !== 0x2e || point + 1 === end))) {
    return undefined;
  }
  let seconds = 0;
  let nanos = 0;
  let at = start;
  for (; at < point - unitDigits; at += 1) seconds = seconds * 10 + (bytes[at]! - 0x30);
  for (let digit = 0; at < end; at += 1) {
    if (at === point) continue;
    if (digit === nanosOfDigit.length || !isDigit(bytes[at]!)) return undefined;
    nanos += (bytes[at]! - 0x30) * nanosOfDigit[digit++]!;
  }
  return seconds < yearTenThousandSeconds ? timeOf(zonedMark, seconds, nanos) : undefined;
}

/** Returns a zone's offset from UTC in seconds, or NaN unless the bytes are like `+01`, `+0100` or `+01:00`. */
function offsetSeconds(bytes: Buffer, start: number, end: number): number {
  const sign = bytes[start] === 0x2b ? 1 : bytes[start] === 0x2d ? -1 : Number.NaN;
  const length = end - start;
  const hasMinutes = length === 5 || (length === 6 && bytes[start + 3] === 0x3a);
  const hours = pairAt(bytes, start + 1);
  const minutes = hasMinutes ? pairAt(bytes, end - 2) : length === 3 ? 0 : Number.NaN;
  return hours < 24 && minutes < 60 ? sign * (hours * 3_600 + minutes * 60) : Number.NaN;
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}

/** Returns the two-digit number at `at`. If a byte is no digit, the result is too large for any part of a time. */
const pairAt = (bytes: Buffer, at: number): number => {
  const tens = bytes[at]! ^ 0x30;
  const ones = bytes[at + 1]! ^ 0x30;
  return tens < 10 && ones < 10 ? 10 * tens + ones : 10_000;
};

function daysOf(year: number, month: number, day: number): number {
  const years = month > 2 ? year : year - 1;
  const leapDays = (years >> 2) - ((years / 100) | 0) + ((years / 400) | 0);
  return years * 365 + leapDays + (((153 * ((month + 9) % 12) + 2) / 5) | 0) + day - 1 - daysBefore1970;
}

/**
 * Writes a time at `start` as the JSON string that queries see, and returns the position after it. `mark` is the index
 * of the time's form in `timeForms`, plus 1. The year must be from 1 to 9999.
 */
export function writeTime(mark: number, seconds: number, nanos: number, to: Buffer, start: number): number {
  const days = Math.floor(seconds / daySeconds) | 0;
  const cycles = ((days + daysBefore1970) / cycleDays) | 0;
  const ofCycle = days + daysBefore1970 - cycles * cycleDays;
  const years = ((ofCycle - ((ofCycle / 1_460) | 0) + ((ofCycle / 36_524) | 0) - ((ofCycle / 146_096) | 0)) / 365) | 0;
  const ofYear = ofCycle - (365 * years + (years >> 2) - ((years / 100) | 0));
  const months = ((5 * ofYear + 2) / 153) | 0;
  to[start] = 0x22;
  let end = writeDigits(mark, cycles * 400 + years + Number(months >= 10), 4, to, start + 1);
  end = writeDigits(0x2d, ((months + 2) % 12) + 1, 2, to, end);
  end = writeDigits(0x2d, ofYear - (((153 * months + 2) / 5) | 0) + 1, 2, to, end);
  if (mark !== dateMark) {
    const ofDay = (seconds - days * daySeconds) | 0;
    end = writeDigits(0x54, (ofDay / 3_600) | 0, 2, to, end);
    end = writeDigits(0x3a, ((ofDay / 60) | 0) % 60, 2, to, end);
    end = writeDigits(0x3a, ofDay % 60, 2, to, end);
    end = writeDigits(0x2e, nanos | 0, 9, to, end);
    if (mark === zonedMark) to[end++] = 0x5a;
  }
  to[end] = 0x22;
  return end + 1;
}

/**
 * Writes the byte `before` and then the number, padded with zeros to `digits` digits. Returns the position after them.
 */
function writeDigits(before: number, number: number, digits: number, to: Buffer, start: number): number {
  to[start] = before;
  for (let at = start + digits, rest = number; at > start; at -= 1, rest = (rest / 10) | 0) to[at] = 0x30 + (rest % 10);
  return start + digits + 1;
}

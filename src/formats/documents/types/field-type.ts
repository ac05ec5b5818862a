import type { DeclaredType } from '../../declared.ts';
import { backslash, type Document, documentOf, missing, quote, skipValue, type ValueType } from '../../json/bytes.ts';
import { type DigitLimits, fitsDigits, isPlainWithin, partsOf, plainNumber } from '../../numbers.ts';
import { isoSpelling } from '../../times/spellings.ts';
import {
  comparableTimeJson,
  parseTime,
  queriedDuration,
  readableText,
  timeForms,
  timeTextJson,
  yearTenThousand,
  yearZero,
} from '../../times/time.ts';
import { type DayForm, fixedTimeForms, writeFixedJson, writeFixedTime, writeUnfitTime } from './fixed-times.ts';
import { readEpochTime, readIsoTime, writeTime } from './time-bytes.ts';

export const typeNames = [
  'time',
  'epoch_s',
  'epoch_ms',
  'epoch_us',
  'epoch_ns',
  'duration',
  'number',
  'decimal',
  'integer',
  'text',
  'boolean',
  'uuid',
  'date',
  'timestamp',
  'timestamptz',
] as const;
export type TypeName = (typeof typeNames)[number] | `decimal(${number},${number})`;
export const typeChoices = `${typeNames.join(', ')}, decimal(p,s)`;
export const sizedDecimal = /^decimal\(([1-9]|[12]\d|3[0-8]), ?(\d\d?)\)$/;
/** Matches the characters that SQL's type `text` cannot hold. */
export const oddCharacter = /[\0\p{Surrogate}]/u;
export const uuidText = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** One decimal of 38 digits holds all numbers within these limits, whichever of them a column has. */
export const usualDigitLimits: DigitLimits = { whole: 20, scale: 18 };

type FixedType = Extract<DeclaredType, object | 'long' | 'text' | 'boolean' | 'uuid' | DayForm>;

export function isTypeName(name: unknown): name is TypeName {
  return typeof name === 'string' && (typeNames.some((each) => each === name) || fixedTypeOf(name) !== undefined);
}

function fixedTypeOf(name: string): FixedType | undefined {
  if (name === 'text' || name === 'boolean' || name === 'uuid') return name;
  if (name === 'integer') return 'long';
  const [, precision = 0, scale = 1] = sizedDecimal.exec(name)?.map(Number) ?? [];
  return scale <= precision ? { precision, scale } : fixedTimeForms.get(name);
}

/**
 * For each type of Unix timestamp, the number of digits that count fractions of a second, such as 3 for milliseconds.
 */
export const epochDigits: ReadonlyMap<TypeName, number> = new Map([
  ['epoch_s', 0],
  ['epoch_ms', 3],
  ['epoch_us', 6],
  ['epoch_ns', 9],
]);

/**
 * The years 2000 to 2099, in seconds since 1970. The timestamps of these years in s, ms, µs and ns do not overlap, so
 * the size of a timestamp reveals its unit.
 */
export const plausibleSeconds = { from: 946_684_800, to: 4_102_444_800 } as const;

/** A value with more bytes than this is not converted to any type. */
const valueBytesMax = 256;
const numberText = /^(?:\+|(-))?0*(\d+(?:\.\d+)?(?:e[+-]?\d{1,4})?)$/i;
const oddEscape = /\\u(0000|d[89a-f])/i;
/** Matches escaped backslashes and whole surrogate pairs in JSON. */
const escapedPairs = /\\\\|\\ud[89ab]..\\ud[c-f]../gi;
const yearZeroSeconds = 62_167_219_200;

/**
 * Converts the values of one field to the type that the setting `types` gives it. Queries then treat them like times or
 * numbers that a schema has decoded. See docs/adr/0044-types.md.
 */
export class FieldType implements ValueType {
  readonly name: TypeName;
  /** Whether the converted values are times or durations. */
  readonly isTime: boolean;
  /** Whether the type reads the usual spellings of times. */
  readonly readsTimeTexts: boolean;
  readonly isNumber: boolean;
  readonly isDecimal: boolean;
  readonly keepsValues: boolean;
  /** The equal type of a schema. It is undefined if the values decide the type in SQL, as they do for `number`. */
  readonly fixed: FixedType | undefined;
  readonly isFixedTime: boolean;
  /** A number within these limits surely fits a type of numbers. */
  readonly digitLimits: DigitLimits = usualDigitLimits;
  readonly #fixedForm: DayForm | undefined;
  readonly #unitDigits: number | undefined;
  readonly #converted: Document = documentOf(Buffer.alloc(valueBytesMax + 1));

  constructor(name: TypeName) {
    this.name = name;
    this.#fixedForm = fixedTimeForms.get(name);
    this.isFixedTime = this.#fixedForm !== undefined;
    this.readsTimeTexts = name === 'time' || this.isFixedTime;
    this.isTime = this.readsTimeTexts || name === 'duration' || epochDigits.has(name);
    this.isDecimal = name.startsWith('decimal');
    this.isNumber = this.isDecimal || name === 'number' || name === 'integer';
    this.keepsValues = name === 'text' || name === 'boolean';
    this.#unitDigits = epochDigits.get(name);
    const fixed = fixedTypeOf(name);
    this.fixed = fixed;
    if (fixed === 'long') this.digitLimits = { whole: 18, scale: 0 };
    if (typeof fixed === 'object') this.digitLimits = { whole: fixed.precision - fixed.scale, scale: fixed.scale };
  }

  /** Whether the value in `bytes[start, end)` has this type. The caller must have applied `convert`. */
  holds(bytes: Buffer, start: number, end: number): boolean {
    const { name, fixed, digitLimits } = this;
    const first = bytes[start]!;
    if (first === quote) {
      const form = timeForms[bytes[start + 1]! - 1];
      if (this.#fixedForm !== undefined) return form === fixed;
      if (form !== undefined) return this.isTime && (form === 'duration') === (name === 'duration');
      return name === 'text' || (name === 'uuid' && uuidText.test(bytes.toString('latin1', start + 1, end - 1)));
    }
    if (first > 0x39) return name === 'boolean' && (first === 0x74 || first === 0x66);
    if (!this.isNumber || fixed === undefined) return this.isNumber;
    if (fixed !== 'long') return fitsDigits(bytes, start, end, digitLimits);
    if (isPlainWithin(bytes, start, end, digitLimits)) return true;
    if (!fitsDigits(bytes, start, end, { whole: 19, scale: 0 })) return false;
    const integer = BigInt(plainNumber(bytes.toString('latin1', start, end)));
    return BigInt.asIntN(64, integer) === integer;
  }

  differsInSql(document: Document, at: number): boolean {
    const { bytes } = document;
    if (this.fixed === undefined || at === missing || bytes[at] === 0x6e) return false;
    const end = skipValue(bytes, at, document.end);
    if (!this.holds(bytes, at, end)) return true;
    const hasEscape = this.name === 'text' && bytes.subarray(at, end).includes(backslash);
    return hasEscape && oddEscape.test(bytes.toString('latin1', at, end).replace(escapedPairs, ''));
  }

  /** Returns a stored value in the form that queries compare, or undefined if it does not fit the type. */
  fitted(json: string): string | undefined {
    const stored = documentOf(json);
    const { bytes, end } = this.convert(stored, 0) ?? stored;
    return this.holds(bytes, 0, end) ? bytes.toString('utf8', 0, end) : undefined;
  }

  convert(document: Document, at: number): Document | undefined {
    if (at === missing || this.keepsValues) return undefined;
    const { bytes } = document;
    const isText = bytes[at] === quote;
    const form = this.#fixedForm;
    // Leave these values as they are:
    // - a string that begins with a control byte (below 0x20), which marks a time that is already decoded, unless
    //   the type fixes the time's form;
    // - an object, array, boolean or null, whose first byte is above the digits (0x39);
    // - a number, unless the type is a Unix timestamp such as `epoch_ms`. Only those types have `#unitDigits`.
    if (isText ? bytes[at + 1]! < 0x20 && !form : bytes[at]! > 0x39 || this.#unitDigits === undefined) return undefined;
    const end = skipValue(bytes, at, Math.min(document.end, at + valueBytesMax + 1));
    if (end - at > valueBytesMax) return undefined;
    const converted = this.#converted;
    const to = converted.bytes;
    converted.end = isText ? this.#writeUsual(bytes, at + 1, end - 1, to) : this.#writeUsual(bytes, at, end, to);
    if (converted.end === 0) {
      const stored = bytes.toString('utf8', at, end);
      const json = this.#convertUnusual(stored) ?? '';
      converted.end = form ? writeFixedJson(json, form, to) || writeUnfitTime(stored, to) : to.write(json, 'latin1');
    }
    // Put a zero byte after the value, because some parsers look one byte beyond its end.
    to[converted.end] = 0;
    converted.isTyped = this.isTime || document.isTyped;
    return converted.end === 0 ? undefined : converted;
  }

  /**
   * Converts a filter's constant in the same way as the field's values, so that the two can be compared, and returns
   * its JSON. For example, with the type `epoch_ms`, a Unix timestamp becomes an ISO 8601 time.
   *
   * Set `isBound` for the operand of `$gt`, `$lt` and the like. In a field of Unix timestamps, the bound "2026" means
   * that year instead of the timestamp 2026, and a huge bound means infinity.
   */
  constant(json: string, isBound: boolean): string {
    const isRounded = this.name.startsWith('timestamp') && /[.,]\d{7}/.test(json);
    if (this.readsTimeTexts && !isRounded) return json.startsWith('"') ? respelled(json) : json;
    // A bound such as "2026" means that year, and not a number since 1970.
    if (this.isTime && isBound && /^"\d{4}"$/.test(json)) return json;
    const converted = this.convert(documentOf(json), 0);
    const text = converted?.bytes.toString('latin1', 0, converted.end);
    const form = this.name === 'duration' ? 'duration' : 'zoned';
    if (text !== undefined) return this.isTime ? `"${readableText(text.slice(2, -1), form)}"` : text;
    // Treat a huge bound as infinity, because programs pass the largest integer to mean a range without an end.
    const number = Number(json.replaceAll('"', ''));
    const isEndless = this.isTime && isBound && Math.abs(number) >= yearZeroSeconds * 10 ** this.#unitDigits!;
    return isEndless ? `"${number < 0 ? '-' : ''}infinity"` : json;
  }

  #writeUsual(bytes: Buffer, start: number, end: number, to: Buffer): number {
    if (this.isNumber) return writeDecimal(bytes, start, end, to);
    if (this.name === 'duration' || this.name === 'uuid') return 0;
    if (this.#fixedForm !== undefined) {
      const time = readIsoTime(bytes, bytes[start]! < 0x20 ? start + 1 : start, end);
      return time === undefined ? 0 : writeFixedTime(time, this.#fixedForm, to);
    }
    const digits = this.#unitDigits;
    const time = digits === undefined ? readIsoTime(bytes, start, end) : readEpochTime(bytes, start, end, digits);
    return time === undefined ? 0 : writeTime(time.mark, time.seconds, time.nanos, to, 0);
  }

  /**
   * The slow path for values that `#writeUsual` cannot read. Returns the converted JSON, or undefined if the value does
   * not fit the type. `json` may be invalid.
   */
  #convertUnusual(json: string): string | undefined {
    // Decode only `\/` and the `\u` escapes of Latin-1's printable characters. No valid time or number needs another
    // escape, so a text that still has one is refused.
    const text = json
      .replace(/^"(.*)"$/, '$1')
      .replace(/\\u00([2-7A-F][\dA-F])|\\\//gi, (_, code = '2f') => String.fromCharCode(Number.parseInt(code, 16)));
    if (/["\\]/.test(text)) return undefined;
    if (this.name === 'uuid') return uuidText.test(text) ? `"${text.toLowerCase()}"` : undefined;
    if (this.readsTimeTexts || this.name === 'duration') {
      const converted = this.readsTimeTexts
        ? timeTextJson(respelled(`"${text}"`), 'queried')
        : queriedDuration(`"${text}"`);
      return converted.charCodeAt(1) <= timeForms.length ? converted : undefined;
    }
    const [, sign = '', size] = numberText.exec(text) ?? [];
    if (size === undefined) return undefined;
    return this.#unitDigits === undefined ? sign + size : epochJson(sign + size, this.#unitDigits);
  }
}

/** Rewrites a JSON string in ISO 8601 if it is a time in another usual spelling. */
function respelled(json: string): string {
  const iso = isoSpelling(json.slice(1, -1).replaceAll('\\/', '/'));
  return iso === undefined || parseTime(iso) === undefined ? json : `"${iso}"`;
}

/**
 * Converts a Unix timestamp to the JSON of a time, cut to nanoseconds. Returns undefined if the time is outside of the
 * years 0 to 9999.
 */
function epochJson(number: string, unitDigits: number): string | undefined {
  const { isNegative, digits, exponent } = partsOf(number);
  const length = exponent + 9 - unitDigits;
  if (length > 21) return undefined;
  const nanos = BigInt(digits.padEnd(length, '0').slice(0, Math.max(0, length))) * (isNegative ? -1n : 1n);
  return nanos >= yearZero && nanos < yearTenThousand
    ? comparableTimeJson({ form: 'zoned', nanos }, 'queried')
    : undefined;
}

/** Copies a number such as `-12.50`, and returns its length. Returns 0 for any other text. */
function writeDecimal(bytes: Buffer, start: number, end: number, to: Buffer): number {
  const first = bytes[start] === 0x2d ? start + 1 : start;
  if (first >= end || (bytes[first] === 0x30 && first + 1 < end && bytes[first + 1] !== 0x2e)) return 0;
  for (let at = start, points = 0; at < end; at += 1) {
    const byte = bytes[at]!;
    const isPoint = byte === 0x2e && at > first && at + 1 < end && points++ === 0;
    if (at >= first && !isPoint && (byte < 0x30 || byte > 0x39)) return 0;
    to[at - start] = byte;
  }
  return end - start;
}

import { partsOf } from '../numbers.ts';

/** Dates and times as ISO 8601 writes them. The number is what Avro stores, in the unit that the type's name says. */
export interface TimeText {
  /** undefined: ISO 8601 has no text for it, such as for the year 300,000. */
  textOf(value: bigint): string | undefined;
  /** undefined: the text is malformed, or more precise than the type. */
  parse(text: string): bigint | undefined;
}

const dayMs = 86_400_000;

/** By the base type and the logical type (Avro specification 1.12, "Logical Types"). */
export const timeTexts: Readonly<Record<string, TimeText>> = {
  'int date': {
    textOf: (days) => dateTime(Number(days) * dayMs)?.replace(/T.*/, ''),
    parse: (text) => {
      const ms = epochMs(text, '00:00:00', 'Z');
      return ms === undefined ? undefined : BigInt(ms / dayMs);
    },
  },
  'int time-millis': timeOfDay(3),
  'long time-micros': timeOfDay(6),
  'long timestamp-millis': timestamp(3, 'Z'),
  'long timestamp-micros': timestamp(6, 'Z'),
  'long timestamp-nanos': timestamp(9, 'Z'),
  'long local-timestamp-millis': timestamp(3, ''),
  'long local-timestamp-micros': timestamp(6, ''),
  'long local-timestamp-nanos': timestamp(9, ''),
};

/** `digits`: of the fraction of a second. */
function timestamp(digits: number, zone: 'Z' | ''): TimeText {
  const unit = 10n ** BigInt(digits);
  return {
    textOf: (value) => {
      const fraction = ((value % unit) + unit) % unit;
      const second = dateTime(Number((value - fraction) / unit) * 1_000);
      return second && `${second}.${String(fraction).padStart(digits, '0')}${zone}`;
    },
    parse: (text) => {
      const [, date = '', time = '', fraction = '', given = ''] =
        /^([^T]+)T(\d\d:\d\d:\d\d)(?:\.(\d+))?(Z|[+-]\d\d:\d\d)?$/.exec(text) ?? [];
      if ((given === '') !== (zone === '')) return undefined;
      const ms = epochMs(date, time, given || 'Z');
      const parts = fractionOf(fraction, digits);
      return ms === undefined || parts === undefined ? undefined : BigInt(ms / 1_000) * unit + parts;
    },
  };
}

export function timeOfDay(digits: number): TimeText {
  const { textOf, parse } = timestamp(digits, '');
  const day = BigInt(dayMs / 1_000) * 10n ** BigInt(digits);
  return {
    textOf: (value) => (value < 0n || value >= day ? undefined : textOf(value)?.slice('1970-01-01T'.length)),
    parse: (text) => parse(`1970-01-01T${text}`),
  };
}

/** `2026-12-17T10:15:30`. */
function dateTime(ms: number): string | undefined {
  return Math.abs(ms) <= 8.64e15 ? new Date(ms).toISOString().slice(0, -'.000Z'.length) : undefined;
}

function epochMs(date: string, time: string, zone: string): number | undefined {
  const ms = Date.parse(`${date}T${time}${zone}`);
  // JavaScript takes the 30th of February for the 1st or 2nd of March.
  const day = Date.parse(`${date}T00:00:00Z`);
  return Number.isNaN(ms) || dateTime(day) !== `${date}T00:00:00` ? undefined : ms;
}

function fractionOf(text: string, digits: number): bigint | undefined {
  return /[1-9]/.test(text.slice(digits)) ? undefined : BigInt(text.slice(0, digits).padEnd(digits, '0'));
}

/** Longer ones take long to become text, and no schema has use for 300 digits. */
const decimalBytesMax = 128;

/** The number whose digits are the integer in `bytes`, with `scale` of them after the point. undefined: too long. */
export function decimalText(bytes: Buffer, scale: number): string | undefined {
  if (bytes.length > decimalBytesMax || !Number.isInteger(scale) || Math.abs(scale) > 1_000) return undefined;
  const unsigned = BigInt(`0x${bytes.toString('hex') || '0'}`);
  const value = BigInt.asIntN(bytes.length * 8, unsigned);
  if (scale <= 0) return String(value * 10n ** BigInt(-scale));
  const digits = String(value < 0n ? -value : value).padStart(scale + 1, '0');
  return `${value < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}

/** The reverse of `decimalText`, also for a number with an exponent. undefined: malformed, too long, or more precise than the scale. */
export function scaledBytes(text: string, scale: number): Buffer | undefined {
  if (!/^-?\d+(\.\d+)?(e[+-]?\d{1,4})?$/i.test(text) || !(Math.abs(scale) <= 1_000)) return undefined;
  const { isNegative, digits, exponent } = partsOf(text);
  const length = digits === '' ? 1 : exponent + scale;
  if (length < digits.length || length > 300) return undefined;
  return Decimals.of({ precision: 300 })!.bytesOf((isNegative ? '-' : '') + digits.padEnd(length, '0'));
}

/** Gives a time in ISO 8601 nine digits after the second, so that times sort as their texts do. */
export function withNanoseconds(text: string): string {
  return text.replace(/(:\d\d:\d\d)\.?(\d*)/, (_, time: string, digits: string) => `${time}.${digits.padEnd(9, '0')}`);
}

/** The JSON of a time that is stored as text, with nine digits after the second, and in UTC if it has a date and a zone. */
export function comparableTime(json: string): string {
  const text = (json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1)).toUpperCase();
  const { parse, textOf } = timeTexts['long timestamp-nanos']!;
  const nanos = parse(text);
  if (nanos !== undefined) return `"${textOf(nanos) ?? text}"`;
  return /^(\d{4}-\d\d-\d\dT)?\d\d:\d\d:\d\d(\.\d{1,9})?Z?$/.test(text) ? `"${withNanoseconds(text)}"` : json;
}

/** A `decimal` of a schema. undefined: its precision or scale is invalid, so that the value counts as bytes. */
export class Decimals {
  readonly #scale: number;
  readonly #limit: bigint;

  static of({ precision, scale = 0 }: Readonly<Record<string, unknown>>): Decimals | undefined {
    const isValid = isCount(precision) && isCount(scale) && precision > 0 && scale <= precision && precision <= 300;
    return isValid ? new Decimals(precision, scale) : undefined;
  }

  private constructor(precision: number, scale: number) {
    this.#scale = scale;
    this.#limit = 10n ** BigInt(precision);
  }

  /** undefined: too long. */
  textOf(bytes: Buffer): string | undefined {
    return decimalText(bytes, this.#scale);
  }

  /** `size`: of a fixed; else the shortest that holds the number. undefined: malformed, or too many digits. */
  bytesOf(text: string, size?: number): Buffer | undefined {
    const [, sign = '', whole, fraction = ''] = /^(-)?(\d{1,300})(?:\.(\d{1,300}))?$/.exec(text) ?? [];
    if (whole === undefined || /[1-9]/.test(fraction.slice(this.#scale))) return undefined;
    const value = BigInt(`${sign}${whole}${fraction.slice(0, this.#scale).padEnd(this.#scale, '0')}`);
    if (value >= this.#limit || value <= -this.#limit) return undefined;
    let length = size ?? 1;
    while (BigInt.asIntN(length * 8, value) !== value) {
      if (size !== undefined) return undefined;
      length += 1;
    }
    return Buffer.from(
      BigInt.asUintN(length * 8, value)
        .toString(16)
        .padStart(length * 2, '0'),
      'hex',
    );
  }
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0;
}

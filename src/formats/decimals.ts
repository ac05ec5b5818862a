import { partsOf } from './numbers.ts';

/** The size limit for a decimal. Longer ones are slow to convert to text, and no schema needs more than 300 digits. */
export const decimalBytesMax = 128;

/**
 * Returns the text of the big-endian integer in `bytes`, with `scale` digits after the point. Returns undefined if it
 * would be too long.
 */
export function decimalText(bytes: Buffer, scale: number): string | undefined {
  if (bytes.length > decimalBytesMax) return undefined;
  return scaledText(BigInt.asIntN(bytes.length * 8, BigInt(`0x${bytes.toString('hex') || '0'}`)), scale);
}

const byteRanges = Array.from({ length: 7 }, (_, bytes) => 256 ** bytes);
const base64Digits = new Int8Array(256).fill(-1);
for (const [digit, code] of Buffer.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/').entries()) {
  base64Digits[code] = digit;
}

const shortText = Buffer.alloc(8);

/**
 * Formats a big-endian integer in base64 as a decimal with `scale` digits after the point. Returns undefined if it
 * would be too long. Most decimals have up to six bytes, and take a fast path without a new buffer or a bigint.
 */
export function base64DecimalText(base64: string, scale: number): string | undefined {
  const { length } = base64;
  for (let i = 0; i < length && i < shortText.length; i += 1) shortText[i] = Math.min(base64.charCodeAt(i), 0xff);
  const value = length <= shortText.length ? base64Integer(shortText, 0, length) : Number.NaN;
  return Number.isNaN(value) ? decimalText(Buffer.from(base64, 'base64'), scale) : scaledText(value, scale);
}

/** Reads an integer of one to six bytes from the base64 in `text[start, end)`. Returns NaN for any other text. */
export function base64Integer(text: Buffer, start: number, end: number): number {
  const length = end - start - (end - start < 2 || text[end - 1] !== 0x3d ? 0 : text[end - 2] === 0x3d ? 2 : 1);
  if (length < 2 || length > 8) return Number.NaN;
  let value = 0;
  for (let at = start; at < start + length; at += 1) {
    const digit = base64Digits[text[at]!]!;
    if (digit < 0) return Number.NaN;
    value = value * 64 + digit;
  }
  const unsigned = Math.floor(value / (1 << ((6 * length) % 8)));
  const range = byteRanges[(6 * length) >> 3]!;
  return 2 * unsigned < range ? unsigned : unsigned - range;
}

/**
 * Formats `value` as a decimal with `scale` digits after the point: 1250 with scale 2 is `12.50`. Returns undefined
 * unless the scale is an integer from -1,000 to 1,000.
 */
export function scaledText(value: number | bigint, scale: number): string | undefined {
  if (!Number.isInteger(scale) || Math.abs(scale) > 1_000) return undefined;
  if (scale <= 0) return String(scale === 0 ? value : BigInt(value) * 10n ** BigInt(-scale));
  const digits = String(value < 0 ? -value : value).padStart(scale + 1, '0');
  return `${value < 0 ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}

/**
 * Encodes a decimal text, which may have an exponent, as a big-endian integer: the number times 10^scale. Returns
 * undefined if the text is malformed, too long, or more precise than the scale.
 */
export function scaledBytes(text: string, scale: number): Buffer | undefined {
  if (!/^-?\d+(\.\d+)?(e[+-]?\d{1,4})?$/i.test(text) || !(Math.abs(scale) <= 1_000)) return undefined;
  const { isNegative, digits, exponent } = partsOf(text);
  const length = digits === '' ? 1 : exponent + scale;
  if (length < digits.length || length > 300) return undefined;
  return Decimals.of({ precision: 300 })!.bytesOf((isNegative ? '-' : '') + digits.padEnd(length, '0'));
}

/**
 * Converts the values of a schema's `decimal` type. `of` returns undefined for an invalid precision or scale; such
 * values count as bytes.
 */
export class Decimals {
  readonly scale: number;
  readonly #limit: bigint;

  static of({ precision, scale = 0 }: Readonly<Record<string, unknown>>): Decimals | undefined {
    const isValid = isCount(precision) && isCount(scale) && precision > 0 && scale <= precision && precision <= 300;
    return isValid ? new Decimals(precision, scale) : undefined;
  }

  private constructor(precision: number, scale: number) {
    this.scale = scale;
    this.#limit = 10n ** BigInt(precision);
  }

  /** Returns the text of a decimal, or undefined if it is too long. */
  textOf(bytes: Buffer): string | undefined {
    return decimalText(bytes, this.scale);
  }

  /**
   * Encodes a decimal in `size` bytes, or by default in as few as possible. Returns undefined if the text is malformed
   * or has too many digits.
   */
  bytesOf(text: string, size?: number): Buffer | undefined {
    const [, sign = '', whole, fraction = ''] = /^(-)?(\d{1,300})(?:\.(\d{1,300}))?$/.exec(text) ?? [];
    if (whole === undefined || /[1-9]/.test(fraction.slice(this.scale))) return undefined;
    const value = BigInt(`${sign}${whole}${fraction.slice(0, this.scale).padEnd(this.scale, '0')}`);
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

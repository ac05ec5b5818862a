import { ErrorReply } from '../resp.ts';

const int64Min = -(2n ** 63n);
const int64Max = 2n ** 63n - 1n;
/** The number of decimal places in a result of INCRBYFLOAT, at most, as in Redis. */
const places = 17;
/** The longest text that is accepted as a decimal number, as in Redis. */
const decimalBytesMax = 5_120;

export const notAnInteger = new ErrorReply('ERR value is not an integer or out of range');
export const notAFloat = new ErrorReply('ERR value is not a valid float');
export const overflow = new ErrorReply('ERR increment or decrement would overflow');

export function isInt64(value: bigint): boolean {
  return value >= int64Min && value <= int64Max;
}

/** Parses a 64-bit integer in the form that Redis writes. Throws `refusal` for any other text. */
export function integerOf(given: string | Buffer, refusal = notAnInteger): bigint {
  const text = typeof given === 'string' ? given : given.toString('latin1');
  if (!/^(0|-?[1-9]\d{0,18})$/.test(text) || !isInt64(BigInt(text))) throw refusal;
  return BigInt(text);
}

export function sumOf(a: bigint, b: bigint): bigint {
  if (!isInt64(a + b)) throw overflow;
  return a + b;
}

/**
 * Parses a decimal number into a fixed-point integer, in units of 10^-17. Sums of such numbers are exact, whereas Redis
 * uses binary floating point.
 */
export function decimalOf(text: string, refusal = notAFloat): bigint {
  const parts = text.length > decimalBytesMax ? null : /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,3}))?$/i.exec(text);
  const [, sign, whole = '', fraction = '', exponent = '0'] = parts ?? [];
  if (whole + fraction === '') throw refusal;
  const shift = places + Number(exponent) - fraction.length;
  const digits = BigInt(whole + fraction);
  const unit = 10n ** BigInt(Math.abs(shift));
  const size = shift >= 0 ? digits * unit : (digits + unit / 2n) / unit;
  return sign === '-' ? -size : size;
}

export function decimalText(units: bigint): string {
  const digits = String(units < 0n ? -units : units).padStart(places + 1, '0');
  const fraction = digits.slice(-places).replace(/0+$/, '');
  return `${units < 0n ? '-' : ''}${digits.slice(0, -places)}${fraction === '' ? '' : '.'}${fraction}`;
}

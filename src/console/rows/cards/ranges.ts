// This file splits numbers into histogram ranges. It uses text and BigInt, because doubles would round.

const rangesMax = 20n;

/** Parses a number as `units` × 10 ^ `power`. Returns undefined for other JSON and very long numbers. */
function decimalOf(json: string) {
  const [, whole, fraction = '', exponent = '0'] = /^(-?\d+)(?:\.(\d+))?(?:e([-+]?\d{1,3}))?$/i.exec(json) ?? [];
  if (whole === undefined || json.length > 1_000) return undefined;
  return { units: BigInt(whole + fraction), power: Number(exponent) - fraction.length };
}

/**
 * Scales two numbers to integers in a common unit, and returns its `power` of ten. Two spare digits allow narrow
 * ranges.
 */
function aligned(first: string, second: string) {
  const a = decimalOf(first);
  const b = decimalOf(second);
  if (a === undefined || b === undefined) return undefined;
  const power = Math.min(a.power, b.power) - 2;
  return { low: a.units * 10n ** BigInt(a.power - power), high: b.units * 10n ** BigInt(b.power - power), power };
}

function textOf(units: bigint, power: number) {
  if (units === 0n) return '0';
  const [, sign, digits = '', zeros = ''] = /^(-?)(\d*[1-9])(0*)$/.exec(String(units)) ?? [];
  const exponent = power + zeros.length;
  if (exponent > 20 || exponent + digits.length < -8) return `${sign}${digits}e${exponent}`;
  if (exponent >= 0) return sign + digits + '0'.repeat(exponent);
  const padded = digits.padStart(1 - exponent, '0');
  return `${sign}${padded.slice(0, exponent)}.${padded.slice(exponent)}`;
}

/** Whether both are numbers and `first <= second`. */
export function isAtMost(first: string, second: string) {
  const both = aligned(first, second);
  return both !== undefined && both.low <= both.high;
}

/**
 * Splits `min` to `max` into about 10 to 20 ranges of equal, round width. Each includes `from` and excludes `to`. There
 * are none unless `min` and `max` are different numbers.
 */
export function rangesOf(min: string, max: string) {
  const both = aligned(min, max);
  if (both === undefined || both.low >= both.high) return [];
  const { low, high, power } = both;
  const unit = 10n ** BigInt(String(high - low).length - 2);
  const width = unit * ([1n, 2n].find((factor) => high - low < rangesMax * factor * unit) ?? 5n);
  const ranges = [];
  for (let from = low - (((low % width) + width) % width); from <= high; from += width) {
    ranges.push({ from: textOf(from, power), to: textOf(from + width, power) });
  }
  return ranges;
}

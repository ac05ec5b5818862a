import { scaledText } from '../../formats/decimals.ts';

interface Scaled {
  readonly units: bigint;
  readonly scale: number;
}

export type Operator = '+' | '-' | '*' | '/';

/**
 * Applies an operator to two numerics given as text, and returns exactly the digits that PostgreSQL would. It is
 * several times as fast as calling PostgreSQL. Returns undefined for NaN, infinities, very long numbers and a division
 * by zero.
 */
export function calculate(operator: Operator, left: string, right: string): string | undefined {
  const a = scaledOf(left);
  const b = scaledOf(right);
  if (a === undefined || b === undefined) return undefined;
  if (operator === '*') return scaledText(a.units * b.units, a.scale + b.scale);
  if (operator === '/') return b.units === 0n ? undefined : divide(a, b);
  const scale = Math.max(a.scale, b.scale);
  const addend = shifted(b.units, scale - b.scale);
  return scaledText(shifted(a.units, scale - a.scale) + (operator === '+' ? addend : -addend), scale);
}

function scaledOf(text: string): Scaled | undefined {
  if (text.length > 200 || /[NI]/.test(text)) return undefined;
  const point = text.indexOf('.');
  return { units: BigInt(text.replace('.', '')), scale: point < 0 ? 0 : text.length - point - 1 };
}

const powers: bigint[] = [];

function shifted(units: bigint, places: number): bigint {
  powers[places] ??= 10n ** BigInt(places);
  return units * powers[places];
}

/**
 * Divides as PostgreSQL does. The result's scale gives at least 16 significant digits, and is estimated from the
 * operands' first digits in base 10,000.
 */
function divide(a: Scaled, b: Scaled): string | undefined {
  const [weightOfA, firstOfA] = leadOf(a);
  const [weightOfB, firstOfB] = leadOf(b);
  const weight = weightOfA - weightOfB - (firstOfA <= firstOfB ? 1 : 0);
  const scale = Math.max(16 - 4 * weight, a.scale, b.scale);
  const twice = shifted(2n * a.units, scale + b.scale - a.scale) / b.units;
  return scaledText((twice + (twice < 0n ? -1n : 1n)) / 2n, scale);
}

function leadOf({ units, scale }: Scaled): [weight: number, first: number] {
  if (units === 0n) return [0, 0];
  const digits = String(units < 0n ? -units : units);
  const exponent = digits.length - scale - 1;
  const weight = Math.floor(exponent / 4);
  return [weight, Number(digits.padEnd(4, '0').slice(0, exponent - 4 * weight + 1))];
}

import type { OptionType } from './option-types.ts';

const byteUnits: ReadonlyMap<string, number> = new Map([
  ['', 1],
  ['b', 1],
  ...[...'kmgt'].flatMap((letter, i): [string, number][] => [
    [letter, 1_000 ** (i + 1)],
    [`${letter}b`, 1_000 ** (i + 1)],
    [`${letter}i`, 1_024 ** (i + 1)],
    [`${letter}ib`, 1_024 ** (i + 1)],
  ]),
]);

const timeUnitsMs: ReadonlyArray<readonly [names: RegExp, ms: number]> = [
  [/^(ms|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
];

/** A number of bytes, or a size with a unit. `GB` and `G` count in thousands, `GiB` and `Gi` in 1024s. */
export function byteSize(min: number, max = Number.MAX_SAFE_INTEGER): OptionType<number> {
  const range = max === Number.MAX_SAFE_INTEGER ? `at least ${min}` : `${min}..${max}`;
  return {
    label: `${range} bytes, or a size such as 2MB or 16Mi`,
    placeholder: 'SIZE',
    explain: explainComma,
    parse: (value) => {
      const [, number = '', unit = ''] = /^(\d+(?:\.\d+)?) ?([a-z]*)$/.exec(value.toLowerCase()) ?? [];
      const factor = byteUnits.get(unit);
      if (number === '' || factor === undefined || (factor === 1 && number.includes('.'))) return undefined;
      return within(Math.round(Number(number) * factor), min, max);
    },
  };
}

/** A number of milliseconds, or a time with a unit. */
export function milliseconds(min: number, max: number): OptionType<number> {
  return {
    label: `${min}..${max} milliseconds, or a time such as 10s`,
    placeholder: 'TIME',
    explain: explainComma,
    parse: (value) => within(/^\d+$/.test(value) ? Number(value) : durationMs(value), min, max),
  };
}

/**
 * Converts `500ms`, `1.5s` or `1h30m` to milliseconds. Returns undefined if a unit is missing or unknown, or if `ms`
 * has a fraction.
 */
export function durationMs(value: string): number | undefined {
  let totalMs = 0;
  let length = 0;
  for (const [part, number, unit = ''] of value
    .toLowerCase()
    .matchAll(/(\d{1,13}(?:\.\d{1,3})?) ?([a-z]+)(?: (?=\d))?/gy)) {
    const [, unitMs] = timeUnitsMs.find(([names]) => names.test(unit)) ?? [];
    if (unitMs === undefined || (unitMs === 1 && number!.includes('.'))) return undefined;
    totalMs += Math.round(Number(number) * unitMs);
    length += part.length;
  }
  return length > 0 && length === value.length ? totalMs : undefined;
}

/**
 * Explains why a number with a comma is refused: `1,500` is one and a half in some countries, and fifteen hundred in
 * others.
 */
export function explainComma(value: string): string | undefined {
  if (!/^\d+,\d/.test(value)) return undefined;
  return 'a comma may separate thousands or decimals: leave it out, or write a decimal point';
}

function within(number: number | undefined, min: number, max: number): number | undefined {
  return number !== undefined && number >= min && number <= max ? number : undefined;
}

// Reads and writes lengths of time. Years and months have no fixed length, so a duration has none.

const secondNanos = 1_000_000_000n;
const unitNanos: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n,
  μs: 1_000n,
  ms: 1_000_000n,
  s: secondNanos,
  m: 60n * secondNanos,
  h: 3_600n * secondNanos,
  d: 86_400n * secondNanos,
  w: 604_800n * secondNanos,
};
/** The longest duration of Protobuf, which is 10,000 years. */
const nanosMax = 315_576_000_001n * secondNanos;

const amount = String.raw`-?\d{1,21}(?:\.\d{1,20})?`;
const parts = new RegExp(`(${amount}) ?([nuµμm]?s|[mhdw])`, 'g');
const withUnits = /^(?:\d{1,21}(?:\.\d{1,20})? ?(?:[nuµμm]?s|[mhdw]) ?)+$/;
const iso = new RegExp(`^P(?:0Y)?(?:0M)?((?:${amount}[WD])*)(?:T((?:${amount}[HMS])+))?$`);
/** Matches what .NET (`1.02:03:04`), Python (`1 day, 2:03:04`) and SQL databases (`26:03:04`) print. */
const asClock = /^(?:(\d{1,7})(?:\.| days?,? ))?(\d{1,10}):([0-5]\d):([0-5]\d(?:\.\d{1,20})?)$/;

/**
 * Parses a duration such as `1.5s`, `1h30m`, `PT90S` or `01:30:00`, and returns its nanoseconds. Finer parts are cut.
 * Returns undefined for any other text.
 */
export function parseDuration(text: string): bigint | undefined {
  if (text.length > 64) return undefined;
  const isNegative = text[0] === '-';
  const units = inUnits(isNegative ? text.slice(1) : text, isNegative);
  if (!units) return undefined;
  let nanos = 0n;
  for (const [, number, unit] of units.matchAll(parts)) {
    const [whole, fraction = ''] = number!.split('.');
    nanos += (BigInt(whole + fraction) * unitNanos[unit!]!) / 10n ** BigInt(fraction.length);
  }
  if (nanos >= nanosMax || nanos <= -nanosMax) return undefined;
  return isNegative ? -nanos : nanos;
}

/** Rewrites a duration without its sign as amounts with units, such as `1h30m`. */
function inUnits(text: string, isNegative: boolean): string | undefined {
  if (withUnits.test(text)) return text;
  const [, isoDays, isoClock = ''] = iso.exec(text) ?? [];
  if (isoDays !== undefined) return (isoDays + isoClock).toLowerCase();
  const [, days = '0', hours, minutes, seconds] = asClock.exec(text) ?? [];
  if (hours === undefined) return undefined;
  // In `-1 day, 23:00:00`, the sign belongs to the days alone.
  const sign = isNegative && text.includes('day') ? '-' : '';
  return `${days}d${sign}${hours}h${sign}${minutes}m${sign}${seconds}s`;
}

/** Formats a duration as Protobuf's JSON does, such as `90s` or `-1.500s`. */
export function durationText(nanos: bigint): string {
  const size = nanos < 0n ? -nanos : nanos;
  const fraction = `.${String(size % secondNanos).padStart(9, '0')}`.replace(/\.?(000)+$/, '');
  return `${nanos < 0n ? '-' : ''}${size / secondNanos}${fraction}s`;
}

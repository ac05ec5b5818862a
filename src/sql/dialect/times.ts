import { type Call, guarded, type Native } from './fallback.ts';
import { bindSql, quoted, type Session, type Value } from './value.ts';

/** Returns SQL that converts a `timestamptz` to the local time in the zone. */
export function local(zone: string, instant: string): string {
  return zone === 'UTC' ? `make_timestamp(epoch_us(${instant}))` : `timezone(${quoted(zone)}, ${instant})`;
}

function instantOf(zone: string, time: string): string {
  return zone === 'UTC' ? `make_timestamptz(epoch_us(${time}))` : `timezone(${quoted(zone)}, ${time})`;
}

/**
 * Returns SQL that tests whether a time is in the years on which DuckDB and PostgreSQL agree. They differ in how they
 * write early and late years, and in the history of time zones.
 */
export function isUsualTime(type: string, sql: string, zone = 'UTC'): string {
  const [first, last] = zone === 'UTC' ? [1001, 9999] : [1980, 2100];
  return `${sql} between '${first}-01-01'::${type} and '${last}-01-01'::${type}`;
}

/** Returns DuckDB's name of a zone. */
export function zoneNamed(zones: Session['zones'], name: string | null | undefined): string | undefined {
  return /^(etc\/)?(utc|gmt)$/i.test(name ?? '') ? 'UTC' : zones.get(name?.toLowerCase() ?? '');
}

/**
 * Translates a call that depends on the local time of its argument at `index`. Returns undefined if DuckDB does not
 * know the time zone. `fast` returns the SQL by which DuckDB computes the call. PostgreSQL computes it instead for
 * years on which the two disagree (see `isUsualTime`). `zoneArg` overrides the session's time zone. The zone matters
 * only if the argument or the result is a `timestamptz`.
 */
function onClock(
  call: Call,
  index: number,
  fast: (time: string, zone: string, ...args: string[]) => string,
  { zoneArg, scale }: { zoneArg?: Value | undefined; scale?: number | undefined } = {},
): Value | undefined {
  const { type } = call.args[index]!;
  const named = zoneArg ? zoneNamed(call.session.zones, zoneArg.constant) : call.session.zone;
  const zone = type === 'timestamptz' || call.type === 'timestamptz' ? named : 'UTC';
  if (zone === undefined) return undefined;
  return guarded(
    call,
    (...args) => {
      const time = type === 'timestamptz' ? local(zone, args[index]!) : args[index]!;
      return [isUsualTime(type, args[index]!, zone), fast(time, zone, ...args)];
    },
    scale === undefined ? undefined : { precision: 18, scale },
  );
}

/**
 * Translates a conversion between types of time, such as `timestamptz` to `date`. The argument at `index` first becomes
 * a wall-clock time without a zone, and then the result type. Steps from or to `timestamptz` use the time zone
 * `zoneArg`, or else the session's.
 */
function converted(call: Call, index: number, zoneArg?: Value): Value | undefined {
  const fast = (time: string, zone: string) =>
    call.type === 'timestamptz' ? instantOf(zone, `${time}::timestamp`) : `${time}::${call.type}`;
  return onClock(call, index, fast, { zoneArg });
}

const truncate: Native = (call) => {
  const unit = call.args[0]!.constant?.toLowerCase() ?? '';
  if (!/^(milliseconds|second|minute|hour|day|week|month|quarter|year)$/.test(unit)) return undefined;
  const fast = (time: string, zone: string, _: string, instant: string) => {
    const start = (sql: string) => `date_trunc('${unit}', ${sql})::timestamp`;
    if (call.type === 'timestamp') return start(time);
    if (zone === 'UTC' || /^(day|week|month|quarter|year)$/.test(unit)) return instantOf(zone, start(time));
    // For units up to an hour, subtract the time since the start of the unit from the instant, instead of converting
    // the truncated local time back. The subtraction keeps the UTC offset, even in the hour that repeats when the
    // clocks go back.
    const passed = bindSql(time, (sql) => `epoch_us(${sql}) - epoch_us(${start(sql)})`);
    return `make_timestamptz(epoch_us(${instant}) - ${passed})`;
  };
  return onClock(call, 1, fast, { zoneArg: call.args[2] });
};

const extract: Native = (call) => {
  const field = call.args[0]!.constant?.toLowerCase() ?? '';
  const { type } = call.args[1]!;
  const isExact = call.type === 'numeric';
  const seconds = (micros: string) => (isExact ? `${micros}::decimal(18,0) * 0.000001` : `${micros} / 1e6`);
  if (field === 'epoch' && type === 'interval') {
    // Let DuckDB compute an interval's seconds only if the interval has no years, because a year has 365.25 days in
    // PostgreSQL, but 360 in DuckDB. The interval must also be below 1e9 seconds, which keeps its microseconds well
    // within the 18 digits of the DECIMAL. PostgreSQL computes all other intervals.
    const isUsual = (span: string) => `year(${span}) = 0 and abs(epoch(${span})) < 1e9`;
    if (!isExact) return undefined;
    return guarded(call, (_, span) => [isUsual(span), seconds(`epoch_us(${span})`)], { precision: 18, scale: 6 });
  }
  if (field === 'epoch' && type !== 'date') {
    const digits = isExact ? { precision: 18, scale: 6 } : undefined;
    const isUsual = (time: string) => `${time} between '1800-01-01'::${type} and '2200-01-01'::${type}`;
    return guarded(call, (_, time) => [isUsual(time), seconds(`epoch_us(${time})`)], digits);
  }
  if (type === 'interval') return undefined;
  if (field === 'second' && type !== 'date' && isExact) {
    return onClock(call, 1, (time) => seconds(`microsecond(${time})`), { scale: 6 });
  }
  const isWhole = /^(year|quarter|month|week|day|dow|isodow|doy|isoyear)$/.test(field);
  if (!isWhole && !(type !== 'date' && /^(hour|minute)$/.test(field))) return undefined;
  const fast = (time: string) => `date_part('${field}', ${time})${isExact ? '' : '::double'}`;
  return onClock(call, 1, fast, { scale: isExact ? 0 : undefined });
};

const formats: Readonly<Record<string, string>> = {
  YYYY: '%Y',
  MM: '%m',
  DD: '%d',
  HH24: '%H',
  HH12: '%I',
  MI: '%M',
  SS: '%S',
  MS: '%g',
  US: '%f',
  Mon: '%b',
  Dy: '%a',
  AM: '%p',
  IYYY: '%G',
  IW: '%V',
  '"T"': 'T',
  '"Z"': 'Z',
};
const formatPiece = new RegExp(`(?!DDD|SSSS)(?:${Object.keys(formats).join('|')})|[-/:., ]`, 'g');

const toChar: Native = (call) => {
  const format = call.args[1]!.constant;
  if (!format || format.replace(formatPiece, '').length > 0) return undefined;
  const pattern = quoted(format.replace(formatPiece, (piece) => formats[piece] ?? piece));
  return onClock(call, 0, (time) => `strftime(${time}, ${pattern})`);
};

const dateBin: Native = (call) => {
  if (!/^(?=.*[1-9])(\d{1,5} days? ?)?(\d{2,5}:[\d:.]+)?$/.test(call.args[0]!.constant ?? '')) return undefined;
  return guarded(call, (stride, time, origin) => {
    const step = `epoch_us(${stride})`;
    const micros = `epoch_us(${time})`;
    const passed = `((${micros} - epoch_us(${origin})) % ${step} + ${step}) % ${step}`;
    return [
      `${isUsualTime(call.type, time)} and ${isUsualTime(call.type, origin)}`,
      `make_${call.type}(${micros} - ${passed})`,
    ];
  });
};

function shift(operator: string): Native {
  return (call, a, b) => {
    if (call.type === 'timestamp') return `${a}::timestamp ${operator} ${b}`;
    const span = call.args[1]!.constant ?? '';
    const isFixed = call.session.zone === 'UTC' || /^-?[\d:.]+$/.test(span);
    // PostgreSQL looks up the UTC offset after adding the months, and again after adding the days. So intervals that
    // mix units are left to PostgreSQL.
    if (!isFixed && !/^-?\d{1,3} (days?|mons?)$/.test(span)) return undefined;
    const fast = (time: string, zone: string, _: string, sql: string) => instantOf(zone, `${time} ${operator} ${sql}`);
    return onClock(isFixed ? { ...call, session: { ...call.session, zone: 'UTC' } } : call, 0, fast);
  };
}

export const timeNatives: [string, Native][] = [
  ['timestamp(date)', (_, date) => `${date}::timestamp`],
  ['date(timestamp)', (_, time) => `${time}::date`],
  ...[
    'timestamptz(date)',
    'timestamptz(timestamp)',
    'timestamp(timestamptz)',
    'date(timestamptz)',
    'time(timestamp)',
    'time(timestamptz)',
  ].map((signature): [string, Native] => [signature, (call) => converted(call, 0)]),
  ['date_trunc(text,timestamptz,text)', truncate],
  ['extract(text,date)', extract],
  ['extract(text,interval)', extract],
  ['-(date,date)', (call) => guarded(call, (a, b) => [`isfinite(${a}) and isfinite(${b})`, `(${a} - ${b})::integer`])],
  [
    'to_timestamp(float8)',
    // PostgreSQL shifts the number to its own epoch, the year 2000, before it rounds. We do the same to get the same
    // microsecond.
    (call) =>
      guarded(call, (a) => [
        `abs(${a}) < 1e11`,
        `make_timestamptz(((${a} - 946684800) * 1e6)::bigint + 946684800000000)`,
      ]),
  ],
  ...['+', '-'].flatMap((operator): [string, Native][] => [
    [`${operator}(date,int4)`, (_, date, days) => `${date} ${operator} ${days}`],
    [`${operator}(date,interval)`, shift(operator)],
    [`${operator}(timestamp,interval)`, shift(operator)],
    [`${operator}(timestamptz,interval)`, shift(operator)],
  ]),
  ...['timestamp', 'timestamptz'].flatMap((type): [string, Native][] => [
    [`timezone(text,${type})`, (call) => converted(call, 1, call.args[0])],
    [`date_trunc(text,${type})`, truncate],
    [`extract(text,${type})`, extract],
    [`date_part(text,${type})`, extract],
    [`to_char(${type},text)`, toChar],
    [`date_bin(interval,${type},${type})`, dateBin],
    [
      `-(${type},${type})`,
      (call) =>
        guarded(call, (a, b) => [`isfinite(${a}) and isfinite(${b})`, `${local('UTC', a)} - ${local('UTC', b)}`]),
    ],
  ]),
];

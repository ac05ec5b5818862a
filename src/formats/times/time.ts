import type { JsonForm, KeyManner } from '../codec.ts';
import { durationText, parseDuration } from './duration.ts';

// Parses times as people and programs write them, and converts them to the form that keys and queries compare. See
// docs/adr/0030-times.md.

/**
 * The kinds of time. `local` is a date and time without a zone, and counts as UTC. `clock` is a time of day, or MySQL's
 * `TIME`, which may be negative or longer than a day. `zoned` and `zonedClock` have a zone. A `duration` is a
 * length of time.
 */
export type TimeForm = 'date' | 'local' | 'zoned' | 'clock' | 'zonedClock' | 'duration';

export interface Time {
  readonly form: TimeForm;
  /** Nanoseconds since 1970 in UTC, or since midnight for a time of day, or in all for a duration. */
  readonly nanos: bigint;
}

/**
 * Lists the forms of time. In the internal JSON that queries read, a time is a string that begins with a control byte.
 * That byte is the index of the time's form in this list, plus 1. Valid JSON has no such byte, so no stored text can
 * pass for a time.
 */
export const timeForms: readonly TimeForm[] = ['date', 'local', 'zoned', 'clock', 'zonedClock', 'duration'];
/** The comparable text of each duration begins with this character, and that of no other time does. */
export const durationStart = ';';

export const secondNanos = 1_000_000_000n;
export const dayNanos = 86_400n * secondNanos;
/** Stands for infinity, in nanoseconds. It is later than any time that a type can hold. */
export const infinity = 10n ** 29n;

const dayMs = 86_400_000;
export const yearZero = -719_528n * dayNanos;
export const yearTenThousand = 2_932_897n * dayNanos;
const clockMax = 100n * 3_600n * secondNanos;
/** The calendar repeats after 400 years. */
const cycleDays = 146_097;

const zone = String.raw`(?: ?(Z|UTC|GMT|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d(?::[0-5]\d)?)?))?`;
const clock = String.raw`:([0-5]\d)(?::([0-5]\d|60)(?:[.,](\d{1,9})0*)?)?`;
const clockText = new RegExp(String.raw`^(-)?(\d{1,10})${clock}${zone}$`, 'i');
const dateText = new RegExp(
  String.raw`^([+-]?\d{4,9})-(\d\d?)-(\d\d?)(?:Z|[T ]([01]?\d|2[0-3]|24(?![:.,0]*[1-9]))${clock}${zone})?( BC)?$`,
  'i',
);

/** Whether times of this form have no date, and so are no points in time. */
export function isClock(form: TimeForm): boolean {
  return form === 'clock' || form === 'zonedClock' || form === 'duration';
}

/** Returns what messages call several times of this form. */
export function pluralOf(form: TimeForm): 'times' | 'times of day' | 'durations' {
  return form === 'duration' ? 'durations' : isClock(form) ? 'times of day' : 'times';
}

/**
 * Parses ISO 8601, and the times that SQL databases and `strftime` print. Returns undefined if the text is not a time.
 */
export function parseTime(text: string): Time | undefined {
  if (text.length > 64) return undefined;
  const date = dateText.exec(text);
  if (date !== null) {
    const [, year, month, day, hours, minutes, seconds, fraction, offset, era] = date;
    const days = daysOf(era === undefined ? Number(year) : 1 - Number(year), Number(month), Number(day));
    if (days === undefined) return undefined;
    const nanos = BigInt(days) * dayNanos + nanosOf(hours, minutes, seconds, fraction) - offsetOf(offset);
    return { form: hours === undefined ? 'date' : offset === undefined ? 'local' : 'zoned', nanos };
  }
  const [, sign, hours, minutes, seconds, fraction, offset] = clockText.exec(text) ?? [];
  if (hours === undefined) {
    return /^[+-]?infinity$/i.test(text) ? { form: 'zoned', nanos: text[0] === '-' ? -infinity : infinity } : undefined;
  }
  const nanos = nanosOf(hours, minutes, seconds, fraction) * (sign === undefined ? 1n : -1n);
  const shift = offsetOf(offset);
  return {
    form: offset === undefined ? 'clock' : 'zonedClock',
    nanos: shift === 0n ? nanos : remainder(nanos - shift, dayNanos),
  };
}

function daysOf(year: number, month: number, day: number): number | undefined {
  const cycles = Math.floor(year / 400) - 5;
  const date = new Date(Date.UTC(year - 400 * cycles, month - 1, day));
  // The date is checked, because `Date` silently turns 30 February into 1 or 2 March.
  const exists = date.getUTCMonth() === month - 1 && date.getUTCDate() === day;
  return exists ? date.getTime() / dayMs + cycles * cycleDays : undefined;
}

function nanosOf(hours = '0', minutes = '0', seconds = '0', fraction = ''): bigint {
  const whole = Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds);
  return BigInt(whole) * secondNanos + BigInt(fraction.padEnd(9, '0'));
}

function offsetOf(text = ''): bigint {
  const [hours, minutes, seconds] = text.match(/\d\d/g) ?? [];
  return nanosOf(hours, minutes, seconds) * (text[0] === '-' ? -1n : 1n);
}

/** Returns the remainder of a division. Unlike `%`, the result is never negative. */
export function remainder(value: bigint, divisor: bigint): bigint {
  const rest = value % divisor;
  return rest < 0n ? rest + divisor : rest;
}

/** Formats nanoseconds since midnight like `10:15:30.000000000`. The hours may have more than two digits. */
export function clockTextOf(nanos: bigint): string {
  const seconds = Number(nanos / secondNanos);
  const hours = Math.floor(seconds / 3_600);
  const minutes = Math.floor(seconds / 60) % 60;
  return `${padded(hours)}:${padded(minutes)}:${padded(seconds % 60)}.${padded(Number(nanos % secondNanos), 9)}`;
}

/**
 * Returns a text that sorts like the time, among times of the same form. For usual times, it is ISO 8601 with nine
 * digits after the second.
 */
export function comparableText({ form, nanos }: Time): string {
  if (form === 'duration') return durationStart + String(infinity + nanos).padStart(30, '0');
  const isOfDay = isClock(form);
  // ISO 8601 text sorts correctly only for the years 0 to 9999, and a time of day only from 0 up to 100 hours. Write
  // other times as a padded number with a prefix. Earlier times get `-`, which sorts before the digits, and later times
  // get `:`, which sorts after them.
  if (nanos < (isOfDay ? 0n : yearZero)) return `-${String(infinity + nanos).padStart(30, '0')}`;
  if (nanos >= (isOfDay ? clockMax : yearTenThousand)) return `:${String(nanos).padStart(30, '0')}`;
  if (isOfDay) return clockTextOf(nanos) + (form === 'zonedClock' ? 'Z' : '');
  const ofDay = remainder(nanos, dayNanos);
  // The date is formatted by hand, because `toISOString` takes several times as long.
  const date = new Date(Number((nanos - ofDay) / 1_000_000n));
  const day = `${padded(date.getUTCFullYear(), 4)}-${padded(date.getUTCMonth() + 1)}-${padded(date.getUTCDate())}`;
  return form === 'date' && ofDay === 0n ? day : `${day}T${clockTextOf(ofDay)}${form === 'zoned' ? 'Z' : ''}`;
}

/** Turns a result of `comparableText` into a text for people, which `parseTime` or `parseDuration` accepts. */
export function readableText(comparable: string, form: TimeForm): string {
  if (form === 'duration') return durationText(BigInt(comparable.slice(1)) - infinity);
  if (/^\d/.test(comparable)) return comparable.replace(/(\.\d{3}(?:\d{3})??)(?:000)+(?=Z?$)/, '$1');
  const nanos = BigInt(comparable.slice(1)) - (comparable[0] === '-' ? infinity : 0n);
  const [sign, size] = nanos < 0n ? ['-', -nanos] : ['', nanos];
  if (size >= infinity) return `${sign}infinity`;
  if (isClock(form)) return sign + readableText(clockTextOf(size), form);
  const cycleNanos = BigInt(cycleDays) * dayNanos;
  const rest = remainder(nanos, cycleNanos);
  const text = readableText(comparableText({ form, nanos: rest }), form);
  const year = Number(text.slice(0, 4)) + 400 * Number((nanos - rest) / cycleNanos);
  return `${year < 0 ? '-' : '+'}${padded(Math.abs(year), 6)}${text.slice(4)}`;
}

function padded(number: number, digits = 2): string {
  return String(number).padStart(digits, '0');
}

export function comparableTimeJson(time: Time, view: Exclude<JsonForm, 'shown'>): string {
  const mark = view === 'queried' ? String.fromCharCode(timeForms.indexOf(time.form) + 1) : '';
  return `"${mark}${comparableText(time)}"`;
}

/**
 * Turns the JSON that queries see into valid JSON, by removing the control byte that begins each decoded time (see
 * `timeForms`).
 */
export function withoutTimeMarks(json: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are the marks.
  return withReadableDurations(json.replace(/[\x01-\x06]/g, ''));
}

/** Replaces the comparable text of each duration in the JSON, which has lost its marks, with the text for people. */
export function withReadableDurations(json: string): string {
  return json.replace(/(?<=[[:,]");\d{30}(?=")/g, (text) => readableText(text, 'duration'));
}

/**
 * Converts a time that is stored as a JSON string to the form that `view` selects: for responses, for comparing keys,
 * or for queries. Any other value stays as it is.
 */
export function timeTextJson(json: string, view: JsonForm): string {
  const time = view === 'shown' ? undefined : timeIn(json);
  if (time === undefined) return json;
  // When keys are compared (the view `comparable`), treat a time without a zone as UTC. `zonedKeyJson` adds a zone to
  // the time in a requested key, which must still match a stored key that has no zone.
  const form = view === 'comparable' && time.form === 'local' ? 'zoned' : time.form;
  return comparableTimeJson({ form, nanos: time.nanos }, view as Exclude<JsonForm, 'shown'>);
}

/**
 * Converts a duration in a JSON string without escapes to the JSON that queries see. Any other value stays as it is.
 */
export function queriedDuration(json: string): string {
  const nanos = parseDuration(json.slice(1, -1));
  return nanos === undefined ? json : comparableTimeJson({ form: 'duration', nanos }, 'queried');
}

/**
 * Rewrites a time in a key as UTC text with microseconds, such as `"2024-01-31T10:00:00.000000Z"`, because Debezium
 * writes keys that way. Use it for fields that store times as text with a zone.
 *
 * `manner` says how much to normalize. `strict` rewrites every time, and `loose` keeps a time that is already in
 * RFC 3339. Callers pass undefined when they encode a record's value instead of its key, and the JSON then stays
 * unchanged.
 */
export function zonedKeyJson(json: string, manner: KeyManner | undefined): string {
  if (manner === undefined || (manner === 'loose' && /^"[\d-]+T[\d:]{8}(\.\d+)?(Z|[+-]\d\d:\d\d)"$/.test(json))) {
    return json;
  }
  const time = timeIn(json);
  const text = time && comparableText({ form: isClock(time.form) ? 'zonedClock' : 'zoned', nanos: time.nanos });
  return text?.endsWith('Z') ? `"${text.replace(/000Z$/, 'Z')}"` : json;
}

/**
 * Normalizes a time in a key to the text that Debezium writes for the logical type `name`. An `IsoDate` becomes a date
 * such as `2024-01-31Z`. Other types become a time with a zone.
 */
export function debeziumKeyJson(name: unknown, json: string, manner: KeyManner | undefined): string {
  if (manner === undefined || name !== 'io.debezium.time.IsoDate') return zonedKeyJson(json, manner);
  const time = timeIn(json);
  const text = time && comparableText({ form: 'date', nanos: time.nanos });
  return text?.length === 10 ? `"${text}Z"` : json;
}

/** The texts that Debezium writes for PostgreSQL's `infinity` and `-infinity` with `time.precision.mode=isostring`. */
const endlessTexts: ReadonlyMap<string, string> = new Map([
  ...['+294247-01-10T04:00:25.2Z', '+292278994-08-16Z', '-5877611-06-21Z'].map((text) => [text, 'infinity'] as const),
  ...['-290308-12-21T19:59:27.6Z', '+292269055-12-02Z', '-5877611-06-22Z'].map((text) => [text, '-infinity'] as const),
]);

function timeIn(json: string): Time | undefined {
  if (!json.startsWith('"')) return undefined;
  const text = json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1);
  return parseTime(endlessTexts.get(text) ?? text);
}

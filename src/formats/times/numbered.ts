import type { JsonForm } from '../codec.ts';
import {
  clockTextOf,
  comparableTimeJson,
  dayNanos,
  infinity,
  isClock,
  parseTime,
  remainder,
  secondNanos,
  type TimeForm,
} from './time.ts';

type Ends = readonly [afterAll: bigint, beforeAll: bigint];

const microEnds: Ends = [9_223_372_036_825_200_000n, -9_223_372_036_832_400_000n];
/**
 * The pairs of numbers that Debezium writes for PostgreSQL's `infinity` and `-infinity`. The index is the type's number
 * of fractional digits: 3, 6 or 9 for timestamps, and 0 for dates. Dates have two pairs, because Debezium's arithmetic
 * overflows differently for streamed changes and for its initial load.
 */
const endsByDigits: Readonly<Record<number, readonly Ends[]>> = {
  0: [
    [-2_147_472_692n, -2_147_472_691n],
    [-622_191_234n, -625_821_272n],
  ],
  3: [[9_223_372_036_825_200n, -9_223_372_036_832_400n], microEnds],
  6: [microEnds],
  9: [[2n ** 63n - 1n, -(2n ** 63n)], microEnds],
};
/** The latest time that a JavaScript `Date` can hold. */
const shownNanosMax = 100_000_000n * dayNanos;

const daySeconds = 86_400;
/**
 * The beginning of the year 10000, in seconds since 1970. The fast path for formatting times handles only earlier
 * times.
 */
const usualSecondsMax = 253_402_300_800;
const twoDigits = Array.from({ length: 60 }, (_, number) => String(number).padStart(2, '0'));

type NumberedForm = Exclude<TimeForm, 'duration'>;

/**
 * The ISO 8601 pattern that a time must match when a client writes it in a value. Keys are less strict: they may have
 * any time that `parseTime` accepts.
 */
const isoTexts: Readonly<Record<NumberedForm, RegExp>> = {
  date: /^(\d{4}|[+-]\d{6})-\d\d-\d\d$/,
  local: /^(\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:[0-5]\d(\.\d+)?$/,
  zoned: /^(\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:[0-5]\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/,
  clock: /^-?\d{2,}:\d\d:[0-5]\d(\.\d+)?$/,
  zonedClock: /^\d\d:\d\d:[0-5]\d(\.\d+)?Z$/,
};

/** A logical type that stores a time as a number: of days, milliseconds, microseconds or nanoseconds. */
export class NumberedTime {
  readonly form: NumberedForm;
  readonly digits: number;
  readonly #unit: bigint;
  readonly #perSecond: number;
  readonly #isDebeziums: boolean;
  readonly #ends: readonly Ends[];

  /**
   * `digits` gives the unit, such as 3 for milliseconds. Set `isDebeziums` for Debezium's types, which also allow
   * infinity and times of day beyond 24 hours.
   */
  constructor(form: NumberedForm, digits = 0, isDebeziums = false) {
    this.form = form;
    this.digits = digits;
    this.#unit = form === 'date' ? dayNanos : 10n ** BigInt(9 - digits);
    this.#perSecond = 10 ** digits;
    this.#isDebeziums = isDebeziums;
    this.#ends = isDebeziums && !isClock(form) ? endsByDigits[digits]! : [];
  }

  /** Returns the JSON of a time. Returns undefined if ISO 8601 has no text for it; the caller then shows the number. */
  jsonOf(value: bigint, view: JsonForm): string | undefined {
    const ends = this.#ends.find((each) => each.includes(value));
    const nanos = ends === undefined ? value * this.#unit : value === ends[0] ? infinity : -infinity;
    if (view !== 'shown') return comparableTimeJson({ form: this.form, nanos }, view);
    const text = ends === undefined ? this.#textOf(nanos) : `${nanos < 0n ? '-' : ''}infinity`;
    return text && `"${text}"`;
  }

  /**
   * A fast path that returns the JSON that responses show for a time, without using bigints. Returns undefined for a
   * time of day, a time before 1970, or one that is too large. Call `jsonOf` then.
   */
  usualJsonOf(value: number): string | undefined {
    if (!Number.isSafeInteger(value) || value < 0 || isClock(this.form)) return undefined;
    const perSecond = this.#perSecond;
    const fraction = value % perSecond;
    const seconds = this.form === 'date' ? value * daySeconds : (value - fraction) / perSecond;
    if (seconds >= usualSecondsMax) return undefined;
    const day = dayText(Math.floor(seconds / daySeconds));
    if (this.form === 'date') return `"${day}"`;
    const minutes = Math.floor((seconds % daySeconds) / 60);
    const clock = `${twoDigits[Math.floor(minutes / 60)]}:${twoDigits[minutes % 60]}:${twoDigits[seconds % 60]}`;
    return `"${day}T${clock}.${String(fraction).padStart(this.digits, '0')}${this.form === 'zoned' ? 'Z' : ''}"`;
  }

  /**
   * Converts the text of a time to the number that this logical type stores. Returns undefined if the text is the wrong
   * kind of time, such as a time of day for a date type, or is more precise than the type. The text must be ISO 8601
   * unless `isKey` is set: keys may be written in other common notations.
   */
  parse(text: string, isKey = false): bigint | undefined {
    const form = this.form;
    const time = parseTime(text);
    if (time === undefined || isClock(time.form) !== isClock(form)) return undefined;
    const { nanos } = time;
    if (nanos === infinity || nanos === -infinity) return this.#ends[0]?.[nanos < 0n ? 1 : 0];
    if (!isKey && !isoTexts[form].test(text)) return undefined;
    const isTooLong = isClock(form) && !this.#isDebeziums && (nanos < 0n || nanos > dayNanos);
    return isTooLong || nanos % this.#unit !== 0n ? undefined : nanos / this.#unit;
  }

  #textOf(nanos: bigint): string | undefined {
    const cut = (text: string): string => text.slice(0, text.length - 9 + this.digits);
    const size = nanos < 0n ? -nanos : nanos;
    if (isClock(this.form)) {
      const hasText = this.#isDebeziums || (nanos >= 0n && nanos < dayNanos);
      return hasText ? (nanos < 0n ? '-' : '') + cut(clockTextOf(size)) : undefined;
    }
    if (size > shownNanosMax) return undefined;
    const fraction = remainder(nanos, secondNanos);
    const iso = new Date(Number((nanos - fraction) / 1_000_000n)).toISOString();
    if (this.form === 'date') return iso.slice(0, iso.indexOf('T'));
    return cut(iso.slice(0, -'000Z'.length) + String(fraction).padStart(9, '0')) + (this.form === 'zoned' ? 'Z' : '');
  }
}

/**
 * Formats a number of days since 1970 as a date, faster than `Date` does. It counts years from March, so that a leap
 * day is the last of its year.
 */
function dayText(days: number): string {
  const sinceYearZero = days + 719_468;
  const centuries = Math.floor((4 * sinceYearZero + 3) / 146_097);
  const ofCentury = sinceYearZero - Math.floor((146_097 * centuries) / 4);
  const years = Math.floor((4 * ofCentury + 3) / 1_461);
  const ofYear = ofCentury - Math.floor((1_461 * years) / 4);
  const months = Math.floor((5 * ofYear + 2) / 153);
  const day = ofYear - Math.floor((153 * months + 2) / 5) + 1;
  return `${100 * centuries + years + (months < 10 ? 0 : 1)}-${twoDigits[((months + 2) % 12) + 1]}-${twoDigits[day]}`;
}

/** Avro's time types, keyed by the base type and the logical type (Avro specification 1.12, "Logical Types"). */
export const avroTimes: Readonly<Record<string, NumberedTime>> = {
  'int date': new NumberedTime('date'),
  'int time-millis': new NumberedTime('clock', 3),
  'long time-micros': new NumberedTime('clock', 6),
  'long timestamp-millis': new NumberedTime('zoned', 3),
  'long timestamp-micros': new NumberedTime('zoned', 6),
  'long timestamp-nanos': new NumberedTime('zoned', 9),
  'long local-timestamp-millis': new NumberedTime('local', 3),
  'long local-timestamp-micros': new NumberedTime('local', 6),
  'long local-timestamp-nanos': new NumberedTime('local', 9),
};

/**
 * The time types of Connect and Debezium, keyed by name. Connect's are in UTC. Debezium's have no zone, as in the
 * database.
 */
export const connectTimes: Readonly<Record<string, NumberedTime>> = {
  'org.apache.kafka.connect.data.Date': new NumberedTime('date', 0, true),
  'org.apache.kafka.connect.data.Time': new NumberedTime('clock', 3),
  'org.apache.kafka.connect.data.Timestamp': new NumberedTime('zoned', 3, true),
  'io.debezium.time.Date': new NumberedTime('date', 0, true),
  'io.debezium.time.Time': new NumberedTime('clock', 3, true),
  'io.debezium.time.MicroTime': new NumberedTime('clock', 6, true),
  'io.debezium.time.NanoTime': new NumberedTime('clock', 9, true),
  'io.debezium.time.Timestamp': new NumberedTime('local', 3, true),
  'io.debezium.time.MicroTimestamp': new NumberedTime('local', 6, true),
  'io.debezium.time.NanoTimestamp': new NumberedTime('local', 9, true),
};

/** Whether the logical type of this name is a time that Debezium writes as text. */
export function isTimeText(name: unknown): boolean {
  return (
    typeof name === 'string' && /^io\.debezium\.time\.(Zoned(Time|Timestamp)|Iso(Date|Time|Timestamp))$/.test(name)
  );
}

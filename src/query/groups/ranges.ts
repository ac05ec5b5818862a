import { doubleAt } from '../../formats/documents/constant.ts';
import { invalid, shown } from '../../formats/documents/path.ts';
import { isDateAt, momentAt, nanosOf } from '../../formats/documents/time-value.ts';
import { kindAt, kinds } from '../../formats/documents/value-text.ts';
import { type Document, skipValue } from '../../formats/json/bytes.ts';
import { isSameNumber, partsOf } from '../../formats/numbers.ts';
import { Span, spanUnits, spanYearsMax } from '../../formats/times/span.ts';
import { remainder } from '../../formats/times/time.ts';
import { Zone } from '../../formats/times/zone.ts';
import { valueTextOf, valueTextOfTime } from './value-texts.ts';

/** The range of one group. */
export interface Range {
  /** Returns the start of the range, encoded as in value-texts.ts. */
  readonly text: () => string;
  /**
   * The range has the numbers or times from `start` up to, but not including, `end`. Both are NaN if doubles cannot
   * represent the bounds exactly.
   */
  readonly start: number;
  readonly end: number;
}

/**
 * Divides times or numbers into ranges for a query that groups with `every`. A *point* is a value as a double: a
 * number, or a time in ms since 1970.
 */
export interface Ranges {
  /**
   * The options that define these ranges, such as `{ every: '1d', zone: 'Europe/Madrid' }`. They are kept so that the
   * query's grouping can be written as JSON again.
   */
  readonly members: { readonly every: string | number; readonly zone?: string | undefined };
  readonly areTimes: boolean;
  /**
   * The nominal width of a range, in ms for times. Actual ranges of time may differ from it, because months and local
   * days vary in length.
   */
  readonly width: number;
  /**
   * The resolution of the cache that maps values to their ranges (`RangeIds`). The cache divides the number line into
   * equal slots, and this many slots make up the nominal width of one range.
   */
  readonly slotsPerRange: number;
  /**
   * The step between neighboring values. It is 0.5 for times, because a time between two whole ms is represented as the
   * lower one plus 0.5. It is 0 for numbers, which have no fixed step. Subtracting it from a range's start gives the
   * last time of the previous range.
   */
  readonly grain: number;
  /**
   * Returns the value at `at` as a double, for `around` to find its range: a number as it is, or a time in ms
   * since 1970. Returns NaN if the value cannot be expressed as such a double. Call `textAt` then.
   */
  pointAt(document: Document, at: number): number;
  around(point: number): Range;
  /**
   * The slow path for a value for which `pointAt` returns NaN. Returns the start of its range, encoded as in
   * value-texts.ts, or undefined if it has no range.
   */
  textAt(document: Document, at: number): string | undefined;
}

/**
 * Limits for grouping with `every`.
 * - `clockDays`: the longest length of time, in days, that may be given in seconds, minutes or hours.
 * - `digits`: how many significant digits a numeric width may have.
 * - `widthMin` and `widthMax`: the lowest and highest numeric width.
 * - `places`: a number with more digits before its decimal point is grouped as infinity.
 *
 * docs/QUERIES.md states these limits.
 */
const limits = { clockDays: 31, digits: 15, widthMin: 1e-30, widthMax: 1e30, places: 400 } as const;

/** Returns the ranges that the JSON of `every` and `zone` describes. Throws `parameter_invalid`. */
export function rangesOf(everyJson: string | undefined, zoneJson: string | undefined): Ranges {
  const every: unknown = JSON.parse(everyJson ?? 'null');
  if (typeof every === 'number') {
    if (zoneJson !== undefined) throw invalid('"zone" goes only with a length of time, such as "every":"1d".');
    return new NumberRanges(everyJson!);
  }
  const span = typeof every === 'string' ? Span.parse(every) : undefined;
  if (span === undefined || span.ms === 0) {
    throw invalid(
      `"every" must be a width such as 10, or a length of time such as "15m": a whole count from 1 on with one of the units ${spanUnits}, up to ${spanYearsMax} years.`,
    );
  }
  if (span.isOfClock && span.ms > limits.clockDays * 86_400_000) {
    throw invalid(`In seconds, minutes or hours, "every" may be up to ${limits.clockDays} days. Use d, w, mo or y.`);
  }
  const name: unknown = JSON.parse(zoneJson ?? '"UTC"');
  const zone = typeof name === 'string' ? Zone.named(name) : undefined;
  if (zone === undefined) {
    throw invalid(
      `There is no time zone ${shown(typeof name === 'string' ? name : zoneJson!)}. Write a name of the IANA database, such as "Europe/Madrid" or "UTC".`,
    );
  }
  return new TimeRanges({ every: every as string, zone: zoneJson && (name as string) }, span, zone);
}

class TimeRanges implements Ranges {
  readonly members: Ranges['members'];
  readonly areTimes = true;
  readonly width: number;
  readonly slotsPerRange: number;
  readonly grain = 0.5;
  readonly #span: Span;
  readonly #zone: Zone;

  constructor(members: Ranges['members'], span: Span, zone: Zone) {
    this.members = members;
    this.width = span.ms;
    // The look-up table in `RangeIds` is fastest if ranges begin at the boundaries of its slots. 48 slots divide a day
    // into half hours, so days still begin at a boundary after a change to daylight saving time. Ranges of up to an
    // hour need fewer slots.
    this.slotsPerRange = span.ms > 3_600_000 ? 48 : 4;
    this.#span = span;
    this.#zone = zone;
  }

  /**
   * Returns the time at byte offset `at` in ms since 1970, or NaN if the value is not a time. It also returns NaN, on
   * purpose, for a date without a time of day. The caller then groups the date on a slower path that ignores the
   * query's time zone, which could otherwise move the date to another day.
   */
  pointAt(document: Document, at: number): number {
    const moment = momentAt(document, at);
    return Number.isNaN(moment) || isDateAt(document, at) ? Number.NaN : moment;
  }

  around(moment: number, zone = this.#zone): Range {
    if (!Number.isFinite(moment)) {
      return { text: () => valueTextOfTime(nanosOf(moment)), start: Number.NaN, end: Number.NaN };
    }
    const [start, end] = this.#span.rangeAt(Math.floor(moment), zone);
    return { text: () => valueTextOfTime(nanosOf(start)), start, end };
  }

  textAt(document: Document, at: number): string | undefined {
    const moment = momentAt(document, at);
    return Number.isNaN(moment) ? undefined : this.around(moment, Zone.utc).text();
  }
}

/** Divides numbers into ranges with exact decimal arithmetic. The width of a range is `#units / 10 ** #scale`. */
class NumberRanges implements Ranges {
  readonly members: Ranges['members'];
  readonly areTimes = false;
  readonly width: number;
  readonly slotsPerRange = 48;
  readonly grain = 0;
  readonly #units: bigint;
  readonly #scale: number;

  constructor(json: string) {
    const { digits, exponent } = partsOf(json);
    this.width = Number(json);
    if (digits.length > limits.digits || !(this.width >= limits.widthMin && this.width <= limits.widthMax)) {
      throw invalid(
        `A width in "every" must be from ${limits.widthMin} to ${limits.widthMax}, with up to ${limits.digits} digits.`,
      );
    }
    this.members = { every: this.width };
    this.#units = BigInt(digits);
    this.#scale = digits.length - exponent;
  }

  pointAt(document: Document, at: number): number {
    return kindAt(document, at) === kinds.number ? doubleAt(document, at) : Number.NaN;
  }

  around(number: number): Range {
    const units = this.#startOf(String(number));
    const start = `${units}e${-this.#scale}`;
    const end = `${units + this.#units}e${-this.#scale}`;
    const areDoubles = [start, end].every((text) => isSameNumber(text, String(Number(text))));
    const text = (): string => valueTextOf(start);
    return areDoubles ? { text, start: Number(start), end: Number(end) } : { text, start: Number.NaN, end: Number.NaN };
  }

  textAt(document: Document, at: number): string | undefined {
    if (kindAt(document, at) !== kinds.number) return undefined;
    const text = document.bytes.toString('latin1', at, skipValue(document.bytes, at, document.end));
    const { isNegative, exponent } = partsOf(text);
    if (exponent > limits.places) return valueTextOf(isNegative ? '-1e99999' : '1e99999');
    return valueTextOf(`${this.#startOf(text)}e${-this.#scale}`);
  }

  /**
   * Returns the start of the range that contains the number. The result is multiplied by `10 ** #scale` to make it an
   * integer.
   */
  #startOf(text: string): bigint {
    const { isNegative, digits, exponent } = partsOf(text);
    const length = Math.max(0, exponent + this.#scale);
    const size = BigInt(digits.slice(0, length).padEnd(length, '0'));
    const units = isNegative ? -size - BigInt(digits.length > length) : size;
    return units - remainder(units, this.#units);
  }
}

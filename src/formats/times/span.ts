import type { Zone } from './zone.ts';

const dayMs = 86_400_000;
/** The length of each unit in ms. Months and years have their average lengths. */
const unitsMs = { s: 1_000, m: 60_000, h: 3_600_000, d: dayMs, w: 7 * dayMs, mo: 2_629_746_000, y: 31_556_952_000 };
/** Weeks start on Monday. The first Monday since the epoch was 5 January 1970. */
const firstMondayMs = 4 * dayMs;

export const spanUnits = 's, m, h, d, w, mo or y';
export const spanYearsMax = 1_000;

/** A length of time such as `15m` or `3mo`. All times are in ms since 1970. */
export class Span {
  /** The length, which is an average for months and years. */
  readonly ms: number;
  /** Whether the unit is shorter than a day. */
  readonly isOfClock: boolean;
  /** The span's length in months. It is 0 unless the unit is a month or a year. */
  readonly #months: number;
  readonly #originMs: number;

  /**
   * Parses a text such as `15m`. Returns undefined unless it is a whole number with a unit, and the span is at most
   * `spanYearsMax` years long.
   */
  static parse(text: string): Span | undefined {
    const [, count, unit] = /^(\d{1,11})(s|m|h|d|w|mo|y)$/.exec(text) ?? [];
    const span = unit === undefined ? undefined : new Span(Number(count), unit as keyof typeof unitsMs);
    return span !== undefined && span.ms <= spanYearsMax * unitsMs.y ? span : undefined;
  }

  private constructor(count: number, unit: keyof typeof unitsMs) {
    this.ms = count * unitsMs[unit];
    this.isOfClock = unitsMs[unit] < dayMs;
    this.#months = unit === 'y' ? 12 * count : unit === 'mo' ? count : 0;
    this.#originMs = unit === 'w' ? firstMondayMs : 0;
  }

  /**
   * Adds or subtracts the span in UTC. If the resulting month is too short for the day, the result is that month's last
   * day.
   */
  from(ms: number, sign: 1 | -1): number {
    if (this.#months === 0) return ms + sign * this.ms;
    const month = monthOf(ms);
    const [startMs, endMs] = [0, 1].map((more) => monthStartMs(month + sign * this.#months + more)) as [number, number];
    const withinMs = ms - monthStartMs(month);
    return Math.min(startMs + withinMs, endMs - dayMs + (withinMs % dayMs));
  }

  /**
   * Divides a zone's local time into ranges of this length, and returns the range that contains the moment `ms`. Ranges
   * have no gaps and never overlap.
   */
  rangeAt(ms: number, zone: Zone): [startMs: number, endMs: number] {
    if (this.isOfClock) return [this.#clockStart(ms, zone), this.#clockEnd(ms, zone)];
    // Start with the range of the local date at `ms`, and step back if that range begins after `ms`. For example, if
    // the clocks go back from 00:01 to 23:01, midnight comes twice, and the new day counts from the second one. The
    // minute after the first midnight then belongs to the old day.
    for (let number = this.#numberOf(ms + zone.offsetAt(ms)); ; number -= 1) {
      const startMs = zone.momentOf(this.#localStartOf(number));
      if (startMs <= ms) return [startMs, zone.momentOf(this.#localStartOf(number + 1))];
    }
  }

  #numberOf(localMs: number): number {
    return Math.floor(this.#months === 0 ? (localMs - this.#originMs) / this.ms : monthOf(localMs) / this.#months);
  }

  #localStartOf(number: number): number {
    return this.#months === 0 ? this.#originMs + number * this.ms : monthStartMs(number * this.#months);
  }

  #clockStart(ms: number, zone: Zone): number {
    const offset = zone.offsetAt(ms);
    const startMs = this.#localStartOf(this.#numberOf(ms + offset)) - offset;
    const changeMs = zone.changesIn(startMs, ms).at(-1);
    if (changeMs === undefined) return startMs;
    return this.#beginsRange(changeMs, zone) ? changeMs : this.#clockStart(changeMs - 1, zone);
  }

  #clockEnd(ms: number, zone: Zone): number {
    const offset = zone.offsetAt(ms);
    const endMs = this.#localStartOf(this.#numberOf(ms + offset) + 1) - offset;
    const [changeMs] = zone.changesIn(ms, endMs);
    if (changeMs === undefined) return endMs;
    return this.#beginsRange(changeMs, zone) ? changeMs : this.#clockEnd(changeMs, zone);
  }

  /**
   * Whether a clock change, such as for daylight saving, starts a new range. It does if the clocks jump to the start of
   * a range, or into a different range.
   */
  #beginsRange(changeMs: number, zone: Zone): boolean {
    const localMs = changeMs + zone.offsetAt(changeMs);
    const before = this.#numberOf(changeMs - 1 + zone.offsetAt(changeMs - 1));
    return localMs % this.ms === 0 || this.#numberOf(localMs) !== before;
  }
}

/** Counts the months since January of the year 0. */
function monthOf(ms: number): number {
  const date = new Date(Math.floor(ms));
  return 12 * date.getUTCFullYear() + date.getUTCMonth();
}

function monthStartMs(month: number): number {
  return Date.UTC(1970, month - 12 * 1970);
}

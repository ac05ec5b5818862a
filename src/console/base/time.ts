// Shows and parses times in the page's zone. A shown time has its UTC offset, so it means the same wherever it is
// pasted.

import { isoSpelling } from '../../formats/times/spellings.ts';
import { Zone as ZoneOffsets } from '../../formats/times/zone.ts';
import { relativeTime } from '../../query/short-filter.ts';
import type { Table } from './api.ts';
import { h } from './dom.ts';
import { fieldView } from './value.ts';

/** The range of supported times, in which years have four digits. */
const firstMs = -6.2e13;
const lastMs = 2.534e14;
export const dayMs = 86_400_000;
export const unitMs: Record<string, number> = {
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: dayMs,
  w: 7 * dayMs,
  mo: 30 * dayMs,
  y: 365 * dayMs,
};
const epochDigits: Record<string, number> = { epoch_s: 0, epoch_ms: 3, epoch_us: 6, epoch_ns: 9 };
const timePattern = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d)(?::(\d\d)(?::(\d\d)(\.\d+)?)?)? ?(Z|[-+]\d\d(?::?\d\d)?)?)?$/i;

export class DisplayZone {
  readonly name: string;
  readonly #offsets: ZoneOffsets;

  /** Throws a `RangeError` if the browser knows no such zone. */
  constructor(name: string) {
    const offsets = ZoneOffsets.named(name);
    if (offsets === undefined) throw new RangeError(`No time zone is named ${name}.`);
    this.name = name;
    this.#offsets = offsets;
  }

  /** Returns undefined if the browser knows no such zone. */
  static named(name: string) {
    try {
      return new DisplayZone(name);
    } catch {
      return undefined;
    }
  }

  /** Returns the UTC offset in ms. It is whole minutes, as filters require. */
  offsetMs(ms: number) {
    const offsetMs = this.#offsets.offsetAt(ms);
    return offsetMs - (offsetMs % 60_000);
  }

  /** The time that clocks in the zone show, as if it were UTC. */
  wall(ms: number) {
    return ms + this.offsetMs(ms);
  }

  /**
   * Converts wall time to an instant. A repeated hour gives its first instant, and a skipped time uses the earlier
   * offset.
   */
  instant(wall: number) {
    const before = wall - this.offsetMs(wall - dayMs);
    const after = wall - this.offsetMs(wall + dayMs);
    return this.wall(before) !== wall && this.wall(after) === wall ? after : before;
  }

  /**
   * Returns the date, the time and the offset.
   * @param fraction of the second, with its point
   */
  parts(ms: number, fraction = '') {
    if (!(ms > firstMs && ms < lastMs)) return [String(ms), '', ''];
    const offset = this.offsetMs(ms);
    const wall = new Date(ms + offset).toISOString();
    const suffix =
      offset === 0 ? 'Z' : (offset < 0 ? '-' : '+') + new Date(Math.abs(offset)).toISOString().slice(11, 16);
    return [wall.slice(0, 10), wall.slice(11, 19) + fraction, suffix];
  }

  /** Formats a time like 2026-12-24 13:01:42+01:00. */
  text(ms: number, fraction?: string) {
    const [date, time, offset] = this.parts(ms, fraction);
    return `${date} ${time}${offset}`.trim();
  }

  /** Parses a time, in this zone unless it has an offset. Returns undefined for other text. */
  read(text: string) {
    const [, date, hour = '00', minute = '00', second = '00', fraction = '', offset] = timePattern.exec(text) ?? [];
    const wall = Date.parse(`${date}T${hour}:${minute}:${second}Z`);
    // The browser would take February 30 for a day of March.
    if (Number.isNaN(wall) || (hour !== '24' && !new Date(wall).toISOString().startsWith(`${date}`))) return undefined;
    return { ms: offset === undefined ? this.instant(wall) : wall - offsetOf(offset), fraction };
  }

  /** Parses an absolute time or one such as now-1h. Returns NaN for other text. */
  moment(text: string, nowMs = Date.now()) {
    const [isRelative, amount = '0', unit = 's'] = relativeTime.exec(text) ?? [];
    const time = this.read(text);
    return isRelative ? shifted(nowMs, Number(amount), unit) : Number(time?.ms) + 1000 * Number(time?.fraction);
  }
}

export const utc = new DisplayZone('UTC');

/** @param text such as +01:00 */
function offsetOf(text: string) {
  const [, sign, hours = 0, minutes = 0] = /^([-+])(\d\d):?(\d\d)?/.exec(text) ?? [];
  return (sign === '-' ? -60_000 : 60_000) * (Number(hours) * 60 + Number(minutes));
}

/** Adds time. Months and years follow the calendar, and stop at the last day of a shorter month. */
export function shifted(ms: number, amount: number, unit: string) {
  if (unit !== 'mo' && unit !== 'y') return ms + amount * Number(unitMs[unit]);
  const date = new Date(ms);
  const day = date.getUTCDate();
  date.setUTCMonth(date.getUTCMonth() + amount * (unit === 'y' ? 12 : 1));
  return date.getUTCDate() === day ? date.getTime() : date.setUTCDate(0);
}

/** Whether queries compare the field as a time. */
export function isTimeField(table: Table | undefined, field: string) {
  // The node detects `timeFields` from a sample, which may miss a field. So check the declared `types` too.
  const isTyped = /^(date|time|epoch)/.test(table?.types?.[field] ?? '');
  return (
    isTyped || Boolean(table?.timeFields?.includes(field)) || (field === '$record.time' && table?.rows === 'records')
  );
}

/** Whether a date typed without a time means midnight in the page's zone. False for a date-only field. */
export function hasZonedDates(table: Table | undefined, field: string) {
  return isTimeField(table, field) && table?.types?.[field] !== 'date' && !table?.dateFields?.includes(field);
}

/**
 * Parses a JSON value as a time, without rounding. Returns undefined if it is not a time.
 * @param type of its field
 */
export function timeOf(json: string, type = '') {
  const text = json.replace(/^"|"$/g, '');
  const digits = epochDigits[type];
  const [, whole, decimals = ''] = /^(-?\d{1,20})(?:\.(\d{1,9})\d*)?$/.exec(text) ?? [];
  if (digits === undefined || whole === undefined) {
    return utc.read((/^(date|time)/.test(type) && isoSpelling(text.replaceAll('\\/', '/'))) || text);
  }
  const length = digits + decimals.length;
  const units = BigInt(whole + decimals);
  const second = 10n ** BigInt(length);
  const rest = ((units % second) + second) % second;
  const ms = Number((units - rest) / second) * 1000;
  const fraction = length === 0 ? '' : `.${String(rest).padStart(length, '0')}`;
  return ms > firstMs && ms < lastMs ? { ms, fraction } : undefined;
}

export interface Context {
  table: Table | undefined;
  zone: DisplayZone;
}

export function isDate(json: string) {
  return /^"\d{4}-\d\d-\d\d"$/.test(json);
}

/** The time in a cell. Returns undefined for other values, and for dates, which have no zone. */
export function cellTime(json: string | undefined, field: string, table: Context['table']) {
  const isShown = json !== undefined && isTimeField(table, field) && !isDate(json);
  return isShown ? timeOf(json, table?.types?.[field]) : undefined;
}

/** Returns a cell's content, with a time in the page's zone. */
export function cellView(json: string | undefined, field: string, { table, zone }: Context) {
  const found = cellTime(json, field, table);
  if (found === undefined) return fieldView(json);
  const [date, time, offset] = zone.parts(found.ms, found.fraction);
  return h('time', `${date} `, h('span.clock', time, h('span.muted', offset)));
}

/** Shows only the time of day if `ms` is today, and otherwise only the date. */
export function shortTime(ms: number, zone: DisplayZone) {
  const [date, time] = zone.parts(ms);
  return h('time', { title: zone.text(ms) }, zone.parts(Date.now())[0] === date ? time : date);
}

export function isoText(ms: number) {
  return new Date(Math.max(firstMs, Math.min(lastMs, ms))).toISOString().replace('.000', '');
}

// Shows and parses times in the page's zone. A shown time has its UTC offset, so it means the same wherever it is pasted.
import { h } from './dom.ts';
import { fieldView } from './value.ts';
import { relativeTime } from '../rows/filter/where.ts';

/** The range of supported times, in which years have four digits. */
const firstMs = -6.2e13;
const lastMs = 2.534e14;
export const dayMs = 86_400_000;
/** @type {Record<string, number>} */
export const unitMs = { s: 1e3, m: 6e4, h: 36e5, d: dayMs, w: 7 * dayMs, mo: 30 * dayMs, y: 365 * dayMs };
/** @type {Record<string, number>} */
const epochDigits = { epoch_s: 0, epoch_ms: 3, epoch_us: 6, epoch_ns: 9 };
const timePattern = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d)(?::(\d\d)(?::(\d\d)(\.\d+)?)?)? ?(Z|[-+]\d\d(?::?\d\d)?)?)?$/i;

export class Zone {
  /** Throws a `RangeError` if the browser knows no such zone. @param {string} name */
  constructor(name) {
    this.name = name;
    this.format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  }

  /** Returns undefined if the browser knows no such zone. @param {string} name */
  static named(name) {
    try {
      return new Zone(name);
    } catch {
      return undefined;
    }
  }

  /** Returns the UTC offset in ms. It is whole minutes, as filters require. @param {number} ms */
  offsetMs(ms) {
    return this.name === 'UTC' ? 0 : offsetOf(this.format.format(ms).split('GMT')[1]);
  }

  /** The time that clocks in the zone show, as if it were UTC. @param {number} ms */
  wall(ms) {
    return ms + this.offsetMs(ms);
  }

  /** Converts wall time to an instant. A repeated hour gives its first instant, and a skipped time uses the earlier offset. @param {number} wall */
  instant(wall) {
    const [before, after] = [wall - this.offsetMs(wall - dayMs), wall - this.offsetMs(wall + dayMs)];
    return this.wall(before) !== wall && this.wall(after) === wall ? after : before;
  }

  /** Returns the date, the time and the offset. @param {number} ms @param {string} [fraction] of the second, with its point */
  parts(ms, fraction = '') {
    if (!(ms > firstMs && ms < lastMs)) return [String(ms), '', ''];
    const offset = this.offsetMs(ms);
    const wall = new Date(ms + offset).toISOString();
    const suffix =
      offset === 0 ? 'Z' : (offset < 0 ? '-' : '+') + new Date(Math.abs(offset)).toISOString().slice(11, 16);
    return [wall.slice(0, 10), wall.slice(11, 19) + fraction, suffix];
  }

  /** Formats a time like 2026-12-24 13:01:42+01:00. @param {number} ms @param {string} [fraction] */
  text(ms, fraction) {
    const [date, time, offset] = this.parts(ms, fraction);
    return `${date} ${time}${offset}`.trim();
  }

  /** Parses a time, in this zone unless it has an offset. Returns undefined for other text. @param {string} text */
  read(text) {
    const [, date, hour = '00', minute = '00', second = '00', fraction = '', offset] = timePattern.exec(text) ?? [];
    const wall = Date.parse(`${date}T${hour}:${minute}:${second}Z`);
    // The browser would take February 30 for a day of March.
    if (Number.isNaN(wall) || (hour !== '24' && !new Date(wall).toISOString().startsWith(`${date}`))) return undefined;
    return { ms: offset === undefined ? this.instant(wall) : wall - offsetOf(offset), fraction };
  }

  /** Parses an absolute time or one such as now-1h. Returns NaN for other text. @param {string} text */
  moment(text, nowMs = Date.now()) {
    const [isRelative, amount = '0', unit = 's'] = relativeTime.exec(text) ?? [];
    const time = this.read(text);
    return isRelative ? shifted(nowMs, Number(amount), unit) : Number(time?.ms) + 1000 * Number(time?.fraction);
  }
}

export const utc = new Zone('UTC');

/** @param {string} [text] such as +01:00 */
function offsetOf(text = '') {
  const [, sign, hours = 0, minutes = 0] = /^([-+])(\d\d):?(\d\d)?/.exec(text) ?? [];
  return (sign === '-' ? -6e4 : 6e4) * (Number(hours) * 60 + Number(minutes));
}

/**
 * Adds time. Months and years follow the calendar, and stop at the last day of a shorter month.
 * @param {number} ms @param {number} amount @param {string} unit
 */
export function shifted(ms, amount, unit) {
  if (unit !== 'mo' && unit !== 'y') return ms + amount * Number(unitMs[unit]);
  const date = new Date(ms);
  const day = date.getUTCDate();
  date.setUTCMonth(date.getUTCMonth() + amount * (unit === 'y' ? 12 : 1));
  return date.getUTCDate() === day ? date.getTime() : date.setUTCDate(0);
}

/** Whether queries compare the field as a time. @param {import('./api.ts').Table | undefined} table @param {string} field */
export function isTimeField(table, field) {
  // The node detects `timeFields` from a sample, which may miss a field. So check the declared `types` too.
  const isTyped = /^(time|epoch)/.test(table?.types?.[field] ?? '');
  return (
    isTyped || Boolean(table?.timeFields?.includes(field)) || (field === '$record.time' && table?.rows === 'records')
  );
}

/**
 * Whether a date typed without a time means midnight in the page's zone. False for a date-only field.
 * @param {import('./api.ts').Table | undefined} table @param {string} field
 */
export function hasZonedDates(table, field) {
  return isTimeField(table, field) && !table?.dateFields?.includes(field);
}

/** Parses a JSON value as a time, without rounding. Returns undefined if it is not a time. @param {string} json @param {string} [type] of its field */
export function timeOf(json, type = '') {
  const text = json.replace(/^"|"$/g, '');
  const digits = epochDigits[type];
  const [, whole, decimals = ''] = /^(-?\d{1,20})(?:\.(\d{1,9}))?$/.exec(text) ?? [];
  if (digits === undefined || whole === undefined) return utc.read(text);
  const length = digits + decimals.length;
  const [units, second] = [BigInt(whole + decimals), 10n ** BigInt(length)];
  const rest = ((units % second) + second) % second;
  const ms = Number((units - rest) / second) * 1000;
  const fraction = length === 0 ? '' : `.${String(rest).padStart(length, '0')}`;
  return ms > firstMs && ms < lastMs ? { ms, fraction } : undefined;
}

/** @typedef {{ table: import('./api.ts').Table | undefined, zone: Zone }} Context */

/** @param {string} json */
export function isDate(json) {
  return /^"\d{4}-\d\d-\d\d"$/.test(json);
}

/** The time in a cell. Returns undefined for other values, and for dates, which have no zone. @param {string | undefined} json @param {string} field @param {Context['table']} table */
export function cellTime(json, field, table) {
  const isShown = json !== undefined && isTimeField(table, field) && !isDate(json);
  return isShown ? timeOf(json, table?.types?.[field]) : undefined;
}

/** Returns a cell's content, with a time in the page's zone. @param {string | undefined} json @param {string} field @param {Context} context */
export function cellView(json, field, { table, zone }) {
  const found = cellTime(json, field, table);
  if (found === undefined) return fieldView(json);
  const [date, time, offset] = zone.parts(found.ms, found.fraction);
  return h('time', `${date} `, h('span.clock', time, h('span.muted', offset)));
}

/** Shows only the time of day if `ms` is today, and otherwise only the date. @param {number} ms @param {Zone} zone */
export function shortTime(ms, zone) {
  const [date, time] = zone.parts(ms);
  return h('time', { title: zone.text(ms) }, zone.parts(Date.now())[0] === date ? time : date);
}

/** @param {number} ms */
export function isoText(ms) {
  return new Date(Math.max(firstMs, Math.min(lastMs, ms))).toISOString().replace('.000', '');
}

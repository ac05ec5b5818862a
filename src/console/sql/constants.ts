// Translates the constants of a filter to SQL, for "Open in SQL".

import { durationText, parseDuration } from '../../formats/times/duration.ts';
import { type Context, timeOf, utc } from '../base/time.ts';
import { numberPattern } from '../rows/column-types.ts';
import { hasZone, sqlText } from './requests.ts';

/** SQL cannot express a part of the query. The message says why. */
export class NotInSql extends Error {}

export const unitNames: Record<string, string> = {
  s: 'second',
  m: 'minute',
  h: 'hour',
  d: 'day',
  w: 'week',
  mo: 'month',
  y: 'year',
};

export function literal(text: string) {
  if (/[\0\p{Surrogate}]/u.test(text)) throw new NotInSql('a text of SQL cannot have all of its characters');
  return sqlText(text);
}

/**
 * Translates a constant for a field that holds numbers, times or durations. `type` is the field's type in SQL. Returns
 * undefined if the constant does not fit the field. Times are cut to microseconds if their column's are.
 */
export function typedConstant(json: string, type: string, field: string, isBound: boolean, context: Context) {
  const setting = context.table?.types?.[field];
  const text = json.startsWith('"') ? String(JSON.parse(json)) : undefined;
  if (/^(date|timestamp)/.test(type)) return timeConstant(json, type, setting, isBound, context);
  if (!/^(time|interval)/.test(type)) {
    // With a type in the setting, a filter also reads a plus sign and leading zeros.
    const number = setting === undefined ? (text ?? json) : (text ?? json).replace(/^(?:\+|(-))?0*(?=\d)/, '$1');
    return numberPattern.test(number) ? number : undefined;
  }
  const nanos = parseDuration((setting === 'duration' ? text : text?.replace(/^-?\d+:\d\d$/, '$&:00')) ?? '');
  if (nanos === undefined) return unread(json);
  const interval = `interval '${durationText(nanos - (((nanos % 1_000n) + 1_000n) % 1_000n))}'`;
  if (type === 'interval') return interval;
  if (!/^([01]?\d|2[0-3]):/.test(text!)) throw new NotInSql(`${json} is no time of day`);
  return `time '${text!.replace(/(\.\d{6})\d+/, '$1')}'`;
}

/** Translates a point in time. A time without a zone counts as UTC. */
function timeConstant(json: string, type: string, setting: string | undefined, isBound: boolean, { zone }: Context) {
  const isZoned = hasZone({ name: '', type });
  const [, sign, amount, unit = ''] = /^\{"\$now":"([-+]?)(\d+)(\w+)"\}$/.exec(json) ?? [];
  if (amount !== undefined) {
    // Add days and longer units in UTC, as a filter does.
    const isInUtc = !isZoned || /^(d|w|mo|y)$/.test(unit);
    const shift = Number(amount) === 0 ? '' : ` ${sign || '+'} interval '${amount} ${unitNames[unit]}'`;
    const now = `now()${isInUtc ? " at time zone 'UTC'" : ''}${shift}`;
    return isInUtc && isZoned ? `(${now}) at time zone 'UTC'` : now;
  }
  if (/^"-?infinity"$/i.test(json)) return literal(json.slice(1, -1));
  // A year or a month stands for its first moment. A year does so only as a bound.
  const isPartial = /^"\d{4}-\d\d"$/.test(json) || (isBound && /^"\d{4}"$/.test(json));
  const time = timeOf(isPartial ? `${json.slice(1, -1)}-01-01`.slice(0, 10) : json, setting);
  if (time === undefined) {
    return setting?.startsWith('epoch') && numberPattern.test(json) ? unread(`"${json}"`) : unread(json);
  }
  // No column rounds the end of the year 9999 into the next year, as PostgreSQL would round the constant.
  const isLast = time.ms >= Date.UTC(9999, 11, 31, 23, 59, 59) && time.fraction.startsWith('.999999');
  const fraction = setting?.startsWith('timestamp') && !isLast ? time.fraction : time.fraction.slice(0, 7);
  return isZoned ? `'${zone.text(time.ms, fraction)}'` : `timestamp '${utc.text(time.ms, fraction).slice(0, -1)}'`;
}

/**
 * Returns undefined for a constant that is no time. Throws if a filter may read it as one although this file cannot.
 */
function unread(json: string): undefined {
  if (/^("[-+]?\d|\{)/.test(json)) throw new NotInSql(`SQL cannot read ${json} alike`);
  return undefined;
}

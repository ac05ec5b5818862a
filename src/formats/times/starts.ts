import { durationStart } from './time.ts';

// `$prefix` matches a time by the text that reads show, which may be in any zone. Indexes have the time's
// `comparableText`, which is in UTC. This file says where in an index the matches can lie.

/**
 * The comparable texts of infinite times, of years beyond 0 to 9999, and of negative or very long times of day begin
 * so.
 */
const outliers = ['-0', ':0', ':1'];
const digits = [...'0123456789'];
const hours = digits.flatMap((tens) => digits.map((ones) => `${tens}${ones}:`));
/** Matches the start of a date. A month or a day is captured only if it is complete. */
const dateStart = /^(?:(\d{1,4})$|(\d{4})-(?:(\d\d|\d(?=-))(?:-(\d\d|\d(?=\D)))?)?)/;

/**
 * Returns beginnings of comparable texts. Each time that may be shown with the prefix has one of them. The list is
 * empty if no time begins with the prefix.
 */
export function timeStartsFor(prefix: string): string[] {
  const starts = datesAndClocksFor(prefix);
  return /^-?(\d{1,12}(\.\d{0,9})?s?)?$/.test(prefix) ? [...starts, durationStart] : starts;
}

function datesAndClocksFor(prefix: string): string[] {
  if (/^(?:[-+]?$|[-+]\d{1,10}(?:[-:]|$))/.test(prefix)) return [...outliers, ...digits];
  if ('infinity'.startsWith(prefix.replace(/^[-+]/, '').toLowerCase())) return outliers;
  if (!/^\d{1,10}(?:[-:]|$)/.test(prefix)) return [];
  // A zone may move a time of day to any other hour.
  const ofClocks = /^0*\d{1,2}(?::|$)/.test(prefix) ? hours : [];
  return [...new Set([...outliers, ...ofClocks, ...daysAround(prefix)])];
}

/**
 * Returns the years, the month or the day that the prefix names, with the day before and the day after. For `2026-03`,
 * these are `2026-02-28`, `2026-03` and `2026-04-01`.
 */
function daysAround(prefix: string): string[] {
  const [, yearStart, years = yearStart, month, day] = dateStart.exec(prefix) ?? [];
  if (years === undefined) return [];
  const firstMonth = Number(month ?? 1);
  const firstDay = Number(day ?? 1);
  const before = dayText(Number(years.padEnd(4, '0')), firstMonth, firstDay - 1);
  const lastYear = Number(years.padEnd(4, '9'));
  const after =
    day === undefined ? dayText(lastYear, Number(month ?? 12) + 1, 1) : dayText(lastYear, firstMonth, firstDay + 1);
  const period = [years, month?.padStart(2, '0'), day?.padStart(2, '0')].filter(Boolean).join('-');
  // The year 1 BC is the year 0000 in a comparable text.
  return [before, period, after, '0000'];
}

/** Formats a date as ISO 8601. A month or a day beyond its range rolls over. */
function dayText(year: number, month: number, day: number): string {
  const date = new Date(0);
  date.setUTCFullYear(year, month - 1, day);
  return date.toISOString().slice(0, 10);
}

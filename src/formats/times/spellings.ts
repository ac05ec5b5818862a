// Rewrites the usual spellings of times other than ISO 8601. A spelling whose meaning depends on the country, such as
// `03/01/2026` or the zone `CST`, is left alone.

const months = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];

const year = String.raw`(?<year>\d{4})`;
const monthName = `(?<month>${months.join('|')})`;
const day = String.raw`(?<day>\d\d?)`;
const weekday = '(?:(?:mon|tue|wed|thu|fri|sat|sun),? )?';
const clock = String.raw`(?<clock>\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?)(?:\s?(?<half>[ap]m))?`;
const zone = String.raw`(?: ?(?:(?:GMT|UTC)?(?<offset>[+-]\d\d:?\d\d)|(?<utc>Z|GMT|UTC)))?`;
/** Matches the zone's name after its offset, as Java, JavaScript and Go write it. Go may add a monotonic time. */
const zoneName = String.raw`(?:(?<=Z|[+-]\d\d:?\d\d)(?:\[[\w/+:-]+\]| \([^()]+\)| (?!BC$)[a-z\d+-]+(?: m=[+-][\d.]+)?))?`;

const spellings = [
  // 2026/03/01 10:00:00, 2026-03-01T10:00Z[Europe/London] and 2026-03-01 10:00:00 +0000 UTC
  String.raw`${year}(?<sign>[-/])(?<month>\d\d?)\k<sign>${day}(?:[T ]${clock}${zone}${zoneName})?`,
  // 20260301T100000Z
  String.raw`${year}(?<month>\d\d)(?<day>\d\d)T(?<clock>\d{6}(?:[.,]\d+)?)${zone}`,
  // 01/Mar/2026:10:00:00 +0000 of web servers, and Sun, 01 Mar 2026 10:00:00 GMT of HTTP and mail
  `${weekday}${day}[-/ ]${monthName}[-/ ]${year}(?:[: ]${clock}${zone}${zoneName})?`,
  // Sun Mar 01 2026 10:00:00 GMT+0000 of JavaScript
  `${weekday}${monthName} ${day},? ${year}(?:,? ${clock}${zone}${zoneName})?`,
  // Sun Mar  1 10:00:00 UTC 2026 of C, Java's Date and the command date
  `${weekday}${monthName}  ?${day} ${clock}${zone} ${year}`,
].map((pattern) => new RegExp(`^${pattern}$`, 'i'));
/** Each spelling matches this. It spares most other texts the long patterns, which are slow to compile. */
const hasYear = /^\d{4}[-/]|^\d{8}T|[-/ ]\d{4}(?!\d)/i;

/**
 * Returns the time in ISO 8601, cut to nanoseconds, or undefined if the text has none of these spellings. The caller
 * must still check that the day and the hour exist.
 */
export function isoSpelling(text: string): string | undefined {
  if (text.length > 100 || !hasYear.test(text)) return undefined;
  for (const pattern of spellings) {
    const { year, month = '', day = '', clock, half, offset = '', utc } = pattern.exec(text)?.groups ?? {};
    if (year === undefined) continue;
    const number = String(months.indexOf(month.toLowerCase()) + 1 || month);
    const date = `${year}-${number.padStart(2, '0')}-${day.padStart(2, '0')}`;
    if (clock === undefined) return date;
    const time = clock
      .replace(/^(\d\d)(\d\d)/, '$1:$2:')
      .replace(/^\d:/, '0$&')
      .replace(',', '.');
    const hour = Number(time.slice(0, 2));
    if (half !== undefined && (hour < 1 || hour > 12)) return undefined;
    const hours = half === undefined ? hour : (hour % 12) + (/p/i.test(half) ? 12 : 0);
    return `${date}T${String(hours).padStart(2, '0')}${time.slice(2, 18)}${utc === undefined ? offset : 'Z'}`;
  }
  return undefined;
}

/**
 * Whether the text is a time whose meaning depends on the country: by the order of day and month, as in `03/01/2026`,
 * or by a zone's short name, as in `Sun Mar 01 10:00:00 CST 2026`.
 */
export function dependsOnCountry(text: string): boolean {
  return /^[0-3]?\d([-/.])[0-3]?\d\1(19|20)\d\d(,? \d|$)|^[\w,/ -]{8,20} \d\d?:\d\d(:[\d.]+)? [A-Z]{2,4}T( \d{4})?$/.test(
    text,
  );
}

/** The advice for the times of `dependsOnCountry`. */
export const countryAdvice =
  'No type reads it, because its meaning depends on the country. Use to_timestamp with a pattern';

import { invalid, type Path } from '../formats/documents/path.ts';
import { momentAt } from '../formats/documents/time-value.ts';
import type { FieldType } from '../formats/documents/types/field-type.ts';
import { kinds, timeMarkAt } from '../formats/documents/value-text.ts';
import { membersOf } from '../formats/json/text.ts';
import { tags } from '../formats/sort-text.ts';
import { Span, spanUnits, spanYearsMax } from '../formats/times/span.ts';
import { type Test, type TextRange, timesBeyond } from './expr.ts';

const dayMs = 86_400_000;
export const relativeExample = '{"$gte":{"$now":"-1h"}}';

/** Whether a constant of a filter is relative, such as `{"$now":"-1h"}`. */
export function isRelative(json: string): boolean {
  return json.startsWith('{') && membersOf(json).some(([name]) => name === '$now');
}

/** Returns the time in ms that a constant such as `{"$now":"-1h"}` means at `nowMs`. Throws `parameter_invalid`. */
export function relativeMs(json: string, nowMs: number): number {
  const members = membersOf(json);
  const text: unknown = members.length === 1 ? JSON.parse(members[0]![1]) : undefined;
  const span = typeof text === 'string' ? Span.parse(text.replace(/^[+-]/, '')) : undefined;
  // Require a sign unless the span is zero, because "1h" could mean an hour ago or in an hour.
  if (span !== undefined && (span.ms === 0 || /^[+-]/.test(text as string))) {
    return span.from(Math.floor(nowMs), (text as string).startsWith('-') ? -1 : 1);
  }
  throw invalid(
    `$now takes a sign, a whole count and one of the units ${spanUnits}, up to ${spanYearsMax} years. Write {"$now":"-1h"} for an hour ago, or {"$now":"0s"} for now.`,
  );
}

/**
 * Returns the filter test for a comparison with `$now`, such as `{"$gte":{"$now":"-1h"}}`. Such a comparison implies
 * that the field is a time, so the test also parses plain strings as times. With a fixed type of times, those
 * strings are unfit and match no range.
 */
export function comparedWithTime(
  path: Path,
  boundMs: number,
  isAbove: boolean,
  includes: boolean,
  type: FieldType | undefined,
): Test {
  const readsText = !type?.isFixedTime;
  const times = { ...timesBeyond(boundMs, isAbove, includes), readsText };
  const visit: Test['visit'] = (document, at) => {
    const moment = momentAt(document, at);
    return moment >= times.low && moment <= times.high && (readsText || timeMarkAt(document, at) > 0);
  };
  // An index sorts times as strings that begin with their date, so the scan is bounded by a date. Allow a margin of two
  // days. The date in a string may differ from the UTC date by one day because of its zone, and by another because of
  // the time 24:00.
  const date = tags.string + new Date(boundMs + (isAbove ? -2 : 2) * dayMs).toISOString().slice(0, 10);
  const range: TextRange = isAbove ? [date, kinds.string.to] : [kinds.string.from, date];
  return { op: 'test', path, visit, numbers: [], times, condition: { path, ranges: [range] } };
}

// Asks the node how many rows lie in each range of time.

import { counted } from '../../../runtime/with-commas.ts';
import type { Place } from '../../base/address.ts';
import { rowCount } from '../../base/dom.ts';
import { type DisplayZone, dayMs, isDate, isoText, shifted, timeOf, unitMs, utc } from '../../base/time.ts';
import { type Options, readGroups } from '../query.ts';

export interface Step {
  amount: number;
  unit: string;
  ms: number;
  text: string;
}

/** A span in milliseconds, `to` excluded. */
export interface Span {
  from: number;
  to: number;
}

/** `parts` has the rows of each value of the split. */
export interface Bar extends Span {
  rows: number;
  parts: number[];
}

/** `distant` counts the outliers outside of `span`. Bars begin at round times in `zone`. */
export interface Extent {
  span: Span | undefined;
  timeless: number;
  distant: number;
  zone: DisplayZone;
}

const steps = stepsOf('1s 5s 15s 30s 1m 5m 15m 30m 1h 3h 6h 12h 1d 1w 1mo 3mo 1y 5y 25y 100y 1000y');
export const groupsMax = 10_000;
const chosenBarsMax = 400;
/**
 * Rows count as outliers if a gap of this length separates them from the others, and they are at most this share of
 * all.
 */
export const outliers = { gapMs: 90 * dayMs, share: 0.05 };

/** @param texts such as "15m 1h" */
export function stepsOf(texts: string): Step[] {
  return texts.split(' ').map((text) => {
    const amount = Number.parseInt(text, 10);
    const unit = text.replace(/\d+/, '');
    return { amount, unit, text, ms: amount * Number(unitMs[unit]) };
  });
}

/** Returns the shortest step that makes at most about `most` ranges. */
export function stepFor({ from, to }: Span, most: number): Step {
  return steps.find(({ ms }) => (to - from) / ms <= most) ?? steps.at(-1)!;
}

/**
 * Returns the step by which the node groups, such as 1h for bars of 6h. No group spans two bars in any zone, so each
 * bar is a sum of groups.
 */
export function countedStep({ amount, unit }: Step) {
  const part = unit === 'w' ? '1d' : `${unit === 's' || unit === 'm' ? Math.min(15, amount) : 1}${unit}`;
  return steps.find(({ text }) => text === part)!;
}

/**
 * Returns the durations of a bar that the user may choose. Even with split bars, the query stays below `groupsMax`
 * groups.
 */
export function stepsWithin({ from, to }: Span) {
  const ranges = ({ ms }: Step) => (to - from) / ms;
  return steps.filter(
    (step) => ranges(step) > 1.5 && ranges(step) <= chosenBarsMax && ranges(countedStep(step)) <= groupsMax / 7,
  );
}

/** Returns the edges of the ranges that cover the span. They are round times in the zone. */
export function edgesOf({ from, to }: Span, { amount, unit, ms }: Step, zone: DisplayZone) {
  const rest = (value: number, size = ms) => ((value % size) + size) % size;
  // Bars of up to an hour ignore clock changes, so the hour that repeats when DST ends has its own bars.
  const isShort = ms <= 3_600_000;
  const floor = (at: number) => at - rest(zone.wall(at));
  const first = new Date(zone.wall(from));
  const month = first.getUTCFullYear() * 12 + first.getUTCMonth();
  const months = month - rest(month, unit === 'y' ? 12 * amount : amount) - 1970 * 12;
  // Weeks begin on Monday, and 1970 began on a Thursday.
  const sinceMondayMs = unit === 'w' ? 3 * dayMs : 0;
  const firstMs = first.getTime();
  let wall = unit === 'mo' || unit === 'y' ? shifted(0, months, 'mo') : firstMs - rest(firstMs + sinceMondayMs);
  const edges = [isShort ? floor(from) : zone.instant(wall)];
  for (let last = Number(edges[0]); last < to; ) {
    wall = shifted(wall, amount, unit);
    const next = isShort ? floor(last + ms) : zone.instant(wall);
    if (next > last) edges.push(next);
    last = next;
  }
  return edges;
}

/** Returns the step and the edges of the bars. The step that is named `chosen` applies if it fits the span. */
export function axisOf(span: Span, zone: DisplayZone, barsMax: number, chosen: string | undefined) {
  const choices = stepsWithin(span);
  const step = choices.find(({ text }) => text === chosen) ?? stepFor(span, barsMax);
  return { choices, step, zone, edges: edgesOf(span, step, zone) };
}

/** Counts the rows by time. Each returned group has its start in `from`, which is NaN for rows without a time. */
async function readCounts(
  search: Place,
  {
    field,
    every,
    zone,
    split,
    also,
    withEnds,
  }: {
    field: string;
    every: string;
    zone: DisplayZone;
    split?: string | undefined;
    also?: string | undefined;
    withEnds?: boolean;
  },
  options: Options,
) {
  // `mark` prefixes the aggregates' names, so that they differ from the grouped fields.
  const mark = `${field}${split ?? ''}`.includes('#') ? '##' : '#';
  const ends = withEnds && { [`${mark}min`]: { $min: field }, [`${mark}max`]: { $max: field } };
  const by = [{ field, every, zone: zone.name }, ...(split === undefined ? [] : [split])];
  const members = { group: { by, values: { [`${mark}rows`]: { $count: {} }, ...ends } }, limit: groupsMax };
  const { groups, hasMore } = await readGroups(search, members, also, options);
  if (hasMore) throw new Error('These rows have too many different values to draw. Narrow them with a filter.');
  return groups.map((group) => {
    const ms = (name: string) => Number(timeOf(group.get(name) ?? '', options.table?.types?.[field])?.ms);
    const from = ms(field);
    const min = ms(`${mark}min`);
    const max = ms(`${mark}max`);
    // `min` and `max` are NaN if a row has a list of times. Then assume that the rows span a month, the longest
    // interval.
    const span = min <= max ? { from: min, to: max + 1000 } : { from, to: from + 31 * dayMs };
    const hasDates = isDate(group.get(`${mark}min`) ?? '');
    return { from, span, hasDates, rows: Number(group.get(`${mark}rows`)), json: group.get(split ?? '') ?? 'null' };
  });
}

export function leftOutNote({ timeless, distant }: Extent) {
  const parts = [timeless > 0 && `${rowCount(timeless)} without a time`, distant > 0 && counted(distant, 'outlier')];
  return timeless + distant > 0 ? `Not drawn: ${parts.filter(Boolean).join(', ')}.` : undefined;
}

/** Finds the rows' span of time, without outliers, which would squeeze all other rows into one bar. */
export async function readExtent(search: Place, field: string, options: Options): Promise<Extent> {
  const months = await readCounts(search, { field, every: '1mo', zone: options.zone, withEnds: true }, options);
  const sum = (all: { rows: number }[]) => all.reduce((total, { rows }) => total + rows, 0);
  const timed = months.filter(({ from }) => !Number.isNaN(from)).sort((a, b) => a.from - b.from);
  const clusters: (Span & { rows: number })[] = [];
  for (const { span, rows } of timed) {
    const last = clusters.at(-1);
    if (last === undefined || span.from - last.to > outliers.gapMs) clusters.push({ ...span, rows });
    else {
      last.to = span.to;
      last.rows = last.rows + rows;
    }
  }
  const few = Math.max(1, outliers.share * sum(timed));
  const kept = [...clusters];
  // Leave small clusters of rows at either end out of the span, as outliers, unless all are small.
  if (clusters.some(({ rows }) => rows > few)) {
    let left = few;
    while (kept[0]!.rows <= left) left -= kept.shift()!.rows;
    left = few;
    while (kept.at(-1)!.rows <= left) left -= kept.pop()!.rows;
  }
  const span = kept[0] && { from: kept[0].from, to: Number(kept.at(-1)?.to) };
  // For date-only fields, the node always groups in UTC.
  const zone = timed.length > 0 && timed.every(({ hasDates }) => hasDates) ? utc : options.zone;
  return { span, zone, timeless: sum(months) - sum(timed), distant: sum(timed) - sum(kept) };
}

/** @param chart `chosen` names a step, and `values` of the split are JSON */
export async function readBars(
  search: Place,
  {
    field,
    span,
    zone,
    barsMax,
    chosen,
    split,
    values = [],
  }: {
    field: string;
    span: Span;
    zone: DisplayZone;
    barsMax: number;
    chosen?: string;
    split?: string;
    values?: string[];
  },
  options: Options,
) {
  const { choices, step, edges } = axisOf(span, zone, barsMax, chosen);
  const bars: Bar[] = edges
    .slice(1)
    .map((to, at) => ({ from: Number(edges[at]), to, rows: 0, parts: values.map(() => 0) }));
  const every = countedStep(step).text;
  const within = JSON.stringify({ [field]: { $gte: isoText(Number(edges[0])), $lt: isoText(Number(edges.at(-1))) } });
  const barAt = (ms: number) => bars.find(({ from, to }) => from <= ms && ms < to);
  const ofValues = `{"$and":[${within},{${JSON.stringify(split)}:{"$in":[${values}]}}]}`;
  const [totals, parts] = await Promise.all([
    readCounts(search, { field, every, zone, also: within }, options),
    values.length === 0 ? [] : readCounts(search, { field, every, zone, split, also: ofValues }, options),
  ]);
  for (const { from, rows } of totals) {
    const bar = barAt(from);
    if (bar) bar.rows += rows;
  }
  for (const { from, rows, json } of parts) {
    const bar = barAt(from);
    const at = values.indexOf(json);
    if (bar && at >= 0) bar.parts[at] = Number(bar.parts[at]) + rows;
  }
  return { bars, step, choices, zone };
}

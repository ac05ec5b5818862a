// Makes the histogram of rows that come from the log, in one pass over it.

import type { Place } from '../base/address.ts';
import { keyText } from '../base/api.ts';
import { type Context, timeOf, utc } from '../base/time.ts';
import { axisOf, countedStep, groupsMax, outliers, type Span } from '../rows/timeline/time-counts.ts';
import { barsMaxOf, chosenSeries, offeredMax, seriesOf, type Timeline, withMargin } from '../rows/timeline/timeline.ts';

/** Some rows with the same time and the same value of the split, both as JSON. */
export interface Tally {
  time: string | undefined;
  json: string | undefined;
  rows: number;
}

export interface Plan extends Context {
  place: Place;
  field: string;
  /** The field that splits the bars, or ''. */
  split: string;
  /** The span in which the rows are expected. */
  span: Span;
}

/** The name of the count in a group. It differs from any likely name of a field. */
export const rowsName = '##rows';

export function msOf(json: string | undefined, field: string, { table }: Context) {
  return Number(timeOf(json ?? '', table?.types?.[field])?.ms);
}

/** Returns the URL's range. Where that is open, the span reaches as far as the given times. */
export function spanOf({ from, to }: Place, times: number[], { zone }: Context) {
  const end = (text: string, otherwise: number) => (text === '' ? otherwise : zone.moment(keyText(text)));
  const span = { from: end(from, Math.min(...times)), to: end(to, Math.max(...times) + 1_000) };
  return from + to === '' ? withMargin(span) : span;
}

function axisFor({ place, field, table, zone }: Plan, span: Span) {
  // The node groups date-only fields in UTC.
  return axisOf(span, table?.dateFields?.includes(field) ? utc : zone, barsMaxOf(), place.every);
}

/** Returns the members of the query that counts the bars. */
export function countMembers(plan: Plan) {
  const { field, split, span } = plan;
  const { step, zone } = axisFor(plan, span);
  const by = [{ field, every: countedStep(step).text, zone: zone.name }, ...(split === '' ? [] : [split])];
  return { group: { by, values: { [rowsName]: { $count: {} } } }, limit: groupsMax, interim: true };
}

/** Puts the tallies into the histogram. Its span grows to include them, except for those that lie far from it. */
export function drawTallies(timeline: Timeline, plan: Plan, tallies: Tally[], note: string | undefined) {
  const { place, field, split } = plan;
  const timed = tallies.map((tally) => ({ ...tally, ms: msOf(tally.time, field, plan) }));
  const { from, to } = plan.span;
  const near = timed.filter(({ ms }) => ms > from - outliers.gapMs && ms < to + outliers.gapMs);
  const span = spanOf(place, [from, to - 1_000, ...near.map(({ ms }) => ms)], plan);
  const totals: Map<string, number> = new Map();
  for (const { json = 'null', rows } of split === '' ? [] : near) totals.set(json, (totals.get(json) ?? 0) + rows);
  const top = [...totals].map(([json, rows]) => ({ json, rows })).sort((a, b) => b.rows - a.rows);
  const series = seriesOf(top, timeline.colors.owners, split === '' ? undefined : chosenSeries(place));
  const offered = split === '' ? undefined : { top: top.slice(0, offeredMax), isWhole: top.length <= offeredMax };
  const { edges, ...axis } = axisFor(plan, span);
  const bars = edges.slice(1).map((to, at) => ({ from: Number(edges[at]), to, rows: 0, parts: series.map(() => 0) }));
  for (const { ms, json = 'null', rows } of near) {
    const bar = bars.find(({ from, to }) => from <= ms && ms < to);
    const at = series.findIndex((each) => each.json === json);
    if (bar) bar.rows += rows;
    if (bar && at >= 0) bar.parts[at] = Number(bar.parts[at]) + rows;
  }
  const sum = (all: Tally[]) => all.reduce((total, { rows }) => total + rows, 0);
  const timeless = sum(timed.filter(({ ms }) => Number.isNaN(ms)));
  const range = { from: place.from === '' ? -Infinity : span.from, to: place.to === '' ? Infinity : span.to };
  timeline.extent = { span, zone: axis.zone, timeless, distant: sum(timed) - sum(near) - timeless };
  timeline.chart = { ...axis, bars, series, offered, note, range };
}

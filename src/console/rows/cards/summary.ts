// Asks the node what a column holds: its most frequent values, or how many numbers or times lie in each range.
import { ApiError } from '../../base/api.ts';
import { cellsOf } from '../../base/cells.ts';
import { readGroups } from '../query.ts';
import { rangesOf } from './ranges.ts';
import { isTimeField } from '../../base/time.ts';
import { leftOutNote, readBars, readExtent } from '../timeline/time-counts.ts';

/**
 * @typedef {{ top: { json: string, rows: number }[], isWhole: boolean, isTooMany?: boolean, note?: string | undefined }} Values
 * @typedef {{ ranges: { from: string, to: string, rows: number }[], min?: string, max?: string, average?: number }} Histogram
 * @typedef {{ values: Values, histogram?: Histogram, hasChoice?: boolean }} Summary with a histogram, `values` has the non-numbers
 * @typedef {(members: object, also?: string) => ReturnType<typeof readGroups>} Ask
 */

const valuesMax = 10;
const otherValuesMax = 4;
/** Limits parallel requests, because browsers open only six connections to a node. */
const requestsMax = 3;
/** This range matches only the finite numbers. */
const finite = '{"$gte":-1e308,"$lte":1e308}';
const counted = { $count: {} };

/**
 * @param {import('../query.ts').Search} search
 * @param {string} field
 * @param {object} view
 * @param {boolean | undefined} view.wantsRanges by default, whether most values are numbers
 * @param {import('../../base/fields.ts').Row[]} view.shown some of the matching rows
 * @param {import('../query.ts').Options} options
 * @returns {Promise<Summary>}
 */
export async function readSummary(search, field, { wantsRanges, shown }, options) {
  if (isTimeField(options.table, field)) return readTimes(search, field, options);
  /** @type {Ask} */
  const ask = (members, also) => readGroups(search, members, also && `{${JSON.stringify(field)}:${also}}`, options);
  const readTop = () => readValues(ask, field, valuesMax);
  // Counting each value is slow if there are many, so try it first only if the shown rows have few distinct values.
  const hasMany = new Set(shown.map((row) => cellsOf(row).get(field)?.json)).size > valuesMax + 1;
  const values = hasMany ? undefined : await readTop();
  if (values?.isWhole) return { values };
  const asked = { rows: counted, min: { $min: field }, max: { $max: field }, average: { $avg: field } };
  const [numbers = new Map()] = (await ask({ group: { values: asked } }, finite)).groups;
  const [min, max] = [numbers.get('min'), numbers.get('max')];
  // If the field has arrays, `max` is no number, so there are no ranges. Their counts would be wrong: [1, 9] matches both `>= 4` and `< 5`.
  const ranges = rangesOf(min, max).map((range) => ({ ...range, rows: 0 }));
  if (ranges.length === 0) return { values: values ?? (await readTop()) };
  const isRanges = wantsRanges ?? 2 * Number(numbers.get('rows')) >= (await readRows(ask, '{"$ne":null}'));
  if (!isRanges) return { values: values ?? (await readTop()), hasChoice: true };
  const waiting = ranges.values();
  const work = async () => {
    for (const range of waiting) range.rows = await readRows(ask, `{"$gte":${range.from},"$lt":${range.to}}`);
  };
  await Promise.all(Array.from({ length: requestsMax }, work));
  return {
    values: await readValues(ask, field, otherValuesMax, `{"$not":${finite}}`),
    histogram: { ranges, min, max, average: Number(numbers.get('average')) },
    hasChoice: true,
  };
}

/** @param {import('../query.ts').Search} search @param {string} field @param {import('../query.ts').Options} options @returns {Promise<Summary>} */
async function readTimes(search, field, options) {
  const extent = await readExtent(search, field, options);
  const { span, zone } = extent;
  const values = { top: [], isWhole: true, note: leftOutNote(extent) };
  if (span === undefined) return { values };
  const { bars } = await readBars(search, { field, span, zone, barsMax: 32 }, options);
  const ranges = bars.map(({ from, to, rows }) => ({ from: zone.text(from), to: zone.text(to), rows }));
  return { values, histogram: { ranges } };
}

/** @param {Ask} ask @param {string} operators */
async function readRows(ask, operators) {
  const { groups } = await ask({ group: { values: { rows: counted } } }, operators);
  return Number(groups[0]?.get('rows'));
}

/** @param {Ask} ask @param {string} field @param {number} limit @param {string} [operators] @returns {Promise<Values>} */
export async function readValues(ask, field, limit, operators) {
  const name = field === 'rows' ? 'count' : 'rows';
  const members = { group: { by: [field], values: { [name]: counted } }, sort: [`-${name}`], limit: limit + 1 };
  try {
    const { groups, hasMore, note } = await ask(members, operators);
    const top = groups.map((group) => ({ json: group.get(field) ?? 'null', rows: Number(group.get(name)) }));
    return { top: top.slice(0, limit), isWhole: top.length <= limit && !hasMore, note };
  } catch (error) {
    if (error instanceof ApiError && error.code === 'too_many_groups')
      return { top: [], isWhole: false, isTooMany: true };
    throw error;
  }
}

// Asks the node what a column holds: its most frequent values, or how many numbers or times lie in each range.
import { ApiError } from './api.js';
import { cellsOf } from './fields.js';
import { readGroups } from './query.js';
import { isTimeField } from './time.js';
import { leftOutNote, readBars, readExtent } from './timeline.js';

/**
 * @typedef {{ top: { json: string, rows: number }[], isWhole: boolean, isTooMany?: boolean, note?: string | undefined }} Values
 * @typedef {{ ranges: { from: string, to: string, rows: number }[], min?: string, max?: string, average?: number }} Histogram
 * @typedef {{ values: Values, histogram?: Histogram, hasChoice?: boolean }} Summary with a histogram, `values` has what is no number
 * @typedef {(members: object, also?: string) => ReturnType<typeof readGroups>} Ask
 */

const valuesMax = 10;
const otherValuesMax = 4;
/** Browsers open only six connections to a node. */
const requestsMax = 3;
/** This range matches only the finite numbers. */
const finite = '{"$gte":-1e308,"$lte":1e308}';
const counted = { $count: {} };

/**
 * @param {import('./query.js').Search} search
 * @param {string} field
 * @param {object} view
 * @param {boolean | undefined} view.wantsRanges undefined: if most values are numbers
 * @param {import('./fields.js').Row[]} view.shown some of the matching rows
 * @param {import('./query.js').Options} options
 * @returns {Promise<Summary>}
 */
export async function readSummary(search, field, { wantsRanges, shown }, options) {
  if (isTimeField(options.table, field)) return readTimes(search, field, options);
  /** @type {Ask} */
  const ask = (members, also) => readGroups(search, members, also && `{${JSON.stringify(field)}:${also}}`, options);
  const readTop = () => readValues(ask, field, valuesMax);
  // A few values need no histogram, and many are slow to group.
  const hasMany = new Set(shown.map((row) => cellsOf(row).get(field)?.json)).size > valuesMax + 1;
  const values = hasMany ? undefined : await readTop();
  if (values?.isWhole) return { values };
  const asked = { rows: counted, min: { $min: field }, max: { $max: field }, average: { $avg: field } };
  const [numbers = new Map()] = (await ask({ group: { values: asked } }, finite)).groups;
  const [min, max] = [numbers.get('min'), numbers.get('max')];
  // If an array has numbers, `max` is an array, and there are no ranges: two bounds could hold for different items.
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

/** @param {import('./query.js').Search} search @param {string} field @param {import('./query.js').Options} options @returns {Promise<Summary>} */
async function readTimes(search, field, options) {
  const extent = await readExtent(search, field, options);
  const { span } = extent;
  const values = { top: [], isWhole: true, note: leftOutNote(extent) };
  if (span === undefined) return { values };
  const { bars } = await readBars(search, { field, span, barsMax: 32 }, options);
  const { zone } = options;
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

// The numbers of ranges stay text or BigInt, because the browser would round decimals and long integers.
const rangesMax = 20n;

/** The number is `units` × 10 ^ `power`. Returns undefined for other JSON, and for numbers too long to work with. @param {string} json */
function decimalOf(json) {
  const [, whole, fraction = '', exponent = '0'] = /^(-?\d+)(?:\.(\d+))?(?:e([-+]?\d{1,3}))?$/i.exec(json) ?? [];
  if (whole === undefined || json.length > 1_000) return undefined;
  return { units: BigInt(whole + fraction), power: Number(exponent) - fraction.length };
}

/** Both numbers in one unit, which is a hundredth of their last digit. @param {string} first @param {string} second */
function aligned(first, second) {
  const [a, b] = [decimalOf(first), decimalOf(second)];
  if (a === undefined || b === undefined) return undefined;
  const power = Math.min(a.power, b.power) - 2;
  return { low: a.units * 10n ** BigInt(a.power - power), high: b.units * 10n ** BigInt(b.power - power), power };
}

/** @param {bigint} units @param {number} power */
function textOf(units, power) {
  if (units === 0n) return '0';
  const [, sign, digits = '', zeros = ''] = /^(-?)(\d*[1-9])(0*)$/.exec(String(units)) ?? [];
  const exponent = power + zeros.length;
  if (exponent > 20 || exponent + digits.length < -8) return `${sign}${digits}e${exponent}`;
  if (exponent >= 0) return sign + digits + '0'.repeat(exponent);
  const padded = digits.padStart(1 - exponent, '0');
  return `${sign}${padded.slice(0, exponent)}.${padded.slice(exponent)}`;
}

/** False unless both are numbers. @param {string} first @param {string} second */
export function isAtMost(first, second) {
  const both = aligned(first, second);
  return both !== undefined && both.low <= both.high;
}

/**
 * About 10 to 20 ranges of one round width. Each includes `from` and excludes `to`. There are none unless `min` and `max` are different numbers.
 * @param {string} min
 * @param {string} max
 */
export function rangesOf(min, max) {
  const both = aligned(min, max);
  if (both === undefined || both.low >= both.high) return [];
  const { low, high, power } = both;
  const unit = 10n ** BigInt(String(high - low).length - 2);
  const width = unit * ([1n, 2n].find((factor) => high - low < rangesMax * factor * unit) ?? 5n);
  const ranges = [];
  for (let from = low - (((low % width) + width) % width); from <= high; from += width) {
    ranges.push({ from: textOf(from, power), to: textOf(from + width, power) });
  }
  return ranges;
}

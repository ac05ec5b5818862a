// The state of the histogram above the rows. It loads by itself, so that the rows never wait for it. timeline-view.js draws it.
import { ApiError, keyText } from './api.js';
import { readGroups, timeFieldOf } from './query.js';
import { readValues } from './summary.js';
import { readBars, readExtent } from './time-counts.js';

/**
 * @typedef {import('./time-counts.js').Span} Span @typedef {import('./time-counts.js').Extent} Extent
 * @typedef {{ json: string, rows: number, color: string }} Series
 * @typedef {Awaited<ReturnType<typeof readBars>> & { series: Series[], note: string | undefined, range: Span }} Chart The first and the last bar may reach beyond `range`, but count no rows there.
 */

const seriesMax = 6;
const errorWords = /^"?(err|fatal|crit|fail|severe|panic|emerg|alert|5\d\d"?$)/i;

export class Timeline {
  // The node's answers.
  /** The parts of the address that the answers are for. */
  question = '';
  /** @type {Extent | undefined} */
  extent;
  /** @type {Chart | undefined} */
  chart;
  /** @type {Error | undefined} */
  problem;

  // Transient.
  /** The bars are those of an earlier address. */
  isBusy = false;
  isResting = false;
  isStale = false;
  loading = new AbortController();
  /** The start of the bar that the user points at. @type {number | undefined} */
  cursor;
  /** The start of the bar at which a selection began. @type {number | undefined} */
  anchor;
}

/** @param {import('./keys.js').KeysPage} page */
export async function loadTimeline(page) {
  const { timeline: own, place, host } = page;
  const field = timeFieldOf(place, host.table());
  if (field === undefined || !page.showsRows) return;
  const { prefix, search, filter, from, to, split } = place;
  const question = JSON.stringify([field, prefix, search, filter, from, to, split, host.zone.name]);
  const isUpdate = question === own.question;
  own.isStale = isUpdate && own.isResting;
  // A query that ran out of time would do so after every change.
  if (own.isStale || (isUpdate && own.problem instanceof ApiError && own.problem.code === 'query_too_slow')) return;
  own.loading.abort();
  own.loading = new AbortController();
  [own.question, own.isResting, own.isBusy] = [question, true, !isUpdate];
  const options = host.options(own.loading.signal);
  const { signal, zone } = options;
  const startMs = performance.now();
  try {
    const known = isUpdate && from !== '' && to !== '' && own.extent;
    const extent = known || (await readExtent({ ...place, from: '', to: '' }, field, options));
    const nowMs = Date.now();
    const end = (/** @type {'from' | 'to'} */ name) =>
      place[name] === '' ? Number(extent.span?.[name]) : zone.moment(keyText(place[name]), nowMs);
    const span = { from: end('from'), to: end('to') };
    const chart = span.from < span.to ? await readChart(place, { field, span, zone: extent.zone }, options) : undefined;
    if (signal.aborted) return;
    [own.extent, own.chart, own.problem] = [extent, chart, undefined];
  } catch (error) {
    if (signal.aborted) return;
    [own.extent, own.chart, own.problem] = [undefined, undefined, /** @type {Error} */ (error)];
  }
  own.isBusy = false;
  host.render();
  const restMs = Math.max(1_000, 9 * (performance.now() - startMs));
  setTimeout(() => {
    if (signal.aborted) return;
    own.isResting = false;
    if (own.isStale) void loadTimeline(page);
  }, restMs);
}

/** @param {import('./address.js').Place} place @param {{ field: string, span: Span, zone: Extent['zone'] }} axis @param {import('./query.js').Options} options @returns {Promise<Chart>} */
async function readChart(place, { field, span, zone }, options) {
  const split = keyText(place.split);
  const found =
    split === '' || split === field
      ? undefined
      : await readValues((members) => readGroups(place, members, undefined, options), split, 5 * seriesMax);
  const series = seriesOf(found?.top ?? []);
  const values = series.map(({ json }) => json);
  const barsMax = innerWidth > 600 ? 100 : 50;
  const note = found?.isTooMany ? `${split} has too many different values to split by.` : undefined;
  const range = { from: place.from === '' ? -Infinity : span.from, to: place.to === '' ? Infinity : span.to };
  return { ...(await readBars(place, { field, span, zone, barsMax, split, values }, options)), series, note, range };
}

/** Errors are rare and matter most, so they get a color even if other values are more frequent, and lie on the axis. @param {{ json: string, rows: number }[]} top */
export function seriesOf(top) {
  const errors = top.filter(({ json }) => errorWords.test(json)).slice(0, 2);
  const others = top.filter((each) => !errors.includes(each)).slice(0, seriesMax - errors.length);
  const warning = others.find(({ json }) => /^"warn/i.test(json));
  // In the order of their names, values keep their colors while their counts change.
  const plain = others.filter((each) => each !== warning).sort((a, b) => (a.json < b.json ? -1 : 1));
  return [
    ...errors.map((each, at) => ({ ...each, color: `error${at}` })),
    ...(warning ? [{ ...warning, color: 'warning' }] : []),
    ...plain.map((each, at) => ({ ...each, color: `hue${at}` })),
  ];
}

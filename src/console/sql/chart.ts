// Draws a chart for each column of numbers in a result: lines over time, or bars for categories.

import { durationTick, numberTick, timeAxis, valueAxis, valueTicks } from '../base/axes.ts';
import { type Child, h, show, svg } from '../base/dom.ts';
import { seriesChooser } from '../base/series-chooser.ts';
import { type DisplayZone, timeOf, utc } from '../base/time.ts';
import { fieldView } from '../base/value.ts';
import { hasZone, isNumber, isTime, type Result } from './requests.ts';

interface Point {
  ms: number;
  label: string;
  json: string;
  value: number;
}

/** Returns the indexes of the labels to draw, by default the first `max`, and the control that chooses others. */
type Picker = (noun: string, labels: string[], max: number) => { picked: number[]; chooser: Child };

const chartsMax = 4;
const barsMax = 20;
/** timeline.css has colors for this many lines. */
const linesMax = 6;

/** @param chosen keeps the user's choices of series for this result */
export function chartView(
  { columns, rows, isWhole }: Result,
  pageZone: DisplayZone,
  chosen: Map<string, string[] | undefined>,
  render: () => void,
) {
  const pickerOf =
    (id: string): Picker =>
    (noun, labels, max) => {
      const all = labels.map((label, at) => ({ key: String(at), label: label || '""' }));
      const shown = chosen.get(id) ?? all.slice(0, max).map(({ key }) => key);
      const choose = (keys: string[] | undefined) => {
        chosen.set(id, keys);
        render();
      };
      const picked = shown.map(Number).sort((a, b) => a - b);
      return { picked, chooser: seriesChooser({ id, noun, all, shown, max, choose }) };
    };
  const all = columns.map((column, at) => ({ ...column, at }));
  const others = all.filter((column) => !isNumber(column));
  // If all columns are numbers, the first one, such as a year, labels the rows.
  const axes = others.length > 0 ? others : all.slice(0, 1);
  const measures = all.filter((column) => !axes.includes(column));
  if (rows.length < 2) return undefined;
  const isGrouped = new Set(rows.map((row) => axes.map(({ at }) => row[at]).join())).size === rows.length;
  if (measures.length === 0 || axes.length > 2 || !isGrouped) {
    return h('p.hint', 'For a chart, group by a time, a category or both, and select numbers.');
  }
  const time = axes.find(isTime);
  const zone = time && hasZone(time) ? pageZone : utc;
  const names = axes.filter((column) => column !== time);
  const { picked, chooser } = pickerOf('measures')(
    'charts',
    measures.map(({ name }) => name),
    chartsMax,
  );
  const figures = picked.map((index) => {
    const { name, at } = measures[index]!;
    const pick = pickerOf(`series-${at}`);
    const points = rows.map((row) => {
      const moment = time && timeOf(row[time.at] ?? '');
      const label = names.map((column) => textOf(row[column.at])).join(' · ');
      const json = row[at] ?? 'null';
      // Null, NaN and the infinities have no place in a chart.
      const value = /^-?\d/.test(json) ? Number(json) : Number.NaN;
      return { ms: Number(moment?.ms) + 1000 * Number(moment?.fraction), label, json, value };
    });
    const title = `${name} by ${axes.map((column) => column.name).join(' and ')}`;
    return h(
      'figure.chart',
      h('figcaption', title),
      time ? linesView(title, points, zone, tickFormat(name), pick) : barsView(points, pick),
    );
  });
  const note = !isWhole && 'The charts have only the rows that are shown, so whole series may be missing.';
  return h('div', { id: 'figures' }, chooser, h('div.charts', figures), h('p.hint', note));
}

/** Returns the format of a column's ticks, with the unit that ends its name. Decimal units keep the ticks round. */
export function tickFormat(name: string) {
  if (/(^|_)ms$|[a-z]Ms$/.test(name)) return durationTick;
  if (!/bytes$/i.test(name)) return numberTick;
  return (bytes: number) => {
    const power = Math.max(0, Math.min(5, Math.floor(Math.log10(Math.abs(bytes)) / 3)));
    return `${numberTick(bytes / 1000 ** power)} ${['B', 'kB', 'MB', 'GB', 'TB', 'PB'][power]}`;
  };
}

function textOf(json = 'null') {
  return json.startsWith('"') ? String(JSON.parse(json)).slice(0, 200) : json;
}

function barsView(points: Point[], pick: Picker) {
  const { picked, chooser } = pick(
    'bars',
    points.map(({ label }) => label),
    barsMax,
  );
  const shown = picked.map((at) => points[at]!);
  const values = shown.map(({ value }) => value).filter(Number.isFinite);
  const low = Math.min(0, ...values);
  const high = Math.max(0, ...values);
  const share = (value: number) => `${Number.isFinite(value) ? (100 * value) / (high - low || 1) : 0}%`;
  const bars = shown.map(({ label, json, value }) => {
    const bar = { x: share(Math.min(0, value) - low), width: share(Math.abs(value)), height: '100%', rx: 4 };
    const shape = svg('svg', { 'aria-hidden': 'true' }, svg('rect', bar));
    // Rounding is fine: the table below has the exact values.
    const rounded = Math.abs(value) < 1 ? value.toPrecision(3) : value.toFixed(2);
    const number = h('span', { title: json }, fieldView(/\.\d{5}/.test(json) ? rounded : json));
    return h('li', shape, h('span.label', label), ' ', number);
  });
  return [chooser, h('ul.bars', bars)];
}

function linesView(title: string, all: Point[], zone: DisplayZone, tick: (value: number) => string, pick: Picker) {
  const known = all.filter(({ ms, value }) => Number.isFinite(ms + value)).sort((a, b) => a.ms - b.ms);
  const peak = (name: string) => Math.max(...known.map(({ label, value }) => (label === name ? Math.abs(value) : 0)));
  const peaks = new Map([...new Set(known.map(({ label }) => label))].map((label) => [label, peak(label)]));
  const ranked = [...peaks.keys()].sort((a, b) => Number(peaks.get(b)) - Number(peaks.get(a)));
  const { picked, chooser } = pick('lines', ranked, linesMax);
  const labels = picked.map((at) => ranked[at]!);
  const points = known.filter(({ label }) => labels.includes(label));
  if (points.length === 0) return [chooser ?? h('p.hint', 'No row has a time and a number.')];
  const times = points.map(({ ms }) => ms);
  const first = Number(times[0]);
  const last = Number(times.at(-1));
  // The axis has no ticks within a second, so a shorter span is widened.
  const moments = last - first < 2000 ? [first - 1000, last + 1000] : times;
  const x = (ms: number) => (100 * (ms - Number(moments[0]))) / (Number(moments.at(-1)) - Number(moments[0]));
  const numbers = points.map(({ value }) => value);
  const { y, view: scale } = valueAxis(valueTicks(numbers, 5, numbers.every(Number.isInteger)), tick);
  const color = (label: string) => `var(--${peaks.size > 1 ? `hue${labels.indexOf(label)}` : 'all'})`;
  const paths = labels.flatMap((label) => {
    const places = points.filter((point) => point.label === label).map(({ ms, value }) => `${x(ms)} ${y(value)}`);
    const style = `stroke:${color(label)}`;
    const dots = places.length <= 60 && svg('path', { class: 'dots', style, d: `M${places.join('h0M')}h0` });
    return [svg('path', { style, d: `M${places.join('L')}` }), dots];
  });
  const entry = (label: string, value: string = '') => [
    h('span.swatch', { style: `background:${color(label)}` }),
    h('span.label', label),
    h('strong', value),
  ];
  const onpointermove = ({ currentTarget, clientX }: PointerEvent & { currentTarget: Element }) => {
    const { left, width } = currentTarget.getBoundingClientRect();
    const distance = ({ ms }: Point) => Math.abs(x(ms) - (100 * (clientX - left)) / width);
    const { ms } = points.reduce((best, point) => (distance(point) < distance(best) ? point : best));
    const values = points
      .filter((point) => point.ms === ms)
      .map(({ label, json }) => h('div.entry', entry(label, json)));
    const side = x(ms) < 50 ? `left:${x(ms)}%` : `right:${100 - x(ms)}%`;
    show(
      currentTarget.lastElementChild!,
      h('div.band', { style: `left:${x(ms)}%;width:1px` }),
      h('div.tip', { style: side }, h('div.muted', zone.text(ms)), values),
    );
  };
  const picture = { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': title };
  return [
    chooser,
    h(
      'div.plot',
      { onpointermove, onpointerleave: ({ currentTarget }) => show(currentTarget.lastElementChild!) },
      scale,
      timeAxis(moments, zone),
      svg('svg', picture, ...paths),
      h('div'),
    ),
    labels.join() !== '' &&
      h(
        'ul.legend',
        labels.map((label) => h('li', h('span', entry(label)))),
      ),
    h('p.hint', known.length < all.length && 'Rows without a time or a number are left out.'),
  ];
}

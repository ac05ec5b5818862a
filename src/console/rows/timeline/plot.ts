// Draws the bars of a histogram. Dragging in it selects a time range.

import { timeAxis, valueAxis, valueTicks } from '../../base/axes.ts';
import { type Child, count, h, part, show, svg } from '../../base/dom.ts';
import { valueLabel } from '../cards/cards.ts';
import type { Bar, Span } from './time-counts.ts';
import { spanText } from './time-picker.ts';
import type { Chart, Timeline } from './timeline.ts';

type Plotted = Pick<Chart, 'bars' | 'series' | 'range' | 'zone'>;

interface PlotOptions {
  /** Keeps the user's selection between redraws. */
  pointer: Pick<Timeline, 'cursor' | 'anchor'>;
  countText: (count: number) => string;
  onChoose: (span: Span) => unknown;
  /** Draws over the bars. `share` converts a time to a percentage of the width. */
  shade?: (share: (ms: number) => number) => Child;
}

/** Splits a bar's row count by color. */
export function partsOf({ series }: Plotted, { rows, parts }: Pick<Bar, 'rows' | 'parts'>) {
  const named = series.map(({ json, color }, at) => ({ json, color, rows: Number(parts[at]) }));
  const other = Math.max(0, rows - named.reduce((sum, each) => sum + each.rows, 0));
  return [...named, { json: undefined, color: series.length > 0 ? 'other' : 'all', rows: other }];
}

export function sumOf({ series }: Plotted, bars: Bar[]) {
  const sum = (of: (bar: Bar) => number) => bars.reduce((total, bar) => total + of(bar), 0);
  return { rows: sum(({ rows }) => rows), parts: series.map((_, at) => sum(({ parts }) => Number(parts[at]))) };
}

export function entry({ series: all }: Plotted, { json, color, rows }: ReturnType<typeof partsOf>[number]) {
  const isMixed = all.some((each) => /^[-\dtf]/.test(each.json));
  const label = json === undefined ? h('i', 'other') : valueLabel(json, isMixed);
  return [
    h('span.swatch', { style: `background:var(--${color})` }),
    h('span.label', label),
    ' ',
    h('span.muted', count(rows)),
  ];
}

export function plot(chart: Plotted, { pointer: own, countText, onChoose, shade }: PlotOptions) {
  const { bars, range, zone } = chart;
  const span = spanOf(bars);
  const share = (ms: number) => (100 * (ms - span.from)) / (span.to - span.from);
  const heights = bars.map((bar) => partsOf(chart, bar).reduce((sum, { rows }) => sum + rows, 0));
  const scale = valueAxis(valueTicks(heights, 4, true));
  const rects = bars.flatMap((bar) => {
    const width = share(bar.to) - share(bar.from);
    const gap = Math.min(0.15 * width, 0.3);
    let y = 100;
    return partsOf(chart, bar).flatMap(({ color, rows }) => {
      if (rows === 0) return [];
      // The minimum height keeps one error visible among thousands of other rows.
      const height = Math.max(2, 100 - scale.y(rows));
      y -= height;
      return svg('rect', { fill: `var(--${color})`, x: share(bar.from) + gap / 2, width: width - gap, y, height });
    });
  });

  const chosen = () => {
    const ends = [own.cursor, own.anchor ?? own.cursor].map(Number);
    return bars.filter(({ from, to }) => to > Math.min(...ends) && from <= Math.max(...ends));
  };
  const countedSpan = (all: Bar[]) => {
    const { from, to } = spanOf(all);
    return { from: Math.max(from, range.from), to: Math.min(to, range.to) };
  };
  const describe = () => {
    const all = chosen();
    const { rows } = sumOf(chart, all);
    return all.length === 0 ? 'Choose a bar' : `${spanText(countedSpan(all), zone)}: ${countText(rows)}`;
  };
  const pointed = () => {
    const all = chosen();
    if (all.length === 0) return [];
    const { from, to } = countedSpan(all);
    const sum = sumOf(chart, all);
    const side =
      share(from) + share(to) < 100
        ? `left:min(${share(to)}%,30vw + 10%)`
        : `right:min(${100 - share(from)}%,30vw + 10%)`;
    const parts = chart.series.length === 0 ? [] : partsOf(chart, sum).filter(({ rows }) => rows > 0);
    return [
      h('div.band', { style: `left:${share(from)}%;width:${share(to) - share(from)}%` }),
      h(
        'div.tip',
        { style: side },
        h('div.muted', spanText({ from, to }, zone).replace(' to ', ' to\n')),
        h('strong', countText(sum.rows)),
        parts.map((series) => h('div.entry', entry(chart, series))),
      ),
    ];
  };
  const indexOf = () => bars.findIndex(({ from }) => from === own.cursor);
  /** Redraws only the selection, because redrawing the rows is too slow. */
  const point = (cursor: number | undefined, anchor?: number) => {
    if (cursor === own.cursor && anchor === own.anchor) return;
    own.cursor = cursor;
    own.anchor = anchor;
    // Draw later, because blur also fires while the page removes the plot.
    queueMicrotask(() => {
      if (part('plot') === null) return;
      show(part('pointed'), pointed());
      part('plot').ariaValueText = describe();
      part('plot').ariaValueNow = String(indexOf() + 1);
    });
  };
  const narrow = () => {
    const all = chosen();
    point(undefined);
    if (all.length > 0) onChoose(countedSpan(all));
  };
  const under = ({ clientX }: PointerEvent) => {
    const { left, width } = part('plot').getBoundingClientRect();
    return (bars.find(({ to }) => share(to) > (100 * (clientX - left)) / width) ?? bars.at(-1))?.from;
  };
  const onkeydown = (event: KeyboardEvent) => {
    const at = indexOf();
    const next = { ArrowLeft: at < 0 ? Infinity : at - 1, ArrowRight: at + 1, Home: 0, End: Infinity }[event.key];
    if (event.altKey || event.metaKey) return;
    if (next !== undefined) {
      const anchor = event.shiftKey ? (own.anchor ?? own.cursor) : undefined;
      point(bars[Math.max(0, Math.min(bars.length - 1, next))]?.from, anchor);
    } else if (event.key === 'Enter') narrow();
    else if (event.key === 'Escape') point(undefined);
    else return;
    event.preventDefault();
  };
  return h(
    'div',
    {
      id: 'plot',
      tabindex: 0,
      role: 'slider',
      'aria-valuemin': 0,
      'aria-valuemax': bars.length,
      'aria-valuenow': indexOf() + 1,
      'aria-valuetext': describe(),
      'aria-label': 'Histogram. Arrow keys choose a bar, Shift adds more, and Enter narrows the time to them.',
      onkeydown,
      onpointerdown: (event) => {
        if (event.button !== 0) return;
        part('plot').setPointerCapture(event.pointerId);
        point(under(event), under(event));
      },
      onpointermove: (event) => point(under(event), event.buttons === 0 ? undefined : own.anchor),
      onpointerup: () => own.anchor !== undefined && narrow(),
      onpointercancel: () => point(undefined),
      onpointerleave: () => point(undefined),
      onblur: () => point(undefined),
    },
    scale.view,
    timeAxis([span.from, ...bars.map(({ to }) => to)], zone),
    svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' }, ...rects),
    shade?.(share),
    h('div', { id: 'pointed' }, pointed()),
  );
}

function spanOf(bars: Bar[]) {
  return { from: Number(bars[0]?.from), to: Number(bars.at(-1)?.to) };
}

// Draws the histogram of rows over time. Dragging in it selects a time range.

import { keyText } from '../../base/api.ts';
import type { Child } from '../../base/dom.ts';
import { button, h, rowCount } from '../../base/dom.ts';
import { seriesChooser } from '../../base/series-chooser.ts';
import { isTimeField } from '../../base/time.ts';
import { valueLabel } from '../cards/cards.ts';
import { missingBeforeMs } from '../coverage.ts';
import type { KeysPage } from '../keys.ts';
import { timeFieldOf } from '../query.ts';
import { offerValue } from '../value-menu.ts';
import { entry, partsOf, plot, sumOf } from './plot.ts';
import { leftOutNote } from './time-counts.ts';
import { rangePicker, showSpan, zoomOut } from './time-picker.ts';
import { type Chart, chosenSeries, isOutdated, loadTimeline, seriesMax } from './timeline.ts';

const unitNames: Record<string, string> = {
  s: 'second',
  m: 'minute',
  h: 'hour',
  d: 'day',
  w: 'week',
  mo: 'month',
  y: 'year',
};

export function timelineView(page: KeysPage) {
  const { place, host, timeline } = page;
  const table = host.table();
  const field = timeFieldOf(place, table);
  if (field === undefined) return undefined;
  const { chart, extent, problem } = timeline;
  const isBusy = isOutdated(page);
  const select = (
    title: string,
    name: 'time' | 'split' | 'every',
    all: string[],
    textOf: (value: string) => string,
  ) => {
    const current = name === 'time' ? field : keyText(place[name]);
    const onchange = ({ target }: { target: HTMLSelectElement }) =>
      location.assign(
        page.address({ [name]: encodeURIComponent(target.value), after: '', ...(name === 'split' && { series: '' }) }),
      );
    const options = [...new Set([...all, current])].map((value) =>
      h('option', { value, selected: value === current }, textOf(value)),
    );
    return h('select', { id: `timeline-${name}`, 'aria-label': title, title, onchange }, options);
  };
  const splits = [...page.columns.keys()].filter((name) => name !== '' && !isTimeField(table, name));
  const hasRange = place.from !== '' || place.to !== '';
  const drawn = chart?.step.text;
  const intervals = ['', ...(chart?.choices ?? []).map(({ text }) => text)];
  const auto = drawn && place.every === '' ? `${perText(drawn)} (auto)` : 'auto';
  const isUnfit = drawn && !isBusy && place.every !== '' && place.every !== drawn;
  const notes = [
    isUnfit && `For this range, the bars are ${perText(drawn)}.`,
    extent && leftOutNote(hasRange ? { ...extent, distant: 0 } : extent),
    chart?.note,
  ];
  const retry = () => {
    timeline.question = '';
    void loadTimeline(page);
  };
  const isPartial = !page.readsLog && missingBeforeMs(page) !== undefined;
  let absence: Child | Child[] = page.log?.isRunning === false ? 'Nothing was counted.' : 'Counting …';
  if (problem) {
    absence = [`The histogram is missing. ${problem.message} `, button('Try again', retry, { class: 'link' })];
  } else if (extent && !isBusy) {
    absence =
      extent.timeless > 0 ? 'No row has a time to draw.' : `There are no rows ${isPartial ? 'in memory ' : ''}to draw.`;
  }
  return h(
    'section',
    { id: 'timeline', 'aria-label': 'Rows over time', 'aria-busy': isBusy && 'true' },
    h(
      'div.tools',
      rangePicker(page, field),
      hasRange && button('Zoom out', () => zoomOut(page, field), { id: 'zoom-out' }),
      select('Time field', 'time', table?.timeFields ?? [], String),
      select('Split by', 'split', ['', ...splits], (name) => (name ? `by ${name}` : 'No split')),
      select('Interval', 'every', intervals, (step) => (step ? perText(step) : auto)),
      h('p.hint', { id: 'timeline-notes' }, notes.filter(Boolean).join(' ')),
    ),
    chart
      ? plot(chart, {
          pointer: timeline,
          countText: rowCount,
          onChoose: (span) => isOutdated(page) || showSpan(page, field, span),
          shade: (share) => shadeView(page, share),
        })
      : h('p.absent', { class: isPartial ? 'absent shaded' : 'absent' }, h('span', absence)),
    // This element always stands here, because a redraw that moved the chooser would close its panel.
    h('div', chart && chart.series.length > 0 && legend(page, chart)),
    chart && valueChooser(page, chart),
  );
}

/** @param step such as 15m */
function perText(step: string) {
  const [, amount, unit = ''] = /^(\d+)(s|mo|m|h|d|w|y)$/.exec(step) ?? [];
  if (amount === undefined) return step;
  return amount === '1' ? `per ${unitNames[unit]}` : `per ${amount} ${unitNames[unit]}s`;
}

function valueChooser(page: KeysPage, { series, offered }: Chart) {
  if (offered === undefined) return undefined;
  const shown = chosenSeries(page.place) ?? series.map(({ json }) => json);
  const values = [...offered.top, ...series.filter(({ json }) => !offered.top.some((each) => each.json === json))];
  const all = values.map(({ json, rows }) => ({ key: json, label: valueLabel(json, true), rows }));
  const choose = (keys: string[] | undefined) =>
    location.replace(page.address({ series: keys ? encodeURIComponent(`[${keys}]`) : '' }));
  return seriesChooser({ id: 'series', noun: 'values', all, hasMore: !offered.isWhole, shown, max: seriesMax, choose });
}

function legend(page: KeysPage, chart: Chart) {
  const field = keyText(page.place.split);
  const items = partsOf(chart, sumOf(chart, chart.bars)).map((series) => {
    const { json, rows } = series;
    if (json === undefined) return rows > 0 && h('li', h('span', entry(chart, series)));
    const onclick = ({ currentTarget }: { currentTarget: HTMLElement }) =>
      offerValue(page, { field, json, opener: currentTarget });
    return h('li', h('button', { type: 'button', onclick, 'aria-haspopup': 'dialog' }, entry(chart, series)));
  });
  return h('ul.legend', { 'aria-label': `Legend of ${field}`, inert: isOutdated(page) }, items);
}

/**
 * Shades the time whose bars may lack rows. A read of the log that has not ended covers offsets but no span of time,
 * so all its bars are shaded.
 */
function shadeView(page: KeysPage, share: (ms: number) => number) {
  const { log } = page;
  const width = log ? (log.isAtEnd ? 0 : 100) : Math.min(100, share(missingBeforeMs(page) ?? -Infinity));
  const text = log ? 'Counted only in part' : '← Not in memory';
  return width > 0 && h('div.shade', { style: `width:${width}%` }, h('span', text));
}

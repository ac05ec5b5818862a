// The past of the page Changes: a histogram of writes, and the rows that differ between two moments.

import {
  type Bar,
  type CutJson,
  type DiffSummary,
  groupOf,
  groupsOf,
  type Tally,
  type WritesOverTime,
} from '../../query/past.ts';
import { counted } from '../../runtime/with-commas.ts';
import { changedAddress, type Place } from '../base/address.ts';
import { keyText } from '../base/api.ts';
import { recordTime } from '../base/cells.ts';
import { button, type Child, count, type EventAt, factList, h, verbatim } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { may } from '../base/rights.ts';
import { isoText, utc } from '../base/time.ts';
import { plot } from '../rows/timeline/plot.ts';
import { rangePicker, showSpan, spanText, zoomOut } from '../rows/timeline/time-picker.ts';
import { PastRead, progressView, rowsView } from './past-read.ts';
import { addedAndDeleted, byFields, type Selection, selectedIn } from './selection.ts';
import { openUndo } from './undo.ts';

const rowsMax = 50;
const talliesMax = 12;
const narrowings = {
  changed: 'Fields, such as price,tax.rate',
  author: 'Author',
  header: 'Header, such as release=42',
  filter: 'Filter, such as price>100',
} as const;

export class PastPage {
  readonly host: Host;
  readonly place: Place;
  read = new PastRead<DiffSummary>();
  readonly pointer = { cursor: undefined as number | undefined, anchor: undefined as number | undefined };
  readonly leave: AbortSignal;
  /** The time at which the page has read the log. Relative ends of the range count from it. */
  nowMs = Date.now();

  constructor(host: Host, place: Place, leave: AbortSignal) {
    this.host = host;
    this.place = place;
    this.leave = leave;
    this.load();
  }

  load() {
    const { host, place, leave } = this;
    this.read = new PastRead();
    this.nowMs = Date.now();
    const members = { limit: rowsMax, bars: innerWidth > 600 ? 150 : 50 };
    void this.read.run('/rpc/diff', place, members, host.options(leave), () => leave.aborted || host.render());
  }

  showRange(range: Partial<Place>) {
    location.assign(changedAddress(range));
  }

  view(): Child[] {
    const { read } = this;
    const { writes, result, problem } = read;
    return [
      h(
        'section',
        { id: 'timeline', 'aria-label': 'Writes over time' },
        h(
          'div.tools',
          rangePicker(this, recordTime),
          button('Zoom out', () => zoomOut(this, recordTime), { id: 'zoom-out' }),
          writes?.bursts.map((burst) => burstView(this, burst)),
        ),
        writes?.bars.length
          ? chartView(this, writes)
          : h('p.absent', writes ? 'Nobody has written in this range.' : ''),
      ),
      narrowingView(this),
      read.isRunning && progressView(read),
      problem && h('p.problem', { role: 'alert' }, problem.message),
      ...(result ? resultView(this, result) : []),
    ];
  }
}

function burstView(page: PastPage, { fromMs: from, toMs: to, writes }: Bar) {
  const text = `${count(writes)} writes stand out: ${spanText({ from, to }, page.host.zone)}`;
  const isShown = [from, to].map(isoText).join() === [page.place.from, page.place.to].map(keyText).join();
  return !isShown && button(text, () => showSpan(page, recordTime, { from, to }), { class: 'link burst' });
}

function chartView(page: PastPage, { bars: given }: WritesOverTime) {
  const { zone } = page.host;
  const first = given[0]!;
  const last = given.at(-1)!;
  const stepMs = first.toMs - first.fromMs;
  const [from = 0, to = 0] = [page.place.from, page.place.to].map((end) => zone.moment(keyText(end), page.nowMs));
  // An end that is no time, or that lies far from all writes, does not widen the chart.
  const reach = (ms: number) => (ms > 0 && ms < 200 * stepMs ? Math.ceil(ms / stepMs) * stepMs : 0);
  const counts = new Map(given.map(({ fromMs, writes }) => [fromMs, writes]));
  const bars = [];
  for (let at = first.fromMs - reach(first.fromMs - from); at < last.toMs + reach(to - last.toMs); at += stepMs) {
    bars.push({ from: at, to: at + stepMs, rows: counts.get(at) ?? 0, parts: [] });
  }
  return plot(
    { bars, series: [], zone, range: { from: -Infinity, to: Infinity } },
    {
      pointer: page.pointer,
      countText: (writes) => counted(writes, 'write'),
      onChoose: (span) => showSpan(page, recordTime, span),
    },
  );
}

function narrowingView(page: PastPage) {
  const onsubmit = (event: EventAt<HTMLFormElement>) => {
    event.preventDefault();
    const inputs = [...event.currentTarget.querySelectorAll('input')];
    page.showRange(Object.fromEntries(inputs.map(({ name, value }) => [name, encodeURIComponent(value.trim())])));
  };
  const inputs = Object.entries(narrowings).map(([name, title]) =>
    h('input', {
      name,
      value: keyText(page.place[name as keyof Place]),
      placeholder: title,
      'aria-label': title,
      ...verbatim,
    }),
  );
  return h('form.toolbar', { id: 'narrowing', onsubmit }, inputs, h('button', 'Narrow'));
}

function resultView(page: PastPage, result: DiffSummary): Child[] {
  const { host, place, read } = page;
  const { counts, fields, authors, notes, since, until } = result;
  const groups = groupsOf(result);
  const total = groups.reduce((sum, { rows }) => sum + rows, 0);
  const selected = selectedIn(place);
  const link = (text: string, selection: Selection) => h('a', { href: changedAddress(selection) }, text);
  const isNarrowed = selected.fields !== undefined || selected.only !== undefined;
  const hasWholeRows = groups.some(({ group, rows }) => rows > 0 && (group === 'added' || group === 'deleted'));
  const tallies = (all: readonly Tally[], nameView: (name: string) => Child) =>
    all.length > 0 &&
    all.slice(0, talliesMax).map(({ name, rows }) => h('span.tally', nameView(name), ` ${count(rows)}`));
  const authorLink = (name: string) => h('a', { href: changedAddress({ author: encodeURIComponent(name) }) }, name);
  const isClear = since.earliest === undefined && until.earliest === undefined;
  const reload = () => {
    page.load();
    host.render();
  };
  const undo = () => openUndo(host, place, { ...result, topicId: read.topicId }, page.leave, reload);
  const rows = groups.flatMap(({ group }) => read.rows.filter((row) => groupOf(row, result) === group));
  return [
    h(
      'div.actions',
      h('strong', { id: 'diff-counts' }, groups.map((each) => `${count(each.rows)} ${each.words}`).join(', ')),
      total > 0 &&
        may(host.table(), 'write') &&
        button(selected.fields ? `Undo ${selected.fields.join(', ')}…` : 'Undo…', undo, {
          id: 'undo',
          class: 'primary',
          disabled: !isClear,
        }),
      isNarrowed && link('Show all changes', { changed: '', only: '' }),
      counts.changed > 0 && hasWholeRows && link('Show only added and deleted rows', addedAndDeleted),
    ),
    h(
      'div',
      { id: 'diff-facts' },
      factList([
        ['Since', cutView(page, since, 'from')],
        ['Until', cutView(page, until, 'to')],
        ['Only', selected.only !== undefined && `${selected.only.join(' and ')} rows`],
        ['Past', result.keptPast?.message],
        ['Fields', tallies(fields, (name) => link(name, byFields([name])))],
        ['Authors', tallies(authors, authorLink)],
      ]),
    ),
    !selected.fields && fields.length > 1 && h('p.hint', 'Click a field to see and undo only its changes.'),
    ...notes.map(({ message }) => h('p', { class: 'problem advice' }, message)),
    total > 0 && rowsView(rows, result, place, host.context()),
    rows.length < total &&
      h('p.hint', `The list has up to ${rowsMax} rows of each kind. "bitacora diff --json" prints all.`),
  ];
}

function cutView({ host: { zone } }: PastPage, { time, position, earliest, latest }: CutJson, end: 'from' | 'to') {
  const times = time === undefined ? [] : new Set([zone, utc].map((each) => each.text(Date.parse(time))));
  const link = (text: string, to = '') => h('a', { href: changedAddress({ [end]: encodeURIComponent(to) }) }, text);
  const choice = earliest && [
    ' Take ',
    link('the earliest', earliest),
    ' or ',
    link('the latest', latest),
    ' position.',
  ];
  return [[...times].join(' = '), h('span.muted', ` position ${position}`), ...(choice || [])];
}

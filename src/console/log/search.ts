// The Search page, which looks through the logs of many topics, and shows the matches on one time line.

import { termsOf, tokensOf } from '../../query/short-filter.ts';
import { addressOf, type Place } from '../base/address.ts';
import { keyText, type Table } from '../base/api.ts';
import { cellsOf, hasNullValue, recordKey, recordTime } from '../base/cells.ts';
import { button, count, duration, h, opening, part, verbatim } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { mayReadLog } from '../base/rights.ts';
import { cellView, unitMs } from '../base/time.ts';
import { fieldView } from '../base/value.ts';
import { prominence } from '../rows/chooser.ts';
import { Completion, filterBar, learnNames } from '../rows/filter/filter.ts';
import { moveFocus } from '../rows/list.ts';
import { recordKeyView } from '../rows/rows.ts';
import { rangePicker } from '../rows/timeline/time-picker.ts';
import { bodiesOf, idOf, LogRead, type LogRow } from './read.ts';
import { absenceOf, gapsView, progressView, recordView } from './read-view.ts';

/** In the log, each topic is a table of records, whose only known time is `$record.time`. */
const anyTopic = { rows: 'records', timeFields: [recordTime] } as Table;
const shownFieldsMax = 12;
const shownTopicsMax = 12;
const huesMax = 6;
const quoted = String.raw`"(?:[^"\\]|\\.)*"`;
/** Captures a phrase in double quotes. The other branches skip the quotes that belong to a condition. */
const phrase = new RegExp(String.raw`\{.*\}|[=<>]\s*(?:\[.*?\]|${quoted})|${quoted}\s*[!^~]?[=<>]|(${quoted})`, 'g');

const isCondition = (term: string) => /^\{|.[=<>]/s.test(term);
const isSyntax = (token: string) => /^(?:[()]|or|and)$/i.test(token);

/** Splits the text of the search box into its words and its conditions. With `or`, each word becomes a condition. */
export function splitSearch(text: string) {
  const phrases: string[] = [];
  const rest = text.replace(phrase, (all, own: string | undefined) => {
    if (own === undefined) return all;
    phrases.push(own);
    return ' ';
  });
  if (tokensOf(rest).some((token) => /^or$/i.test(token))) {
    const search = (sought: string) => ` ${JSON.stringify({ $search: sought })} `;
    const tokens = tokensOf(text.replace(phrase, (all, own?: string) => (own ? search(own.slice(1, -1)) : all)));
    const conditions = tokens.map((token) => (isCondition(token) || isSyntax(token) ? token : search(token).trim()));
    return { words: '', conditions: conditions.join(' ') };
  }
  const terms = termsOf(rest);
  return {
    words: [...phrases, ...terms.filter((term) => !isCondition(term))].join(' '),
    conditions: terms.filter(isCondition).join(' '),
  };
}

/** Formats the time between two steps in two units, such as 1 min 29 s. */
function stepText(ms: number) {
  const { s = 0, m = 0, h: hour = 0, d = 0 } = unitMs;
  const [unit, smaller] = ms >= 2 * d ? [d, hour] : ms >= hour ? [hour, m] : ms >= m ? [m, s] : [s, 1];
  return `+${duration(ms)}${ms >= unit && ms % unit >= smaller ? ` ${duration(ms % unit)}` : ''}`;
}

function questionOf({ filter, topics, from, to, zone }: Place) {
  return JSON.stringify([filter, topics, from, to, zone]);
}

export class SearchPage {
  readonly host: Host;
  place: Place;
  /** The read for the URL's question. It is undefined until the user starts it. */
  found: LogRead | undefined;
  readsToEnd = false;
  completion = new Completion();

  constructor(host: Host) {
    this.host = host;
    this.place = host.place();
  }

  /** Shows the URL's search, but does not run it: any web page can link here, and a search may read for long. */
  visit(place: Place) {
    if (questionOf({ ...place, zone: '' }) !== questionOf({ ...this.place, zone: '' })) {
      this.cancel();
      this.found = undefined;
      // A redraw skips an input that has the focus.
      const focused = document.activeElement;
      if (focused instanceof HTMLInputElement && (focused.name === 'filter' || focused.name === 'topics')) {
        focused.value = keyText(place[focused.name]);
      }
    }
    this.place = place;
  }

  cancel() {
    this.found?.stop();
  }

  address(change: Partial<Place>) {
    const { filter, topics, from, to, key, zone } = { ...this.place, ...change };
    return addressOf('search', { table: '', filter, topics, from, to, key, zone });
  }

  /** Puts the controls into the URL. It runs the search, unless only the range of an empty box has changed. */
  showRange(range: Partial<Place>) {
    const typed = (name: string) =>
      encodeURIComponent(part('main').querySelector<HTMLInputElement>(`[name=${name}]`)!.value.trim());
    const next = { ...this.place, ...range, filter: typed('filter'), topics: typed('topics') };
    const isSame = questionOf(next) === questionOf(this.place);
    const runs = this.found !== undefined || next.filter !== '' || range.from === undefined;
    location.assign(this.address({ ...next, key: isSame ? next.key : '' }));
    this.place = this.host.place();
    if (runs) this.start(false);
  }

  start(readsToEnd: boolean) {
    this.cancel();
    this.readsToEnd = readsToEnd;
    this.found = new LogRead(() => this.host.render());
    void this.readPage(this.found);
  }

  /** Returns the names to search. On a node, the default has only the tables whose log the user may read. */
  tables() {
    const names = keyText(this.place.topics)
      .split(/[\s,]+/)
      .filter(Boolean);
    const all = this.host.tables();
    if (names.length > 0) return names;
    return this.host.explore() || !all.some(({ keepFields }) => keepFields)
      ? ['*']
      : all.filter(mayReadLog).map(({ table }) => table);
  }

  async readPage(found: LogRead) {
    const { words, conditions } = splitSearch(keyText(this.place.filter));
    const place = {
      ...this.place,
      time: '',
      search: encodeURIComponent(words),
      filter: encodeURIComponent(conditions),
    };
    const context = { table: anyTopic, zone: this.host.zone };
    await found.readPage(bodiesOf(place, context, { tables: this.tables(), readToEnd: this.readsToEnd }));
    learnNames(this.completion, [...found.rows.values()]);
  }

  view() {
    const { place, found, host } = this;
    const search = () => this.showRange({});
    const detail =
      found && place.key !== '' && recordView(found.rows.get(keyText(place.key)), this.address({ key: '' }), host.zone);
    const box = { label: 'Words and conditions', placeholder: 'ORD-10643 level=error', action: 'Search' };
    const topics = h('input', {
      name: 'topics',
      value: keyText(place.topics),
      placeholder: 'All topics, or orders, pay*',
      'aria-label': 'Topics',
      ...verbatim,
      onkeydown: ({ key }) => {
        if (key === 'Enter') search();
      },
    });
    const advice =
      place.filter === ''
        ? 'Type an id to see its way through all topics, on one time line. Put text with spaces or = in double quotes.'
        : 'Press Search to read the log. A link does not start the search, because it may read a lot.';
    return [
      h('h1.hidden', 'Search'),
      h(
        'div',
        { id: 'browser', class: detail ? 'open' : 'wide' },
        h(
          'section',
          { id: 'list', 'aria-label': 'Records' },
          h(
            'div.toolbar',
            { id: 'question', role: 'search' },
            topics,
            h('div.tools', rangePicker(this, recordTime)),
            filterBar(this.completion, keyText(place.filter), search, box),
          ),
          found ? this.resultView(found) : h('p.empty', advice),
        ),
        h('section', { id: 'detail', 'aria-label': 'Chosen record', tabindex: -1 }, detail),
      ),
    ];
  }

  resultView(found: LogRead) {
    // The log comes newest first, so reversing it keeps records of one millisecond in the order of their offsets.
    const rows = [...found.rows.values()].reverse().sort((a, b) => a.timestamp - b.timestamp);
    const topics = [...new Set(rows.map(({ table }) => table))].sort();
    const counted = (all: unknown[], noun: string) => `${count(all.length)} ${noun}${all.length === 1 ? '' : 's'}`;
    const stop = () => {
      found.stop();
      this.host.render();
    };
    const hints = (found.result?.hints ?? []).map(({ message }) => h('p', { class: 'problem advice' }, message));
    const hasFailed = found.wasRefused;
    const state = found.running
      ? 'Reading the log …'
      : !found.isAtEnd && 'Only a part of the log was read. More may match.';
    return [
      !hasFailed &&
        h(
          'div.result',
          { id: 'result', tabindex: -1, 'data-keeps-focus': true },
          h(
            'p',
            { role: 'status' },
            h('strong', `${counted(rows, 'record')} in ${counted(topics, 'topic')}`),
            h('span.muted', state),
          ),
          found.running && progressView(found),
          found.running
            ? button('Stop', stop, { id: 'log-action' })
            : !found.isAtEnd &&
                button(found.result ? 'Find more' : 'Go on', () => this.readPage(found), { id: 'log-action' }),
        ),
      gapsView([found], () => this.start(true)),
      ...hints,
      searchedView(found),
      rows.length > 0 ? this.stepsView(rows, topics) : !hasFailed && h('p.empty', absenceOf(found, 'record')),
    ];
  }

  stepsView(rows: LogRow[], topics: string[]) {
    const context = { table: anyTopic, zone: this.host.zone };
    const titles = ['Time', 'After', 'Topic', 'Key', 'Content'].map((title) => h('th', { scope: 'col' }, title));
    const steps = rows.map((row, at) => {
      const key = encodeURIComponent(idOf(row));
      const href = this.address({ key });
      const cells = cellsOf(row);
      const before = rows[at - 1];
      const time = cellView(cells.get(recordTime)?.json, recordTime, context) ?? row.key;
      return h(
        'tr',
        { id: `step-${key}`, onclick: opening(href), style: `--hue:var(--hue${topics.indexOf(row.table) % huesMax})` },
        h('th', { scope: 'row' }, h('a', { href, 'aria-current': key === this.place.key && 'true' }, time)),
        h('td.number', before && stepText(row.timestamp - before.timestamp)),
        h('td.topic', row.table),
        h('td.own-key', recordKeyView(cells.get(recordKey)?.json)),
        h('td.content', hasNullValue(row) ? h('strong', 'Deleted or null') : contentOf(row)),
      );
    });
    const table = h('table.rows', { onkeydown: moveFocus }, h('thead', h('tr', titles)), h('tbody', steps));
    return h('div.scroll', { id: 'steps' }, table);
  }
}

/** Names the topics that were searched. If nothing was found, it also says what is uncertain about their formats. */
function searchedView({ tables, rows }: LogRead) {
  const names = tables.map(({ table }) => table);
  const others = names.length > shownTopicsMax ? `, and ${count(names.length - shownTopicsMax)} more` : '';
  const doubts = tables.flatMap(({ table, doubts = [] }) => doubts.map((doubt) => `${table}: ${doubt}`));
  return h(
    'div',
    { id: 'searched' },
    names.length > 0 && h('p.muted', `Searched in ${names.slice(0, shownTopicsMax).join(', ')}${others}.`),
    rows.size === 0 && doubts.map((doubt) => h('p.muted', doubt)),
  );
}

/** Shows the first fields of a record in one line. A dead letter's reason and a message come first. */
function contentOf(row: LogRow) {
  const isContent = (name: string) => !name.startsWith('$record') || name === '$record.value' || prominence(name) > 0;
  return [...cellsOf(row)]
    .filter(([name, { json, isParent }]) => !isParent && json !== 'null' && isContent(name))
    .sort(([a], [b]) => prominence(b) - prominence(a))
    .slice(0, shownFieldsMax)
    .flatMap(([name, { json }]) => [
      h('span.muted', `${prominence(name) > 1 ? 'reason' : name} `),
      fieldView(json),
      ' ',
    ]);
}

// The Search page, which looks through the logs of many topics, and shows the matches on one time line.

import { termsOf, tokensOf } from '../../query/short-filter.ts';
import { counted } from '../../runtime/with-commas.ts';
import { addressOf, type Place } from '../base/address.ts';
import { keyText } from '../base/api.ts';
import { recordTime } from '../base/cells.ts';
import { button, count, duration, h, opening, part, verbatim } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { mayName, mayReadLog } from '../base/rights.ts';
import { unitMs } from '../base/time.ts';
import { aroundIcon } from '../rows/around-button.ts';
import { type Card, cardList, chosenFields, toggledColumns } from '../rows/cards/cards.ts';
import { csvOf, download, recordColumns } from '../rows/download.ts';
import { cancelDownload, type Download, downloadButton } from '../rows/download-button.ts';
import { Completion, filterBar, learnNames } from '../rows/filter/filter.ts';
import { soughtAt } from '../rows/filter/highlight.ts';
import { moveFocus } from '../rows/list.ts';
import { whereOf } from '../rows/query.ts';
import { rangePicker } from '../rows/timeline/time-picker.ts';
import { LogCards } from './log-cards.ts';
import { rowsToSave } from './log-download.ts';
import { bodiesOf, idOf, LogRead, type LogRow } from './read.ts';
import { absenceOf, gapsView, progressView } from './read-view.ts';
import { aroundOf, recordView } from './record-panel.ts';
import { anyTopic, keyAndContent, timeView } from './record-view.ts';
import { type TimeFields, timeFieldsIn } from './search-times.ts';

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

function namesDate({ filter }: Place) {
  return /\d{4}-\d\d-\d\d/.test(splitSearch(keyText(filter)).conditions);
}

export class SearchPage {
  readonly host: Host;
  place: Place;
  /** The read for the URL's question. It is undefined until the user starts it. */
  found: LogRead | undefined;
  readsToEnd = false;
  /** The time fields of the searched topics. It is undefined until a condition needs them. */
  times: TimeFields | undefined;
  completion = new Completion();
  cards: Map<string, Card> = new Map();
  counter: LogCards = new LogCards(this);
  download: Download = {};

  constructor(host: Host) {
    this.host = host;
    this.place = host.place();
  }

  /** Shows the URL's search, but does not run it: any web page can link here, and a search may read for long. */
  visit(place: Place) {
    const { zone } = namesDate(place) ? place : this.place;
    if (questionOf({ ...place, zone }) !== questionOf(this.place)) {
      this.cancel();
      this.found = undefined;
      // A redraw skips an input that has the focus.
      const focused = document.activeElement;
      if (focused instanceof HTMLInputElement && (focused.name === 'filter' || focused.name === 'topics')) {
        focused.value = keyText(place[focused.name]);
      }
    }
    const isSameOrder = place.sort === this.place.sort;
    this.place = place;
    if (this.found && !isSameOrder) this.readRows();
    else this.loadCards();
  }

  cancel() {
    this.found?.stop();
    this.counter.stop();
    cancelDownload(this);
  }

  address(change: Partial<Place>) {
    const { filter, topics, from, to, key, zone, sort, columns } = { ...this.place, ...change };
    return addressOf('search', { table: '', filter, topics, from, to, key, zone, sort, columns });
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
    this.counter.reset();
    this.readsToEnd = readsToEnd;
    this.times = undefined;
    this.readRows();
  }

  readRows() {
    this.found?.stop();
    cancelDownload(this);
    this.found = new LogRead(() => this.host.render());
    if (namesDate(this.place) && this.host.zone.name !== 'UTC') {
      this.found.prepare = async (signal) => {
        const whereWith = (fields: TimeFields) =>
          whereOf(this.question, { table: { ...anyTopic, ...fields }, zone: this.host.zone });
        this.times ??= await timeFieldsIn(this.host, this.tables(), whereWith, signal);
      };
    }
    void this.readPage(this.found);
  }

  /** Returns the names to search. On a node, the default has only the tables whose log the user may read. */
  tables() {
    const names = keyText(this.place.topics)
      .split(/[\s,]+/)
      .filter(Boolean);
    const all = this.host.tables();
    if (names.length > 0) return names;
    const isAnySpecial = all.some(({ keepFields, keepWhere, log }) => keepFields || keepWhere || log);
    if (this.host.explore() || !isAnySpecial) return ['*'];
    // A view would repeat the records of its table, and refuse conditions on the fields that it hides.
    const readable = all.filter(mayReadLog);
    const whole = readable.filter(({ view }) => !view);
    return (whole.length > 0 ? whole : readable).map(({ table }) => table);
  }

  /** The address with the words and the conditions apart, as a table's page has them. */
  get question(): Place {
    const { words, conditions } = splitSearch(keyText(this.place.filter));
    return { ...this.place, time: '', search: encodeURIComponent(words), filter: encodeURIComponent(conditions) };
  }

  get context() {
    const names = this.tables();
    const timeless = this.host.tables().find((each) => names.includes(each.table) && !mayName(each, recordTime));
    return { table: { ...anyTopic, ...(timeless?.fields && { fields: timeless.fields }) }, zone: this.host.zone };
  }

  /** Whether the conditions still wait for `times`, without which a request would read their times as UTC. */
  get lacksTimes() {
    return this.found?.prepare !== undefined && this.times === undefined;
  }

  get filterContext() {
    const { table, zone } = this.context;
    return { table: { ...table, ...this.times }, zone };
  }

  get bodyOf() {
    return bodiesOf(this.question, this.filterContext, { tables: this.tables(), readToEnd: this.readsToEnd });
  }

  get sought() {
    return soughtAt(this.question, this.filterContext);
  }

  /** The fields to sort by, unless the records stand on the time line. */
  get sort() {
    return this.place.sort === '' ? undefined : keyText(this.place.sort).split(',');
  }

  ordered(rows: LogRow[]) {
    // The log comes newest first, so reversing it keeps records of one millisecond in the order of their offsets.
    return this.sort ? rows : rows.toReversed().sort((a, b) => a.timestamp - b.timestamp);
  }

  async readPage(found: LogRead) {
    this.counter.retry();
    // `bodyOf` has the time fields only after the read has prepared them.
    await found.readPage((members) => this.bodyOf(members), { sort: this.sort });
    learnNames(this.completion, [...found.rows.values()]);
    this.loadCards();
    this.host.render();
  }

  /** Counts the cards once the rows are read, so that the node can answer from what that read keeps. */
  loadCards() {
    const { found } = this;
    if (found && !found.running && !found.wasRefused && !this.lacksTimes) {
      void this.counter.load(this.bodyOf, this.context, [...found.rows.values()]);
    }
  }

  toggleCard(field: string) {
    location.assign(this.address({ columns: toggledColumns(this.place, field) }));
  }

  save(found: LogRead) {
    return download(this, 'search', async (saving) => {
      const contents = await rowsToSave(found, this.bodyOf, this.sort, saving);
      const rows = this.ordered(contents.rows);
      const topics = rows.map(({ table }) => table);
      return { ...contents, csv: csvOf(rows, recordColumns(rows), topics) };
    });
  }

  view() {
    const { place, found, host } = this;
    const search = () => this.showRange({});
    const detail =
      found &&
      place.key !== '' &&
      recordView(found.rows.get(keyText(place.key)), this.address({ key: '' }), host, this.sought);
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

  toolsView(found: LogRead) {
    const names = [...this.completion.known].sort();
    const sort = keyText(this.place.sort);
    const orders = names.filter((name) => !/^-|,/.test(name)).flatMap((name) => [name, `-${name}`]);
    const orderText = (order: string) =>
      order.startsWith('-') ? `${order.slice(1)}, descending` : `${order}, ascending`;
    const open = chosenFields(this.place);
    return h(
      'div.tools',
      { id: 'search-tools' },
      h(
        'select',
        {
          'aria-label': 'Sort by',
          onchange: ({ target }) => location.assign(this.address({ sort: encodeURIComponent(target.value) })),
        },
        [...new Set(['', ...orders, sort])].map((value) =>
          h('option', { value, selected: value === sort }, value === '' ? 'Order: time line' : orderText(value)),
        ),
      ),
      h(
        'select',
        { 'aria-label': 'Count the values of a field', onchange: ({ target }) => this.toggleCard(target.value) },
        ['', ...names.filter((name) => !open.includes(name))].map((value) =>
          h('option', { value }, value || 'Values of …'),
        ),
      ),
      !this.lacksTimes && downloadButton(this, () => this.save(found)),
    );
  }

  cardsView() {
    const { words, conditions } = splitSearch(keyText(this.place.filter));
    const apply = (filter: string) => {
      part('filter').querySelector('input')!.value = `${words} ${filter}`.trim();
      this.showRange({});
    };
    const toggle = (field: string) => this.toggleCard(field);
    return cardList(this, { filter: conditions, apply, toggle, reload: () => this.loadCards() }, false);
  }

  resultView(found: LogRead) {
    const rows = this.ordered([...found.rows.values()]);
    const running = found.running ? found : this.counter.read;
    const topics = [...new Set(rows.map(({ table }) => table))].sort();
    const stop = () => {
      this.cancel();
      this.host.render();
    };
    const hints = (found.result?.hints ?? []).map(({ message }) => h('p', { class: 'problem advice' }, message));
    const hasFailed = found.wasRefused;
    let state: string | false = !found.isAtEnd && 'Only a part of the log was read. More may match.';
    if (running) state = 'Reading the log …';
    else if (this.sort && found.result?.after) {
      state = `These are the first of ${count(found.result.matches)} in this order.`;
    }
    const mayGoOn = !found.isAtEnd && !found.isStuck;
    const action = found.result && !found.wasCut ? 'Find more' : 'Go on';
    return [
      (!hasFailed || this.sort !== undefined) &&
        h(
          'div.result',
          { id: 'result', tabindex: -1, 'data-keeps-focus': true },
          h(
            'p',
            { role: 'status' },
            h('strong', `${counted(rows.length, 'record')} in ${counted(topics.length, 'topic')}`),
            h('span.muted', [state, this.download.text].filter(Boolean).join(' ')),
          ),
          running && progressView(running),
          running
            ? button('Stop', stop, { id: 'log-action' })
            : mayGoOn && button(action, () => this.readPage(found), { id: 'log-action' }),
          this.toolsView(found),
        ),
      this.download.problem && h('p.problem', { role: 'alert' }, this.download.problem),
      gapsView([found], () => this.start(true)),
      ...hints,
      searchedView(found),
      !hasFailed &&
        h(
          'div',
          { id: 'data' },
          this.cardsView(),
          rows.length > 0 ? this.stepsView(rows, topics) : h('p.empty', absenceOf(found, 'record')),
        ),
    ];
  }

  stepsView(rows: LogRow[], topics: string[]) {
    const { host, sought, sort } = this;
    const titles = ['Time', !sort && 'After', 'Topic', 'Key', 'Content'].map(
      (title) => title && h('th', { scope: 'col' }, title),
    );
    const steps = rows.map((row, at) => {
      const key = encodeURIComponent(idOf(row));
      const href = this.address({ key });
      const around = aroundOf(row, host, sought);
      const before = rows[at - 1];
      const time = timeView(row, host.zone);
      return h(
        'tr',
        { id: `step-${key}`, onclick: opening(href), style: `--hue:var(--hue${topics.indexOf(row.table) % huesMax})` },
        h(
          'th',
          { scope: 'row' },
          h('a', { href, 'aria-current': key === this.place.key && 'true' }, time),
          around && aroundIcon(around),
        ),
        !sort && h('td.number', before && stepText(row.timestamp - before.timestamp)),
        h('td.topic', row.table),
        keyAndContent(row, sought),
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

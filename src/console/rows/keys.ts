// The state of the Rows page, which follows the URL and the table's changes. keys-view.ts draws it.

import { addressOf, type Place, unfiltered } from '../base/address.ts';
import { ApiError, keyText, type Table, watch } from '../base/api.ts';
import { cellsOf, changedCells, columnsOf, recordTime } from '../base/cells.ts';
import { pause, restAfter } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { mayReadLog, noRightNote, prefixesOf, showsRecords } from '../base/rights.ts';
import { isTimeField } from '../base/time.ts';
import type { LogEnds, TableLog } from '../log/table-log.ts';
import { type Card, loadCards } from './cards/cards.ts';
import { closeCellEditor } from './cell-editor.ts';
import { type Lead, shownColumns } from './chooser.ts';
import { learnTypes, type QuotedNumbers, typeOf } from './column-types.ts';
import { missingBeforeMs } from './coverage.ts';
import { cancelDownload, type Download } from './download-button.ts';
import { Completion, learnNames } from './filter/filter.ts';
import { type Box, showSearch } from './filter/search.ts';
import { KeyPanel, load as loadKey, showTab } from './key/key.ts';
import {
  followsClock,
  isNarrowed,
  isQuery,
  liveBody,
  newestFirst,
  type Page,
  readCount,
  readPage,
  timeFieldOf,
  watchParameters,
} from './query.ts';
import { loadTimeline, Timeline } from './timeline/timeline.ts';
import { closeValueMenu } from './value-menu.ts';

interface Live {
  query: string;
  stop: AbortController;
  problem?: Error | undefined;
}

const pageKeys = 100;
/** With a time filter such as "last hour", the page reloads this often, because rows age out. */
const clockEveryMs = 5_000;

export class KeysPage {
  readonly host: Host;
  place: Place;
  panel: KeyPanel;

  /** Whether a click on a cell edits it. */
  isEditing = false;
  /** The cursor of each page that the user has visited. */
  trail = [''];
  /** Whether the user has asked for the log on this page. The URL alone is not enough: any web page can link here. */
  wantsLog = false;
  /** Whether the rows come from the log. `log` is then set as soon as its code has loaded. */
  readsLog = false;
  log: TableLog | undefined;
  logEnds: LogEnds | undefined;

  list: Page | undefined;
  /** The number of rows on all pages, or why the node could not count. */
  total: number | Error | undefined;
  problem: Error | undefined;
  /** Whether most values of the last page were JSON objects. */
  hasObjects = false;
  /** Each column's path, by name. The order stays as the user pages through rows. */
  columns: Map<string, string[]> = new Map();
  /** The columns in which some row has had a value. */
  filled: Set<string> = new Set();
  cards: Map<string, Card> = new Map();
  quotedNumbers: QuotedNumbers = new Map();
  timeline = new Timeline();

  /** The cells that the last update has changed, by key. */
  changed: Map<string, string[]> = new Map();
  /** Whether the URL has changed and its rows are still loading. */
  isBusy = false;
  /** Whether the rows or their count wait for the node to build columns. */
  isBuilding = false;
  /** Whether the table has changed since the last load began. */
  isStale = false;
  /** Whether a load or the pause after it is under way. Changes to the table cause no reload until it ends. */
  isResting = false;
  /** The length of the pause after the last load. */
  restMs = 0;
  isClosed = false;
  loading = new AbortController();
  /** The watch that keeps the rows current. */
  live: Live | undefined;
  download: Download = {};
  searchBox: Box = {};
  completion = new Completion();
  /** The message about the last edit, such as “Saved.” */
  done = { key: '', text: '' };

  /** @param before the address until now */
  constructor(host: Host, before: Place) {
    this.host = host;
    this.place = { ...before, table: '' };
    this.panel = new KeyPanel(this, '');
  }

  get isRecords() {
    return showsRecords(this.host.table());
  }

  get mayReadLog() {
    return this.host.table()?.rows === 'records' && mayReadLog(this.host.table());
  }

  get isView() {
    return this.host.table()?.view === true;
  }

  get showsRows() {
    const { place } = this;
    return this.hasObjects || this.isView || isQuery(place) || place.columns !== '' || place.fields !== '';
  }

  /** The first two columns of a table of records: the fields that the histogram plots and splits by. */
  get lead(): Lead {
    if (!this.isRecords) return undefined;
    const time = timeFieldOf(this.place, this.host.table()) ?? recordTime;
    return { time, split: keyText(this.place.split), filled: this.filled };
  }

  get shownNames() {
    return shownColumns([...this.columns.keys()], this.place.fields, this.lead);
  }

  /** Whether the URL selects all rows. A sort drops non-JSON values, but a table of records has none. */
  get isWholeTable() {
    const { place } = this;
    // The status has no count for a view.
    if (this.isView) return false;
    if (!this.isRecords) return place.prefix === '' && !isQuery(place);
    return !isNarrowed(place) && prefixesOf(this.host.table(), 'read').includes('');
  }

  /** @param name of a column */
  typeOf(name: string) {
    return isTimeField(this.host.table(), name) ? 'time' : typeOf(this.list?.rows ?? [], name, this.quotedNumbers);
  }

  address(change: Partial<Place>) {
    const place = this.host.place();
    const isOtherKey = change.key !== undefined && change.key !== place.key;
    const next = { ...place, ...(isOtherKey && { tab: '' }), ...change };
    if (this.isRecords && next.sort === newestFirst(place)) next.sort = '';
    return addressOf('keys', next);
  }

  /** Goes on through the log, with these changes to the URL. */
  readLog(change?: Partial<Place>) {
    const address = this.address({ ...change, log: '1', after: '' });
    if (this.readsLog && address === this.address({})) return this.askAgain();
    this.wantsLog = true;
    location.assign(address);
    // No event follows if the URL has named the log already.
    this.visit(this.host.place());
    this.host.render();
  }

  /** Repeats the page's question, to find new records. A running read of the log goes on instead. */
  askAgain() {
    if (this.log?.isRunning === false) this.reload();
    else void load(this);
  }

  /** Shows a range of time. It comes from the log if it begins before the records in memory. */
  showRange(range: Pick<Place, 'from' | 'to' | 'time'>) {
    const sinceMs = missingBeforeMs(this, { ...this.place, ...range });
    const isOld = range.from === '' ? range.to !== '' : this.host.zone.moment(keyText(range.from)) < Number(sinceMs);
    if (sinceMs !== undefined && (isOld || this.readsLog) && this.mayReadLog) this.readLog(range);
    else location.assign(this.address({ ...range, log: '', after: '' }));
  }

  /** Takes over a page of rows, and their columns. */
  showList(list: Page) {
    const { rows } = list;
    learnNames(this.completion, rows);
    this.list = list;
    this.isBusy = false;
    this.problem = undefined;
    if (rows.length === 0) return;
    // Keep the sort field's column even if these rows lack it, so that the user can change the order.
    const sortedBy = /^-?([^,]+)$/.exec(keyText(this.place.sort))?.[1];
    this.columns = columnsOf(rows, this.columns, sortedBy);
    this.hasObjects = rows.filter(({ fields }) => fields).length > rows.length / 2;
    for (const row of rows) {
      for (const [name, { json }] of cellsOf(row)) if (!/^(null|""|{}|\[])$/.test(json)) this.filled.add(name);
    }
  }

  /** Loads the rows and the selected key of a new URL. */
  visit(next: Place) {
    const { place } = this;
    this.wantsLog &&= next.log !== '';
    const isSameSource = next.table === place.table && this.readsLog === (this.wantsLog && this.mayReadLog);
    this.readsLog = this.wantsLog && this.mayReadLog;
    const keeps = (...names: (keyof Place)[]) => isSameSource && names.every((name) => next[name] === place[name]);
    const isSameRows = keeps('prefix', 'search', 'filter', 'time', 'from', 'to', 'zone');
    const isSameList = isSameRows && keeps('sort');
    const isSamePage = isSameList && keeps('after');
    const left = this.address({ key: place.key, tab: '' });
    closeValueMenu();
    if (!keeps('search')) showSearch(this.searchBox, next.search);
    // The Back button can change the filter while its input has the focus. A redraw skips a focused input, so set it
    // here.
    const input = document.querySelector<HTMLInputElement>('#filter input');
    if (input !== null && next.filter !== place.filter) input.value = keyText(next.filter);
    this.place = next;
    if (!keeps('prefix')) this.columns = new Map();
    if (!isSameSource) this.logEnds = undefined;
    if (!isSameRows) {
      this.log?.stop();
      this.log = undefined;
      this.total = undefined;
      // Dim the cards until they are reloaded.
      for (const card of this.cards.values()) card.isBusy = true;
    }
    if (!isSameList) {
      cancelDownload(this);
      this.trail = [''];
    }
    if (!this.trail.includes(next.after)) this.trail.push(next.after);
    this.isBusy ||= !isSamePage;
    if (!isSameList) this.log?.sortAgain();
    if (!isSamePage) document.getElementById('rows')?.scrollTo({ top: 0 });
    if (!isSamePage || !keeps('columns') || (next.key === '' && keeps('fields'))) void load(this);
    else if (!keeps('fields')) void loadTypes(this);
    if (isSamePage && !keeps('split', 'every', 'series')) void loadTimeline(this);
    if (keeps('key')) return showTab(this.panel);
    // A phone shows either the list or the key, so move the focus off a hidden element.
    queueMicrotask(() => {
      const { activeElement, body } = document;
      if (activeElement !== body && activeElement?.checkVisibility()) return;
      const link = [...document.querySelectorAll<HTMLElement>('#list a')].find(
        (each) => each.getAttribute('href') === left,
      );
      (next.key === '' ? link : document.querySelector<HTMLElement>('#detail'))?.focus();
    });
    this.panel.close();
    // No table holds a row of the log, so the panel has nothing to ask for.
    this.panel = new KeyPanel(this, this.readsLog ? '' : next.key);
    showTab(this.panel);
  }

  /** Loads the whole result again, as after a swap of the table. The detail panel updates itself. */
  reload() {
    this.quotedNumbers.clear();
    this.timeline.question = '';
    this.log?.stop();
    this.log = undefined;
    this.logEnds = undefined;
    void load(this);
  }

  /**
   * Reloads the rows if a poll shows a change that no watch reports, such as new time fields.
   * @param before the previous status
   */
  observe(before: Table) {
    const table = this.host.table();
    const timesOf = ({ timeFields, dateFields }: Table) => `${timeFields};${dateFields}`;
    if (table && timesOf(table) !== timesOf(before)) {
      void load(this, true);
      return;
    }
    if (table === undefined || this.live !== undefined || !this.host.isLive) return;
    const hasFirstRows = before.keys === 0 && Boolean(table.keys);
    if (hasFirstRows || (before.hiddenOffsets && !table.hiddenOffsets)) void load(this, true);
  }

  showWritten(key: string) {
    void load(this);
    location.assign(this.address({ key }));
  }

  close() {
    this.isClosed = true;
    this.log?.stop();
    this.loading.abort();
    this.download.stop?.abort();
    clearTimeout(this.searchBox.timer);
    this.timeline.loading.abort();
    closeCellEditor();
    closeValueMenu();
    this.panel.close();
    follow(this);
  }
}

async function loadTypes({ host, list, shownNames: names, quotedNumbers, loading: { signal } }: KeysPage) {
  const table = host.table();
  if (table && list && (await learnTypes(table, { rows: list.rows, names, quotedNumbers, signal }))) host.render();
}

/** Starts to read the log, unless that is under way, and counts new cards. */
async function loadLog(page: KeysPage, signal: AbortSignal) {
  page.isBuilding = false;
  page.changed = new Map();
  if (page.log === undefined) page.timeline.loading.abort();
  follow(page);
  const { TableLog } = await import('../log/table-log.ts');
  if (signal.aborted) return;
  if (page.log === undefined) {
    page.log = new TableLog(page);
    page.log.start();
  }
  page.log.loadCards();
}

/** @param isUpdate a change in the table caused the load */
export async function load(page: KeysPage, isUpdate = false) {
  if (page.isClosed) return;
  page.loading.abort();
  page.loading = new AbortController();
  const { signal } = page.loading;
  const { host, place, completion } = page;
  if (noRightNote(host.table()) !== undefined) {
    page.list = undefined;
    return follow(page);
  }
  if (page.readsLog) return loadLog(page, signal);
  let startMs = performance.now();
  page.isStale = false;
  page.isResting = true;
  page.isBuilding = false;
  // Called while the node builds columns. Restarts `startMs`, so that this one-time wait does not lengthen the pause
  // between loads.
  const waitForColumns = (isForRows: boolean) => {
    if (signal.aborted) return;
    startMs = performance.now();
    page.isBuilding = isForRows;
    host.render();
  };
  const options = { ...host.options(signal), onBuilding: () => waitForColumns(true) };
  try {
    const found = await readPage(place, pageKeys, options);
    const before = new Map(isUpdate ? page.list?.rows.map((row) => [row.key, row]) : []);
    page.changed = new Map(found.rows.map((row) => [row.key, changedCells(before.get(row.key), row)]));
    page.showList(found);
    if (isUpdate && page.isView && page.panel.key !== '') void loadKey(page.panel);
    void loadTypes(page);
    void loadTimeline(page);
    // The user will correct a filter that finds nothing, so fetch field names for completion.
    if (found.rows.length === 0 && place.filter !== '' && completion.known.size === 0) {
      const all = { ...place, ...unfiltered };
      readPage(all, pageKeys, options).then(
        ({ rows }) => learnNames(completion, rows),
        () => {},
      );
    }
    if (place.after === '' && found.next === undefined) page.total = found.rows.length;
    // Without a `total`, the page shows the row count from the node's status.
    else if (page.isWholeTable && !host.table()?.divided) page.total = undefined;
    // If the count failed, do not retry it on each change.
    else if (page.showsRows && !(isUpdate && page.total instanceof Error)) {
      host.render();
      const counted = await readCount(place, options).catch((error) => error);
      if (signal.aborted) return;
      page.total = counted;
    }
    page.isBuilding = false;
    if (page.place.columns !== '') host.render();
    const onBuilding = () => waitForColumns(false);
    await loadCards(page, { isUpdate, shown: found.rows }, { ...options, onBuilding });
    if (signal.aborted) return;
  } catch (error) {
    if (signal.aborted) return;
    page.problem = error as Error;
    page.isBuilding = false;
    // The node is still reading the topic, or the user is over a limit.
    if (error instanceof ApiError && [429, 503].includes(error.status)) {
      setTimeout(() => {
        if (!signal.aborted) void load(page);
      }, 2_000);
    }
  }
  page.restMs = restAfter(startMs);
  setTimeout(() => {
    if (signal.aborted) return;
    page.isResting = false;
    if (page.isStale && page.live !== undefined) void load(page, true);
  }, page.restMs);
  // Poll if a time filter is relative, such as "last hour". Also poll a view with several pages, since its live query
  // covers only one.
  if (followsClock(place) || (page.isView && (place.after !== '' || page.list?.next !== undefined))) {
    void pause(Math.max(page.restMs, clockEveryMs), signal).then(() => {
      if (!signal.aborted && page.live) void load(page, true);
    });
  }
  follow(page);
  host.render();
}

/** Starts or stops the watch, as the page needs it. */
export function follow(page: KeysPage) {
  const { host, problem } = page;
  // Do not watch after a refusal, which would recur. A TypeError is only a network failure.
  const isRefused = problem !== undefined && !(problem instanceof TypeError);
  const isWanted =
    !page.isClosed && !page.readsLog && host.isLive && page.showsRows && noRightNote(host.table()) === undefined;
  const queryOf = () =>
    page.isView ? page.list && liveBody(page.place, page.list) : watchParameters(page.place, host.context());
  const query = isWanted && !isRefused ? queryOf() : undefined;
  if (query === page.live?.query) return;
  page.live?.stop.abort();
  page.live = undefined;
  if (query === undefined) return;
  const own: Live = { query, stop: new AbortController() };
  page.live = own;
  const update = () => {
    page.isStale = true;
    if (!page.isResting) void load(page, true);
  };
  void watch(query, {
    signal: own.stop.signal,
    onEvents: (events) => {
      if (events.length > 0) update();
    },
    // Reload, because a row may have changed between the load and the start of the watch. A view need not: its live
    // query sends a first result.
    onOpen: () => {
      if (!page.isView) update();
    },
    onProblem: (error) => {
      own.problem = error;
      host.render();
    },
  });
}

// The key browser: a page of keys, and one of them in detail.
import { aboutTable, completeNote, costNote, keepNote } from './about.js';
import { ApiError, keyParameter, keyText, watch } from './api.js';
import { cardId, cardList, chosenFields, forgetCards, loadCards, outdateCards, toggledColumns } from './cards.js';
import { closeCellEditor, editCell } from './cell-editor.js';
import { isPatchable } from './cell-patch.js';
import { cellsOf, changedCells, columnsOf, recordTime } from './cells.js';
import { columnChooser, shownColumns } from './chooser.js';
import { forgetNames, knowsNames, learnNames } from './complete.js';
import { button, count, h, rowCount } from './dom.js';
import { cancelDownload, download, downloadState } from './download.js';
import { filterBar } from './filter.js';
import { beginNew, closeKey, keyDetail, openKey } from './key.js';
import { entryTable, toolbar } from './list.js';
import { isMisfit } from './misfit-key.js';
import { buildingNote, forgetSample, isQuery, readCount, readPage, watchParameters } from './query.js';
import { may, noRightNote, prefixesOf } from './rights.js';
import { rowTable } from './rows.js';
import { learnFields, numberAdvice, searchBox, searchNote, showSearch } from './search.js';
import { curlView } from './terminal.js';
import { forgetTypes, learnTypes, typeOf } from './types.js';

/** @typedef {import('./query.js').Search & { columns: string, fields: string, key: string }} Place percent-encoded. `columns` have cards, `fields` are shown */
/** @typedef {{ query: string, stop: AbortController, problem?: Error | undefined }} Live */

const pageKeys = 100;
/** @type {Place} */
const nowhere = {
  table: '',
  prefix: '',
  search: '',
  filter: '',
  sort: '',
  columns: '',
  fields: '',
  after: '',
  key: '',
};

let place = nowhere;
/** @type {import('./query.js').Page | undefined} */
let list;
/** Whether most values of the last page were JSON objects. */
let hasObjects = false;
/** The path of each column, by its name. They keep their order from page to page. @type {Map<string, string[]>} */
let columns = new Map();
/** A click on a cell edits it. */
let isEditing = false;
/** @type {Map<string, string[]>} */
let changed = new Map();
/** The count of all pages, or why the node could not count. @type {number | Error | undefined} */
let total;
/** The rows on the screen are those of an earlier address. */
let isBusy = false;
/** The rows or their count wait for the node's columns. */
let isBuilding = false;
let isLive = true;
/** The watch that keeps the rows current. @type {Live | undefined} */
let live;
/** Something has changed since the last load began. */
let isStale = false;
/** Until a load has ended and the node has had a rest, changes only set `isStale`. */
let isResting = false;
/** @type {() => import('./api.js').Table | undefined} */
let shownTable = () => undefined;
/** @type {Error | undefined} */
let problem;
/** Where the pages up to this one begin. @type {string[]} */
let trail = [''];
let leave = new AbortController();
/** @type {() => void} */
let render = () => {};

/** @param {Partial<Place>} change */
function address(change) {
  const { table, ...query } = { ...place, ...change };
  const parts = Object.entries(query).filter(([, value]) => value !== '');
  return `#/keys/${table}?${parts.map((part) => part.join('=')).join('&')}`;
}

/** Loads what the address names. @param {Place} next @param {() => void} draw @param {typeof shownTable} table */
export function openKeys(next, draw, table) {
  render = draw;
  shownTable = table;
  const isSameKeys = next.table === place.table && next.prefix === place.prefix;
  const isSameMatches = isSameKeys && next.search === place.search && next.filter === place.filter;
  const isSameList = isSameMatches && next.sort === place.sort;
  const isSamePage = isSameList && next.after === place.after;
  const isSameKey = next.table === place.table && next.key === place.key;
  const isSameCards = next.columns === place.columns;
  const isSameFields = next.fields === place.fields;
  const left = address({});
  if (next.table !== place.table) {
    [list, problem, hasObjects, isEditing] = [undefined, undefined, false, false];
    forgetCards();
    forgetNames();
    forgetTypes();
    closeCellEditor();
  }
  if (next.search !== place.search || next.table !== place.table) showSearch(next.search);
  // The browser's Back button changes the filter while its field may have the focus.
  const input = /** @type {HTMLInputElement | null} */ (document.querySelector('#filter input'));
  if (input !== null && next.filter !== place.filter) input.value = keyText(next.filter);
  place = next;
  if (!isSameKeys) {
    columns = new Map();
    forgetSample();
  }
  if (!isSameMatches) {
    total = undefined;
    outdateCards();
  }
  if (!isSameList) {
    trail = [''];
    cancelDownload();
  }
  if (!trail.includes(next.after)) trail.push(next.after);
  isBusy ||= !isSamePage;
  if (!isSamePage) document.getElementById('rows')?.scrollTo({ top: 0 });
  if (!isSamePage || !isSameCards || (next.key === '' && isSameFields)) void load();
  else if (!isSameFields) void loadTypes(leave.signal);
  if (isSameKey) return;
  // On a phone, the list and the key take turns, and the focus must not be on what is hidden or gone.
  queueMicrotask(() => {
    const { activeElement, body } = document;
    if (activeElement !== body && activeElement?.checkVisibility()) return;
    const link = [...document.querySelectorAll('#list a')].find((each) => each.getAttribute('href') === left);
    /** @type {HTMLElement | null | undefined} */ (next.key === '' ? link : document.querySelector('#detail'))?.focus();
  });
  openKey(next, {
    render,
    shownTable,
    onLoaded: (entry) => {
      if (list && !showsRows()) list.rows = list.rows.map((each) => (each.key === entry.key ? entry : each));
    },
    onWritten: (key) => {
      void load();
      location.assign(address({ key }));
    },
  });
}

export function closeKeys() {
  leave.abort();
  cancelDownload();
  closeCellEditor();
  closeKey();
  place = nowhere;
  list = problem = undefined;
  hasObjects = false;
  follow();
}

/** The table was closed, opened, or switched to another topic. The open key has a watch of its own. */
export function reloadKeys() {
  forgetTypes();
  void load();
}

function showsRows() {
  return hasObjects || isQuery(place) || place.columns !== '' || place.fields !== '';
}

const isRecords = () => shownTable()?.rows === 'records';
const shownNames = () => shownColumns([...columns.keys()], place.fields, isRecords());

/** @param {AbortSignal} signal */
async function loadTypes(signal) {
  const table = shownTable();
  if (table === undefined || list === undefined) return;
  if (await learnTypes(table, { rows: list.rows, names: shownNames(), signal })) render();
}

/** @param {boolean} [isUpdate] a change has caused it, not the user */
async function load(isUpdate = false) {
  leave.abort();
  leave = new AbortController();
  const { signal } = leave;
  if (noRightNote(shownTable()) !== undefined) {
    list = undefined;
    return follow();
  }
  let startMs = performance.now();
  [isStale, isResting, isBuilding] = [false, true, false];
  // Columns are built once, so that time says nothing about the next load.
  const waitForColumns = (/** @type {boolean} */ isForRows) => {
    if (signal.aborted) return;
    [startMs, isBuilding] = [performance.now(), isForRows];
    render();
  };
  const options = { signal, format: shownTable()?.format.value, onBuilding: () => waitForColumns(true) };
  try {
    const page = await readPage(place, pageKeys, options);
    if (place.search === '') learnFields(page.rows);
    learnNames(page.rows);
    const before = new Map(isUpdate ? list?.rows.map((row) => [row.key, row]) : []);
    changed = new Map(page.rows.map((row) => [row.key, changedCells(before.get(row.key), row)]));
    [list, isBusy] = [page, false];
    // Rows that lack the field come first, and the user needs its column to change the order.
    const sortedBy = /^-?([^,]+)$/.exec(keyText(place.sort))?.[1];
    if (page.rows.length > 0) columns = columnsOf(page.rows, columns, sortedBy);
    if (page.rows.length > 0) hasObjects = page.rows.filter(({ fields }) => fields).length > page.rows.length / 2;
    problem = undefined;
    void loadTypes(signal);
    // The user is about to correct a filter that finds nothing.
    if (page.rows.length === 0 && place.filter !== '' && !knowsNames()) {
      const all = { ...place, search: '', filter: '', sort: '', after: '' };
      readPage(all, pageKeys, options).then(
        ({ rows }) => learnNames(rows),
        () => {},
      );
    }
    if (place.after === '' && page.next === undefined) total = page.rows.length;
    // The node's status has the count of a whole table.
    else if (isWholeTable()) total = undefined;
    // A count that ran out of time would do so after every change.
    else if (showsRows() && !(isUpdate && total instanceof Error)) {
      render();
      const counted = await readCount(place, options).catch((error) => error);
      if (signal.aborted) return;
      total = counted;
    }
    isBuilding = false;
    if (place.columns !== '') render();
    await loadCards(
      place,
      { isUpdate, shown: page.rows, render },
      { ...options, onBuilding: () => waitForColumns(false) },
    );
    if (signal.aborted) return;
  } catch (error) {
    if (signal.aborted) return;
    [problem, isBuilding] = [/** @type {Error} */ (error), false];
    // The node is still reading the topic.
    if (error instanceof ApiError && error.status === 503) setTimeout(() => signal.aborted || load(), 2_000);
  }
  // However busy the table is, this page takes at most a tenth of the node's time.
  const restMs = Math.max(1_000, 9 * (performance.now() - startMs));
  setTimeout(() => {
    if (signal.aborted) return;
    isResting = false;
    if (isStale && live !== undefined) void load(true);
  }, restMs);
  follow();
  render();
}

/** Whether the address names all rows. Unlike values, records are always JSON, so their order leaves none out. */
function isWholeTable() {
  if (!isRecords()) return place.prefix === '' && !isQuery(place);
  return place.search === '' && place.filter === '' && prefixesOf(shownTable(), 'read').includes('');
}

/** Starts or stops the watch, as the page needs it. */
function follow() {
  // The node would refuse the same request again.
  const isRefused = problem !== undefined && !(problem instanceof TypeError);
  const query =
    isLive && showsRows() && !isRefused && noRightNote(shownTable()) === undefined ? watchParameters(place) : undefined;
  if (query === live?.query) return;
  live?.stop.abort();
  live = undefined;
  if (query === undefined) return;
  /** @type {Live} */
  const own = { query, stop: new AbortController() };
  live = own;
  const update = () => {
    isStale = true;
    if (!isResting) void load(true);
  };
  void watch(query, {
    signal: own.stop.signal,
    onEvents: (events) => events.length > 0 && update(),
    // A key may have changed before the watch began.
    onOpen: update,
    onProblem: (error) => {
      own.problem = error;
      render();
    },
  });
}

/** @param {string} text */
function applyFilter(text) {
  const filter = encodeURIComponent(text);
  if (filter === place.filter) void load();
  else location.assign(address({ filter, after: '' }));
}

/** The Back button undoes a whole search, not each letter. @param {string} search */
function applySearch(search) {
  if (search !== place.search) location[place.search === '' ? 'assign' : 'replace'](address({ search, after: '' }));
}

/** Opens or closes the card of a column. The focus goes to the card, or back to the column. @param {string} field */
function toggleCard(field) {
  const moveFocus = () => {
    const opener = [...document.querySelectorAll('th button')].find(
      ({ ariaLabel }) => ariaLabel === `Values of ${field}`,
    );
    /** @type {HTMLElement | undefined} */ (document.getElementById(cardId(field)) ?? opener)?.focus();
  };
  addEventListener('hashchange', moveFocus, { once: true });
  location.assign(address({ columns: toggledColumns(place, field) }));
}

/** @param {import('./api.js').Table[]} tables */
export function keysPage(tables) {
  const table = tables.find((each) => each.table === place.table);
  const detail = keyDetail(table, address({ key: '' }), tables);
  const create = may(table, 'write') && button('New key', beginNew, { id: 'new', class: 'primary' });
  const boxes = showsRows()
    ? [searchBox(place.search, applySearch), filterBar(keyText(place.filter), applyFilter)]
    : [];
  return [
    h('h1.hidden', 'Keys'),
    h(
      'div',
      { id: 'browser', class: detail ? 'open' : showsRows() && 'wide' },
      h(
        'section',
        { id: 'list', 'aria-label': 'Keys' },
        toolbar('keys', tables, place, ...boxes, create),
        listView(table),
      ),
      h(
        'section',
        { id: 'detail', 'aria-label': 'Chosen key', tabindex: -1 },
        detail ?? h('p.empty', 'Choose a key to see its value.'),
      ),
    ),
  ];
}

/** @param {import('./api.js').Table | undefined} table */
function listView(table) {
  if (table === undefined) return h('p.empty', 'Choose another table.');
  if (noRightNote(table) !== undefined) return h('p.empty', noRightNote(table));
  if (isBuilding && (list === undefined || problem !== undefined)) return h('p.hint', { role: 'status' }, buildingNote);
  if (problem !== undefined) {
    const all =
      isQuery(place) && h('a', { href: address({ search: '', filter: '', sort: '', after: '' }) }, 'Show all rows');
    return [h('p.problem', { role: 'alert' }, problem.message), all];
  }
  if (list === undefined) return h('p.hint', 'Loading …');
  const { rows, next } = list;
  const isPart = place.after !== '' || next !== undefined;
  if (rows.length === 0 && !isPart && (!isQuery(place) || isWholeTable())) return emptyList(table);
  const previous = trail[trail.indexOf(place.after) - 1];
  const links = [
    previous !== undefined && h('a', { href: address({ after: previous, key: '' }) }, '← Previous'),
    next && h('a', { href: address({ after: next, key: '' }) }, 'Next →'),
  ];
  const pages = (/** @type {import('./dom.js').Child} */ text) =>
    h('nav.pages', { id: 'pages', 'aria-label': 'Pages of keys' }, text, links);
  const all = isWholeTable() && isPart ? table.keys : undefined;
  if (showsRows())
    return [
      ...rowsView(table, list, all ?? total),
      isPart && pages(h('span', `${rowCount(rows.length)} on this page`)),
    ];
  return [
    entryTable(rows, (key) => address({ key }), table, place.key),
    pages(h('span', { role: 'status' }, `${count(rows.length)}${all === undefined ? '' : ` of ${count(all)}`} keys`)),
  ];
}

/** @param {import('./api.js').Table} table @param {import('./fields.js').Row} row @param {string} name */
function editorOf(table, row, name) {
  if (!isEditing || isMisfit(row, table)) return undefined;
  const path = cellsOf(row).get(name)?.path ?? columns.get(name);
  const key = keyParameter(row.key, row.keyEncoding);
  if (path === undefined || !isPatchable(row, path) || !may(table, 'write', key)) return undefined;
  return (/** @type {Element} */ opener) =>
    editCell(table, { row, path, type: typeOf(list?.rows ?? [], name), opener }, () => {
      if (place.table === table.table) void load(true);
    });
}

/** @param {import('./api.js').Table} table @param {import('./query.js').Page} page @param {typeof total} all */
function rowsView(table, page, all) {
  const { rows, next, notJson, hints = [] } = page;
  const saving = downloadState();
  const names = shownNames();
  const toggleEditing = () => {
    isEditing = !isEditing;
    render();
  };
  const mayEdit = rows.some((row) => row.fields && may(table, 'write', keyParameter(row.key, row.keyEncoding)));
  const save = () => {
    const chosen = place.fields === '' ? undefined : isRecords() ? [recordTime, ...names] : names;
    void download(place, { table, chosen, render });
  };
  const toggle = () => {
    isLive = !isLive;
    follow();
    render();
  };
  const counted = typeof all === 'number' ? rowCount(all) : all === undefined ? 'Counting …' : 'Not counted';
  const problems = [all instanceof Error && all.message, live?.problem?.message, saving.problem];
  const notes = [
    isBuilding ? buildingNote : place.search !== '' && searchNote(),
    completeNote(page.completeSince ?? table.completeSince),
    keepNote(table),
    costNote(page),
    notJson && 'Values that are not JSON are left out.',
    isEditing && mayEdit && 'Click a cell to edit it.',
    saving.text,
  ];
  const view = {
    table,
    names,
    isRecords: isRecords(),
    editorOf: editorOf.bind(undefined, table),
    sort: keyText(place.sort),
    current: place.key,
    changed,
    isBusy,
    chosen: chosenFields(place),
    toggle: toggleCard,
    address,
  };
  const filter = keyText(place.filter);
  const reload = () => {
    void load();
    render();
  };
  // Hints on the fields that the search has chosen would not help the user.
  const reasons = hints.filter(({ field }) => place.search === '' || filter.includes(field));
  return [
    h(
      'div.result',
      { id: 'result' },
      h(
        'p',
        { role: 'status' },
        h('strong', counted),
        notes.map((note) => Boolean(note) && h('span.muted', note, ' ')),
      ),
      h(
        'div.tools',
        columnChooser(
          { all: [...columns.keys()], shown: names, isRecords: isRecords(), typeOf: (name) => typeOf(rows, name) },
          { choose: (fields) => location.replace(address({ fields })), render },
        ),
        aboutTable(table, page, render),
        mayEdit && button('Edit cells', toggleEditing, { id: 'editing', 'aria-pressed': String(isEditing) }),
        button('Live', toggle, { id: 'live', class: live && !live.problem && 'on', 'aria-pressed': String(isLive) }),
        h(
          'button',
          {
            type: 'button',
            id: 'download',
            onclick: save,
            'aria-label': 'Download CSV',
            title: 'All pages, up to 100,000 rows or 50 MB',
          },
          h('span', 'Download '),
          'CSV',
        ),
      ),
    ),
    h(
      'div',
      { id: 'troubles' },
      problems.map((text) => text && h('p.problem', { role: 'alert' }, text)),
    ),
    h(
      'div',
      { id: 'data' },
      cardList(place, { filter, apply: applyFilter, toggle: toggleCard, reload }),
      rows.length > 0
        ? rowTable(rows, view)
        : h(
            'div.empty',
            { role: 'status' },
            h('p', next ? 'No row on this page matches.' : 'No row matches.'),
            reasons.map(({ message }) => h('p.why', message)),
            /\d/.test(keyText(place.search)) && h('p.why', `The search finds only text. ${numberAdvice}`),
          ),
    ),
  ];
}

/** @param {import('./api.js').Table} shown */
function emptyList(shown) {
  const { skipped, completeSince } = shown;
  const { table, prefix } = place;
  if (isRecords())
    return h('div.empty', h('p', `The table “${table}” has no records.`), h('p', completeNote(completeSince)));
  if (prefix !== '') return h('p.empty', `No key begins with “${keyText(prefix)}”.`);
  if (skipped) {
    const why = `The node has skipped ${skipped.summary}. ${skipped.advice}`;
    return h('div.empty', h('p', `The table “${table}” has no keys.`), h('p.why', why));
  }
  if (!may(shown, 'write', 'city')) return h('p.empty', `The table “${table}” has no keys yet.`);
  return h(
    'div.empty',
    h('p', `The table “${table}” has no keys yet. Create one here, or in a terminal:`),
    curlView(shown, { method: 'PUT', path: `/rpc?table=${table}&key=city&value=Sevilla` }, render),
  );
}

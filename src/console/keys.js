// The key browser: a page of keys, and one of them in detail.
import { ApiError, keyParameter, keyText, parseEntries, request } from './api.js';
import { button, count, h } from './dom.js';
import { beginNew, closeKey, keyDetail, openKey } from './key.js';
import { entryTable, toolbar } from './list.js';

/** @typedef {{ table: string, prefix: string, after: string, key: string }} Place what the address names; all percent-encoded */

const pageKeys = 100;

/** @type {Place} */
let place = { table: '', prefix: '', after: '', key: '' };
/** @type {{ entries: import('./api.js').Entry[], after?: string, afterEncoding?: string } | undefined} */
let list;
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

/** Loads what the address names. @param {Place} next @param {() => void} draw */
export function openKeys(next, draw) {
  render = draw;
  const isSameList = next.table === place.table && next.prefix === place.prefix;
  const isSamePage = isSameList && next.after === place.after;
  const isSameKey = next.table === place.table && next.key === place.key;
  const left = address({});
  if (next.table !== place.table) list = undefined;
  place = next;
  if (!isSameList) trail = [''];
  if (!trail.includes(next.after)) trail.push(next.after);
  if (!isSamePage || next.key === '') void load();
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
    onLoaded: (entry) => {
      if (list) list.entries = list.entries.map((each) => (each.key === entry.key ? entry : each));
    },
    onWritten: (key) => {
      void load();
      location.assign(address({ key }));
    },
  });
}

export function closeKeys() {
  leave.abort();
  closeKey();
  place = { table: '', prefix: '', after: '', key: '' };
  list = problem = undefined;
}

/** The table was closed, opened, or switched to another topic. The open key has a watch of its own. */
export function reloadKeys() {
  void load();
}

async function load() {
  leave.abort();
  leave = new AbortController();
  const { signal } = leave;
  const { table, prefix, after } = place;
  // A prefix goes by bytes, and so its keys are found fastest in their order.
  const range = `${prefix ? `&prefix=${prefix}` : '&order=key'}${after && `&after=${after}`}`;
  try {
    const response = await request(`/rpc/scan?table=${table}&limit=${pageKeys}${range}`, { signal });
    list = parseEntries(await response.text());
    problem = undefined;
  } catch (error) {
    if (signal.aborted) return;
    problem = /** @type {Error} */ (error);
    // The node is still reading the topic.
    if (error instanceof ApiError && error.status === 503) setTimeout(() => signal.aborted || load(), 2_000);
  }
  render();
}

/** @param {import('./api.js').Table[]} tables */
export function keysPage(tables) {
  const table = tables.find((each) => each.table === place.table);
  const detail = keyDetail(table, address({ key: '' }));
  const create = table !== undefined && !table.readOnly && button('New key', beginNew, { id: 'new', class: 'primary' });
  return [
    h('h1.hidden', 'Keys'),
    h(
      'div',
      { id: 'browser', class: detail && 'open' },
      h('section', { id: 'list', 'aria-label': 'Keys' }, toolbar('keys', tables, place, create), listView(table)),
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
  if (problem !== undefined) return h('p.problem', { role: 'alert' }, problem.message);
  if (list === undefined) return h('p.hint', 'Loading …');
  const { entries, after, afterEncoding } = list;
  if (entries.length === 0 && after === undefined && place.after === '') return emptyList(table?.readOnly);
  const previous = trail[trail.indexOf(place.after) - 1];
  const next = after && keyParameter(after, afterEncoding);
  // A table's count has older spellings of keys too, so a whole list goes by its own length.
  const isPart = place.after !== '' || after !== undefined;
  const all = place.prefix === '' && table && isPart ? ` of ${count(table.keys)}` : '';
  return [
    entryTable(entries, (key) => address({ key }), place.key),
    h(
      'nav.pages',
      { 'aria-label': 'Pages of keys' },
      h('span', { role: 'status' }, `${count(entries.length)}${all} keys`),
      previous !== undefined && h('a', { href: address({ after: previous, key: '' }) }, '← Previous'),
      next && h('a', { href: address({ after: next, key: '' }) }, 'Next →'),
    ),
  ];
}

/** @param {boolean | undefined} isReadOnly */
function emptyList(isReadOnly) {
  const { table, prefix } = place;
  if (prefix !== '') return h('p.empty', `No key begins with “${keyText(prefix)}”.`);
  if (isReadOnly) return h('p.empty', `The table “${table}” has no keys yet.`);
  const example = `curl -X PUT '${location.origin}/rpc?table=${table}&key=city&value=Sevilla'`;
  return h(
    'div.empty',
    h('p', `The table “${table}” has no keys yet. Create one here, or in a terminal:`),
    h('pre', example),
  );
}

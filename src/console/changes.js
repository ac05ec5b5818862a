// Changes as they happen.
import { eventsMax, watch } from './api.js';
import { cellsOf, recordKey, recordTime } from './cells.js';
import { button, h } from './dom.js';
import { changedNames, fieldsOf } from './fields.js';
import { entryTable, moveFocus, toolbar } from './list.js';
import { readAll, readPage } from './query.js';
import { may, noRightNote } from './rights.js';
import { recordKeyView, timeLabel } from './rows.js';
import { fieldView } from './value.js';

/** An event has only the new value, so the page keeps earlier ones to compare with. */
const knownMax = { rows: 10_000, characters: 4_000_000 };
const fieldsMax = 20;

let place = { table: '', prefix: '' };
/** The newest first. @type {(import('./api.js').Entry & { event: string, reason?: string })[]} */
let changes = [];
/** The latest version of each key that the page has seen. @type {Map<string, import('./fields.js').Row>} */
const known = new Map();
let knownCharacters = 0;
let isPaused = false;
let wasReset = false;
/** @type {Error | undefined} */
let problem;
let leave = new AbortController();
/** @type {() => void} */
let render = () => {};
/** @type {ReturnType<typeof setTimeout> | undefined} */
let drawing;

/** @param {typeof place} next @param {() => void} draw @param {() => import('./api.js').Table | undefined} table */
export function openChanges(next, draw, table) {
  closeChanges();
  place = next;
  render = draw;
  leave = new AbortController();
  const { signal } = leave;
  const format = () => table()?.format.value;
  // A record has no earlier version.
  const isRecords = () => table()?.rows === 'records';
  if (table() !== undefined && !may(table(), 'read')) return;
  let hasRead = false;
  void watch(`table=${next.table}&prefix=${next.prefix}`, {
    signal,
    onProblem: (error) => {
      problem = error;
      render();
    },
    onOpen: async () => {
      // Without earlier values, the page shows whole ones.
      if (!hasRead && !isRecords()) await readKnown({ signal, format: format() }).catch(() => {});
      hasRead = true;
    },
    onEvents: (events) => {
      if (signal.aborted) return;
      for (const event of events) {
        if (isRecords()) event.fields = fieldsOf(event, 'json');
        else compare(event, format());
      }
      if (events.length === 0 || (isPaused && events[0].event !== 'reset')) return;
      if (events[0].event === 'reset') {
        [changes, wasReset] = [[], true];
        forgetAll();
      } else changes = [...events.reverse(), ...changes].slice(0, eventsMax);
      // A table may change a thousand times a second.
      drawing ??= setTimeout(() => {
        drawing = undefined;
        render();
      }, 200);
    },
  });
}

/** @param {import('./query.js').Options} options */
async function readKnown(options) {
  const search = { ...place, search: '', filter: '', sort: '', after: '' };
  if (!(await readPage(search, 100, options)).rows.some(({ fields }) => fields)) return;
  for (const row of (await readAll(search, knownMax, options)).rows) remember(row);
}

/** Forgets the keys that have not changed for the longest time, to make room. @param {import('./fields.js').Row} row */
function remember(row) {
  const length = (/** @type {typeof row | undefined} */ each) => (each?.valueJson ?? each?.value ?? '').length;
  const forget = (/** @type {string} */ key) => {
    knownCharacters -= length(known.get(key));
    known.delete(key);
  };
  forget(row.key);
  if (row.fields === undefined) return;
  known.set(row.key, row);
  knownCharacters += length(row);
  for (const key of known.keys()) {
    if (known.size <= knownMax.rows && knownCharacters <= knownMax.characters) break;
    forget(key);
  }
}

function forgetAll() {
  known.clear();
  knownCharacters = 0;
}

/** Gives the event a view of the fields that it changes. @param {any} event @param {string | undefined} format */
function compare(event, format) {
  const { fields: before, partition, offset = 0 } = known.get(event.key) ?? {};
  // The page may have read a later version than this event has.
  if (partition === event.partition && offset >= event.offset) return;
  const after = event.event === 'put' ? fieldsOf(event, format) : undefined;
  remember({ ...event, fields: after });
  const names = changedNames(before, after);
  if (names.length === 0) return;
  const side = (/** @type {string} */ tag, /** @type {string | undefined} */ json) =>
    json === undefined ? h('i.muted', 'none') : h(tag, json.length > 200 ? `${json.slice(0, 200)}…` : json);
  event.difference = () => [
    ...names
      .slice(0, fieldsMax)
      .map((name) => h('div', h('b', name), ' ', side('del', before?.get(name)), ' → ', side('ins', after?.get(name)))),
    names.length > fieldsMax && h('div.muted', `and ${names.length - fieldsMax} more`),
  ];
}

export function closeChanges() {
  leave.abort();
  clearTimeout(drawing);
  drawing = undefined;
  changes = [];
  forgetAll();
  isPaused = wasReset = false;
  problem = undefined;
}

/** @param {import('./api.js').Table[]} tables */
export function changesPage(tables) {
  const toggle = () => {
    isPaused = !isPaused;
    render();
  };
  const table = tables.find((each) => each.table === place.table);
  const isRecords = table?.rows === 'records';
  const waiting = isRecords
    ? 'Waiting for records. They appear here as soon as somebody produces one.'
    : 'Waiting for changes. They appear here as soon as somebody writes or deletes a key.';
  const address = (/** @type {string} */ key) => `#/keys/${place.table}?key=${key}`;
  return [
    h('h1.hidden', 'Changes'),
    ...toolbar('changes', tables, place, button('Pause', toggle, { 'aria-pressed': String(isPaused) })),
    problem !== undefined && h('p.problem', { id: 'watch-problem', role: 'alert' }, problem.message),
    wasReset &&
      h('p.hint', { role: 'status' }, 'The list began again: the table was replaced, or changes were missed.'),
    changes.length > 0 && (isRecords ? recordTable(changes, address) : entryTable(changes, address, table)),
    changes.length === 0 &&
      problem === undefined &&
      h('p.empty', noRightNote(table) ?? (isPaused ? 'Paused.' : waiting)),
  ];
}

/** @param {import('./fields.js').Row[]} records @param {(key: string) => string} address */
function recordTable(records, address) {
  const titles = [recordTime, recordKey, 'Value', 'Record'].map((title) => h('th', { scope: 'col' }, title));
  const rows = records.map((record) => {
    const cells = cellsOf(record);
    const members = [...(record.fields ?? [])].filter(([name]) => name !== '$record');
    const object = `{${members.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join()}}`;
    return h(
      'tr',
      { id: `record-${record.key}` },
      h('td', h('a', { href: address(encodeURIComponent(record.key)) }, timeLabel(record))),
      h('td', recordKeyView(cells.get(recordKey)?.json)),
      h('td', fieldView(cells.get('$record.value')?.json ?? object)),
      h('td', record.key),
    );
  });
  return h('table', { class: 'keys records', onkeydown: moveFocus }, h('thead', h('tr', titles)), h('tbody', rows));
}

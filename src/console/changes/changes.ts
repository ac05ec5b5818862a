import { type Place, unfiltered } from '../base/address.ts';
import type { WatchEvent } from '../base/api.ts';
import { eventsMax, watch } from '../base/api.ts';
import { cellsOf, recordKey, recordTime } from '../base/cells.ts';
import type { Child } from '../base/dom.ts';
import { button, h } from '../base/dom.ts';
import { changedNames, fieldsOf, type Row } from '../base/fields.ts';
import type { Host } from '../base/host.ts';
import { may, noRightNote } from '../base/rights.ts';
import type { Context } from '../base/time.ts';
import { fieldView } from '../base/value.ts';
import { entryTable, moveFocus, toolbar } from '../rows/list.ts';
import { readAll, readPage } from '../rows/query.ts';
import { recordKeyView, timeLabel } from '../rows/rows.ts';

/** An event in the list. `difference` draws the fields that it has changed. */
interface Change extends WatchEvent, Row {
  difference?: () => Child[];
}

/** Limits the earlier values that the page keeps to compare events with. */
const knownMax = { rows: 10_000, characters: 4_000_000 };
const fieldsMax = 20;

export class ChangesPage {
  readonly host: Host;
  readonly place: Place;
  isPaused = false;

  /** The changes, newest first. */
  changes: Change[] = [];
  /** The latest version of each key that the page has seen. */
  known: Map<string, Row> = new Map();
  knownCharacters = 0;
  wasReset = false;
  problem: Error | undefined;

  leave = new AbortController();
  drawing: ReturnType<typeof setTimeout> | undefined;

  constructor(host: Host, place: Place) {
    this.host = host;
    this.place = place;
    if (host.table() === undefined || may(host.table(), 'read')) follow(this);
  }

  close() {
    this.leave.abort();
    clearTimeout(this.drawing);
  }
}

function follow(page: ChangesPage) {
  const { host, place } = page;
  const { signal } = page.leave;
  // A table of records has no earlier versions to compare with.
  const isRecords = () => host.table()?.rows === 'records';
  let hasRead = false;
  void watch(`table=${place.table}&prefix=${place.prefix}`, {
    signal,
    onProblem: (error) => {
      page.problem = error;
      host.render();
    },
    onOpen: async () => {
      // If this read fails, the page shows whole values instead of differences.
      if (!hasRead && !isRecords()) await readKnown(page).catch(() => {});
      hasRead = true;
    },
    onEvents: (events: Change[]) => {
      if (signal.aborted) return;
      for (const event of events) {
        if (isRecords()) event.fields = fieldsOf(event, 'json');
        else compare(page, event);
      }
      if (events.length === 0 || (page.isPaused && events[0]?.event !== 'reset')) return;
      if (events[0]?.event === 'reset') {
        page.changes = [];
        page.wasReset = true;
        page.knownCharacters = 0;
        page.known.clear();
      } else page.changes = [...events.reverse(), ...page.changes].slice(0, eventsMax);
      // Batch redraws, because a table may change a thousand times a second.
      page.drawing ??= setTimeout(() => {
        page.drawing = undefined;
        host.render();
      }, 200);
    },
  });
}

async function readKnown(page: ChangesPage) {
  const search = { ...page.place, ...unfiltered };
  const options = page.host.options(page.leave.signal);
  if (!(await readPage(search, 100, options)).rows.some(({ fields }) => fields)) return;
  for (const row of (await readAll(search, knownMax, options)).rows) remember(page, row);
}

/** Remembers a row, and evicts the least recently changed keys. */
function remember(page: ChangesPage, row: Row) {
  const length = (each: Row | undefined) => (each?.valueJson ?? each?.value ?? '').length;
  const forget = (key: string) => {
    page.knownCharacters -= length(page.known.get(key));
    page.known.delete(key);
  };
  forget(row.key);
  if (row.fields === undefined) return;
  page.known.set(row.key, row);
  page.knownCharacters += length(row);
  for (const key of page.known.keys()) {
    if (page.known.size <= knownMax.rows && page.knownCharacters <= knownMax.characters) break;
    forget(key);
  }
}

/** Compares the event with the key's last value. Sets `event.difference` to a function that draws the changes. */
function compare(page: ChangesPage, event: Change) {
  const { fields: before, partition, offset = 0 } = page.known.get(event.key) ?? {};
  // Skip the event if the page already has this version or a later one.
  if (partition === event.partition && offset >= event.offset) return;
  const after = event.event === 'put' ? fieldsOf(event, page.host.table()?.format.value) : undefined;
  remember(page, { ...event, fields: after });
  const names = changedNames(before, after);
  if (names.length === 0) return;
  const side = (tag: string, json: string | undefined) =>
    json === undefined ? h('i.muted', 'none') : h(tag, json.length > 200 ? `${json.slice(0, 200)}…` : json);
  event.difference = () => [
    ...names
      .slice(0, fieldsMax)
      .map((name) => h('div', h('b', name), ' ', side('del', before?.get(name)), ' → ', side('ins', after?.get(name)))),
    names.length > fieldsMax && h('div.muted', `and ${names.length - fieldsMax} more`),
  ];
}

export function changesView(page: ChangesPage) {
  const { host, place, changes, problem, isPaused, wasReset } = page;
  const toggle = () => {
    page.isPaused = !page.isPaused;
    host.render();
  };
  const table = host.table();
  const isRecords = table?.rows === 'records';
  const waiting = isRecords
    ? 'Waiting for records. They appear here as soon as somebody produces one.'
    : 'Waiting for changes. They appear here as soon as somebody writes or deletes a key.';
  const address = (key: string) => `#/keys/${place.table}?key=${key}`;
  return [
    h('h1.hidden', 'Changes'),
    ...toolbar('changes', host, place, button('Pause', toggle, { 'aria-pressed': String(isPaused) })),
    problem !== undefined && h('p.problem', { id: 'watch-problem', role: 'alert' }, problem.message),
    wasReset &&
      h('p.hint', { role: 'status' }, 'The list began again: the table was replaced, or changes were missed.'),
    changes.length > 0 && (isRecords ? recordTable : entryTable)(changes, address, host.context()),
    changes.length === 0 &&
      problem === undefined &&
      h('p.empty', noRightNote(table) ?? (isPaused ? 'Paused.' : waiting)),
  ];
}

function recordTable(records: Row[], address: (key: string) => string, context: Context) {
  const titles = [recordTime, recordKey, 'Value', 'Record'].map((title) => h('th', { scope: 'col' }, title));
  const rows = records.map((record) => {
    const cells = cellsOf(record);
    const members = [...(record.fields ?? [])].filter(([name]) => name !== '$record');
    const object = `{${members.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join()}}`;
    return h(
      'tr',
      { id: `record-${record.key}` },
      h('td', h('a', { href: address(encodeURIComponent(record.key)) }, timeLabel(record, context))),
      h('td', recordKeyView(cells.get(recordKey)?.json)),
      h('td', fieldView(cells.get('$record.value')?.json ?? object)),
      h('td', record.key),
    );
  });
  return h('table', { class: 'keys records', onkeydown: moveFocus }, h('thead', h('tr', titles)), h('tbody', rows));
}

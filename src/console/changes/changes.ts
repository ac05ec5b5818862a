import { addressOf, type Place, unfiltered } from '../base/address.ts';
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
import { recordKeyView } from '../rows/key-label.ts';
import { entryTable, moveFocus, toolbar } from '../rows/list.ts';
import { readAll, readPage } from '../rows/query.ts';
import { timeLabel } from '../rows/rows.ts';
import { differenceView } from './difference.ts';

/** An event in the list. `difference` draws the fields that it has changed. */
interface Change extends WatchEvent, Row {
  difference?: () => Child[];
}

/** Limits the earlier values that the page keeps to compare events with. */
const knownMax = { rows: 10_000, characters: 4_000_000 };
const pastRanges = {
  '': 'as they come',
  'now-1h': 'of the last hour',
  'now-24h': 'of 24 hours',
  'now-7d': 'of 7 days',
};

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
  /** This is set if the address asks for the past, once the code for that has been loaded. */
  past: { view: () => Child[] } | undefined;

  leave = new AbortController();
  drawing: ReturnType<typeof setTimeout> | undefined;

  constructor(host: Host, place: Place) {
    this.host = host;
    this.place = place;
    if (place.time !== '') void openPast(this);
    else if (host.table() === undefined || may(host.table(), 'read')) follow(this);
  }

  close() {
    this.leave.abort();
    clearTimeout(this.drawing);
  }
}

async function openPast(page: ChangesPage) {
  try {
    const { PastPage } = await import('./past.ts');
    if (!page.leave.signal.aborted) page.past = new PastPage(page.host, page.place, page.leave.signal);
  } catch (error) {
    page.problem = error as Error;
  }
  page.host.render();
}

/** Returns the links between the live changes and the past. */
function pastLinks({ host, place }: ChangesPage) {
  const table = host.table();
  if (!may(table, 'history') || table?.rows === 'records' || table?.keepWhere) return undefined;
  const links = Object.entries(pastRanges).map(([from, text]) => {
    const range = from === '' ? {} : { time: encodeURIComponent(recordTime), from, to: 'now' };
    const href = addressOf('changes', { table: place.table, prefix: place.prefix, zone: place.zone, ...range });
    const isCurrent = from === '' ? place.time === '' : place.from === from && place.to === 'now';
    return h('a', { href, 'aria-current': isCurrent && 'true' }, text);
  });
  return h('p.prefixes', { id: 'past-links' }, 'Show the changes', links);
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
  event.difference = () =>
    differenceView(names.map((name) => ({ name, before: before?.get(name), after: after?.get(name) })));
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
  const isPast = place.time !== '';
  const head = [
    h('h1.hidden', 'Changes'),
    ...toolbar('changes', host, place, !isPast && button('Pause', toggle, { 'aria-pressed': String(isPaused) })),
    pastLinks(page),
    problem !== undefined && h('p.problem', { id: 'watch-problem', role: 'alert' }, problem.message),
  ];
  if (isPast) return [...head, ...(page.past?.view() ?? [])];
  return [
    ...head,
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

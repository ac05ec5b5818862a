// One key: its value, and how to change and delete it.
import { keepNote } from './about.js';
import { ApiError, encode, keyText, parseEntries, request, watch } from './api.js';
import { button, bytes, dateTime, duration, h } from './dom.js';
import { headersView, readHeaders } from './headers.js';
import { closeHistory, historyView, openHistory, refreshHistory, showsHistory } from './history.js';
import { misfitRequest, misfitView, readMisfit } from './misfit-key.js';
import { closeRelated, followRelated, relatedView } from './related.js';
import { may } from './rights.js';
import { curlView } from './terminal.js';
import { compact, comparison, editable, formNames, formsOf, indent, valueView } from './value.js';
import { parses } from './where.js';

/**
 * @typedef {{ entry: import('./api.js').Entry, etag: string, forms: import('./value.js').Forms,
 *   headers?: import('./headers.js').Header[] | Error | undefined }} Found
 * @typedef {{ key: string, text: string, type: string, seconds: string }} Draft
 * @typedef {object} Task what the user is doing with the key
 * @property {'new' | 'edit' | 'delete'} kind
 * @property {number} id
 * @property {Found | undefined} based the version that the user has seen
 * @property {string} seconds until that version expires
 * @property {Draft} [mine]
 * @property {string} [problem]
 * @property {{ theirs: Found | undefined }} [conflict]
 */

let place = { table: '', key: '' };
/** undefined while it is loading; null: the key has no value. @type {Found | null | undefined} */
let found;
/** The entry of a key that does not fit the format. @type {import('./api.js').Entry | undefined} */
let misfit;
/** @type {Error | undefined} */
let problem;
/** @type {import('./value.js').Form | undefined} */
let form;
/** @type {Task | undefined} */
let task;
let tasks = 0;
/** What has just been done. */
let done = { key: '', text: '' };
/** The value has changed since the task began. */
let isOutdated = false;
let leave = new AbortController();
/** @type {{ render: () => void, shownTable: () => import('./api.js').Table | undefined,
 *   onLoaded: (entry: import('./api.js').Entry) => void, onWritten: (key: string) => void }} */
let page = { render: () => {}, shownTable: () => undefined, onLoaded: () => {}, onWritten: () => {} };

const pathOf = (/** @type {string} */ key) => `/rpc?table=${place.table}&key=${key}`;

/** Shows a key, and every later version of it. @param {typeof place} next @param {typeof page} of */
export function openKey({ table, key }, of) {
  closeKey();
  place = { table, key };
  page = of;
  if (key === '') return;
  leave = new AbortController();
  const onEvents = async (/** @type {import('./api.js').Entry[]} */ events) => {
    const last = events.at(-1);
    if (last === undefined) return;
    // After a swap, another record may have the same partition and offset.
    const shown = found?.entry;
    if (last.offset === shown?.offset && last.partition === shown.partition && last.timestamp === shown.timestamp)
      return;
    refreshHistory();
    isOutdated = task !== undefined;
    if (isOutdated) page.render();
    else await load();
  };
  void load();
  if (misfitRequest(place)) return;
  void watch(`table=${table}&key=${key}`, { signal: leave.signal, onEvents, onProblem: () => {} });
}

export function closeKey() {
  leave.abort();
  closeHistory();
  closeRelated();
  found = misfit = problem = form = task = undefined;
}

async function load() {
  const { signal } = leave;
  try {
    const batch = misfitRequest(place);
    const entry = batch && (await readMisfit(batch));
    const next = batch ? undefined : ((await read(place.key)) ?? null);
    if (signal.aborted) return;
    [found, misfit, problem] = [next, entry, undefined];
    if (next) {
      page.onLoaded(next.entry);
      void loadHeaders(next);
      void followRelated(pathOf(place.key), page.shownTable, page.render);
    } else closeRelated();
  } catch (error) {
    if (signal.aborted) return;
    problem = /** @type {Error} */ (error);
  }
  page.render();
}

/** @param {Found} shown */
async function loadHeaders(shown) {
  shown.headers = await readHeaders(pathOf(place.key), shown.entry);
  if (found === shown) page.render();
}

/** @param {string} key @returns {Promise<Found | undefined>} undefined: it has no value */
async function read(key) {
  try {
    for (let attempt = 1; ; attempt += 1) {
      const response = await request(pathOf(key));
      const entry = parseEntries(await response.text());
      const raw = await request(pathOf(key), { headers: { Accept: 'application/octet-stream' } });
      const forms = formsOf(entry, new Uint8Array(await raw.arrayBuffer()));
      // If the key changes all the time, the bytes may be newer. A write over them then fails, as it should.
      const isSame = raw.headers.get('bitacora-offset') === String(entry.offset);
      if (isSame || attempt === 5) return { entry, etag: response.headers.get('etag') ?? '', forms };
    }
  } catch (error) {
    if (error instanceof ApiError && error.code === 'key_not_found') return undefined;
    throw error;
  }
}

export const beginNew = () => begin('new');

/** @param {Task['kind']} kind */
function begin(kind) {
  tasks += 1;
  isOutdated = false;
  done = { key: '', text: '' };
  const based = kind === 'new' || !found ? undefined : found;
  const expiresAt = based?.entry.expiresAt;
  const seconds = expiresAt === undefined ? '' : String(Math.max(1, Math.round((expiresAt - Date.now()) / 1000)));
  task = { kind, id: tasks, based, seconds };
  page.render();
  focus({ new: '#task input', edit: '#task textarea', delete: '#task button' }[kind]);
}

/** @param {string} selector */
function focus(selector) {
  /** @type {HTMLElement | null} */ (document.querySelector(selector))?.focus();
}

function cancel() {
  const kind = task?.kind;
  task = undefined;
  if (place.key !== '') void load();
  page.render();
  focus(`#${kind}`);
}

/** Writes only over the version that the user has seen. @param {Task} current @param {Found | undefined} over */
async function write(current, over) {
  const { mine, based, seconds } = current;
  const at = place;
  const key = mine?.key ?? at.key;
  const finish = async () => {
    task = undefined;
    done = { key, text: mine === undefined ? 'Deleted.' : 'Saved.' };
    page.onWritten(key);
    if (key === place.key) await load();
    focus('#detail');
  };
  /** @type {Record<string, string>} */
  const headers = over === undefined ? { 'If-None-Match': '*' } : { 'If-Match': over.etag };
  try {
    if (mine === undefined) {
      await request(pathOf(key), { method: 'DELETE', headers });
    } else {
      // A value that is written without an expiry never expires, so the old one has to be sent again.
      const isSame = mine.seconds === seconds && based?.entry.expiresAt !== undefined;
      const ttlMs = isSame ? Number(based.entry.expiresAt) - Date.now() : Number(mine.seconds) * 1000;
      const expiry = mine.seconds === '' ? '' : `&ttlMs=${Math.max(1, Math.round(ttlMs))}`;
      if (mine.type !== '') headers['Content-Type'] = mine.type;
      const keep = over === undefined ? '' : '&keepHeaders=true';
      await request(pathOf(key) + expiry + keep, { method: 'PUT', headers, body: encode(mine.text) });
    }
    // The user may have gone on to another key or table meanwhile.
    if (place === at) await finish();
  } catch (reason) {
    const isConflict = reason instanceof ApiError && reason.status === 412;
    const theirs = isConflict && place === at ? await read(key).catch(() => undefined) : undefined;
    if (place !== at) return;
    // An earlier attempt may have written the value although it got no response.
    if (current.problem !== undefined && mine !== undefined && theirs?.forms.text === mine.text) return finish();
    const conflict = isConflict && { conflict: { theirs } };
    task = { ...current, problem: /** @type {Error} */ (reason).message, ...conflict };
    page.render();
    focus('#problem');
  }
}

/**
 * undefined if there is nothing to show.
 * @param {import('./api.js').Table | undefined} table
 * @param {string} listAddress
 * @param {import('./api.js').Table[]} tables
 */
export function keyDetail(table, listAddress, tables) {
  if (task?.conflict) return conflictView(task, task.conflict);
  if (task !== undefined && task.kind !== 'delete') return editor(task, table);
  const { key } = place;
  if (key === '') return undefined;
  const head = [h('a.back', { href: listAddress }, '← Keys'), h('h2.key', keyText(key))];
  const batch = misfitRequest(place);
  if (batch) return [...head, ...valueTab(table, tables), ...misfitView(misfit, batch, table, page.render)];
  return [
    ...head,
    h('p.message', { role: 'status' }, done.key === key && done.text),
    task === undefined && table?.rows !== 'records' && may(table, 'history', key) && tabs(),
    ...(showsHistory()
      ? historyView(table?.format.value ?? 'auto', oldRecordsWarning(table))
      : valueTab(table, tables)),
  ];
}

function tabs() {
  const { key } = place;
  const showValue = () => {
    closeHistory();
    page.render();
  };
  const showHistory = () =>
    openHistory({ path: pathOf(key), render: page.render, onRestored: () => page.onWritten(key) });
  return h(
    'div.tabs',
    button('Current', showValue, { 'aria-pressed': String(!showsHistory()) }),
    button('History', showHistory, { 'aria-pressed': String(showsHistory()) }),
  );
}

/** @param {import('./api.js').Table | undefined} table @param {import('./api.js').Table[]} tables */
function valueTab(table, tables) {
  return [
    problem !== undefined && h('p.problem', { role: 'alert' }, problem.message),
    found === null && h('p.empty', 'This key has no value. It was never written, was deleted, or has expired.'),
    ...(found ? valueDetail(found, table, relatedView(tables)) : []),
  ];
}

/** @param {Found} shown @param {import('./api.js').Table | undefined} table @param {HTMLElement} related */
function valueDetail({ entry, forms, headers }, table, related) {
  const { partition, offset, timestamp, expiresAt, contentType, schema, decodeError } = entry;
  const names = formNames(forms);
  const chosen = names.find((name) => name === form) ?? names[0] ?? 'Hex';
  const left = expiresAt !== undefined && duration(Math.max(0, expiresAt - Date.now()));
  const facts = Object.entries({
    Version: [`${partition}-${offset}`, h('span.muted', ` partition ${partition}, offset ${offset}`)],
    Written: dateTime(timestamp),
    Expires: expiresAt === undefined ? 'never' : `${dateTime(expiresAt)} (in ${left})`,
    'Content type': contentType ?? 'not given',
    Size: bytes(forms.bytes.length),
    Schema: schema ? `${schema.type} ${schema.id ?? ''}` : 'none',
  });
  const choose = (/** @type {typeof chosen} */ name) => {
    form = name;
    page.render();
  };
  // With `auto`, the node would store JSON in place of a value whose schema is not of the topic's subject.
  const canEdit = (forms.json ?? forms.text) !== undefined && !(schema && table?.format.value === 'auto');
  return [
    task === undefined
      ? may(table, 'write', place.key) &&
        h(
          'div.actions',
          canEdit && button('Edit', () => begin('edit'), { id: 'edit' }),
          button('Delete', () => begin('delete'), { id: 'delete' }),
        )
      : confirmation(task),
    task !== undefined && oldRecordsWarning(table),
    table?.keep && h('p.hint', keepNote(table)),
    h(
      'dl',
      facts.map(([name, value]) => h('div', h('dt', name), h('dd', value))),
    ),
    decodeError !== undefined && h('p.problem', `The value does not fit the format of the table: ${decodeError}`),
    h(
      'div.forms',
      { role: 'group', 'aria-label': 'Show the value as' },
      names.map((name) => button(name, () => choose(name), { 'aria-pressed': String(name === chosen) })),
    ),
    h('div', valueView(forms, chosen)),
    related,
    headersView(headers),
    h('h3', 'In a terminal'),
    curlView(table, { path: pathOf(place.key) }, page.render),
  ];
}

/** @param {Task} current */
function problemOf({ problem: text }) {
  return text !== undefined && h('p.problem', { id: 'problem', role: 'alert', tabindex: -1 }, text);
}

/** Changes in the console are conditional writes, which make a node the owner. @param {import('./api.js').Table | undefined} table */
export function oldRecordsWarning(table) {
  const why = table?.ownership.whyOldRecords;
  return (
    why !== undefined &&
    h(
      'p.problem',
      { id: 'old-records', role: 'status' },
      'With this change, a node may write records of its own into the topic, with keys that begin with \\0bitacora/. ',
      `Other consumers that deserialize every record may fail on them. It has to, because ${why}.`,
    )
  );
}

/** @param {Task} current */
function confirmation(current) {
  return h(
    'div.actions',
    { id: 'task', role: 'group', 'aria-label': 'Delete this key?' },
    problemOf(current),
    h('span', 'Delete this key?'),
    button('Delete', () => write(current, current.based), { class: 'danger' }),
    button('Cancel', cancel),
  );
}

/** @param {Task} current @param {import('./api.js').Table} [table] */
function editor(current, table) {
  const { id, based, mine, seconds } = current;
  const format = table?.format.value ?? 'auto';
  const isPlain = format === 'auto' || format === 'bytes';
  const save = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
    const given = (/** @type {string} */ name) => String(data.get(name) ?? '');
    // A form ends lines in CRLF.
    const hasCrlf = based?.forms.text?.includes('\r\n');
    const written = hasCrlf ? given('value') : given('value').replaceAll('\r\n', '\n');
    const isJson = parses(written);
    const wasCompact = based?.forms.json !== undefined && !based.forms.json.includes('\n');
    // A table with a format makes its own bytes of JSON.
    const guess = isJson && format !== 'string' ? 'application/json' : isPlain ? '' : 'text/plain';
    const key = based === undefined ? encodeURIComponent(given('key')) : place.key;
    const text = isJson && wasCompact ? compact(written) : written;
    const type = given('type') || (isPlain && based !== undefined ? '' : guess);
    void write({ ...current, mine: { key, text, type, seconds: given('seconds') } }, based);
  };
  const plain = { spellcheck: 'false', autocomplete: 'off', autocapitalize: 'none' };
  const input = (/** @type {string} */ title, /** @type {import('./dom.js').Props} */ props) =>
    h('label', title, h('input', { ...plain, ...props }));
  return h(
    'form',
    { id: 'task', onsubmit: save },
    h('h2.key', based === undefined ? 'New key' : keyText(place.key)),
    oldRecordsWarning(table),
    isOutdated &&
      h(
        'p.problem',
        { id: 'outdated', role: 'status' },
        'This value has changed since you opened it. You can compare both when you save.',
      ),
    problemOf(current),
    h(
      'div',
      { id: `fields-${id}` },
      based === undefined && input('Key', { name: 'key', required: true, value: mine && keyText(mine.key) }),
      h(
        'label',
        'Value',
        h('textarea', { ...plain, name: 'value', rows: 14 }, mine?.text ?? (based && editable(based.forms))),
      ),
      h(
        'div.row',
        input('Expires in seconds', {
          name: 'seconds',
          type: 'number',
          min: 1,
          placeholder: 'never',
          value: mine?.seconds ?? seconds,
        }),
        isPlain &&
          input('Content type', {
            name: 'type',
            maxlength: 256,
            placeholder: 'not given',
            value: mine?.type ?? based?.entry.contentType,
          }),
      ),
    ),
    h('div.actions', h('button.primary', 'Save'), button('Cancel', cancel)),
  );
}

/** Both versions, and the choice between them. @param {Task} current @param {{ theirs: Found | undefined }} conflict */
function conflictView(current, { theirs }) {
  const { kind, based, mine } = current;
  const key = mine?.key ?? place.key;
  const stored = theirs ? (editable(theirs.forms) ?? `${bytes(theirs.forms.bytes.length)} that are not text`) : '';
  const own = mine && (parses(mine.text) ? indent(mine.text) : mine.text);
  const version = (/** @type {Found} */ { entry }) =>
    `version ${entry.partition}-${entry.offset}${entry.topic === undefined ? '' : `@${entry.topic}`}`;
  const keep = () => {
    task = undefined;
    page.onWritten(key);
    void load();
  };
  return h(
    'div',
    { id: 'task' },
    h('h2.key', keyText(key)),
    h(
      'p.problem',
      { id: 'problem', role: 'alert', tabindex: -1 },
      kind === 'new' ? 'This key exists already.' : 'Somebody has changed this key since you opened it.',
      ' Nothing was written.',
    ),
    theirs
      ? comparison(`Stored now: ${version(theirs)}`, stored, own ?? stored)
      : h('p', 'The key was deleted or has expired.'),
    own !== undefined && comparison(based ? `Yours, based on ${version(based)}` : 'Yours', own, stored),
    h(
      'div.actions',
      button(mine ? 'Save mine' : 'Delete anyway', () => write(current, theirs), {
        class: mine ? 'primary' : 'danger',
      }),
      button('Keep the stored one', keep),
    ),
  );
}

// One key: its state, and how to read, change and delete it. key-view.ts draws it.
import { ApiError, encode, json, parseEntries, request, watch } from '../../base/api.ts';
import { focus, pause } from '../../base/dom.ts';
import { openHistory, refreshHistory } from './history.ts';
import { misfitRequest, readMisfit } from './misfit-key.ts';
import { followRelated } from './related.ts';
import { may } from '../../base/rights.ts';
import { formsOf } from '../../base/value.ts';

/**
 * @typedef {{ name: string, value: string | null, encoding?: 'base64' }} Header
 * @typedef {{ entry: import('../../base/api.ts').Entry, etag: string, forms: import('../../base/value.ts').Forms,
 *   headers?: Header[] | Error | undefined }} Found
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

const viewRowEveryMs = 3_000;

/** The state of the open key. It follows every later version of the key. */
export class KeyPanel {
  /** The tab "History", if it is open. @type {import('./history.ts').View | undefined} */
  history;

  /** The key's value: undefined while loading, and null if there is none. @type {Found | null | undefined} */
  found;
  /** The entry, if its key cannot be decoded in the table's key format. @type {import('../../base/api.ts').Entry | undefined} */
  misfit;
  /** @type {import('./related.ts').Related[]} */
  related = [];
  /** @type {Error | undefined} */
  problem;

  /** @type {Task | undefined} */
  task;
  tasks = 0;
  /** Whether the value has changed since the user began to edit or delete it. */
  isOutdated = false;
  leave = new AbortController();
  /** Aborts the requests for headers and related rows when the key is reloaded. Browsers open only six connections to a node. */
  extras = new AbortController();

  /** @param {import('../keys.ts').KeysPage} page @param {string} key empty if no key is open */
  constructor(page, key) {
    this.page = page;
    this.host = page.host;
    this.key = key;
    this.table = page.place.table;
    if (key === '') return;
    void load(this);
    if (page.isView) void loadRepeatedly(this);
    if (page.isView || misfitRequest(this)) return;
    const onEvents = (/** @type {import('../../base/api.ts').Entry[]} */ events) => update(this, events.at(-1));
    void watch(`table=${this.table}&key=${key}`, { signal: this.leave.signal, onEvents, onProblem: () => {} });
  }

  path(key = this.key) {
    return `/rpc?table=${this.table}&key=${key}`;
  }

  close() {
    this.leave.abort();
    this.extras.abort();
    this.history = undefined;
  }
}

/** Polls a view's row. A view has no watches, and its live query may not include this row. @param {KeyPanel} panel */
async function loadRepeatedly(panel) {
  const { signal } = panel.leave;
  for (await pause(viewRowEveryMs, signal); !signal.aborted; await pause(viewRowEveryMs, signal)) await load(panel);
}

/** Opens or closes the history, as the URL says. @param {KeyPanel} panel */
export function showTab(panel) {
  if (panel.page.place.tab !== 'history' || !hasHistory(panel)) panel.history = undefined;
  else if (panel.history === undefined) void openHistory(panel);
}

/** @param {KeyPanel} panel */
export function hasHistory(panel) {
  const { page, host, key } = panel;
  return key !== '' && !page.isRecords && !misfitRequest(panel) && may(host.table(), 'history', key);
}

/** @param {KeyPanel} panel @param {import('../../base/api.ts').Entry | undefined} last the latest change */
async function update(panel, last) {
  if (last === undefined) return;
  // Skip a change that is already shown. Compare timestamps too, because offsets repeat after a swap.
  const shown = panel.found?.entry;
  if (last.offset === shown?.offset && last.partition === shown.partition && last.timestamp === shown.timestamp) return;
  refreshHistory(panel);
  panel.isOutdated = panel.task !== undefined;
  if (panel.isOutdated) panel.host.render();
  else await load(panel);
}

/** @param {KeyPanel} panel */
export async function load(panel) {
  const { page, host, leave } = panel;
  try {
    const batch = misfitRequest(panel);
    const misfit = batch && (await readMisfit(batch));
    const found = batch ? undefined : ((await read(panel.path(), page.isView)) ?? null);
    if (leave.signal.aborted) return;
    [panel.found, panel.misfit, panel.problem] = [found, misfit, undefined];
    panel.extras.abort();
    panel.extras = new AbortController();
    if (found) {
      const { entry } = found;
      if (page.list && !page.showsRows)
        page.list.rows = page.list.rows.map((row) => (row.key === entry.key ? entry : row));
      if (!page.isView)
        void readHeaders(panel.path(), entry, panel.extras.signal).then((headers) => {
          found.headers = headers;
          if (panel.found === found) host.render();
        });
      void followRelated(panel, panel.extras.signal);
    } else panel.related = [];
  } catch (error) {
    if (leave.signal.aborted) return;
    panel.problem = /** @type {Error} */ (error);
  }
  host.render();
}

/**
 * Returns this version's headers, an error, or undefined if the key has another version by now.
 * Headers come from Kafka. They load separately, so that the value shows even while Kafka is down.
 * @param {string} path
 * @param {import('../../base/api.ts').Entry} entry
 * @param {AbortSignal} signal
 * @returns {Promise<Header[] | Error | undefined>}
 */
async function readHeaders(path, { partition, offset }, signal) {
  try {
    const latest = await json(`${path}&headers=true`, { signal });
    return latest.partition === partition && latest.offset === offset ? latest.headers : undefined;
  } catch (error) {
    const { code } = /** @type {ApiError} */ (error);
    if (signal.aborted || code === 'key_not_found') return undefined;
    return code === 'log_unavailable' ? new Error('Kafka does not respond.') : /** @type {Error} */ (error);
  }
}

/** Reads a key's entry and, except in a view, its bytes. Returns undefined if it has no value. @param {string} path @returns {Promise<Found | undefined>} */
async function read(path, isView = false) {
  try {
    for (let attempt = 1; ; attempt += 1) {
      const response = await request(path);
      const entry = parseEntries(await response.text());
      if (isView) return { entry, etag: '', forms: formsOf(entry, new Uint8Array()) };
      const raw = await request(path, { headers: { Accept: 'application/octet-stream' } });
      const forms = formsOf(entry, new Uint8Array(await raw.arrayBuffer()));
      // Retry if the key changed between reading its entry and its bytes. The last attempt keeps the older ETag, so an edit would fail safely.
      const isSame = raw.headers.get('bitacora-offset') === String(entry.offset);
      if (isSame || attempt === 5) return { entry, etag: response.headers.get('etag') ?? '', forms };
    }
  } catch (error) {
    if (error instanceof ApiError && error.code === 'key_not_found') return undefined;
    throw error;
  }
}

/** @param {KeyPanel} panel @param {Task['kind']} kind */
export function begin(panel, kind) {
  panel.tasks += 1;
  panel.isOutdated = false;
  panel.page.done = { key: '', text: '' };
  const based = kind === 'new' || !panel.found ? undefined : panel.found;
  const expiresAt = based?.entry.expiresAt;
  const seconds = expiresAt === undefined ? '' : String(Math.max(1, Math.round((expiresAt - Date.now()) / 1000)));
  panel.task = { kind, id: panel.tasks, based, seconds };
  panel.host.render();
  focus({ new: '#task input', edit: '#task textarea', delete: '#task button' }[kind]);
}

/** @param {KeyPanel} panel */
export function cancel(panel) {
  const kind = panel.task?.kind;
  panel.task = undefined;
  if (panel.key !== '') void load(panel);
  panel.host.render();
  focus(`#${kind}`);
}

/**
 * Saves or deletes the key, on the condition that it still has the version `over`.
 * @param {KeyPanel} panel @param {Task} current @param {Found | undefined} over
 */
export async function write(panel, current, over) {
  const { mine, based, seconds } = current;
  const { signal } = panel.leave;
  const key = mine?.key ?? panel.key;
  const finish = async () => {
    panel.task = undefined;
    panel.page.done = { key, text: mine === undefined ? 'Deleted.' : 'Saved.' };
    panel.page.showWritten(key);
    if (key === panel.key) await load(panel);
    focus('#detail');
  };
  /** @type {Record<string, string>} */
  const headers = over === undefined ? { 'If-None-Match': '*' } : { 'If-Match': over.etag };
  try {
    if (mine === undefined) {
      await request(panel.path(key), { method: 'DELETE', headers });
    } else {
      // A PUT without `ttlMs` removes the expiry. So if the user left the expiry unchanged, send the time that remains.
      const isSame = mine.seconds === seconds && based?.entry.expiresAt !== undefined;
      const ttlMs = isSame ? Number(based.entry.expiresAt) - Date.now() : Number(mine.seconds) * 1000;
      const expiry = mine.seconds === '' ? '' : `&ttlMs=${Math.max(1, Math.round(ttlMs))}`;
      if (mine.type !== '') headers['Content-Type'] = mine.type;
      const keep = over === undefined ? '' : '&keepHeaders=true';
      await request(panel.path(key) + expiry + keep, { method: 'PUT', headers, body: encode(mine.text) });
    }
    // The user may have gone on to another key or table meanwhile.
    if (!signal.aborted) await finish();
  } catch (reason) {
    const isConflict = reason instanceof ApiError && reason.status === 412;
    const theirs = isConflict && !signal.aborted ? await read(panel.path(key)).catch(() => undefined) : undefined;
    if (signal.aborted) return;
    // If an earlier save failed but the stored value equals the user's, that save worked after all.
    if (current.problem !== undefined && mine !== undefined && theirs?.forms.text === mine.text) return finish();
    const conflict = isConflict && { conflict: { theirs } };
    panel.task = { ...current, problem: /** @type {Error} */ (reason).message, ...conflict };
    panel.host.render();
    focus('#problem');
  }
}

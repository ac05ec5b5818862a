// One key: its state, and how to read, change and delete it. key-view.ts draws it.

import type { Place } from '../../base/address.ts';
import {
  ApiError,
  type Entry,
  encode,
  json,
  parseEntries,
  request,
  sameTopic,
  topicIdOf,
  watch,
} from '../../base/api.ts';
import { focus, pause } from '../../base/dom.ts';
import type { Host } from '../../base/host.ts';
import { may } from '../../base/rights.ts';
import { type Forms, formsOf } from '../../base/value.ts';
import type { Page } from '../query.ts';
import { type KeyHistory, openHistory, refreshHistory } from './history.ts';
import { misfitRequest, readMisfit } from './misfit-key.ts';
import { followRelated, type Related } from './related.ts';

export interface Header {
  name: string;
  value: string | null;
  encoding?: 'base64';
}

export interface Found {
  entry: Entry;
  etag: string;
  forms: Forms;
  headers?: Header[] | Error | undefined;
}

interface Draft {
  key: string;
  text: string;
  type: string;
  seconds: string;
}

/** The user's current task with the key. */
export interface Task {
  kind: 'new' | 'edit' | 'delete';
  id: number;
  /** The version that the user has seen. */
  based: Found | undefined;
  /** The seconds until that version expires. */
  seconds: string;
  mine?: Draft;
  problem?: string;
  conflict?: { theirs: Found | undefined };
}

/** The parts of the Rows page that the open key uses. */
interface PageWithKey {
  host: Host;
  place: Place;
  list: Page | undefined;
  done: { key: string; text: string };
  isRecords: boolean;
  isView: boolean;
  showsRows: boolean;
  address: (change: Partial<Place>) => string;
  showWritten: (key: string) => void;
}

const viewRowEveryMs = 3_000;

/** The state of the open key. It follows every later version of the key. */
export class KeyPanel {
  readonly page: PageWithKey;
  readonly host: Host;
  readonly table: string;
  readonly key: string;

  /** The tab "History", if it is open. */
  history: KeyHistory | undefined;

  /** The key's value: undefined while loading, and null if there is none. */
  found: Found | null | undefined;
  /** The entry, if its key cannot be decoded in the table's key format. */
  misfit: Entry | undefined;
  related: Related[] = [];
  problem: Error | undefined;

  task: Task | undefined;
  tasks = 0;
  /** Whether the value has changed since the user began to edit or delete it. */
  isOutdated = false;
  leave = new AbortController();
  /**
   * Aborts the requests for headers and related rows when the key is reloaded. Browsers open only six connections to a
   * node.
   */
  extras = new AbortController();

  /** @param key empty if no key is open */
  constructor(page: PageWithKey, key: string) {
    this.page = page;
    this.host = page.host;
    this.key = key;
    this.table = page.place.table;
    if (key === '') return;
    void load(this);
    if (page.isView) void loadRepeatedly(this);
    if (page.isView || misfitRequest(this)) return;
    const onEvents = (events: Entry[]) => update(this, events.at(-1));
    void watch(`table=${this.table}&key=${key}`, { signal: this.leave.signal, onEvents, onProblem: () => {} });
  }

  path(key = this.key) {
    return `/rpc?table=${this.table}&key=${key}`;
  }

  /** Returns the path that reads the key. A value that the user may save again is read as it was written. */
  readPath(key = this.key) {
    const table = this.host.table();
    const isEditable = table?.newestSchema && !table.readOnly && !table.keep && !table.view && may(table, 'write', key);
    return this.path(key) + (isEditable ? '&asWritten=true' : '');
  }

  close() {
    this.leave.abort();
    this.extras.abort();
    this.history = undefined;
  }
}

/** Polls a view's row. A view has no watches, and its live query may not include this row. */
async function loadRepeatedly(panel: KeyPanel) {
  const { signal } = panel.leave;
  await pause(viewRowEveryMs, signal);
  while (!signal.aborted) {
    await load(panel);
    await pause(viewRowEveryMs, signal);
  }
}

/** Opens or closes the history, as the URL says. */
export function showTab(panel: KeyPanel) {
  if (panel.page.place.tab !== 'history' || !hasHistory(panel)) panel.history = undefined;
  else if (panel.history === undefined) void openHistory(panel);
}

export function hasHistory(panel: KeyPanel) {
  const { page, host, key } = panel;
  if (page.isRecords || host.table()?.keepWhere) return false;
  return key !== '' && !misfitRequest(panel) && may(host.table(), 'history', key);
}

/** @param last the latest change */
async function update(panel: KeyPanel, last: Entry | undefined) {
  if (last === undefined) return;
  // Skip a change that is already shown. Compare timestamps too, because offsets repeat after a swap.
  const shown = panel.found?.entry;
  if (last.offset === shown?.offset && last.partition === shown.partition && last.timestamp === shown.timestamp) return;
  refreshHistory(panel);
  panel.isOutdated = panel.task !== undefined;
  if (panel.isOutdated) panel.host.render();
  else await load(panel);
}

export async function load(panel: KeyPanel) {
  const { page, host, leave } = panel;
  try {
    const batch = misfitRequest(panel);
    const misfit = batch && (await readMisfit(batch));
    const found = batch ? undefined : ((await read(panel.readPath(), page.isView)) ?? null);
    if (leave.signal.aborted) return;
    panel.found = found;
    panel.misfit = misfit;
    panel.problem = undefined;
    panel.extras.abort();
    panel.extras = new AbortController();
    if (found) {
      const { entry } = found;
      if (page.list && !page.showsRows) {
        page.list.rows = page.list.rows.map((row) => (row.key === entry.key ? entry : row));
      }
      if (!page.isView) {
        void readHeaders(panel.path(), entry, panel.extras.signal).then((headers) => {
          found.headers = headers;
          if (panel.found === found) host.render();
        });
      }
      void followRelated(panel, panel.extras.signal);
    } else panel.related = [];
  } catch (error) {
    if (leave.signal.aborted) return;
    panel.problem = error as Error;
  }
  host.render();
}

/**
 * Returns this version's headers, an error, or undefined if the key has another version by now.
 * Headers come from Kafka. They load separately, so that the value shows even while Kafka is down.
 */
async function readHeaders(
  path: string,
  { partition, offset }: Entry,
  signal: AbortSignal,
): Promise<Header[] | Error | undefined> {
  try {
    const latest = await json<Entry & { headers?: Header[] }>(`${path}&headers=true`, { signal });
    return latest.partition === partition && latest.offset === offset ? latest.headers : undefined;
  } catch (error) {
    const { code } = error as ApiError;
    if (signal.aborted || code === 'key_not_found') return undefined;
    return code === 'log_unavailable' ? new Error('Kafka does not respond.') : (error as Error);
  }
}

/** Reads a key's entry and, except in a view, its bytes. Returns undefined if it has no value. */
async function read(path: string, isView = false): Promise<Found | undefined> {
  try {
    for (let attempt = 1; ; attempt += 1) {
      const response = await request(path);
      const entry = { ...parseEntries<Entry>(await response.text()), topicId: topicIdOf(response) };
      if (isView) return { entry, etag: '', forms: formsOf(entry, new Uint8Array()) };
      const raw = await request(path, { headers: { Accept: 'application/octet-stream' } });
      const forms = formsOf(entry, new Uint8Array(await raw.arrayBuffer()));
      // Retry if the key changed between reading its entry and its bytes. The last attempt keeps the older ETag, so an
      // edit would fail safely.
      const isSame = raw.headers.get('bitacora-offset') === String(entry.offset);
      if (isSame || attempt === 5) return { entry, etag: response.headers.get('etag') ?? '', forms };
    }
  } catch (error) {
    if (error instanceof ApiError && error.code === 'key_not_found') return undefined;
    throw error;
  }
}

export function begin(panel: KeyPanel, kind: Task['kind']) {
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

export function cancel(panel: KeyPanel) {
  const kind = panel.task?.kind;
  panel.task = undefined;
  if (panel.key !== '') void load(panel);
  panel.host.render();
  focus(`#${kind}`);
}

/** Saves or deletes the key, on the condition that it still has the version `over`. */
export async function write(panel: KeyPanel, current: Task, over: Found | undefined) {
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
  const headers: Record<string, string> =
    over === undefined ? { 'If-None-Match': '*' } : { 'If-Match': over.etag, ...sameTopic(over.entry.topicId) };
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
    const theirs = isConflict && !signal.aborted ? await read(panel.readPath(key)).catch(() => undefined) : undefined;
    if (signal.aborted) return;
    // If an earlier save failed but the stored value equals the user's, that save worked after all.
    if (current.problem !== undefined && mine !== undefined && theirs?.forms.text === mine.text) return finish();
    const conflict = isConflict && { conflict: { theirs } };
    panel.task = { ...current, problem: (reason as Error).message, ...conflict };
    panel.host.render();
    focus('#problem');
  }
}

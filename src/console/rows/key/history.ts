// The tab "History" of a key: its versions in Kafka, what each has changed, and how to restore one.

import { ApiError, type Entry, fromBase64, ifVersion, readEntries, request, versionOf } from '../../base/api.ts';
import { button, count, h } from '../../base/dom.ts';
import { changedNames, fieldsOf } from '../../base/fields.ts';
import type { Host } from '../../base/host.ts';
import type { DisplayZone } from '../../base/time.ts';
import { preview } from '../../base/value.ts';

interface Version extends Entry {
  deleted?: true;
  writtenAt?: number;
  author?: string;
  current?: true;
  lost?: string;
  spelling?: string;
  bytes?: string;
  headers?: { name: string; value?: string }[];
}

interface Page {
  versions: Version[];
  after?: string;
  searched?: { offsetsLeft: number };
  note?: string;
  mayWrite?: boolean;
  topic?: string;
}

/** The parts of the open key's state that its history uses. */
interface PanelWithHistory {
  host: Host;
  page: { showWritten: (key: string) => void };
  key: string;
  history: KeyHistory | undefined;
  path: () => string;
}

export interface KeyHistory {
  panel: PanelWithHistory;
  /** The last page, with the versions of all pages. */
  page: Page;
  isLoading: boolean;
  problem?: string;
  message?: string;
  /** The version to restore. */
  chosen?: Version | undefined;
}

/** After this many pages, the search continues only if the user asks. */
const pagesAtOnce = 5;
const versionsAtOnce = 20;
const changesMax = 50;

export function openHistory(panel: PanelWithHistory, news?: Pick<KeyHistory, 'problem' | 'message'>) {
  panel.history = { panel, page: { versions: [] }, isLoading: true, ...news };
  return search(panel.history);
}

/**
 * Reloads the history, unless the user is confirming a restore. The restore is conditional on the version that the user
 * saw, which a reload would replace.
 */
export function refreshHistory(panel: PanelWithHistory) {
  const { history } = panel;
  if (history && history.chosen === undefined) void openHistory(panel, { message: history.message ?? '' });
}

async function search(own: KeyHistory) {
  const { panel } = own;
  const wanted = own.page.versions.length + versionsAtOnce;
  own.isLoading = true;
  try {
    for (let pages = 0; pages < pagesAtOnce && panel.history === own; pages += 1) {
      panel.host.render();
      const { versions, after } = own.page;
      const path = `${panel.path().replace('?', '/history?')}&bytes=true${after ? `&after=${after}` : ''}`;
      const next = await readEntries<Page>(path);
      own.page = { ...next, versions: [...versions, ...next.versions] };
      if (next.after === undefined || own.page.versions.length >= wanted) break;
    }
  } catch (error) {
    own.problem = (error as Error).message;
  }
  own.isLoading = false;
  if (panel.history === own) panel.host.render();
}

/** Restores a version by writing its bytes again. Fails if the key has changed since the list was loaded. */
async function restore(own: KeyHistory, { bytes = '', contentType, schema, decodeError }: Version, format: string) {
  const { panel, page } = own;
  const current = page.versions.find((each) => each.current && !each.deleted);
  const isLive = current !== undefined && (current.expiresAt ?? Number.POSITIVE_INFINITY) > Date.now();
  const headers: Record<string, string> = isLive ? ifVersion({ ...page, ...current }) : { 'If-None-Match': '*' };
  // Send an encoded value as octet-stream, which the node stores without encoding it again. Keep the content type's
  // parameters: they may name the schema.
  const isText = /^(auto|bytes|json)$/.test(format) && !schema && decodeError === undefined;
  const parameters = /;.*/.exec(contentType ?? '')?.[0] ?? '';
  const type = isText ? contentType : `application/octet-stream${parameters}`;
  if (type !== undefined) headers['Content-Type'] = type;
  const keep = isLive && (isText || parameters === '') ? '&keepHeaders=true' : '';
  try {
    await request(panel.path() + keep, { method: 'PUT', headers, body: fromBase64(bytes) });
    if (panel.history !== own) return;
    panel.page.showWritten(panel.key);
    await openHistory(panel, { message: 'Restored.' });
  } catch (error) {
    const isConflict = error instanceof ApiError && error.status === 412;
    const changed = 'Somebody has changed this key meanwhile. Nothing was written. This is its history now.';
    const problem = isConflict ? changed : (error as Error).message;
    if (panel.history === own) await openHistory(panel, { problem });
  }
}

const cut = (text: string) => (text.length > 300 ? `${text.slice(0, 300)}…` : text);

export function historyView(own: KeyHistory) {
  const { panel, page, isLoading, problem, message } = own;
  const format = panel.host.table()?.format.value ?? 'auto';
  const { versions, after, searched, note } = page;
  const left = `${count(searched?.offsetsLeft ?? 0)} offsets are left to search.`;
  return [
    message && h('p.message', { role: 'status' }, message),
    problem !== undefined && h('p.problem', { role: 'alert' }, problem),
    h(
      'ol.versions',
      versions.map((version, i) =>
        h(
          'li',
          heading(version, panel.host.zone),
          changes(version, versions[i + 1], format),
          version.deleted && lastValue(versions[i + 1], format),
          actions(own, version, format),
        ),
      ),
    ),
    isLoading && h('p.hint', { role: 'status' }, 'Searching the topic…'),
    !isLoading &&
      after &&
      h(
        'div.actions',
        button('Search further', () => search(own)),
        h('span.hint', left),
      ),
    !isLoading && !after && !problem && versions.length === 0 && h('p.empty', 'Kafka has no record of this key.'),
    note && h('p.hint', note),
  ];
}

function heading(version: Version, zone: DisplayZone) {
  const { timestamp, writtenAt, author, current, lost, spelling, expiresAt, headers } = version;
  return [
    h(
      'div.version',
      h('strong', zone.text(writtenAt ?? timestamp)),
      author !== undefined && h('span', `by ${author}`),
      h('span.muted', `version ${versionOf(version)}`, spelling && ', another spelling'),
      writtenAt !== undefined && h('span.muted', `counts as of ${zone.text(timestamp)}`),
      expiresAt !== undefined && h('span.muted', `expiry ${zone.text(expiresAt)}`),
      current && h('span.tag', 'current'),
      lost && h('span.tag', { class: 'tag lost' }, 'lost'),
    ),
    lost && h('p.hint', lost),
    headers && h('p.hint', cut(`Headers: ${headers.map(({ name, value = null }) => `${name}=${value}`).join(', ')}`)),
  ];
}

/** The fields that differ from the version before. */
function changes(version: Version, older: Version | undefined, format: string) {
  if (version.deleted) return h('p.muted', 'Deleted.');
  const before = older && !older.deleted ? fieldsOf(older, format) : undefined;
  const after = fieldsOf(version, format);
  if (after === undefined) return h('p', h('code', preview(version)));
  const names = changedNames(before ?? new Map(), after);
  if (names.length === 0) return h('p.muted', 'No field has changed.');
  const rows = names.slice(0, changesMax).map((name) => {
    const was = before?.get(name);
    const is = after.get(name);
    const now = is === undefined ? h('i.muted', 'removed') : h(before ? 'ins' : 'span', cut(is));
    return h('div', h('dt', name), h('dd', was === undefined ? [] : [h('del', cut(was)), ' → '], now));
  });
  return [h('dl', rows), names.length > changesMax && h('p.hint', `And ${count(names.length - changesMax)} more.`)];
}

/** Shows the version before a deletion. */
function lastValue(older: Version | undefined, format: string) {
  return older && !older.deleted && h('div', h('p.muted', 'The version before it:'), changes(older, undefined, format));
}

function actions(own: KeyHistory, version: Version, format: string) {
  if (!own.page.mayWrite || version.deleted || (version.current && version.expiresAt === undefined)) return undefined;
  const choose = (next: Version | undefined) => {
    own.chosen = next;
    own.panel.host.render();
  };
  if (own.chosen !== version) {
    return h(
      'div.actions',
      button('Restore this version', () => choose(version)),
    );
  }
  return [
    h(
      'div.actions',
      button('Cancel', () => choose(undefined)),
      button('Restore', () => restore(own, version, format), { class: 'primary' }),
      h('span', 'This writes the value again, without an expiry.'),
    ),
  ];
}

import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Projection } from '../../../formats/documents/projection.ts';
import { checkKeptQuery } from '../../../query/kept-query.ts';
import { parseQuery } from '../../../query/query.ts';
import { BitacoraError, errorTable } from '../../../runtime/errors.ts';
import type { NextChanges, TableApi } from '../../../table/api/table-api.ts';
import type { Shard } from '../../../table/placement.ts';
import {
  type Change,
  type ChangePage,
  formatWatchPosition,
  parseWatchPosition,
  type WatchPosition,
  type WatchRequest,
} from '../../../table/table.ts';
import { namedTopic } from '../../topic-in-positions.ts';
import { jsonEntry, LongList, prepareEntries, topicMember } from '../json.ts';
import type { TableCall } from '../operation.ts';
import {
  abortWhenClientLeaves,
  acceptsEvents,
  type Chunk,
  chunkOf,
  endStream,
  openStream,
  outputOf,
  send,
  sendText,
} from '../transport/streams.ts';

interface WatchValues {
  readonly key: Buffer | undefined;
  readonly prefix: Buffer | undefined;
  readonly keyEncoding: 'text' | 'base64';
  readonly initial: boolean;
  readonly parts: 'own' | 'all';
  readonly where: string | undefined;
  readonly fields: readonly string[] | undefined;
}

/** One chunk of encoded events. It covers the first `count` changes of a list. */
interface Events {
  readonly chunk: Chunk;
  readonly count: number;
}

const changesPerPage = 500;
/** Decoded values may be far larger than the stored ones, so a page is sent in chunks of about this many characters. */
const chunkLengthMax = 4 * 1024 * 1024;
/**
 * An idle watch sends a `bookmark` event this often, which has no change but only the watcher's current position.
 * Without it, proxies would close the silent connection.
 */
const bookmarkEveryMs = 15_000;
/** The minimum delay before `EventSource` reconnects. Each stream gets a random delay between this and twice this. */
const retryMsMin = 2_000;

/** The wire format of a watch's events: JSON lines or server-sent events. */
interface EventFormat {
  readonly contentType: string;
  opening(): string;
  /** Formats one event. `json` must be the text of a JSON object. */
  write(name: string, id: string, json: string): string;
  /**
   * Returns the text that ends the response if the watch cannot continue, because the changes after the position `id`
   * are no longer available. The client must then discard its entries and start over.
   */
  lost(id: string): string;
  /**
   * Caches the first chunk of encoded events for each page of changes. Watchers of the same keys get the same page, so
   * they can share these bytes.
   */
  readonly written: WeakMap<ChangePage, Promise<Events>>;
}

const lines: EventFormat = {
  contentType: 'application/x-ndjson',
  opening: () => '',
  write: (name, id, json) => `{"event":"${name}","id":"${id}"${json === '{}' ? '' : ','}${json.slice(1)}\n`,
  lost: (id) => lines.write('reset', id, '{}'),
  written: new WeakMap(),
};

const serverSentEvents: EventFormat = {
  contentType: 'text/event-stream',
  // The delay is random, because ten thousand clients may reconnect when a node stops.
  opening: () => `retry: ${retryMsMin + Math.floor(Math.random() * retryMsMin)}\n\n`,
  write: (name, id, json) => `event: ${name}\nid: ${id}\ndata: ${json}\n\n`,
  // The watcher has fallen too far behind, and must start over. Do not send the `reset` event now: a web page would
  // clear its rows, and stay empty until it has reconnected. Only set a short delay for reconnecting. The next response
  // then has `reset`, followed at once by all current entries.
  lost: () => `retry: ${Math.floor(Math.random() * retryMsMin)}\n\n`,
  written: new WeakMap(),
};

/**
 * The `reset` event, which tells the client to discard its entries. It has no id, so a client that disconnects before
 * the new entries arrive gets another `reset` when it reconnects.
 */
const reset = 'event: reset\ndata: {}\n\n';

/**
 * Serves `GET /rpc/watch`, which streams changes. If the stream has to end, the client reconnects to any node and
 * continues after its last event.
 */
export async function watchKeys(call: TableCall<WatchValues>): Promise<void> {
  const { api, table, values, request, response } = call;
  const format = acceptsEvents(request) ? serverSentEvents : lines;
  const start = startOf(request, values.initial);
  const { where, fields: names } = values;
  const parsed = where === undefined && names === undefined ? undefined : parseQuery({ where, fields: names });
  if (parsed !== undefined) checkKeptQuery(table.format.keep, parsed);
  const open = () => {
    openStream(call, format.contentType, shardOf(call) && { 'Bitacora-Shard': String(shardOf(call)) });
    if (request.method !== 'HEAD') sendText(response, format.opening());
  };
  const watcher = new AbortController();
  const { signal } = watcher;
  const query = parsed && table.watches.filter(parsed.filter, signal);
  const stopListening = abortWhenClientLeaves(call, watcher);
  let last: WatchPosition | undefined;
  let release: (() => void) | undefined;
  try {
    release = table.watches.hold();
    const changes = await watchOf(values, table);
    const next = (after: WatchRequest['after'], waitMs: number): Promise<ChangePage> => {
      if (typeof after === 'object') last = after;
      return changes({ query, after, hasAllParts: values.parts === 'all', limit: changesPerPage, waitMs, signal });
    };
    api.watchers.add(watcher);
    let first = await next(start, 0).catch((error: unknown) => {
      if (format === serverSentEvents && codeOf(error) === 'position_gone') return undefined;
      throw error;
    });
    const isReset = first === undefined;
    first ??= await next('start', 0);
    open();
    if (isReset && request.method !== 'HEAD') sendText(response, reset);
    if (request.method !== 'HEAD') await sendChanges(call, format, parsed?.fields, first, next, signal);
    endStream(response);
  } catch (error) {
    const code = codeOf(error);
    // For a temporary error, send `EventSource` a stream that ends at once. It reconnects after the end of a stream,
    // but never after an error status.
    const isPassing = code !== undefined && errorTable[code].status === 503 && format === serverSentEvents;
    if (code === undefined || !(response.headersSent || isPassing)) throw error;
    if (!response.headersSent) open();
    const comment = format === serverSentEvents ? `: ${(error as BitacoraError).detail}\n\n` : '';
    response.end(
      code === 'position_gone' && last !== undefined ? comment + format.lost(formatWatchPosition(last)) : comment,
    );
  } finally {
    stopListening();
    release?.();
    api.watchers.remove(watcher);
    if (query !== undefined) watcher.abort();
  }
}

/**
 * Sends changes until the client disconnects or the node stops. A slow client gets the next page when it has read the
 * one before.
 */
async function sendChanges(
  call: TableCall<WatchValues>,
  format: EventFormat,
  fields: Projection | undefined,
  first: ChangePage,
  next: (after: WatchRequest['after'], waitMs: number) => Promise<ChangePage>,
  signal: AbortSignal,
): Promise<void> {
  const { api, table, tables, request, response } = call;
  const output = outputOf(response);
  const drained = () => once(output, 'drain', { signal }).catch(() => {});
  let isSynced = false;
  // The `synced` event names the node's shard, because the client gets no changes to keys outside it.
  const shard = shardOf(call);
  // This is a function so that `completeSince` is current when it is sent. Old records may leave the table while the
  // first events go out.
  const coverage = (): string =>
    JSON.stringify({ shard: shard?.toString(), replicas: shard?.replicas, completeSince: table.facts.completeSince });
  for (let page = first; !signal.aborted; page = await next(page.position, isSynced ? bookmarkEveryMs : 0)) {
    const { changes, position, isCurrent } = page;
    for (let sent = 0; sent < changes.length; ) {
      if (sent > 0 && output.writableNeedDrain) await drained();
      // The pages of a filtered watch belong to that watch alone, so they are not cached.
      const isShared = sent === 0 && changes[0]!.match === undefined;
      const events = (isShared && format.written.get(page)) || eventsOf(changes.slice(sent), format, table, fields);
      if (isShared) format.written.set(page, events);
      const { chunk, count } = await events;
      if (signal.aborted) return;
      send(response, chunk);
      api.memory.countChunk(request, tables.client?.entry.name, chunk);
      sent += count;
    }
    if (isCurrent && (!isSynced || changes.length === 0)) {
      const [name, json] = isSynced ? ['bookmark', '{}'] : ['synced', coverage()];
      sendText(response, format.write(name, formatWatchPosition(position), json));
      isSynced = true;
    }
    api.watchers.events += changes.length;
    if (output.writableNeedDrain) await drained();
  }
}

function storedEntry({ key, record, gone }: Change) {
  return [key, gone === undefined ? record : undefined] as const;
}

async function eventsOf(
  changes: readonly Change[],
  format: EventFormat,
  table: TableApi,
  fields: Projection | undefined,
): Promise<Events> {
  await prepareEntries(table.format, changes.map(storedEntry));
  const events = new LongList('', '');
  const eventOf = (change: Change): string => {
    const name = change.gone === undefined ? 'put' : 'delete';
    // Replace line breaks, because stored JSON may have them between its tokens, and an event must fit on one line.
    const json = jsonChange(change, table, fields).replace(/[\r\n]+/g, ' ');
    return format.write(name, formatWatchPosition(change.position), json);
  };
  const count = await events.add(changes, eventOf, chunkLengthMax);
  return { chunk: chunkOf(events.end('')), count };
}

function jsonChange(
  { key, record, gone, match, isUnmatched }: Change,
  table: TableApi,
  fields: Projection | undefined,
): string {
  const { format } = table;
  const topic = namedTopic(table);
  if (gone === undefined) {
    return jsonEntry(format, key, record, { topic, valueJson: match?.json(format.value, fields) });
  }
  const { partition, offset, timestampMs } = record;
  const version = `"partition":${partition},"offset":${offset},"timestamp":${timestampMs}`;
  return `{${format.key.members(key.toString('latin1'))},${version}${topicMember(topic)},"reason":"${isUnmatched ? 'unmatched' : gone}"}`;
}

async function watchOf({ key, prefix, keyEncoding }: WatchValues, table: TableApi): Promise<NextChanges> {
  if (key === undefined) return table.watches.rows({ prefix: prefix ?? Buffer.alloc(0) });
  if (prefix !== undefined) throw new BitacoraError('parameter_invalid', 'Watch a "key" or a "prefix", not both.');
  if (keyEncoding === 'text') return table.watches.rows({ text: key });
  // If the format can decode the key's bytes, watch the decoded key, so that its other encodings are covered too.
  const latin1 = key.toString('latin1');
  await table.format.key.prepare?.(latin1);
  const shown = JSON.parse(`{${table.format.key.members(latin1)}}`) as { key: string; keyEncoding?: string };
  return shown.keyEncoding ? table.watches.bytes({ key }) : table.watches.rows({ text: Buffer.from(shown.key) });
}

/**
 * Returns where a watch starts. `Last-Event-ID` wins over `initial`, because `EventSource` reconnects with the same
 * URL, even with `initial=true`.
 */
function startOf({ headers }: IncomingMessage, initial: boolean): WatchRequest['after'] {
  const id = headers['last-event-id'];
  if (id !== undefined && id !== '') return parseWatchPosition(String(id));
  return initial ? 'start' : 'now';
}

function codeOf(error: unknown) {
  return error instanceof BitacoraError ? error.code : undefined;
}

/** Returns the part of the table that a watch covers, or undefined if it covers all. */
function shardOf({ table, values }: TableCall<WatchValues>): Shard | undefined {
  const { placement } = table.facts;
  return placement.isWhole || values.parts === 'all' ? undefined : placement;
}

// Calls the HTTP API with the stored login. It does not use the client library in src/web: see ADR 42.

import { closingQuote, valueEnd } from '../../formats/json/text.ts';
import type { TypeRemedy } from '../../query/hints/type-remedy.ts';
import type { ErrorFacts } from '../../runtime/errors.ts';
import type { ErrorCode } from '../../web/error.ts';
import type { Version } from '../../web/types.ts';
import { pause } from './dom.ts';
import { nodeUrl } from './node-url.ts';
import { type Login, login } from './stored-login.ts';

export interface Entry {
  key: string;
  keyEncoding?: 'base64';
  /** The value if it is text. `parseEntries` puts any other value into `valueJson`. */
  value?: string;
  valueJson?: string;
  encoding?: 'base64';
  schema?: { id?: number; type: string };
  decodeError?: string;
  partition: number;
  offset: number;
  timestamp: number;
  topic?: string;
  /** The header `Bitacora-Topic-Id` of the response that had the entry. */
  topicId?: string | undefined;
  expiresAt?: number;
  contentType?: string;
}

export interface Table {
  table: string;
  state: string;
  ready: boolean;
  reason?: string;
  keys?: number;
  memoryBytes?: number;
  lagMs: number;
  ageMs?: number;
  logAnswers: boolean;
  format: { key: string; value: string };
  startedFrom?: { place: string; keys?: number; because?: string };
  progress?: {
    offsetsDone: number;
    offsetsTotal: number;
    percent: number;
    offsetsPerSecond: number;
    remainingMs?: number;
  };
  ownership?: { partitions?: number };
  retention?: { ms?: number; bytes?: number; effect: string };
  betterFormats?: string;
  readOnly?: boolean;
  /** Whether the node keeps only a part of the table, so that `keys` counts only that part. */
  divided?: boolean;
  rights?: { name: string } & Partial<Record<Right, string[]>>;
  rows?: 'records';
  completeSince?: string;
  hiddenOffsets?: number;
  indexes?: { fields: string[]; state: string; reason?: string; bytes?: number }[];
  columns?: { field: string; complete: boolean; bytes: number }[];
  types?: Record<string, string>;
  newestSchema?: true;
  timeFields?: string[];
  dateFields?: string[];
  keep?: 'rows';
  keepFields?: string[];
  keepWhere?: string;
  maxAgeMs?: number;
  relations?: Record<string, Relation>;
  view?: true;
  /** This is set for a view that allows queries over the log. */
  log?: true;
  fields?: string[];
  hasClaims?: true;
  topic?: string;
  swap?: Swap;
  skipped?: { summary: string; advice: string };
  troubles?: Trouble[];
}

export type Right = 'read' | 'write' | 'history' | 'sql' | 'admin';

/** A view tells only the names and fields of its relations. */
export interface Relation {
  table?: string;
  key?: string | Record<string, string>;
  on?: Record<string, string>;
  where?: object;
  sort?: string[];
}

export interface Trouble {
  code: string;
  severity: string;
  table?: string;
  problem: string;
  advice: string;
}

export interface Swap {
  topic: string;
  state: string;
  reason?: string;
  progress?: Table['progress'];
  nodes: { id: string; topic?: string; switched: boolean }[];
}

export interface Member {
  id: string;
  url: string;
  self: boolean;
  state: string;
  ready: boolean;
  lagMs?: number;
  ageMs?: number;
  lastSeen?: number;
  shard?: string;
  logAnswers?: boolean;
  partitions?: {
    table: string;
    topic?: string;
    partition: number;
    lag: number;
    position: number;
    end: number;
    blocked?: number;
  }[];
}

/** The body of a response that reports an error. */
export interface Problem extends ErrorFacts {
  title?: string;
  detail?: string;
  code?: ErrorCode;
  position?: number;
  hint?: string;
  remedy?: TypeRemedy;
}

export class ApiError extends Error {
  readonly problem: Problem;
  readonly status: number;
  readonly code: ErrorCode | '';
  readonly detail: string;

  constructor(status: number, problem: Problem) {
    const { title = `The node responded with status ${status}`, detail = '', code = '' } = problem;
    super(`${title}. ${detail}`.trim());
    this.problem = problem;
    this.status = status;
    this.code = code;
    this.detail = detail || title;
  }
}

async function renew(user: Login) {
  await (await import('../login/provider.ts')).renew(user);
}

interface RequestOptions {
  method?: string;
  headers?: Record<string, string>;
  body?: BodyInit;
  signal?: AbortSignal;
}

/** Throws an `ApiError`, or a `TypeError` when the node does not respond. */
export async function request(path: string, { headers = {}, ...options }: RequestOptions = {}) {
  const send = (as: Login | undefined) => {
    const authorization = as && {
      Authorization: as.grant ? `Bearer ${as.token}` : `Basic ${base64(encode(`${as.name}:${as.token}`))}`,
    };
    return fetch(nodeUrl(path), {
      ...options,
      headers: { ...headers, ...authorization },
      cache: 'no-store',
      // A 401 opens a password prompt unless `Sec-Fetch-Mode` tells the node that a script is asking. Insecure pages
      // lack that header, so omit credentials.
      credentials: isSecureContext ? 'same-origin' : 'omit',
    });
  };
  const user = login();
  if (user?.renewAtMs && Date.now() >= user.renewAtMs) renew(user).catch(() => {});
  let response = await send(user);
  if (response.status === 401 && user?.grant) {
    await renew(user);
    const next = login();
    if (next?.grant && next.token !== user.token) response = await send(next);
  }
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({}));
  throw new ApiError(response.status, problem);
}

export async function json<Body>(path: string, options?: RequestOptions): Promise<Body> {
  return (await request(path, options)).json();
}

export async function readEntries<Body>(path: string, options?: RequestOptions): Promise<Body> {
  const response = await request(path, options);
  return { ...parseEntries<Body>(await response.text()), topicId: topicIdOf(response) };
}

export function topicIdOf({ headers }: Response) {
  return headers.get('Bitacora-Topic-Id') ?? undefined;
}

/** Returns the header that makes the node refuse a request if the table's topic no longer has this id. */
export function sameTopic(topicId: string | undefined): Record<string, string> {
  return topicId ? { 'Bitacora-Topic-Id': topicId } : {};
}

/** Returns the headers that make a write succeed only if the key still has this version. */
export function ifVersion(version: Version & { timestamp: number }) {
  const tag = versionOf(version).replace(/(?=@)|$/, `-${version.timestamp}`);
  return { 'If-Match': `"${tag}"`, ...sameTopic(version.topicId) };
}

/** Formats a version as an ETag without quotes. */
export function versionOf({ partition, offset, topic }: Version) {
  return `${partition}-${offset}${topic === undefined ? '' : `@${topic}`}`;
}

/**
 * Parses a response with entries. A non-string `value` stays text in `valueJson`, because the browser would round its
 * numbers.
 */
export function parseEntries<Body>(text: string): Body {
  // Matches a `"value":` that is not followed by a string.
  const opening = /"value":\s*(?=[^"\s])/y;
  let changed = '';
  let copied = 0;
  for (let at = text.indexOf('"'); at >= 0; at = text.indexOf('"', at)) {
    opening.lastIndex = at;
    if (!opening.test(text)) {
      at = closingQuote(text, at) + 1;
      continue;
    }
    const start = opening.lastIndex;
    let end = valueEnd(text, start);
    // Space after a value was stored with it.
    while (/\s/.test(text.charAt(end))) end += 1;
    changed += `${text.slice(copied, at)}"valueJson":${JSON.stringify(text.slice(start, end))}`;
    copied = end;
    at = end;
  }
  return JSON.parse(changed + text.slice(copied));
}

/** Yields the lines of a streamed response in batches, as they arrive. */
export async function* lines({ body }: Response) {
  const reader = body!.getReader();
  const decoder = new TextDecoder();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + decoder.decode(value, { stream: true })).split('\n');
    rest = parts.pop() ?? '';
    if (parts.length > 0) yield parts;
  }
}

export function encode(text: string) {
  return new TextEncoder().encode(text);
}

export function base64(bytes: Uint8Array) {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

export function fromBase64(text: string) {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

export function hex(bytes: Uint8Array) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0'));
}

/** Percent-encodes a key of any bytes for a URL. */
export function keyParameter(key: string, encoding?: string) {
  return encoding === 'base64'
    ? hex(fromBase64(key))
        .map((digits) => `%${digits}`)
        .join('')
    : encodeURIComponent(key);
}

/** Decodes a key for display. Bytes that are not text become \xFF. */
export function keyText(parameter: string) {
  try {
    return decodeURIComponent(parameter);
  } catch {
    // Drop the extra % that `linkedKey` adds.
    return parameter.replace(/^%%/, '%').replace(/%([0-9a-f]{2})/gi, (_, digits) => {
      const code = Number.parseInt(digits, 16);
      return code >= 0x20 && code < 0x7f ? String.fromCharCode(code) : `\\x${digits}`;
    });
  }
}

/** An event of a watch. The members of an entry mean something only in a watch's `put` and `delete`. */
export interface WatchEvent extends Entry {
  event: string;
  id?: string;
  reason?: string;
}

export const eventsMax = 200;
/** The event for missed changes. Its partition and offset match no entry. */
const reset: WatchEvent = { event: 'reset', key: '', timestamp: 0, partition: -1, offset: -1 };

interface Watcher {
  signal: AbortSignal;
  onEvents: (events: WatchEvent[]) => unknown;
  onProblem: (error?: Error) => void;
  /** Runs after each connection, before its events. */
  onOpen?: () => unknown;
}

/**
 * Calls and awaits `onEvents` with up to `eventsMax` changes at a time, until `signal` aborts. When the connection
 * breaks or the page was hidden, the watch continues after the last change. `onProblem` gets the reason while there is
 * no connection, then undefined. The event `reset` means that changes were missed, for example because the table has
 * switched to another topic.
 * @param query the parameters of a watch, or the body of a live query, each of whose results counts as a `put`
 */
export async function watch(query: string, { signal, onEvents, onProblem, onOpen }: Watcher) {
  let id = '';
  let hasMissed = false;
  while (!signal.aborted) {
    // A hidden page gives up its connection, because all tabs share six connections to a node.
    const hidden = new AbortController();
    const hide = () => {
      if (document.hidden) hidden.abort();
    };
    document.addEventListener('visibilitychange', hide);
    hide();
    try {
      const headers = id === '' ? {} : { 'Last-Event-ID': id };
      const isLive = query.startsWith('{');
      const response = await request(isLive ? '/rpc/live' : `/rpc/watch?${query}&parts=all`, {
        ...(isLive ? { method: 'POST', body: query } : { headers }),
        signal: AbortSignal.any([signal, hidden.signal]),
      });
      await onOpen?.();
      onProblem();
      if (hasMissed) await onEvents([reset]);
      hasMissed = false;
      for await (const part of lines(response)) {
        // Keep only the newest events, because no page shows more.
        const events = part
          .slice(-eventsMax)
          .map((line) => (isLive ? { ...reset, event: line && 'put' } : parseEntries<WatchEvent>(line)));
        id = events.at(-1)?.id ?? '';
        const last = events.findLastIndex(({ event }) => event === 'reset');
        if (last >= 0) await onEvents([reset]);
        await onEvents(events.slice(last + 1).filter(({ event }) => event === 'put' || event === 'delete'));
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ApiError) {
        // Start over if the position is invalid or the table was closed: it may reopen with another topic.
        const isLost = error.code === 'table_unknown' || (id !== '' && [409, 410].includes(error.status));
        if (isLost) {
          id = '';
          hasMissed = true;
        }
        if (!isLost || error.code === 'table_unknown') onProblem(error);
        if (![429, 503].includes(error.status) && !isLost) return;
      } else if (!hidden.signal.aborted) {
        onProblem(new Error('The connection to the node broke. Trying again.'));
      }
    } finally {
      document.removeEventListener('visibilitychange', hide);
    }
    await pause(1_000, signal);
  }
}

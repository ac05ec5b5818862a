// Calls the HTTP API and keeps the login. It does not use the client library in src/web: see ADR 42.
import { pause } from './dom.ts';

/**
 * @typedef {{ key: string, keyEncoding?: 'base64', value?: any, valueJson?: string, encoding?: 'base64', schema?: { id?: number, type: string },
 *   decodeError?: string, partition: number, offset: number, timestamp: number, topic?: string, expiresAt?: number,
 *   contentType?: string }} Entry
 * @typedef {{ table: string, state: string, ready: boolean, reason?: string, keys?: number, memoryBytes?: number,
 *   lagMs: number, logAnswers: boolean, format: { key: string, value: string }, startedFrom?: { place: string, keys?: number, because?: string },
 *   progress?: { offsetsDone: number, offsetsTotal: number, percent: number, offsetsPerSecond: number, remainingMs?: number },
 *   ownership?: { partitions?: number, oldRecords: number, whyOldRecords?: string },
 *   retention?: { ms?: number, bytes?: number, effect: string }, betterFormats?: string, readOnly?: boolean,
 *   rights?: { name: string } & Partial<Record<import('./rights.ts').Right, string[]>>, rows?: 'records', completeSince?: string, hiddenOffsets?: number,
 *   indexes?: { fields: string[], state: string, reason?: string, bytes?: number }[], columns?: { field: string, complete: boolean, bytes: number }[],
 *   types?: Record<string, string>, timeFields?: string[], dateFields?: string[], keep?: 'rows', keepFields?: string[], relations?: Record<string, import('../rows/key/related.ts').Relation>,
 *   view?: true, fields?: string[], hasClaims?: true, topic?: string, swap?: Swap, skipped?: { summary: string, advice: string }, troubles?: Trouble[] }} Table
 * @typedef {{ code: string, severity: string, table?: string, problem: string, advice: string }} Trouble
 * @typedef {{ topic: string, state: string, reason?: string, progress?: Table['progress'],
 *   nodes: { id: string, topic?: string, switched: boolean }[] }} Swap
 * @typedef {{ id: string, url: string, self: boolean, state: string, ready: boolean, lagMs?: number, lastSeen?: number, shard?: string,
 *   logAnswers?: boolean, partitions?: { table: string, topic?: string, partition: number, lag: number, position: number, end: number, blocked?: number }[] }} Member
 */

export class ApiError extends Error {
  /** @param {number} status @param {{ title?: string, detail?: string, code?: string, position?: number, hint?: string }} problem */
  constructor(status, problem) {
    const { title = `The node responded with status ${status}`, detail = '', code = '' } = problem;
    super(`${title}. ${detail}`.trim());
    this.problem = problem;
    this.status = status;
    this.code = /** @type {import('../../web/error.ts').ErrorCode | ''} */ (code);
    this.detail = detail || title;
  }
}

const storageName = 'bitacora-login';

/** @typedef {{ name: string, token: string, grant?: import('../login/provider.ts').Grant, renewAtMs?: number | undefined }} Login Only a login at a provider has a `grant`. */

/** @returns {Login | undefined} */
export function login() {
  const stored = sessionStorage.getItem(storageName);
  return stored === null ? undefined : JSON.parse(stored);
}

/** @param {Login} [next] */
export function setLogin(next) {
  if (next === undefined) sessionStorage.removeItem(storageName);
  else sessionStorage.setItem(storageName, JSON.stringify(next));
}

/** Returns a URL of the node, which a proxy may serve under a path. @param {string} path */
export function nodeUrl(path) {
  return location.origin + location.pathname.replace(/\/[^/]*$/, '') + path;
}

/** @param {Login} user */
async function renew(user) {
  await (await import('../login/provider.ts')).renew(user);
}

/**
 * Throws an `ApiError`, or a `TypeError` when the node does not respond.
 * @param {string} path
 * @param {{ method?: string, headers?: Record<string, string>, body?: BodyInit, signal?: AbortSignal }} [options]
 */
export async function request(path, { headers = {}, ...options } = {}) {
  const send = (/** @type {Login | undefined} */ as) => {
    const authorization = as && {
      Authorization: as.grant ? `Bearer ${as.token}` : `Basic ${base64(encode(`${as.name}:${as.token}`))}`,
    };
    return fetch(nodeUrl(path), {
      ...options,
      headers: { ...headers, ...authorization },
      cache: 'no-store',
      // A 401 opens a password prompt unless `Sec-Fetch-Mode` tells the node that a script is asking. Insecure pages lack that header, so omit credentials.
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

/** @param {string} path @param {Parameters<typeof request>[1]} [options] */
export async function json(path, options) {
  return (await request(path, options)).json();
}

/** @param {string} path @param {Parameters<typeof request>[1]} [options] */
export async function readEntries(path, options) {
  return parseEntries(await (await request(path, options)).text());
}

/** Formats a version as an ETag without quotes. @param {import('../../web/types.ts').Version} version */
export function versionOf({ partition, offset, topic }) {
  return `${partition}-${offset}${topic === undefined ? '' : `@${topic}`}`;
}

/**
 * Parses a response with entries. A non-string `value` stays text in `valueJson`, because the browser would round its numbers.
 * @param {string} text
 */
export function parseEntries(text) {
  // Finds each `"value":` that is not followed by a string. `.*?` skips strings, because a greedy pattern can overflow the stack.
  const opening = /"value":\s*(?=[^"\s])|".*?(?<!\\)(?:\\\\)*"/gs;
  const tokens = /".*?(?<!\\)(?:\\\\)*"|[[\]{},]/gs;
  let changed = '';
  let copied = 0;
  for (let found = opening.exec(text); found !== null; found = opening.exec(text)) {
    if (found[0].endsWith('"')) continue;
    const start = opening.lastIndex;
    tokens.lastIndex = start;
    let token = tokens.exec(text);
    for (let depth = 0; token !== null && (depth > 0 || !',}'.includes(token[0])); token = tokens.exec(text)) {
      if (token[0] === '{' || token[0] === '[') depth += 1;
      if (token[0] === '}' || token[0] === ']') depth -= 1;
    }
    const end = token?.index ?? text.length;
    changed += `${text.slice(copied, found.index)}"valueJson":${JSON.stringify(text.slice(start, end))}`;
    copied = opening.lastIndex = end;
  }
  return JSON.parse(changed + text.slice(copied));
}

/** Yields the lines of a streamed response in batches, as they arrive. @param {Response} response */
export async function* lines({ body }) {
  const reader = /** @type {ReadableStream<Uint8Array>} */ (body).getReader();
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

/** @param {string} text */
export function encode(text) {
  return new TextEncoder().encode(text);
}

/** @param {Uint8Array} bytes */
export function base64(bytes) {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

/** @param {string} text */
export function fromBase64(text) {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

/** @param {Uint8Array} bytes */
export function hex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0'));
}

/** Percent-encodes a key of any bytes for a URL. @param {string} key @param {string} [encoding] */
export function keyParameter(key, encoding) {
  return encoding === 'base64'
    ? hex(fromBase64(key))
        .map((digits) => `%${digits}`)
        .join('')
    : encodeURIComponent(key);
}

/** Decodes a key for display. Bytes that are not text become \xFF. @param {string} parameter */
export function keyText(parameter) {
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

export const eventsMax = 200;
/** The event for missed changes. Its partition and offset match no entry. */
const reset = { event: 'reset', partition: -1, offset: -1 };

/**
 * Calls and awaits `onEvents` with up to `eventsMax` changes at a time, until `signal` aborts. When the connection breaks or the page
 * was hidden, the watch continues after the last change. `onProblem` gets the reason while there is no connection, then undefined.
 * The event `reset` means that changes were missed, for example because the table has switched to another topic.
 * @param {string} query the parameters of a watch, or the body of a live query, each of whose results counts as a `put`
 * @param {{ signal: AbortSignal, onEvents: (events: any[]) => unknown, onProblem: (error?: Error) => void,
 *   onOpen?: () => unknown }} options `onOpen` runs after each connection, before its events
 */
export async function watch(query, { signal, onEvents, onProblem, onOpen }) {
  let id = '';
  let hasMissed = false;
  while (!signal.aborted) {
    // A hidden page gives up its connection, because all tabs share six connections to a node.
    const hidden = new AbortController();
    const hide = () => document.hidden && hidden.abort();
    document.addEventListener('visibilitychange', hide);
    hide();
    try {
      const headers = /** @type {Record<string, string>} */ (id === '' ? {} : { 'Last-Event-ID': id });
      const isLive = query.startsWith('{');
      const response = await request(isLive ? '/rpc/live' : `/rpc/watch?${query}`, {
        ...(isLive ? { method: 'POST', body: query } : { headers }),
        signal: AbortSignal.any([signal, hidden.signal]),
      });
      await onOpen?.();
      onProblem();
      if (hasMissed) await onEvents([reset]);
      hasMissed = false;
      for await (const part of lines(response)) {
        // Keep only the newest events, because no page shows more.
        const events = part.slice(-eventsMax).map(isLive ? (line) => ({ event: line && 'put' }) : parseEntries);
        id = events.at(-1).id ?? '';
        const last = events.findLastIndex(({ event }) => event === 'reset');
        if (last >= 0) await onEvents([reset]);
        await onEvents(events.slice(last + 1).filter(({ event }) => event === 'put' || event === 'delete'));
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ApiError) {
        // Start over if the position is invalid or the table was closed: it may reopen with another topic.
        const isLost = error.code === 'table_unknown' || (id !== '' && [409, 410].includes(error.status));
        if (isLost) [id, hasMissed] = ['', true];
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

import { backOff, type Connection, type HttpRequest, isTransient, unlessAborted, withTimeout } from './connection.ts';
import { DatabaseError } from './error.ts';
import { isObject, parse, stringify } from './json.ts';
import type { LiveErrorListener, LiveQueries } from './live.ts';
import type { Login } from './logins.ts';
import { type OwnWrite, type OwnWrites, type Reached, WriteCheck } from './own-writes.ts';
import { TopicSessions, withTopicId } from './topic-ids.ts';
import type {
  AnyRelated,
  Checked,
  Entry,
  Include,
  Including,
  Patch,
  Positions,
  Query,
  Result,
  Strict,
  Version,
  Writable,
} from './types.ts';

/**
 * A row's key. A string is the key as the node shows it. Bytes are sent as they are. Anything else, such as
 * `{ shop: 'north', item: 2 }`, is sent as JSON.
 */
export type Key = string | Uint8Array | number | bigint | object;

export interface ReadOptions {
  /**
   * By default, a read includes this client's writes. `local` does not wait for them; `linearizable` includes
   * everybody's.
   */
  readonly consistency?: 'local' | 'linearizable' | undefined;
  /**
   * The highest age of the data that a read accepts, in milliseconds. If a node refuses the read, the client repeats
   * it, so that a proxy can choose another node.
   */
  readonly maxStaleMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface DeleteOptions {
  /**
   * The condition of the write. With `absent`, the key must have no value. With `present`, it must have one. With an
   * entry or the result of a write, it must still have that version.
   */
  readonly onlyIf?: 'absent' | 'present' | Version;
  readonly signal?: AbortSignal | undefined;
}

export interface WriteOptions extends DeleteOptions {
  /** The value expires after this long. */
  readonly ttlMs?: number | undefined;
}

export interface Written extends Version {
  readonly key: string;
  readonly timestamp: number;
}

export interface InsertOptions {
  /** Inserts of one user with the same text add one row. By default, it is new for each call. */
  readonly idempotencyKey?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface Inserted extends Written {
  /** Set if an earlier request has added the row. */
  readonly repeated?: true;
}

export interface TableParts {
  readonly connection: Connection;
  readonly liveQueries: LiveQueries;
  readonly timeoutMs: number;
  readonly ownWrites: OwnWrites;
}

/** A successful response, or that of a look-up whose key has no value. */
interface Answer {
  readonly body: unknown;
  /** How far the node had read the table: each partition for a query, and only the key's for a look-up. */
  readonly position: string;
  /** The topic of a write or behind a view, or a table's topic if that has another name than the table. */
  readonly topic: string | undefined;
  readonly topicId: string | undefined;
}

/** A request. `hasCursor` says that it continues a query. */
type Attempt = HttpRequest & { readonly hasCursor?: boolean };

const topicIdHeader = 'Bitacora-Topic-Id';

/**
 * The rows of one table, which are JSON objects of the type `T`. `R` has the types of included rows. Nothing checks
 * them at run time.
 */
export class Table<T, R = AnyRelated> {
  readonly #name: string | undefined;
  readonly #parts: TableParts;
  /**
   * For each partition, the position after this client's last write, such as `0:42`. Reads send these in the header
   * `Bitacora-Position`.
   */
  readonly #sessions = new TopicSessions(() => new Map<number, string>());
  /** The topic that the last response has named, as that of a view always does. */
  #topic: string | undefined;
  /** The client's own writes to `#topic` that were added to the session, each with the position that was added. */
  readonly #taken = new WeakMap<OwnWrite, number>();
  readonly #check = new WriteCheck();
  /** The queue of writes: for each percent-encoded key, a promise that settles when all writes to the key are done. */
  readonly #writes = new Map<string, Promise<unknown>>();

  constructor(name: string | undefined, parts: TableParts) {
    this.#name = name;
    this.#parts = parts;
  }

  /** Reads the row of a key. Resolves with undefined if the key has no value. */
  get<const I extends Include<T, R>>(
    key: Key,
    options: ReadOptions & { readonly include: I & Strict<I, Include<T, R>> },
  ): Promise<(Entry<T> & Including<R, I> & Positions) | undefined>;
  get(key: Key, options?: ReadOptions): Promise<Entry<T> | undefined>;
  async get(key: Key, options: ReadOptions & { readonly include?: unknown } = {}): Promise<unknown> {
    checkOptions(options, ['consistency', 'maxStaleMs', 'signal', 'include']);
    const include = options.include === undefined ? undefined : stringify(options.include, 'query.include');
    const body = await this.#read('', { key: keyParameter(key), include }, options);
    return body && withTopicId(entryOf(body), (body as Version).topicId);
  }

  async put(key: Key, value: Writable<T>, options: WriteOptions = {}): Promise<Written> {
    return this.#write('PUT', key, options, rowJson(value));
  }

  /** Changes the fields that `patch` names; null removes one. Rejects with `key_not_found` if the key has no value. */
  async patch(key: Key, patch: Patch<T>, options: WriteOptions = {}): Promise<Written> {
    return this.#write('PATCH', key, options, rowJson(patch));
  }

  /**
   * Adds a row through a view, and resolves with its new key. It repeats a request whose outcome is unknown, which
   * never adds the row twice.
   */
  async insert(value: Patch<T>, options: InsertOptions = {}): Promise<Inserted> {
    checkOptions(options, ['idempotencyKey', 'signal']);
    // `randomUUID` would need a page with TLS.
    const { idempotencyKey = crypto.getRandomValues(new Uint32Array(4)).join('-'), signal } = options;
    const id = encodeURIComponent(idempotencyKey);
    const request = { method: 'POST', path: `/insert${this.#queryString({})}`, headers: { 'Idempotency-Key': id } };
    return this.#send(`/${id}`, { ...request, body: rowJson(value) }, signal).catch((error: DatabaseError) => {
      if (!error.mayBeWritten) throw error;
      const detail = "The row may have been added. Repeat the insert with this error's idempotencyKey.";
      throw Object.assign(new DatabaseError({ ...error, detail }, error), { idempotencyKey });
    });
  }

  /** Deletes the key. The key need not exist, except in a view. */
  delete(key: Key, options: DeleteOptions = {}): Promise<Written> {
    return this.#write('DELETE', key, options);
  }

  /** Resolves with a page of `entries`, a page of `groups`, or a `count`. */
  async query<const Q extends Query<T, R>>(
    query: Q & Checked<T, Q, R>,
    options: ReadOptions = {},
  ): Promise<Result<T, Q, R>> {
    checkOptions(options, ['consistency', 'maxStaleMs', 'signal']);
    const hasCursor = (query as { readonly after?: unknown }).after !== undefined;
    return (await this.#read('/query', {}, options, stringify(query, 'query'), hasCursor)) as Result<T, Q, R>;
  }

  /** Calls `onResult` with the query's result, and again whenever it differs. Returns a function that stops this. */
  live<const Q extends Query<T, R>>(
    query: Q & Checked<T, Q, R>,
    onResult: (result: Result<T, Q, R>) => void,
    onError: LiveErrorListener = (error) => console.error(error),
  ): () => void {
    const json = stringify({ ...query, table: this.#name }, 'query');
    return this.#parts.liveQueries.add({ query: json, onResult, onError });
  }

  /** Returns the body of the response, or undefined if the key has no value. */
  async #read(
    path: string,
    parameters: object,
    options: ReadOptions,
    body?: string,
    hasCursor = false,
  ): Promise<unknown> {
    const { connection, ownWrites, timeoutMs } = this.#parts;
    let { signal, consistency: wanted } = options;
    const onLogin = this.#oneUser();
    const request = (): Attempt => {
      const { current, topicId } = this.#sessions;
      const positions = [...current.values()].join();
      const session = { 'Bitacora-Position': positions, ...(topicId && { [topicIdHeader]: topicId }) };
      const consistency = wanted ?? (positions ? 'session' : undefined);
      return {
        method: body ? 'POST' : 'GET',
        path: path + this.#queryString({ ...parameters, consistency, maxStaleMs: options.maxStaleMs }),
        headers: consistency === 'session' ? session : {},
        body,
        onLogin,
        hasCursor,
      };
    };
    const read = async (limited: AbortSignal): Promise<Answer> => {
      if (wanted) return this.#call(request, limited);
      const due = ownWrites.now();
      const assumed = this.#takeWrites();
      let answer = await this.#call(request, limited);
      const { topic } = answer;
      this.#topic = topic;
      // A session reads a view's table once the client knows its topic, so only the first response can be too old.
      if (topic && topic !== assumed && due.some(([write]) => write.topic === topic)) {
        this.#takeWrites();
        answer = await this.#call(request, limited);
      }
      if (!this.#check.misses(due, reachedBy(answer))) return answer;
      wanted = 'linearizable';
      answer = await this.#call(request, limited);
      this.#check.learn(due, reachedBy(answer));
      return answer;
    };
    try {
      return await withTimeout(timeoutMs, signal, async (limited) => {
        const answer = await read(limited);
        // The user may have changed while the response was on its way.
        if (connection.logins.followsUser) onLogin(await connection.logIn(limited));
        return answer.body;
      });
    } catch (error) {
      throw signal?.aborted ? signal.reason : error;
    }
  }

  /** Adds the client's writes to this table's topic to the session, whatever table they named. Returns that topic. */
  #takeWrites(): string | undefined {
    const topic = this.#topic;
    for (const [write, position] of this.#parts.ownWrites.now()) {
      if (!topic || write.topic !== topic || this.#taken.get(write) === position) continue;
      this.#taken.set(write, position);
      advance(this.#sessions.current, `${write.partition}:${position}@${topic}`);
    }
    return topic;
  }

  /** Returns a check for the logins of one call. It throws if a login is not of the same user as the first. */
  #oneUser(): (login: Login) => void {
    const { connection, liveQueries } = this.#parts;
    let first: Login | undefined;
    return (login) => {
      liveQueries.follow(connection.logins.latest ?? login);
      first ??= login;
      if (login.user === first.user) return;
      const detail = 'The user has changed since this call was made. It has written nothing, and returns nothing.';
      throw new DatabaseError({ code: 'user_changed', status: 0, detail });
    };
  }

  async #write(method: string, key: Key, options: WriteOptions, body?: string): Promise<Written> {
    checkOptions(options, ['onlyIf', 'ttlMs', 'signal']);
    const { onlyIf, ttlMs, signal } = options;
    // Refuse an undefined `onlyIf`, which `get` returns for a missing key. Writing without a condition would overwrite
    // the writes of others.
    if (onlyIf === undefined && 'onlyIf' in options) {
      throw new TypeError("onlyIf is undefined. Write entry ?? 'absent'.");
    }
    const text = keyParameter(key);
    const headers: Record<string, string> = {};
    if (method === 'PATCH') headers['Content-Type'] = 'application/merge-patch+json';
    if (onlyIf === 'absent') headers['If-None-Match'] = '*';
    else if (onlyIf === 'present') headers['If-Match'] = '*';
    else if (onlyIf !== undefined) {
      const { partition, offset, timestamp, topicId } = onlyIf as Partial<Written>;
      // The timestamp is sent only with a topic id. A version without one may be an old entry into which the program
      // has put a new offset.
      const suffix = topicId && Number.isSafeInteger(timestamp) ? `-${timestamp}` : '';
      headers['If-Match'] = `"${partition}-${offset}${suffix}${topicSuffix(onlyIf)}"`;
      if (topicId) headers[topicIdHeader] = topicId;
    }
    return this.#send(text, { method, path: this.#queryString({ key: text, ttlMs }), headers, body }, signal);
  }

  /** Sends a write. `text` is its percent-encoded key. */
  #send(text: string, write: Omit<HttpRequest, 'onLogin'>, signal: AbortSignal | undefined): Promise<Written> {
    const { connection, ownWrites, timeoutMs } = this.#parts;
    const onLogin = this.#oneUser();
    const request = { ...write, isWrite: true, onLogin };
    // Each write waits for the earlier writes to the same key. Otherwise an earlier write could reach the node after a
    // later one, because it was retried or used another connection.
    const earlier = this.#writes.get(text);
    const writing = withTimeout(timeoutMs, signal, async (limited) => {
      // A write that has to wait belongs to the user who is logged in now.
      if (earlier !== undefined && connection.logins.followsUser) onLogin(await connection.logIn(limited));
      // Wait for the earlier writes to this key. A timeout can be ignored here: the request below gets the same aborted
      // signal, so it sends nothing and throws `unavailable`.
      if (earlier !== undefined) await unlessAborted(earlier, limited).catch(() => {});
      const { count } = ownWrites;
      const answer = await this.#call(() => request, limited);
      const written = answer.body as Written;
      ownWrites.add(answer.topic ?? written.topic ?? this.#name, written.partition, written.offset + 1, count);
      advance(this.#sessions.of(answer.topicId), `${written.partition}:${written.offset + 1}${topicSuffix(written)}`);
      return written;
    });
    const done = Promise.allSettled([earlier, writing]).then(() => {
      if (this.#writes.get(text) === done) this.#writes.delete(text);
    });
    this.#writes.set(text, done);
    return writing;
  }

  /**
   * Retries transient failures until the signal aborts, but no write that may have taken effect, unless it is an
   * insert.
   */
  async #call(request: () => Attempt, signal: AbortSignal): Promise<Answer> {
    /** The error of an insert that may have taken effect. A later refusal does not prove that nothing was written. */
    let doubt: DatabaseError | undefined;
    const { connection } = this.#parts;
    const sessions = this.#sessions;
    for (let failures = 0; ; failures += 1) {
      const attempt = request();
      const isSession = attempt.headers?.['Bitacora-Position'];
      try {
        const answer = await connection
          .send(attempt, signal, async (response) => answerOf(response, await bodyOf(response)))
          .catch((error: DatabaseError) => {
            if (error.code !== 'key_not_found' || attempt.isWrite) throw error;
            return answerOf(error.cause as Response, undefined);
          });
        sessions.topicId ??= answer.topicId;
        return answer;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        if (error.mayBeWritten) {
          if (!attempt.headers?.['Idempotency-Key']) throw error;
          doubt = error;
        } else if (error.code === 'position_unknown' && isSession) {
          const refusal = error.cause as Response;
          // A refusal without positions concerns the query's cursor and not the session, so the session is not reset.
          if (attempt.hasCursor && !refusal.headers.has('Bitacora-Position')) throw error;
          this.#resetPositions(refusal);
        } else if (!isTransient(error)) throw doubt ?? error;
        await backOff(failures, signal, error.retryAfterMs);
        if (signal.aborted) throw doubt ?? error;
      }
    }
  }

  /** Takes the new ends of the partitions from the response, after the topic was swapped, recreated or truncated. */
  #resetPositions({ headers }: Response): void {
    const ends = headers.get('Bitacora-Position');
    const { topicId } = this.#sessions;
    const session = this.#sessions.moveTo(headers.get(topicIdHeader) ?? undefined);
    // After a move to another topic, the session's positions only advance. The client may have written to that topic
    // since the node asked Kafka for its ends.
    const hasMoved = topicId && topicId !== this.#sessions.topicId;
    if (!ends && !hasMoved) session.clear();
    for (const end of ends?.split(',') ?? []) {
      if (hasMoved) advance(session, end);
      else session.set(Number.parseInt(end, 10), end);
    }
  }

  /** Builds the query string. The parameter `key` is already percent-encoded. */
  #queryString(parameters: object): string {
    const given = Object.entries({ table: this.#name, ...parameters }).filter(([, value]) => value !== undefined);
    return `?${given.map(([name, value]) => `${name}=${name === 'key' ? value : encodeURIComponent(value!)}`).join('&')}`;
  }
}

/** Throws a `TypeError` for an unknown option, so that a misspelled `onlyIf` cannot become an unconditional write. */
export function checkOptions(options: object, known: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown) throw new TypeError(`There is no option "${unknown}". Use ${known.join(', ')}.`);
}

function advance(session: Map<number, string>, position: string): void {
  const partition = Number.parseInt(position, 10);
  if (isAhead(position, session.get(partition))) session.set(partition, position);
}

/**
 * Whether one entry of `Bitacora-Position` is ahead of another for the same partition. An entry with a different topic
 * counts as ahead.
 */
function isAhead(position: string, known = ''): boolean {
  const [, offset, topic] = position.split(/[:@]/);
  const [, knownOffset = 0, knownTopic] = known.split(/[:@]/);
  return +offset! > +knownOffset || topic !== knownTopic;
}

function answerOf({ headers }: Response, body: unknown): Answer {
  // A test's stand-in for `fetch` may leave out the headers.
  const position = (body as { position?: string } | undefined)?.position ?? headers?.get('Bitacora-Position') ?? '';
  const topicId = headers?.get(topicIdHeader) ?? undefined;
  const versions = (body as { entries?: object[] } | undefined)?.entries ?? (body ? [body] : []);
  for (const version of versions) withTopicId(version, topicId);
  return { body, position, topicId, topic: headers?.get('Bitacora-Topic') ?? topicIn(position) };
}

function topicIn(position: string): string | undefined {
  return /@([^,]+)/.exec(position)?.[1];
}

/** Returns how far the node had read the included tables, and the table behind a view. */
function reachedBy({ body, position, topic }: Answer): Reached[] {
  const tables = Object.entries((body as Partial<Positions> | undefined)?.positions ?? {});
  const reached = tables.map(([name, each]) => ({ topic: topicIn(each) ?? name, positions: offsetsIn(each) }));
  return topic ? [...reached, { topic, positions: offsetsIn(position), isPartial: true }] : reached;
}

function offsetsIn(position: string): number[] {
  const offsets: number[] = [];
  for (const [, partition, offset] of position.matchAll(/(\d+):(\d+)/g)) offsets[+partition!] = +offset!;
  return offsets;
}

function topicSuffix({ topic }: Version): string {
  return topic ? `@${topic}` : '';
}

/**
 * Percent-encodes a key. A string and its UTF-8 bytes give the same result. `URLSearchParams` is not used, because it
 * would silently replace a lone surrogate, and so name another key.
 */
function keyParameter(key: Key): string {
  if (key instanceof Uint8Array) {
    const encode = (byte: number) =>
      byte < 0x80 ? encodeURIComponent(String.fromCharCode(byte)) : `%${byte.toString(16).toUpperCase()}`;
    return Array.from(key, encode).join('');
  }
  return encodeURIComponent(typeof key === 'string' ? key : stringify(key ?? undefined, 'key'));
}

function rowJson(value: unknown): string {
  const json = stringify(value, 'value');
  if (json[0] !== '{') throw new TypeError('value must be an object.');
  return json;
}

/**
 * Parses a successful response. Throws if the body is not a node's, as when a proxy sends its own page with status 200.
 */
async function bodyOf(response: Response): Promise<unknown> {
  const body = parse(await response.text());
  if (!isObject(body) || !('offset' in body || 'entries' in body)) throw new Error('This is no response of a node.');
  return body;
}

/**
 * Returns the entry of a response, with its value as an object. With the formats `auto`, `string` and `bytes`, the node
 * sends a row's JSON as text or in base64, so the value is decoded and parsed here. Throws `value_not_json` if it is no
 * JSON object.
 */
function entryOf(body: unknown): object {
  const { encoding, decodeError, ...entry } = body as { value: unknown; encoding?: string; decodeError?: string };
  let { value } = entry;
  try {
    if (encoding) {
      const bytes = Uint8Array.from(atob(value as string), (char) => char.charCodeAt(0));
      value = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    }
    if (typeof value === 'string') value = parse(value);
  } catch {
    // Ignore the error: `value` is then still a string, so the check below throws `value_not_json`.
  }
  if (isObject(value) && !decodeError) return { ...entry, value };
  const detail = `The value is no JSON object: ${decodeError ?? 'replace it with put, or check VALUE_FORMAT'}.`;
  throw new DatabaseError({ code: 'value_not_json', status: 409, detail });
}

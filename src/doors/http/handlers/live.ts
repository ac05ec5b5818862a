import { once } from 'node:events';
import { membersOf } from '../../../formats/json/text.ts';
import type { ClientTables } from '../../../node/tables.ts';
import { parseQuery, type Query } from '../../../query/query.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import { nextTurn, paced } from '../../../runtime/turns.ts';
import type { LiveOutcome, Subscription, TableApi } from '../../../table/api/table-api.ts';
import type { Consistency } from '../../../table/table.ts';
import { invalid, memberTexts, text } from '../json-members.ts';
import type { Call } from '../operation.ts';
import { type Problem, problemOf } from '../problem.ts';
import { topicIdsOf } from '../request-head.ts';
import { tableProblem } from '../table-problem.ts';
import { frameOf, type LiveSocket } from '../transport/live-socket.ts';
import { nameTopics } from '../transport/response-writer.ts';
import {
  abortWhenClientLeaves,
  acceptsEvents,
  type Chunk,
  chunkOf,
  cork,
  endStream,
  openStream,
  outputOf,
  send,
  uncork,
} from '../transport/streams.ts';
import { liveJson, objectInBody, pageOptions, queryMembers, textsOf } from './query.ts';
import { consistencyOf } from './read.ts';

interface LiveValues {
  readonly table: string | undefined;
  readonly consistency: Consistency['level'];
}

/** The most queries that one stream has at a time. */
export const liveQueriesMax = 1_000;
/**
 * A stream with up to this many queries looks at all of them when one has a result, so that their results share a
 * write. With more queries, that search would cost more than it saves.
 */
const gatheredQueriesMax = 32;
const nameLengthMax = 200;
/** A stream sends a heartbeat this often, because proxies close connections that stay silent for much longer. */
const heartbeatEveryMs = 10_000;
/**
 * A result of up to this many characters is copied into one buffer together with the query's name. A longer result is
 * sent in parts without copying, so that clients share its bytes even if they name the query differently.
 */
const copiedLengthMax = 16 * 1024;
/** A stream stops adding results to one socket write once this many bytes are buffered. */
const gatheredBytesMax = 64 * 1024;
const example = '{"queries":{"cheap":{"where":{"price":5}}}}';

const lines = { contentType: 'application/x-ndjson', start: '', tail: '}\n', heartbeat: '\n' };
const serverSentEvents = { contentType: 'text/event-stream', start: 'data: ', tail: '}\n\n', heartbeat: ':\n\n' };

interface Asked {
  readonly name: string;
  readonly table: TableApi;
  readonly query: Query;
  /** The bytes that the query takes in the body of a request. */
  readonly textBytes: number;
}

/** The state of one live query within a client's streaming response. */
interface Feed {
  /** The beginning of each line for this query, including the query's name. */
  readonly head: string;
  /**
   * The cache key for this query's encoded output lines. It consists of the transport (HTTP or WebSocket) and the text
   * that begins each line, which includes the query's name. Clients with the same key can be sent the same bytes for a
   * result.
   */
  readonly framingKey: string;
  readonly table: TableApi;
  readonly textBytes: number;
  /** This is undefined while the query waits to be accepted. */
  subscription?: Subscription;
}

/**
 * The lines of the outcomes that are being sent, for each transport and query name, so that clients share their bytes.
 * This memory does not count toward any limit, so the map is cleared in the next microtask.
 */
const shortLines = new Map<LiveOutcome, Map<string, Chunk>>();
/** The JSON member `result` of long outcomes. All clients that get the outcome share it. */
const longMembers = new WeakMap<LiveOutcome, Chunk>();

/**
 * Serves `POST /rpc/live`, which streams the results of queries. If the stream ends, the client reconnects to any node
 * and gets all results again. On a WebSocket, later messages add and remove queries.
 */
export async function streamResults(call: Call<LiveValues>): Promise<void> {
  const stream = new ResultStream(call);
  const stopListening = abortWhenClientLeaves(call, stream.ending);
  try {
    call.api.watchers.add(stream.ending);
    await stream.subscribe();
    await stream.run();
  } finally {
    stopListening();
    call.api.watchers.remove(stream.ending);
    stream.close();
  }
}

class ResultStream {
  readonly ending = new AbortController();
  readonly #call: Call<LiveValues>;
  /** The client's WebSocket. Without one, the lines go into the HTTP response. */
  readonly #webSocket: LiveSocket | undefined;
  readonly #format: typeof lines;
  readonly #feeds = new Map<string, Feed>();
  /**
   * The queries that may have a new result, or may have ended. They are served in this order, so that a query whose
   * result changes constantly cannot starve the others.
   */
  readonly #due = new Set<Feed>();
  /** The size of a request's body with all queries. */
  #textBytes = '{"queries":{}}'.length;
  /** The name of the first query's table. The positions of `consistency=session` belong to it. */
  #firstTable: string | undefined;
  /** Whether the stream has begun and not yet ended. Checking the abort signal for each result would be slow. */
  #isOpen = false;
  /** Whether a later message is being applied. */
  #isChanging = false;
  #cancelHeartbeat: (() => void) | undefined;

  constructor(call: Call<LiveValues>) {
    this.#call = call;
    this.#webSocket = call.webSocket;
    this.#format = this.#webSocket === undefined && acceptsEvents(call.request) ? serverSentEvents : lines;
  }

  /** Subscribes to the queries of the request. Throws if one of them is refused. */
  async subscribe(): Promise<void> {
    const { body, tables, values } = this.#call;
    const pace = paced();
    const asked: Asked[] = [];
    for (const [name, member] of queriesIn(body, liveQueriesMax)) {
      asked.push(askedOf(name, member, tables, values.table, true));
      await pace();
    }
    nameTopics(this.#call.response, [...new Set(asked.flatMap(({ table }) => table.topicId ?? []))].join());
    const consistencies = asked.map(({ table }) => this.#consistencyFor(table));
    const attempts: Promise<unknown>[] = [];
    for (const [i, each] of asked.entries()) {
      // Wait for all attempts before an error fails the request, so that the client gets the first query's error.
      attempts.push(this.#add(each, consistencies[i]!, asked.length).catch((error: unknown) => error));
      await pace();
    }
    const error = (await Promise.all(attempts)).find((each) => each !== undefined);
    if (error !== undefined) throw error;
  }

  /** Resolves when the stream has ended. */
  async run(): Promise<void> {
    const { response } = this.#call;
    const { signal } = this.ending;
    // Tell the client that its queries were accepted. Over HTTP, sending the response headers does that. A WebSocket
    // has no such headers, so it gets an empty line.
    if (this.#webSocket === undefined) openStream(this.#call, this.#format.contentType);
    else this.#writeParts(this.#format.heartbeat);
    this.#isOpen = !signal.aborted;
    signal.addEventListener('abort', () => {
      this.#isOpen = false;
    });
    outputOf(response).on('drain', () => this.#flush());
    this.#beat();
    if (this.#webSocket !== undefined) void this.#followChanges(this.#webSocket);
    if (!signal.aborted) await once(signal, 'abort');
    if (this.#webSocket === undefined) endStream(response);
    else this.#webSocket.end();
  }

  close(): void {
    this.ending.abort();
    this.#cancelHeartbeat?.();
    for (const name of this.#feeds.keys()) this.#remove(name);
  }

  #consistencyFor(table: TableApi): Consistency {
    const { values, request } = this.#call;
    this.#firstTable ??= table.name;
    if (values.consistency === 'session' && table.name !== this.#firstTable) {
      throw invalid('Positions belong to one table. With consistency=session, open a stream for each table.');
    }
    return consistencyOf(values.consistency, request, table);
  }

  /** Subscribes to a query, or rejects and keeps nothing of it. The stream is going to have `queryCount` queries. */
  async #add({ name, table, query, textBytes }: Asked, consistency: Consistency, queryCount: number): Promise<void> {
    const head = this.#headOf(name);
    const feed: Feed = { head, framingKey: `${this.#webSocket === undefined} ${head}`, table, textBytes };
    this.#feeds.set(name, feed);
    this.#textBytes += textBytes;
    const gathers = queryCount > 1 && queryCount <= gatheredQueriesMax;
    const request = { query, consistency, options: pageOptions, gathers, onNews: this.#notify.bind(this, feed) };
    try {
      if (table.isOtherTopic(topicIdsOf(this.#call.request))) await table.refuseOtherTopic();
      feed.subscription = await table.queries.live(this.#call.api.liveResults, request);
    } catch (error) {
      this.#remove(name);
      throw error;
    }
    // The stream may have closed meanwhile.
    if (this.#feeds.has(name)) this.#notify(feed);
    else feed.subscription.close();
  }

  #remove(name: string): void {
    const feed = this.#feeds.get(name);
    if (feed === undefined) return;
    this.#feeds.delete(name);
    this.#due.delete(feed);
    this.#textBytes -= feed.textBytes;
    feed.subscription?.close();
  }

  #headOf(name: string): string {
    return `${this.#format.start}{"name":${JSON.stringify(name)},`;
  }

  /** Applies a WebSocket's later messages, one at a time. A message that is malformed as a whole ends the stream. */
  async #followChanges(webSocket: LiveSocket): Promise<void> {
    try {
      while (this.#isOpen) {
        const message = await webSocket.readLaterMessage();
        if (message === undefined) break;
        this.#isChanging = true;
        await this.#change(webSocket, message);
        this.#isChanging = false;
        await nextTurn();
      }
    } catch (error) {
      webSocket.refuse(this.#problemOf(error));
    }
    this.ending.abort();
  }

  /** Removes each query that the message names, and then adds those that are not `null`. */
  async #change(webSocket: LiveSocket, message: Buffer): Promise<void> {
    const members = [...queriesIn(message, 2 * liveQueriesMax)];
    // Remove queries even if the login step refuses the message, because the client no longer listens to them.
    for (const [name] of members) this.#remove(name);
    const added = members.filter(([, member]) => member !== 'null');
    const queryCount = this.#feeds.size + added.length;
    this.#writeParts(this.#format.heartbeat);
    let tables: ClientTables | 'client left';
    try {
      tables = await webSocket.logIn();
    } catch (error) {
      // End the stream as an expiry does. The client then connects again, perhaps with a new token.
      if (error instanceof BitacoraError && error.code === 'login_required') this.ending.abort();
      else for (const [name] of added) this.#refuse(name, error);
      return;
    }
    const pace = paced();
    const attempts: Promise<void>[] = [];
    for (const [name, member] of added) {
      if (tables === 'client left' || !this.#isOpen) break;
      try {
        // Copy the texts, because a substring would keep its whole message in memory.
        const asked = askedOf(structuredClone(name), structuredClone(member), tables, this.#call.values.table, false);
        this.#checkRoom(asked, webSocket.bodyLimit.bytesMax);
        const adding = this.#add(asked, this.#consistencyFor(asked.table), queryCount);
        attempts.push(adding.catch((error: unknown) => this.#refuse(name, error, asked.table)));
      } catch (error) {
        this.#refuse(name, error);
      }
      await pace();
    }
    await Promise.all(attempts);
  }

  /** Throws if the stream's queries and the new one would not fit into one request. */
  #checkRoom({ textBytes }: Asked, bytesMax: number): void {
    if (this.#feeds.size >= liveQueriesMax) {
      throw invalid(`A socket may have up to ${liveQueriesMax} queries. Remove some, or open another socket.`);
    }
    if (this.#textBytes + textBytes > bytesMax) {
      throw new BitacoraError('body_too_large', `The queries of a socket may have up to ${bytesMax} bytes together.`);
    }
  }

  /** Tells the client that a query of a later message was not added. */
  #refuse(name: string, error: unknown, table?: TableApi): void {
    const { body } = this.#problemOf(error, table);
    if (this.#isOpen) this.#writeParts(`${this.#headOf(name)}"refused":true,"error":${body.trimEnd()}}\n`);
  }

  #problemOf(error: unknown, table?: TableApi): Problem {
    if (error instanceof BitacoraError) return tableProblem(error, this.#call.request, table);
    this.#call.api.logger.error({ err: error }, 'a request failed');
    return problemOf('internal', 'See the log of the node.');
  }

  /**
   * Checks every query and schedules the next heartbeat. This periodic check ends the stream of a client that has lost
   * its rights, even if no result changes. It also ends a stream without queries, which `limit:live` would not count.
   */
  #beat(): void {
    if (this.#feeds.size === 0 && !this.#isChanging) this.ending.abort();
    for (const feed of this.#feeds.values()) this.#due.add(feed);
    this.#flush();
    this.#cancelHeartbeat = this.#call.api.clock.after(heartbeatEveryMs, () => {
      if (this.#mayWrite) this.#writeParts(this.#format.heartbeat);
      this.#beat();
    });
  }

  /** Whether the stream is open and has room. A client gets nothing more until it has read the earlier lines. */
  get #mayWrite(): boolean {
    const { response } = this.#call;
    return this.#isOpen && !outputOf(response).writableNeedDrain;
  }

  #notify(feed: Feed): void {
    if (!this.#isOpen) return;
    if (this.#feeds.size > gatheredQueriesMax) {
      this.#due.add(feed);
    } else {
      for (const each of this.#feeds.values()) if (each === feed || each.subscription?.hasNews()) this.#due.add(each);
    }
    this.#flush();
  }

  /**
   * Sends the new results of the queries that are due in one socket write, because each system call costs far more
   * than copying the bytes.
   */
  #flush(): void {
    if (!this.#mayWrite) return;
    const { response } = this.#call;
    const sink = outputOf(response);
    cork(response);
    for (const feed of this.#due) {
      if (!this.#isOpen) break;
      // Stop if the socket is full. The results of the remaining queries are sent after its `drain` event.
      if (sink.writableNeedDrain && sink.writableLength >= gatheredBytesMax) break;
      this.#due.delete(feed);
      const outcome = feed.subscription?.take();
      if (outcome === 'over') this.ending.abort();
      else if (outcome !== undefined) this.#send(feed, outcome);
    }
    uncork(response);
  }

  #send({ head, framingKey, table }: Feed, outcome: LiveOutcome): void {
    const { tail } = this.#format;
    let line = shortLines.get(outcome)?.get(framingKey);
    if (line === undefined) {
      const member = longMembers.get(outcome) ?? memberOf(table, outcome);
      if (typeof member !== 'string' || member.length > copiedLengthMax) {
        if (typeof member === 'string') longMembers.set(outcome, chunkOf(member));
        this.#writeParts(head, longMembers.get(outcome)!, tail);
        const { api, request, tables } = this.#call;
        api.memory.countChunk(request, tables.client?.entry.name, longMembers.get(outcome)!);
        return;
      }
      if (shortLines.size === 0) queueMicrotask(() => shortLines.clear());
      line = (this.#webSocket === undefined ? chunkOf : frameOf)(head + member + tail);
      getOrAdd(shortLines, outcome, () => new Map()).set(framingKey, line);
    }
    if (this.#webSocket === undefined) send(this.#call.response, line);
    else this.#webSocket.sendFrame(line);
  }

  /** Sends the parts of one line. */
  #writeParts(...parts: (Chunk | string)[]): void {
    const chunks = parts.map((part) => (typeof part === 'string' ? chunkOf(part) : part));
    if (this.#webSocket === undefined) for (const chunk of chunks) send(this.#call.response, chunk);
    else this.#webSocket.send(chunks);
  }
}

function memberOf(table: TableApi, { page, error }: LiveOutcome): string {
  if (page === undefined) return `"error":${problemOf(error.code, error.detail).body.trimEnd()}`;
  // A result with rows names its topic's id, because one stream covers several tables, whose topics may be replaced.
  const hasVersions = page.entries.length > 0 && page.topicId !== undefined;
  return `"result":${liveJson(table, page)}${hasVersions ? `,"topicId":"${page.topicId}"` : ''}`;
}

/** Yields the name and the JSON of each member of the body's `queries`. Throws at a name that is long or repeated. */
function* queriesIn(body: Buffer | undefined, countMax: number): Generator<[name: string, member: string]> {
  const json = memberTexts(objectInBody(body ?? Buffer.alloc(0), example), ['queries'], 'the body').get('queries');
  const members = json?.startsWith('{') ? membersOf(json) : [];
  if (members.length === 0 || members.length > countMax) {
    throw invalid(`"queries" must be an object with 1 to ${countMax} queries, as in ${example}.`);
  }
  const names = new Set<string>();
  for (const [name, member] of members) {
    if (name.length > nameLengthMax) throw invalid(`The name of a query may have up to ${nameLengthMax} characters.`);
    if (names.has(name)) {
      throw new BitacoraError(
        'parameter_repeated',
        `The body has ${placeOf(name)} twice; give each query its own name.`,
      );
    }
    names.add(name);
    yield [name, member];
  }
}

function placeOf(name: string): string {
  return `the query ${JSON.stringify(name)}`;
}

/**
 * Parses a query. Throws if it is invalid, or if the client may not read its table. The error's text names the query
 * only with `errorsHaveName`.
 */
function askedOf(
  name: string,
  member: string,
  tables: ClientTables,
  defaultTable: string | undefined,
  errorsHaveName: boolean,
): Asked {
  const textBytes = Buffer.byteLength(`${JSON.stringify(name)}:${member},`);
  try {
    if (!member.startsWith('{')) throw invalid(`The value of the query must be an object, as in ${example}.`);
    const texts = memberTexts(member, [...queryMembers, 'table'], 'the query');
    const tableName = texts.has('table') ? text(JSON.parse(texts.get('table')!), '"table"').toString() : defaultTable;
    return { name, table: tables.named(tableName, 'read'), query: parseQuery(textsOf(texts, undefined)), textBytes };
  } catch (error) {
    if (!errorsHaveName || !(error instanceof BitacoraError)) throw error;
    const facts = { query: name, reason: error.detail };
    throw new BitacoraError(error.code, `In ${placeOf(name)}: ${error.detail}`, { facts });
  }
}

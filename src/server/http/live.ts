import { once } from 'node:events';
import { membersOf } from '../../formats/json/text.ts';
import { parseQuery, type Query } from '../../formats/query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { LiveOutcome, Subscription, TableApi } from '../../table/api/table-api.ts';
import type { Consistency } from '../../table/table.ts';
import { invalid, memberTexts, text } from './json-members.ts';
import { LiveSocket } from './live-socket.ts';
import type { Call } from './operation.ts';
import { problemOf } from './problem.ts';
import { objectInBody, pageOptions, queryMembers, responseOf, textsOf } from './query.ts';
import { consistencyOf } from './read.ts';
import { abortWhenClientLeaves, acceptsEvents, type Chunk, chunkOf, endStream, openStream, send } from './streams.ts';

interface LiveValues {
  readonly table: string | undefined;
  readonly consistency: Consistency['level'];
}

/** In one request. */
export const liveQueriesMax = 32;
const nameLengthMax = 200;
/** Proxies close connections that are silent for much longer. */
const heartbeatEveryMs = 10_000;
/** A longer result is not copied for each name that clients give it. */
const copiedBytesMax = 16 * 1024;
const example = '{"queries":{"cheap":{"where":{"price":5}}}}';

const lines = { contentType: 'application/x-ndjson', start: '', end: '\n', heartbeat: '\n' };
const serverSentEvents = { contentType: 'text/event-stream', start: 'data: ', end: '\n\n', heartbeat: ':\n\n' };

interface Asked {
  readonly name: string;
  readonly table: TableApi;
  readonly query: Query;
}

/** One query of a stream. */
interface Feed {
  /** The beginning of its lines, up to the name. */
  readonly head: string;
  readonly table: TableApi;
  subscription?: Subscription;
}

/** An outcome is encoded once, however many clients get it. */
interface Encoded {
  /** The member `result` or `error`. */
  readonly member: Chunk;
  /** The whole line as the last client got it. Clients of one query mostly give it the same name. */
  last?: { readonly head: string; readonly line: Chunk };
}

const encodings = new WeakMap<LiveOutcome, Encoded>();

/** `POST /rpc/live`. If the stream ends, the client connects again to any node and gets all results anew. */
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
  /** The lines go into the response if there is no socket. */
  readonly #socket: LiveSocket | undefined;
  readonly #format: typeof lines;
  readonly #feeds: Feed[] = [];
  /** The feeds that may have news, the one that has waited longest first. */
  readonly #due = new Set<Feed>();
  #isOpen = false;
  #cancelHeartbeat: (() => void) | undefined;

  constructor(call: Call<LiveValues>) {
    this.#call = call;
    this.#socket = LiveSocket.of(call.request);
    this.#format = this.#socket === undefined && acceptsEvents(call.request) ? serverSentEvents : lines;
  }

  async subscribe(): Promise<void> {
    const { api, values, request } = this.#call;
    const asked = await queriesOf(this.#call);
    if (values.consistency === 'session' && asked.some(({ table }) => table.name !== asked[0]!.table.name))
      throw invalid('Positions belong to one table. With consistency=session, open a stream for each table.');
    const consistency = consistencyOf(values.consistency, request, asked[0]!.table);
    const pace = paced();
    const attempts: Promise<unknown>[] = [];
    for (const { name, table, query } of asked) {
      const feed: Feed = { head: `${this.#format.start}{"name":${JSON.stringify(name)},`, table };
      this.#feeds.push(feed);
      const subscribed = (subscription: Subscription): void => {
        feed.subscription = subscription;
      };
      const onNews = this.#notify.bind(this, feed);
      const subscribing = table.queries.live(api.liveResults, { query, consistency, options: pageOptions, onNews });
      // All attempts must end before one fails the request, or their subscriptions would stay.
      attempts.push(subscribing.then(subscribed, (error: unknown) => error));
      await pace();
    }
    const error = (await Promise.all(attempts)).find((each) => each !== undefined);
    if (error !== undefined) throw error;
  }

  /** Resolves when the stream has ended. */
  async run(): Promise<void> {
    const { response } = this.#call;
    const { signal } = this.ending;
    // On a socket, an empty line says that the queries are accepted.
    if (this.#socket === undefined) openStream(this.#call, this.#format.contentType);
    else this.#write(this.#format.heartbeat);
    this.#isOpen = true;
    (response.socket ?? response).on('drain', () => this.#flush());
    this.#beat();
    if (!signal.aborted) await once(signal, 'abort');
    if (this.#socket === undefined) endStream(response);
    else this.#socket.end();
  }

  close(): void {
    this.ending.abort();
    this.#cancelHeartbeat?.();
    for (const { subscription } of this.#feeds) subscription?.close();
  }

  /** Also looks at each query, so that a stream without changes ends when its client loses its rights. */
  #beat(): void {
    for (const feed of this.#feeds) this.#due.add(feed);
    this.#flush();
    this.#cancelHeartbeat = this.#call.api.clock.after(heartbeatEveryMs, () => {
      if (this.#mayWrite) this.#write(this.#format.heartbeat);
      this.#beat();
    });
  }

  /** A client that has not read what it got gets nothing more. */
  get #mayWrite(): boolean {
    const { response } = this.#call;
    return this.#isOpen && !this.ending.signal.aborted && !(response.socket ?? response).writableNeedDrain;
  }

  #notify(feed: Feed): void {
    this.#due.add(feed);
    this.#flush();
  }

  #flush(): void {
    for (const feed of this.#due) {
      if (!this.#mayWrite) return;
      this.#due.delete(feed);
      const outcome = feed.subscription!.take();
      if (outcome === 'over') this.ending.abort();
      else if (outcome !== undefined) this.#send(feed, outcome);
    }
  }

  #send({ head, table }: Feed, outcome: LiveOutcome): void {
    const tail = `}${this.#format.end}`;
    let encoded = encodings.get(outcome);
    if (encoded === undefined) {
      encoded = { member: chunkOf(Buffer.from(memberOf(table, outcome))) };
      encodings.set(outcome, encoded);
    }
    const { member } = encoded;
    if (member.bare.length <= copiedBytesMax) {
      if (encoded.last?.head !== head)
        encoded.last = { head, line: chunkOf(Buffer.concat([Buffer.from(head), member.bare, Buffer.from(tail)])) };
      this.#write(encoded.last.line);
      return;
    }
    this.#write(head, member, tail);
  }

  /** Sends the parts of one line. */
  #write(...parts: (Chunk | string)[]): void {
    const { response } = this.#call;
    const chunks = parts.map((part) => (typeof part === 'string' ? chunkOf(Buffer.from(part)) : part));
    response.socket?.cork();
    if (this.#socket === undefined) for (const chunk of chunks) send(response, chunk);
    else this.#socket.send(chunks);
    response.socket?.uncork();
  }
}

function memberOf(table: TableApi, { page, error }: LiveOutcome): string {
  if (page === undefined) return `"error":${problemOf(error.code, error.detail).body.trimEnd()}`;
  // Stored JSON may have line breaks between its parts.
  return `"result":${responseOf(table, page)
    .body.trimEnd()
    .replace(/[\r\n]+/g, ' ')}`;
}

/** Throws for the first query that is wrong, or whose table the client may not read. */
async function queriesOf({ body, tables, values }: Call<LiveValues>): Promise<Asked[]> {
  const json = memberTexts(objectInBody(body ?? Buffer.alloc(0), example), ['queries'], 'the body').get('queries');
  const members = json?.startsWith('{') ? membersOf(json) : [];
  if (members.length === 0 || members.length > liveQueriesMax)
    throw invalid(`"queries" must be an object with 1 to ${liveQueriesMax} queries, as in ${example}.`);
  const asked: Asked[] = [];
  const pace = paced();
  for (const [name, member] of members) {
    if (name.length > nameLengthMax) throw invalid(`The name of a query may have up to ${nameLengthMax} characters.`);
    const place = `the query ${JSON.stringify(name)}`;
    if (asked.some((each) => each.name === name))
      throw new BitacoraError('parameter_repeated', `The body has ${place} twice; give each query its own name.`);
    if (!member.startsWith('{')) throw invalid(`The value of ${place} must be an object, as in ${example}.`);
    const texts = memberTexts(member, [...queryMembers, 'table'], place);
    try {
      const tableName = texts.has('table') ? text(JSON.parse(texts.get('table')!), '"table"').toString() : values.table;
      asked.push({ name, table: tables.named(tableName, 'read'), query: parseQuery(textsOf(texts, undefined)) });
    } catch (error) {
      throw error instanceof BitacoraError ? new BitacoraError(error.code, `In ${place}: ${error.detail}`) : error;
    }
    await pace();
  }
  return asked;
}

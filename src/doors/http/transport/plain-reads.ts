import type { Socket } from 'node:net';
import type { TableFormat } from '../../../formats/format.ts';
import type { Credentials } from '../../../node/access.ts';
import { isTurnDue } from '../../../runtime/turns.ts';
import type { Reading, StoredValue } from '../../../table/table.ts';
import type { QueryResponse } from '../handlers/query.ts';
import { plainResponse, representationOf } from '../handlers/read.ts';
import { prepareEntries } from '../json.ts';
import { readQuery } from '../parameters.ts';
import { topicIdsOf } from '../request-head.ts';
import type { WebGuard } from '../web-guard.ts';
import { type PlainRequest, Recognizer } from './recognizer.ts';
import { type FieldText, type ResponseWriter, topicIdField } from './response-writer.ts';

/** A parsed `GET /rpc?key=` request that may be answered from memory, without node:http. */
export interface PlainRead {
  readonly table: string | undefined;
  readonly key: Buffer;
  readonly include?: string | undefined;
  readonly credentials: Credentials | undefined;
}

/** A request to `/rpc/query`. */
export interface PlainQuery {
  readonly url: string;
  /** The body of a POST request, or undefined for GET. */
  readonly body: Buffer | undefined;
  readonly credentials: Credentials | undefined;
}

/**
 * The result of looking up a key in memory, for a `GET /rpc?key=` that is answered without node:http. `key` is the key
 * as it is stored.
 */
export interface Recalled {
  readonly key: Buffer;
  readonly reading: Reading | undefined;
  readonly format: TableFormat;
  /** The topic to show with the version. It is undefined if the topic has the same name as the table. */
  readonly topic?: string | undefined;
  readonly topicId?: string | undefined;
  /** The JSON members that `include` adds to the entry. */
  readonly more?: string | undefined;
  /** Further header fields of the response. */
  readonly fields?: FieldText;
}

export interface PlainReadsOptions {
  readonly guard: WebGuard;
  readonly responses: ResponseWriter;
  /**
   * Returns the value from memory if the client may read it. If it returns undefined or throws, the request takes
   * the usual steps.
   */
  recall(read: PlainRead): Recalled | undefined;
  /** Answers a query at once. If it returns undefined or throws, or is absent, the request goes to node:http. */
  query?(query: PlainQuery): (QueryResponse & Pick<Recalled, 'topicId'>) | undefined;
  /** Counts the request toward its user's limit. It is called just before the response is sent. */
  count?(credentials: Credentials | undefined): void;
  /** Is called if the socket could not send a response at once. */
  onUnsent?(socket: Socket, credentials: Credentials | undefined): void;
}

/**
 * Answers the most frequent plain requests without their steps, in any thread: reads of one value in memory, and short
 * queries. It gives only successful responses.
 */
export class PlainReads {
  readonly #options: PlainReadsOptions;

  constructor(options: PlainReadsOptions) {
    this.#options = options;
  }

  /** Returns a function that answers a chunk from the socket if that is one such request, and says whether it has. */
  responder(socket: Socket): (bytes: Buffer) => boolean {
    const recognizer = new Recognizer(socket);
    return (bytes) => {
      const request = recognizer.read(bytes);
      return request !== undefined && request.bytes === request.headBytes && this.answer(request, undefined);
    };
  }

  /** Returns whether it has responded. Otherwise it has had no effect. */
  answer(request: PlainRequest, body: Buffer | undefined): boolean {
    const { method, path, closes, headers } = request;
    const isRead = body?.length ? method === 'POST' && path === '/rpc/query' : method === 'GET';
    if (!isRead || closes || headers['if-none-match'] !== undefined) return false;
    try {
      this.#options.guard.admit(request);
      return path === '/rpc' ? this.#read(request) : this.#query(request, method === 'POST' ? body : undefined);
    } catch {
      // The steps will meet the same error, and report it.
      return false;
    }
  }

  #query(request: PlainRequest, body: Buffer | undefined): boolean {
    const { url, credentials, socket } = request;
    const response = this.#options.query?.({ url, body, credentials });
    if (response === undefined || !isMeant(request, response.topicId)) return false;
    this.#options.count?.(credentials);
    if (!isTurnDue()) holdUntilTurnEnds(socket);
    this.#options.responses.sendTo(socket, 200, response.fields + topicIdField(response.topicId), response.body);
    if (socket.writableNeedDrain) this.#options.onUnsent?.(socket, credentials);
    return true;
  }

  #read(request: PlainRequest): boolean {
    const { url, path, credentials, socket } = request;
    const representation = representationOf(request);
    const { recall, responses } = this.#options;
    const { key: text, table, consistency, maxStaleMs, headers, include, asWritten } = readQuery.read(url, path.length);
    const isLocal = consistency === 'local' && maxStaleMs === undefined;
    if (!isLocal || headers || asWritten || (include !== undefined && representation !== 'json')) {
      return false;
    }
    const recalled = recall({ key: text, table, include, credentials });
    if (recalled?.reading?.found === undefined || !isMeant(request, recalled.topicId)) return false;
    const { key, reading, format, topic, more } = recalled;
    const needsSchemas = !format.isPlain && representation === 'json';
    if (needsSchemas && prepareEntries(format, [[key, reading.found]]) !== undefined) return false;
    const { fields, body } = plainResponse(
      key,
      reading as Reading & { found: StoredValue },
      representation,
      format,
      topic,
      more,
    );
    this.#options.count?.(credentials);
    responses.sendTo(socket, 200, fields + (recalled.fields ?? '') + topicIdField(recalled.topicId), body);
    if (socket.writableNeedDrain) this.#options.onUnsent?.(socket, credentials);
    return true;
  }
}

/** Whether the request names this topic id or none. Other requests take the steps. */
function isMeant(request: PlainRequest, topicId: string | undefined): boolean {
  return (topicIdsOf(request) ?? topicId) === topicId;
}

/**
 * Responses to queries are collected during a turn of the event loop, and then sent together, which is cheaper. They
 * are sent early once this many have been collected, so that the oldest does not wait too long.
 */
const heldMax = 8;
const held: Socket[] = [];

/**
 * Holds back the socket's output until the end of this turn of the event loop, when all held sockets are flushed
 * together. The turn's queries thus run back to back, which keeps their code in the processor's cache. And a client
 * with many connections wakes up once for several responses.
 */
function holdUntilTurnEnds(socket: Socket): void {
  if (held.length === heldMax) release();
  else if (held.length === 0) setImmediate(release);
  socket.cork();
  held.push(socket);
}

function release(): void {
  for (const socket of held.splice(0)) socket.uncork();
}

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import type { TableFormat } from '../../../formats/format.ts';
import type { Credentials } from '../../../node/access.ts';
import { isTurnDue } from '../../../runtime/turns.ts';
import type { Reading, StoredValue } from '../../../table/table.ts';
import { credentialsOf } from '../credentials.ts';
import type { QueryResponse } from '../handlers/query.ts';
import { plainResponse, type Representation, representationOf } from '../handlers/read.ts';
import { prepareEntries } from '../json.ts';
import { readQuery } from '../parameters.ts';
import type { WebGuard } from '../web-guard.ts';
import type { FieldText, ResponseWriter } from './response-writer.ts';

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

/** Describes an answered request for the metrics. */
export interface Answered {
  readonly route: string;
  readonly method: string;
  readonly statusCode: number;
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
  /** The JSON members that `include` adds to the entry. */
  readonly more?: string | undefined;
  /** Further header fields of the response. */
  readonly fields?: FieldText;
}

export interface PlainReadsOptions {
  readonly guard: WebGuard;
  readonly responses: ResponseWriter;
  /**
   * Returns the value from memory if the client may read it. If it returns undefined or throws, the request goes to
   * node:http.
   */
  recall(read: PlainRead): Recalled | undefined;
  /** Answers a query at once. If it returns undefined or throws, or is absent, the request goes to node:http. */
  query?(query: PlainQuery): QueryResponse | undefined;
  /** Counts the request toward its user's limit. It is called just before the response is sent. */
  count?(credentials: Credentials | undefined): void;
  /** Is called if the socket could not send a response at once. */
  onUnsent?(socket: Socket, credentials: Credentials | undefined): void;
}

/**
 * The parsed header fields that are needed to answer a request without node:http. `text` is the raw text of all fields,
 * and serves as the cache key.
 */
interface Fields {
  readonly text: string;
  readonly credentials: Credentials | undefined;
  readonly representation: Representation;
}

const requestBytesMax = 8 * 1024;
const requestLine = /^GET (\/rpc\?[!$-~]+) HTTP\/1\.1\r\n/;
const queryLine = /^(GET|POST) (\/rpc\/query(?:\?[!$-~]+)?) HTTP\/1\.1\r\n/;
const lengthLine = /\r\ncontent-length: ([1-9]\d{0,3})(?=\r\n)/i;
const fieldLine = /^([\w-]+):([\t -~]*)$/;
/**
 * Matches the header fields that do not affect the response. A request with a field that neither this pattern nor
 * `#parse` knows is left to node:http.
 */
const ignoredFields =
  /^(x-[\w-]+|user-agent|content-type|accept-(encoding|language)|cache-control|pragma|sec-fetch-mode)$/;
const path = '/rpc';
const answeredRead: Answered = { route: path, method: 'GET', statusCode: 200 };
const answeredGet: Answered = { route: '/rpc/query', method: 'GET', statusCode: 200 };
const answeredPost: Answered = { route: '/rpc/query', method: 'POST', statusCode: 200 };

/**
 * Answers the most frequent requests without node:http: reads of one value in memory, and short queries. node:http
 * would take more than half of their processor time. This class handles only requests that it fully understands.
 * It leaves other requests, errors, and requests that arrive in pieces to node:http.
 */
export class PlainReads {
  readonly #options: PlainReadsOptions;

  constructor(options: PlainReadsOptions) {
    this.#options = options;
  }

  /**
   * Returns a function to call with each chunk from the socket. That function answers the chunk if it is exactly one
   * request that needs no node:http. Otherwise it returns undefined.
   */
  responder(socket: Socket): (bytes: Buffer) => Answered | undefined {
    /** Caches the last parsed header fields, because a client sends the same ones again and again. */
    let last: Fields | undefined;
    const fieldsOf = (text: string): Fields | undefined => {
      if (last?.text !== text) last = this.#parse(text, socket);
      return last;
    };
    return (bytes) => {
      if (bytes.length > requestBytesMax) return undefined;
      try {
        // Only requests that begin with "GET" or "POST /rpc/q" are answered here. Test the bytes for "G", or "P" and
        // "q", so that others need not be decoded.
        if (bytes[0] !== 0x47 && (bytes[0] !== 0x50 || bytes[10] !== 0x71)) return undefined;
        const text = bytes.toString('latin1');
        const line = requestLine.exec(text);
        if (line === null) return this.#respondToQuery(bytes, text, fieldsOf, socket);
        const fields = fieldsOf(text.slice(line[0].length));
        return fields !== undefined && this.#respond(line[1]!, fields, socket) ? answeredRead : undefined;
      } catch {
        // The normal path through node:http will meet the same error, and report it.
        return undefined;
      }
    };
  }

  #respondToQuery(
    bytes: Buffer,
    text: string,
    fieldsOf: (text: string) => Fields | undefined,
    socket: Socket,
  ): Answered | undefined {
    const { query, responses } = this.#options;
    const line = queryLine.exec(text);
    if (query === undefined || line === null) return undefined;
    let head = text;
    let body: Buffer | undefined;
    if (line[1] === 'POST') {
      const bodyAt = text.indexOf('\r\n\r\n') + 4;
      const length = lengthLine.exec(text.slice(0, bodyAt));
      if (length === null || bodyAt + Number(length[1]) !== bytes.length) return undefined;
      // Remove the Content-Length line, which differs between requests. If there is a second one, `#parse` refuses it.
      head = text.slice(0, length.index) + text.slice(length.index + length[0].length, bodyAt);
      body = bytes.subarray(bodyAt);
    }
    const fields = fieldsOf(head.slice(line[0].length));
    const response = fields && query({ url: line[2]!, body, credentials: fields.credentials });
    if (response === undefined) return undefined;
    this.#options.count?.(fields!.credentials);
    if (!isTurnDue()) holdUntilTurnEnds(socket);
    responses.sendTo(socket, 200, response.fields, response.body);
    if (socket.writableNeedDrain) this.#options.onUnsent?.(socket, fields!.credentials);
    return body === undefined ? answeredGet : answeredPost;
  }

  #respond(url: string, { credentials, representation }: Fields, socket: Socket): boolean {
    const { recall, responses } = this.#options;
    const { key: text, table, consistency, headers, include, asWritten } = readQuery.read(url, path.length);
    if (consistency !== 'local' || headers || asWritten || (include !== undefined && representation !== 'json')) {
      return false;
    }
    const recalled = recall({ key: text, table, include, credentials });
    if (recalled?.reading?.found === undefined) return false;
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
    responses.sendTo(socket, 200, fields + (recalled.fields ?? ''), body);
    if (socket.writableNeedDrain) this.#options.onUnsent?.(socket, credentials);
    return true;
  }

  /** Parses the header fields. Returns undefined if the request has to be left to node:http. */
  #parse(text: string, socket: Socket): Fields | undefined {
    // The empty line must end the text. Otherwise a body or another request follows it.
    if (text.indexOf('\r\n\r\n') !== text.length - 4) return undefined;
    const headers: IncomingHttpHeaders = {};
    for (const line of text.slice(0, -4).split('\r\n')) {
      const [, name = '', spaced = ''] = fieldLine.exec(line) ?? [];
      const value = spaced.trim();
      const field = name.toLowerCase();
      if (ignoredFields.test(field)) continue;
      const isKnown = /^(host|accept|authorization)$/.test(field) && headers[field] === undefined;
      if (isKnown) headers[field] = value;
      else if (field !== 'connection' || value.toLowerCase() !== 'keep-alive') return undefined;
    }
    if (headers.host === undefined) return undefined;
    this.#options.guard.checkHost(headers.host);
    const credentials = credentialsOf({ headers, socket });
    // Leave requests of other nodes to node:http. They log in with a signature that is valid only briefly and for one
    // path, whereas the result of this method is cached for the connection's later requests.
    if (credentials !== undefined && 'signature' in credentials) return undefined;
    return { text, credentials, representation: representationOf({ headers }) };
  }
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

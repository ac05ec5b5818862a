import { type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { piecesOf, wholeLengthMax } from '../../../client/wire/pieces.ts';
import type { Clock } from '../../../runtime/clock.ts';
import { copyBytes } from '../../../runtime/copy-bytes.ts';
import { resetOnDestroy } from '../../socket-reset.ts';
import { Tunnel } from '../../threads/tunnel.ts';
import { type Piece, pieceOf, piecesBy, ReplyBytes } from '../reply-bytes.ts';
import type { RequestHead } from '../request-head.ts';
import { outboxBytesMax, ResponseOutbox } from './outbox.ts';
import { PlainResponse, type Reply } from './plain-response.ts';

/**
 * Header fields in wire format, each ending in CRLF, such as `Vary: Accept\r\n`. They are sent without validation, so
 * callers must remove unprintable characters from untrusted text.
 */
export type FieldText = string;

/** A response's body. Text is sent as UTF-8. `ReplyBytes` are copied at once, so the caller may use them again. */
export type Body = string | Buffer | ReplyBytes;

export interface ResponseWriterOptions {
  readonly clock: Clock;
  /** How long the server keeps idle connections. Responses announce this time in `Keep-Alive`. */
  readonly keepAliveTimeoutMs: number;
}

/**
 * How long an idle connection stays open by default. It exceeds the 60 s of common load balancers, so that the balancer
 * closes the connection first.
 */
export const keepAliveTimeoutMs = 65_000;

/**
 * The default `Cache-Control` field of responses. Without it, a proxy may return an old value or an old 404 (RFC 9111,
 * 4.2.2). Unlike `no-store`, it lets a client keep a value and revalidate it with its ETag.
 */
export const noCache: FieldText = 'Cache-Control: no-cache\r\n';
/**
 * Responses to pages of other origins get this field instead of `noCache`, so that the browser never caches them.
 * Otherwise the web client would have to bypass the browser's cache itself, which would repeat the CORS preflight for
 * each request.
 */
const noStore: FieldText = 'Cache-Control: no-store\r\n';

/**
 * The largest body that is written straight to the socket. Longer bodies go through node:http, whose overhead is small
 * compared with the cost of their bytes.
 */
const lengthMax = 16 * 1024;
const topicIdName = 'Bitacora-Topic-Id';
const statusPieceOf = piecesBy(statusLine);
const topicIdFieldOf = piecesBy((topicIds: string) => `${topicIdName}: ${topicIds}\r\n`);
const cachingFieldOf = piecesBy((field: FieldText) => field);
const beforeLength = pieceOf('Content-Length: ');
const lineEnd = pieceOf('\r\n');
const closing = pieceOf('Connection: close\r\n\r\n');

/**
 * Gives the response the header `Bitacora-Topic-Id`, however it is sent. Call this before reading the table. If the
 * topic is replaced in between, the client gets new offsets with the old id, which nodes later refuse. In the other
 * order, it would get old offsets with the new id, which nodes would wrongly accept.
 */
export function nameTopics(response: Reply, topicIds: string | undefined): void {
  response.topicIds = topicIds;
}

function putTopicId(head: ReplyBytes, { topicIds }: Reply): void {
  if (topicIds) head.piece(topicIdFieldOf(topicIds));
}

/**
 * Sends a response with a single write to the socket, bypassing node:http where that is safe.
 *
 * node:http's `writeHead` and `end` check every field and write in three pieces. That takes a quarter of the processor
 * time of a read from memory. This class writes the same bytes in one piece, and then emits `finish` on the response,
 * so that node:http goes on to the next request. It emits `finish` only when the operating system has all the bytes,
 * because node:http may close the connection as idle from then on.
 *
 * The class leaves a response to node:http if:
 * - the response must wait for earlier ones on a pipelined connection (it has no socket yet);
 * - a `Connection` or CORS header has been set with `setHeader`;
 * - the connection must close afterwards (`Connection: close`, HTTP/1.0, shutdown);
 * - the request has an unread body, which node:http then discards;
 * - the client has not taken all of the previous response;
 * - the body is longer than `lengthMax`.
 */
export class ResponseWriter {
  readonly #clock: Clock;
  readonly #keepAlive: Piece;
  readonly #outbox = new ResponseOutbox();
  readonly #head = new ReplyBytes();
  #second = Number.NaN;
  #date = pieceOf('');

  constructor({ clock, keepAliveTimeoutMs }: ResponseWriterOptions) {
    this.#clock = clock;
    const seconds = Math.floor(keepAliveTimeoutMs / 1_000);
    this.#keepAlive = pieceOf(`Connection: keep-alive\r\nKeep-Alive: timeout=${seconds}\r\n\r\n`);
  }

  /** Sends a response. `body` is undefined for a status without one. A HEAD request gets only the body's length. */
  send(
    request: RequestHead,
    response: Reply,
    status: number,
    given: FieldText | ReplyBytes,
    body: Body | undefined,
  ): void {
    const length = typeof body === 'string' ? Buffer.byteLength(body) : (body?.length ?? 0);
    const isPlain = response instanceof PlainResponse;
    const sent = request.method === 'HEAD' ? undefined : body;
    const head = this.#begin(status, given);
    putTopicId(head, response);
    head.piece(cachingFieldOf(cachingOf(response)));
    if (body !== undefined) {
      head.piece(beforeLength);
      head.number(length);
      head.piece(lineEnd);
    }
    response.statusCode = status;
    if (isPlain) {
      this.#endHead(response.closes);
      if (request.socket.writable) this.#write(request.socket, body, length, true);
      response.finish();
      return;
    }
    const socket = freeSocket(response.req, response);
    if (socket === undefined || length > lengthMax) {
      response.writeHead(status, pairsOf(head.bytes.toString('latin1', statusLine(status).length, head.length)));
      if (sent === undefined) response.end();
      else endWith(response, lasting(sent), length);
      return;
    }
    this.#endHead(false);
    this.#write(socket, sent, sent === undefined ? 0 : length, false);
    if (socket.writableLength === 0) response.emit('finish');
    else finishWhenWritten(socket, response);
  }

  /** Begins a response whose length is not known. The caller writes the body. */
  open(response: Reply, status: number, fields: FieldText): void {
    if (!(response instanceof PlainResponse)) {
      beginStreaming(response, status, pairsOf(fields + cachingOf(response)));
      return;
    }
    const head = this.#begin(status, fields + noCache);
    putTopicId(head, response);
    this.#endHead(false);
    response.open(status, `${head.whole.toString('latin1').slice(0, -2)}Transfer-Encoding: chunked\r\n\r\n`);
  }

  #begin(status: number, fields: FieldText | ReplyBytes): ReplyBytes {
    const head = this.#head;
    head.clear();
    head.piece(statusPieceOf(status));
    if (typeof fields === 'string') head.text(fields, 'latin1');
    else head.copy(fields, 0, fields.length);
    return head;
  }

  /** Adds the fields that node:http gives every response, and the blank line. */
  #endHead(closes: boolean): void {
    const second = Math.floor(this.#clock.nowMs() / 1_000);
    if (second !== this.#second) {
      this.#second = second;
      this.#date = pieceOf(`Date: ${new Date(second * 1_000).toUTCString()}\r\n`);
    }
    this.#head.piece(this.#date);
    this.#head.piece(closes ? closing : this.#keepAlive);
  }

  /** Writes the head and the body. */
  #write(socket: Socket, body: Body | undefined, length: number, mayHold: boolean): void {
    const head = this.#head;
    const outbox = this.#outbox;
    if (head.length + length > outboxBytesMax) {
      socket.cork();
      socket.write(lasting(head));
      if (length > wholeLengthMax) for (const piece of piecesOf(lasting(body!))) socket.write(piece);
      else if (body !== undefined) socket.write(typeof body === 'string' ? Buffer.from(body) : lasting(body));
      socket.uncork();
      return;
    }
    const start = outbox.reserve(head.length + length);
    const at = start + head.length;
    copyBytes(outbox, start, head.view, 0, head.length);
    if (body instanceof ReplyBytes) copyBytes(outbox, at, body.view, 0, length);
    else if (typeof body === 'string') outbox.bytes.write(body, at, length, length === body.length ? 'latin1' : 'utf8');
    else if (body !== undefined) outbox.bytes.set(body, at);
    outbox.send(socket, head.length + length, mayHold);
  }
}

/** Copies a `ReplyBytes`, because it is reused while a socket may still need the bytes. Other bodies need no copy. */
function lasting(body: Body): string | Buffer {
  return body instanceof ReplyBytes ? Buffer.from(body.whole) : body;
}

/**
 * Writes the head of a response whose length is not known. Every such response must begin here.
 *
 * HTTP/1.0, which nginx uses by default, has no chunks, so the end of the connection marks the end of the body. Until
 * such a response has finished, closing its connection resets it. Otherwise a part would pass for the whole.
 */
export function beginStreaming(response: ServerResponse, status: number, fields: OutgoingHttpHeaders | string[]): void {
  const { topicIds } = response as Reply;
  if (topicIds && Array.isArray(fields)) fields.push(topicIdName, topicIds);
  else if (topicIds) response.setHeader(topicIdName, topicIds);
  response.writeHead(status, fields);
  if (response.chunkedEncoding) return;
  const { socket } = response.req;
  const tunnel = Tunnel.of(socket);
  const resetOnClose = (isOn: boolean): void => (tunnel ? tunnel.resetOnClose(isOn) : resetOnDestroy(socket, isOn));
  resetOnClose(true);
  // This listener must run before node:http's, which closes the connection.
  response.prependOnceListener('finish', () => resetOnClose(false));
}

function endWith(response: ServerResponse, body: string | Buffer, length: number): void {
  if (length > wholeLengthMax) {
    for (const piece of piecesOf(body)) response.write(piece);
    response.end();
    return;
  }
  // A text would stay in memory beside its bytes until the client has read them.
  response.end(typeof body === 'string' && length > lengthMax ? Buffer.from(body) : body);
}

function cachingOf(response: Reply): FieldText {
  return response instanceof PlainResponse || !response.hasHeader('Access-Control-Allow-Origin') ? noCache : noStore;
}

/**
 * Returns the socket if the response can be written to it directly. Returns undefined if node:http has to send the
 * response.
 */
function freeSocket(request: IncomingMessage, response: ServerResponse): Socket | undefined {
  const { socket } = response;
  if (!socket?.writable || socket.writableLength > 0) return undefined;
  const isFree =
    response.shouldKeepAlive &&
    // A direct write to the socket would omit headers that were set with `setHeader`, so leave such a response to
    // node:http. There are two such headers: `Connection` during shutdown, and the CORS header for web pages of allowed
    // origins.
    !response.hasHeader('Connection') &&
    !response.hasHeader('Access-Control-Allow-Origin') &&
    // Leave HTTP/1.0 to node:http, because the connection has to be closed there to end a response without a length.
    request.httpVersionMinor === 1 &&
    (request.complete ||
      (request.headers['content-length'] === undefined && request.headers['transfer-encoding'] === undefined));
  return isFree ? socket : undefined;
}

function finishWhenWritten(socket: Socket, response: ServerResponse): void {
  socket.write('', () => {
    if (!socket.destroyed) response.emit('finish');
  });
}

function statusLine(status: number): string {
  return `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`;
}

/** Splits header fields into the flat list that `writeHead` takes: name, value, name, value. */
function pairsOf(fields: FieldText): string[] {
  return fields
    .split('\r\n')
    .slice(0, -1)
    .flatMap((field) => {
      const colon = field.indexOf(': ');
      return [field.slice(0, colon), field.slice(colon + 2)];
    });
}

import { type IncomingMessage, ServerResponse, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { BitacoraError, type ErrorCode } from '../../../runtime/errors.ts';
import { keyBytesMax } from '../../../table/table.ts';
import { problemOf } from '../problem.ts';
import type { RequestHead } from '../request-head.ts';
import { noCache } from './response-writer.ts';

// This file refuses requests that are not valid HTTP, or whose head is too large.

/** Limits the URL. It has room for the longest key with every byte percent-encoded, and for the other parameters. */
const urlBytesMax = keyBytesMax * 3 + 16 * 1024;
/** Limits the request line and all headers together. */
export const headerBytesMax = urlBytesMax + 16 * 1024;
export const headersMax = 1_000;

/** Throws if it is not certain where the request ends. The connection then closes after the response. */
export function checkFraming(request: IncomingMessage, response: ServerResponse): void {
  if (request.rawHeaders.length > 2 * headersMax) {
    closeAfter(response);
    throw new BitacoraError('headers_too_large', `A request may have up to ${headersMax} headers.`);
  }
  // node:http refuses other codings itself, except in a request with `Upgrade`, which it takes to have no body.
  const codings = request.headers['transfer-encoding'];
  if (codings && !/(^|,)[ \t]*chunked$/i.test(codings)) {
    closeAfter(response);
    throw new BitacoraError('request_malformed', 'Transfer-Encoding must end with "chunked" (RFC 9112, 6.3).');
  }
}

/** Closes the connection after the response, so that the unread rest of its request is not taken for a request. */
export function closeAfter(response: ServerResponse): void {
  response.setHeader('Connection', 'close');
  response.once('finish', () => response.req.socket.destroySoon());
}

/** Throws if the request's target is invalid, or its Host header is missing. */
export function checkTarget(url: string, request: RequestHead): void {
  if (url.length > urlBytesMax) {
    throw new BitacoraError('uri_too_long', `The request target may have up to ${urlBytesMax} bytes.`);
  }
  if (!url.startsWith('/') && url !== '*') {
    throw new BitacoraError('request_malformed', 'The request target must begin with a slash.');
  }
  if (url.includes('#')) {
    throw new BitacoraError('request_malformed', 'A request target has no fragment; write "#" in a key as %23.');
  }
  if (request.headers.host === undefined && request.httpVersionMinor === 1) {
    throw new BitacoraError('request_malformed', 'A request of HTTP/1.1 must have a Host header (RFC 9112, 3.2).');
  }
}

const refused = new WeakSet<Socket>();
const logins = new WeakMap<object, Promise<unknown>>();

/** Lets the errors of a request's head come before that of a malformed body, however long its login takes. */
export function refuseBodyOnlyAfter(login: Promise<unknown>, request: RequestHead): void {
  const forget = (): boolean => logins.delete(request);
  logins.set(request, login.then(forget, forget));
}

/** Whether the connection only finishes the responses before a malformed request. Its further input means nothing. */
export function isRefused(socket: Socket): boolean {
  return refused.has(socket);
}

/** Refuses a request that node:http could not parse or did not get in time. Such a request has no response object. */
export function refuseMalformed(error: NodeJS.ErrnoException, socket: Socket): void {
  if (socket.writableEnded) return;
  // If an earlier request is still in progress, the client would take the error for that request's response. node:http
  // keeps the current response in `_httpMessage`, and checks it for the same reason.
  const { _httpMessage: current } = socket as Socket & { _httpMessage?: ServerResponse | null };
  const isResponding = current != null && (current.req.complete || current.headersSent);
  // The earlier request may be a write, whose client must learn its outcome. A stream would never finish.
  const willFinish = current instanceof ServerResponse && (current.writableEnded || !current.headersSent);
  const login = willFinish && !isResponding ? logins.get(current.req) : undefined;
  if (willFinish && (isResponding || login !== undefined) && socket.writable) {
    refused.add(socket);
    // The next request's head gets a turn for its steps first.
    const retry = (): void => void setImmediate(() => socket.writable && refuseMalformed(error, socket));
    if (login === undefined) current.once('finish', retry);
    else void login.then(retry);
    return;
  }
  // A socket that is still in its TLS handshake cannot carry an HTTP error response, so it is just closed.
  const isSecuring = (socket as TLSSocket & { secureConnecting?: boolean }).secureConnecting === true;
  if (error.code === 'ECONNRESET' || !socket.writable || isResponding || isSecuring) {
    socket.destroy();
    return;
  }
  const [code, detail]: [ErrorCode, string] =
    error.code === 'HPE_HEADER_OVERFLOW'
      ? ['headers_too_large', `The request line and headers may have up to ${headerBytesMax} bytes together.`]
      : error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
        ? ['request_timeout', 'The request did not arrive in time.']
        : ['request_malformed', 'The request is malformed HTTP/1.1.'];
  const { status, fields, body } = problemOf(code, detail);
  const head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n${fields}${noCache}`;
  socket.write(`${head}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);
  socket.destroySoon();
}

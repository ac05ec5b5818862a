import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Writable } from 'node:stream';
import type { ClientTables } from '../../../node/tables.ts';
import { Backoff, type Clock } from '../../../runtime/clock.ts';
import { beginStreaming } from './response-writer.ts';

// Helpers for responses that stay open: watches and live results.

/**
 * Bytes to send. `framed` has the framing of HTTP's chunked encoding or of a WebSocket, and `bare` is the same memory
 * without the framing.
 */
export interface Chunk {
  readonly framed: Buffer;
  readonly bare: Buffer;
}

/** The members of a handler's `Call` that a stream needs. */
interface StreamCall {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly tables: ClientTables;
}

const chunkEnd = Buffer.from('\r\n');
/**
 * The delay before the first check whether a client that has closed its side is still there. Most responses are sent
 * sooner, and so need no check.
 */
const firstProbeMs = 1_000;
const probeGapMsMin = 100;
const probeGapMsMax = 5_000;

/** Whether the client wants server-sent events. */
export function acceptsEvents({ headers }: IncomingMessage): boolean {
  return /text\/event-stream/i.test(headers.accept ?? '');
}

export function openStream(
  { request, response }: StreamCall,
  contentType: string,
  more?: Record<string, string>,
): void {
  const fields = {
    'Content-Type': contentType,
    // Without `no-transform`, a proxy that compresses holds events back.
    'Cache-Control': 'no-store, no-transform',
    Vary: 'Accept, Origin',
    // Without this, nginx holds events back until its buffer is full.
    'X-Accel-Buffering': 'no',
    ...more,
  };
  // Use chunked encoding, because otherwise some clients, such as Python's requests, hold events back until a buffer is
  // full. HTTP/1.0 does not support chunks.
  response.useChunkedEncodingByDefault = request.httpVersion === '1.1';
  beginStreaming(response, 200, { ...fields, Connection: 'close' });
  response.flushHeaders();
}

/**
 * Aborts `stream` when the client disconnects or its JWT expires. For an expiry, the abort reason is the login error.
 * Call the returned function when the stream ends, to remove the listeners.
 *
 * In TCP, a client that has only finished sending looks the same as one that has left, until something is sent to it.
 * Without `probing`, both count as gone.
 */
export function abortWhenClientLeaves(call: StreamCall, stream: AbortController, probing?: Probing): () => void {
  const {
    request: { socket },
    response,
    tables,
  } = call;
  const stopWaiting = tables.client?.whenLoginEnds?.((error) => stream.abort(error));
  const abort = () => stream.abort();
  let stopProbing: (() => void) | undefined;
  const onEnd = (): void => {
    if (probing === undefined || socket.destroyed) abort();
    else stopProbing = probeClient(call, probing, abort);
  };
  response.once('close', abort);
  if (socket.readable) socket.once('end', onEnd);
  else onEnd();
  return () => {
    stopWaiting?.();
    stopProbing?.();
    socket.off('end', onEnd);
  };
}

/** Holds what is needed to find out whether a client that has closed its side still waits for its response. */
interface Probing {
  readonly clock: Clock;
  /** Sends filler bytes that the client ignores. It is needed if a response may be silent for long after it begins. */
  readonly pad?: () => void;
}

/**
 * Sends bytes that the client ignores, until the returned function is called. If the client has left, its system
 * answers with a reset, and the next write closes the response. A client of HTTP/1.0 counts as gone, because that
 * version has no interim responses.
 */
function probeClient({ request, response }: StreamCall, { clock, pad }: Probing, abort: () => void): () => void {
  const gaps = new Backoff(probeGapMsMin, probeGapMsMax);
  const probe = (): void => {
    if (response.destroyed) return;
    cancel = clock.after(gaps.nextMs(), probe);
    if (response.headersSent) pad?.();
    else if (request.httpVersion === '1.1') response.writeContinue();
    else abort();
  };
  let cancel = clock.after(firstProbeMs, probe);
  return () => cancel();
}

/** Returns the stream to which `send` writes. It tells whether the client keeps up, and emits `drain`. */
export function outputOf(response: ServerResponse): Writable {
  return response.socket ?? response;
}

/** Collects what `send` writes until `uncork`, so that it takes one system call. */
export function cork(response: ServerResponse): void {
  response.socket?.cork();
}

export function uncork(response: ServerResponse): void {
  response.socket?.uncork();
}

export function endStream(response: ServerResponse): void {
  // Destroy the response if the client is not reading, so that it cannot delay the node's shutdown.
  if (outputOf(response).writableNeedDrain) response.destroy();
  else response.end();
}

/**
 * Writes a framed chunk straight to the socket, because node:http would frame it anew for each client. All events must
 * use this function to stay in order: in Node.js 24, node:http holds its own chunks back until the next tick. A
 * response has no socket while earlier responses are in progress.
 */
export function send(response: ServerResponse, { framed, bare }: Chunk): void {
  if (response.socket === null) response.write(bare);
  else response.socket.write(response.chunkedEncoding ? framed : bare);
}

export function sendText(response: ServerResponse, text: string): void {
  if (text !== '') send(response, chunkOf(text));
}

/** Frames the content as one HTTP chunk. It must not be empty, because an empty chunk ends the response. */
export function chunkOf(content: string | Buffer): Chunk {
  const length = Buffer.byteLength(content);
  const size = `${length.toString(16)}\r\n`;
  const framed = Buffer.allocUnsafe(size.length + length + chunkEnd.length);
  framed.write(size);
  if (typeof content === 'string') framed.write(content, size.length);
  else framed.set(content, size.length);
  framed.set(chunkEnd, size.length + length);
  return { framed, bare: framed.subarray(size.length, -chunkEnd.length) };
}

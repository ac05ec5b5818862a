import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Call } from './operation.ts';

// Responses that last: watches and live results.

/** Events with the framing of HTTP's chunked encoding or of a WebSocket, and the same memory without it. */
export interface Chunk {
  readonly framed: Buffer;
  readonly bare: Buffer;
}

const chunkEnd = Buffer.from('\r\n');

/** Whether the client wants server-sent events. */
export function acceptsEvents({ headers }: IncomingMessage): boolean {
  return /text\/event-stream/i.test(headers.accept ?? '');
}

export function openStream({ request, response }: Call, contentType: string, more?: Record<string, string>): void {
  const fields = {
    'Content-Type': contentType,
    // Without `no-transform`, a proxy that compresses holds events back.
    'Cache-Control': 'no-store, no-transform',
    Vary: 'Accept, Origin',
    // Without this, nginx holds events back until its buffer is full.
    'X-Accel-Buffering': 'no',
    ...more,
  };
  // Some clients, such as Python's requests, fill a buffer before they return a body without chunks. HTTP/1.0 has no chunks.
  response.useChunkedEncodingByDefault = request.httpVersion === '1.1';
  response.writeHead(200, { ...fields, Connection: 'close' });
  response.flushHeaders();
}

/** Also aborts when the client's JWT expires, with that error as the reason. Call the returned function at the end of the stream. */
export function abortWhenClientLeaves(
  { request: { socket }, response, tables }: Call,
  stream: AbortController,
): () => void {
  const stopWaiting = tables.client?.whenLoginEnds?.((error) => stream.abort(error));
  const abort = () => stream.abort();
  response.once('close', abort);
  // TCP does not tell a client that has left from one that has only finished sending, so the stream ends for both.
  if (socket.readable) socket.once('end', abort);
  else abort();
  return () => {
    stopWaiting?.();
    socket.off('end', abort);
  };
}

export function endStream(response: ServerResponse): void {
  // A client that does not read must not delay the node's shutdown.
  if ((response.socket ?? response).writableNeedDrain) response.destroy();
  else response.end();
}

/**
 * node:http would frame the same events anew for each client. All events must go this way: in Node.js 24, it holds its own chunks
 * back until the next tick. It has no socket yet while earlier responses are under way.
 */
export function send(response: ServerResponse, { framed, bare }: Chunk): void {
  if (response.socket === null) response.write(bare);
  else response.socket.write(response.chunkedEncoding ? framed : bare);
}

export function sendText(response: ServerResponse, text: string): void {
  if (text !== '') send(response, chunkOf(Buffer.from(text)));
}

/** The parts must not all be empty, because an empty chunk ends the response. */
export function chunkOf(...parts: Buffer[]): Chunk {
  const size = Buffer.from(`${parts.reduce((sum, { length }) => sum + length, 0).toString(16)}\r\n`);
  const framed = Buffer.concat([size, ...parts, chunkEnd]);
  return { framed, bare: framed.subarray(size.length, -chunkEnd.length) };
}

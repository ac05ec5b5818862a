import type { IncomingMessage } from 'node:http';
import { BitacoraError, type ErrorCode } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { RequestHead } from './request-head.ts';

/**
 * After this many chunks of a body, the node concatenates them to save memory, and lets other requests run. A client
 * may send each byte as its own chunk.
 */
const chunksPerTurn = 1_024;

/**
 * The error for a body over its limit. The rest of the body is still on the connection, so the connection must be
 * closed.
 */
export class BodyTooLargeError extends BitacoraError {
  constructor({ code, detail }: BodyLimit) {
    super(code, detail);
  }
}

export interface BodyLimit {
  readonly bytesMax: number;
  /** The error code for a body of more than `bytesMax` bytes. */
  readonly code: ErrorCode;
  readonly detail: string;
}

export function valueLimit(bytesMax: number): BodyLimit {
  return { bytesMax, code: 'value_too_large', detail: `A value may have up to ${bytesMax} bytes (VALUE_BYTES_MAX).` };
}

/**
 * Returns the limit for an operation that takes no body. A body is refused, so that the client does not believe that it
 * had an effect.
 */
export function noBody(method: string | undefined): BodyLimit {
  const detail = `This ${method} request takes no body. Put its parameters into the query.`;
  return { bytesMax: 0, code: 'body_unexpected', detail };
}

export function mayHaveBody({ headers }: RequestHead): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
}

/** Whether the headers alone show that the body is over the limit. */
export function announcesTooMuch(request: IncomingMessage, { bytesMax }: BodyLimit): boolean {
  return Number(request.headers['content-length']) > bytesMax;
}

/**
 * Reads the whole body, or resolves with undefined if the request has none. Fails with `BodyTooLargeError` as soon as
 * the limit is passed, with `content_encoding_unsupported`, or with `request_malformed` if the client closes the
 * connection too early. `onGrowth` gets the number of bytes that have arrived.
 */
export function readBody(
  request: IncomingMessage,
  limit: BodyLimit,
  onGrowth?: (bytes: number) => void,
): Promise<Buffer | undefined> {
  const { 'content-length': length, 'transfer-encoding': transfer, 'content-encoding': encoding } = request.headers;
  if (length === undefined && transfer === undefined) return Promise.resolve(undefined);
  if (encoding !== undefined && encoding.toLowerCase() !== 'identity') {
    throw new BitacoraError('content_encoding_unsupported', 'Send the body as it is, without Content-Encoding.');
  }
  if (transfer !== undefined && transfer.toLowerCase() !== 'chunked') {
    throw new BitacoraError('request_malformed', 'Send the body as it is: Transfer-Encoding may only be chunked.');
  }
  if (announcesTooMuch(request, limit)) throw new BodyTooLargeError(limit);
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let joined = 0;
    let bytes = 0;
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > limit.bytesMax) {
        request.pause();
        reject(new BodyTooLargeError(limit));
        return;
      }
      onGrowth?.(bytes);
      if (chunks.push(chunk) - joined === chunksPerTurn) {
        joined = chunks.push(Buffer.concat(chunks.splice(joined)));
        request.pause();
        void nextTurn().then(() => request.resume());
      }
    });
    request.on('end', () => resolve(chunks.length === 1 ? chunks[0] : Buffer.concat(chunks.splice(0))));
    // Detect an aborted request by "close", because node:http emits no "error" without a listener. "close" also follows
    // a normal "end".
    request.on('close', () => {
      if (request.readableEnded) return;
      reject(new BitacoraError('request_malformed', 'The body ended before its announced length.'));
    });
  });
}

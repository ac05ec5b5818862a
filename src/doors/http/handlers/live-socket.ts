import type { IncomingMessage, ServerResponse } from 'node:http';
import type { WebSocket } from 'ws';
import { BitacoraError } from '../../../runtime/errors.ts';
import { packageOnDemand } from '../../../runtime/on-demand.ts';
import { BodyTooLargeError, mayHaveBody } from '../body.ts';
import type { ApiContext } from '../operation.ts';
import type { Problem } from '../problem.ts';
import { originOf } from '../protected-resource.ts';
import type { Chunk } from '../streams.ts';
import { queryBodyLimit } from './query.ts';

const loadWs = packageOnDemand<typeof import('ws')>('ws');
const firstMessageWithinMs = 10_000;
/** The most bytes for the login line, which precedes the body in a WebSocket's first message. */
const loginBytesMax = 32 * 1024;
/**
 * Limits all bytes that a socket receives. A limit per message is not enough, because a short fragment keeps its whole
 * network buffer in memory.
 */
const receivedBytesMax = 512 * 1024;
const socketOptions = {
  noServer: true,
  clientTracking: false,
  perMessageDeflate: false,
  maxPayload: loginBytesMax + queryBodyLimit.bytesMax,
  maxFragments: 1_024,
  maxBufferedChunks: 1_024,
  // Emit one message per turn of the event loop, so that a client that sends many frames at once cannot block others.
  allowSynchronousEvents: false,
  autoPong: false,
  // Limit the wait for the closing handshake, so that a client that does not answer cannot delay the node's shutdown.
  closeTimeout: 1_000,
};
const lastTextFrame = 0x81;
const normalClosure = 1000;
const policyViolation = 1008;

const sockets = new WeakMap<IncomingMessage, LiveSocket>();

export function asksForLiveSocket(path: string, request: IncomingMessage): boolean {
  const { method, headers } = request;
  return (
    path === '/rpc/live' && method === 'GET' && /^websocket$/i.test(headers.upgrade ?? '') && !mayHaveBody(request)
  );
}

/**
 * A WebSocket that carries one `POST /rpc/live` and its response. Browsers do not count it among their six connections
 * to a host.
 *
 * The server has no listener for `upgrade`, because node:http would then hand over every request that offers one, such
 * as Java's `h2c`. Instead, the handshake is an ordinary request whose response never finishes. So its connection is
 * counted, checked for stalls and closed like that of any stream.
 */
export class LiveSocket {
  readonly #webSocket: WebSocket;
  readonly #response: ServerResponse;
  /** The request body from the WebSocket's first message. It is undefined until that message has arrived. */
  body: Buffer | undefined;

  private constructor(webSocket: WebSocket, response: ServerResponse) {
    this.#webSocket = webSocket;
    this.#response = response;
    const { socket } = response.req;
    let receivedBytes = 0;
    socket.on('data', ({ length }: Buffer) => {
      receivedBytes += length;
      if (receivedBytes > receivedBytesMax) socket.destroy();
    });
    // After an invalid frame, ws closes the socket by itself.
    webSocket.on('error', () => {});
    webSocket.on('ping', (data) => {
      if (!socket.writableNeedDrain) webSocket.pong(data);
    });
  }

  /** Returns the request's WebSocket, or undefined if the request is plain HTTP. */
  static of(request: IncomingMessage): LiveSocket | undefined {
    return sockets.get(request);
  }

  /**
   * Accepts a WebSocket for live queries. It completes the handshake and waits for the first message, which has the
   * client's login and queries. It then rewrites `request` into the equivalent `POST /rpc/live`, so that the usual
   * handler can serve it.
   */
  static async accept(request: IncomingMessage, response: ServerResponse, api: ApiContext): Promise<void> {
    // Refuse an http page that connects to an https node, unless its origin is allowed. `WebGuard` misses this case:
    // Chromium sends no `Sec-Fetch-Site` with a WebSocket handshake, and the guard then compares only the host.
    const isInsecurePage = request.headers.origin?.startsWith('http:') && originOf(api, request).startsWith('https:');
    if (isInsecurePage && !response.hasHeader('Access-Control-Allow-Origin')) {
      throw new BitacoraError('origin_not_allowed', 'Open the page with https, or name its origin in ALLOWED_ORIGINS.');
    }
    const shutdown = new AbortController();
    api.watchers.add(shutdown);
    try {
      const socket = new LiveSocket(takeOver(request), response);
      sockets.set(request, socket);
      const message = await socket.#firstMessage(api, shutdown.signal);
      socket.#becomePost(request, message);
    } finally {
      api.watchers.remove(shutdown);
    }
  }

  /** Sends the parts as one message, without copying them. */
  send(parts: readonly Chunk[]): void {
    for (const [i, { bare }] of parts.entries()) {
      this.#webSocket.send(bare, { binary: false, fin: i === parts.length - 1 });
    }
  }

  /**
   * Writes a prebuilt WebSocket frame (see `frameOf`) straight to the socket. Messages stay in order, because ws
   * buffers no frames while compression is off.
   */
  sendFrame({ framed }: Chunk): void {
    if (this.#webSocket.readyState === this.#webSocket.OPEN) this.#response.req.socket.write(framed);
  }

  refuse({ status, fields, body }: Problem): void {
    this.#response.statusCode = status;
    const retryAfter = /^Retry-After: (\d+)/m.exec(fields)?.[1];
    this.#webSocket.send(JSON.stringify({ ...JSON.parse(body), retryAfter: retryAfter && Number(retryAfter) }));
    this.end();
  }

  end(): void {
    this.#webSocket.close(normalClosure);
  }

  #firstMessage({ clock }: ApiContext, shutdown: AbortSignal): Promise<Buffer> {
    const webSocket = this.#webSocket;
    let cancelTimer: () => void;
    return new Promise<Buffer>((resolve, reject) => {
      const late = `Send the login and the queries within ${firstMessageWithinMs} ms after the handshake.`;
      cancelTimer = clock.after(firstMessageWithinMs, () => reject(new BitacoraError('request_timeout', late)));
      shutdown.onabort = () =>
        reject(new BitacoraError('shutting_down', 'This node is shutting down. Use another node.'));
      webSocket.once('close', () =>
        reject(new BitacoraError('request_malformed', 'The socket closed before its first message.')),
      );
      webSocket.once('message', (message: Buffer) => {
        webSocket.once('message', () => webSocket.close(policyViolation, 'Open another socket for other queries.'));
        resolve(message);
      });
    }).finally(() => cancelTimer());
  }

  #becomePost(request: IncomingMessage, message: Buffer): void {
    const lineEnd = message.subarray(0, loginBytesMax).indexOf('\n');
    if (lineEnd < 0) {
      const detail = `Begin the message with a line of less than ${loginBytesMax} bytes: "Bearer TOKEN", or an empty one. The body follows it.`;
      throw new BitacoraError('request_malformed', detail);
    }
    this.body = message.subarray(lineEnd + 1);
    if (this.body.length > queryBodyLimit.bytesMax) throw new BodyTooLargeError(queryBodyLimit);
    // A WebSocket client sends its token as the first line of its first message. Use that line as the header
    // `Authorization`, unless the line is empty. For a web page of another origin, overwrite the header even with an
    // empty line. Browsers add a saved password or a certificate to every WebSocket handshake, and such a page must not
    // log in with those. CORS prevents that for ordinary requests, but does not apply to WebSockets.
    const isOtherOrigin = this.#response.hasHeader('Access-Control-Allow-Origin');
    if (lineEnd > 0 || isOtherOrigin) request.headers.authorization = message.toString('utf8', 0, lineEnd);
    request.method = 'POST';
  }
}

/**
 * Builds the WebSocket frame of a text message under 64 KiB (RFC 6455, 5.2). Clients can share this frame, whereas ws
 * would build one for each.
 */
export function frameOf(...parts: Buffer[]): Chunk {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  const header = Buffer.from(length < 126 ? [lastTextFrame, length] : [lastTextFrame, 126, length >> 8, length & 0xff]);
  const framed = Buffer.concat([header, ...parts]);
  return { framed, bare: framed.subarray(header.length) };
}

/**
 * Completes the WebSocket handshake, and detaches node:http's parser from the connection. Throws `request_malformed` if
 * the handshake is invalid.
 */
function takeOver(request: IncomingMessage): WebSocket {
  const { socket } = request;
  const parsers = socket.listeners('data') as (() => void)[];
  let webSocket: WebSocket | undefined;
  let reason = 'The connection has closed';
  const server = new (loadWs().WebSocketServer)(socketOptions).on('wsClientError', ({ message }) => {
    reason = message;
  });
  server.handleUpgrade(request, socket, Buffer.alloc(0), (accepted) => {
    webSocket = accepted;
  });
  if (webSocket === undefined) {
    throw new BitacoraError('request_malformed', `This is no valid WebSocket handshake. ${reason}.`);
  }
  for (const parse of parsers) socket.off('data', parse);
  return webSocket;
}

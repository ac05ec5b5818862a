import type { IncomingMessage, ServerResponse } from 'node:http';
import type { WebSocket } from 'ws';
import type { ClientTables } from '../../../node/tables.ts';
import type { Clock } from '../../../runtime/clock.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { packageOnDemand } from '../../../runtime/on-demand.ts';
import { type BodyLimit, BodyTooLargeError } from '../body.ts';
import type { Problem } from '../problem.ts';
import type { Chunk } from './streams.ts';

const loadWs = packageOnDemand<typeof import('ws')>('ws');
const firstMessageWithinMs = 10_000;
/** The most bytes for the login line, which precedes the body in a WebSocket's first message. */
const loginBytesMax = 32 * 1024;
/**
 * Limits the bytes that a socket receives from one complete message to the next. A limit on a message's size is not
 * enough, because a short fragment keeps its whole network buffer in memory.
 */
const receivedBytesMax = 512 * 1024;
const socketOptions = {
  noServer: true,
  clientTracking: false,
  perMessageDeflate: false,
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
const messageTooBig = 1009;

/** Takes the login step of a request again, and returns the tables with the client's present rights. */
type LogIn = () => ClientTables | Promise<ClientTables | 'client left'>;

/**
 * A WebSocket that carries a request for live results, later changes to its queries, and the results. Browsers do not
 * count it among their six connections to a host.
 *
 * The server has no listener for `upgrade`, because node:http would then hand over every request that offers one, such
 * as Java's `h2c`. Instead, the handshake is an ordinary request whose response never finishes. So its connection is
 * counted, checked for stalls and closed like that of any stream.
 */
export class LiveSocket {
  readonly #webSocket: WebSocket;
  readonly #response: ServerResponse;
  /** The messages that wait for `#nextMessage`. The socket is not read while there are any. */
  readonly #messages: Buffer[] = [];
  /** Makes a waiting `#nextMessage` look at the socket again. */
  #wake: (() => void) | undefined;
  readonly bodyLimit: BodyLimit;
  readonly logIn: LogIn;
  /** Whether the client has caught up since its last message was taken. Results may refill the socket at once. */
  #hasDrained = false;
  /** The request body from the WebSocket's first message. It is undefined until that message has arrived. */
  body: Buffer | undefined;
  /** The login from the first message. If it is defined, it counts in place of the handshake's `Authorization`. */
  authorization: string | undefined;

  /** Completes the handshake of the response's request. Throws `request_malformed` if the handshake is invalid. */
  constructor(response: ServerResponse, bodyLimit: BodyLimit, logIn: LogIn) {
    const webSocket = takeOver(response.req, loginBytesMax + bodyLimit.bytesMax);
    this.#webSocket = webSocket;
    this.#response = response;
    this.bodyLimit = bodyLimit;
    this.logIn = logIn;
    const { socket } = response.req;
    let receivedBytes = 0;
    socket.on('data', ({ length }: Buffer) => {
      receivedBytes += length;
      if (receivedBytes > receivedBytesMax) socket.destroy();
    });
    webSocket.on('message', (message: Buffer) => {
      if (!this.#isOpen) return;
      receivedBytes = 0;
      this.#messages.push(message);
      webSocket.pause();
      this.#wake?.();
    });
    webSocket.on('close', () => this.#wake?.());
    socket.on('drain', () => {
      this.#hasDrained = true;
      this.#wake?.();
    });
    // After an invalid frame, ws closes the socket by itself.
    webSocket.on('error', () => {});
    webSocket.on('ping', (data) => {
      if (!socket.writableNeedDrain) webSocket.pong(data);
    });
  }

  /** Waits for the first message, and sets `authorization` and `body` from it. */
  async readFirstMessage(clock: Clock, shutdown: AbortSignal): Promise<void> {
    const message = await this.#firstMessage(clock, shutdown);
    const lineEnd = message.subarray(0, loginBytesMax).indexOf('\n');
    if (lineEnd < 0) {
      const detail = `Begin the message with a line of less than ${loginBytesMax} bytes: "Bearer TOKEN", or an empty one. The body follows it.`;
      throw new BitacoraError('request_malformed', detail);
    }
    const body = message.subarray(lineEnd + 1);
    if (body.length > this.bodyLimit.bytesMax) throw new BodyTooLargeError(this.bodyLimit);
    // A WebSocket client sends its token as the first line of its first message. Use that line as the header
    // `Authorization`, unless the line is empty. For a web page of another origin, ignore the header even after an
    // empty line. Browsers add a saved password or a certificate to every WebSocket handshake, and such a page must not
    // log in with those. CORS prevents that for ordinary requests, but does not apply to WebSockets.
    const isOtherOrigin = this.#response.hasHeader('Access-Control-Allow-Origin');
    if (lineEnd > 0 || isOtherOrigin) this.authorization = message.toString('utf8', 0, lineEnd);
    this.body = body;
  }

  /** Returns the next message after the first, or undefined if the socket has closed. A long message closes it. */
  async readLaterMessage(): Promise<Buffer | undefined> {
    const message = await this.#nextMessage();
    if (message === undefined || message.length <= this.bodyLimit.bytesMax) return message;
    this.end(messageTooBig);
    return undefined;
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
    if (this.#isOpen) this.#response.req.socket.write(framed);
  }

  refuse({ status, fields, body }: Problem): void {
    this.#response.statusCode = status;
    const retryAfter = /^Retry-After: (\d+)/m.exec(fields)?.[1];
    this.#webSocket.send(JSON.stringify({ ...JSON.parse(body), retryAfter: retryAfter && Number(retryAfter) }));
    this.end();
  }

  end(code = normalClosure): void {
    this.#webSocket.close(code);
    // Read on, so that the client's part of the closing handshake arrives.
    this.#webSocket.resume();
  }

  get #isOpen(): boolean {
    return this.#webSocket.readyState === this.#webSocket.OPEN;
  }

  /**
   * Returns the next message, or undefined if the socket has closed. It also waits until the client has read what it
   * was sent, so that answers cannot pile up.
   */
  async #nextMessage(): Promise<Buffer | undefined> {
    const { socket } = this.#response.req;
    while (this.#isOpen && (this.#messages.length === 0 || (socket.writableNeedDrain && !this.#hasDrained))) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (!this.#isOpen) return undefined;
    this.#hasDrained = false;
    if (this.#messages.length === 1) this.#webSocket.resume();
    return this.#messages.shift();
  }

  #firstMessage(clock: Clock, shutdown: AbortSignal): Promise<Buffer> {
    let cancelTimer: () => void;
    return new Promise<Buffer>((resolve, reject) => {
      const late = `Send the login and the queries within ${firstMessageWithinMs} ms after the handshake.`;
      cancelTimer = clock.after(firstMessageWithinMs, () => reject(new BitacoraError('request_timeout', late)));
      shutdown.onabort = () =>
        reject(new BitacoraError('shutting_down', 'This node is shutting down. Use another node.'));
      void this.#nextMessage().then((message) => {
        if (message !== undefined) resolve(message);
        else reject(new BitacoraError('request_malformed', 'The socket closed before its first message.'));
      });
    }).finally(() => cancelTimer());
  }
}

/**
 * Builds the WebSocket frame of a text message under 64 KiB (RFC 6455, 5.2). Clients can share this frame, whereas ws
 * would build one for each.
 */
export function frameOf(text: string): Chunk {
  const length = Buffer.byteLength(text);
  const header = length < 126 ? [lastTextFrame, length] : [lastTextFrame, 126, length >> 8, length & 0xff];
  const framed = Buffer.allocUnsafe(header.length + length);
  framed.set(header);
  framed.write(text, header.length);
  return { framed, bare: framed.subarray(header.length) };
}

/**
 * Completes the WebSocket handshake, and detaches node:http's parser from the connection. Throws `request_malformed` if
 * the handshake is invalid.
 */
function takeOver(request: IncomingMessage, maxPayload: number): WebSocket {
  const { socket } = request;
  const parsers = socket.listeners('data') as (() => void)[];
  let webSocket: WebSocket | undefined;
  let reason = 'The connection has closed';
  const server = new (loadWs().WebSocketServer)({ ...socketOptions, maxPayload }).on('wsClientError', ({ message }) => {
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

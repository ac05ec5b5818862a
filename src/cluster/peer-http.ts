import type { Clock } from '../runtime/clock.ts';
import { peerConnectionsMax } from '../runtime/descriptors.ts';
import { isTracing, traced } from '../runtime/tracing.ts';
import { afterTimeout } from './after-timeout.ts';
import type { RawAnswer } from './peer-answer.ts';
import { type ConnectionUser, type Destination, PeerConnection } from './peer-connection.ts';
import type { ResponseReader } from './response-reader.ts';

/** How a request to a peer went wrong. */
export type RequestFault =
  /** No complete response in time. */
  | 'timeout'
  /** The connection failed or ended early, or the response is not HTTP. */
  | 'failed'
  /** The body is longer than allowed; the rest was not read. */
  | 'too_large'
  /** The request was not sent, because too many requests to this peer were waiting. */
  | 'overloaded';

interface PeerRequestFacts {
  readonly cause?: unknown;
  readonly head?: Omit<RawAnswer, 'body'>;
  readonly isSent?: boolean;
}

export class PeerRequestError extends Error {
  readonly fault: RequestFault;
  /** The status and headers of a response that is `too_large`. They show whether the server is a bitacora node. */
  readonly head: Omit<RawAnswer, 'body'> | undefined;
  /** Whether the peer may have received the request. */
  readonly isSent: boolean;

  constructor(fault: RequestFault, message: string, options: PeerRequestFacts = {}) {
    super(message, options);
    this.name = 'PeerRequestError';
    this.fault = fault;
    this.head = options.head;
    this.isSent = options.isSent ?? true;
  }
}

export interface PeerRequest {
  readonly path: string;
  readonly accept: string;
  /** The JSON to send by POST. A request without a body is a GET. */
  readonly body?: Buffer;
  readonly authorization?: string | undefined;
  /**
   * Whether the request changes something. If it fails, the caller then needs to know whether it was sent (`isSent`).
   */
  readonly isWrite?: boolean;
  /** The time limit for the whole request: queue, connection, headers and body. */
  readonly timeoutMs: number;
  readonly bodyBytesMax: number;
  /** Gets the body of a response with the status 200 piece by piece, as it arrives. */
  readonly onBytes?: ((bytes: Buffer) => void) | undefined;
  /**
   * Extra time for the response after `timeoutMs`. A request that is still in the queue at `timeoutMs` fails without
   * this extra time.
   */
  readonly graceMs?: number;
  /** Rewrites a request that has waited for a connection, so that it can tell the peer how much time is left. */
  readonly afterWait?: (leftMs: number) => Pick<PeerRequest, 'path' | 'body' | 'authorization'>;
  /** The HTTP headers with which the peer continues the trace. */
  readonly trace?: Readonly<Record<string, string>> | undefined;
}

const waitingMax = 2_048;
const uncheckedRestMsMax = 10;

/** Returns the URL at which a node serves HTTP. `id` is its `host:port`. */
export function urlOf(id: string, tls = false): string {
  return `${tls ? 'https' : 'http'}://${id}`;
}

/**
 * A pool of keep-alive connections to one peer. It follows no redirects, and leaves it to the caller to validate
 * responses.
 */
export class PeerHttp {
  /** The limit on concurrent requests. Further requests wait in a queue. */
  readonly #connections = peerConnectionsMax();
  #destination: Destination | undefined;
  readonly #connectTimeoutMs: number;
  readonly #clock: Clock;
  readonly #open = new Set<PeerConnection>();
  /** The connections without a request. The one that was used last is at the end. */
  #idle: PeerConnection[] = [];
  readonly #waiting: Exchange[] = [];
  readonly #address: string;
  #current = 0;
  #isClosed = false;

  constructor(url: string, connectTimeoutMs: number, clock: Clock) {
    this.#address = url;
    this.#connectTimeoutMs = connectTimeoutMs;
    this.#clock = clock;
  }

  /** Sends a request and resolves with its response, whatever the status. Rejects with a `PeerRequestError`. */
  send(request: PeerRequest): Promise<RawAnswer> {
    if (!isTracing()) return this.#send(request);
    const [route = ''] = request.path.split('?');
    const method = request.body === undefined ? 'GET' : 'POST';
    const attributes = { 'http.request.method': method, 'server.address': this.#address };
    return traced('CLIENT', `${method} ${route}`, attributes, (trace) => this.#send({ ...request, trace }));
  }

  #send(request: PeerRequest): Promise<RawAnswer> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) reject(new PeerRequestError('failed', closedMessage, { isSent: false }));
      else if (this.#waiting.length >= waitingMax) {
        const message = `${waitingMax} requests to the peer are waiting`;
        reject(new PeerRequestError('overloaded', message, { isSent: false }));
      } else {
        const { timeoutMs, graceMs = 0 } = request;
        const exchange = new Exchange(request, resolve, reject);
        const expire = (): void => {
          const at = this.#waiting.indexOf(exchange);
          if (at >= 0) this.#waiting.splice(at, 1);
          // If the request timed out while it was still in this node's queue, report `overloaded`, so that the peer is
          // not blamed.
          const fault = at >= 0 ? 'overloaded' : 'timeout';
          exchange.fail(new PeerRequestError(fault, `no response within ${timeoutMs} ms`, { isSent: exchange.isSent }));
        };
        let cancel = afterTimeout(this.#clock, timeoutMs, () => {
          if (graceMs === 0 || this.#waiting.includes(exchange)) expire();
          else cancel = afterTimeout(this.#clock, graceMs, expire);
        });
        exchange.onSettled = () => cancel();
        if (this.#current >= this.#connections) exchange.waitsUntilMs = this.#clock.monotonicMs() + timeoutMs;
        exchange.onEnd = (connection) => {
          if (connection?.isUsable) this.#idle.push(connection);
          else connection?.destroy();
          this.#current -= 1;
          this.#startNext();
        };
        this.#waiting.push(exchange);
        this.#startNext();
      }
    });
  }

  /** Closes all connections, and rejects the requests that are queued or in progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const exchange of this.#waiting.splice(0)) {
      exchange.fail(new PeerRequestError('failed', closedMessage, { isSent: false }));
    }
    for (const connection of this.#open) connection.destroy(new Error(closedMessage));
  }

  #startNext(): void {
    while (this.#current < this.#connections && !this.#isClosed) {
      const exchange = this.#waiting.shift();
      if (exchange === undefined) return;
      this.#current += 1;
      const restMs = this.#idle.at(-1)?.restMs;
      // Wait for two immediates before sending. Node.js reads its sockets between them, and so notices if the peer has
      // closed an idle connection or has sent something on it. Only a read request soon after a response skips the
      // wait.
      if (exchange.request.isWrite || (restMs ?? 0) > uncheckedRestMsMax) {
        setImmediate(() => setImmediate(() => this.#start(exchange)));
      } else this.#start(exchange);
    }
  }

  #start(exchange: Exchange): void {
    try {
      if (this.#isClosed) throw new Error(closedMessage);
      const { request, waitsUntilMs } = exchange;
      const leftMs = waitsUntilMs && Math.max(1, Math.ceil(waitsUntilMs - this.#clock.monotonicMs()));
      const rewritten = leftMs === undefined ? undefined : request.afterWait?.(leftMs);
      this.#destination ??= { url: new URL(this.#address), connectTimeoutMs: this.#connectTimeoutMs };
      const bytes = encodeRequest(this.#destination.url.host, request, rewritten ?? request);
      exchange.use(this.#connection(this.#destination), bytes);
    } catch (error) {
      // Report the error in a microtask. It starts the next request in the queue, which would otherwise recurse.
      queueMicrotask(() => exchange.onError(error as Error));
    }
  }

  #connection(destination: Destination): PeerConnection {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      if (idle.isUsable) return idle;
      idle.destroy();
    }
    const connection: PeerConnection = new PeerConnection(destination, () => {
      this.#open.delete(connection);
      this.#idle = this.#idle.filter((each) => each !== connection);
    });
    this.#open.add(connection);
    return connection;
  }
}

function encodeRequest(
  host: string,
  { accept, trace }: PeerRequest,
  { path, authorization, body }: Pick<PeerRequest, 'path' | 'body' | 'authorization'>,
): Buffer {
  const lines = [`${body === undefined ? 'GET' : 'POST'} ${path} HTTP/1.1`, `host: ${host}`, `accept: ${accept}`];
  if (authorization !== undefined) lines.push(`authorization: ${authorization}`);
  if (trace !== undefined) for (const [name, value] of Object.entries(trace)) lines.push(`${name}: ${value}`);
  if (body !== undefined) lines.push('content-type: application/json', `content-length: ${body.length}`);
  if (path.includes(' ') || /[^\t -~\x80-\xff]/.test(lines.join(''))) {
    throw new Error('the request has a character that HTTP does not allow');
  }
  const head = `${lines.join('\r\n')}\r\n\r\n`;
  const bytes = Buffer.allocUnsafe(head.length + (body?.length ?? 0));
  bytes.write(head, 'latin1');
  if (body !== undefined) bytes.set(body, head.length);
  return bytes;
}

const closedMessage = 'the connections to the peer are closed';

/**
 * One request and its response. If the request times out while it is still connecting, it counts toward the limit of
 * concurrent requests until the attempt to connect ends. The connection is kept, because the next request might not
 * have enough time to connect either.
 */
class Exchange implements ConnectionUser {
  readonly request: PeerRequest;
  readonly bodyBytesMax: number;
  readonly onBytes: PeerRequest['onBytes'];
  /** The request's deadline on the monotonic clock. It is set only if the request had to wait for a free connection. */
  waitsUntilMs: number | undefined;
  /** Whether the peer may have received the request. */
  isSent = false;
  onSettled: () => void = () => {};
  onEnd: (connection: PeerConnection | undefined) => void = () => {};
  readonly #resolve: (answer: RawAnswer) => void;
  readonly #reject: (error: PeerRequestError) => void;
  #connection: PeerConnection | undefined;
  #bytes: Buffer | undefined;
  #isSettled = false;

  constructor(request: PeerRequest, resolve: (answer: RawAnswer) => void, reject: (error: PeerRequestError) => void) {
    this.request = request;
    this.bodyBytesMax = request.bodyBytesMax;
    this.onBytes = request.onBytes;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  use(connection: PeerConnection, bytes: Buffer): void {
    this.#connection = connection;
    this.#bytes = bytes;
    connection.use(this);
  }

  fail(error: PeerRequestError): void {
    if (!this.#settle()) return;
    this.#reject(error);
    if (this.isSent) this.#connection!.destroy(error);
  }

  begin(): Buffer | undefined {
    this.isSent = !this.#isSettled;
    return this.isSent ? this.#bytes : undefined;
  }

  onResponse(response: ResponseReader | undefined): void {
    if (response !== undefined && this.#settle()) {
      const { status, headers, bodyBytes } = response;
      if (bodyBytes <= this.bodyBytesMax) this.#resolve({ status, headers, body: response.body });
      else {
        const message = `the response has more than ${this.bodyBytesMax} bytes`;
        this.#reject(new PeerRequestError('too_large', message, { head: { status, headers } }));
      }
    }
    this.onEnd(this.#connection);
  }

  onError(error: Error): void {
    // Fall back to the error's code, because Node.js gives no message if connecting has failed at several addresses.
    const message = error.message || ((error as NodeJS.ErrnoException).code ?? error.name);
    if (this.#settle()) this.#reject(new PeerRequestError('failed', message, { cause: error, isSent: this.isSent }));
    this.onEnd(undefined);
  }

  #settle(): boolean {
    if (this.#isSettled) return false;
    this.#isSettled = true;
    this.onSettled();
    return true;
  }
}

import type { Dispatcher, Pool } from 'undici';
import type { Clock } from '../runtime/clock.ts';
import { peerConnectionsMax } from '../runtime/descriptors.ts';
import { sendWithin } from '../runtime/http-request.ts';
import { packageOnDemand } from '../runtime/on-demand.ts';
import { isTracing, traced } from '../runtime/tracing.ts';
import type { RawAnswer } from './peer-answer.ts';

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
  /** The time limit for the whole request: queue, connection, headers and body. */
  readonly timeoutMs: number;
  readonly bodyBytesMax: number;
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
/** The size limit of a response's headers. It is large because a node lists its position in each partition there. */
const headerBytesMax = 128 * 1024;
/**
 * Idle connections are closed after this time. A node's server keeps them longer, so the client is the side that
 * closes.
 */
const idleTimeoutMs = 30_000;

/** Returns the URL at which a node serves HTTP. `id` is its `host:port`. */
export function urlOf(id: string, tls = false): string {
  return `${tls ? 'https' : 'http'}://${id}`;
}

/**
 * Returns a simple client that opens a new connection for each GET. A node without peers only calls itself, and this
 * saves it from loading undici.
 */
export function singleRequests(url: string, clock: Clock): Pick<PeerHttp, 'send'> {
  return {
    async send({ path, accept, timeoutMs, bodyBytesMax }) {
      const request = { agent: false, headers: { accept }, responseBytesMax: bodyBytesMax };
      const { body, ...head } = await sendWithin(url + path, request, timeoutMs, clock);
      if (body === undefined) throw new Error(`the response has more than ${bodyBytesMax} bytes`);
      return { ...head, body };
    },
  };
}

// Load only the class `Pool`, because all of undici takes much longer to load.
const poolClass = packageOnDemand<typeof Pool>('undici/lib/dispatcher/pool.js');

/**
 * A pool of keep-alive connections to one peer. It follows no redirects, and leaves it to the caller to validate
 * responses.
 */
export class PeerHttp {
  /** The limit on concurrent requests. Further requests wait in a queue. */
  readonly #connections = peerConnectionsMax();
  readonly #newPool: () => Pool;
  #pool: Pool | undefined;
  readonly #clock: Clock;
  readonly #waiting: Exchange[] = [];
  readonly #address: string;
  #current = 0;
  #isClosed = false;

  constructor(url: string, connectTimeoutMs: number, clock: Clock) {
    this.#address = url;
    this.#clock = clock;
    this.#newPool = () =>
      new (poolClass())(url, {
        connections: this.#connections,
        pipelining: 1,
        connect: { timeout: connectTimeoutMs, noDelay: true },
        keepAliveTimeout: idleTimeoutMs,
        keepAliveMaxTimeout: idleTimeoutMs,
        maxHeaderSize: headerBytesMax,
        // Turn off undici's timeouts, because this class times each request itself.
        headersTimeout: 0,
        bodyTimeout: 0,
      });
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
    try {
      if (!this.#isClosed) this.#pool ??= this.#newPool();
    } catch (error) {
      return Promise.reject(new PeerRequestError('failed', (error as Error).message, { isSent: false }));
    }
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
        exchange.onEnd = () => {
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
    await this.#pool?.destroy();
  }

  #startNext(): void {
    while (this.#current < this.#connections && !this.#isClosed) {
      const exchange = this.#waiting.shift();
      if (exchange === undefined) return;
      this.#current += 1;
      const { request, waitsUntilMs } = exchange;
      const { accept, trace, afterWait } = request;
      const { path, authorization, body } =
        afterWait === undefined || waitsUntilMs === undefined
          ? request
          : afterWait(Math.max(1, Math.ceil(waitsUntilMs - this.#clock.monotonicMs())));
      const headers = authorization === undefined ? { ...trace, accept } : { ...trace, accept, authorization };
      if (body === undefined) this.#pool!.dispatch({ method: 'GET', path, headers }, exchange);
      else {
        const typed = { ...headers, 'content-type': 'application/json' };
        this.#pool!.dispatch({ method: 'POST', path, headers: typed, body }, exchange);
      }
    }
  }
}

/** A timer that fires this late shows that this process was stalled. */
const stalledMs = 100;
const afterStallMsMax = 1_000;

/**
 * Sets a timer, and extends it once if this process was stalled. Returns a function that cancels it. Node.js runs
 * timers before it reads sockets. Without the extension, a node would report a timeout after a stall, although the
 * response has arrived or the request was never sent.
 */
function afterTimeout(clock: Clock, timeoutMs: number, callback: () => void): () => void {
  const dueMs = clock.monotonicMs() + timeoutMs;
  let cancel = clock.after(timeoutMs, () => {
    if (clock.monotonicMs() - dueMs < stalledMs) callback();
    else cancel = clock.after(Math.min(timeoutMs, afterStallMsMax), callback);
  });
  return () => cancel();
}

const closedMessage = 'the connections to the peer are closed';

/**
 * One request and its response. It counts toward the limit of concurrent requests until undici has finished it, even if
 * it has already timed out.
 */
class Exchange implements Dispatcher.DispatchHandler {
  readonly request: PeerRequest;
  /** The request's deadline on the monotonic clock. It is set only if the request had to wait for a free connection. */
  waitsUntilMs: number | undefined;
  onSettled: () => void = () => {};
  onEnd: () => void = () => {};
  readonly #resolve: (answer: RawAnswer) => void;
  readonly #reject: (error: PeerRequestError) => void;
  #controller: Dispatcher.DispatchController | undefined;
  #isSettled = false;
  #hasEnded = false;
  #status = 0;
  #headers: RawAnswer['headers'] = {};
  readonly #chunks: Buffer[] = [];
  #bytes = 0;

  constructor(request: PeerRequest, resolve: (answer: RawAnswer) => void, reject: (error: PeerRequestError) => void) {
    this.request = request;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  /** Whether the peer may have received the request. */
  get isSent(): boolean {
    return this.#controller !== undefined;
  }

  fail(error: PeerRequestError): void {
    if (!this.#settle()) return;
    this.#reject(error);
    this.#controller?.abort(error);
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller;
    // The request has timed out while it was connecting.
    if (this.#isSettled) controller.abort(new PeerRequestError('timeout', 'too late'));
  }

  onResponseStart(_controller: Dispatcher.DispatchController, status: number, headers: RawAnswer['headers']): void {
    this.#status = status;
    this.#headers = headers;
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#bytes += chunk.length;
    const { bodyBytesMax } = this.request;
    if (this.#bytes > bodyBytesMax) {
      const head = { status: this.#status, headers: this.#headers };
      this.fail(new PeerRequestError('too_large', `the response has more than ${bodyBytesMax} bytes`, { head }));
    } else this.#chunks.push(chunk);
  }

  onResponseEnd(): void {
    this.#end();
    if (!this.#settle()) return;
    const body = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
    this.#resolve({ status: this.#status, headers: this.#headers, body });
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    this.#end();
    if (this.#settle()) {
      this.#reject(new PeerRequestError('failed', error.message, { cause: error, isSent: this.isSent }));
    }
  }

  #settle(): boolean {
    if (this.#isSettled) return false;
    this.#isSettled = true;
    this.onSettled();
    return true;
  }

  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.onEnd();
  }
}

import { Backoff, pause, systemClock } from '../runtime/clock.ts';
import { type ConnectionEvents, NodeConnection, type TlsOptions } from './connection.ts';
import { FrameError } from './wire/frames.ts';

const retryFirstMs = 50;
const retryCapMs = 1_000;
/**
 * The client replaces a connection that was idle this long. A node closes it after ten idle minutes, which could
 * interrupt a call.
 */
const idleMsMax = 540_000;
const returnAfterMs = 1_000;
/** By default, a node's Avro port is this much above its HTTP port. */
const avroPortOffset = 100;

export interface FailoverOptions {
  readonly nodes: readonly { readonly host: string; readonly port: number }[];
  readonly token: string | undefined;
  readonly tls: TlsOptions | undefined;
  /** Limits one attempt at one node, so that a silent node does not use up the time of a call. */
  readonly attemptTimeoutMs: number;
  readonly checkEveryMs: number;
  readonly events: ConnectionEvents;
  /** Runs after each attempt to connect, whether it succeeded or failed. */
  readonly onAttempted: () => void;
}

/** Keeps a connection to one node at a time, and goes on to the next node when that one fails. */
export class Failover {
  readonly #options: FailoverOptions;
  readonly #backoff = new Backoff(retryFirstMs, retryCapMs);
  readonly #closing = new AbortController();
  /** All open connections, including those to previous nodes that still have unanswered calls. */
  readonly #connections = new Set<NodeConnection>();
  /** The last error of each node. */
  readonly #errors = new Map<number, string>();
  readonly #httpPorts = new Set<number>();
  #nextIndex = 0;
  #current: { readonly node: NodeConnection; readonly index: number } | undefined;
  /** Whether the current node has answered a call. */
  #hasAnswered = false;
  /** How many nodes in a row have failed without answering a call. */
  #failures = 0;
  #retryAtMs = 0;
  /** For each node, when the client last switched away from it. */
  readonly #leftAtMs: number[];
  #connecting: Promise<void> | undefined;

  constructor(options: FailoverOptions) {
    this.#options = options;
    this.#leftAtMs = options.nodes.map(() => Number.NEGATIVE_INFINITY);
  }

  get current(): NodeConnection | undefined {
    return this.#current?.node;
  }

  /**
   * Whether the client may switch to another node. It may not if it has already switched away from every other node
   * within the last `returnAfterMs`. Without this limit, the client would reconnect constantly if all nodes refuse some
   * calls.
   */
  get mayLeave(): boolean {
    const nowMs = systemClock.monotonicMs();
    return this.#leftAtMs.some((leftMs, index) => index !== this.#current?.index && nowMs - leftMs > returnAfterMs);
  }

  /** Lists each node with its last error, for an error message. */
  get errors(): string {
    const names = this.#options.nodes.map(({ host, port }, index) => {
      const error = this.#errors.get(index);
      return error === undefined ? `${host}:${port}` : `${host}:${port} ${error}`;
    });
    return names.join(', ');
  }

  /** Whether every address leads to an HTTP port by mistake. This client speaks Avro, so retrying cannot help. */
  get isMisconfigured(): boolean {
    return this.#httpPorts.size === this.#options.nodes.length;
  }

  /**
   * Returns the connection to send calls on. If there is none, or it was idle for too long, starts to connect and
   * returns undefined.
   */
  use(): NodeConnection | undefined {
    const node = this.current;
    if (node !== undefined && node.idleMs <= idleMsMax) return node;
    if (node !== undefined) this.#retire();
    if (!this.#closing.signal.aborted) {
      this.#connecting ??= this.#connect().finally(() => {
        this.#connecting = undefined;
        this.#options.onAttempted();
      });
    }
    return undefined;
  }

  /** Records that the node has answered a call, which resets the backoff. */
  answered(node: NodeConnection): void {
    if (this.#hasAnswered || node !== this.current) return;
    this.#hasAnswered = true;
    this.#failures = 0;
    this.#backoff.reset();
  }

  /**
   * Stops using the current node, so that `use` connects to the next one. The old connection closes when its last call
   * is answered.
   */
  leave(why: string): void {
    this.#noteError(why);
    this.#leftAtMs[this.#current!.index] = systemClock.monotonicMs();
    this.#retire();
  }

  /** Records that the connection to `node` has ended. */
  lost(node: NodeConnection, why: string): void {
    if (node !== this.current) return;
    this.#noteError(why);
    this.#current = undefined;
  }

  /** Resolves when every connection is closed. Call it when no call is in progress. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#connecting;
    for (const node of this.#connections) node.destroy();
    this.#current = undefined;
    await Promise.all([...this.#connections].map(({ closed }) => closed));
  }

  #retire(): void {
    const node = this.current;
    this.#current = undefined;
    node?.retire();
  }

  /** Records the current node's error. If the node never answered a call, it counts as unreachable. */
  #noteError(why: string): void {
    this.#errors.set(this.#current!.index, `(${why})`);
    if (!this.#hasAnswered) this.#countFailure();
  }

  #countFailure(): void {
    this.#failures += 1;
    if (this.#failures < this.#options.nodes.length) return;
    this.#failures = 0;
    this.#retryAtMs = systemClock.monotonicMs() + this.#backoff.nextMs();
  }

  /** Tries one node, after a pause if all of them have failed. */
  async #connect(): Promise<void> {
    const { nodes, token, tls, attemptTimeoutMs, checkEveryMs, events } = this.#options;
    const { signal } = this.#closing;
    const waitMs = this.#retryAtMs - systemClock.monotonicMs();
    if (waitMs > 0) await pause(systemClock, waitMs, signal);
    if (signal.aborted) return;
    const index = this.#nextIndex;
    this.#nextIndex = (index + 1) % nodes.length;
    this.#httpPorts.delete(index);
    const address = { ...nodes[index]!, token, tls, checkEveryMs };
    try {
      const node = await NodeConnection.open(address, attemptTimeoutMs, signal, events);
      this.#connections.add(node);
      void node.closed.then(() => this.#connections.delete(node));
      this.#current = { node, index };
      this.#hasAnswered = false;
      if (!node.isOpen) this.lost(node, 'the connection ended');
    } catch (error) {
      const { message, cause } = error as Error;
      const isHttp = cause instanceof FrameError && cause.reason === 'http';
      if (isHttp) this.#httpPorts.add(index);
      const avroPort = nodes[index]!.port + avroPortOffset;
      this.#errors.set(index, isHttp ? `speaks HTTP; the Avro port is ${avroPort} by default` : `(${message})`);
      this.#countFailure();
    }
  }
}

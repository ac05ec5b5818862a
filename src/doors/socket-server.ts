import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import type { Access } from '../node/access.ts';
import type { Tables } from '../node/tables.ts';
import { type Clock, pause } from '../runtime/clock.ts';
import { limitConnections } from '../runtime/descriptors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Metrics } from '../runtime/metrics.ts';
import { listen } from '../runtime/port.ts';
import type { ServerTls } from './tls.ts';

export interface SocketServerOptions {
  readonly tables: Tables;
  /** Access control. If it is undefined, everybody who can reach the node may read and write. */
  readonly access: Access | undefined;
  /** The server's certificate, or undefined to serve without TLS. */
  readonly tls?: ServerTls | undefined;
  readonly host: string;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  /** Whether reader threads listen on the port instead of this server. They hand connections over with `accept`. */
  readonly hasThreads?: boolean;
  /** The node's HTTP server. */
  readonly http: { readonly port: number };
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

export interface ServedConnection {
  /**
   * Closes the connection if the client has been idle for too long, or has taken too long to finish sending a request.
   * Called about once a second.
   */
  check(nowMs: number): void;
  /** Takes no further requests, answers those in progress, and closes. */
  drain(): void;
  destroy(): void;
}

const checkIntervalMs = 1_000;
const drainWithinMs = 10_000;
const drainCheckMs = 20;

/** The base class of the servers for protocols other than HTTP. Each has its own port. */
export abstract class SocketServer<Connection extends ServedConnection> implements Service {
  readonly name: string;
  protected readonly connections = new Set<Connection>();
  readonly #options: SocketServerOptions;
  readonly #portOption: string;
  readonly #server: Server;
  #isDraining = false;
  #cancelCheck: () => void = () => {};

  constructor(name: string, portOption: string, options: SocketServerOptions) {
    this.name = name;
    this.#portOption = portOption;
    this.#options = options;
    const serverOptions = { allowHalfOpen: true, noDelay: true, keepAlive: true };
    const accept = (socket: Socket): void => this.admit(socket);
    this.#server =
      options.tls === undefined
        ? createServer(serverOptions, accept)
        : options.tls.serve((more) => createTlsServer({ ...serverOptions, ...more }, accept));
    limitConnections(this.#server);
  }

  protected abstract open(socket: Socket): Connection;

  /** Starts the server. Rejects with a `FatalError` if it cannot listen on its port. */
  async run(): Promise<void> {
    const { host, port, hasThreads, logger } = this.#options;
    if (!hasThreads) await listen(this.#server, { host, port, portOption: this.#portOption, name: this.name, logger });
    this.#checkLater();
  }

  /** Serves a connection that a reader thread passes on. */
  accept(socket: Socket): void {
    this.#server.emit(this.#options.tls === undefined ? 'connection' : 'secureConnection', socket);
  }

  /** The port on which the server listens. */
  get port(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : this.#options.port;
  }

  /** Accepts no connections, refuses new requests, answers those in progress, and closes. */
  async drain(): Promise<void> {
    this.#isDraining = true;
    this.#server.close();
    for (const connection of this.connections) connection.drain();
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + drainWithinMs;
    while (this.connections.size > 0 && clock.monotonicMs() < deadlineMs) {
      await pause(clock, drainCheckMs);
      this.#check();
    }
  }

  async stop(): Promise<void> {
    this.#cancelCheck();
    this.#isDraining = true;
    for (const connection of this.connections) connection.destroy();
    this.#server.close();
  }

  protected admit(socket: Socket): void {
    if (this.#isDraining) return void socket.destroy();
    try {
      const connection = this.open(socket);
      this.connections.add(connection);
      socket.once('close', () => this.connections.delete(connection));
    } catch (error) {
      // `open` can fail, because serving the first connection may require reading files. Drop only this connection, and
      // keep the server running.
      this.#options.logger.error({ err: error }, `the ${this.name} cannot serve a connection`);
      socket.destroy();
    }
  }

  #checkLater(): void {
    this.#cancelCheck = this.#options.clock.after(checkIntervalMs, () => {
      this.#check();
      this.#checkLater();
    });
  }

  #check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const connection of this.connections) connection.check(nowMs);
  }
}

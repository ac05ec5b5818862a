import { createServer as createTcpServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import { certificateKey } from '../../runtime/access.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Login } from '../security/broker-access.ts';
import { ClientConnection, type ServerParts, type ServerStats } from './connection.ts';
import type { Listener } from './handler.ts';
import { RequestMemory } from './request-memory.ts';

/**
 * The broker's certificate, its private key, and the certificate authorities that sign client certificates. All are in
 * PEM format.
 */
export interface TlsMaterial {
  readonly cert: string;
  readonly key: string;
  /** If set, clients need a certificate signed by one of these authorities. */
  readonly clientCa?: string | undefined;
}

/** One port for clients, open on one or more interfaces. */
export interface ListenerOptions {
  readonly hosts: readonly string[];
  /** The port, or 0 for any free port. */
  readonly port: number;
  readonly advertisedHost: string;
  /** The port that clients are told to connect to. The default is the port that the broker listens on. */
  readonly advertisedPort?: number | undefined;
  readonly tls?: TlsMaterial | undefined;
  readonly requiresLogin: boolean;
}

export interface BrokerServerOptions extends ServerParts {
  readonly connectionsMax: number;
}

/** The time that a client has for the TLS handshake, and again for the login. */
const handshakeTimeoutMs = 10_000;
/**
 * The broker closes a connection that is idle for this long, like Kafka's `connections.max.idle.ms`. Clients reconnect
 * when they need to.
 */
const idleTimeoutMs = 10 * 60_000;
const complaintEveryMs = 60_000;

/** Accepts clients and creates a `ClientConnection` for each. */
export class BrokerServer {
  readonly stats: ServerStats = { requests: 0, refused: 0 };
  readonly #options: BrokerServerOptions;
  readonly #servers: Server[] = [];
  readonly #memory: RequestMemory;
  /** The sockets of all clients, including those that are still in their TLS handshake. */
  readonly #sockets = new Set<Socket>();
  #complainedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: BrokerServerOptions) {
    this.#options = options;
    this.#memory = new RequestMemory(options.clock);
  }

  get connections(): number {
    return this.#sockets.size;
  }

  /**
   * Listens on the port at each host, and returns the advertised address. Rejects with a `FatalError` if the port or
   * all hosts are unavailable.
   */
  async listen(options: ListenerOptions): Promise<Listener> {
    const servers: Server[] = [];
    let { port } = options;
    const listener = {
      advertisedHost: options.advertisedHost,
      advertisedPort: 0,
      requiresLogin: options.requiresLogin,
    };
    for (const host of options.hosts) {
      const server = this.#serverFor(listener, options.tls);
      try {
        await listening(server, host, port);
      } catch (error) {
        // A machine without IPv6 cannot listen on an IPv6 address. One working address of several is enough.
        const { code } = error as NodeJS.ErrnoException;
        if ((code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT') && options.hosts.length > 1) continue;
        for (const each of servers) each.close();
        throw new PortUnavailableError(host, port, error as NodeJS.ErrnoException);
      }
      servers.push(server);
      // All addresses of a listener share one port.
      port = (server.address() as { port: number }).port;
    }
    if (servers.length === 0) throw new FatalError(`none of these addresses exists here: ${options.hosts.join(', ')}`);
    listener.advertisedPort = options.advertisedPort ?? port;
    for (const server of servers) {
      // An 'error' event without a listener would end the process.
      server.on('error', (error) => this.#complain(`Cannot accept a client: ${error.message}`));
    }
    this.#servers.push(...servers);
    return listener;
  }

  /** Stops listening and disconnects all clients. Their unanswered requests fail, and the clients retry them. */
  async close(): Promise<void> {
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())));
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(closed);
  }

  #serverFor(listener: Listener, tls: TlsMaterial | undefined): Server {
    if (tls === undefined) {
      return createTcpServer({ noDelay: true, keepAlive: true }, (socket) => {
        if (this.#admit(socket)) this.#connect(socket, listener);
      });
    }
    const { cert, key, clientCa } = tls;
    const server = createTlsServer(
      {
        cert,
        key,
        ...(clientCa === undefined ? {} : { ca: clientCa, requestCert: true }),
        handshakeTimeout: handshakeTimeoutMs,
        minVersion: 'TLSv1.2',
      },
      (socket: TLSSocket) => {
        socket.setNoDelay(true);
        const logsInByCertificate = clientCa !== undefined && !listener.requiresLogin && this.#options.access.isOn;
        this.#connect(socket, listener, logsInByCertificate ? certificateLogin(socket) : undefined);
      },
    );
    // A client counts toward the connection limit even before its TLS handshake.
    server.on('connection', (socket: Socket) => this.#admit(socket));
    server.on('tlsClientError', (error, socket) => {
      this.stats.refused += 1;
      this.#options.logger.debug(`TLS handshake failed: ${error.message}`);
      // Node.js keeps the connection open when the handshake times out.
      socket.destroy();
    });
    return server;
  }

  /** Counts a new connection. Returns false, and closes the connection, if the limit is reached. */
  #admit(socket: Socket): boolean {
    const { connectionsMax } = this.#options;
    if (this.#sockets.size >= connectionsMax) {
      this.stats.refused += 1;
      this.#complain(`Rejecting clients: the limit of ${connectionsMax} connections is reached`);
      socket.destroy();
      return false;
    }
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    return true;
  }

  #connect(socket: Socket, listener: Listener, login?: Login): void {
    const timeouts = { loginMs: handshakeTimeoutMs, idleMs: idleTimeoutMs };
    const { stats } = this;
    new ClientConnection({ ...this.#options, socket, listener, login, stats, memory: this.#memory, timeouts });
  }

  #complain(line: string): void {
    const nowMs = performance.now();
    if (nowMs - this.#complainedAtMs < complaintEveryMs) return;
    this.#complainedAtMs = nowMs;
    this.#options.logger.warn(line);
  }
}

/**
 * The broker cannot listen on an address, because it is in use or not allowed. It is up to the caller to check whether
 * another broker listens there.
 */
export class PortUnavailableError extends FatalError {
  readonly isInUse: boolean;

  constructor(host: string, port: number, cause: NodeJS.ErrnoException) {
    super(`the broker cannot listen on ${host}:${port} (${cause.message}): use another port`, { cause });
    this.isInUse = cause.code === 'EADDRINUSE';
  }
}

/** Returns a login under the common name of the client's certificate, which TLS has already verified. */
function certificateLogin(socket: TLSSocket): Login {
  const name = String(socket.getPeerCertificate().subject?.CN ?? '');
  return { name, key: certificateKey(name) };
}

function listening(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen({ host, port, ipv6Only: host === '::1' }, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

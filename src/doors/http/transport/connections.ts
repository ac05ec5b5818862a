import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { Server as NetServer, type Socket } from 'node:net';
import { type Clock, pause } from '../../../runtime/clock.ts';
import { limitConnections } from '../../../runtime/descriptors.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import type { Logger } from '../../../runtime/logger.ts';
import { listen } from '../../../runtime/port.ts';
import { closeLingering } from '../../socket-linger.ts';
import { Tunnel } from '../../threads/tunnel.ts';
import type { ServerTls } from '../../tls.ts';
import { announcesTooMuch, type BodyLimit, BodyTooLargeError } from '../body.ts';
import type { RequestMetrics } from '../request-metrics.ts';
import { refuseIfLate } from './arrival-time.ts';
import { ConnectionInput, type InputOptions, type PlainHandler } from './connection-input.ts';
import { headerBytesMax, headersMax, refuseMalformed } from './malformed.ts';
import { RequestTurns } from './request-turns.ts';
import { StalledConnections } from './stalled-connections.ts';

export interface ListenOptions {
  /** The server's certificate, or undefined to serve without TLS. */
  readonly tls?: ServerTls | undefined;
  readonly host: string;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  /** Whether reader threads listen on the port instead of this server. They hand connections over with `accept`. */
  readonly hasThreads?: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The receiver of a server's requests. */
export interface RequestHandler extends PlainHandler {
  /** Responds to a request of node:http. If `refusal` is given, the response is that error. */
  respond(request: IncomingMessage, response: ServerResponse, refusal?: BitacoraError): void;
  /** Returns the limit for a request that asks with `Expect` whether it may send its body. */
  bodyLimitOf(request: IncomingMessage, response: ServerResponse): BodyLimit;
}

export interface ConnectionsOptions extends ListenOptions, InputOptions {
  readonly handler: RequestHandler;
  readonly requestMetrics: RequestMetrics;
}

export const headersTimeoutMs = 10_000;
export const requestTimeoutMs = 60_000;
const drainWithinMs = 10_000;
const drainCheckMs = 20;

/** Owns node:http's server and its sockets, and passes each connection's requests to the handler one at a time. */
export class Connections {
  readonly #options: ConnectionsOptions;
  readonly #server: Server;
  readonly #inputs = new WeakMap<Socket, ConnectionInput>();
  readonly #sockets = new Set<Socket>();
  readonly #stalled: StalledConnections;
  readonly #turns: RequestTurns;
  /** Whether each connection closes after its current requests. */
  #draining = false;

  constructor(options: ConnectionsOptions) {
    this.#options = options;
    const { tls, clock } = options;
    this.#stalled = new StalledConnections(this.#sockets, clock);
    this.#turns = new RequestTurns(clock);
    const serverOptions = {
      maxHeaderSize: headerBytesMax,
      headersTimeout: headersTimeoutMs,
      requestTimeout: requestTimeoutMs,
      keepAliveTimeout: options.idleTimeoutMs,
      connectionsCheckingInterval: 1_000,
      noDelay: true,
      // Turn off node:http's check for a missing Host header. `checkTarget` makes that check, so that the error
      // response is a problem document.
      requireHostHeader: false,
    };
    this.#server =
      tls === undefined
        ? createServer(serverOptions)
        : tls.serve((more) => createTlsServer({ ...serverOptions, ...more }));
    // A client may finish sending and still wait for its responses. Without this option, which has no public name,
    // node:http drops them.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
    // node:http silently drops headers beyond this count, even If-Match or Content-Length. Allow one extra, so that
    // `checkFraming` can detect too many and refuse the request.
    this.#server.maxHeadersCount = headersMax + 1;
    limitConnections(this.#server);
    this.#listenToServer();
  }

  async run(port: number, portOption: string): Promise<void> {
    const { host, hasThreads, logger } = this.#options;
    // With reader threads, this server does not listen. Emit the event anyway, because node:http only then starts its
    // timeouts for idle and slow connections.
    if (hasThreads) this.#server.emit('listening');
    else await listen(this.#server, { host, port, portOption, name: 'HTTP server', logger });
    this.#stalled.run();
  }

  /** The port on which the server listens. */
  get port(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : this.#options.port;
  }

  /** Serves a connection that a reader thread passes on. */
  accept(socket: Socket): void {
    this.#server.emit(this.#connectionEvent, socket);
  }

  /** Closes each connection after its next response, which announces that with `Connection: close`. */
  endKeepAlive(): void {
    this.#draining = true;
    for (const socket of this.#sockets) this.#inputs.get(socket)!.closeShortWay();
  }

  /** Takes no new connections, responds to the current requests, and closes each connection after that. */
  async drain(): Promise<void> {
    this.endKeepAlive();
    // Use `close` of node:net. That of node:http would end idle connections at once, even if their client has not read
    // its response yet.
    NetServer.prototype.close.call(this.#server);
    // Close connections that have sent nothing. `closeIdleConnections` would miss them, because node:http does not
    // count them as idle.
    for (const socket of this.#sockets) if (socket.bytesRead === 0) socket.destroy();
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + drainWithinMs;
    while (this.#sockets.size > 0 && clock.monotonicMs() < deadlineMs) {
      if (!this.#isSending()) this.#closeIdle();
      await pause(clock, drainCheckMs);
    }
  }

  #closeIdle(): void {
    this.#server.closeIdleConnections();
    for (const socket of this.#sockets) {
      const { isUnseen, isIdle } = this.#inputs.get(socket)!;
      if (isUnseen && isIdle) socket.destroy();
    }
  }

  /** Returns whether any socket still has response bytes that wait to be sent, or lingers after its last ones. */
  #isSending(): boolean {
    for (const socket of this.#sockets) if (socket.writableLength > 0 || socket.writableEnded) return true;
    return false;
  }

  stop(): void {
    this.#stalled.stop();
    this.#server.closeAllConnections();
    this.#server.close();
  }

  get #connectionEvent(): string {
    return this.#options.tls === undefined ? 'connection' : 'secureConnection';
  }

  #listenToServer(): void {
    this.#server.on(this.#connectionEvent, (socket: Socket) => {
      // With TLS, `httpAllowHalfOpen` works only together with this flag. Set it after the handshake, so that a client
      // that leaves earlier is disconnected.
      socket.allowHalfOpen = true;
      // node:http and the short way call this method after the last response.
      socket.destroySoon = () => closeLingering(socket);
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
      const input = new ConnectionInput(socket, this.#options);
      this.#inputs.set(socket, input);
      if (this.#draining) input.closeShortWay();
    });
    this.#server.on('request', (request, response) => {
      this.#trackRequest(request, response);
      this.#turns.start(response, () => this.#respond(request, response));
    });
    this.#server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
      this.#trackRequest(request, response);
      const limit = this.#options.handler.bodyLimitOf(request, response);
      const refusal = announcesTooMuch(request, limit) ? new BodyTooLargeError(limit) : undefined;
      this.#turns.start(response, () => {
        if (refusal === undefined) response.writeContinue();
        this.#respond(request, response, refusal);
      });
    });
    this.#server.on('checkExpectation', (request: IncomingMessage, response: ServerResponse) => {
      this.#trackRequest(request, response);
      const detail = 'The header Expect may only be 100-continue.';
      const refusal = new BitacoraError('expectation_unknown', detail);
      this.#turns.start(response, () => this.#respond(request, response, refusal));
    });
    this.#server.on('clientError', (error: NodeJS.ErrnoException, socket: Socket) => {
      const refuse = (): void => refuseMalformed(error, socket);
      if (error.code !== 'ERR_HTTP_REQUEST_TIMEOUT') return refuse();
      const input = this.#inputs.get(socket);
      if (input?.isUnseen || input?.keepIfUnused(headersTimeoutMs)) return;
      refuseIfLate(socket, this.#options.clock, refuse);
    });
  }

  #respond(request: IncomingMessage, response: ServerResponse, refusal?: BitacoraError): void {
    // While draining, close the connection only after its last waiting request, so that all requests that have arrived
    // get responses.
    if (this.#draining && !this.#turns.isFollowed(response)) response.setHeader('Connection', 'close');
    this.#options.handler.respond(request, response, refusal);
  }

  #trackRequest(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    const input = this.#inputs.get(socket)!;
    input.saw(request);
    this.#options.requestMetrics.parsed += 1;
    if (Tunnel.of(socket) !== undefined) response.once('finish', () => input.returnToReaderThread());
  }
}

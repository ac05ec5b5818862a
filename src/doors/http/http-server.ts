import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { Server as NetServer, type Socket } from 'node:net';
import type { Cluster } from '../../cluster/cluster.ts';
import type { Access } from '../../node/access.ts';
import type { ClientTables, Tables } from '../../node/tables.ts';
import { type Clock, pause } from '../../runtime/clock.ts';
import { limitConnections } from '../../runtime/descriptors.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { listen } from '../../runtime/port.ts';
import { describeRequest, isTracing, type RequestSpan, startRequest } from '../../runtime/tracing.ts';
import type { SqlService } from '../../sql/service.ts';
import { LiveResults, type TableApi } from '../../table/api/table-api.ts';
import { namedTopic, type TableNames } from '../other-topic.ts';
import { Tunnel } from '../threads/tunnel.ts';
import type { ServerTls } from '../tls.ts';
import {
  announcesTooMuch,
  type BodyLimit,
  BodyTooLargeError,
  mayHaveBody,
  noBody,
  readBody,
  valueLimit,
} from './body.ts';
import { credentialsOf } from './credentials.ts';
import { batchBodyLimit } from './handlers/batch-body.ts';
import { asksForLiveSocket, LiveSocket } from './handlers/live-socket.ts';
import { mcpBodyLimit } from './handlers/mcp.ts';
import { groupsLimit } from './handlers/own.ts';
import { type QueryResponse, type QueryValues, queryBodyLimit, queryPath, responseAtOnce } from './handlers/query.ts';
import { moreOf } from './handlers/read.ts';
import { sqlBodyLimit } from './handlers/sql.ts';
import { Watchers } from './handlers/watchers.ts';
import { openApi } from './openapi.ts';
import type { ApiContext, Call, NodeIdentity, Operation, OwnFacts } from './operation.ts';
import { basicChallenge, problemOf } from './problem.ts';
import { bearerChallenge } from './protected-resource.ts';
import { type Durations, RequestMetrics } from './request-metrics.ts';
import { type Route, routes } from './routes.ts';
import { viewField } from './session-position.ts';
import { mayFailByTopic, tableProblem } from './table-problem.ts';
import {
  checkFraming,
  checkTarget,
  closeAfter,
  headerBytesMax,
  headersMax,
  refuseMalformed,
} from './transport/malformed.ts';
import { type PlainQuery, type PlainRead, PlainReads, type Recalled } from './transport/plain-reads.ts';
import { RequestBorder } from './transport/request-border.ts';
import { RequestTurns } from './transport/request-turns.ts';
import { type FieldText, keepAliveTimeoutMs, ResponseWriter } from './transport/response-writer.ts';
import { StalledConnections } from './transport/stalled-connections.ts';
import { WebGuard } from './web-guard.ts';

/** The additions of `bitacora explore` to a node's HTTP server. */
export interface ExploreMode {
  readonly routes: Readonly<Record<string, Route>>;
  /** The largest value. A node takes this limit from its first table, but `explore` starts without tables. */
  readonly valueBytesMax: number;
  /** Is called for each request that uses a table, with the table's name. */
  onUse(table: string): void;
}

export interface HttpServerOptions {
  readonly tables: Tables;
  readonly explore?: ExploreMode;
  /** The service that runs SQL. If it is absent, SQL requests are refused. */
  readonly sql?: SqlService;
  readonly cluster: Pick<Cluster, 'members' | 'objection' | 'ownUrl'> & { readonly isThrottled?: boolean };
  /** The server's certificate, or undefined to serve without TLS. */
  readonly tls?: ServerTls | undefined;
  readonly host: string;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  /** Whether reader threads listen on the port instead of this server. They hand connections over with `accept`. */
  readonly hasThreads?: boolean;
  readonly identity: NodeIdentity;
  /** Access control. If it is undefined, everybody who can reach the node may read and write. */
  readonly access: Access | undefined;
  /**
   * Whether the `Host` header of a request may have any name. Otherwise only localhost, IP addresses and the node's own
   * name are accepted.
   */
  readonly anyHost: boolean;
  /** Web pages of these origins may use the API, besides the node's own. */
  readonly allowedOrigins: readonly string[];
  readonly facts: OwnFacts;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

const headersTimeoutMs = 10_000;
const requestTimeoutMs = 60_000;
const drainWithinMs = 10_000;
const drainCheckMs = 20;

/** Serves the operations of the route table on node:http. */
export class HttpServer implements Service {
  readonly name = 'http server';
  readonly #options: HttpServerOptions;
  readonly #api: ApiContext;
  readonly #routes: ReadonlyMap<string, Route>;
  readonly #server: Server;
  readonly #guard: WebGuard;
  #nextOriginLineMs = Number.NEGATIVE_INFINITY;
  readonly #bodyLimits: Readonly<Record<NonNullable<Operation['body']>, BodyLimit>>;
  readonly #requests: RequestMetrics;
  /**
   * The table that served each request, for error responses. After a swap, a new look-up by name could find another
   * table.
   */
  readonly #tableOf = new WeakMap<IncomingMessage, TableNames>();
  readonly #plainReads: PlainReads;
  readonly #borders = new WeakMap<Socket, RequestBorder>();
  readonly #sockets = new Set<Socket>();
  readonly #stalled: StalledConnections;
  readonly #turns: RequestTurns;
  /** Whether the node will stop soon. The health pages then report that it is shutting down. */
  #retiring = false;
  /** Whether each connection closes after its current requests. */
  #draining = false;

  constructor(options: HttpServerOptions) {
    this.#options = options;
    const { tables, cluster, identity, anyHost, allowedOrigins, facts, clock, logger, metrics } = options;
    const { valueBytesMax } = options.explore ?? tables.first;
    this.#routes = new Map(Object.entries({ ...routes, ...options.explore?.routes }));
    this.#api = {
      tables,
      mode: options.explore && 'explore',
      cluster,
      identity,
      facts,
      clock,
      logger,
      metrics,
      responses: new ResponseWriter({ clock, keepAliveTimeoutMs }),
      watchers: new Watchers(metrics),
      liveResults: new LiveResults({ clock, logger, metrics }),
      sql: options.sql,
      openApi: onDemand(() => openApi(facts.version, valueBytesMax)),
      issuers: () => options.access?.logins.issuers ?? [],
      isShuttingDown: () => this.#retiring,
    };
    this.#guard = new WebGuard({ nodeId: identity.id, anyHost, allowedOrigins });
    const groups = groupsLimit(valueBytesMax);
    this.#bodyLimits = {
      value: valueLimit(valueBytesMax),
      patch: valueLimit(valueBytesMax),
      batch: batchBodyLimit,
      groups,
      question: groups,
      query: queryBodyLimit,
      queries: queryBodyLimit,
      sql: sqlBodyLimit,
      mcp: mcpBodyLimit,
    };
    this.#requests = new RequestMetrics(metrics);
    this.#plainReads = new PlainReads({
      guard: this.#guard,
      responses: this.#api.responses,
      recall: (read) => this.#recall(read),
      query: (query) => this.#answerPlain(query),
      count: (credentials) => options.access?.count(credentials),
    });
    this.#stalled = new StalledConnections(this.#sockets, clock);
    this.#turns = new RequestTurns(clock);
    const { tls } = options;
    const serverOptions = {
      maxHeaderSize: headerBytesMax,
      headersTimeout: headersTimeoutMs,
      requestTimeout: requestTimeoutMs,
      keepAliveTimeout: keepAliveTimeoutMs,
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

  /** Starts the server. Rejects with a `FatalError` if it cannot listen on its port. */
  async run({ port, portOption } = { port: this.#options.port, portOption: 'API_PORT' }): Promise<void> {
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

  /** Adds the responses of a reader thread to the server's metrics. */
  include(durations: Durations): void {
    this.#requests.include(durations);
  }

  /** Makes the health pages report that the node is shutting down. The server still accepts requests. */
  retire(): void {
    this.#retiring = true;
  }

  /** Takes no new connections, responds to the current requests, and closes each connection after that. */
  async drain(): Promise<void> {
    this.#retiring = true;
    this.#draining = true;
    this.#api.watchers.end();
    // Use `close` of node:net. That of node:http would end idle connections at once, even if their client has not read
    // its response yet.
    NetServer.prototype.close.call(this.#server);
    // Close connections that have sent nothing. `closeIdleConnections` would miss them, because node:http does not
    // count them as idle.
    for (const socket of this.#sockets) if (socket.bytesRead === 0) socket.destroy();
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + drainWithinMs;
    while (this.#sockets.size > 0 && clock.monotonicMs() < deadlineMs) {
      if (!this.#isSending()) this.#server.closeIdleConnections();
      await pause(clock, drainCheckMs);
    }
  }

  /** Returns whether any socket still has response bytes that wait to be sent. */
  #isSending(): boolean {
    for (const socket of this.#sockets) if (socket.writableLength > 0) return true;
    return false;
  }

  async stop(): Promise<void> {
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
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
      this.#respondEarly(socket);
    });
    this.#server.on('request', (request, response) => {
      this.#trackRequest(request, response);
      this.#turns.start(response, () => this.#handle(request, response));
    });
    this.#server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
      this.#trackRequest(request, response);
      const { path } = targetOf(request);
      const limit = this.#bodyLimits[operationOf(this.#routes.get(path), request.method)?.body ?? 'value'];
      const refusal = announcesTooMuch(request, limit) ? new BodyTooLargeError(limit) : undefined;
      this.#turns.start(response, () => {
        if (refusal === undefined) response.writeContinue();
        this.#handle(request, response, refusal);
      });
    });
    this.#server.on('checkExpectation', (request: IncomingMessage, response: ServerResponse) => {
      this.#trackRequest(request, response);
      const detail = 'The header Expect may only be 100-continue.';
      const refusal = new BitacoraError('expectation_unknown', detail);
      this.#turns.start(response, () => this.#handle(request, response, refusal));
    });
    this.#server.on('clientError', refuseMalformed);
  }

  /**
   * Intercepts the socket's data, so that `PlainReads` can answer simple requests before node:http parses them. On a
   * connection from a reader thread, nothing is answered here, because that thread has already tried.
   */
  #respondEarly(socket: Socket): void {
    const { clock } = this.#options;
    const border = new RequestBorder(socket);
    this.#borders.set(socket, border);
    const isTunnel = Tunnel.of(socket) !== undefined;
    const respond = isTunnel ? () => undefined : this.#plainReads.responder(socket);
    const [parse] = socket.listeners('data') as ((bytes: Buffer) => void)[];
    if (parse === undefined) return;
    socket.off('data', parse);
    socket.on('data', (bytes: Buffer) => {
      const startedMs = clock.monotonicMs();
      const answered = border.isReached ? respond(bytes) : undefined;
      if (answered !== undefined) {
        this.#requests.count(answered.route, answered, answered, clock.monotonicMs() - startedMs);
        return;
      }
      // Restore the idle timeout, which `#returnToReaderThread` switched off. Otherwise a client that sends only a line
      // break would stay connected forever.
      if (isTunnel && border.isReached) socket.setTimeout(keepAliveTimeoutMs);
      border.pass(bytes, (piece) => parse.call(socket, piece));
      this.#returnToReaderThread(socket);
    });
  }

  #trackRequest(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    this.#borders.get(socket)?.saw(request);
    if (Tunnel.of(socket) !== undefined) response.once('finish', () => this.#returnToReaderThread(socket));
  }

  /**
   * Hands an idle connection back to its reader thread. That thread may then answer plain reads again, and enforces the
   * idle timeout.
   */
  #returnToReaderThread(socket: Socket): void {
    const tunnel = Tunnel.of(socket);
    if (tunnel === undefined || !this.#borders.get(socket)?.isReached) return;
    socket.setTimeout(0);
    tunnel.settled();
  }

  #recall({ table: name, key, include, credentials }: PlainRead): Recalled | undefined {
    const table = this.#plainTable(name, credentials);
    if (table === undefined || table.facts.staleMs !== undefined) return undefined;
    const found = table.reads.recall(key, include);
    if (found === undefined || found.tables?.staleMs !== undefined) return undefined;
    return {
      key: found.key,
      reading: found.reading,
      format: table.format,
      topic: namedTopic(table),
      more: moreOf(found),
      fields: viewField(table),
    };
  }

  #answerPlain({ url, body, credentials }: PlainQuery): QueryResponse | undefined {
    const { query } = routes[queryPath]![body === undefined ? 'GET' : 'POST']!;
    const values = query.read(url, queryPath.length) as unknown as QueryValues & { readonly table: string | undefined };
    const table = this.#plainTable(values.table, credentials);
    return table && responseAtOnce(table, values, body);
  }

  /**
   * Returns the table for a simple read or query that is answered straight on the socket. Returns undefined if
   * node:http must handle the request.
   */
  #plainTable(name: string | undefined, credentials: PlainRead['credentials']): TableApi | undefined {
    const { tables, access, explore } = this.#options;
    return this.#draining || isTracing() || explore !== undefined
      ? undefined
      : (access?.enterQuietly(credentials) ?? tables).named(name, 'login');
  }

  /** Responds to a request and counts it. If `refusal` is given, the response is that error. */
  #handle(request: IncomingMessage, response: ServerResponse, refusal?: BitacoraError): void {
    // While draining, close the connection only after its last waiting request, so that all requests that have arrived
    // get responses.
    if (this.#draining && !this.#turns.isFollowed(response)) response.setHeader('Connection', 'close');
    const target = targetOf(request);
    const route = this.#routes.get(target.path);
    const label = route === undefined ? 'other' : target.path;
    const { clock } = this.#options;
    const startedMs = clock.monotonicMs();
    const count = () => this.#requests.count(label, request, response, clock.monotonicMs() - startedMs);
    let pending: void | Promise<void>;
    try {
      checkFraming(request, response);
      if (refusal !== undefined) throw refusal;
      pending = this.#serve(target, route, request, response);
    } catch (error) {
      pending = this.#sendError(error, request, response);
    }
    if (pending === undefined) {
      count();
    } else {
      void pending.catch((error: unknown) => this.#sendError(error, request, response)).then(count);
    }
  }

  #serve(
    target: Target,
    route: Route | undefined,
    request: IncomingMessage,
    response: ServerResponse,
  ): void | Promise<void> {
    const span = isTracing() && route !== undefined ? spanOf(target.path, request, response) : undefined;
    const respond = () => this.#respond(target, route, request, response);
    return span === undefined ? respond() : span.run(respond);
  }

  #respond(
    { url, path }: Target,
    route: Route | undefined,
    request: IncomingMessage,
    response: ServerResponse,
  ): void | Promise<void> {
    checkTarget(url, request);
    if (this.#guard.admit(request, response) === 'preflight') {
      return this.#api.responses.send(request, response, 204, '', undefined);
    }
    if (asksForLiveSocket(path, request)) {
      const respond = () => this.#respond({ url, path }, route, request, response);
      return LiveSocket.accept(request, response, this.#api).then(respond);
    }
    const { access, tables } = this.#options;
    if (access === undefined) return this.#dispatch({ url, path }, route, tables, request, response);
    const need = this.#isPrivate(path) ? 'login' : (operationOf(route, request.method)?.needs ?? 'login');
    const entrance = { credentials: credentialsOf(request), need, address: request.socket.remoteAddress };
    // The login is checked before the path and the parameters, so that a client without a token learns nothing from
    // their errors.
    const enter = () => this.#dispatch({ url, path }, route, access.enter(entrance), request, response);
    const verifying = need === 'nothing' ? undefined : access.verify(entrance.credentials);
    return verifying === undefined ? enter() : verifying.then(() => (request.socket.destroyed ? undefined : enter()));
  }

  #dispatch(
    { url, path }: Target,
    route: Route | undefined,
    tables: ClientTables,
    request: IncomingMessage,
    response: ServerResponse,
  ): void | Promise<void> {
    const operation = operationOf(route, request.method);
    if (route === undefined) {
      throw new BitacoraError('path_not_found', `Nothing is served at ${JSON.stringify(path.slice(0, 200))}.`);
    }
    if (operation === undefined) {
      const allowed = Object.keys(route).flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : method));
      const detail = `${request.method} is not allowed at ${path}; use ${allowed.join(' or ')}.`;
      const error = new BitacoraError('method_not_allowed', detail);
      return this.#sendError(error, request, response, `Allow: ${allowed.join(', ')}\r\n`);
    }
    const values = operation.query.read(url, path.length);
    const api = this.#api;
    const { explore } = this.#options;
    // Skip the table look-up and its access check if the operation finds its own tables. In the command
    // `bitacora explore`, also skip them if the operation has no parameter `table`: the only user there has all rights.
    if (operation.findsTables || (explore !== undefined && !('table' in values))) {
      return this.#call(operation, { api, table: undefined!, tables, values, body: undefined, request, response });
    }
    const needs = operation.isForAllTables ? 'login' : operation.needs;
    const table = tables.named(values.table as string | undefined, needs, operation.isForPeers);
    explore?.onUse(table.name);
    if (mayFailByTopic(request, table)) this.#tableOf.set(request, table);
    if (isTracing()) describeRequest({ 'db.collection.name': table.name });
    return this.#call(operation, { api, table, tables, values, body: undefined, request, response });
  }

  /** Reads the request's body, if there is one, and runs the operation's handler. */
  #call(operation: Operation, call: Call): void | Promise<void> {
    const { api, table, tables, values, request, response } = call;
    const isPage = typeof operation.returns !== 'string';
    if (operation.body === undefined && (isPage || !mayHaveBody(request))) return operation.handle(call);
    const limit = operation.body === undefined ? noBody(request.method) : this.#bodyLimits[operation.body];
    return readBody(request, limit).then((body = LiveSocket.of(request)?.body) =>
      operation.handle({ api, table, tables, values, body, request, response }),
    );
  }

  /**
   * Returns whether a page that is normally public needs a login. In `explore`, the health pages need one, because they
   * reveal topic names, and no orchestrator or peer reads them.
   */
  #isPrivate(path: string): boolean {
    return this.#options.explore !== undefined && path.startsWith('/health/');
  }

  /**
   * Logs a request that was refused for its origin, because the browser hides the reason from the web page. Any web
   * page can cause such a request, so at most one is logged per minute.
   */
  #logOrigin({ socket }: IncomingMessage, { detail }: BitacoraError): void {
    const { clock, logger } = this.#options;
    if (clock.monotonicMs() < this.#nextOriginLineMs) return;
    this.#nextOriginLineMs = clock.monotonicMs() + 60_000;
    const message = 'refused a request of a web page; further ones are not logged for a minute';
    logger.warn({ audit: true, client: socket.remoteAddress, reason: detail }, message);
  }

  #sendError(error: unknown, request: IncomingMessage, response: ServerResponse, moreFields: FieldText = ''): void {
    const known = error instanceof BitacoraError ? error : undefined;
    if (known === undefined) {
      const { path } = targetOf(request);
      this.#options.logger.error({ err: error, method: request.method, path }, 'a request failed');
    }
    if (known?.code === 'origin_not_allowed') this.#logOrigin(request, known);
    if (response.headersSent) {
      response.destroy();
      return;
    }
    if (error instanceof BodyTooLargeError) closeAfter(response);
    const { status, fields, body } =
      known === undefined
        ? problemOf('internal', 'See the log of the node.')
        : tableProblem(known, request, this.#tableOf.get(request));
    const socket = LiveSocket.of(request);
    if (socket !== undefined) {
      socket.refuse({ status, fields: fields + moreFields, body });
      return;
    }
    // A script, such as the console, asks the user for a token itself, so the browser should not show its password
    // dialog.
    const isScript = /^(cors|same-origin)$/.test(String(request.headers['sec-fetch-mode']));
    const login = status === 401 && !isScript ? basicChallenge : '';
    const own = status === 401 ? fields.replace('Bearer', () => bearerChallenge(this.#api, request)) : fields;
    this.#api.responses.send(request, response, status, login + own + moreFields, body);
  }
}

/**
 * Starts the tracing span of a request under `/rpc`, and returns undefined for other routes. The span contains no keys
 * or values, and ends with the response.
 */
function spanOf(route: string, request: IncomingMessage, response: ServerResponse): RequestSpan | undefined {
  if (!route.startsWith('/rpc')) return undefined;
  const { method = '', headers } = request;
  const span = startRequest(`${method} ${route}`, { 'http.request.method': method, 'http.route': route }, headers);
  const end = (): void => {
    response.off('finish', end).off('close', end);
    const { statusCode } = response;
    span?.end({ 'http.response.status_code': statusCode }, statusCode >= 500);
  };
  response.on('finish', end).on('close', end);
  return span;
}

interface Target {
  /** The path and the query, with one character for each byte. */
  readonly url: string;
  /** The URL without its query. */
  readonly path: string;
}

/**
 * Returns the request's URL and path. If the target has the absolute form `http://host/path`, the host is moved from
 * the URL into the `Host` header (RFC 9112, 3.2.2).
 */
function targetOf(request: IncomingMessage): Target {
  let { url = '' } = request;
  if (!url.startsWith('/')) {
    const [, host, rest = ''] = /^[a-z]+:\/\/(?:[^/?#@]*@)?([^/?#]*)(.*)$/is.exec(url) ?? [];
    if (host !== undefined) {
      url = rest.startsWith('/') ? rest : `/${rest}`;
      request.url = url;
      request.headers.host = host;
    }
  }
  const queryAt = url.indexOf('?');
  return { url, path: queryAt < 0 ? url : url.slice(0, queryAt) };
}

function operationOf(route: Route | undefined, method: string | undefined): Operation | undefined {
  return route?.[(method === 'HEAD' ? 'GET' : method) as keyof Route];
}

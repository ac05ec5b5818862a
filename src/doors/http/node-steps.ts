import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Access } from '../../node/access.ts';
import { audited } from '../../node/audit.ts';
import type { ClientTables } from '../../node/tables.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { describeRequest, isTracing, type RequestSpan, startRequest } from '../../runtime/tracing.ts';
import { stalledMs } from '../../runtime/working-memory.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { type BodyLimit, mayHaveBody, noBody, readBody } from './body.ts';
import { credentialsOf } from './credentials.ts';
import { ErrorResponses } from './error-responses.ts';
import { Exchange } from './exchange.ts';
import {
  type ApiContext,
  type BodyKind,
  type Call,
  type Handled,
  isAudited,
  later,
  type Operation,
  type Route,
} from './operation.ts';
import { originOf } from './protected-resource.ts';
import { type RequestHead, topicIdsOf } from './request-head.ts';
import type { RequestMetrics } from './request-metrics.ts';
import { type Entering, RequestSteps } from './request-steps.ts';
import { excuseWait } from './transport/arrival-time.ts';
import { countedBytesMin } from './transport/connection-memory.ts';
import type { RequestHandler } from './transport/connections.ts';
import { LiveSocket } from './transport/live-socket.ts';
import { checkFraming, checkTarget, refuseBodyOnlyAfter } from './transport/malformed.ts';
import { PlainResponse, type Reply } from './transport/plain-response.ts';
import type { PlainRequest } from './transport/recognizer.ts';
import { nameTopics } from './transport/response-writer.ts';
import type { WebGuard } from './web-guard.ts';

/** The kinds of bodies that may hold writes. */
const writtenBodies: readonly BodyKind[] = ['value', 'patch', 'row', 'batch', 'groups', 'undo'];
/** A body that the node parses takes about this many times its size: as bytes, as text, and as values. */
const parsedBodyFactor = 3;
/** Only clients' requests for data wait for working memory. Nodes that made each other wait could deadlock. */
const slowedPaths = /^\/(mcp|rpc(?!\/cluster))/;

export interface NodeStepsOptions {
  readonly api: ApiContext;
  readonly routes: ReadonlyMap<string, Route>;
  readonly bodyLimits: Readonly<Record<BodyKind, BodyLimit>>;
  readonly guard: WebGuard;
  readonly access: Access | undefined;
  readonly requestMetrics: RequestMetrics;
}

/** Takes each request of the main thread from its parsed head to its response. */
export class NodeSteps extends RequestSteps<Operation, ClientTables, TableApi> implements RequestHandler {
  readonly #options: NodeStepsOptions;
  readonly #errors: ErrorResponses;

  constructor(options: NodeStepsOptions) {
    super();
    this.#options = options;
    this.#errors = new ErrorResponses(options.api);
  }

  respond(request: IncomingMessage, response: ServerResponse, refusal?: BitacoraError): void {
    const { api, routes } = this.#options;
    const exchange = new Exchange(request, response, routes, api.clock.monotonicMs());
    try {
      checkFraming(request, response);
      if (refusal !== undefined) throw refusal;
    } catch (error) {
      this.#fail(exchange, error);
      return;
    }
    this.#start(exchange);
  }

  /** Whether the request may bypass node:http. It may not if its body must wait for memory or be refused. */
  takes({ path, method, bytes, headBytes }: PlainRequest): boolean {
    const { api, routes, bodyLimits } = this.#options;
    const operation = routes.get(path)?.[method];
    if (!operation?.isPlain || api.memory.isFull) return false;
    return bytes - headBytes <= (operation.body === undefined ? 0 : bodyLimits[operation.body].bytesMax);
  }

  respondPlainly(request: PlainRequest, response: PlainResponse, startedMs: number): void {
    this.#start(new Exchange(request, response, this.#options.routes, startedMs));
  }

  bodyLimitOf(request: IncomingMessage, response: ServerResponse): BodyLimit {
    const { routes, bodyLimits } = this.#options;
    return bodyLimits[new Exchange(request, response, routes, 0).operation?.body ?? 'value'];
  }

  /** Handles the request within its tracing span, and ends the exchange after the last step. */
  #start(exchange: Exchange): void {
    let handled: Handled;
    try {
      exchange.span = isTracing() ? spanOf(exchange) : undefined;
      handled = exchange.span ? exchange.span.run(() => this.takeSteps(exchange)) : this.takeSteps(exchange);
    } catch (error) {
      this.#fail(exchange, error);
      return;
    }
    if (handled instanceof Promise) {
      handled.then(
        (each) => each === later || this.#end(exchange),
        (error: unknown) => this.#fail(exchange, error),
      );
    } else if (handled !== later) this.#end(exchange);
  }

  protected guard({ url, isHandshake, request, response }: Exchange): 'responded' | undefined {
    const { api, guard } = this.#options;
    checkTarget(url, request);
    const verdict = guard.admit(request, response);
    // Refuse an http page that connects to an https node, unless its origin is allowed. `WebGuard` misses this case:
    // Chromium sends no `Sec-Fetch-Site` with a WebSocket handshake, and the guard then compares only the host.
    const isInsecurePage =
      isHandshake && request.headers.origin?.startsWith('http:') && originOf(api, request).startsWith('https:');
    if (isInsecurePage && !(response as ServerResponse).hasHeader('Access-Control-Allow-Origin')) {
      throw new BitacoraError('origin_not_allowed', 'Open the page with https, or name its origin in ALLOWED_ORIGINS.');
    }
    if (verdict !== 'preflight') return undefined;
    api.responses.send(request, response, 204, '', undefined);
    return 'responded';
  }

  /** Logs the client in, and waits until working memory has room for its request. */
  protected logIn(exchange: Exchange): Entering<ClientTables> {
    const login = this.#enter(exchange);
    if (!(login instanceof Promise)) return this.#awaitRoom(exchange, login);
    if (!exchange.isHandshake) refuseBodyOnlyAfter(login, exchange.request);
    return login.then((tables) => (tables === 'client left' ? tables : this.#awaitRoom(exchange, tables)));
  }

  #awaitRoom(exchange: Exchange, tables: ClientTables): Entering<ClientTables> {
    const { memory, clock } = this.#options.api;
    const { request } = exchange;
    exchange.user = tables.client?.entry.name;
    const room = memory.isFull && slowedPaths.test(exchange.path) && memory.room(request, exchange.user);
    if (!room) return tables;
    excuseWait(request, room, clock);
    // The client may lose its rights while it waits. The first login has counted the request.
    return room.then(() => (request.socket.destroyed ? 'client left' : this.#enter(exchange, true)));
  }

  /** Returns the tables with the client's rights. It waits only for a WebSocket's first message, or to verify a JWT. */
  #enter(exchange: Exchange, isFree = false): Entering<ClientTables> {
    const { api, access } = this.#options;
    const { request, operation, isHandshake, webSocket } = exchange;
    if (isHandshake && webSocket === undefined) return this.#openWebSocket(exchange).then(() => this.#enter(exchange));
    if (access === undefined) return api.tables;
    const credentials = request.credentials ?? credentialsOf(request, webSocket?.authorization);
    const need = operation?.needs ?? 'login';
    const entrance = { credentials, need, address: request.socket.remoteAddress, isFree };
    const verifying = need === 'nothing' ? undefined : access.verify(credentials);
    if (verifying === undefined) return access.enter(entrance);
    return verifying.then(() => (request.socket.destroyed ? 'client left' : access.enter(entrance)));
  }

  /** Completes the handshake, and waits for the first message, which has the client's login and the body. */
  async #openWebSocket(exchange: Exchange): Promise<void> {
    const { api, bodyLimits, guard } = this.#options;
    const { request, response, operation } = exchange;
    const shutdown = new AbortController();
    api.watchers.add(shutdown);
    try {
      exchange.webSocket = new LiveSocket(response as ServerResponse, bodyLimits[operation?.body ?? 'value'], () =>
        this.#enter(exchange),
      );
      await exchange.webSocket.readFirstMessage(api.clock, shutdown.signal);
    } finally {
      api.watchers.remove(shutdown);
    }
    // The guard lets a GET from another site pass if it claims to follow a link. A link sends no message.
    guard.admit(request, response, false);
  }

  protected override serve(exchange: Exchange, tables: ClientTables): Handled {
    const { api } = this.#options;
    const kind = exchange.operation?.body;
    if (api.tables.audit === undefined || !isAudited(kind)) return super.serve(exchange, tables);
    return audited(api.tables, tables, { kind }, async (login) => super.serve(exchange, login));
  }

  protected findTable(operation: Operation, tables: ClientTables, values: unknown): TableApi | undefined {
    const table = operation.findTable?.(tables, values);
    if (table !== undefined) describeRequest({ 'db.collection.name': table.name });
    return table;
  }

  /** Returns the body. An operation that takes none refuses one, except for a page, which ignores it. */
  protected readBody(exchange: Exchange, operation: Operation): Buffer | undefined | Promise<Buffer | undefined> {
    const { request, response, webSocket } = exchange;
    if (webSocket !== undefined) return webSocket.body;
    if (response instanceof PlainResponse) {
      // Only a batch is noted in working memory, because the response to a single write is too small to count.
      if (operation.body === 'batch') this.#options.api.memory.noteWrite(request);
      return request.body;
    }
    if (operation.body !== undefined) return this.#receiveBody(exchange, response.req, operation.body);
    const isPage = typeof operation.returns !== 'string';
    return isPage || !mayHaveBody(response.req) ? undefined : readBody(response.req, noBody(request.method));
  }

  protected handle(exchange: Exchange, tables: ClientTables, values: unknown, body?: Buffer): Handled {
    const { request, response, table, webSocket } = exchange;
    const operation = exchange.operation!;
    if (body !== undefined && operation.body !== 'value') this.#holdBody(exchange, parsedBodyFactor * body.length);
    if (tables.auditLine !== undefined) tables.auditLine.question = body?.toString();
    const end = (error?: unknown): void => (error === undefined ? this.#end(exchange) : this.#fail(exchange, error));
    // The cast is safe: a request that bypasses node:http reaches only handlers that need no more than a `PlainCall`.
    const call = { api: this.#options.api, table, tables, values, body, request, response, webSocket, end };
    return checkTopicId(operation, table, request, response) ?? operation.handle(call as unknown as Call);
  }

  /**
   * Reads a body, and counts it in working memory. Its announced bytes count at once, so that no more uploads begin
   * than fit. A slow upload later counts only what has arrived, so that nobody waits for memory that is free.
   */
  #receiveBody(exchange: Exchange, request: IncomingMessage, kind: BodyKind): Promise<Buffer | undefined> {
    const { api, bodyLimits } = this.#options;
    let arrivedBytes = 0;
    const reading = readBody(request, bodyLimits[kind], (bytes) => {
      arrivedBytes = bytes;
      this.#holdBody(exchange, bytes);
    });
    if (writtenBodies.includes(kind)) api.memory.noteWrite(request);
    this.#holdBody(exchange, Number(request.headers['content-length'] ?? 0));
    const { heldBody } = exchange;
    if (heldBody === undefined) return reading;
    const cancel = api.clock.after(stalledMs, () => heldBody.resize(Math.min(arrivedBytes, heldBody.bytes)));
    return reading.finally(cancel);
  }

  #holdBody(exchange: Exchange, bytes: number): void {
    const { request, user } = exchange;
    if (bytes < countedBytesMin || request.socket.destroyed) return;
    exchange.heldBody ??= this.#options.api.memory.openBody(request, user);
    exchange.heldBody.resize(Math.max(bytes, exchange.heldBody.bytes));
  }

  #fail(exchange: Exchange, error: unknown): void {
    this.#errors.send(exchange, error);
    this.#end(exchange);
  }

  /** Counts a request whose handler has ended. From now on, only its unsent response takes memory. */
  #end(exchange: Exchange): void {
    const { route, path, methodLabel, request, response, user, heldBody, span, startedMs } = exchange;
    const { api, requestMetrics } = this.#options;
    const { statusCode } = response;
    span?.end({ 'http.response.status_code': statusCode }, statusCode >= 500);
    if (exchange.isAbandoned) return;
    heldBody?.release();
    api.memory.countUnsent(request, user);
    const label = route === undefined ? 'other' : path;
    requestMetrics.count(label, methodLabel, statusCode, api.clock.monotonicMs() - startedMs);
  }
}

/**
 * Names the table's topic in the response, and refuses a read that is meant for another topic. Other requests check the
 * topic id elsewhere: a write in its condition, a batch for each write, and live results for each table.
 */
function checkTopicId(
  { needs }: Operation,
  table: TableApi | undefined,
  request: RequestHead,
  response: Reply,
): Promise<never> | undefined {
  if (table === undefined) return undefined;
  nameTopics(response, table.topicId);
  const isRead = needs === 'read' || needs === 'history' || needs === 'admin';
  return isRead && table.isOtherTopic(topicIdsOf(request)) ? table.refuseOtherTopic(needs) : undefined;
}

/** Starts the tracing span of a request under `/rpc`. The span has no keys or values. Other routes get no span. */
function spanOf({ route, path, request: { method = '', headers } }: Exchange): RequestSpan | undefined {
  if (route === undefined || !path.startsWith('/rpc')) return undefined;
  return startRequest(`${method} ${path}`, { 'http.request.method': method, 'http.route': path }, headers);
}

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Access, Credentials } from '../../node/access.ts';
import { audited } from '../../node/audit.ts';
import type { ClientTables, Need } from '../../node/tables.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { describeRequest, isTracing, type RequestSpan, startRequest } from '../../runtime/tracing.ts';
import { stalledMs } from '../../runtime/working-memory.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { type BodyLimit, mayHaveBody, noBody, readBody } from './body.ts';
import { credentialsOf } from './credentials.ts';
import { ErrorResponses, MethodNotAllowedError } from './error-responses.ts';
import { Exchange } from './exchange.ts';
import { type ApiContext, type BodyKind, isAudited, type Operation, type Route } from './operation.ts';
import { originOf } from './protected-resource.ts';
import { type RequestHead, topicIdsOf } from './request-head.ts';
import type { RequestMetrics } from './request-metrics.ts';
import { excuseWait } from './transport/arrival-time.ts';
import { countedBytesMin } from './transport/connection-memory.ts';
import type { RequestHandler } from './transport/connections.ts';
import { LiveSocket } from './transport/live-socket.ts';
import { checkFraming, checkTarget, refuseBodyOnlyAfter } from './transport/malformed.ts';
import type { PlainResponse, Reply } from './transport/plain-response.ts';
import type { PlainRequest } from './transport/recognizer.ts';
import { nameTopics } from './transport/response-writer.ts';
import type { WebGuard } from './web-guard.ts';

/** The kinds of bodies that may hold writes. */
const writtenBodies: readonly BodyKind[] = ['value', 'patch', 'row', 'batch', 'groups', 'undo'];
/** A body that the node parses takes about this many times its size: as bytes, as text, and as values. */
const parsedBodyFactor = 3;
/** Only clients' requests for data wait for working memory. Nodes that made each other wait could deadlock. */
const slowedPaths = /^\/(mcp|rpc(?!\/cluster))/;

type Login = ClientTables | Promise<ClientTables | 'client left'>;

export interface RequestStepsOptions {
  readonly api: ApiContext;
  readonly routes: ReadonlyMap<string, Route>;
  readonly bodyLimits: Readonly<Record<BodyKind, BodyLimit>>;
  readonly guard: WebGuard;
  readonly access: Access | undefined;
  readonly requestMetrics: RequestMetrics;
}

/** Takes each request from its parsed head to its response. `#takeSteps` has the whole way. */
export class RequestSteps implements RequestHandler {
  readonly #options: RequestStepsOptions;
  readonly #errors: ErrorResponses;

  constructor(options: RequestStepsOptions) {
    this.#options = options;
    this.#errors = new ErrorResponses(options.api);
  }

  /**
   * The order of the steps decides which error a client gets. The login is checked before the path and the parameters,
   * so that a client without a token learns nothing from their errors. A step refuses a request by throwing, and
   * returns a promise only if it has to wait.
   */
  #takeSteps(exchange: Exchange): void | Promise<void> {
    const { api } = this.#options;
    const { request, response } = exchange;
    if (this.#guard(exchange) === 'preflight') return api.responses.send(request, response, 204, '', undefined);
    const login = this.#logIn(exchange);
    if (login instanceof Promise && !exchange.isHandshake) refuseBodyOnlyAfter(login, request);
    return andThen(login, (tables) => {
      if (tables === 'client left') return exchange.abandon();
      exchange.user = tables.client?.entry.name;
      const room = api.memory.isFull && slowedPaths.test(exchange.path) && api.memory.room(request, exchange.user);
      if (!room) return this.#serve(exchange, tables);
      excuseWait(request, room, api.clock);
      // The client may lose its rights while it waits. The first login has counted the request.
      return room
        .then(() => (request.socket.destroyed ? 'client left' : this.#logIn(exchange, true)))
        .then((renewed) => (renewed === 'client left' ? exchange.abandon() : this.#serve(exchange, renewed)));
    });
  }

  /** Takes the steps that follow the login and the wait for working memory. */
  #serve(exchange: Exchange, tables: ClientTables): void | Promise<void> {
    const { api } = this.#options;
    const { request, response } = exchange;
    const operation = this.#route(exchange);
    if (api.tables.audit !== undefined && tables.auditLine === undefined && isAudited(operation.body)) {
      return audited(api.tables, tables, { kind: operation.body }, (login) => this.#serve(exchange, login));
    }
    const values = operation.query.read(exchange.url, exchange.path.length);
    const table = this.#findTable(exchange, operation, tables, values);
    return andThen(this.#readBody(exchange, operation), (body) => {
      if (body !== undefined && operation.body !== 'value') this.#holdBody(exchange, parsedBodyFactor * body.length);
      if (tables.auditLine !== undefined) tables.auditLine.question = body?.toString();
      const call = { api, table, tables, values, body, request, response, webSocket: exchange.webSocket };
      return checkTopicId(operation, table, request, response) ?? operation.handle(call);
    });
  }

  /** Takes the steps within the request's span, sends the error if one fails, and counts the response. */
  respond(request: IncomingMessage, response: ServerResponse, refusal?: BitacoraError): void {
    const { api, routes } = this.#options;
    const exchange = new Exchange(request, response, routes);
    const startedMs = api.clock.monotonicMs();
    let pending: void | Promise<void>;
    try {
      checkFraming(request, response);
      if (refusal !== undefined) throw refusal;
      const span = isTracing() ? spanOf(exchange) : undefined;
      pending = span === undefined ? this.#takeSteps(exchange) : span.run(() => this.#takeSteps(exchange));
    } catch (error) {
      pending = this.#errors.send(exchange, error);
    }
    if (pending === undefined) {
      this.#count(exchange, startedMs);
    } else {
      void pending
        .catch((error: unknown) => this.#errors.send(exchange, error))
        .then(() => this.#count(exchange, startedMs));
    }
  }

  /** Spans, a body that waits for memory, and the refusal of a body need node:http. */
  takes({ path, method, bytes, headBytes }: PlainRequest): boolean {
    const { api, routes, bodyLimits } = this.#options;
    const operation = routes.get(path)?.[method];
    if (operation?.handlePlain === undefined || isTracing() || api.memory.isFull) return false;
    return bytes - headBytes <= (operation.body === undefined ? 0 : bodyLimits[operation.body].bytesMax);
  }

  /** Takes those of the steps that can apply to a request on the short way, in the same order. */
  respondPlainly(request: PlainRequest, body: Buffer | undefined, response: PlainResponse): void {
    const { api, routes, guard } = this.#options;
    const { path, method, url, credentials } = request;
    const operation = routes.get(path)![method]!;
    let table: TableApi | undefined;
    const refuse = (error: unknown): void =>
      this.#errors.send({ request, response, path, table, methodLabel: method, webSocket: undefined }, error);
    const serve = (tables: Awaited<Login>): void | Promise<void> => {
      if (tables === 'client left') return;
      const values = operation.query.read(url, path.length);
      table = operation.findTable!(tables, values);
      const handled =
        checkTopicId(operation, table, request, response) ??
        operation.handlePlain!({ api, table, values, body, request, response, refuse });
      return andThen(handled, () => api.memory.countUnsent(request, tables.client?.entry.name));
    };
    try {
      guard.admit(request);
      const pending = andThen(this.#enter(request, credentials, operation.needs), (tables) => {
        // Working memory may have filled during the check of a JWT.
        const room =
          api.memory.isFull && tables !== 'client left' && api.memory.room(request, tables.client?.entry.name);
        if (!room) return serve(tables);
        return room
          .then(() =>
            request.socket.destroyed ? 'client left' : this.#enter(request, credentials, operation.needs, true),
          )
          .then(serve);
      });
      pending?.catch(refuse);
    } catch (error) {
      refuse(error);
    }
  }

  bodyLimitOf(request: IncomingMessage, response: ServerResponse): BodyLimit {
    const { routes, bodyLimits } = this.#options;
    return bodyLimits[new Exchange(request, response, routes).operation?.body ?? 'value'];
  }

  /** Refuses an invalid target, an unknown host name, and web pages whose origin is not allowed. */
  #guard({ url, isHandshake, request, response }: Exchange): 'preflight' | undefined {
    const { api, guard } = this.#options;
    checkTarget(url, request);
    const verdict = guard.admit(request, response);
    // Refuse an http page that connects to an https node, unless its origin is allowed. `WebGuard` misses this case:
    // Chromium sends no `Sec-Fetch-Site` with a WebSocket handshake, and the guard then compares only the host.
    const isInsecurePage =
      isHandshake && request.headers.origin?.startsWith('http:') && originOf(api, request).startsWith('https:');
    if (isInsecurePage && !response.hasHeader('Access-Control-Allow-Origin')) {
      throw new BitacoraError('origin_not_allowed', 'Open the page with https, or name its origin in ALLOWED_ORIGINS.');
    }
    return verdict;
  }

  /** Returns the tables with the client's rights. It waits only for a WebSocket's first message, or to verify a JWT. */
  #logIn(exchange: Exchange, isFree = false): Login {
    const { request, operation, isHandshake, webSocket } = exchange;
    if (isHandshake && webSocket === undefined) return this.#openWebSocket(exchange).then(() => this.#logIn(exchange));
    const credentials = this.#options.access && credentialsOf(request, webSocket?.authorization);
    return this.#enter(request, credentials, operation?.needs ?? 'login', isFree);
  }

  #enter(request: RequestHead, credentials: Credentials | undefined, need: Need, isFree = false): Login {
    const { api, access } = this.#options;
    if (access === undefined) return api.tables;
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
      exchange.webSocket = new LiveSocket(response, bodyLimits[operation?.body ?? 'value'], () =>
        this.#logIn(exchange),
      );
      await exchange.webSocket.readFirstMessage(api.clock, shutdown.signal);
    } finally {
      api.watchers.remove(shutdown);
    }
    // The guard lets a GET from another site pass if it claims to follow a link. A link sends no message.
    guard.admit(request, response, false);
  }

  #route({ request, path, route, operation }: Exchange): Operation {
    if (route === undefined) {
      throw new BitacoraError('path_not_found', `Nothing is served at ${JSON.stringify(path.slice(0, 200))}.`);
    }
    if (operation === undefined) throw new MethodNotAllowedError(request.method, path, route);
    return operation;
  }

  /** Returns the request's table if the operation has one. Throws if the client lacks the right that it needs. */
  #findTable(exchange: Exchange, operation: Operation, tables: ClientTables, values: unknown): TableApi | undefined {
    const table = operation.findTable?.(tables, values);
    exchange.table = table;
    if (table !== undefined && isTracing()) describeRequest({ 'db.collection.name': table.name });
    return table;
  }

  /** Returns the body. An operation that takes none refuses one, except for a page, which ignores it. */
  #readBody(exchange: Exchange, operation: Operation): Buffer | undefined | Promise<Buffer | undefined> {
    const { request, webSocket } = exchange;
    if (webSocket !== undefined) return webSocket.body;
    if (operation.body !== undefined) return this.#receiveBody(exchange, operation.body);
    const isPage = typeof operation.returns !== 'string';
    return isPage || !mayHaveBody(request) ? undefined : readBody(request, noBody(request.method));
  }

  /**
   * Reads a body, and counts it in working memory. Its announced bytes count at once, so that no more uploads begin
   * than fit. A slow upload later counts only what has arrived, so that nobody waits for memory that is free.
   */
  #receiveBody(exchange: Exchange, kind: BodyKind): Promise<Buffer | undefined> {
    const { api, bodyLimits } = this.#options;
    const { request } = exchange;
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

  /** Counts a request whose handler has ended. From now on, only its unsent response takes memory. */
  #count(exchange: Exchange, startedMs: number): void {
    if (exchange.isAbandoned) return;
    const { route, path, methodLabel, request, response, user, heldBody } = exchange;
    const { api, requestMetrics } = this.#options;
    heldBody?.release();
    api.memory.countUnsent(request, user);
    const label = route === undefined ? 'other' : path;
    requestMetrics.count(label, methodLabel, response.statusCode, api.clock.monotonicMs() - startedMs);
  }
}

/**
 * Names the table's topic in the response, and refuses a read that is meant for another topic. For a write, the id is
 * a part of its condition. A batch and live results check it for each of their writes and tables.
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

/** Calls `next` with the value, and at once unless it is a promise. Unlike `await`, it keeps a read synchronous. */
function andThen<T>(value: T | Promise<T>, next: (value: T) => void | Promise<void>): void | Promise<void> {
  return value instanceof Promise ? value.then(next) : next(value);
}

/**
 * Starts the tracing span of a request under `/rpc`, and returns undefined for other routes. The span contains no keys
 * or values, and ends with the response.
 */
function spanOf({ route, path, request, response }: Exchange): RequestSpan | undefined {
  if (route === undefined || !path.startsWith('/rpc')) return undefined;
  const { method = '', headers } = request;
  const span = startRequest(`${method} ${path}`, { 'http.request.method': method, 'http.route': path }, headers);
  const end = (): void => {
    response.off('finish', end).off('close', end);
    const { statusCode } = response;
    span?.end({ 'http.response.status_code': statusCode }, statusCode >= 500);
  };
  response.on('finish', end).on('close', end);
  return span;
}

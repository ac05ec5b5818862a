import type { RequestSpan } from '../../runtime/tracing.ts';
import type { Holding, User } from '../../runtime/working-memory.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { mayHaveBody } from './body.ts';
import type { Operation, Route } from './operation.ts';
import type { RequestHead } from './request-head.ts';
import type { LiveSocket } from './transport/live-socket.ts';
import type { Reply } from './transport/plain-response.ts';

/** The members of an operation that reader threads have as well as the main thread. */
export type Routed = Pick<Operation, 'query' | 'acceptsWebSocket'>;

/** A request on its way through the steps, with what its error response and its metrics need to know. */
export class Exchange<Op extends Routed = Operation, Table = TableApi> {
  readonly request: RequestHead;
  readonly response: Reply;
  readonly startedMs: number;
  /** The path and the query, with one character for each byte. */
  readonly url: string;
  /** The URL without its query. */
  readonly path: string;
  /** The route at `path`, or undefined if nothing is served there. */
  readonly route: Route<Op> | undefined;
  /** The operation that the request asks for, or undefined if the route has none for its method. */
  readonly operation: Op | undefined;
  /** Whether the request is the handshake of a WebSocket that `operation` accepts. */
  readonly isHandshake: boolean;
  /** The client's WebSocket, once its handshake is complete. */
  webSocket: LiveSocket | undefined;
  /** The request's table, once it is found. After a swap, a new look-up by name could find another table. */
  table: Table | undefined;
  /** The client's user, once it has logged in. */
  user: User;
  /** Counts a large body in working memory until the request is over. */
  heldBody: Holding | undefined;
  span: RequestSpan | undefined;
  isAbandoned = false;

  constructor(request: RequestHead, response: Reply, routes: ReadonlyMap<string, Route<Op>>, startedMs: number) {
    this.request = request;
    this.response = response;
    this.startedMs = startedMs;
    this.url = urlOf(request);
    this.path = request.path ?? this.url.split('?', 1)[0]!;
    this.route = routes.get(this.path);
    this.isHandshake = this.route?.POST?.acceptsWebSocket === true && asksForWebSocket(request);
    const method = request.method === 'HEAD' ? 'GET' : (request.method as keyof Route);
    this.operation = this.isHandshake ? this.route?.POST : this.route?.[method];
  }

  /** Notes that the client has left before the request began, so there is no response to count. */
  abandon(): void {
    this.isAbandoned = true;
  }

  /** The method in metrics and logs. A WebSocket that has sent its queries is counted with the POSTs of its route. */
  get methodLabel(): string | undefined {
    return this.webSocket?.body === undefined ? this.request.method : 'POST';
  }
}

/**
 * Returns the request's URL. If the target has the absolute form `http://host/path`, the host is moved from
 * the URL into the `Host` header (RFC 9112, 3.2.2).
 */
function urlOf(request: RequestHead): string {
  let { url = '' } = request;
  if (!url.startsWith('/')) {
    const [, host, rest = ''] = /^[a-z]+:\/\/(?:[^/?#@]*@)?([^/?#]*)(.*)$/is.exec(url) ?? [];
    if (host !== undefined) {
      url = rest.startsWith('/') ? rest : `/${rest}`;
      Object.assign(request, { url });
      Object.assign(request.headers, { host });
    }
  }
  return url;
}

function asksForWebSocket(request: RequestHead): boolean {
  return request.method === 'GET' && /^websocket$/i.test(request.headers.upgrade ?? '') && !mayHaveBody(request);
}

import type { Socket } from 'node:net';
import type { Access } from '../../node/access.ts';
import type { Tables } from '../../node/tables.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import type { SqlService } from '../../sql/service.ts';
import { LiveResults } from '../../table/api/table-api.ts';
import { Watchers } from './handlers/watchers.ts';
import { NodeSteps } from './node-steps.ts';
import { openApi } from './openapi.ts';
import type { ApiContext, NodeIdentity, OwnFacts, Routes } from './operation.ts';
import { type Durations, RequestMetrics } from './request-metrics.ts';
import { bodyLimitsFor, routes as nodeRoutes } from './routes.ts';
import { ConnectionMemory } from './transport/connection-memory.ts';
import { Connections, type ListenOptions } from './transport/connections.ts';
import { keepAliveTimeoutMs, ResponseWriter } from './transport/response-writer.ts';
import { WebGuard } from './web-guard.ts';

/** Everything in which the server of `bitacora explore` differs from that of a node. */
export interface Variant {
  readonly mode: ApiContext['mode'];
  readonly routes: Routes;
  /** The largest value. A node takes this limit from its first table, but `explore` starts without tables. */
  readonly valueBytesMax: number;
  /** Whether simple requests may bypass node:http, and use the node's own faster parser (the "short way"). */
  readonly hasShortWay: boolean;
}

export interface HttpServerOptions extends ListenOptions {
  readonly tables: Tables;
  /** If it is absent, the server is that of a node. */
  readonly variant?: Variant;
  /** The service that runs SQL. If it is absent, SQL requests are refused. */
  readonly sql?: SqlService;
  readonly cluster: ApiContext['cluster'];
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
  /** How long an idle connection stays open. The default is `keepAliveTimeoutMs`. */
  readonly idleTimeoutMs?: number;
  readonly facts: OwnFacts;
  readonly metrics: Metrics;
}

/** The HTTP door. It joins the connections (transport/) to the steps of a request (request-steps.ts). */
export class HttpServer implements Service {
  readonly name = 'http server';
  readonly #port: number;
  readonly #connections: Connections;
  readonly #watchers: Watchers;
  readonly #requestMetrics: RequestMetrics;
  /** Whether the node will stop soon. The health pages then report that it is shutting down. */
  #retiring = false;

  constructor(options: HttpServerOptions) {
    const { tables, access, cluster, identity, anyHost, allowedOrigins, facts, clock, logger, metrics } = options;
    const { mode, routes, valueBytesMax, hasShortWay } = options.variant ?? nodeVariant(tables);
    const { idleTimeoutMs = keepAliveTimeoutMs } = options;
    const responses = new ResponseWriter({ clock, keepAliveTimeoutMs: idleTimeoutMs });
    this.#port = options.port;
    this.#watchers = new Watchers(metrics);
    const api: ApiContext = {
      tables,
      mode,
      cluster,
      identity,
      facts,
      clock,
      logger,
      metrics,
      responses,
      memory: new ConnectionMemory(tables.memory, logger),
      watchers: this.#watchers,
      liveResults: new LiveResults({ clock, logger, metrics, memory: tables.memory }),
      sql: options.sql,
      openApi: onDemand(() => openApi(facts.version, valueBytesMax)),
      issuers: () => access?.logins.issuers ?? [],
      isShuttingDown: () => this.#retiring,
    };
    const guard = new WebGuard({ nodeId: identity.id, anyHost, allowedOrigins });
    const requestMetrics = new RequestMetrics(metrics);
    this.#requestMetrics = requestMetrics;
    const handler = new NodeSteps({
      api,
      routes: new Map(Object.entries(routes)),
      bodyLimits: bodyLimitsFor(valueBytesMax),
      guard,
      access,
      requestMetrics,
    });
    this.#connections = new Connections({ ...options, idleTimeoutMs, handler, hasShortWay, requestMetrics });
  }

  /** Starts the server. Rejects with a `FatalError` if it cannot listen on its port. */
  run({ port, portOption } = { port: this.#port, portOption: 'API_PORT' }): Promise<void> {
    return this.#connections.run(port, portOption);
  }

  /** The port on which the server listens. */
  get port(): number {
    return this.#connections.port;
  }

  /** Serves a connection that a reader thread passes on. */
  accept(socket: Socket): void {
    this.#connections.accept(socket);
  }

  /** Adds the responses of a reader thread to the server's metrics. */
  include(durations: Durations): void {
    this.#requestMetrics.include(durations);
  }

  /** Makes the health pages report that the node is shutting down. The server still accepts requests. */
  retire(): void {
    this.#retiring = true;
  }

  /** Closes each connection after its next response. The server still accepts connections. */
  endKeepAlive(): void {
    this.#connections.endKeepAlive();
  }

  /** Takes no new connections, responds to the current requests, and closes each connection after that. */
  async drain(): Promise<void> {
    this.#retiring = true;
    this.#watchers.end();
    await this.#connections.drain();
  }

  async stop(): Promise<void> {
    this.#connections.stop();
  }
}

export function nodeVariant(tables: Tables): Variant {
  return { mode: undefined, routes: nodeRoutes, valueBytesMax: tables.first.valueBytesMax, hasShortWay: true };
}

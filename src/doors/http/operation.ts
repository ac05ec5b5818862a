import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Cluster } from '../../cluster/cluster.ts';
import type { NodeFacts } from '../../cluster/node-facts.ts';
import type { ClientTables, Need, Tables } from '../../node/tables.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { ErrorCode } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Issuer } from '../../runtime/logins/verify.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import type { Trouble } from '../../runtime/troubles.ts';
import type { SqlService } from '../../sql/service.ts';
import type { LiveResults, TableApi } from '../../table/api/table-api.ts';
import type { MemoryBudget } from '../../table/memory/memory-budget.ts';
import type { Watchers } from './handlers/watchers.ts';
import type { Parameter, Parameters, Query, ValuesOf } from './parameters.ts';
import type { RequestHead } from './request-head.ts';
import type { ConnectionMemory } from './transport/connection-memory.ts';
import type { LiveSocket } from './transport/live-socket.ts';
import type { Reply } from './transport/plain-response.ts';
import type { ResponseWriter } from './transport/response-writer.ts';

export interface NodeIdentity {
  /** `host:port` under which other nodes reach this one. */
  readonly id: string;
  /** A random id that is unique to this process. It changes when the node restarts. */
  readonly instance: string;
}

export type { NodeFacts } from '../../cluster/node-facts.ts';

/** The facts about this node that the pages under `/health` show. */
export interface OwnFacts extends Pick<NodeFacts, 'version' | 'settings' | 'maxMessageBytes'> {
  readonly memory: Pick<MemoryBudget, 'usedBytes' | 'bytesMax'>;
  /** Lists the troubles of the whole node. Without it, only those of the tables count. */
  troubles?(): readonly Trouble[];
  /** The questions of `bitacora demo`, which `/tables` passes on to the console. */
  readonly demo?: object | undefined;
  readonly readyLagMaxMs?: number;
}

/** The parts of the node that handlers need besides the request. */
export interface ApiContext {
  readonly tables: Tables;
  /** The mode is `explore` in `bitacora explore`, and undefined in a node. */
  readonly mode?: 'explore' | undefined;
  /** The other nodes. */
  readonly cluster: Pick<Cluster, 'members' | 'ownUrl'> & Partial<Pick<Cluster, 'isThrottled' | 'shard'>>;
  readonly identity: NodeIdentity;
  readonly facts: OwnFacts;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly responses: ResponseWriter;
  readonly memory: ConnectionMemory;
  readonly watchers: Watchers;
  readonly liveResults: LiveResults;
  readonly sql?: SqlService | undefined;
  /** The OpenAPI document. */
  openApi(): object;
  issuers(): readonly Issuer[];
  isShuttingDown(): boolean;
}

/** A request as its handler gets it, with its query parameters parsed and its body read. */
export interface Call<Values = unknown> {
  readonly api: ApiContext;
  /** The tables, with the client's rights. */
  readonly tables: ClientTables;
  readonly values: Values;
  /** The request's body, or undefined if it has none or the operation takes none. */
  readonly body: Buffer | undefined;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /**
   * The WebSocket on which the request has arrived, if the operation has `acceptsWebSocket`. The response goes there.
   */
  readonly webSocket: LiveSocket | undefined;
  /** Ends a request whose handler has returned `later`. If `error` is given, it is sent as the response. */
  end(error?: unknown): void;
}

/** A request to a `tableOperation`. */
export interface TableCall<Values = unknown> extends Call<Values> {
  /** The table that the parameter `table` names, with the client's rights. */
  readonly table: TableApi;
}

/** A request to a `plainOperation`. It may have bypassed node:http, so it lacks node:http's objects. */
export interface PlainCall<Values = unknown> extends Omit<TableCall<Values>, 'request' | 'response' | 'webSocket'> {
  readonly request: RequestHead;
  readonly response: Reply;
}

/** A handler returns this symbol to say that it will finish by calling `call.end`. That costs less than a promise. */
export const later = Symbol('later');

/** The result of a handler, and of the steps before it. */
// biome-ignore lint/suspicious/noConfusingVoidType: most handlers are declared to return void.
export type Handled = void | typeof later | Promise<unknown>;

export type BodyKind =
  | 'value'
  | 'patch'
  | 'row'
  | 'batch'
  | 'groups'
  | 'question'
  | 'query'
  | 'queries'
  | 'log'
  | 'diff'
  | 'undo'
  | 'sql'
  | 'mcp';

/** A request with one of these bodies gets a line of that kind in the audit log. */
export function isAudited(body: BodyKind | undefined): body is 'log' | 'sql' | 'diff' | 'undo' {
  return body === 'log' || body === 'sql' || body === 'diff' || body === 'undo';
}

export type ResultName =
  | 'value'
  | 'ownValue'
  | 'written'
  | 'inserted'
  | 'outcomes'
  | 'held'
  | 'values'
  | 'entries'
  | 'versions'
  | 'matches'
  | 'changes'
  | 'results'
  | 'logLines'
  | 'pastValue'
  | 'diffLines'
  | 'rows'
  | 'sqlTables'
  | 'rehomed';

export interface PageResult {
  readonly mediaType: string;
  /** Names the body's schema in openapi-schemas.ts. */
  readonly schema?: string;
  /** A description of the response for each HTTP status. */
  readonly statuses: Readonly<Record<number, string>>;
}

/** Describes and handles one HTTP method at one path. `operation` and `tableOperation` make one. */
export interface Operation {
  /** `operationId` in the OpenAPI document. */
  readonly id: string;
  /** The `operationId` of the HEAD request. Without it, the OpenAPI document leaves HEAD out. */
  readonly headId?: string;
  readonly summary: string;
  /** The permission that a client needs if there is an ACCESS_FILE. */
  readonly needs: Need;
  /** Whether nodes send this request to each other. The parameter `table` may then name a topic. */
  readonly isForPeers?: boolean;
  readonly query: Query;
  readonly body?: BodyKind;
  /**
   * Whether a client may open a WebSocket in place of this POST, and send its login and the body as the first message.
   */
  readonly acceptsWebSocket?: boolean;
  /** Describes a successful response: the name of a result in openapi.ts, or the media type and statuses of a page. */
  readonly returns: ResultName | PageResult;
  readonly errors: readonly ErrorCode[];
  /** Looks up the request's table, and checks `needs` for it. Only a `tableOperation` has this method. */
  findTable?(tables: ClientTables, values: unknown): TableApi;
  /** Sends the response. If it throws or rejects instead, it must not have sent anything. */
  handle(call: Call | TableCall): Handled;
  /** Whether requests may bypass node:http, and use the node's own faster parser (the "short way"). */
  readonly isPlain?: true;
}

export type Route<Op = Operation> = Readonly<Partial<Record<'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE', Op>>>;

/** Routes by their paths. */
export type Routes = Readonly<Record<string, Route>>;

/** An operation whose handler TypeScript checks against the parameters in `query`. */
interface Description<P extends Parameters, HandlerCall> extends Omit<Operation, 'findTable' | 'handle' | 'isPlain'> {
  readonly query: Query<P>;
  readonly handle: (call: HandlerCall) => Handled;
}

/** Makes an operation that has no table of its own. If its handler uses tables, it must check the rights to them. */
export function operation<P extends Parameters>(description: Description<P, Call<ValuesOf<P>>>): Operation {
  return description;
}

/** Makes an operation on the table that the parameter `table` names. The client must have `needs` for that table. */
export function tableOperation<P extends Parameters & { readonly table: Parameter<string | undefined> }>(
  description: Description<P, TableCall<ValuesOf<P>>>,
): Operation {
  const { needs, isForPeers } = description;
  const findTable = (tables: ClientTables, { table }: { readonly table: string | undefined }): TableApi =>
    tables.named(table, needs, isForPeers);
  return { ...description, findTable };
}

/** Makes a `tableOperation` whose requests may take the short way. */
export function plainOperation<P extends Parameters & { readonly table: Parameter<string | undefined> }>(
  description: Description<P, PlainCall<ValuesOf<P>>>,
): Operation {
  return { ...tableOperation<P>(description), isPlain: true };
}

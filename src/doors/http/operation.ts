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
import type { Query } from './parameters.ts';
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
}

/** The parts of the node that handlers need besides the request. */
export interface ApiContext {
  readonly tables: Tables;
  /** The mode is `explore` in `bitacora explore`, and undefined in a node. */
  readonly mode?: 'explore' | undefined;
  /** The other nodes. */
  readonly cluster: Pick<Cluster, 'members' | 'objection' | 'ownUrl'> & { readonly isThrottled?: boolean };
  readonly identity: NodeIdentity;
  readonly facts: OwnFacts;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly responses: ResponseWriter;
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
  /**
   * The request's table, with the client's rights. Despite its type, it may be undefined if the operation has
   * `findsTables`, or has no parameter `table`.
   */
  readonly table: TableApi;
  readonly tables: ClientTables;
  readonly values: Values;
  /** The request's body, or undefined if it has none or the operation takes none. */
  readonly body: Buffer | undefined;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export type ResultName =
  | 'value'
  | 'ownValue'
  | 'written'
  | 'outcomes'
  | 'held'
  | 'values'
  | 'entries'
  | 'versions'
  | 'matches'
  | 'changes'
  | 'results'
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

/** Describes and handles one HTTP method at one path. */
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
  /** Whether the operation covers all tables. Its handler then checks `needs` for each table. */
  readonly isForAllTables?: boolean;
  /** Whether the handler looks up its tables itself, and checks `needs` for them. `Call.table` is then undefined. */
  readonly findsTables?: boolean;
  readonly query: Query;
  readonly body?: 'value' | 'patch' | 'batch' | 'groups' | 'question' | 'query' | 'queries' | 'sql' | 'mcp';
  /** Describes a successful response: the name of a result in openapi.ts, or the media type and statuses of a page. */
  readonly returns: ResultName | PageResult;
  readonly errors: readonly ErrorCode[];
  /** Sends the response. If it throws or rejects instead, it must not have sent anything. */
  handle(call: Call): void | Promise<void>;
}

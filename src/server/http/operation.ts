import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Cluster } from '../../cluster/cluster.ts';
import type { NodeFacts } from '../../cluster/node-facts.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { ErrorCode } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Issuer } from '../../runtime/logins/verify.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import type { SqlService } from '../../sql/service.ts';
import type { LiveResults, TableApi } from '../../table/api/table-api.ts';
import type { MemoryBudget } from '../../table/memory/memory-budget.ts';
import type { ClientTables, Need, Tables } from '../tables.ts';
import type { Query } from './parameters.ts';
import type { ResponseWriter } from './response-writer.ts';
import type { Watchers } from './watchers.ts';

export interface NodeIdentity {
  /** `host:port` under which other nodes reach this one. */
  readonly id: string;
  /** Unique to each process. */
  readonly instance: string;
}

export type { NodeFacts } from '../../cluster/node-facts.ts';

/** For `/health/node`. */
export interface OwnFacts extends Pick<NodeFacts, 'version' | 'settings' | 'maxMessageBytes'> {
  readonly memory: Pick<MemoryBudget, 'usedBytes' | 'bytesMax'>;
}

/** What handlers need besides the request. */
export interface ApiContext {
  readonly tables: Tables;
  /** undefined: the process is a node. */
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

/** One request, checked as far as its operation describes it. */
export interface Call<Values = unknown> {
  readonly api: ApiContext;
  /** The table that the request is for, as the client may use it. Only an operation with the parameter `table` can count on one. */
  readonly table: TableApi;
  readonly tables: ClientTables;
  readonly values: Values;
  /** undefined when the request has no body, or the operation takes none. */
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
  /** Descriptions by status. */
  readonly statuses: Readonly<Record<number, string>>;
}

/** What the API does for one method at one path. */
export interface Operation {
  /** `operationId` in the OpenAPI document. */
  readonly id: string;
  /** That of HEAD; without it the document leaves HEAD out. */
  readonly headId?: string;
  readonly summary: string;
  /** What a client must have if there is an ACCESS_FILE. */
  readonly needs: Need;
  /** Nodes send it to each other, with the topic as `table`. */
  readonly isForPeers?: boolean;
  /** It covers all tables, so its handler checks `needs` for each. */
  readonly isForAllTables?: boolean;
  /** The operation's handler finds the tables itself, and checks `needs`. */
  readonly findsTables?: boolean;
  readonly query: Query;
  readonly body?: 'value' | 'patch' | 'batch' | 'groups' | 'question' | 'query' | 'queries' | 'sql' | 'mcp';
  /** What a success looks like: named in openapi.ts, or a page. */
  readonly returns: ResultName | PageResult;
  readonly errors: readonly ErrorCode[];
  /** Responds, or throws or rejects, and then nothing has been sent. */
  handle(call: Call): void | Promise<void>;
}

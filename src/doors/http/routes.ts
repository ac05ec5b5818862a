import { type BodyLimit, valueLimit } from './body.ts';
import { consolePath } from './console-files.ts';
import { runBatch } from './handlers/batch.ts';
import { batchBodyLimit } from './handlers/batch-body.ts';
import { showHistory } from './handlers/history.ts';
import { streamResults } from './handlers/live.ts';
import { logBodyLimit, streamLog } from './handlers/log.ts';
import { mcpBodyLimit, serveMcp } from './handlers/mcp.ts';
import { showPast, streamDiff, streamUndo } from './handlers/past.ts';
import { groupsLimit, holdKeys, peekKeys, writeAsOwner } from './handlers/peers.ts';
import { queryBodyLimit, queryByBody, queryByParameters } from './handlers/query.ts';
import { peekKey, readKey } from './handlers/read.ts';
import { rehomeKeys } from './handlers/rehome.ts';
import { scanKeys } from './handlers/scan.ts';
import { listSlowQueries } from './handlers/slow-queries.ts';
import { listSqlTables, runSql, sqlBodyLimit } from './handlers/sql.ts';
import { pages } from './handlers/status-pages.ts';
import { watchKeys } from './handlers/watch.ts';
import { deleteKey, insertRow, patchKey, putKey } from './handlers/write.ts';
import { type BodyKind, operation, plainOperation, type Routes, tableOperation } from './operation.ts';
import {
  after,
  asOf,
  asWritten,
  atomic,
  consistency,
  count,
  fields,
  format,
  from,
  group,
  headers,
  include,
  initial,
  keepHeaders,
  key,
  keyEncoding,
  keysOnly,
  limit,
  maxStaleMs,
  oneBlock,
  order,
  partitioner,
  parts,
  prefix,
  progress,
  protocol,
  Query,
  queryAfter,
  queryLimit,
  readQuery,
  recordName,
  removeOldRecords,
  sha256,
  sort,
  sqlTable,
  table,
  to,
  ttlMs,
  value,
  versionLimit,
  wait,
  watchedKey,
  where,
  withBytes,
  withTypes,
} from './parameters.ts';

const put = {
  summary: 'Sets a key.',
  needs: 'write',
  query: new Query({ table, key, keyEncoding, value, wait, ttlMs, headers, keepHeaders, recordName }),
  body: 'value',
  returns: 'written',
  errors: ['value_missing', 'value_ambiguous'],
  handle: putKey,
} as const;

const query = {
  summary: 'Finds, sorts or counts values by their fields.',
  needs: 'read',
  returns: 'matches',
  errors: [
    'query_too_slow',
    'too_many_groups',
    'index_missing',
    'include_too_large',
    'scan_disabled',
    'not_caught_up',
    'scan_not_ready',
    'schema_unavailable',
    'request_malformed',
  ],
} as const;

const pastErrors = [
  'past_too_large',
  'too_many_log_queries',
  'position_gone',
  'not_caught_up',
  'schema_unavailable',
  'log_unavailable',
  'log_rejected',
] as const;
const sqlErrors = [
  'sql_limit_exceeded',
  'sql_unsupported',
  'sql_unavailable',
  'sql_disabled',
  'not_caught_up',
] as const;

/**
 * The route table: the HTTP API's paths with their methods, rights and parameters. The server derives from it the
 * errors 404 and 405, the refusal of unknown parameters, the route label in metrics, and the OpenAPI document. HEAD is
 * served wherever GET is.
 */
export const routes: Routes = {
  '/rpc': {
    GET: plainOperation({
      id: 'get',
      headId: 'head',
      summary: 'Reads a key.',
      needs: 'read',
      query: readQuery,
      returns: 'value',
      errors: [
        'key_not_found',
        'not_caught_up',
        'headers_gone',
        'index_missing',
        'include_too_large',
        'query_too_slow',
        'scan_not_ready',
      ],
      handle: readKey,
    }),
    PUT: plainOperation({ id: 'put', ...put }),
    POST: plainOperation({
      id: 'putBytes',
      ...put,
      summary: 'Sets a key, as PUT does. Generated clients use it to send raw bytes.',
    }),
    PATCH: tableOperation({
      id: 'patch',
      summary: 'Changes fields of a value, or when it expires.',
      needs: 'write',
      query: new Query({ table, key, keyEncoding, wait, ttlMs }),
      body: 'patch',
      returns: 'written',
      errors: [
        'key_not_found',
        'body_unexpected',
        'request_malformed',
        'value_not_json',
        'rule_failed',
        'view_full',
        'query_too_slow',
      ],
      handle: patchKey,
    }),
    DELETE: plainOperation({
      id: 'delete',
      summary: 'Deletes a key. Deleting a key that does not exist is an error only through a view.',
      needs: 'write',
      query: new Query({ table, key, keyEncoding, wait, headers, keepHeaders }),
      returns: 'written',
      errors: ['not_caught_up', 'key_not_found', 'rule_failed'],
      handle: deleteKey,
    }),
  },
  '/rpc/insert': {
    POST: tableOperation({
      id: 'insert',
      summary: 'Adds a row through a view, under a key that the node derives.',
      needs: 'write',
      query: new Query({ table }),
      body: 'row',
      returns: 'inserted',
      errors: [
        'request_malformed',
        'rule_failed',
        'idempotency_key_reused',
        'view_full',
        'position_not_reached',
        'not_caught_up',
        'schema_unavailable',
        'query_too_slow',
        'too_many_log_queries',
      ],
      handle: insertRow,
    }),
  },
  '/rpc/cluster': {
    GET: plainOperation({
      id: 'getForPeer',
      isForPeers: true,
      headId: 'headForPeer',
      summary: 'Reads a key from this node’s memory only; for its peers.',
      needs: 'read',
      query: new Query({ table, key }),
      returns: 'ownValue',
      errors: ['key_not_found', 'not_caught_up'],
      handle: peekKey,
    }),
    POST: tableOperation({
      id: 'writeForPeer',
      isForPeers: true,
      summary: 'Makes writes that another node forwards to the owner of a partition.',
      needs: 'write',
      query: new Query({ table, protocol, sha256 }),
      body: 'groups',
      returns: 'outcomes',
      errors: ['request_malformed', 'partition_unavailable'],
      handle: writeAsOwner,
    }),
  },
  '/rpc/cluster/keys': {
    POST: tableOperation({
      id: 'getManyForPeer',
      isForPeers: true,
      summary: 'Reads keys for another node, which keeps another part of the table.',
      needs: 'read',
      query: new Query({ table, protocol, sha256 }),
      body: 'question',
      returns: 'held',
      errors: ['request_malformed', 'not_caught_up', 'partition_unavailable'],
      handle: holdKeys,
    }),
  },
  '/rpc/cluster/look-ups': {
    POST: plainOperation({
      id: 'lookUpManyForPeer',
      isForPeers: true,
      summary: 'Reads many keys from this node’s memory only; for its peers.',
      needs: 'read',
      query: new Query({ table, protocol, sha256 }),
      body: 'question',
      returns: 'held',
      errors: ['request_malformed', 'not_caught_up', 'partition_unavailable'],
      handle: peekKeys,
    }),
  },
  '/rpc/batch': {
    POST: plainOperation({
      id: 'batch',
      summary: 'Reads and writes many keys.',
      needs: 'login',
      query: new Query({ table, consistency, maxStaleMs, wait, atomic }),
      body: 'batch',
      returns: 'values',
      errors: ['request_malformed', 'content_type_unsupported', 'partitions_differ', 'condition_failed'],
      handle: runBatch,
    }),
  },
  '/rpc/scan': {
    GET: tableOperation({
      id: 'scan',
      headId: 'scanHead',
      summary: 'Reads keys in order, from this node’s memory.',
      needs: 'read',
      query: new Query({
        table,
        prefix,
        from,
        to,
        after,
        keyEncoding,
        order,
        where,
        limit,
        keysOnly,
        asWritten,
        consistency,
        maxStaleMs,
      }),
      returns: 'entries',
      errors: ['scan_disabled', 'not_caught_up', 'scan_not_ready', 'query_too_slow', 'schema_unavailable'],
      handle: scanKeys,
    }),
  },
  '/rpc/query': {
    GET: plainOperation({
      ...query,
      id: 'find',
      query: new Query({
        table,
        where,
        group,
        sort,
        fields,
        limit: queryLimit,
        after: queryAfter,
        prefix,
        count,
        consistency,
        maxStaleMs,
        include,
        types: withTypes,
      }),
      handle: queryByParameters,
    }),
    POST: plainOperation({
      ...query,
      id: 'query',
      query: new Query({ table, prefix, consistency, maxStaleMs }),
      body: 'query',
      handle: queryByBody,
    }),
  },
  '/rpc/live': {
    POST: tableOperation({
      id: 'queryLive',
      summary: 'Streams the results of queries: each at first, and again whenever it differs.',
      // Any login may send the request. The handler checks the right to read each query's table.
      needs: 'login',
      query: new Query({ table, consistency }),
      body: 'queries',
      acceptsWebSocket: true,
      returns: 'results',
      errors: [
        'too_many_live_queries',
        'index_missing',
        'scan_disabled',
        'not_caught_up',
        'scan_not_ready',
        'request_malformed',
      ],
      handle: streamResults,
    }),
  },
  '/rpc/log': {
    POST: operation({
      id: 'queryLog',
      summary: 'Finds, counts or groups records in Kafka, whether they are in memory or not, and streams the result.',
      // Any login may send the request. The handler checks the right to each table's history.
      needs: 'login',
      query: new Query({ table }),
      body: 'log',
      returns: 'logLines',
      errors: [
        'too_many_log_queries',
        'too_many_groups',
        'topic_unreadable',
        'position_gone',
        'log_unavailable',
        'log_rejected',
        'request_malformed',
      ],
      handle: streamLog,
    }),
  },
  '/rpc/sql': {
    GET: operation({
      id: 'sqlTables',
      summary: 'Lists the tables that the client may read with SQL, or the columns of one.',
      needs: 'sql',
      query: new Query({ table: sqlTable }),
      returns: 'sqlTables',
      errors: sqlErrors,
      handle: listSqlTables,
    }),
    POST: operation({
      id: 'sql',
      summary: 'Runs a SQL statement that reads, and streams its rows.',
      needs: 'sql',
      query: new Query({ consistency, maxStaleMs, format, progress }),
      body: 'sql',
      returns: 'rows',
      errors: ['sql_invalid', 'request_malformed', ...sqlErrors],
      handle: runSql,
    }),
  },
  '/rpc/watch': {
    GET: tableOperation({
      id: 'watch',
      summary: 'Streams changes to a key, or to all keys with a prefix, as they happen.',
      needs: 'read',
      query: new Query({ table, key: watchedKey, prefix, keyEncoding, initial, parts, where, fields }),
      returns: 'changes',
      errors: [
        'partition_unavailable',
        'position_gone',
        'position_not_reached',
        'scan_disabled',
        'not_caught_up',
        'scan_not_ready',
        'schema_unavailable',
      ],
      handle: watchKeys,
    }),
  },
  '/rpc/history': {
    GET: tableOperation({
      id: 'history',
      summary: 'Reads the versions of a key from Kafka, the newest first.',
      needs: 'history',
      query: new Query({ table, key, keyEncoding, limit: versionLimit, after: queryAfter, bytes: withBytes }),
      returns: 'versions',
      errors: [
        'key_reserved',
        'too_many_histories',
        'not_caught_up',
        'position_not_reached',
        'partition_unavailable',
        'log_unavailable',
        'log_rejected',
        'quota_exceeded',
      ],
      handle: showHistory,
    }),
  },
  '/rpc/past': {
    GET: tableOperation({
      id: 'getPast',
      summary: 'Reads the value that a key had at a moment, from Kafka.',
      needs: 'history',
      query: new Query({ table, key, keyEncoding, asOf }),
      returns: 'pastValue',
      errors: ['key_not_found', 'key_reserved', 'past_unknown', ...pastErrors],
      handle: showPast,
    }),
  },
  '/rpc/diff': {
    POST: tableOperation({
      id: 'diff',
      summary: 'Compares the rows of a table at two moments, and streams the differences.',
      needs: 'history',
      query: new Query({ table }),
      body: 'diff',
      returns: 'diffLines',
      errors: ['request_malformed', ...pastErrors],
      handle: streamDiff,
    }),
  },
  '/rpc/undo': {
    POST: tableOperation({
      id: 'undo',
      summary: 'Plans to put back the rows that have changed between two moments, or does it.',
      // The handler checks the right `write` too.
      needs: 'history',
      query: new Query({ table }),
      body: 'undo',
      returns: 'diffLines',
      errors: ['request_malformed', 'moment_unclear', 'read_only', 'topic_unusable', 'swap_in_progress', ...pastErrors],
      handle: streamUndo,
    }),
  },
  '/rpc/rehome': {
    POST: tableOperation({
      id: 'rehome',
      summary: 'Has all nodes write keys by the topic’s present number of partitions, or by another partitioner.',
      needs: 'admin',
      query: new Query({ table, partitioner, removeOldRecords }),
      returns: 'rehomed',
      errors: [
        'rehome_refused',
        'read_only',
        'not_caught_up',
        'position_not_reached',
        'log_unavailable',
        'log_rejected',
        'quota_exceeded',
        'topic_unusable',
        'swap_in_progress',
        'owner_changed',
        'write_outcome_unknown',
      ],
      handle: rehomeKeys,
    }),
  },
  '/mcp': {
    POST: operation({
      id: 'mcp',
      summary: 'Answers a message of the Model Context Protocol, whose tools read tables.',
      // Any login may send the request. Each tool checks the rights to the table that it uses.
      needs: 'login',
      query: new Query({ oneBlock }),
      body: 'mcp',
      returns: {
        mediaType: 'application/json',
        schema: 'McpAnswer',
        statuses: { 200: 'The response, or one server-sent event with it.', 202: 'The message needs no response.' },
      },
      errors: ['request_malformed', 'body_too_large'],
      handle: serveMcp,
    }),
  },
  '/queries/slow': {
    GET: operation({
      id: 'slowQueries',
      summary: 'Lists the slowest recent queries at this node, without their constants.',
      needs: 'admin',
      query: new Query({}),
      returns: {
        mediaType: 'application/json',
        schema: 'SlowQueries',
        statuses: { 200: 'The slowest first, each with what would help.' },
      },
      errors: [],
      handle: listSlowQueries,
    }),
  },
  ...pages,
};

/** The routes that the docs and the OpenAPI document describe. The console's files are left out. */
export const apiRoutes = Object.entries(routes).filter(([path]) => !path.startsWith(consolePath));

/** Returns the limit for each kind of body that an operation may name in `body`. */
export function bodyLimitsFor(valueBytesMax: number): Record<BodyKind, BodyLimit> {
  const groups = groupsLimit(valueBytesMax);
  return {
    value: valueLimit(valueBytesMax),
    patch: valueLimit(valueBytesMax),
    row: valueLimit(valueBytesMax),
    batch: batchBodyLimit,
    groups,
    question: groups,
    query: queryBodyLimit,
    queries: queryBodyLimit,
    log: logBodyLimit,
    diff: logBodyLimit,
    undo: logBodyLimit,
    sql: sqlBodyLimit,
    mcp: mcpBodyLimit,
  };
}

import { hintCodes } from '../../query/hints/field-check.ts';
import { changeKinds, fieldOutcomes, noteCodes, undoActions } from '../../query/past.ts';
import { errorTable } from '../../runtime/errors.ts';
import { gapCodes } from '../../table/log/log-query.ts';
import { batchKeysMax } from './handlers/batch-body.ts';
import { liveQueriesMax } from './handlers/live.ts';

// The JSON Schemas of the bodies in the OpenAPI document. Generators name their classes after these names and members.

/** Returns the schema of an object. A property whose name ends in `?` is optional. */
function object(properties: Readonly<Record<string, object>>) {
  const named = Object.entries(properties).map(([name, schema]) => [name.replace('?', ''), schema]);
  const required = Object.keys(properties).filter((name) => !name.endsWith('?'));
  return { type: 'object', required, properties: Object.fromEntries(named) };
}

/** Makes all properties optional, by appending the `?` to their names that `object` looks for. */
function optional(properties: Readonly<Record<string, object>>): Record<string, object> {
  return Object.fromEntries(Object.entries(properties).map(([name, schema]) => [name.replace(/\??$/, '?'), schema]));
}

/** Returns the schema of an object that may have further, undocumented members. Programs should not rely on those. */
function open(properties: Readonly<Record<string, object>>): object {
  return { ...object(properties), additionalProperties: true };
}

const listOf = (items: object): object => ({ type: 'array', items });
const mapOf = (values: object): object => ({ type: 'object', additionalProperties: values });
const anyObject = { type: 'object', additionalProperties: true };
const boolean = { type: 'boolean' };
// Without `format`, Java's client generators use 32-bit integers, which are too small for timestamps and large offsets.
const long = { type: 'integer', format: 'int64' };
const string = { type: 'string' };
const integer = { type: 'integer' };
// Write a choice as an `enum` with a type, because client generators fail on `const`, and on `enum` without a type.
const choice = (...values: readonly string[]): object => ({ type: 'string', enum: values });
const completeSince = {
  type: 'string',
  description: 'A table of records has all records since this time, or since the `beginning` of its topic.',
};
const compacted = { ...boolean, description: 'Kafka compacts the topic, so overwritten records may be missing.' };
const base64 = choice('base64');
const key = { key: string, 'keyEncoding?': base64 };
const topic = {
  ...string,
  description: 'Present if it is not the name of the table. The version then ends in @TOPIC.',
};
const version = { partition: integer, offset: long, timestamp: long, 'topic?': topic };
const origin = { 'expiresAt?': long, 'contentType?': string };
const stored = { description: 'Text, or any JSON if the table has a format.' };
const decoded = {
  'schema?': object({
    'id?': integer,
    'guid?': string,
    type: choice('AVRO', 'JSON', 'PROTOBUF'),
    'recordName?': string,
  }),
  'decodeError?': { ...string, description: 'Why the value is not in the format of the table.' },
  'unavailable?': object({ fields: { type: 'array', items: string }, advice: string }),
};
const moment = { ...string, description: 'A time, a duration that counts back from now, or a position.' };
const cut = object({ position: string, 'time?': string, 'earliest?': string, 'latest?': string });
const bar = object({ fromMs: long, toMs: long, writes: long });
const tallies = listOf(object({ name: string, rows: long }));
const pastValue = {
  value: stored,
  'encoding?': base64,
  ...decoded,
  partition: integer,
  offset: long,
  timestamp: long,
  ...origin,
  'author?': string,
};
const diffMembers = {
  since: moment,
  'until?': moment,
  'prefix?': string,
  'prefixEncoding?': base64,
  'author?': string,
  'headers?': listOf(object({ name: string, 'value?': string })),
  'where?': { ...anyObject, description: 'A filter that a row must match before or after.' },
  'fields?': { ...listOf(string), description: 'Compare, and put back, only these fields, such as `tax.rate`.' },
  'only?': { ...listOf(choice(...changeKinds)), description: 'Take only the rows with these kinds of changes.' },
  'limit?': { ...integer, description: 'The most rows to list of each kind, 100 by default.' },
  'bars?': { ...integer, description: 'The most bars of the histogram, 60 by default.' },
};
const problem = { status: integer, code: choice(...Object.keys(errorTable)), detail: string };
const troubles = listOf(
  object({
    code: { ...string, description: 'One of the codes in docs/reference/OPERATIONS.md. Later versions may add codes.' },
    severity: choice('error', 'warning'),
    'table?': string,
    problem: string,
    advice: string,
  }),
);
const position = { type: 'string', description: 'As in the header Bitacora-Position.' };
const recordHeaders = {
  type: 'array',
  items: object({
    name: string,
    value: { description: 'Text, or null.' },
    'encoding?': base64,
  }),
};
const included = {
  'included?': {
    type: 'object',
    additionalProperties: true,
    description: 'For each include: a row, null, or a list of rows.',
  },
  'cut?': { type: 'array', items: string, description: 'The included lists that have more rows than their limit.' },
};
const positions = {
  type: 'object',
  additionalProperties: string,
  description: 'With `include`: the position of each table. Topics are not in step with each other.',
};
const hints = {
  type: 'array',
  description: 'Why the result may be empty, incomplete, or not what was meant.',
  items: object({
    code: { ...string, description: `One of ${hintCodes.join(', ')}. Later versions may have more.` },
    field: string,
    message: string,
    'suggestions?': { type: 'array', items: string },
    'remedy?': object({ where: string, reason: string }),
  }),
};
const valueMembers = {
  ...key,
  value: stored,
  'encoding?': base64,
  ...decoded,
  ...version,
  ...origin,
  'headers?': recordHeaders,
  source: choice('log', 'peer'),
  ...included,
  'positions?': positions,
  'hints?': hints,
};
const entry = object({
  ...key,
  'value?': { description: `${stored.description} Absent with keysOnly.` },
  'encoding?': base64,
  ...decoded,
  ...version,
  ...origin,
  ...included,
});

const writtenMembers = {
  ...key,
  ...version,
  'applied?': { type: 'boolean', description: 'Present, and false, if reads from this node do not see the write yet.' },
  'reason?': { type: 'string', description: 'Why reads do not see the write for some time.' },
};
/**
 * Returns the schema of one result of a batch: a success or a failure. It avoids `anyOf`, because Java's clients would
 * read a failure as an empty success.
 */
const resultOrProblem = (members: Readonly<Record<string, object>>): object => ({
  ...object(optional({ ...members, ...problem })),
  required: ['key'],
  description: 'A failure has `status`, `code` and `detail` in place of the other members.',
});
const change = object({
  event: choice('put', 'delete', 'synced', 'bookmark', 'reset'),
  id: { ...string, description: 'The position after the event, for Last-Event-ID.' },
  'key?': string,
  'keyEncoding?': base64,
  'value?': stored,
  'encoding?': base64,
  ...decoded,
  'partition?': integer,
  'offset?': long,
  'timestamp?': long,
  'topic?': topic,
  ...origin,
  'reason?': choice('deleted', 'expired', 'unmatched'),
});

const homes = object({ partitioner: string, partitions: integer });

const sqlColumns = { type: 'array', items: object({ name: string, type: string }) };
const errorFacts = {
  'buildingColumns?': boolean,
  'reason?': string,
  'parameters?': listOf(string),
  'query?': string,
  'rowBytesMax?': integer,
};
const typeRemedy = object({
  types: listOf(object({ table: string, field: string, type: string })),
  reason: string,
});
const sqlFault = { 'sqlState?': string, 'position?': integer, 'hint?': string, 'remedy?': typeRemedy };

const nodeState = { 'lagMs?': long, 'ageMs?': long, 'logAnswers?': boolean, 'splitKeys?': long, 'shard?': string };
const tableStatus = open({
  table: string,
  'topic?': topic,
  'view?': boolean,
  'newestSchema?': boolean,
  'readOnly?': boolean,
  state: string,
  ready: boolean,
  'reason?': string,
  'keys?': long,
  'memoryBytes?': long,
  'maxAgeMs?': long,
  'sizeMax?': long,
  'sizeBytes?': long,
  'lagMs?': long,
  'ageMs?': long,
  'completeSince?': completeSince,
  format: open({ key: string, value: string }),
  'fields?': { ...listOf(string), description: 'The fields that a view shows.' },
  'timeFields?': listOf(string),
  'types?': mapOf(string),
});
const slowQuery = object({
  table: string,
  query: string,
  live: boolean,
  runs: long,
  failures: long,
  lastTime: string,
  durationMs: { type: 'number' },
  'error?': string,
  'index?': {},
  'examined?': long,
  addIndexes: listOf(listOf(string)),
  advice: string,
});

const queryMembers = {
  'where?': { type: 'object', additionalProperties: true, description: 'A filter, as in MongoDB.' },
  'group?': {
    ...object({ 'by?': listOf({}), 'values?': anyObject }),
    description:
      'Return groups in place of entries: `by` has fields, or ranges such as `{"field":"ts","every":"1h","zone":"Europe/Madrid"}` and `{"field":"price","every":10}`. `values` has `$count`, `$sum`, `$avg`, `$min` or `$max` for each name.',
  },
  'sort?': { type: 'array', items: string },
  // Allow null, because generated Java clients otherwise send an empty list when `fields` is unset, and an empty list
  // asks for no fields at all.
  'fields?': { type: ['array', 'null'], items: string, minItems: 1, description: 'Return only these fields.' },
  'limit?': integer,
  'after?': string,
};
const logProgress = {
  offsetsDone: long,
  offsetsTotal: long,
  'offsetsKept?': long,
  examined: long,
  matches: long,
  ...optional({ bytes: long, bytesEstimate: long, paused: string }),
};
const logGaps = listOf(object({ code: { ...string, enum: gapCodes }, 'table?': string, message: string }));
const logTotals = optional({ count: long, groups: listOf(anyObject) });

export const schemas = {
  Row: { ...anyObject, description: 'The fields of a row.' },
  WatchEvent: change,
  Value: object(valueMembers),
  Batch: object({
    'keys?': { type: 'array', items: string, maxItems: batchKeysMax },
    'writes?': {
      type: 'array',
      maxItems: batchKeysMax,
      items: object({
        key: string,
        'value?': { description: `${stored.description} Absent when the key is deleted.` },
        'encoding?': base64,
        'delete?': { type: 'boolean' },
        'ttlMs?': long,
        ...origin,
        'ifMatch?': string,
        'ifNoneMatch?': { ...string, description: '*: write only if the key has no value.' },
        'headers?': recordHeaders,
        'keepHeaders?': { type: 'boolean' },
      }),
    },
    'keyEncoding?': base64,
    'dryRun?': { type: 'boolean', description: 'Check the values of the writes, and write nothing.' },
  }),
  BatchAnswers: object({
    'written?': listOf(resultOrProblem(writtenMembers)),
    values: listOf(resultOrProblem(valueMembers)),
    position,
  }),
  ScanPage: object({
    entries: { type: 'array', items: entry },
    'after?': { ...string, description: 'Where to continue; absent on the last page.' },
    'afterEncoding?': base64,
    position,
    'notJson?': long,
    'hints?': hints,
    'completeSince?': completeSince,
    'compacted?': compacted,
  }),
  Query: object({
    ...queryMembers,
    'prefix?': string,
    'count?': { type: 'boolean' },
    'include?': { description: 'Rows of other tables: an array with names of relations, or an object of includes.' },
  }),
  QueryPage: object({
    'groups?': {
      type: 'array',
      items: { type: 'object', additionalProperties: true },
      description: 'Only with `group`.',
    },
    entries: { type: 'array', items: entry },
    'after?': { ...string, description: 'Where to continue; absent on the last page.' },
    'count?': long,
    position,
    'positions?': positions,
    index: { description: 'The fields of the index that was used, or null.' },
    examined: long,
    'notJson?': long,
    'completeSince?': completeSince,
    'compacted?': compacted,
    'hints?': hints,
    'types?': { ...mapOf(listOf(string)), description: 'Only with `types`: what schemas declare for each field.' },
  }),
  LiveQueries: object({
    queries: {
      type: 'object',
      additionalProperties: true,
      description: `Up to ${liveQueriesMax} members. Each is a Query, and may also have "table".`,
    },
  }),
  LiveEvent: object({
    name: string,
    'result?': { type: 'object', additionalProperties: true, description: 'A QueryPage.' },
    'topicId?': {
      ...string,
      description: 'The topic of the entries, if there are any, as in the header Bitacora-Topic-Id.',
    },
    'error?': object(problem),
    'refused?': { type: 'boolean', description: 'Only on a WebSocket: the query of a later message was not added.' },
  }),
  LogQuery: object({
    'tables?': { ...listOf(string), description: 'Names of tables, in which `*` stands for any text.' },
    ...queryMembers,
    'count?': { type: 'boolean' },
    'since?': { ...string, description: 'A date, a time, or a duration such as `5d`.' },
    'until?': { ...string, description: 'Like `since`. Records with this timestamp are left out.' },
    'readToEnd?': { type: 'boolean', description: 'Do not stop where the records stay beyond `until`.' },
    'oldestFirst?': { type: 'boolean' },
    'partitioner?': { ...string, description: 'Read only the partitions of the keys that `where` names.' },
    'interim?': { type: 'boolean', description: 'Send the count or the groups so far with each line of progress.' },
    'facets?': {
      ...listOf(
        object({
          'where?': queryMembers['where?'],
          group: queryMembers['group?'],
          'sort?': queryMembers['sort?'],
          'limit?': queryMembers['limit?'],
        }),
      ),
      description: 'Further groupings of the matches, which share the read. They need `count` or `group`.',
    },
  }),
  LogLine: object({
    'entry?': object({ table: string, key: string, value: {}, partition: integer, offset: long, timestamp: long }),
    'progress?': object(logProgress),
    ...logTotals,
    'result?': open({
      ...logProgress,
      ...logTotals,
      complete: { type: 'boolean', description: 'Whether the query has read all its offsets, and has missed nothing.' },
      gaps: logGaps,
      'facets?': listOf(
        object({
          'groups?': logTotals['groups?']!,
          'hasMore?': boolean,
          'gaps?': logGaps,
          'error?': object({ code: string, detail: string }),
        }),
      ),
      tables: listOf(
        open({
          table: string,
          'compacted?': compacted,
          covered: listOf(object({ partition: integer, from: long, to: long })),
        }),
      ),
      'after?': string,
    }),
    'error?': object(problem),
  }),
  PastValue: object({ ...key, ...pastValue, 'topic?': topic, asOf: cut, 'warning?': string }),
  DiffQuery: object(diffMembers),
  UndoQuery: object({
    ...diffMembers,
    'write?': { ...boolean, description: 'Write the plan. `since` and `until` must then be its positions.' },
    'deleteAdded?': { ...boolean, description: 'Also delete the rows that have no earlier record.' },
    'ifRecords?': { ...long, description: 'The `earlierRecords` of the plan. `write` with `deleteAdded` needs it.' },
  }),
  DiffLine: object({
    'progress?': object({ stage: choice('reading', 'writing'), done: long, total: long }),
    'writes?': object({ bars: listOf(bar), bursts: listOf(bar) }),
    'row?': object({
      ...key,
      change: choice(...changeKinds),
      'unproven?': { ...boolean, description: 'The row was added, and the log has no earlier record of it.' },
      'rewritten?': { ...boolean, description: 'The row has other bytes, but equal values.' },
      'action?': choice(...undoActions),
      'move?': {
        ...object({ from: long, to: long }),
        description: 'The partitions of the undone record and of the new one, if they differ.',
      },
      'error?': object({ code: string, detail: string }),
      'authors?': listOf(string),
      'before?': object(pastValue),
      'after?': object(pastValue),
      'present?': {
        ...object(optional(pastValue)),
        description: 'For a `touched` row: what it is now. It is empty if the row has no value.',
      },
      'fields?': listOf(
        object({ name: string, 'before?': {}, 'after?': {}, 'present?': {}, 'outcome?': choice(...fieldOutcomes) }),
      ),
    }),
    'result?': object({
      since: cut,
      until: cut,
      counts: mapOf(long),
      unproven: { ...long, description: 'The added rows that have no earlier record.' },
      'rewritten?': { ...long, description: 'The changed rows whose values are equal.' },
      fields: tallies,
      authors: tallies,
      compacted,
      hasLostRecords: boolean,
      'keptPast?': {
        ...object({ 'ms?': long, message: string }),
        description: 'How far back an undo is sure to work. `ms` is absent if that has no limit, or is unknown.',
      },
      notes: listOf(object({ code: choice(...noteCodes), message: string })),
      'actions?': mapOf(long),
      'staying?': { ...long, description: 'The rows that keep some change of the range.' },
      'unfit?': { ...long, description: 'The `partial` rows with an `unfit` field.' },
      'moving?': { ...long, description: 'The rows with a `move`.' },
      'repairFields?': { ...listOf(string), description: 'An undo of these fields would repair `touched` rows.' },
      'earlierRecords?': long,
      'addsOwners?': boolean,
      'written?': object({ since: string, until: string, 'author?': string, hasOthers: boolean }),
    }),
    'error?': object(problem),
  }),
  SqlStatement: object({
    sql: string,
    'parameters?': { type: 'array', items: {}, description: 'The values of $1, $2 and so on.' },
    'zone?': { ...string, description: 'The time zone, such as Europe/Madrid. By default, UTC.' },
  }),
  SqlResult: object({
    columns: sqlColumns,
    positions: { ...positions, description: 'The position of each table. Topics are not in step with each other.' },
    notices: { type: 'array', items: string },
    'noticeDetails?': listOf(object({ code: string, message: string, 'table?': string, 'remedy?': typeRemedy })),
    rows: { type: 'array', items: { type: 'array', items: {} } },
    'error?': { ...object({ ...problem, ...sqlFault }), description: 'The statement has failed after these rows.' },
  }),
  SqlTables: object({ tables: { type: 'array', items: object({ name: string, 'columns?': sqlColumns }) } }),
  HistoryPage: object({
    versions: {
      type: 'array',
      items: object({
        ...key,
        'value?': stored,
        'encoding?': base64,
        ...decoded,
        'deleted?': { type: 'boolean' },
        partition: integer,
        offset: long,
        timestamp: long,
        ...origin,
        'author?': string,
        time: { description: 'The timestamp in ISO 8601, or null if it is no date.' },
        'writtenAt?': { ...long, description: 'When it was written, if it counts for an earlier timestamp.' },
        'current?': { type: 'boolean' },
        'lost?': { ...string, description: 'Why a record in another partition or spelling counts in its place.' },
        'spelling?': { ...string, description: 'The bytes of its key in base64, if the row has others now.' },
        'bytes?': string,
        'headers?': recordHeaders,
      }),
    },
    'after?': { ...string, description: 'Where to continue; absent on the last page.' },
    searched: object({ offsets: long, offsetsLeft: long }),
    mayBeCompacted: { type: 'boolean' },
    'note?': string,
    mayWrite: { type: 'boolean' },
    'topic?': topic,
  }),
  Written: object(writtenMembers),
  Inserted: object({
    ...writtenMembers,
    'repeated?': { type: 'boolean', description: 'Present, and true, if an earlier request has added the row.' },
    'gone?': {
      type: 'boolean',
      description: 'Present if that row is deleted, and the log no longer tells whose it was.',
    },
  }),
  Rehomed: object({ table: string, 'before?': homes, 'after?': homes, removedRecords: long }),
  Problem: object({ type: string, title: string, ...problem, ...errorFacts, ...sqlFault }),
  Liveness: object({ status: string }),
  Readiness: open({ status: string, node: string, state: string, 'reason?': string, ...nodeState }),
  NodeFacts: open({
    version: string,
    settings: mapOf(string),
    maxMessageBytes: long,
    memory: object({ usedBytes: long, maxBytes: long }),
    peers: object({ known: integer, reachable: integer }),
  }),
  Troubles: object({ troubles }),
  Copies: open({
    'ageMaxMs?': long,
    peers: integer,
    topics: listOf(
      open({
        topic: string,
        ready: boolean,
        lookUp: string,
        ...optional({ topicId: string, ageMs: long, lookUpInAllParts: string }),
        partitions: listOf(open({ partition: integer, position: long, 'ageMs?': long })),
      }),
    ),
  }),
  Tables: open({ tables: listOf(tableStatus), 'viewsLackingClaims?': listOf(string), 'troubles?': troubles }),
  Cluster: object({
    members: listOf(
      open({
        id: string,
        self: boolean,
        ...optional({ url: string, state: string, ready: boolean, lastSeen: long }),
        ...nodeState,
      }),
    ),
  }),
  SlowQueries: object({ slowMs: integer, queries: listOf(slowQuery) }),
  IdentityProviders: open({
    resource: string,
    'authorization_servers?': listOf(string),
    'scopes_supported?': listOf(string),
  }),
  // This is not named McpResponse, because Go's client generator reserves names that end in Response.
  McpAnswer: open({
    jsonrpc: string,
    'id?': {},
    'result?': anyObject,
    'error?': open({ code: integer, message: string }),
  }),
};

import { hintCodes } from '../../formats/query/hints/field-check.ts';
import { type ErrorCode, errorTable } from '../../runtime/errors.ts';
import { batchKeysMax } from './batch-body.ts';
import { liveQueriesMax } from './live.ts';
import type { Operation, PageResult, ResultName } from './operation.ts';
import { key as requiredKey } from './parameters.ts';
import { apiRoutes } from './routes.ts';

type Json = Readonly<Record<string, unknown>>;

const binary = { schema: { type: 'string', format: 'binary' } };
const anyObject = { 'application/json': { schema: { type: 'object' } } };

/** The API's description (OpenAPI 3.1), served at /openapi.json. Paths, methods and parameters come from the route table. */
export function openApi(version: string, valueBytesMax: number): Json {
  const bodies = {
    value: {
      description: `The value, up to ${valueBytesMax} bytes, in place of the parameter.`,
      content: { 'application/octet-stream': binary },
    },
    patch: {
      description: `A JSON merge patch (RFC 7396), up to ${valueBytesMax} bytes. The value keeps its expiry unless ttlMs is given. Without a body, only the expiry changes.`,
      content: { 'application/merge-patch+json': { schema: { type: 'object' } } },
    },
    batch: {
      required: true,
      description: 'The writes to make first, and the keys to read after them.',
      content: jsonContent('Batch'),
    },
    groups: {
      required: true,
      description: 'Groups of writes. Each group is made completely or not at all.',
      content: anyObject,
    },
    query: { required: true, description: 'What to find.', content: jsonContent('Query') },
    queries: { required: true, description: 'The queries by their names.', content: jsonContent('LiveQueries') },
    sql: {
      required: true,
      description: 'The statement. A body of text is the statement alone.',
      content: jsonContent('SqlStatement'),
    },
    mcp: { required: true, description: 'One message of JSON-RPC.', content: anyObject },
    question: { required: true, description: 'Keys or a range of keys.', content: anyObject },
  };
  const describe = (operationId: string, operation: Operation): Json => {
    const { summary, query, body, returns, errors } = operation;
    const { requestHeaders = [], responses } = typeof returns === 'string' ? results[returns] : pageResult(returns);
    const parameters = Object.entries(query.parameters).map(([name, parameter]) => {
      const { description, schema } = parameter;
      // In generated Python, a variable hides a parameter of this name. The member of an object is sent in the same way.
      if (name === 'headers') {
        const record = { type: 'object', properties: { headers: schema }, additionalProperties: false };
        return { name: 'record', in: 'query', style: 'form', explode: true, description, schema: record };
      }
      return { name, in: 'query', ...(parameter === requiredKey && { required: true }), description, schema };
    });
    const headers = [...('consistency' in query.parameters ? [positionHeader] : []), ...requestHeaders];
    return {
      operationId,
      summary,
      ...(parameters.length > 0 && { parameters: [...parameters, ...headers] }),
      ...(body !== undefined && { requestBody: bodies[body] }),
      responses: { ...responses, ...problems([...commonErrors(operation), ...errors]) },
    };
  };
  const paths = apiRoutes.map(([path, route]) => {
    const item = Object.entries(route).flatMap(([method, operation]) => {
      const described = [[method.toLowerCase(), describe(operation.id, operation)]];
      return operation.headId === undefined
        ? described
        : [...described, ['head', withoutBodies(describe(operation.headId, operation))]];
    });
    return [path, Object.fromEntries(item)];
  });
  return {
    openapi: '3.1.0',
    info: { title: 'bitacora', version, description: 'A compacted Kafka topic, served as a key-value database.' },
    // Nodes without an ACCESS_FILE need none.
    security: [{}, { basic: [] }, { bearer: [] }],
    paths: Object.fromEntries(paths),
    components: { schemas, securitySchemes },
  };
}

/** For HEAD: a generated client would try to parse a body that is described. */
function withoutBodies(operation: Json): Json {
  const responses = Object.entries(operation.responses as Readonly<Record<string, Json>>);
  return {
    ...operation,
    responses: Object.fromEntries(responses.map(([status, { content, ...rest }]) => [status, rest])),
  };
}

/** Those that follow from what an operation takes. */
function commonErrors({ needs, query: { parameters }, body, returns }: Operation): ErrorCode[] {
  const login = needs === 'nothing' ? [] : (['too_many_requests', 'login_required', 'issuer_unavailable'] as const);
  if (typeof returns !== 'string') return needs === 'status' ? [...login, 'access_denied'] : [...login];
  const makesValue = body === 'value' || body === 'patch';
  return [
    ...login,
    'access_denied',
    ...(['parameter_unknown', 'parameter_invalid', 'uri_too_long', 'origin_not_allowed', 'host_not_allowed'] as const),
    ...('table' in parameters ? (['table_unknown'] as const) : []),
    ...(parameters.key === requiredKey ? (['key_missing'] as const) : []),
    ...('key' in parameters ? (['key_empty', 'key_too_long', 'key_encoding', 'schema_unavailable'] as const) : []),
    ...('consistency' in parameters
      ? (['position_unknown', 'position_not_reached', 'log_unavailable', 'quota_exceeded'] as const)
      : []),
    ...(returns === 'written' ? writeErrors : []),
    ...(body === undefined ? (['body_unexpected'] as const) : (['content_encoding_unsupported'] as const)),
    ...(makesValue ? (['value_too_large', 'value_mismatch', 'memory_full'] as const) : []),
    ...(body !== undefined && !makesValue ? (['body_too_large'] as const) : []),
  ];
}

const writeErrors = [
  'key_reserved',
  'condition_unsupported',
  'condition_failed',
  'condition_unconfirmed',
  'read_only',
  'log_unavailable',
  'log_rejected',
  'overloaded',
  'quota_exceeded',
  'topic_unusable',
  'swap_in_progress',
  'owner_changed',
  'write_outcome_unknown',
] as const;

/** One response for each status that the errors have. */
function problems(codes: readonly ErrorCode[]): Json {
  const byStatus = new Map<number, ErrorCode[]>();
  for (const code of new Set(codes)) {
    const { status } = errorTable[code];
    byStatus.set(status, [...(byStatus.get(status) ?? []), code]);
  }
  return Object.fromEntries(
    [...byStatus].map(([status, sharing]) => {
      const description = sharing.map((code) => `\`${code}\`: ${errorTable[code].title}.`).join(' ');
      return [status, { description, content: { 'application/problem+json': schemaOf('Problem') } }];
    }),
  );
}

function schemaOf(name: keyof typeof schemas): Json {
  return { schema: { $ref: `#/components/schemas/${name}` } };
}

function jsonContent(name: keyof typeof schemas): Json {
  return { 'application/json': schemaOf(name) };
}

const positionHeader = {
  name: 'Bitacora-Position',
  in: 'header',
  description: 'For session reads: the positions that earlier responses carried, merged.',
  schema: { type: 'string', examples: ['0:42,3:17'] },
};
const acceptHeader = {
  name: 'Accept',
  in: 'header',
  description: 'application/octet-stream or text/plain for the raw bytes.',
  schema: { type: 'string' },
};
const lastEventHeader = {
  name: 'Last-Event-ID',
  in: 'header',
  description: 'Continue after the event with this `id`, which may come from any node.',
  schema: { type: 'string' },
};
const conditionHeader = { name: 'If-None-Match', in: 'header', schema: { type: 'string' } };
const writeConditions = [
  {
    name: 'If-Match',
    in: 'header',
    description: 'Write only if the key has this version: the ETag of an earlier response. *: only if it has a value.',
    schema: { type: 'string' },
  },
  { ...conditionHeader, description: '*: write only if the key has no value.', schema: { type: 'string' } },
];

function headers(descriptions: Readonly<Record<string, string>>): Json {
  const described = Object.entries(descriptions).map(([name, description]) => {
    return [name, { description, schema: { type: 'string' } }];
  });
  return Object.fromEntries(described);
}

const valueHeaders = headers({
  'Bitacora-Partition': 'The key’s partition.',
  'Bitacora-Offset': 'The offset of the value’s record.',
  'Bitacora-Timestamp': 'The record’s timestamp, in ms since the epoch.',
  'Bitacora-Source': 'log: from this node’s memory. peer: from another node’s.',
  'Bitacora-Position':
    'partition:position, and @TOPIC if that is not the name of the table. The response rests on all records below it; send it back in session reads.',
  ETag: 'Identifies this version in this representation.',
});
const peerHeaders = headers({
  'Bitacora-Caught-Up': 'Whether the node has read all of the partition that was there when it started.',
  'Bitacora-Topic': 'The Kafka cluster’s id and the topic, CLUSTER/TOPIC.',
});
const positionsHeader = headers({
  'Bitacora-Position': 'partition:position of each partition; absent when it would be long.',
});
const valueContent = { ...jsonContent('Value'), 'application/octet-stream': {}, 'text/plain': {} };

interface Result {
  readonly requestHeaders?: readonly object[];
  readonly responses: Readonly<Record<number, object>>;
}

function pageResult({ mediaType, statuses }: PageResult): Result {
  const responses = Object.entries(statuses).map(([status, description]) => {
    return [status, { description, content: { [mediaType]: {} } }];
  });
  return { responses: Object.fromEntries(responses) };
}

/** A `?` at the end of a name: the property may be absent. */
function object(properties: Readonly<Record<string, object>>) {
  const named = Object.entries(properties).map(([name, schema]) => [name.replace('?', ''), schema]);
  const required = Object.keys(properties).filter((name) => !name.endsWith('?'));
  return { type: 'object', required, properties: Object.fromEntries(named) };
}

const securitySchemes = {
  basic: { type: 'http', scheme: 'basic', description: 'The name and the token.' },
  bearer: { type: 'http', scheme: 'bearer', description: 'The token.' },
};

const string = { type: 'string' };
const integer = { type: 'integer' };
// Generators of clients fail on `const`, and on `enum` without a type.
const choice = (...values: readonly string[]): object => ({ type: 'string', enum: values });
const completeSince = {
  type: 'string',
  description: 'A table of records has all records since this time, or since the `beginning` of its topic.',
};
const base64 = choice('base64');
const key = { key: string, 'keyEncoding?': base64 };
const topic = {
  ...string,
  description: 'Present if it is not the name of the table. The version then ends in @TOPIC.',
};
const version = { partition: integer, offset: integer, timestamp: integer, 'topic?': topic };
const origin = { 'expiresAt?': integer, 'contentType?': string };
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
const problem = { status: integer, code: choice(...Object.keys(errorTable)), detail: string };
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
    ...{ field: string, message: string, 'suggestions?': { type: 'array', items: string } },
  }),
};
const value = object({
  ...{ ...key, value: stored, 'encoding?': base64, ...decoded, ...version, ...origin },
  'headers?': recordHeaders,
  source: choice('log', 'peer'),
  ...{ ...included, 'positions?': positions, 'hints?': hints },
});
const entry = object({
  ...key,
  'value?': { description: `${stored.description} Absent with keysOnly.` },
  ...{ 'encoding?': base64, ...decoded, ...version, ...origin, ...included },
});

const written = object({
  ...{ ...key, ...version },
  'applied?': { type: 'boolean', description: 'Present, and false, if reads from this node do not see the write yet.' },
  'reason?': { type: 'string', description: 'Why reads do not see the write for some time.' },
});
const change = object({
  event: choice('put', 'delete', 'synced', 'bookmark', 'reset'),
  id: { ...string, description: 'The position after the event, for Last-Event-ID.' },
  'key?': string,
  ...{ 'keyEncoding?': base64, 'value?': stored, 'encoding?': base64, ...decoded },
  ...{ 'partition?': integer, 'offset?': integer, 'timestamp?': integer, 'topic?': topic, ...origin },
  'reason?': choice('deleted', 'expired', 'unmatched'),
});

const homes = object({ partitioner: string, partitions: integer });

const sqlColumns = { type: 'array', items: object({ name: string, type: string }) };
const sqlFault = { 'sqlState?': string, 'position?': integer, 'hint?': string };

const schemas = {
  WatchEvent: change,
  Value: value,
  Batch: object({
    'keys?': { type: 'array', items: string, maxItems: batchKeysMax },
    'writes?': {
      type: 'array',
      maxItems: batchKeysMax,
      items: object({
        key: string,
        'value?': { description: `${stored.description} Absent when the key is deleted.` },
        ...{
          'encoding?': base64,
          'delete?': { type: 'boolean' },
          'ttlMs?': integer,
          'ifMatch?': string,
          'ifNoneMatch?': { ...string, description: '*: write only if the key has no value.' },
          'headers?': recordHeaders,
          'keepHeaders?': { type: 'boolean' },
        },
      }),
    },
    'keyEncoding?': base64,
    'dryRun?': { type: 'boolean', description: 'Check the values of the writes, and write nothing.' },
  }),
  BatchAnswers: object({
    'written?': { type: 'array', items: { anyOf: [written, object({ ...key, ...problem })] } },
    values: { type: 'array', items: { anyOf: [value, object({ ...key, ...problem })] } },
    position,
  }),
  ScanPage: object({
    entries: { type: 'array', items: entry },
    'after?': { ...string, description: 'Where to continue; absent on the last page.' },
    'afterEncoding?': base64,
    position,
    'notJson?': integer,
    'hints?': hints,
    'completeSince?': completeSince,
  }),
  Query: object({
    'where?': { type: 'object', additionalProperties: true, description: 'A filter, as in MongoDB.' },
    'group?': {
      type: 'object',
      additionalProperties: true,
      description:
        'Return groups in place of entries: `by` has fields, or ranges such as `{"field":"ts","every":"1h","zone":"Europe/Madrid"}` and `{"field":"price","every":10}`. `values` has `$count`, `$sum`, `$avg`, `$min` or `$max` for each name.',
    },
    'sort?': { type: 'array', items: string },
    'fields?': { type: 'array', items: string },
    ...{ 'limit?': integer, 'after?': string, 'prefix?': string, 'count?': { type: 'boolean' } },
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
    'count?': integer,
    position,
    'positions?': positions,
    index: { description: 'The fields of the index that was used, or null.' },
    examined: integer,
    'notJson?': integer,
    'completeSince?': completeSince,
    'hints?': hints,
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
    rows: { type: 'array', items: { type: 'array', items: {} } },
    'error?': { ...object({ ...problem, ...sqlFault }), description: 'The statement has failed after these rows.' },
  }),
  SqlTables: object({ tables: { type: 'array', items: object({ name: string, 'columns?': sqlColumns }) } }),
  HistoryPage: object({
    versions: {
      type: 'array',
      items: object({
        ...{ ...key, 'value?': stored, 'encoding?': base64, ...decoded, 'deleted?': { type: 'boolean' } },
        ...{ partition: integer, offset: integer, timestamp: integer, ...origin, 'author?': string },
        time: { description: 'The timestamp in ISO 8601, or null if it is no date.' },
        'current?': { type: 'boolean' },
        'lost?': { ...string, description: 'Why a record in another partition or spelling counts in its place.' },
        'spelling?': { ...string, description: 'The bytes of its key in base64, if the row has others now.' },
        'bytes?': string,
        'headers?': recordHeaders,
      }),
    },
    'after?': { ...string, description: 'Where to continue; absent on the last page.' },
    searched: object({ offsets: integer, offsetsLeft: integer }),
    ...{ mayBeCompacted: { type: 'boolean' }, 'note?': string, mayWrite: { type: 'boolean' }, 'topic?': topic },
  }),
  Written: written,
  Rehomed: object({ table: string, 'before?': homes, 'after?': homes, removedRecords: integer }),
  Problem: object({ type: string, title: string, ...problem, ...sqlFault }),
};

const results: Readonly<Record<ResultName, Result>> = {
  value: {
    requestHeaders: [acceptHeader, conditionHeader],
    responses: {
      200: { description: 'The value.', headers: valueHeaders, content: valueContent },
      304: { description: 'The client has this version.', headers: valueHeaders },
    },
  },
  ownValue: {
    responses: {
      200: {
        description: 'The value in this node’s memory.',
        headers: { ...valueHeaders, ...peerHeaders },
        content: valueContent,
      },
    },
  },
  changes: {
    requestHeaders: [lastEventHeader],
    responses: {
      200: {
        description: 'Events as they happen: one line of JSON each, or server-sent events for `EventSource`.',
        content: { 'application/x-ndjson': schemaOf('WatchEvent'), 'text/event-stream': {} },
      },
    },
  },
  results: {
    responses: {
      200: {
        description:
          'Results as they change: one line of JSON each, or server-sent events. Empty lines are heartbeats.',
        content: { 'application/x-ndjson': schemaOf('LiveEvent'), 'text/event-stream': {} },
      },
    },
  },
  written: {
    requestHeaders: writeConditions,
    responses: { 200: { description: 'Kafka has the write.', content: jsonContent('Written') } },
  },
  rows: {
    responses: { 200: { description: 'The result.', content: { ...jsonContent('SqlResult'), 'text/csv': {} } } },
  },
  sqlTables: { responses: { 200: { description: 'The tables.', content: jsonContent('SqlTables') } } },
  versions: { responses: { 200: { description: 'Versions of the key.', content: jsonContent('HistoryPage') } } },
  rehomed: {
    responses: {
      200: { description: 'What nodes had agreed on before, and have now.', content: jsonContent('Rehomed') },
    },
  },
  outcomes: { responses: { 200: { description: 'The outcome of each group.', content: { 'application/json': {} } } } },
  held: {
    responses: {
      200: { description: 'A line of JSON, then the values.', content: { 'application/octet-stream': {} } },
    },
  },
  values: {
    responses: {
      200: {
        description: 'One result for each key, in their order.',
        headers: positionsHeader,
        content: jsonContent('BatchAnswers'),
      },
    },
  },
  matches: {
    responses: { 200: { description: 'The matches.', headers: positionsHeader, content: jsonContent('QueryPage') } },
  },
  entries: {
    responses: {
      200: {
        description: 'Entries in byte order of their keys.',
        headers: positionsHeader,
        content: jsonContent('ScanPage'),
      },
    },
  },
};

import { type ErrorCode, errorTable } from '../../runtime/errors.ts';
import { idempotencyKeyLengthMax } from '../../table/api/table-api.ts';
import { schemas } from './openapi-schemas.ts';
import type { Operation, PageResult, ResultName } from './operation.ts';
import { isAudited } from './operation.ts';
import { headersAlias, key as requiredKey } from './parameters.ts';
import { apiRoutes } from './routes.ts';

type Json = Readonly<Record<string, unknown>>;

const binary = { schema: { type: 'string', format: 'binary' } };
const text = { schema: { type: 'string' } };
const anyObject = { 'application/json': { schema: { type: 'object' } } };

/**
 * Returns the API's description (OpenAPI 3.1), which nodes serve at /openapi.json. Paths, methods and parameters come
 * from the route table.
 */
export function openApi(version: string, valueBytesMax: number): Json {
  const bodies = {
    value: {
      description: `The value, up to ${valueBytesMax} bytes, in place of the parameter. JSON is checked and stored in the table’s format. Bytes are stored as they are.`,
      // JSON comes first, because some client generators use only the first media type.
      content: { ...jsonContent('Row'), 'application/octet-stream': binary },
    },
    bytes: {
      description: `The value, up to ${valueBytesMax} bytes, in place of the parameter. The table’s format does not check it.`,
      content: { 'application/octet-stream': binary },
    },
    patch: {
      description: `A JSON merge patch (RFC 7396), up to ${valueBytesMax} bytes. The value keeps its expiry unless ttlMs is given. Without a body, only the expiry changes.`,
      content: { 'application/merge-patch+json': { schema: { type: 'object' } } },
    },
    row: { required: true, description: 'The fields that the view lets clients write.', content: jsonContent('Row') },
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
    log: { required: true, description: 'What to find, and where.', content: jsonContent('LogQuery') },
    diff: { required: true, description: 'The range, and the rows in it.', content: jsonContent('DiffQuery') },
    undo: { required: true, description: 'The range, and the rows in it.', content: jsonContent('UndoQuery') },
    sql: {
      required: true,
      description: 'The statement. A body of text is the statement alone.',
      content: jsonContent('SqlStatement'),
    },
    mcp: {
      required: true,
      description: 'One message of JSON-RPC.',
      // openapi-generator needs `additionalProperties` here, or it writes ambiguous Java methods that do not compile.
      content: { 'application/json': { schema: { type: 'object', additionalProperties: true } } },
    },
    question: { required: true, description: 'Keys or a range of keys.', content: anyObject },
  };
  const describe = (operationId: string, operation: Operation): Json => {
    const { summary, query, body, returns, errors } = operation;
    const { requestHeaders = [], responses: own } =
      typeof returns === 'string' ? results[returns] : pageResult(returns);
    const namesTopic = !operation.isForPeers && (operation.findTable !== undefined || body === 'sql');
    const responses = namesTopic ? withTopicId(own) : own;
    const parameters = Object.entries(query.parameters).map(([name, parameter]) => {
      const { description, schema } = parameter;
      const shown = name === 'headers' ? headersAlias : name;
      return { name: shown, in: 'query', ...(parameter === requiredKey && { required: true }), description, schema };
    });
    const headers = [
      ...('consistency' in query.parameters ? [positionHeader] : []),
      ...requestHeaders,
      ...(namesTopic ? [topicIdHeader] : []),
    ];
    return {
      operationId,
      summary,
      ...(parameters.length > 0 && { parameters: [...parameters, ...headers] }),
      ...(body !== undefined && { requestBody: bodies[operationId === 'putBytes' ? 'bytes' : body] }),
      responses: {
        ...responses,
        ...problems([...commonErrors(operation), ...errors, ...(namesTopic ? topicErrors(operation) : [])]),
      },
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
    info: {
      title: 'bitacora',
      version,
      description:
        'bitacora is a database over Kafka topics: it keeps them in memory as tables, for look-ups, queries, SQL and live results.',
    },
    // The empty entry is for nodes without an ACCESS_FILE, which need no login.
    security: [{}, { basic: [] }, { bearer: [] }],
    paths: Object.fromEntries(paths),
    components: { schemas, securitySchemes },
  };
}

function withTopicId(responses: Result['responses']): Result['responses'] {
  const all = Object.entries(responses as Readonly<Record<number, { headers?: Json }>>);
  return Object.fromEntries(
    all.map(([status, each]) => [status, { ...each, headers: { ...each.headers, ...topicIdHeaders } }]),
  );
}

/** Returns the errors for a request that names the id of another topic. */
function topicErrors({ needs }: Operation): ErrorCode[] {
  return needs === 'write'
    ? ['condition_failed', 'not_caught_up']
    : ['position_unknown', 'log_unavailable', 'not_caught_up'];
}

/** Removes the bodies from the responses to HEAD, because a generated client would try to parse them. */
function withoutBodies(operation: Json): Json {
  const responses = Object.entries(operation.responses as Readonly<Record<string, Json>>);
  return {
    ...operation,
    responses: Object.fromEntries(responses.map(([status, { content, ...rest }]) => [status, rest])),
  };
}

/** Returns the errors that follow from an operation's rights, parameters and body. */
function commonErrors({ needs, query: { parameters }, body, returns }: Operation): ErrorCode[] {
  const login = needs === 'nothing' ? [] : (['too_many_requests', 'login_required', 'issuer_unavailable'] as const);
  if (typeof returns !== 'string') return needs === 'status' ? [...login, 'access_denied'] : [...login];
  const makesValue = body === 'value' || body === 'patch' || body === 'row';
  return [
    ...login,
    'access_denied',
    'overloaded',
    ...(isAudited(body) ? (['audit_unavailable'] as const) : []),
    ...(['parameter_unknown', 'parameter_invalid', 'uri_too_long', 'origin_not_allowed', 'host_not_allowed'] as const),
    ...('table' in parameters ? (['table_unknown'] as const) : []),
    ...(parameters.key === requiredKey ? (['key_missing'] as const) : []),
    ...('key' in parameters ? (['key_empty', 'key_too_long', 'key_encoding', 'schema_unavailable'] as const) : []),
    ...('consistency' in parameters
      ? (['position_unknown', 'position_not_reached', 'log_unavailable', 'quota_exceeded'] as const)
      : []),
    ...('maxStaleMs' in parameters ? (['too_stale'] as const) : []),
    ...(returns === 'written' || returns === 'inserted' ? writeErrors : []),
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
  'quota_exceeded',
  'topic_unusable',
  'swap_in_progress',
  'owner_changed',
  'write_outcome_unknown',
] as const;

/** Groups the error codes by HTTP status, and returns one OpenAPI response for each status. */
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
const topicIdHeader = {
  name: 'Bitacora-Topic-Id',
  in: 'header',
  description:
    'The topic id that came with the version, the positions or the previous page. If the table has another topic now, a read gets 409 and a write 412.',
  schema: { type: 'string' },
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
  'Bitacora-Stale-Ms': 'The age of the data, if it exceeds READY_LAG_MAX_MS or the node serves only its snapshot.',
  ETag: 'Identifies this version in this representation.',
});
const topicIdHeaders = headers({
  'Bitacora-Topic-Id': 'Tells the topic from others of the same name. Send it back with versions and positions.',
});
const peerHeaders = headers({
  'Bitacora-Caught-Up': 'Whether the node has read all of the partition that was there when it started.',
  'Bitacora-Topic': 'The Kafka cluster’s id and the topic, CLUSTER/TOPIC.',
});
const positionsHeader = headers({
  'Bitacora-Position': 'partition:position of each partition; absent when it would be long.',
});
const valueContent = { ...jsonContent('Value'), 'application/octet-stream': binary, 'text/plain': text };

interface Result {
  readonly requestHeaders?: readonly object[];
  readonly responses: Readonly<Record<number, object>>;
}

function pageResult({ mediaType, statuses, schema }: PageResult): Result {
  const untyped = mediaType === 'application/json' ? anyObject : { [mediaType]: text };
  const content = schema === undefined ? untyped : jsonContent(schema as keyof typeof schemas);
  const responses = Object.entries(statuses).map(([status, description]) => {
    return [status, { description, ...(status !== '202' && { content }) }];
  });
  return { responses: Object.fromEntries(responses) };
}

const securitySchemes = {
  basic: { type: 'http', scheme: 'basic', description: 'The name and the token.' },
  bearer: { type: 'http', scheme: 'bearer', description: 'The token.' },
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
        content: { 'application/x-ndjson': schemaOf('WatchEvent'), 'text/event-stream': text },
      },
    },
  },
  results: {
    responses: {
      200: {
        description:
          'Results as they change: one line of JSON each, or server-sent events. Empty lines are heartbeats. A WebSocket to this path gets the same lines, and its later messages add and remove queries.',
        content: { 'application/x-ndjson': schemaOf('LiveEvent'), 'text/event-stream': text },
      },
    },
  },
  logLines: {
    responses: {
      200: {
        description: 'Lines of entries and of progress, and a last line with the result or an error.',
        content: { 'application/x-ndjson': schemaOf('LogLine') },
      },
    },
  },
  pastValue: { responses: { 200: { description: 'The value at that moment.', content: jsonContent('PastValue') } } },
  diffLines: {
    responses: {
      200: {
        description: 'Lines of progress, of the histogram and of rows, and a last line with the result or an error.',
        content: { 'application/x-ndjson': schemaOf('DiffLine') },
      },
    },
  },
  written: {
    requestHeaders: writeConditions,
    responses: { 200: { description: 'Kafka has the write.', content: jsonContent('Written') } },
  },
  inserted: {
    requestHeaders: [
      {
        name: 'Idempotency-Key',
        in: 'header',
        required: true,
        description: 'A new text for each row, such as a UUID, and the same one for a retry.',
        schema: { type: 'string', minLength: 1, maxLength: idempotencyKeyLengthMax },
      },
    ],
    responses: { 200: { description: 'Kafka has the row.', content: jsonContent('Inserted') } },
  },
  rows: {
    responses: { 200: { description: 'The result.', content: { ...jsonContent('SqlResult'), 'text/csv': text } } },
  },
  sqlTables: { responses: { 200: { description: 'The tables.', content: jsonContent('SqlTables') } } },
  versions: { responses: { 200: { description: 'Versions of the key.', content: jsonContent('HistoryPage') } } },
  rehomed: {
    responses: {
      200: { description: 'What nodes had agreed on before, and have now.', content: jsonContent('Rehomed') },
    },
  },
  outcomes: { responses: { 200: { description: 'The outcome of each group.', content: anyObject } } },
  held: {
    responses: {
      200: { description: 'A line of JSON, then the values.', content: { 'application/octet-stream': binary } },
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

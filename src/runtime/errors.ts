/**
 * Every error that users can see: its stable code, its HTTP status (RFC 9110), a title, and what to do about it.
 * docs/reference/OPERATIONS.md is made from this table, so `cure` is Markdown with links as they are in that page.
 */
export const errorTable = {
  request_malformed: {
    status: 400,
    title: 'The request is malformed',
    cure: 'Fix the client, or the proxy between it and the node.',
  },
  key_missing: { status: 400, title: 'The request has no key', cure: 'Add `key=` to the query.' },
  key_empty: { status: 400, title: 'The key is empty', cure: 'Use a key of at least one byte.' },
  key_too_long: {
    status: 400,
    title: 'The key is too long',
    cure: 'Use a key of at most 65,536 bytes, for example a hash of the long one.',
  },
  key_encoding: {
    status: 400,
    title: 'The key is not valid percent-encoding',
    cure: "Encode the key with your language's URL encoder; a percent sign is `%25`.",
  },
  key_reserved: {
    status: 400,
    title: 'The key is reserved',
    cure: 'Use another key. Those that begin with a zero byte and `bitacora/` are for the nodes.',
  },
  value_missing: {
    status: 400,
    title: 'The request has no value',
    cure: 'Send a body, or `value=`. To delete, use `DELETE`.',
  },
  value_ambiguous: { status: 400, title: 'The request has two values', cure: 'Send the body or `value=`, not both.' },
  body_unexpected: {
    status: 400,
    title: 'The request takes no body',
    cure: 'Send it without a body. `PATCH` takes only a [merge patch](../API.md#changing-fields), with its content type.',
  },
  parameter_unknown: {
    status: 400,
    title: 'Unknown parameter',
    cure: 'Correct its name; `detail` lists the known ones. An `&` in a key or value is `%26`.',
  },
  parameter_repeated: { status: 400, title: 'A parameter is repeated', cure: 'Send it once.' },
  parameter_invalid: {
    status: 400,
    title: 'A parameter or header has an invalid value',
    cure: 'See `detail` for the valid ones.',
  },
  login_required: {
    status: 401,
    title: 'The request has no valid token',
    cure: "Send a token of the node's `ACCESS_FILE`; see [Log in](../ACCESS.md#log-in).",
  },
  access_denied: {
    status: 403,
    title: 'The token does not allow this',
    cure: "Use another token, or add the right to the node's `ACCESS_FILE`.",
  },
  origin_not_allowed: {
    status: 403,
    title: 'A web page of another site sent the request',
    cure: "Call the API from your application's server, or set `ALLOWED_ORIGINS`; see [web pages](../API.md#web-pages).",
  },
  host_not_allowed: {
    status: 403,
    title: 'The request is for a host name that this node does not know',
    cure: 'Use `localhost` or an IP address, or set `NODENAME`; see [web pages](../API.md#web-pages).',
  },
  read_only: {
    status: 403,
    title: 'This node takes no writes',
    cure: 'Write to a node without `READ_ONLY=true`, or remove the table’s `readOnly`. With `VALUE_FORMAT=debezium`, change the row in the database. With `keep: rows`, write to the topic. A view takes only the writes for which it [has rules](../VIEWS.md#writes).',
  },
  topic_unreadable: {
    status: 403,
    title: 'The topic cannot be read',
    cure: 'Under [`bitacora explore`](../EXPLORE.md), give the login the rights Read and Describe on the topic. A table with `keepFields` or `keepWhere` refuses [queries over its log](../LOG.md#on-a-node).',
  },
  key_not_found: {
    status: 404,
    title: 'Key not found',
    cure: 'Nothing: the key was never written, was deleted, or has expired.',
  },
  table_unknown: {
    status: 404,
    title: 'No such table',
    cure: 'Correct `table`; `detail` lists the tables of this node.',
  },
  path_not_found: {
    status: 404,
    title: 'Path not found',
    cure: 'Correct the path; case, double slashes and slashes at the end matter.',
  },
  message_unknown: {
    status: 404,
    title: 'Unknown protocol message',
    cure: "Avro only: compare the client's protocol with the node's.",
  },
  method_not_allowed: { status: 405, title: 'Method not allowed', cure: 'Use a method that `Allow` lists.' },
  value_not_text: {
    status: 406,
    title: 'The value is not text',
    cure: 'Avro only, in the original protocol: read the value over HTTP or in the other protocol.',
  },
  request_timeout: {
    status: 408,
    title: 'The request did not arrive in time',
    cure: 'Send it again; the node did not process it.',
  },
  position_unknown: {
    status: 409,
    title: 'The request’s position or topic id does not belong to the table’s topic',
    cure: "Continue with the positions in this response's `Bitacora-Position` and its `Bitacora-Topic-Id`, or start a new session. Begin a scan or a query again without `after`.",
  },
  value_not_json: {
    status: 409,
    title: 'The stored value is not JSON, so a patch cannot change it',
    cure: 'Replace the value with `PUT`, or check `VALUE_FORMAT`.',
  },
  rehome_refused: {
    status: 409,
    title: 'The homes of keys cannot be changed now',
    cure: 'Do what `detail` says, and run `bitacora rehome` again.',
  },
  position_gone: {
    status: 410,
    title: 'The changes since this position are no longer available',
    cure: 'Forget all entries, and watch again with `initial=true` and without `Last-Event-ID`. Send a query over the log again without `after`.',
  },
  past_unknown: {
    status: 410,
    title: 'The log no longer tells what the row was',
    cure: 'Use a backup. To [keep the past](../UNDO.md#keep-the-past), set `KEEP_PAST`.',
  },
  headers_gone: {
    status: 410,
    title: 'Kafka has deleted the record, so its headers are lost',
    cure: "Read the key without `headers`, or write it again. Check the topic's `cleanup.policy`.",
  },
  rule_failed: {
    status: 409,
    title: 'The view does not allow this write to this row; nothing was written',
    cure: 'Read the row again, and see `where` and `check` in the [rules of the view](../VIEWS.md#writes).',
  },
  idempotency_key_reused: {
    status: 409,
    title: 'The user has used this Idempotency-Key for another row; nothing was written',
    cure: 'Send [a new key for each row](../VIEWS.md#keys-and-retries), also in another company.',
  },
  condition_failed: {
    status: 412,
    title: 'The condition is false; nothing was written',
    cure: 'Read the key again, then decide whether to write.',
  },
  value_too_large: {
    status: 413,
    title: 'The value is too large',
    cure: "Store less, or raise `VALUE_BYTES_MAX` and the topic's `max.message.bytes`.",
  },
  body_too_large: { status: 413, title: 'The body is too large', cure: 'Request fewer keys in one batch.' },
  answer_too_large: {
    status: 413,
    title: 'The response would be too large',
    cure: 'Batches and Avro only: request the keys with this error again.',
  },
  uri_too_long: { status: 414, title: 'The URL is too long', cure: 'Send the value as the body.' },
  content_encoding_unsupported: {
    status: 415,
    title: 'Unsupported content encoding',
    cure: 'Send the bytes without `Content-Encoding`. You may store compressed bytes, and describe them in `Content-Type`.',
  },
  content_type_unsupported: {
    status: 415,
    title: 'Unsupported content type',
    cure: 'Send a batch as `Content-Type: application/json`; a value may have any type.',
  },
  expectation_unknown: {
    status: 417,
    title: 'Unsupported Expect header',
    cure: 'Send `Expect: 100-continue`, or no `Expect` at all.',
  },
  key_ambiguous: {
    status: 409,
    title: 'The key names a row that is stored under other bytes; nothing was written',
    cure: 'Write the row by its text over HTTP, or use the bytes of its latest record.',
  },
  partitions_differ: {
    status: 422,
    title: 'The keys are in several partitions; nothing was written',
    cure: 'Leave out `atomic`, or use keys with the same [tag](../API.md#writing-many-keys).',
  },
  value_mismatch: {
    status: 422,
    title: 'The value does not fit the format of the table',
    cure: 'Correct what `detail` names, or send `application/octet-stream` to store the bytes as they are.',
  },
  too_many_requests: {
    status: 429,
    title: 'The user has reached a limit; nothing was done',
    cure: 'Try again after `Retry-After`, or raise the [limit](../ACCESS.md#limits-for-each-user) that `detail` names.',
  },
  headers_too_large: {
    status: 431,
    title: 'The request headers are too large',
    cure: 'Send fewer or shorter headers.',
  },
  internal: {
    status: 500,
    title: 'Internal server error',
    cure: "Report it with the node's log. A write may have taken effect.",
  },
  condition_unsupported: {
    status: 501,
    title: 'The condition is not supported; nothing was written',
    cure: 'Use one of the [three conditions](../API.md#conditional-writes).',
  },
  watch_partial: {
    status: 501,
    title: 'This node keeps only a part of the table',
    cure: 'Upgrade the node, and Kafka to 2.8 or later. Or use `GET /rpc/watch` without `parts=all`, which [says what it covers](../CLUSTER.md#what-shard-changes).',
  },
  scan_disabled: {
    status: 501,
    title: 'Scans are disabled on this node',
    cure: 'Ask a node that runs with `ORDERED_INDEX=on`, the default.',
  },
  log_unavailable: {
    status: 503,
    title: 'Kafka is unavailable, or an open transaction blocks the partition; nothing was written',
    cure: 'Check Kafka, or end the transaction that the error names, and try again after `Retry-After`. Local reads still work.',
  },
  log_rejected: {
    status: 503,
    title: 'Kafka rejected the write; nothing was written',
    cure: "Check Kafka's authorization and configuration; `detail` has Kafka's reason.",
  },
  schema_unavailable: {
    status: 503,
    title: 'There is no schema for the key or value; nothing was written',
    cure: 'Register the schema that `detail` names, or check the registry.',
  },
  overloaded: {
    status: 503,
    title: 'Too many requests are waiting; nothing was written',
    cure: 'Try again after `Retry-After`, with fewer writes or large requests at a time.',
  },
  too_many_log_queries: {
    status: 503,
    title: 'The node is running too many queries over the log',
    cure: 'Try again after `Retry-After`, with fewer [queries over the log](../LOG.md#on-a-node) at a time.',
  },
  too_many_histories: {
    status: 503,
    title: 'The node is searching for too many histories',
    cure: 'Try again after `Retry-After`, with fewer [histories](../API.md#history) at a time.',
  },
  too_many_live_queries: {
    status: 503,
    title: 'This node has too many live queries',
    cure: 'Ask another node, use fewer different queries, or make their results smaller; see the [limits](../QUERIES.md#limits).',
  },
  quota_exceeded: {
    status: 503,
    title: 'Kafka throttles this node, which exceeds a quota; nothing was written',
    cure: 'Try again later, or raise the [quota](../PRODUCTION.md#quotas) that `detail` names.',
  },
  owner_changed: {
    status: 503,
    title: 'Another node writes to this partition now; nothing was written',
    cure: 'Try again after `Retry-After`.',
  },
  topic_unusable: {
    status: 503,
    title: 'The topic has changed; nothing was written',
    cure: 'Fix the topic: `reason` in `/health/ready` says what is wrong.',
  },
  swap_in_progress: {
    status: 503,
    title: 'The table is changing its topic; nothing was written',
    cure: 'Try again when [all nodes have switched](../TABLES.md#swap). If the node in `detail` belongs to another cluster, give each its own `CLUSTER_NAME`.',
  },
  not_caught_up: {
    status: 503,
    title: 'This node has not caught up, so it cannot tell whether the key exists',
    cure: 'Ask another node, or try again after `Retry-After`; `/health/ready` shows the progress.',
  },
  query_too_slow: {
    status: 422,
    title: 'The query takes too long',
    cure: 'Add the [index](../QUERIES.md#indexes) that `detail` names, or raise `READ_TIMEOUT_MS`.',
  },
  past_too_large: {
    status: 422,
    title: 'The changes or the log of the table exceed a limit',
    cure: 'Narrow the range; `detail` names the [limit](../UNDO.md#limits).',
  },
  moment_unclear: {
    status: 422,
    title: 'The timestamps of records contradict the time',
    cure: 'Give the undo a [position](../UNDO.md#moments); `detail` has two candidates.',
  },
  too_many_groups: {
    status: 422,
    title: 'The groups of the query exceed a limit',
    cure: 'Narrow the filter, or group by other fields; `detail` names the [limit](../QUERIES.md#limits).',
  },
  index_missing: {
    status: 422,
    title: 'An include needs an index',
    cure: 'Add the [index](../INCLUDES.md) that `detail` names.',
  },
  include_too_large: {
    status: 422,
    title: 'The includes of one entry exceed a limit',
    cure: 'Give the includes a lower `limit`, or fewer `fields`; `detail` names the [limit](../INCLUDES.md#limits).',
  },
  sql_invalid: {
    status: 400,
    title: 'The SQL statement has an error',
    cure: 'Correct the statement at `position`. `sqlState` is the code that PostgreSQL gives the error.',
  },
  sql_unsupported: {
    status: 422,
    title: 'The SQL statement is refused',
    cure: 'Do what `hint` says. SQL only reads, and has [a part of PostgreSQL](../SQL.md#the-dialect).',
  },
  sql_limit_exceeded: {
    status: 422,
    title: 'The SQL statement exceeds a limit',
    cure: 'Let it read or return less, or raise the [limit](../SQL.md#limits-and-rights) that `detail` names.',
  },
  sql_unavailable: {
    status: 503,
    title: 'SQL is busy, or its process has ended',
    cure: 'Try again after `Retry-After`. If it persists, do what `hint` says.',
  },
  sql_disabled: {
    status: 501,
    title: 'This node cannot run SQL',
    cure: 'Install the packages, or change the setting, that `detail` names. Then restart the node.',
  },
  scan_not_ready: {
    status: 503,
    title: 'This node is still sorting its keys and cannot scan yet',
    cure: 'Ask another node, or try again in some seconds.',
  },
  partition_unavailable: {
    status: 503,
    title: 'No node that keeps the partition responds',
    cure: 'The detail names the partition and its nodes. Start one of them, or try again later.',
  },
  too_stale: {
    status: 503,
    title: 'The node’s data is older than the request allows, and Kafka did not help in time',
    cure: 'Ask another node, or allow older data. If it persists, run `bitacora status`.',
  },
  position_not_reached: {
    status: 503,
    title: 'This node did not reach the requested position in time',
    cure: 'Try again or ask another node. If it persists, check the lag in `/health/ready`.',
  },
  audit_unavailable: {
    status: 503,
    title: 'The audit log cannot be written, so the request was not run',
    cure: 'Make room on the disk of the [audit log](../ACCESS.md#the-audit-log), or ask another node.',
  },
  issuer_unavailable: {
    status: 503,
    title: 'The node cannot read the keys of the identity provider',
    cure: 'Try again. If it persists, see the log of the node.',
  },
  shutting_down: { status: 503, title: 'This node is shutting down', cure: 'Send the request to another node.' },
  memory_full: {
    status: 507,
    title: 'The memory of this node is full; nothing was written',
    cure: 'Delete keys, or raise the limit that the error names: `MEMORY_MAX` or the table’s `sizeMax`. If it names tombstones, lower the topic’s `delete.retention.ms`. Deletions of rows still work.',
  },
  view_full: {
    status: 507,
    title: 'The user has too many rows or bytes in the view; nothing was written',
    cure: 'Delete rows, or raise `rowsMax` or `bytesMax` of the [view](../VIEWS.md#writes).',
  },
  write_outcome_unknown: {
    status: 504,
    title: 'Kafka did not answer in time; the write may have succeeded',
    cure: 'Read the key, or write again.',
  },
  condition_unconfirmed: {
    status: 504,
    title: 'The value was written, but the condition may have been false',
    cure: 'Read the key. To prevent this, let only nodes write to the topic.',
  },
} as const;

export type ErrorCode = keyof typeof errorTable;

/** Parts of an error's `detail` as data, for programs that act on it or word it anew. */
export interface ErrorFacts {
  /** With `query_too_slow`, a later attempt may succeed, because the query's columns are still being built. */
  readonly buildingColumns?: boolean;
  /** With `login_required`, the reason why a token is not valid. With `query`, the fault of that query. */
  readonly reason?: string;
  /** With `parameter_invalid`, the parameters of a read of the log or the past that `detail` names in quotes. */
  readonly parameters?: readonly string[];
  /** The name of the live query for which a request is refused. */
  readonly query?: string;
  /** With `value_too_large`, the view's limit that the row exceeds. */
  readonly rowBytesMax?: number;
}

interface BitacoraErrorOptions {
  readonly facts?: ErrorFacts;
  readonly cause?: unknown;
  readonly ends?: ReadonlyMap<number, number>;
  readonly current?: BitacoraError['current'];
}

/** An error that users can see. `detail` says what happened and what to do. */
export class BitacoraError extends Error {
  readonly code: ErrorCode;
  readonly detail: string;
  /**
   * Set with `position_unknown`. It has the current end of each partition for which the session's position was too
   * high.
   */
  readonly ends: ReadonlyMap<number, number> | undefined;
  /** With `condition_failed`, the key's current version, or undefined if the key has no value. */
  readonly current: { readonly partition: number; readonly offset: number } | undefined;
  readonly facts?: ErrorFacts | undefined;

  constructor(code: ErrorCode, detail: string, options: BitacoraErrorOptions = {}) {
    super(`${code}: ${detail}`, options);
    this.name = 'BitacoraError';
    this.code = code;
    this.detail = detail;
    this.facts = options.facts;
    this.ends = options.ends;
    this.current = options.current;
  }
}

export function hasCode<Code extends ErrorCode>(error: unknown, code: Code): error is BitacoraError & { code: Code } {
  return error instanceof BitacoraError && error.code === code;
}

/**
 * Calls `work` and returns its result. If it throws a `BitacoraError`, that error is returned instead. Any other error
 * is rethrown.
 */
export function orError<T>(work: () => T): T | BitacoraError {
  try {
    return work();
  } catch (error) {
    return knownError(error);
  }
}

/** Returns a caught `BitacoraError`, and throws any other error again. */
export function knownError(error: unknown): BitacoraError {
  if (error instanceof BitacoraError) return error;
  throw error;
}

/** Wraps a thrown value that `instanceof Error` would take for a result, such as an error of another realm. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown), { cause: thrown });
}

/** Returns `result`, or throws it if it is a `BitacoraError`. */
export function orThrow<T>(result: T | BitacoraError): T {
  if (result instanceof BitacoraError) throw result;
  return result;
}

/** Returns the error for the parameters that `detail` names in quotes. Commands show their flags there. */
export function invalidParameters(parameters: readonly string[], detail: string): BitacoraError {
  return new BitacoraError('parameter_invalid', detail, { facts: { parameters } });
}

export function outcomeUnknown(): BitacoraError {
  return new BitacoraError(
    'write_outcome_unknown',
    'Kafka did not answer in time. The write may take effect, now or later: read the key, or write again.',
  );
}

export function ownerChanged(): BitacoraError {
  const detail = 'Another node writes to this partition now. Nothing was written. Try again.';
  return new BitacoraError('owner_changed', detail);
}

/** The process cannot start or go on because of its environment. The message is one line for a person. */
export class FatalError extends Error {
  /** The code with which the process exits. */
  readonly exitCode: number = 1;

  constructor(message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = 'FatalError';
  }
}

/** The innermost message of an error: libraries wrap the one that matters several times. */
export function rootMessage(error: unknown): string {
  let current = error;
  for (let depth = 0; depth < 10 && current instanceof Error; depth += 1) {
    const { errors } = current as { errors?: unknown };
    if (Array.isArray(errors) && errors.length > 0) {
      current = errors[0];
    } else if (current.cause instanceof Error) {
      current = current.cause;
    } else {
      return current.message || current.name;
    }
  }
  return current instanceof Error ? current.message : String(current);
}

import { errorTable } from '../runtime/errors.ts';
import { withTopic } from './arguments.ts';
import type { ConditionData, PositionData } from './wire/database-data.ts';

interface ErrorFacts {
  readonly cause?: unknown;
  readonly current?: DatabaseError['current'];
}

/**
 * The error of a failed call. `code` is one of the error codes in docs/reference/OPERATIONS.md, or one of the client's
 * own, which have status 0:
 * - `unavailable`: no node could be reached in time, and nothing was written.
 * - `timeout`: a read was not answered in time.
 * - `closed`: the client was closed.
 *
 * The code `write_outcome_unknown` means that a write was sent and not answered. It may or may not take effect.
 */
export class DatabaseError extends Error {
  readonly code: string;
  readonly detail: string;
  /** The HTTP status of the same error: 503 when nothing was done and the call may be retried. */
  readonly status: number;
  /**
   * The key's current version, after `condition_failed`. It is undefined if the key has no value, and with other codes.
   */
  readonly current:
    | { readonly partition: number; readonly offset: number; readonly topic?: string; readonly topicId?: string }
    | undefined;

  constructor(code: string, detail: string, status = 0, options: ErrorFacts = {}) {
    super(`${code}: ${detail}`, options);
    this.name = 'DatabaseError';
    this.code = code;
    this.detail = detail;
    this.status = status;
    this.current = options.current;
  }
}

/**
 * The session's positions are not in the node's topic: the topic was recreated or has lost records, or the positions
 * belong to another topic.
 */
export class PositionUnknownError extends DatabaseError {
  /** The current ends of the affected partitions. */
  readonly ends: readonly PositionData[];

  constructor(detail: string, status: number, ends: readonly PositionData[]) {
    super('position_unknown', detail, status);
    this.ends = ends;
  }
}

/**
 * Converts a node's error response to a `DatabaseError`. The response is a string, or an Avro record of any type that
 * has the fields of `Failure`.
 */
export function errorOf(returned: unknown): DatabaseError {
  if (typeof returned === 'string') return errorOfText(returned);
  const record = returned as Record<string, unknown>;
  // An Avro error is a union of `string` and the error records. If that union has several records, avsc wraps each
  // value in an object under its type's name. An error text then arrives as `{ string: TEXT }`.
  if (typeof record.string === 'string') return errorOfText(record.string);
  const [branch, ...others] = Object.values(record);
  const isWrapped = typeof branch === 'object' && branch !== null && others.length === 0;
  const { code, status, detail, positions, current } = isWrapped ? (branch as Record<string, unknown>) : record;
  if (code === 'position_unknown' && Array.isArray(positions)) {
    const isPosition = (each: PositionData | null) =>
      Number.isInteger(each?.partition) && Number.isInteger(each?.position);
    return new PositionUnknownError(String(detail), Number(status), positions.filter(isPosition));
  }
  if (typeof code === 'string' && typeof status === 'number') {
    const { partition, offset, topic } = (current ?? {}) as Partial<ConditionData>;
    const version =
      partition === undefined || offset === undefined ? undefined : withTopic({ partition, offset }, topic);
    return new DatabaseError(code, String(detail), status, { current: version });
  }
  return new DatabaseError(
    'internal',
    'The node returned an error that this version of the client does not know.',
    500,
  );
}

function errorOfText(text: string): DatabaseError {
  const [, code, detail] = /^([a-z_]+): (.*)$/s.exec(text) ?? [];
  if (code === undefined) return new DatabaseError('internal', text, 500);
  const status = Object.hasOwn(errorTable, code) ? errorTable[code as keyof typeof errorTable].status : 500;
  return new DatabaseError(code, detail!, status);
}

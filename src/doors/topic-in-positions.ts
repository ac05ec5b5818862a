import { BitacoraError } from '../runtime/errors.ts';
import type { TableApi } from '../table/api/table-api.ts';
import type { Condition, Table } from '../table/table.ts';

// A swap gives a table another topic, in which the same offsets stand for other records. Therefore versions and
// positions carry the name of their topic, unless the topic has the same name as the table.

/**
 * The names of a table or view. For a view, `tableName` names the underlying table, whose versions and positions the
 * view shares.
 */
export type TableNames = Pick<Table, 'name' | 'topic'> & { readonly tableName?: string };

/**
 * Returns the topic that the table's versions and positions carry, or undefined if the topic has the same name as the
 * table.
 */
export function namedTopic({ name, tableName = name, topic }: TableNames): string | undefined {
  return tableName === topic ? undefined : topic;
}

/** Returns the topic behind a view, or undefined for a table. It tells a client which of its writes the view shows. */
export function viewedTopic({ name, tableName = name, topic }: TableNames): string | undefined {
  return name === tableName ? undefined : topic;
}

/**
 * Whether a client's version or position belongs to another topic than the table's. `named` is the topic that it
 * carries, if any.
 */
export function isOtherTopic(named: string | undefined, { name, tableName = name, topic }: TableNames): boolean {
  return (named ?? tableName) !== topic;
}

/**
 * The position that is used in place of one that a client got from another topic. It is past the end of every
 * partition, so the read fails and reports the real end.
 */
export const foreignPosition = Number.MAX_SAFE_INTEGER;

/**
 * The version that is used in place of one that a client got from another topic. No key has it, so the write fails and
 * reports the key's real version.
 */
export const foreignVersion: Condition = { partition: 0, offset: Number.MAX_SAFE_INTEGER };

/**
 * Returns the condition to use for a write, given the topic ids that its client has sent. A condition on a version gets
 * the topic id, so that the partition's owner checks it too. The owner may learn of a new topic before this node does.
 * If the client names another topic, the result is a condition that always fails, and an unconditional write throws
 * `condition_failed`.
 */
export function withinTopic(
  onlyIf: Condition | undefined,
  topicIds: string | undefined,
  table: TableApi,
): Condition | undefined {
  if (!table.isOtherTopic(topicIds)) {
    const isVersion = topicIds && typeof onlyIf === 'object' && onlyIf !== foreignVersion;
    return isVersion ? { ...onlyIf, topicId: table.topicId } : onlyIf;
  }
  if (onlyIf === undefined) throw writeToOtherTopic();
  return foreignVersion;
}

export function writeToOtherTopic(): BitacoraError {
  const detail =
    'The request names the id of another topic than the table has now, so nothing was written. Send the id in this response, or none.';
  return new BitacoraError('condition_failed', detail);
}

/**
 * Rewrites a `condition_failed` error to say that the client's version is from another topic than the table's, as
 * happens after a swap. Call it only in that case: such a version is replaced with one that no key has, so the write
 * fails with a misleading error. Returns other errors unchanged.
 */
export function explainVersion<E>(error: E, { topic }: TableNames): E | BitacoraError {
  if (!(error instanceof BitacoraError) || error.code !== 'condition_failed') return error;
  const detail =
    `The table has the topic "${topic}", and the version is of another topic or names none, so nothing was written. ` +
    'Read the key again, and send its version as the response has it, with its topic and topic id if it has them.';
  return new BitacoraError(error.code, detail, { current: error.current });
}

/**
 * Rewrites a `position_unknown` error to say that the client's position is from another topic than the table's, as
 * happens after a swap. Call it only in that case: such a position is replaced with one beyond every end, so the read
 * fails with a misleading error. Returns other errors unchanged.
 */
export function explainPosition<E>(error: E, { topic }: TableNames): E | BitacoraError {
  if (!(error instanceof BitacoraError) || error.code !== 'position_unknown') return error;
  const detail =
    `The table has the topic "${topic}", and the session has a position that is of another topic or names none. ` +
    'Start a new session, or continue with the positions in this response in place of the old ones.';
  return new BitacoraError(error.code, detail, { ends: error.ends ?? new Map() });
}

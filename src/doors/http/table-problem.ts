import type { BitacoraError } from '../../runtime/errors.ts';
import { explainPosition, explainVersion, namedTopic, type TableNames } from '../topic-in-positions.ts';
import { hasForeignVersion, versionTag } from './conditions.ts';
import { problemOf } from './problem.ts';
import type { RequestHead } from './request-head.ts';
import { formatPositions, hasForeignPosition, positionField } from './session-position.ts';

/**
 * Returns the response for an error of a table. Its headers have the current positions or version, if the error has
 * them, so that the client can continue from there.
 */
export function tableProblem(
  error: BitacoraError,
  request: RequestHead,
  table: TableNames | undefined,
): ReturnType<typeof problemOf> {
  const { code, detail, ends, current, facts } = table === undefined ? error : explained(error, request, table);
  const { status, fields, body } = problemOf(code, detail, facts);
  const topic = table && namedTopic(table);
  const version = current === undefined ? '' : `ETag: ${versionTag(current, topic)}\r\n`;
  return { status, fields: fields + positionField(formatPositions(ends ?? [], topic)) + version, body };
}

/**
 * Rewrites the error to name the real reason if the request's headers have a version or position from another topic, as
 * happens after a swap.
 */
export function explained(error: BitacoraError, request: RequestHead, table: TableNames): BitacoraError {
  if (error.code === 'condition_failed' && hasForeignVersion(request, table)) return explainVersion(error, table);
  const positions = request.headers['bitacora-position'];
  return positions !== undefined && hasForeignPosition(String(positions), table)
    ? explainPosition(error, table)
    : error;
}

import { BitacoraError } from '../../runtime/errors.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import type { Condition } from '../../table/table.ts';
import { foreignVersion, isOtherTopic, type TableNames, withinTopic } from '../topic-in-positions.ts';
import { type RequestHead, topicIdsOf } from './request-head.ts';
import { topicSuffix } from './session-position.ts';

/**
 * Matches the ETag `"PARTITION-OFFSET-TIMESTAMP-FORM~TOPIC_ID@TOPIC"`, whose parts after the offset are optional. It
 * captures all but the form and its checksum, which differ between bodies of one value. Nodes never send `~TOPIC_ID`.
 * The node takes it in place of the header `Bitacora-Topic-Id`, because web clients that are in use send it so.
 */
const versions = /^ *"(\d{1,9})-(\d{1,16})(?:-(-?\d{1,19}))?(?:-[^"@]*?(?:~([\w.-]{22}))?)?(?:@([\w.-]{1,249}))?" *$/;

/**
 * Returns the condition in the request's headers. Throws for an unsupported condition, because ignoring it could
 * overwrite a value.
 */
export function conditionOf({ headers }: Pick<RequestHead, 'headers'>, table: TableApi): Condition | undefined {
  if (headers['if-unmodified-since'] !== undefined) throw unsupported();
  const onlyIf = conditionFrom(headers['if-match'], headers['if-none-match'], table);
  return withinTopic(onlyIf, topicIdsOf({ headers }), table);
}

/** Whether the request's If-Match is a version of another topic. */
export function hasForeignVersion(
  { headers }: Pick<RequestHead, 'headers'>,
  table: TableNames & Pick<Partial<TableApi>, 'topicId'>,
): boolean {
  const version = versions.exec(headers['if-match'] ?? '');
  const topicId = version?.[4] ?? topicIdsOf({ headers });
  return version !== null && (isOtherTopic(version[5], table) || (!!topicId && topicId !== table.topicId));
}

/** Throws if the request's headers have a condition. A batch takes its conditions in the body. */
export function refuseCondition({ headers }: Pick<RequestHead, 'headers'>): void {
  if ((headers['if-match'] ?? headers['if-none-match'] ?? headers['if-unmodified-since']) === undefined) return;
  const detail =
    'A batch takes conditions as "ifMatch" or "ifNoneMatch" of each write, not as headers. Nothing was written.';
  throw new BitacoraError('condition_unsupported', detail);
}

export function conditionFrom(
  match: string | undefined,
  noneMatch: string | undefined,
  table: TableApi,
): Condition | undefined {
  if (match !== undefined && noneMatch !== undefined) throw unsupported();
  if (noneMatch !== undefined) {
    if (noneMatch.trim() === '*') return 'absent';
    throw new BitacoraError('condition_unsupported', 'Writes support only If-None-Match: *. Nothing was written.');
  }
  if (match === undefined) return undefined;
  if (match.trim() === '*') return 'present';
  const [, partition, offset, timestamp, topicId, topic] = versions.exec(match) ?? [];
  if (partition !== undefined && Number.isSafeInteger(Number(offset))) {
    if (isOtherTopic(topic, table)) return foreignVersion;
    const place = { partition: Number(partition), offset: Number(offset) };
    return withinTopic(
      timestamp === undefined ? place : { ...place, recordTimestampMs: Number(timestamp) },
      topicId,
      table,
    );
  }
  const detail = 'If-Match must be * or one ETag from an earlier response, with its quotes. Nothing was written.';
  throw new BitacoraError('parameter_invalid', detail);
}

function unsupported(): BitacoraError {
  const detail = 'Use one condition: If-Match: "ETAG", If-Match: * or If-None-Match: *. Nothing was written.';
  return new BitacoraError('condition_unsupported', detail);
}

/** Formats a value's version as an ETag, such as `"0-41"`, which a client can send in `If-Match`. */
export function versionTag(
  { partition, offset }: { readonly partition: number; readonly offset: number },
  topic: string | undefined,
): string {
  return `"${partition}-${offset}${topicSuffix(topic)}"`;
}

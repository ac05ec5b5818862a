import { BitacoraError } from '../../runtime/errors.ts';
import type { Condition } from '../../table/table.ts';
import { foreignVersion, isOtherTopic, type TableNames } from '../topic-in-positions.ts';
import type { RequestHead } from './request-head.ts';
import { topicSuffix } from './session-position.ts';

/**
 * Matches an ETag, `"PARTITION-OFFSET-SUFFIX@TOPIC"`, and captures the partition, the offset and the topic. `-SUFFIX`
 * and `@TOPIC` are optional. The suffix is ignored, because it differs between forms of one value, such as JSON and
 * text.
 */
const versions = /^ *"(\d{1,9})-(\d{1,16})(?:-[^"@]*)?(?:@([\w.-]{1,249}))?" *$/;

/**
 * Returns the condition in the request's headers. Throws for an unsupported condition, because ignoring it could
 * overwrite a value.
 */
export function conditionOf({ headers }: Pick<RequestHead, 'headers'>, table: TableNames): Condition | undefined {
  if (headers['if-unmodified-since'] !== undefined) throw unsupported();
  return conditionFrom(headers['if-match'], headers['if-none-match'], table);
}

/** Whether the request's If-Match is a version of another topic. */
export function hasForeignVersion({ headers }: Pick<RequestHead, 'headers'>, table: TableNames): boolean {
  const version = versions.exec(headers['if-match'] ?? '');
  return version !== null && isOtherTopic(version[3], table);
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
  table: TableNames,
): Condition | undefined {
  if (match !== undefined && noneMatch !== undefined) throw unsupported();
  if (noneMatch !== undefined) {
    if (noneMatch.trim() === '*') return 'absent';
    throw new BitacoraError('condition_unsupported', 'Writes support only If-None-Match: *. Nothing was written.');
  }
  if (match === undefined) return undefined;
  if (match.trim() === '*') return 'present';
  const [, partition, offset, topic] = versions.exec(match) ?? [];
  if (partition !== undefined && Number.isSafeInteger(Number(offset))) {
    if (isOtherTopic(topic, table)) return foreignVersion;
    return { partition: Number(partition), offset: Number(offset) };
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

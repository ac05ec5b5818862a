import type { TableFormat } from '../../../formats/format.ts';
import { shownType } from '../../../formats/kept/row-note.ts';
import type { Key, KeyVersion, TableApi } from '../../../table/api/table-api.ts';
import { namedTopic } from '../../topic-in-positions.ts';
import { topicMember } from '../json.ts';
import { LongResponse } from '../long-response.ts';
import type { TableCall } from '../operation.ts';
import { keyOf, type NamedKey } from '../parameters.ts';
import { headersJson } from '../record-headers.ts';

interface HistoryValues extends NamedKey {
  readonly limit: number;
  readonly after: string | undefined;
  readonly bytes: boolean;
}

const compactedNote =
  'Kafka has removed records from this topic, by compaction or retention, so versions may be missing.';

/** Serves `GET /rpc/history`, which lists the versions of a key. */
export async function showHistory(call: TableCall<HistoryValues>): Promise<void> {
  const { versions, jsonOf, closing } = await historyOf(call.table, keyOf(call.values), call.values);
  const json = new LongResponse(call, '', '{"versions":[');
  await json.add(versions, jsonOf);
  json.send(closing);
}

/**
 * Reads a page of a key's versions. In the result, `jsonOf` formats one version, and `closing` is the JSON text that
 * ends the response after the last version.
 */
export async function historyOf(table: TableApi, asked: Key, values: Omit<HistoryValues, keyof NamedKey>) {
  const { format } = table;
  const { key, versions, ...rest } = await table.reads.history(asked, {
    limit: values.limit,
    after: values.after,
  });
  await Promise.all(
    versions.flatMap(({ key, value, contentType }) => [
      format.key.prepare?.(key.toString('latin1')),
      value && format.value.prepare?.(value.toString('latin1'), contentType),
    ]),
  );
  const members = membersOf({ ...rest, note: rest.mayBeCompacted ? compactedNote : undefined });
  return {
    versions,
    jsonOf: (version: KeyVersion): string => versionJson(format, version, key, values.bytes),
    closing: `]${members}${topicMember(namedTopic(table))}}\n`,
  };
}

function versionJson(format: TableFormat, version: KeyVersion, counting: Buffer, withBytes: boolean): string {
  const { partition, offset, timestampMs, key, contentType, author, lost } = version;
  const value = version.isDeletion ? undefined : version.value!;
  const place = membersOf({ partition, offset, time: new Date(timestampMs), timestamp: timestampMs });
  const shown = value === undefined ? '"deleted":true' : format.value.members(value.toString('latin1'), contentType);
  const facts = membersOf({
    contentType: value && shownType(contentType),
    expiresAt: version.expiresAtMs,
    writtenAt: version.writtenAtMs,
    author,
    current: version.isCurrent || undefined,
    lost,
    spelling: key.equals(counting) ? undefined : key.toString('base64'),
    bytes: withBytes ? value?.toString('base64') : undefined,
  });
  const headers = version.headers.length === 0 ? '' : `,"headers":${headersJson(version.headers)}`;
  return `{${format.key.members(key.toString('latin1'))},${shown}${place}${facts}${headers}}`;
}

/** Returns the JSON of an object's members without the braces, each with a comma before it. */
export function membersOf(object: object): string {
  const members = JSON.stringify(object).slice(1, -1);
  return members === '' ? '' : `,${members}`;
}

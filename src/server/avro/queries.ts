import type {
  CountedData,
  CountParameters,
  GroupPageData,
  GroupParameters,
  QueryFactsData,
  QueryPageData,
  QueryParameters,
} from '../../client/wire/database-data.ts';
import { shownType } from '../../formats/kept/row-note.ts';
import { parseQuery } from '../../formats/query/query.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import type { Consistency, QueryResult } from '../../table/table.ts';
import { namedTopic } from '../other-topic.ts';
import { writableTimeMs } from './encoders.ts';

const pageOptions = { lengthMax: 4 * 1024 * 1024, showsKeys: false };
/** The TypeScript client refuses a response with more than `valuesMax` values, and an entry has about ten. */
const pageEntriesMax = 5_000;

/** The response to the message `query`. */
export async function queryPage(
  parameters: QueryParameters,
  table: TableApi,
  consistency: Consistency,
): Promise<QueryPageData> {
  const { where, sort, fields, prefix, limit } = parameters;
  const query = parseQuery({
    where,
    sort,
    fields: fields ?? undefined,
    prefix,
    limit,
    after: parameters.after ?? undefined,
  });
  const page = await table.queryPage({ ...query, limit: Math.min(limit, pageEntriesMax) }, consistency, pageOptions);
  const entries = page.entries.map(({ key, json, stored }) => {
    const { partition, offset, expiresAtMs = null } = stored;
    const contentType = shownType(stored.contentType) ?? null;
    return { key, json, partition, offset, timestampMs: writableTimeMs(stored.timestampMs), expiresAtMs, contentType };
  });
  return Object.assign(factsOf(page, table), { entries, after: page.after ?? null });
}

/** The response to the message `count`. */
export async function counted(
  { where, prefix }: CountParameters,
  table: TableApi,
  consistency: Consistency,
): Promise<CountedData> {
  const result = await table.query(parseQuery({ where, prefix, count: true }), consistency);
  return Object.assign(factsOf(result, table), { count: result.count! });
}

/** The response to the message `groups`. */
export async function groupPage(
  { group, where, sort, prefix, limit, after }: GroupParameters,
  table: TableApi,
  consistency: Consistency,
): Promise<GroupPageData> {
  const query = parseQuery({ group, where, sort, prefix, limit, after: after ?? undefined });
  const page = await table.queryPage(query, consistency, pageOptions);
  return Object.assign(factsOf(page, table), { groups: page.groups!, after: page.after ?? null });
}

function factsOf(
  { index, examined, notJson, positions }: Omit<QueryResult, 'entries' | 'after'>,
  table: TableApi,
): QueryFactsData {
  const topic = namedTopic(table) ?? null;
  return {
    index: index ?? null,
    examined,
    notJson,
    positions: positions.map((position, partition) => ({ partition, position, topic })),
    topic,
  };
}

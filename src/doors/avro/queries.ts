import type {
  CountedData,
  CountParameters,
  GroupPageData,
  GroupParameters,
  PositionData,
  QueryFactsData,
  QueryPageData,
  QueryParameters,
} from '../../client/wire/database-data.ts';
import { shownType } from '../../formats/kept/row-note.ts';
import { parseQuery } from '../../query/query.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import type { Consistency, QueryResult } from '../../table/table.ts';
import { namedTopic, viewedTopic } from '../topic-in-positions.ts';
import { writableTimeMs } from './encoders.ts';

const pageOptions = { lengthMax: 4 * 1024 * 1024, showsKeys: false };
/**
 * The most entries in a page. The TypeScript client refuses a response with more than `valuesMax` Avro values, and an
 * entry has up to 14 of them.
 */
const pageEntriesMax = 5_000;

/** Runs the query of the message `query` or `queryIncluding`, and returns the response. */
export async function queryPage(
  parameters: QueryParameters,
  table: TableApi,
  consistency: Consistency,
): Promise<QueryPageData> {
  const { where, sort, fields, prefix, limit, include } = parameters;
  const query = parseQuery({
    where,
    sort,
    fields: fields ?? undefined,
    include,
    prefix,
    limit,
    after: parameters.after ?? undefined,
  });
  const page = await table.queries.page({ ...query, limit: Math.min(limit, pageEntriesMax) }, consistency, pageOptions);
  const entries = page.entries.map(({ key, json, stored, included }) => ({
    key,
    json,
    partition: stored.partition,
    offset: stored.offset,
    timestampMs: writableTimeMs(stored.timestampMs),
    expiresAtMs: stored.expiresAtMs ?? null,
    contentType: shownType(stored.contentType) ?? null,
    included: included?.json ?? null,
    // `cut` names the lists of included rows that were truncated. The names are joined into one string, because an
    // array in each entry could exceed the client's limit on the number of Avro values in a response (`valuesMax`).
    cut: included?.cut.join() || null,
  }));
  const tables = (page.included?.tables ?? []).map((each) => ({
    table: each.name,
    positions: positionsOf(each.positions, namedTopic(each) ?? null),
  }));
  return Object.assign(factsOf(page, table), { entries, after: page.after ?? null, tables });
}

/** Runs the query of the message `count`, and returns the response. */
export async function counted(
  { where, prefix }: CountParameters,
  table: TableApi,
  consistency: Consistency,
): Promise<CountedData> {
  const result = await table.queries.page(parseQuery({ where, prefix, count: true }), consistency, pageOptions);
  return Object.assign(factsOf(result, table), { count: result.count! });
}

/** Runs the query of the message `groups`, and returns the response. */
export async function groupPage(
  { group, where, sort, prefix, limit, after }: GroupParameters,
  table: TableApi,
  consistency: Consistency,
): Promise<GroupPageData> {
  const query = parseQuery({ group, where, sort, prefix, limit, after: after ?? undefined });
  const page = await table.queries.page(query, consistency, pageOptions);
  return Object.assign(factsOf(page, table), { groups: page.groups!, after: page.after ?? null });
}

function factsOf(
  { index, examined, notJson, positions }: Omit<QueryResult, 'entries' | 'after'>,
  table: TableApi,
): QueryFactsData {
  const topic = namedTopic(table) ?? null;
  const named = positionsOf(positions, viewedTopic(table) ?? topic);
  return { index: index ?? null, examined, notJson, positions: named, topic };
}

function positionsOf(positions: readonly number[], topic: string | null): PositionData[] {
  return positions.map((position, partition) => ({ partition, position, topic }));
}

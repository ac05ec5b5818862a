import type {
  CountedData,
  CountParameters,
  QueryFactsData,
  QueryPageData,
  QueryParameters,
} from '../../client/wire/database-data.ts';
import { shownJson } from '../../formats/query/documents.ts';
import { parseQuery } from '../../formats/query/query.ts';
import { paced } from '../../runtime/turns.ts';
import type { Consistency, QueryResult } from '../../table/table.ts';
import { namedTopic } from '../other-topic.ts';
import type { ClientTable } from '../tables.ts';
import { writableTimeMs } from './encoders.ts';

/** Decoded values may be much larger than the stored ones. */
const pageLengthMax = 4 * 1024 * 1024;
/** The TypeScript client refuses a response with more than `valuesMax` values, and an entry has about ten. */
const pageEntriesMax = 5_000;

/** The response to the message `query`. */
export async function queryPage(
  parameters: QueryParameters,
  table: ClientTable,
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
  const result = await table.query(limit > pageEntriesMax ? { ...query, limit: pageEntriesMax } : query, consistency);
  const pace = paced();
  const entries: QueryPageData['entries'][number][] = [];
  let { after } = result;
  let length = 0;
  for (const [key, stored] of result.entries) {
    if (length >= pageLengthMax) {
      after = result.entries[entries.length - 1]![2];
      break;
    }
    const turn = pace();
    if (turn !== undefined) await turn;
    const { partition, offset, expiresAtMs = null, contentType = null } = stored;
    const json = shownJson(table.format.value, stored, query.fields);
    entries.push({
      key,
      json,
      partition,
      offset,
      timestampMs: writableTimeMs(stored.timestampMs),
      expiresAtMs,
      contentType,
    });
    length += json.length;
  }
  return Object.assign(factsOf(result, table), {
    entries,
    after: after === undefined ? null : query.order.format(after),
  });
}

/** The response to the message `count`. */
export async function counted(
  { where, prefix }: CountParameters,
  table: ClientTable,
  consistency: Consistency,
): Promise<CountedData> {
  const result = await table.query(parseQuery({ where, prefix, count: true }), consistency);
  return Object.assign(factsOf(result, table), { count: result.count! });
}

function factsOf({ index, examined, notJson, positions }: QueryResult, table: ClientTable): QueryFactsData {
  const topic = namedTopic(table) ?? null;
  return {
    index: index ?? null,
    examined,
    notJson,
    positions: positions.map((position, partition) => ({ partition, position, topic })),
    topic,
  };
}

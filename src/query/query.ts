import { invalid, shown } from '../formats/documents/path.ts';
import { Projection } from '../formats/documents/projection.ts';
import type { FieldTypes } from '../formats/documents/types/types.ts';
import { Filter } from './filter.ts';
import { Grouping } from './groups/grouping.ts';
import { type Cursor, Order } from './order.ts';

/** A query as a client gives it. */
export interface QueryTexts {
  /** The filter as JSON. By default, every value that is JSON matches. */
  readonly where?: string | undefined;
  /** The grouping as JSON. If it is given, the result has groups in place of entries. */
  readonly group?: string | undefined;
  readonly sort?: readonly string[] | undefined;
  readonly fields?: readonly string[] | undefined;
  readonly limit?: number | undefined;
  readonly after?: string | undefined;
  readonly prefix?: Buffer | undefined;
  readonly count?: boolean | undefined;
  /** The includes, in a form that `parseIncludes` accepts. */
  readonly include?: string | undefined;
}

export interface Query {
  readonly texts: QueryTexts;
  readonly filter: Filter;
  readonly grouping: Grouping | undefined;
  /** The sort order. In a query with `grouping`, its fields name members of the groups. */
  readonly order: Order;
  /** The fields to return, or undefined to return whole values. */
  readonly fields: Projection | undefined;
  readonly limit: number;
  readonly after: Cursor | undefined;
  readonly isCount: boolean;
  /** The name of the only index that the query may use. By default, it may use any. */
  readonly index?: string | undefined;
}

export const queryLimitMax = 10_000;
const defaultLimit = 100;

/** Parses and validates a query. Throws `parameter_invalid`. */
export function parseQuery(texts: QueryTexts): Query {
  const { where = '{}', sort = [], fields, limit = defaultLimit, after, count = false } = texts;
  const useless = count
    ? (['group', 'sort', 'fields', 'limit', 'after', 'include'] as const).find((name) => texts[name] !== undefined)
    : undefined;
  if (useless !== undefined) throw invalid(`A count returns no entries, so leave "${useless}" out.`);
  if (!isLimit(limit)) throw invalid(`"limit" must be a whole number from 1 to ${queryLimitMax}.`);
  const order = new Order(sort);
  const grouping = texts.group === undefined ? undefined : new Grouping(texts.group);
  if (grouping !== undefined) checkGrouped(grouping, order, texts);
  return {
    texts,
    filter: Filter.parse(where),
    grouping,
    order,
    fields: fields && new Projection(fields),
    limit,
    after: after === undefined ? undefined : order.parseCursor(after),
    isCount: count,
  };
}

export function isLimit(limit: number): boolean {
  return Number.isInteger(limit) && limit >= 1 && limit <= queryLimitMax;
}

/** Returns the query with its `$now` constants resolved for the time `nowMs`. */
export function queryAt<T extends Query>(query: T, nowMs: number): T {
  return query.filter.isRelative ? { ...query, filter: query.filter.at(nowMs) } : query;
}

/** Returns the query with its filter's constants and its groups adapted to the table's field types. */
export function typedQuery(query: Query, types: FieldTypes | undefined): Query {
  const filter = query.filter.typed(types);
  const grouping = query.grouping?.typed(types);
  return filter === query.filter && grouping === query.grouping ? query : { ...query, filter, grouping };
}

function checkGrouped({ names }: Grouping, order: Order, { fields, include }: QueryTexts): void {
  if (include !== undefined) throw invalid('Groups have no entries to include rows in, so leave "include" out.');
  if (fields !== undefined) throw invalid('Groups have the members that "group" names, so leave "fields" out.');
  const stranger = order.fields.find(({ path }) => !names.includes(path.name));
  if (stranger === undefined) return;
  throw invalid(`Groups cannot be sorted by ${shown(stranger.path.name)}. They have ${names.map(shown).join(', ')}.`);
}

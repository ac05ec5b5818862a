// Asks the node for the rows that the page's URL selects.

import { itemsOf, withoutSpace } from '../../formats/json/text.ts';
import { isBuildingColumns } from '../../query/hints/building-columns.ts';
import { relativeTime, withFixedTimes } from '../../query/short-filter.ts';
import type { Place } from '../base/address.ts';
import { ApiError, keyParameter, keyText, parseEntries, request, sameTopic, topicIdOf } from '../base/api.ts';
import { type Fields, fieldsOf, membersOf, type Row } from '../base/fields.ts';
import { type Context, dayMs, hasZonedDates, isoText, isTimeField, utc } from '../base/time.ts';
import { jsonOf } from './filter/conditions.ts';

export interface Page {
  rows: Row[];
  next: string | undefined;
  characters: number;
  count?: number;
  notJson?: number;
  hints?: { code: string; field: string; message: string }[];
  index?: string | null;
  examined?: number;
  completeSince?: string;
  sent: Sent;
}

/** A request. */
interface Sent {
  path: string;
  body?: string;
}

/** `onBuilding` runs before a query is tried again. */
export interface Options extends Context {
  signal: AbortSignal;
  onBuilding?: () => void;
  onHints?: (hints: Page['hints']) => void;
  /** If this is set, groups come from the log instead of memory. */
  askLog?: Ask;
}

/** Asks for groups of the rows that also meet the condition `also`. */
export type Ask = (
  members: object,
  also?: string,
) => Promise<{ groups: Fields[]; hasMore: boolean; note: string | undefined }>;

/** The response to a scan or a query. */
interface PageBody extends Omit<Page, 'rows' | 'next' | 'characters' | 'sent'> {
  entries: Row[];
  after?: string;
  afterEncoding?: string;
}

export const buildingNote =
  'The node is reading these fields into columns, which makes later queries fast. Trying again …';
const attemptsMax = 30;
export const timeAdvice = 'Write a time such as 2026-03-01 14:30, now or now-2h.';

/**
 * Whether the rows are filtered or sorted, and so need a query. Otherwise a scan is used, which also returns non-JSON
 * values.
 */
export function isQuery(search: Place) {
  return isNarrowed(search) || search.sort !== '';
}

export function isNarrowed({ search, filter, from, to }: Place) {
  return search + filter + from + to !== '';
}

/** Whether the URL filters by a relative time. */
export function followsClock({ from, to, filter }: Place) {
  const text = keyText(filter);
  return from.startsWith('now') || to.startsWith('now') || withFixedTimes(text, () => '') !== text.trimEnd();
}

/**
 * Returns the field for the histogram and the time filter: the URL's, or else the table's first time field
 * (`$record.time` is last).
 */
export function timeFieldOf({ time }: Place, table: Options['table']) {
  return keyText(time) || table?.timeFields?.[0];
}

/**
 * Returns the default sort of records, newest first. It uses the URL's `time` field, if any, so old links keep their
 * order.
 */
export function newestFirst({ time }: Place) {
  const field = /^[^-,][^,]*$/.exec(keyText(time))?.[0] ?? '$record.time';
  // The offset breaks ties, because many records share a millisecond.
  return encodeURIComponent(`-${field},-$record.offset`);
}

/** Returns a hint for a filter like `ts=2026-03-01`, which matches only midnight. */
export function midnightNote({ filter }: Place, { table, zone }: Context) {
  const found = keyText(filter).matchAll(/([^\s(=<>!]+)\s*!?=\s*"?(\d{4}-\d\d-\d\d)(?=["\s)]|$)(?! \d\d:)/g);
  const [, field, date = ''] = [...found].find(([, name = '']) => hasZonedDates(table, name)) ?? [];
  const day = utc.read(date);
  if (day === undefined) return undefined;
  const next = isoText(day.ms + dayMs).slice(0, 10);
  return `${date} means only its midnight in ${zone.name}. The whole day is ${field}>=${date} ${field}<${next}.`;
}

/** Translates the filter bar to JSON. Times without an offset are in the page's zone. Throws on a syntax error. */
export function whereOf({ filter }: Place, { table, zone }: Context) {
  return jsonOf(keyText(filter), (field, json) => {
    if (zone.name === 'UTC' || !isTimeField(table, field)) return json;
    return json.replace(/"(\d{4}-\d\d-\d\d([T ][\d:.]+)?)"/g, (quoted, text, clock) => {
      const time = (clock || hasZonedDates(table, field)) && zone.read(text);
      return time ? `"${zone.text(time.ms, time.fraction)}"` : quoted;
    });
  });
}

/** Returns a `$search` filter for each word or quoted phrase. */
export function searchFilters(text: string) {
  const words = [...text.matchAll(/"([^"]+)"?|[^\s"]\S*/g)].map(([word, phrase]) => phrase ?? word);
  return [...new Set(words)].map((word) => JSON.stringify({ $search: word }));
}

/** Returns the filters for the time range. Throws if the range is invalid. */
function rangeFilters(search: Place, { table, zone }: Context) {
  const field = timeFieldOf(search, table);
  return Object.entries({ $gte: keyText(search.from), $lt: keyText(search.to) }).flatMap(([name, text]) => {
    if (text === '') return [];
    if (field === undefined) {
      throw new Error('The address has a range of time, but this table has no field with times.');
    }
    const time = zone.read(text);
    if (!time && !relativeTime.test(text)) throw new Error(`“${text}” is not a time. ${timeAdvice}`);
    const bound = time ? zone.text(time.ms, time.fraction) : { $now: text.slice(3) || '0s' };
    return JSON.stringify({ [field]: { [name]: bound } });
  });
}

/**
 * Returns the parameters of the watch on the rows. They omit the search text and the time filter, so that editing those
 * does not restart the watch.
 */
export function watchParameters(search: Place, context: Context) {
  const json = whereOf(search, context);
  const where = encodeURIComponent(json);
  // Watch without the filter if it is too long for a URL, or has a relative time, which a watch refuses.
  const isFiltered = search.filter !== '' && where.length <= 4_000 && !json.includes('"$now"');
  return `table=${search.table}&prefix=${search.prefix}${isFiltered ? `&where=${where}` : ''}`;
}

/** Returns the body of a live query that repeats the query of a result page. */
export function liveBody({ table, prefix }: Place, { sent: { body = '' } }: Page) {
  const source = JSON.stringify({ table, prefix: keyText(prefix) || undefined });
  return `{"queries":{"page":${source.slice(0, -1)},${body.slice(1)}}}`;
}

/** @param topicId the id of the topic from which the previous page came */
export async function readPage(search: Place, limit: number, options: Options, topicId?: string) {
  const { signal } = options;
  const { table, prefix, sort, after } = search;
  // Views do not support `/rpc/scan`, so query them.
  if (isQuery(search) || options.table?.view) {
    const order = sort === '' ? undefined : keyText(sort).split(',');
    return pageOf(await query(search, { sort: order, limit, after: keyText(after) || undefined }, options), 'json');
  }
  // `order=key` sorts by decoded keys. With a prefix, the default byte order is faster.
  const range = `${prefix ? `&prefix=${prefix}` : '&order=key'}${after && `&after=${after}`}`;
  const path = `/rpc/scan?table=${table}&limit=${limit}${range}`;
  const response = await request(path, { signal, headers: sameTopic(topicId) });
  return pageOf(
    { text: await response.text(), sent: { path }, topicId: topicIdOf(response) },
    options.table?.format.value,
  );
}

export async function readCount(search: Place, options: Options): Promise<number> {
  const { count = 0, notJson = 0 } = JSON.parse((await query(search, { count: true }, options)).text);
  return isQuery(search) ? count : count + notJson;
}

export async function readAll(search: Place, limits: { rows: number; characters: number }, options: Options) {
  const rows: Row[] = [];
  let after: string | undefined = '';
  for (let characters = 0; after !== undefined && rows.length < limits.rows && characters < limits.characters; ) {
    const limit = Math.min(10_000, limits.rows - rows.length);
    const page = await readPage({ ...search, after }, limit, options, rows[0]?.topicId);
    rows.push(...page.rows);
    characters += page.characters;
    after = page.next;
  }
  return { rows, isWhole: after === undefined };
}

/** @param also a further filter */
export async function readGroups(search: Place, members: object, also: string | undefined, options: Options) {
  if (options.askLog) return options.askLog(members, also);
  const response = membersOf(withoutSpace((await query(search, members, options, also)).text));
  const hints = JSON.parse(response.get('hints') ?? '[]');
  options.onHints?.(hints);
  const note = undecodedNote(hints);
  return { groups: itemsOf(response.get('groups') ?? '[]').map(membersOf), hasMore: response.has('after'), note };
}

export function undecodedNote(hints: Page['hints']) {
  return hints?.find(({ code }) => code === 'values_undecoded')?.message;
}

/** Returns the filters in the page's URL, which must all hold. */
export function filtersOf(search: Place, context: Context) {
  return [whereOf(search, context), ...rangeFilters(search, context), ...searchFilters(keyText(search.search))];
}

/** Returns the body of a query. The filters stay text, so that their numbers keep their digits. */
export function queryBody(all: string[], members: object) {
  const filters = all.filter((each) => each !== '{}');
  const where = filters.length > 1 ? `{"$and":[${filters}]}` : (filters[0] ?? '{}');
  return `{"where":${where},${JSON.stringify(members).slice(1)}`;
}

async function query(search: Place, members: object, options: Options, also?: string) {
  const { signal, onBuilding } = options;
  const path = `/rpc/query?table=${search.table}${search.prefix && `&prefix=${search.prefix}`}`;
  const body = queryBody([...filtersOf(search, options), also ?? '{}'], members);
  const headers = { 'Content-Type': 'application/json' };
  for (let attempt = 1; ; attempt += 1) {
    try {
      const response = await request(path, { method: 'POST', headers, body, signal });
      return { text: await response.text(), sent: { path, body }, topicId: topicIdOf(response) };
    } catch (error) {
      if (!(error instanceof ApiError && isBuildingColumns(error)) || attempt === attemptsMax) throw error;
    }
    onBuilding?.();
    await new Promise((resolve) => setTimeout(resolve, 1_000));
  }
}

function pageOf(
  { text, sent, topicId }: { text: string; sent: Sent; topicId?: string | undefined },
  format: string | undefined,
): Page {
  const { entries, after, afterEncoding, ...counts } = parseEntries<PageBody>(text);
  for (const entry of entries) Object.assign(entry, { fields: fieldsOf(entry, format), topicId });
  const next = after === undefined ? undefined : keyParameter(after, afterEncoding);
  return { ...counts, rows: entries, next, characters: text.length, sent };
}

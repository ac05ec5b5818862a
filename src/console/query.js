// Asks the node for the entries that an address names.
import { ApiError, keyParameter, keyText, parseEntries, request } from './api.js';
import { jsonOf } from './conditions.js';
import { fieldsOf, itemsOf, membersOf } from './fields.js';
import { learnFields, numberAdvice, searchedFields, searchFilters } from './search.js';
import { compact } from './value.js';
import { splitConditions } from './where.js';

/**
 * @typedef {{ table: string, prefix: string, search: string, filter: string, sort: string, after: string }} Search all percent-encoded
 * @typedef {{ rows: import('./fields.js').Row[], next: string | undefined, characters: number, count?: number, notJson?: number,
 *   hints?: { code: string, field: string, message: string }[], index?: string | null, examined?: number, completeSince?: string, sent: Sent }} Page
 * @typedef {{ path: string, body?: string }} Sent a request
 * @typedef {{ fields: import('./search.js').TextFields, scope?: string | undefined }} Sample `scope` is the prefix and the filter of the rows that had the fields
 * @typedef {{ signal: AbortSignal, format: string | undefined, sample: Sample, onBuilding?: () => void }} Options `onBuilding` runs before a query is tried again
 */

export const buildingNote =
  'The node is reading these fields into columns, which makes later queries fast. Trying again …';
/** Producers give many records the same millisecond. */
export const newestFirst = encodeURIComponent('-$record.time,-$record.offset');
const attemptsMax = 30;
const sampleRows = 1_000;

/** Without a search, a filter and an order, a scan also shows the values that are not JSON. @param {Search} search */
export function isQuery({ search, filter, sort }) {
  return search !== '' || filter !== '' || sort !== '';
}

/** The filter as JSON. Throws if its syntax is wrong. @param {Search} search */
function whereOf({ filter }) {
  return jsonOf(splitConditions(keyText(filter)));
}

/** The filters for the text in the search box. @param {Search} search @param {Options} options @returns {Promise<string[]>} */
async function textFilters(search, options) {
  if (search.search === '') return [];
  const { sample } = options;
  const scope = `${search.prefix}&${search.filter}`;
  if (sample.scope !== scope) {
    const { rows } = pageOf(await query({ ...search, search: '' }, { limit: sampleRows }, options), 'json');
    // The filter alone matches nothing.
    if (rows.length === 0) return [];
    learnFields(sample.fields, rows);
    sample.scope = scope;
  }
  const fields = searchedFields(sample.fields);
  if (fields.length > 0) return searchFilters(keyText(search.search), fields);
  sample.scope = undefined;
  throw new Error(`These rows have no field with text to search. ${numberAdvice}`);
}

/** For a watch that sends every change to the result. It leaves out the search, so typing does not restart it. @param {Search} search */
export function watchParameters(search) {
  const where = encodeURIComponent(whereOf(search));
  // A long filter does not fit into a URL.
  const isFiltered = search.filter !== '' && where.length <= 4_000;
  return `table=${search.table}&prefix=${search.prefix}${isFiltered ? `&where=${where}` : ''}`;
}

/** @param {Search} search @param {number} limit @param {Options} options */
export async function readPage(search, limit, options) {
  const { signal, format } = options;
  const { table, prefix, sort, after } = search;
  if (isQuery(search)) {
    const order = sort === '' ? undefined : keyText(sort).split(',');
    return pageOf(await query(search, { sort: order, limit, after: keyText(after) || undefined }, options), 'json');
  }
  // A prefix goes by bytes, and so its keys are found fastest in their order.
  const range = `${prefix ? `&prefix=${prefix}` : '&order=key'}${after && `&after=${after}`}`;
  const path = `/rpc/scan?table=${table}&limit=${limit}${range}`;
  return pageOf({ text: await (await request(path, { signal })).text(), sent: { path } }, format);
}

/** @param {Search} search @param {Options} options */
export async function readCount(search, options) {
  const { count = 0, notJson = 0 } = JSON.parse((await query(search, { count: true }, options)).text);
  return isQuery(search) ? count : count + notJson;
}

/** Reads pages up to the limits. @param {Search} search @param {{ rows: number, characters: number }} limits @param {Options} options */
export async function readAll(search, limits, options) {
  /** @type {Page['rows']} */
  const rows = [];
  /** @type {string | undefined} */
  let after = '';
  for (let characters = 0; after !== undefined && rows.length < limits.rows && characters < limits.characters; ) {
    const page = await readPage({ ...search, after }, Math.min(10_000, limits.rows - rows.length), options);
    rows.push(...page.rows);
    characters += page.characters;
    after = page.next;
  }
  return { rows, isWhole: after === undefined };
}

/** @param {Search} search @param {object} members @param {string | undefined} also a further filter @param {Options} options */
export async function readGroups(search, members, also, options) {
  const response = membersOf(compact((await query(search, members, options, also)).text));
  const note = undecodedNote(JSON.parse(response.get('hints') ?? '[]'));
  return { groups: itemsOf(response.get('groups') ?? '[]').map(membersOf), hasMore: response.has('after'), note };
}

/** @param {Page['hints']} hints */
export function undecodedNote(hints) {
  return hints?.find(({ code }) => code === 'values_undecoded')?.message;
}

/** @param {Search} search @param {object} members @param {Options} options @param {string} [also] */
async function query(search, members, options, also) {
  const { signal, onBuilding } = options;
  const path = `/rpc/query?table=${search.table}${search.prefix && `&prefix=${search.prefix}`}`;
  const filters = [whereOf(search), also ?? '{}', ...(await textFilters(search, options))];
  // The filter stays text, so that its numbers keep their digits.
  const body = `{"where":${jsonOf(filters.filter((each) => each !== '{}'))},${JSON.stringify(members).slice(1)}`;
  const headers = { 'Content-Type': 'application/json' };
  for (let attempt = 1; ; attempt += 1) {
    try {
      const response = await request(path, { method: 'POST', headers, body, signal });
      return { text: await response.text(), sent: { path, body } };
    } catch (error) {
      if (!isBuilding(error) || attempt === attemptsMax) throw error;
    }
    onBuilding?.();
    await new Promise((resolve) => setTimeout(resolve, 1_000));
  }
}

/** The node goes on with the columns after such a refusal. @param {unknown} error */
function isBuilding(error) {
  return (
    error instanceof ApiError && error.code === 'query_too_slow' && /columns?\b.* being built/i.test(error.message)
  );
}

/** @param {{ text: string, sent: Sent }} response @param {string | undefined} format @returns {Page} */
function pageOf({ text, sent }, format) {
  const { entries, after, afterEncoding, ...counts } = parseEntries(text);
  for (const entry of entries) entry.fields = fieldsOf(entry, format);
  const next = after === undefined ? undefined : keyParameter(after, afterEncoding);
  return { ...counts, rows: entries, next, characters: text.length, sent };
}

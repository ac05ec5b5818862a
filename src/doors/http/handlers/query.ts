import { documentOf, isValid, openBrace } from '../../../formats/json/bytes.ts';
import { equalityOf } from '../../../query/equality.ts';
import { parseQuery, type Query, type QueryTexts } from '../../../query/query.ts';
import { BitacoraError, orError } from '../../../runtime/errors.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import type { QueryPage, TableApi } from '../../../table/api/table-api.ts';
import type { Consistency } from '../../../table/table.ts';
import { namedTopic } from '../../topic-in-positions.ts';
import type { BodyLimit } from '../body.ts';
import { includedMembers, positionsMember } from '../included.ts';
import { hintsMember, jsonEntry } from '../json.ts';
import { invalid, memberTexts, text } from '../json-members.ts';
import type { PlainCall } from '../operation.ts';
import { pieceOf, piecesBy } from '../reply-bytes.ts';
import { putMatch, runBody, storedFormOf } from '../run-entries.ts';
import { ageFields, formatAllPositions, positionField, sinceMember, viewField } from '../session-position.ts';
import type { FieldText } from '../transport/response-writer.ts';
import { bodyInUtf8 } from './batch-body.ts';
import { measuredOf } from './read.ts';

type Match = QueryPage['entries'][number];

const bodyBytesMax = 256 * 1024;
export const pageOptions = { lengthMax: 16 * 1024 * 1024, showsKeys: true, explains: true };
const members = ['where', 'group', 'sort', 'fields', 'limit', 'after', 'prefix', 'count', 'include'];

const beforeEntries = pieceOf('{"entries":[');
const beforePosition = pieceOf('],"position":"');
const afterPosition = piecesBy((index: string) => `","index":${JSON.stringify(index)},"examined":1}\n`);

export const queryBodyLimit: BodyLimit = {
  bytesMax: bodyBytesMax,
  code: 'body_too_large',
  detail: `The body of a query may have up to ${bodyBytesMax} bytes.`,
};

export interface QueryValues extends QueryTexts {
  readonly consistency: Consistency['level'];
  readonly maxStaleMs: number | undefined;
  readonly types?: boolean;
}

/** Serves `GET /rpc/query`. */
export function queryByParameters(call: PlainCall<QueryValues>): void | Promise<void> {
  return respond(call, call.values);
}

/** Serves `POST /rpc/query`. Any content type is taken, because the body can only be JSON. */
export function queryByBody(call: PlainCall<QueryValues>): void | Promise<void> {
  return respond(call, textsInBody(call.body ?? Buffer.alloc(0), call.values.prefix));
}

/** Returns the body's text. Throws unless it is a JSON object. */
export function objectInBody(body: Buffer, example: string): string {
  // Valid JSON is UTF-8, so only other bodies have to be converted.
  if (body[0] === openBrace && isValid(documentOf(body))) return body.toString('utf8').trimEnd();
  const json = bodyInUtf8(body).toString('utf8').trim();
  if (json.startsWith('{') && isValid(documentOf(json))) return json;
  throw new BitacoraError('request_malformed', `The body must be a JSON object, such as ${example}.`);
}

function textsInBody(body: Buffer, givenPrefix: Buffer | undefined): QueryTexts {
  const texts = memberTexts(objectInBody(body, '{"where":{"price":5}}'), members, 'the body');
  return textsOf(withoutUnset(texts), givenPrefix);
}

/**
 * Removes the nulls and empty values that generated clients send for unset members, such as `"sort":[]`. `"fields":[]`
 * is special, because it is also a valid request for values without fields. It is removed only if the query has
 * `"count":true` or a `group`. Even an empty `group` is enough, because it shows that the client sends empty defaults.
 */
export function withoutUnset(texts: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const takesFields = !texts.has('group') && texts.get('count') !== 'true';
  const isUnset = (name: string, json: string): boolean => {
    if (json === 'null') return name === 'include' || name === 'fields';
    if (name === 'group') return /^\{\s*\}$/.test(json);
    return (name === 'sort' || (name === 'fields' && !takesFields)) && /^\[\s*\]$/.test(json);
  };
  let rest: Map<string, string> | undefined;
  for (const [name, json] of texts) {
    if (!isUnset(name, json)) continue;
    rest ??= new Map(texts);
    rest.delete(name);
  }
  return rest ?? texts;
}

export { members as queryMembers };

/**
 * Converts the JSON members of a query's body into the input of `parseQuery`. `givenPrefix` is the URL's parameter
 * `prefix`.
 */
export function textsOf(texts: ReadonlyMap<string, string>, givenPrefix: Buffer | undefined): QueryTexts {
  const member = (name: string): unknown => (texts.has(name) ? JSON.parse(texts.get(name)!) : undefined);
  const [after, prefix, count] = [member('after'), member('prefix'), member('count')];
  const limit = texts.get('limit');
  if (count !== undefined && typeof count !== 'boolean') throw invalid('"count" must be true or false.');
  if (prefix !== undefined && givenPrefix !== undefined) {
    throw new BitacoraError('parameter_repeated', '"prefix" is in the query and in the body; send it once.');
  }
  const include = texts.get('include');
  if (include !== undefined && !/^[[{]/.test(include)) {
    throw invalid('"include" must be an array of names, such as ["customer"], or an object.');
  }
  return {
    where: texts.get('where'),
    group: texts.get('group'),
    sort: namesIn(member('sort'), 'sort'),
    fields: namesIn(member('fields'), 'fields'),
    // JSON that is no number gives NaN.
    limit: limit === undefined ? undefined : Number(limit),
    after: after === undefined ? undefined : text(after, '"after"').toString(),
    prefix: prefix === undefined ? givenPrefix : text(prefix, '"prefix"'),
    count,
    include,
  };
}

function namesIn(value: unknown, place: string): readonly string[] | undefined {
  if (value === undefined || (Array.isArray(value) && value.every((name) => typeof name === 'string'))) return value;
  throw invalid(`"${place}" must be an array of names, such as ["${place === 'sort' ? '-' : ''}price"].`);
}

/** Answers at once if the query is local, takes little work, and has nothing to wait for. */
function respond(call: PlainCall<QueryValues>, texts: QueryTexts): void | Promise<void> {
  const { api, table, values, request, response } = call;
  const mayBeShort = values.consistency === 'local' && values.maxStaleMs === undefined && !values.types;
  if (mayBeShort && sendOnlyRow(call, texts)) return;
  const query = parseQuery(texts);
  // After an error, `respondLater` runs the query again, because `pageAtOnce` does not log refusals.
  const page = mayBeShort ? orError(() => table.queries.pageAtOnce(query, pageOptions)) : undefined;
  if (page === undefined || page instanceof BitacoraError) return respondLater(call, query);
  const { fields, body } = responseOf(table, page, table.facts.staleMs);
  api.responses.send(request, response, 200, fields, body);
}

/**
 * Answers a query for `field = value` that has one match, straight from the store and with the same bytes as
 * `responseOf` gives. Returns whether it has sent the response.
 */
function sendOnlyRow({ api, table, request, response }: PlainCall<QueryValues>, texts: QueryTexts): boolean {
  const equality = storedFormOf(table.format) && equalityOf(texts);
  if (equality === undefined) return false;
  const topic = namedTopic(table);
  let position = '';
  const isFound = table.queries.rowAtOnce(equality, (row, index, positions) => {
    runBody.clear();
    runBody.piece(beforeEntries);
    if (!putMatch(runBody, row, topic)) return false;
    position = formatAllPositions(positions, topic);
    runBody.piece(beforePosition);
    runBody.text(position, 'latin1');
    runBody.piece(afterPosition(index));
    return true;
  });
  if (isFound) api.responses.send(request, response, 200, fieldsOf(table, position, table.facts.staleMs), runBody);
  return isFound;
}

function fieldsOf(table: TableApi, position: string, ...agesMs: readonly (number | undefined)[]): FieldText {
  return `Content-Type: application/json; charset=utf-8\r\n${positionField(position)}${viewField(table)}${ageFields(table.facts, ...agesMs)}`;
}

async function respondLater({ api, table, values, request, response }: PlainCall<QueryValues>, query: Query) {
  const consistency = measuredOf(values, request, table);
  const page = await table.queries.page(query, consistency, pageOptions);
  const types = values.types ? await typesMember(table, page) : '';
  const { fields, body } = responseOf(table, page, consistency.age.staleMs, types);
  api.responses.send(request, response, 200, fields, body);
}

/** Returns the member `types` with a comma before it, or nothing if no schema is known. */
async function typesMember(table: TableApi, page: QueryPage): Promise<string> {
  const schemas = await table.queries.declaredFields(page);
  const types = new Map<string, Set<string>>();
  for (const [name, type = 'any'] of schemas.flatMap((fields) => [...fields])) {
    getOrAdd(types, name, () => new Set()).add(typeof type === 'string' ? type : 'decimal');
  }
  const lists = [...types].map(([name, each]) => [name, [...each]]);
  return lists.length === 0 ? '' : `,"types":${JSON.stringify(Object.fromEntries(lists))}`;
}

export interface QueryResponse {
  readonly fields: FieldText;
  readonly body: string;
}

export function responseOf(table: TableApi, page: QueryPage, staleMs?: number, moreMembers = ''): QueryResponse {
  const topic = namedTopic(table);
  const position = formatAllPositions(page.positions, topic);
  return {
    fields: fieldsOf(table, position, staleMs, page.included?.staleMs),
    body: `${pageJson(table, page, position, (match) => matchJson(table, match, topic), moreMembers)}\n`,
  };
}

/** Returns the JSON of a live result, on one line. It encodes only the entries that no earlier result has had. */
export function liveJson(table: TableApi, page: QueryPage): string {
  const topic = namedTopic(table);
  return pageJson(table, page, formatAllPositions(page.positions, topic), (match) => {
    // Stored JSON may have line breaks between its tokens.
    const json = match.encoded ?? matchJson(table, match, topic).replace(/[\r\n]+/g, ' ');
    if (match.isKept) match.encoded = json;
    return json;
  });
}

function matchJson({ format }: TableApi, { key, stored, json, included }: Match, topic: string | undefined): string {
  return jsonEntry(format, key, stored, { topic, valueJson: json, more: includedMembers(included) });
}

function pageJson(
  table: TableApi,
  { entries, groups, after, count, index, examined, notJson, hints, included }: QueryPage,
  position: string,
  jsonOf: (match: Match) => string,
  moreMembers = '',
): string {
  // Concatenate the entries, because `join` would copy all values once more.
  let shown = '';
  for (const match of entries) shown += shown === '' ? jsonOf(match) : `,${jsonOf(match)}`;
  // `position` and `after` go into the JSON below without escaping, because neither can contain a character that needs
  // it.
  return (
    `{"entries":[${shown}]` +
    (groups === undefined ? '' : `,"groups":[${groups.join()}]`) +
    (after === undefined ? '' : `,"after":"${after}"`) +
    (count === undefined ? '' : `,"count":${count}`) +
    `,"position":"${position}","index":${JSON.stringify(index ?? null)},"examined":${examined}` +
    positionsMember(included) +
    sinceMember(table.facts) +
    hintsMember(hints) +
    moreMembers +
    (notJson === 0 ? '}' : `,"notJson":${notJson}}`)
  );
}

import type { TableFormat } from '../../../formats/format.ts';
import { shownType } from '../../../formats/kept/row-note.ts';
import { limitsOfLog } from '../../../node/log-queries.ts';
import { type ChangeKind, changeKinds } from '../../../query/past.ts';
import { invalidParameters, orError } from '../../../runtime/errors.ts';
import type {
  ChangedRow,
  DiffRequest,
  Moment,
  PastListener,
  PastRecord,
  TableApi,
} from '../../../table/api/table-api.ts';
import { boundMsOf } from '../../../table/log/log-query.ts';
import { namedTopic } from '../../topic-in-positions.ts';
import { base64, invalid, memberTexts, text } from '../json-members.ts';
import { LongResponse } from '../long-response.ts';
import type { TableCall } from '../operation.ts';
import { keyOf, type NamedKey } from '../parameters.ts';
import { formatAllPositions, parsePositions } from '../session-position.ts';
import { membersOf } from './history.ts';
import { isSet } from './log.ts';
import { type Ending, errorOf, type SendLine, streamLines, whileWanted } from './log-lines.ts';
import { objectInBody } from './query.ts';

type Members = ReadonlyMap<string, string>;

const diffMembers = [
  'since',
  'until',
  'prefix',
  'prefixEncoding',
  'author',
  'headers',
  'where',
  'fields',
  'only',
  'limit',
  'bars',
];
const undoMembers = [...diffMembers, 'write', 'deleteAdded', 'ifRecords'];
const headersMax = 20;
/** A position begins with partition 0. The pattern does not match a time of day such as 0:05 or 12:00. */
const position = /^0:(0|[1-9]\d*)(@[\w.-]+)?(,\d+:\d+(@[\w.-]+)?)*$/;

/** Serves `GET /rpc/past`, which returns the value that a key had at a moment. */
export async function showPast(call: TableCall<NamedKey & { readonly asOf: string | undefined }>): Promise<void> {
  const { api, table, values } = call;
  const moment = momentOf('asOf', values.asOf, call);
  const past = table.past(limitsOfLog(api.tables));
  const { record, ...rest } = await whileWanted(call, ({ signal }) =>
    past
      .get(keyOf(values), moment, positionTextOf(table), signal)
      .catch((error) => Promise.reject(errorOf(error, signal))),
  );
  const members = `${await keyMembers(table.format, record.key)},${await valueMembers(table.format, record)}`;
  new LongResponse(call, '', '{').send(`${members}${membersOf({ topic: namedTopic(table), ...rest })}}\n`);
}

/** Serves `POST /rpc/diff`. */
export function streamDiff(call: TableCall): Promise<void> {
  const request = requestOf(call, membersIn(call, diffMembers));
  const past = call.table.past(limitsOfLog(call.api.tables), call.tables.auditLine);
  return streamLines(call, async (send, ending) =>
    JSON.stringify(await past.diff(request, listenerOf(call, send, ending))),
  );
}

/** Serves `POST /rpc/undo`. */
export function streamUndo(call: TableCall): Promise<void> {
  const given = membersIn(call, undoMembers);
  const request = {
    ...requestOf(call, given),
    writes: isSet(given, 'write'),
    deletesAdded: isSet(given, 'deleteAdded'),
    ifRecords: countIn(given, 'ifRecords', 0, Number.MAX_SAFE_INTEGER),
  };
  const past = call.table.past(limitsOfLog(call.api.tables), call.tables.auditLine);
  return streamLines(
    call,
    async (send, ending) => JSON.stringify(await past.undo(request, listenerOf(call, send, ending))),
    { writes: request.writes },
  );
}

function membersIn({ body = Buffer.alloc(0) }: TableCall, known: readonly string[]): Members {
  return memberTexts(objectInBody(body, '{"since":"1h"}'), known, 'the body');
}

function requestOf(call: TableCall, given: Members): DiffRequest {
  const textOf = (name: string): string | undefined =>
    given.has(name) ? text(JSON.parse(given.get(name)!), `"${name}"`).toString() : undefined;
  const prefix = textOf('prefix');
  const encoding = textOf('prefixEncoding');
  if (encoding !== undefined && encoding !== 'base64') throw invalid('"prefixEncoding" must be base64.');
  return {
    since: momentOf('since', textOf('since'), call),
    until: given.has('until') ? momentOf('until', textOf('until'), call) : undefined,
    prefix:
      prefix === undefined ? undefined : encoding === undefined ? Buffer.from(prefix) : base64(prefix, '"prefix"'),
    author: textOf('author'),
    headers: headersIn(JSON.parse(given.get('headers') ?? '[]')),
    where: given.get('where'),
    fields: textsIn(given, 'fields'),
    only: kindsIn(given),
    limit: countIn(given, 'limit', 0, 1_000_000_000) ?? 100,
    bars: countIn(given, 'bars', 1, 1_000) ?? 60,
    positionText: positionTextOf(call.table),
  };
}

function momentOf(name: string, given: string | undefined, { api, table }: TableCall): Moment {
  const forms = 'a time such as 2026-03-01T10:00Z, a duration such as 90m, or a position such as 0:41,1:7';
  if (given === undefined) throw invalidParameters([name], `The request needs "${name}": ${forms}.`);
  if (position.test(given)) return { positions: parsePositions(given, table) };
  const timeMs = orError(() => boundMsOf(name, given, api.clock.nowMs()));
  if (typeof timeMs === 'number') return { timeMs };
  throw invalidParameters([name], `"${name}" must be ${forms}. A time needs its date.`);
}

function positionTextOf(table: TableApi): DiffRequest['positionText'] {
  return (offsets) => formatAllPositions(offsets, namedTopic(table));
}

function headersIn(list: unknown): DiffRequest['headers'] {
  if (!Array.isArray(list) || list.length > headersMax) {
    throw invalid(`"headers" must be an array of up to ${headersMax} objects such as {"name":"release","value":"42"}.`);
  }
  return list.map((header: unknown, i) => {
    const place = `headers[${i}]`;
    const json = JSON.stringify(header);
    if (!json.startsWith('{')) throw invalid(`${place} must be an object with "name", and perhaps "value".`);
    memberTexts(json, ['name', 'value'], place);
    const { name, value } = header as Record<string, unknown>;
    return {
      name: text(name, `${place}.name`).toString(),
      value: value === undefined ? undefined : text(value, `${place}.value`).toString(),
    };
  });
}

function textsIn(given: Members, name: string): string[] | undefined {
  if (!given.has(name)) return undefined;
  const list: unknown = JSON.parse(given.get(name)!);
  if (!Array.isArray(list) || list.length === 0) {
    throw invalidParameters([name], `"${name}" must be an array with at least one text.`);
  }
  return list.map((each: unknown, i) => text(each, `${name}[${i}]`).toString());
}

function kindsIn(given: Members): ChangeKind[] | undefined {
  const kinds = textsIn(given, 'only') as ChangeKind[] | undefined;
  if (kinds === undefined || kinds.every((kind) => changeKinds.includes(kind))) return kinds && [...new Set(kinds)];
  throw invalidParameters(['only'], `"only" takes these kinds of changes: ${changeKinds.join(', ')}.`);
}

function countIn(given: Members, name: string, min: number, max: number): number | undefined {
  if (!given.has(name)) return undefined;
  const count: unknown = JSON.parse(given.get(name)!);
  if (Number.isInteger(count) && Number(count) >= min && Number(count) <= max) return Number(count);
  throw invalid(`"${name}" must be a whole number from ${min} to ${max}.`);
}

function listenerOf({ table }: TableCall, send: SendLine, ending: Ending): PastListener {
  return {
    ...ending,
    onProgress: (progress) => send(JSON.stringify({ progress })),
    onWrites: (writes) => send(JSON.stringify({ writes })),
    onRow: async (row) => send(`{"row":${await rowJson(table.format, row)}}`),
  };
}

async function rowJson(
  format: TableFormat,
  { change, action, present, fields, error, move }: ChangedRow,
): Promise<string> {
  const { row, kind, before, after } = change;
  const member = (name: string, json: string | undefined): string => (json === undefined ? '' : `,"${name}":${json}`);
  const side = async (name: string, record: PastRecord | undefined): Promise<string> =>
    member(name, record && `{${await valueMembers(format, record)}}`);
  const sidesOf = (field: (typeof change.fields)[number]): string =>
    `"name":${JSON.stringify(field.name)}${member('before', field.before)}${member('after', field.after)}`;
  const changed =
    fields?.map((field) => `{${sidesOf(field)}${member('present', field.present)},"outcome":"${field.outcome}"}`) ??
    change.fields.map((field) => `{${sidesOf(field)}}`);
  const facts = membersOf({
    change: kind,
    unproven: (kind === 'added' && change.earlier.record === undefined) || undefined,
    rewritten: change.isRewritten || undefined,
    action,
    move,
    error: error && { code: error.code, detail: error.detail },
    authors: row.authors.length === 0 ? undefined : row.authors,
  });
  const sides =
    (await side('before', before)) +
    (await side('after', after)) +
    (present === null ? ',"present":{}' : await side('present', present));
  return `{${await keyMembers(format, row.key)}${facts}${sides}${member('fields', changed.length === 0 ? undefined : `[${changed}]`)}}`;
}

async function keyMembers(format: TableFormat, key: string): Promise<string> {
  await format.key.prepare?.(key);
  return format.key.members(key);
}

async function valueMembers(format: TableFormat, record: PastRecord): Promise<string> {
  const { latin1, contentType, partition, offset, timestampMs: timestamp, expiresAtMs: expiresAt, author } = record;
  await format.value.prepare?.(latin1, contentType);
  const facts = { partition, offset, timestamp, contentType: shownType(contentType), expiresAt, author };
  return format.value.members(latin1, contentType) + membersOf(facts);
}

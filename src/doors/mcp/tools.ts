import { visitLeaves } from '../../formats/documents/types/leaves.ts';
import { documentOf } from '../../formats/json/bytes.ts';
import { withoutSpace } from '../../formats/json/text.ts';
import { queryLog, withHistory } from '../../node/log-queries.ts';
import { sqlClientOf } from '../../node/sql-client.ts';
import type { ClientTables, Tables } from '../../node/tables.ts';
import { parseQuery } from '../../query/query.ts';
import { type Right, sqlRightsOf } from '../../runtime/access.ts';
import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, orError, orThrow } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { paced } from '../../runtime/turns.ts';
import { messagesOf } from '../../sql/notice.ts';
import { type SqlService, sqlIsOff } from '../../sql/service.ts';
import type { FoundIncluding, Key, QueryPage, TableApi } from '../../table/api/table-api.ts';
import { local } from '../../table/consistency.ts';
import { historyOf } from '../http/handlers/history.ts';
import { logQuestionOf } from '../http/handlers/log.ts';
import { pageOptions, responseOf, textsOf } from '../http/handlers/query.ts';
import { moreOf } from '../http/handlers/read.ts';
import { jsonEntry, prepareEntries } from '../http/json.ts';
import { base64, invalid, text } from '../http/json-members.ts';
import { columnJson, jsonLines, jsonWriterOf } from '../http/sql-results.ts';
import { type Answer, fitting, fittingPage, limits, partOf } from './answers.ts';
import type { ToolName } from './descriptions.ts';

/**
 * The context in which MCP tools run for one client, an AI agent: its access to the tables, and the node's services.
 */
export interface Agent {
  readonly tables: Tables;
  /** The tables as this client may use them: the result of `Access.enter`, or `tables` itself. */
  readonly login: ClientTables;
  readonly sql: SqlService | undefined;
  readonly clock: Clock;
  /** Whether each result is one block of text, because the agent's host reads only the first. */
  readonly oneBlock?: boolean;
}

export interface ToolCall extends Agent {
  /** Holds the JSON of each argument. */
  readonly given: ReadonlyMap<string, string>;
  readonly signal: AbortSignal;
}

interface Tool {
  /** Returns whether the client can use the tool. This check does not log a denial of access. */
  isFor(agent: Agent): boolean;
  run(call: ToolCall): Promise<Answer>;
}

/** How long a call waits for a topic to open. The programs that run agents give up on a call after about a minute. */
const openWithinMs = 20_000;
const logWithinMs = 40_000;
/** A result of `search_log` leaves `bytes` for its report. These limits keep the cursor and the gaps within them. */
const logReport = { bytes: 8 * 1024, afterLength: 6 * 1024, gapsBytes: 4 * 1024 } as const;
const sample = { rows: 100, shownRows: 3, bytes: 24 * 1024, fieldsBytes: 16 * 1024 } as const;
const smallPages = { ...pageOptions, lengthMax: 1024 * 1024 };
const kinds: Readonly<Record<string, string>> = { '"': 'text', t: 'boolean', f: 'boolean', n: 'null' };
const readInParts = 'The tool "get" reads a large row in parts.';
const cutIncludes = 'The included lists that "cut" names have more rows. Query their tables for the rest.';
const notJsonWords = 'Some values are not JSON. No query finds or counts them, but "get" and "sql" read them.';

const mayRead = (agent: Agent): boolean => agent.tables.unopened !== undefined || readable(agent).length > 0;

export const tools: Readonly<Record<ToolName, Tool>> = {
  list_tables: { isFor: () => true, run: listTables },
  describe_table: { isFor: mayRead, run: onTable('read', describeTable) },
  get: { isFor: mayRead, run: onTable('read', get) },
  query: { isFor: mayRead, run: onTable('read', query) },
  history: {
    isFor: (agent) =>
      agent.tables.unopened !== undefined ||
      withHistory(agent.tables, agent.login).some((name) => !agent.tables.named(name).format.hasRecords),
    run: onTable('history', history),
  },
  search_log: {
    isFor: ({ tables, login }) => tables.unopened !== undefined || withHistory(tables, login).length > 0,
    run: (call) => searchLog(call, limitIn(call)),
  },
  sql: {
    isFor: ({ login, tables, sql }) =>
      sql !== undefined &&
      (login.client === undefined || sqlRightsOf(login.client.entry) !== '') &&
      orError(() => sql.check(sqlClientOf(login, tables))) === undefined,
    run: runSql,
  },
};

/** Returns the names of the tables and views that the client may read. */
function readable({ tables, login }: Agent): string[] {
  const names = [...tables.all.map(({ name }) => name), ...tables.views];
  return names.filter((name) => login.named(name, 'login').rights.mayRead);
}

async function listTables(call: ToolCall): Promise<Answer> {
  const contains = textIn(call, 'contains', '').toLowerCase();
  const after = textIn(call, 'after', '');
  const unopened = (await call.tables.unopened?.names()) ?? [];
  const all = [...new Set([...readable(call), ...withHistory(call.tables, call.login), ...unopened])].sort();
  const names = all.filter((name) => name > after && name.toLowerCase().includes(contains));
  const read = async (limit: number): Promise<string> =>
    JSON.stringify({ tables: names.slice(0, limit), after: names.length > limit ? names[limit - 1] : undefined });
  return fittingPage('tables', limits.rowsMax, read, '');
}

/**
 * Returns a tool's `run` function. It finds the table named by the argument "table", calls `work`, and adds a warning
 * if the table is stale or incomplete.
 */
function onTable(right: Right, work: (table: TableApi, call: ToolCall) => Promise<Answer>): Tool['run'] {
  return async (call) => {
    const name = textIn(call, 'table');
    await openTopic(call, name);
    const table = call.login.named(name, right);
    const { words, ...data } = await work(table, call);
    const { staleMs, completeSince = 'beginning' } = table.facts;
    const age = staleMs !== undefined && `The table is behind Kafka, and may lack the last ${staleMs} ms of changes.`;
    const coverage =
      completeSince !== 'beginning' &&
      'The table lacks older records of its topic. It has all from the "completeSince" of describe_table on.';
    return { words: [...words, age, coverage], ...data };
  };
}

/**
 * Opens the topic as a table, if this server opens topics on demand. After `openWithinMs` the call fails, but the topic
 * keeps loading.
 */
async function openTopic({ tables, signal, clock }: ToolCall, name: string): Promise<void> {
  if (tables.unopened === undefined) return;
  const waiting = new AbortController();
  const opened = tables.unopened.open(name, AbortSignal.any([signal, waiting.signal])).then(() => true);
  if (await withDeadline(opened, openWithinMs, clock)) return;
  waiting.abort();
  const { progress } = tables.all.find((table) => table.name === name)?.status() ?? {};
  const share = progress ? ` (${progress.offsetsDone} of ${progress.offsetsTotal} records)` : '';
  throw new BitacoraError('not_caught_up', `The topic "${name}" is still being read${share}. Repeat the call.`);
}

/** Describes a table. The sample comes from a query, so it reveals only what the client could read itself. */
async function describeTable(table: TableApi, { tables, signal }: ToolCall): Promise<Answer> {
  const { name, format, view } = table;
  const page = await table.queries.page(parseQuery({ limit: sample.rows }), { ...local, signal }, smallPages);
  const fields = await fieldsOf(page);
  const rows = await sampleOf(table, page);
  const shownFields = fitting(fields, sample.fieldsBytes).shown;
  const shownRows = fitting(rows, sample.bytes);
  // With SHARD, `rowCount` is left out, because a node can count only the rows of its own shard.
  const facts = JSON.stringify({
    table: name,
    ...(format.hasRecords ? { rows: 'records', completeSince: table.facts.completeSince } : { rows: 'keys' }),
    format: format.names,
    ...(view === undefined
      ? {
          rowCount: table.facts.placement.isWhole ? await table.scans.rowCount() : undefined,
          ...table.queries.timeFields,
        }
      : { viewFields: view.shown.names, ...(await table.queries.timeFieldsOfView()) }),
    notices: tables.unopened?.doubtsOf(name),
  });
  const { relations = '{}' } = table.queries;
  return {
    words: [
      `The fields are those of the first ${page.entries.length} rows, so other rows may have more.`,
      view !== undefined && 'This is a view. Queries can name only its "viewFields", and what is inside of them.',
      shownFields.length < fields.length && `The list is cut after ${shownFields.length} fields. A query shows all.`,
      shownRows.hasParts && `Some rows are too large, so "part" has only the start of their JSON. ${readInParts}`,
      page.notJson > 0 && notJsonWords,
    ],
    json: `${facts.slice(0, -1)},"relations":${relations},"fields":[${shownFields}],"sample":[${shownRows.shown}]}`,
    rows: shownRows.shown.length,
  };
}

/**
 * Returns the JSON of a few sample rows from the query's page. Queries leave out values that are not JSON, so the page
 * may be empty although the table has rows. The sample then comes from a scan, which returns any value, but only if the
 * client may read the whole table.
 */
async function sampleOf(table: TableApi, { entries, notJson }: QueryPage): Promise<string[]> {
  const { format } = table;
  const first = entries.slice(0, sample.shownRows);
  if (first.length > 0 || notJson === 0 || table.scans.totals === undefined) {
    return first.map(({ key, stored, json }) => jsonEntry(format, key, stored, { valueJson: json }));
  }
  const scanned = (await (await table.scans.rows({ limit: sample.shownRows }, local)).first())().entries;
  await prepareEntries(format, scanned);
  return scanned.map(([key, stored]) => jsonEntry(format, key, stored, {}));
}

/**
 * Lists the fields that occur in the page's rows. Each item is JSON, such as
 * `{"name":"price","kinds":["number","null"]}`.
 */
async function fieldsOf({ entries }: QueryPage): Promise<string[]> {
  const fields = new Map<string, Set<string>>();
  const pace = paced();
  for (const { json } of entries) {
    visitLeaves(documentOf(json.trim()), (field, { bytes }, at) => {
      getOrAdd(fields, field, () => new Set()).add(kinds[String.fromCharCode(bytes[at]!)] ?? 'number');
    });
    await pace();
  }
  return [...fields].map(([name, seen]) => JSON.stringify({ name, kinds: [...seen] }));
}

async function get(table: TableApi, call: ToolCall): Promise<Answer> {
  const asked = keyIn(call);
  const skip = integerIn(call, 'skip', 0, 2 ** 31, 0);
  const { include } = textsOf(call.given, undefined);
  const { format } = table;
  const row = await rowOf(table, asked, include);
  const { found } = row.reading;
  if (found === undefined) {
    return { words: ['No row has this key. A query shows how keys are written.'], json: 'null', rows: 0 };
  }
  await prepareEntries(format, [[row.key, found]]);
  const whole = withoutSpace(jsonEntry(format, row.key, found, { more: moreOf(row) }));
  const json = partOf(whole, limits.bytes, skip, { version: `${found.partition}-${found.offset}` });
  const inParts =
    'The row is cut, so "part" has a part of its JSON. While the data has "next", repeat the call with that as "skip". If "version" changes, begin again.';
  return { words: [json !== whole && inParts, !!row.included?.cut.length && cutIncludes], json, rows: 1 };
}

async function rowOf({ reads }: TableApi, asked: Key, include: string | undefined): Promise<FoundIncluding> {
  if (!Buffer.isBuffer(asked)) {
    return include === undefined ? reads.get(asked.text, local) : reads.getIncluding(asked, include, local);
  }
  if (include !== undefined) throw invalid('A key in base64 takes no "include". Find the row with a query.');
  const [row] = await reads.getMany([asked], local, limits.bytes);
  return { key: row!.key ?? asked, reading: orThrow(row!.reading) };
}

async function query(table: TableApi, call: ToolCall): Promise<Answer> {
  const texts = textsOf(call.given, undefined);
  let page!: QueryPage;
  const read = async (limit: number): Promise<string> => {
    const asked = parseQuery({ ...texts, limit: texts.count ? undefined : limit });
    page = await table.queries.page(asked, { ...local, signal: call.signal }, smallPages);
    return responseOf(table, page).body;
  };
  const [list, cure] = texts.group
    ? ['groups', 'Group by other fields.']
    : ['entries', `Name "fields". ${readInParts}`];
  const { words, ...data } = await fittingPage(list, limitIn(call), read, cure);
  const hasCutIncludes = page.entries.some(({ included }) => included?.cut.length);
  return { words: [...words, hasCutIncludes && cutIncludes, page.notJson > 0 && notJsonWords], ...data };
}

function history(table: TableApi, call: ToolCall): Promise<Answer> {
  const key = keyIn(call);
  const { after } = textsOf(call.given, undefined);
  const read = async (limit: number): Promise<string> => {
    const { versions, jsonOf, closing } = await historyOf(table, key, { limit, after, bytes: false });
    return `{"versions":[${versions.map(jsonOf)}${closing}`;
  };
  return fittingPage('versions', limitIn(call), read, 'A "limit" of 1 shows more of each.');
}

/** Ends the query after `logWithinMs`, and once the entries fill a result. The cursor then continues it. */
async function searchLog({ tables, login, given, signal, clock }: ToolCall, limit: number): Promise<Answer> {
  const members = new Map([...given, ['limit', String(limit)]]);
  if (given.get('count') === 'true') members.delete('limit');
  const question = logQuestionOf(members, () => tables.first.name, clock.nowMs());
  const entries: string[] = [];
  let bytes = 0;
  let hasParts = false;
  const late = new AbortController();
  const cancel = clock.after(logWithinMs, () => late.abort());
  const { count, groups, after, hints, report } = await queryLog(tables, login, question, {
    signal: AbortSignal.any([signal, late.signal]),
    isFull: () => bytes + limits.rowBytes > limits.listBytes - logReport.bytes,
    async onMatch(match) {
      const whole = withoutSpace(await match.json(question.request.query.fields));
      const shown = partOf(whole, limits.rowBytes);
      entries.push(shown);
      bytes += Buffer.byteLength(shown) + 1;
      hasParts ||= shown !== whole;
    },
  }).finally(cancel);
  const { complete, gaps, examined } = report;
  // Only a stream ends when the result is full. Groups and sorted entries have to be cut here.
  const [list, items] = groups === undefined ? ['entries', entries] : ['groups', groups];
  const listed = question.request.isStream
    ? { shown: entries, hasParts }
    : fitting(items, limits.listBytes - logReport.bytes);
  const hasAll = listed.shown.length === items.length;
  const isAfterLong = after !== undefined && after.length > logReport.afterLength;
  const next = hasAll && !isAfterLong ? after : undefined;
  const shownGaps = fitting(
    gaps.map((gap) => JSON.stringify(gap)),
    logReport.gapsBytes,
  ).shown;
  const head = JSON.stringify({ complete: complete && hasAll && !isAfterLong, examined, count, after: next, hints });
  return {
    words: [
      next !== undefined && 'For more, repeat the call with "after" from the data.',
      isAfterLong && 'There may be more, but a search in so many topics has no next page. Name fewer "tables".',
      shownGaps.length < gaps.length && `The data has only the first ${shownGaps.length} of ${gaps.length} gaps.`,
      !hasAll && `The result is cut after ${listed.shown.length} ${list}. Ask for fewer.`,
      late.signal.aborted && `The read was stopped after ${logWithinMs / 1_000} s. Narrow it with "since" and "until".`,
      gaps.length > 0 && 'The "gaps" in the data say what the result may lack.',
      hints.length > 0 && 'The "hints" in the data say why the result may be empty, or not what you meant.',
      (hasParts || listed.hasParts) &&
        'Some rows are too large, so "part" has only the start of their JSON. Name "fields".',
    ],
    json: `${head.slice(0, -1)},"gaps":[${shownGaps}],"${list}":[${listed.shown}]}`,
    rows: count === undefined ? listed.shown.length : 1,
  };
}

async function runSql(call: ToolCall): Promise<Answer> {
  const { sql, signal } = call;
  const client = sqlClientOf(call.login, call.tables);
  client.rights();
  if (sql === undefined) throw sqlIsOff();
  const result = await sql.run(client, { text: textIn(call, 'sql') }, { signal });
  const { columns, notices } = result;
  const writers = columns.map(jsonWriterOf);
  const rows: string[] = [];
  let bytes = 0;
  let hasMore = false;
  try {
    for (let batch = await result.next(); batch !== undefined; batch = await result.next()) {
      for (const cells of batch) {
        hasMore = rows.length === limits.rowsMax || bytes > limits.listBytes;
        if (hasMore) break;
        rows.push(jsonLines([cells as (string | null)[]], writers));
        bytes += Math.min(rows.at(-1)!.length, limits.rowBytes);
      }
      if (hasMore) break;
    }
  } finally {
    result.close();
  }
  const head = JSON.stringify({ columns: columns.map(columnJson), notices: messagesOf(notices) });
  const { shown, hasParts } = fitting(rows, Math.min(limits.listBytes, limits.bytes - Buffer.byteLength(head) - 16));
  return {
    words: [
      (hasMore || shown.length < rows.length) &&
        `The result is cut after ${shown.length} rows. Aggregate or filter, or go on with ORDER BY and OFFSET.`,
      hasParts &&
        'Some rows are too large, so "part" has only the start of their JSON. Select fewer columns, or use substr.',
      notices.length > 0 && 'The "notices" in the data say what the result may lack.',
    ],
    json: `${head.slice(0, -1)},"rows":[${shown}]}`,
    rows: shown.length,
  };
}

/** Returns a text argument, or the default `absent`. Throws if the argument is missing and has no default. */
function textIn({ given }: ToolCall, name: string, absent?: string): string {
  return text(given.has(name) ? JSON.parse(given.get(name)!) : absent, `"${name}"`).toString();
}

/**
 * Returns the argument "key". It accepts any JSON, because agents often send a key such as 42 or {"id":42} without
 * quotes.
 */
function keyIn(call: ToolCall): Key {
  const encoding = textIn(call, 'keyEncoding', 'text');
  if (encoding === 'base64') return base64(textIn(call, 'key'), '"key"');
  if (encoding !== 'text') throw invalid('"keyEncoding" must be "base64". Leave it out for a key that is text.');
  const json = call.given.get('key') ?? '"';
  return { text: Buffer.from(json.startsWith('"') ? textIn(call, 'key') : withoutSpace(json)) };
}

function limitIn(call: ToolCall): number {
  return integerIn(call, 'limit', 1, limits.rowsMax, limits.rows);
}

function integerIn({ given }: ToolCall, name: string, min: number, max: number, absent: number): number {
  const value = Number(given.get(name) ?? absent);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw invalid(`"${name}" must be a whole number from ${min} to ${max}.`);
}

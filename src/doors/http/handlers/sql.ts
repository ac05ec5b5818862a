import { itemsOf } from '../../../formats/json/text.ts';
import { sqlClientOf } from '../../../node/sql-client.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { firstNotices } from '../../../sql/limits.ts';
import type { Notice } from '../../../sql/notice.ts';
import {
  type RunOptions,
  type SqlClient,
  type SqlResult,
  type SqlService,
  sqlIsOff,
  statementBytesMax,
} from '../../../sql/service.ts';
import type { Statement } from '../../../sql/statement.ts';
import { otherTopic } from '../../../table/api/table-api.ts';
import { bounded, type Consistency } from '../../../table/consistency.ts';
import type { TableNames } from '../../topic-in-positions.ts';
import type { BodyLimit } from '../body.ts';
import { invalid, memberTexts, text } from '../json-members.ts';
import { drainedOrClosed } from '../long-response.ts';
import type { Call } from '../operation.ts';
import { topicIdsOf } from '../request-head.ts';
import { parsePositions, positionField } from '../session-position.ts';
import { positionsOf, resultCsv, resultJson, sqlProblem, tablesJson } from '../sql-results.ts';
import { tableProblem } from '../table-problem.ts';
import { type FieldText, nameTopics } from '../transport/response-writer.ts';
import { abortWhenClientLeaves } from '../transport/streams.ts';
import { bodyInUtf8 } from './batch-body.ts';
import { objectInBody } from './query.ts';
import { consistencyOf } from './read.ts';

interface SqlValues {
  readonly consistency: Consistency['level'];
  readonly maxStaleMs: number | undefined;
  readonly format: 'json' | 'csv' | undefined;
  readonly progress: boolean;
}

interface Asking {
  readonly sql: SqlService;
  readonly client: SqlClient;
  readonly signal: AbortSignal;
  /** The statement's table, if it reads only one. An error response can then carry that table's positions. */
  onlyTable?: TableNames;
  hasSentOnlyProgress?: boolean;
}

export const sqlBodyLimit: BodyLimit = {
  bytesMax: statementBytesMax,
  code: 'body_too_large',
  detail: `A statement and its parameters may have up to ${statementBytesMax} bytes.`,
};

const json: FieldText = 'Content-Type: application/json; charset=utf-8\r\n';
/** With `nosniff`, a browser hands on the first lines at once. */
const plainText: FieldText = 'Content-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n';
/** The OIDs of PostgreSQL's types json and jsonb. */
const jsonTypes = [114, 3802];
const noticesInHeadersMax = 8;

/** Serves `GET /rpc/sql`. */
export function listSqlTables(call: Call<{ readonly table: string | undefined }>): Promise<void> {
  return withSqlClient(call, async ({ sql, client, signal }) => {
    const body = await tablesJson(sql, client, call.values.table, signal);
    call.api.responses.send(call.request, call.response, 200, json, body);
  });
}

/** Serves `POST /rpc/sql`. */
export function runSql(call: Call<SqlValues>): Promise<void> {
  return withSqlClient(call, async (asked) => {
    const { api, values, request, response } = call;
    const { sql, client, signal } = asked;
    const isCsv = (values.format ?? (/text\/csv/i.test(request.headers.accept ?? '') ? 'csv' : 'json')) === 'csv';
    if (isCsv && values.progress) {
      throw new BitacoraError('parameter_invalid', 'CSV has no place for "progress". Ask for JSON, or leave it out.');
    }
    const statement = await statementOf(call, asked);
    const consistencyFor = consistenciesOf(call);
    const topicIds = new Set<string>();
    const consistency: RunOptions['consistency'] = (table, topics) => {
      if (topics.length === 1) asked.onlyTable = table;
      if (table.topicId !== undefined) nameTopics(response, [...topicIds.add(table.topicId)].join());
      const wanted = consistencyFor(table, topics);
      // Refuse a request that names another topic. Skip the check for a table in which a session has no position,
      // because the session need not know that table's topic.
      if (wanted.level === values.consistency && table.isOtherTopic(topicIdsOf(request))) {
        throw otherTopic('The request', 'Start a new session, or send the id of each table that the statement reads.');
      }
      return bounded(wanted, values.maxStaleMs);
    };
    const onLogProgress: RunOptions['onLogProgress'] = (table, progress) => {
      if (!values.progress || response.writableNeedDrain) return;
      if (!response.headersSent) api.responses.open(response, 200, plainText);
      asked.hasSentOnlyProgress = true;
      response.write(`${JSON.stringify({ progress: { table, ...progress } })}\n`);
    };
    const result = await sql.run(client, statement, { consistency, signal, onLogProgress });
    try {
      for await (const piece of isCsv ? resultCsv(result) : resultJson(result)) {
        if (signal.aborted) return void response.destroy();
        if (!response.headersSent) api.responses.open(response, 200, fieldsOf(result, isCsv));
        asked.hasSentOnlyProgress = false;
        if (!response.write(piece)) await drainedOrClosed(call);
      }
      response.end();
    } finally {
      result.close();
    }
  });
}

async function withSqlClient(call: Call, work: (asked: Asking) => Promise<void>): Promise<void> {
  const { api, tables, request, response } = call;
  const client = sqlClientOf(tables, api.tables);
  client.rights();
  if (api.sql === undefined) throw sqlIsOff();
  const leaving = new AbortController();
  const asked: Asking = { sql: api.sql, client, signal: leaving.signal };
  // The probe for a client that has left is a space, which JSON allows at the start of the next line.
  const pad = (): void => void (asked.hasSentOnlyProgress && response.write(' '));
  const stopListening = abortWhenClientLeaves(call, leaving, { clock: api.clock, pad });
  try {
    await work(asked);
  } catch (error) {
    tables.auditLine?.fail(error, leaving.signal);
    if (leaving.signal.reason instanceof BitacoraError) throw leaving.signal.reason;
    if (leaving.signal.aborted) return void response.destroy();
    const isOfTable = error instanceof BitacoraError && asked.onlyTable !== undefined;
    const problem = isOfTable ? tableProblem(error, request, asked.onlyTable) : sqlProblem(error);
    if (problem === undefined) throw error;
    if (asked.hasSentOnlyProgress) return void response.end(`{"error":${problem.body.trim()}}\n`);
    // If the response has begun, break the connection. CSV has no place for an error, and the client must not take a
    // partial result for a complete one.
    if (response.headersSent) return void response.destroy();
    api.responses.send(request, response, problem.status, problem.fields, problem.body);
  } finally {
    stopListening();
  }
}

function fieldsOf(result: SqlResult, isCsv: boolean): FieldText {
  const { tables, notices } = result;
  const positions = tables.length === 1 ? positionField(Object.values(positionsOf(result))[0]!) : '';
  const staleMs = Math.max(...tables.map((table) => table.staleMs ?? -1));
  const common = `Vary: Accept\r\n${positions}${staleMs >= 0 ? `Bitacora-Stale-Ms: ${staleMs}\r\n` : ''}`;
  if (!isCsv) return json + common;
  const noticeField = ({ message }: Notice): FieldText =>
    `Bitacora-Notice: ${message.slice(0, 500).replace(/[^ -~]/g, '?')}\r\n`;
  return `Content-Type: text/csv; charset=utf-8\r\n${common}${firstNotices(notices, noticesInHeadersMax).map(noticeField).join('')}`;
}

/**
 * Reads the statement from the body. A body that is not JSON is the SQL text, whatever its content type, because curl
 * labels bodies as forms.
 */
async function statementOf(
  { body = Buffer.alloc(0), request }: Call,
  { sql, client, signal }: Asking,
): Promise<Statement> {
  const written = bodyInUtf8(body).toString();
  if (!/^\s*\{/.test(written) && !/\bjson\b/i.test(request.headers['content-type'] ?? '')) return { text: written };
  const members = memberTexts(objectInBody(body, '{"sql":"select 1"}'), ['sql', 'parameters', 'zone'], 'the body');
  const member = (name: string): string => text(JSON.parse(members.get(name) ?? 'null'), `"${name}"`).toString();
  const zone = members.has('zone') ? member('zone') : undefined;
  // Refuse offsets such as +02:00, because PostgreSQL would invert the sign and read it as west of Greenwich.
  if (zone !== undefined && !/^[A-Za-z_]+(\/[\w+-]+)*$/.test(zone)) {
    throw invalid('"zone" must be the name of a time zone, such as Europe/Madrid.');
  }
  const statement = { text: member('sql'), settings: zone === undefined ? undefined : { timezone: zone } };
  const list = members.get('parameters') ?? '[]';
  if (!list.startsWith('[')) throw invalid('"parameters" must be an array, with the value of $1 first.');
  const items = itemsOf(list);
  const hasArrays = items.some((item) => item.startsWith('['));
  const types = hasArrays ? (await sql.describe(client, statement, { signal })).parameterTypes : [];
  const parameters = items.map((item, i) => {
    if (!item.startsWith('[') || jsonTypes.includes(types[i]!)) return parameterOf(item);
    const elements = itemsOf(item).map(parameterOf);
    return `{${elements.map((each) => (each === null ? 'NULL' : `"${each.replace(/["\\]/g, '\\$&')}"`))}}`;
  });
  return { ...statement, parameters };
}

/** Converts a JSON value to the text of a SQL parameter. Numbers keep all of their digits. */
function parameterOf(item: string): string | null {
  return item === 'null' ? null : item.startsWith('"') ? text(JSON.parse(item), 'A parameter').toString() : item;
}

/**
 * Returns a function that gives each table's consistency. If a statement reads several tables, each position applies to
 * the table whose topic it names.
 */
function consistenciesOf({ values, request }: Call<SqlValues>): NonNullable<RunOptions['consistency']> {
  const { consistency: level } = values;
  if (level !== 'session') return () => ({ level });
  // This call only checks that `Bitacora-Position` is present and well-formed.
  consistencyOf(level, request, { name: '', topic: '' });
  const entries = String(request.headers['bitacora-position']).split(',');
  const topicOf = (entry: string): string | undefined => entry.trim().split('@')[1];
  return (table, topics) => {
    if (topics.length === 1) return consistencyOf(level, request, table);
    const stray = entries.find((entry) => !topics.includes(topicOf(entry)!));
    if (stray !== undefined) {
      const detail = `The statement reads several tables, so each position must name the topic of one, as in 0:42@${table.topic}. "${stray.trim()}" does not.`;
      throw new BitacoraError('parameter_invalid', detail);
    }
    const own = entries.filter((entry) => topicOf(entry) === table.topic);
    return own.length === 0 ? { level: 'local' } : { level, positions: parsePositions(own.join(), table) };
  };
}

import { guarded, resultLine, textCell } from '../../formats/csv.ts';
import { BitacoraError, type ErrorCode } from '../../runtime/errors.ts';
import { messagesOf } from '../../sql/notice.ts';
import type { NamedColumn, SqlClient, SqlResult, SqlService } from '../../sql/service.ts';
import { SqlError } from '../../sql/sql-error.ts';
import { namedTopic } from '../topic-in-positions.ts';
import { type Problem, problemOf } from './problem.ts';
import { formatAllPositions } from './session-position.ts';

// This file formats the responses of /rpc/sql as JSON or CSV. It does not depend on an HTTP connection.

type Cell = string | null;

/**
 * Maps the OID of a PostgreSQL type to the way in which its values are formatted. Types that are not listed are
 * formatted as text.
 */
const kinds: Readonly<Record<number, 'boolean' | 'number' | 'json' | 'time'>> = {
  16: 'boolean',
  20: 'number',
  21: 'number',
  23: 'number',
  26: 'number',
  700: 'number',
  701: 'number',
  1700: 'number',
  114: 'json',
  3802: 'json',
  1114: 'time',
  1184: 'time',
};

/**
 * Maps a SQLSTATE to an error code. The first matching pattern wins. A state that matches none becomes `sql_invalid`.
 */
const codes: readonly (readonly [RegExp, ErrorCode])[] = [
  [/^(0A|25006|55P02)/, 'sql_unsupported'],
  [/^(40001|53300|57P)/, 'sql_unavailable'],
  [/^5[347]/, 'sql_limit_exceeded'],
  [/^(XX|58)/, 'internal'],
];

/**
 * Yields the result as JSON, with one row on each line. If an error occurs after the first rows, the list of rows is
 * closed, and the error follows as the member `error`.
 */
export async function* resultJson(result: SqlResult): AsyncGenerator<string> {
  const { columns, notices } = result;
  const head = JSON.stringify({
    columns: columns.map(columnJson),
    positions: positionsOf(result),
    notices: messagesOf(notices),
    noticeDetails: notices.length > 0 ? notices : undefined,
  });
  const writers = columns.map(jsonWriterOf);
  const batches = batchesOf(result);
  const { value: first = [] } = await batches.next();
  yield `${head.slice(0, -1)},"rows":[${jsonLines(first, writers)}`;
  try {
    for await (const rows of batches) yield `,${jsonLines(rows, writers)}`;
    yield '\n]}\n';
  } catch (error) {
    const { body } = sqlProblem(error) ?? problemOf('internal', 'See the log of the node.');
    yield `\n],"error":${body.trim()}}\n`;
    if (sqlProblem(error) === undefined) throw error;
  }
}

export async function* resultCsv(result: SqlResult): AsyncGenerator<string> {
  const { columns } = result;
  const line = (row: Cell[]): string => resultLine(row.map((cell, i) => csvOf(cell, columns[i]!)));
  let head = resultLine(columns.map(({ name }) => guarded(name)));
  for await (const rows of batchesOf(result)) {
    yield head + rows.map(line).join('');
    head = '';
  }
  yield head;
}

async function* batchesOf(result: SqlResult): AsyncGenerator<Cell[][], undefined> {
  for (let rows = await result.next(); rows !== undefined; rows = await result.next()) yield rows as Cell[][];
}

/** Returns the JSON of the client's tables, or of one table with its columns. */
export async function tablesJson(
  sql: SqlService,
  client: SqlClient,
  name: string | undefined,
  signal: AbortSignal,
): Promise<string> {
  sql.check(client);
  if (name === undefined) return JSON.stringify({ tables: (await client.tables()).map(({ name }) => ({ name })) });
  await client.table(name, signal);
  const { columns } = await sql.describe(client, { text: `table public."${name}"` }, { signal });
  return JSON.stringify({ tables: [{ name, columns: columns.map(columnJson) }] });
}

/** Converts an error of a SQL request to a problem document. Returns undefined if the error is a bug. */
export function sqlProblem(error: unknown): Problem | undefined {
  if (error instanceof BitacoraError) return problemOf(error.code, error.detail);
  if (!(error instanceof SqlError)) return undefined;
  const { state, message, detail, hint, remedy, position } = error.fault;
  const code = codes.find(([pattern]) => pattern.test(state))?.[1] ?? 'sql_invalid';
  const text = detail === undefined ? message : `${message}\n${detail}`;
  return problemOf(code, text, { sqlState: state, position, hint, remedy });
}

export function positionsOf({ tables }: SqlResult): Record<string, string> {
  return Object.fromEntries(
    tables.map((table) => [table.name, formatAllPositions(table.positions, namedTopic(table))]),
  );
}

export function columnJson({ name, typeName }: NamedColumn): object {
  return { name, type: typeName };
}

/** Formats rows as JSON arrays, one on each line. Plain loops take a third of the time of `map` and `join`. */
export function jsonLines(rows: readonly Cell[][], writers: readonly ((cell: string) => string)[]): string {
  let text = '';
  for (const row of rows) {
    text += text === '' ? '\n[' : ',\n[';
    for (let i = 0; i < row.length; i += 1) {
      const cell = row[i] as Cell;
      text += (i === 0 ? '' : ',') + (cell === null ? 'null' : writers[i]!(cell));
    }
    text += ']';
  }
  return text;
}

export function jsonWriterOf({ typeOid }: NamedColumn): (cell: string) => string {
  const kind = kinds[typeOid];
  if (kind === 'boolean') return (cell) => String(cell === 't');
  // Replacing line ends is safe, because JSON has them only between its tokens.
  if (kind === 'json') return (cell) => cell.replace(/[\r\n]/g, ' ');
  if (kind === 'number') return (cell) => (/\d$/.test(cell) ? cell : JSON.stringify(cell));
  return kind === 'time' ? (cell) => JSON.stringify(isoTime(cell)) : JSON.stringify;
}

function csvOf(cell: Cell, { typeOid }: NamedColumn): string {
  if (cell === null) return '';
  const kind = kinds[typeOid];
  return kind === 'boolean' ? String(cell === 't') : kind === 'time' ? isoTime(cell) : textCell(cell);
}

/** Converts PostgreSQL's text of a time to ISO 8601. Infinity and times before the year 1 stay unchanged. */
function isoTime(text: string): string {
  const [, day, time, zone = ''] = /^(\S+) ([\d:.]+)([+-][\d:]+)?$/.exec(text) ?? [];
  if (day === undefined) return text;
  return `${day}T${time}${zone === '+00' ? 'Z' : zone.length === 3 ? `${zone}:00` : zone}`;
}

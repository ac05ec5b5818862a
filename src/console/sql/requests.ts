// Asks the node for the results of statements and for the columns of tables, and quotes names and strings for SQL.

import { itemsOf, withoutSpace } from '../../formats/json/text.ts';
import type { TypeRemedy } from '../../query/hints/type-remedy.ts';
import { ApiError, json, lines, request } from '../base/api.ts';
import type { LogRead } from '../log/read.ts';

/** Says how far a statement has read the log of a table. */
export type Progress = NonNullable<LogRead['progress']> & { table: string };

export interface ColumnJson {
  name: string;
  type: string;
}

/** Each cell is JSON text, because the browser would round numbers. */
export interface Result {
  columns: ColumnJson[];
  notices: string[];
  noticeDetails?: { remedy?: TypeRemedy }[];
  rows: string[][];
  isWhole: boolean;
}

/** PostgreSQL takes these words as names only in double quotes. */
const reserved =
  `all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate collation column concurrently
constraint create cross current_catalog current_date current_role current_schema current_time current_timestamp current_user default deferrable desc
distinct do else end except false fetch for foreign freeze from full grant group having ilike in initially inner intersect into is isnull join lateral
leading left like limit localtime localtimestamp natural not notnull null offset on only or order outer overlaps placing primary references returning
right select session_user similar some symmetric system_user table tablesample then to trailing true union unique user using variadic verbose when
where window with`.split(/\s/);

export function sqlName(name: string) {
  return /^[a-z_][a-z\d_]*$/.test(name) && !reserved.includes(name) ? name : `"${name.replaceAll('"', '""')}"`;
}

/** Returns an SQL string literal. Control characters are escaped, because the editor would change line ends. */
export function sqlText(text: string) {
  const quoted = `'${text.replaceAll("'", "''")}'`;
  if (!/\p{Cc}/u.test(text)) return quoted;
  const escaped = (sign: string) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return `E${quoted.replace(/[\p{Cc}\\]/gu, escaped)}`;
}

export function isNumber({ type }: ColumnJson) {
  return /^(smallint|integer|bigint|numeric|real|double precision)[^[]*$/.test(type);
}

export function isTime({ type }: ColumnJson) {
  return /^(date|timestamp)[^[]*$/.test(type);
}

export function hasZone({ type }: ColumnJson) {
  return /^timestamp(tz|.* with time zone)$/.test(type);
}

/** Returns the tables' names, sorted, because `explore` lists open ones first. */
export async function readTables(): Promise<string[]> {
  return (await json<{ tables: { name: string }[] }>('/rpc/sql')).tables.map(({ name }) => name).sort();
}

export async function readColumns(table: string): Promise<ColumnJson[]> {
  const { tables } = await json<{ tables: [{ columns: ColumnJson[] }] }>(`/rpc/sql?table=${encodeURIComponent(table)}`);
  return tables[0].columns;
}

/** Reads a result up to the limits. Rejects if the response breaks off before that. */
export async function readResult(
  statement: { sql: string; zone: string },
  limits: { rows: number; cells: number; characters: number },
  signal: AbortSignal,
  onProgress: (progress: Progress) => void,
): Promise<Result> {
  const done = new AbortController();
  const headers = { 'Content-Type': 'application/json' };
  const options = { method: 'POST', headers, body: JSON.stringify(statement) };
  const response = await request('/rpc/sql?progress=true', {
    ...options,
    signal: AbortSignal.any([signal, done.signal]),
  });
  let result: Result | undefined;
  let characters = 0;
  try {
    for await (const part of lines(response)) {
      for (const line of part) {
        if (line.startsWith('{"error"')) throw new ApiError(response.status, JSON.parse(line).error);
        if (line.startsWith('{"progress"')) onProgress(JSON.parse(line).progress);
        else if (result === undefined) result = { notices: [], ...JSON.parse(`${line}]}`), isWhole: false };
        else if (line.startsWith(']')) {
          const { error } = JSON.parse(`{"rows":[${line}`);
          if (error !== undefined) throw new ApiError(response.status, error);
          return { ...result, isWhole: true };
        } else if (line !== '') {
          const { rows, columns } = result;
          const isFull = rows.length >= limits.rows || rows.length * columns.length >= limits.cells;
          if (isFull || characters >= limits.characters) return result;
          characters += line.length;
          rows.push(itemsOf(withoutSpace(line.replace(/^,|,$/g, ''))));
        }
      }
    }
    throw new TypeError('The response has no end.');
  } finally {
    // The node ends a statement whose connection closes.
    done.abort();
  }
}

// Asks the node for the results of statements and for the columns of tables, and quotes names and strings for SQL.
import { ApiError, json, lines, request } from '../base/api.ts';
import { itemsOf } from '../base/fields.ts';
import { compact } from '../base/value.ts';

/**
 * @typedef {{ name: string, type: string }} Column
 * @typedef {{ columns: Column[], notices: string[], rows: string[][], isWhole: boolean }} Result Each cell is JSON text, because the browser would round numbers.
 */

/** PostgreSQL takes these words as names only in double quotes. */
const reserved =
  `all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate collation column concurrently
constraint create cross current_catalog current_date current_role current_schema current_time current_timestamp current_user default deferrable desc
distinct do else end except false fetch for foreign freeze from full grant group having ilike in initially inner intersect into is isnull join lateral
leading left like limit localtime localtimestamp natural not notnull null offset on only or order outer overlaps placing primary references returning
right select session_user similar some symmetric system_user table tablesample then to trailing true union unique user using variadic verbose when
where window with`.split(/\s/);

/** @param {string} name */
export function sqlName(name) {
  return /^[a-z_][a-z\d_]*$/.test(name) && !reserved.includes(name) ? name : `"${name.replaceAll('"', '""')}"`;
}

/** Returns an SQL string literal. Control characters are escaped, because the editor would change line ends. @param {string} text */
export function sqlText(text) {
  const quoted = `'${text.replaceAll("'", "''")}'`;
  if (!/\p{Cc}/u.test(text)) return quoted;
  const escaped = (/** @type {string} */ sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return `E${quoted.replace(/[\p{Cc}\\]/gu, escaped)}`;
}

/** @param {Column} column */
export function isNumber({ type }) {
  return /^(smallint|integer|bigint|numeric|real|double precision)[^[]*$/.test(type);
}

/** @param {Column} column */
export function isTime({ type }) {
  return /^(date|timestamp)[^[]*$/.test(type);
}

/** @param {Column} column */
export function hasZone({ type }) {
  return /^timestamp(tz|.* with time zone)$/.test(type);
}

/** Returns the tables' names, sorted, because `explore` lists open ones first. @returns {Promise<string[]>} */
export async function readTables() {
  return (await json('/rpc/sql')).tables.map((/** @type {Column} */ { name }) => name).sort();
}

/** @param {string} table @returns {Promise<Column[]>} */
export async function readColumns(table) {
  return (await json(`/rpc/sql?table=${encodeURIComponent(table)}`)).tables[0].columns;
}

/**
 * Reads a result up to the limits. Rejects if the response breaks off before that.
 * @param {{ sql: string, zone: string }} statement
 * @param {{ rows: number, cells: number, characters: number }} limits
 * @param {AbortSignal} signal
 * @returns {Promise<Result>}
 */
export async function readResult(statement, limits, signal) {
  const done = new AbortController();
  const headers = { 'Content-Type': 'application/json' };
  const options = { method: 'POST', headers, body: JSON.stringify(statement) };
  const response = await request('/rpc/sql', { ...options, signal: AbortSignal.any([signal, done.signal]) });
  /** @type {Result | undefined} */
  let result;
  let characters = 0;
  try {
    for await (const part of lines(response)) {
      for (const line of part) {
        if (result === undefined) result = { notices: [], ...JSON.parse(`${line}]}`), isWhole: false };
        else if (line.startsWith(']')) {
          const { error } = JSON.parse(`{"rows":[${line}`);
          if (error !== undefined) throw new ApiError(response.status, error);
          return { ...result, isWhole: true };
        } else if (line !== '') {
          const { rows, columns } = result;
          const isFull = rows.length >= limits.rows || rows.length * columns.length >= limits.cells;
          if (isFull || characters >= limits.characters) return result;
          characters += line.length;
          rows.push(itemsOf(compact(line.replace(/^,|,$/g, ''))));
        }
      }
    }
    throw new TypeError('The response has no end.');
  } finally {
    // The node ends a statement whose connection closes.
    done.abort();
  }
}

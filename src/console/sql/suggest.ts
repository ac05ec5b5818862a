// Suggests first statements for the tables that a client can see. The names of columns come from a few rows, because
// to describe a table, the node would start a SQL process and read all rows.

import { readAddress } from '../base/address.ts';
import type { Table } from '../base/api.ts';
import { namesOf, type Row } from '../base/fields.ts';
import { readablePrefix } from '../base/rights.ts';
import { isDate, isTimeField, timeOf, utc } from '../base/time.ts';
import { readPage } from '../rows/query.ts';
import { sqlName } from './requests.ts';
import type { Translation } from './translate.ts';

const sampledRows = 20;
const sampleTimeoutMs = 10_000;
const namedMax = 8;
/** SQL keeps these names of fields. It renames those that are too long, or that one of its own columns has. */
const keptName = /^(?!_|([xc]m(in|ax)|ctid|tableoid)$)[ -~]{1,63}$/;
/** Fields with such a name usually have few values. */
const categoryName = /(status|state|type|kind|category|level|severity|country|region|city|method|service)$/i;

/**
 * Chooses the table to suggest. Tables with rows come first, and internal topics last.
 * @param names of the tables that the client may query. Under `bitacora explore`, only the open ones are in `known`.
 */
export function tableToSuggest(names: string[], known: Table[]) {
  const rank = (name: string) => {
    const { ready, keys } = known.find(({ table }) => table === name) ?? {};
    return (name.startsWith('_') ? 3 : 0) + (keys === 0 ? 2 : ready && keys ? 0 : 1);
  };
  return names.toSorted((a, b) => rank(a) - rank(b))[0];
}

/** Reads the first rows of a table that is open and ready. Without them, the suggestion names no columns. */
export async function readSample(table: Table | undefined) {
  if (!table?.ready) return [];
  const { place } = readAddress(`#/keys/${encodeURIComponent(table.table)}`);
  const options = { table, zone: utc, signal: AbortSignal.timeout(sampleTimeoutMs) };
  return readPage({ ...place, prefix: readablePrefix(table, place) }, sampledRows, options).then(
    ({ rows }) => rows,
    () => [],
  );
}

/** Returns statements on the table. The first one is a preview, for which the node copies nothing. */
export function suggestions(name: string, table: Table | undefined, rows: Row[]): Translation[] {
  const from = `from ${sqlName(name)}`;
  const valuesOf = (field: string) =>
    rows.map((row) => row.fields?.get(field) ?? 'null').filter((json) => json !== 'null');
  const fields = namesOf(rows).filter((field) => keptName.test(field) && valuesOf(field).length > 0);
  // A view may hide the key and the record's time.
  const hasRecord = rows.length > 0 && !table?.view;
  const list = fields.length > 0 ? [...(hasRecord ? ['_key'] : []), ...fields.slice(0, namedMax)].map(sqlName) : ['*'];
  const offers = [{ title: 'First rows', sql: `select ${list.join(', ')}\n${from}\nlimit 100` }];
  const counts = (title: string, group: string, order: string) =>
    offers.push({ title, sql: `select ${group}, count(*)\n${from}\ngroup by 1\norder by ${order}` });

  const times = fields.filter((field) => isTimeField(table, field) || valuesOf(field).every((json) => timeOf(json)));
  const texts = fields.filter((field) => !times.includes(field) && valuesOf(field).every((json) => json[0] === '"'));
  const category =
    texts.find((field) => categoryName.test(field)) ??
    texts.find((field) => new Set(valuesOf(field)).size <= valuesOf(field).length / 2);
  if (category) counts(`Count by ${category}`, sqlName(category), '2 desc\nlimit 20');

  const time = times.find((field) => isTimeField(table, field)) ?? times[0];
  if (time || hasRecord) {
    const unit = time && valuesOf(time).every(isDate) ? 'day' : 'hour';
    // Without a type, a time in JSON is text to SQL.
    const column = time ? `${sqlName(time)}${isTimeField(table, time) ? '' : '::timestamptz'}` : '_timestamp';
    counts(`Count per ${unit}`, `date_trunc('${unit}', ${column}) as ${unit}`, '1 desc\nlimit 500');
  }
  return offers.map((offer) => ({ ...offer, notes: [] }));
}

// Suggests first statements for the tables that a client can see.

import type { Table } from '../base/api.ts';
import { type Column, isTime, sqlName } from './requests.ts';
import type { Translation } from './translate.ts';

const namedMax = 8;
/** The node reads all rows to learn a table's columns, so only a table within these limits is asked unbidden. */
const smallTable = { keys: 50_000, memoryBytes: 50_000_000 };
/** Columns with such a name usually have few values. */
const categoryName = /(status|state|type|kind|category|level|severity|country|region|city|method|service)$/i;

/**
 * Chooses the table to suggest, and tells whether its columns are cheap to read. Tables with rows come first, and
 * internal topics last.
 * @param names of the tables that the client may query. Under `bitacora explore`, only the open ones are in `known`.
 */
export function tableToSuggest(names: string[], known: Table[]) {
  const all = names.map((name) => {
    const { ready, keys, memoryBytes = 0 } = known.find(({ table }) => table === name) ?? {};
    const isSmall = Boolean(ready && keys && keys <= smallTable.keys && memoryBytes <= smallTable.memoryBytes);
    return { name, isSmall, rank: (name.startsWith('_') ? 4 : 0) + (ready && keys ? 0 : keys === 0 ? 2 : 1) };
  });
  return all.sort((a, b) => a.rank - b.rank)[0];
}

/** Returns statements on the table. The first one is a preview, for which the node copies nothing. */
export function suggestions(table: string, columns: Column[]): Translation[] {
  const from = `from ${sqlName(table)}`;
  const own = columns.filter(({ name }) => !name.startsWith('_'));
  const named = [...columns.filter(({ name }) => name === '_key' || name === '_value'), ...own].slice(0, namedMax);
  const list = named.map(({ name }) => sqlName(name)).join(', ') || '*';
  const offers = [{ title: 'First rows', sql: `select ${list}\n${from}\nlimit 100` }];
  const counts = (title: string, group: string, order: string) =>
    offers.push({ title, sql: `select ${group}, count(*)\n${from}\ngroup by 1\norder by ${order}` });
  const category =
    own.find(({ name, type }) => type === 'text' && categoryName.test(name)) ??
    own.find(({ type }) => type === 'boolean');
  if (category) counts(`Count by ${category.name}`, sqlName(category.name), '2 desc\nlimit 20');
  const time = own.find(isTime) ?? { name: '_timestamp', type: '' };
  // A view may hide `_timestamp`, so the statement needs a column that is known to exist.
  if (columns.some(({ name }) => name === time.name)) {
    const unit = time.type === 'date' ? 'day' : 'hour';
    const group = unit === 'day' ? sqlName(time.name) : `date_trunc('hour', ${sqlName(time.name)}) as "hour"`;
    counts(`Count per ${unit}`, group, '1 desc\nlimit 500');
  }
  return offers.map((offer) => ({ ...offer, notes: [] }));
}

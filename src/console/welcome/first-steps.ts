// Tells whether a node is empty, and which first rows its tables and the token's rights allow.

import { commandLine } from '../../runtime/shell-words.ts';
import { keyText, type Member, type Table, type Trouble } from '../base/api.ts';
import { may, prefixesOf } from '../base/rights.ts';

/**
 * Whether the node is known to have no rows, and nothing is wrong with it. A count of zero proves nothing with SHARD,
 * to a token that reads only some keys, or if the table leaves records out.
 */
export function isEmptyNode({
  tables,
  members,
  troubles,
}: {
  tables: Table[];
  members: Member[];
  troubles: Trouble[];
}) {
  const isEmpty = (table: Table) =>
    table.keys === 0 &&
    table.ready &&
    table.state === 'serving' &&
    table.logAnswers &&
    !(table.skipped || table.hiddenOffsets || table.swap) &&
    (table.completeSince ?? 'beginning') === 'beginning' &&
    prefixesOf(table, 'read').includes('');
  const own = tables.filter(({ view }) => !view);
  return troubles.length === 0 && !members.some(({ shard }) => shard) && own.length > 0 && own.every(isEmpty);
}

/** Says why the client cannot write to the table, if it cannot. */
export function whyNoWrites(table: Table) {
  const fromKafka = 'Rows appear when a producer writes to its topic.';
  if (table.rows === 'records') return `“${table.table}” is a table of records, which takes no writes. ${fromKafka}`;
  if (table.readOnly) return `The table “${table.table}” is read-only. ${fromKafka}`;
  return may(table, 'write') ? undefined : `Your token may not write to the table “${table.table}”. ${fromKafka}`;
}

/** Returns a key and a value that the client may write. A table with a schema has none, because they must fit that. */
export function sampleOf(table: Table) {
  const { key, value } = table.format;
  if (whyNoWrites(table) || !/^(auto|string|bytes)$/.test(key) || !/^(auto|string|bytes|json)$/.test(value)) {
    return undefined;
  }
  const prefix = may(table, 'write', 'city') ? '' : keyText(prefixesOf(table, 'write')[0] ?? '');
  return { key: `${prefix}city`, value: value === 'json' ? '{"name":"Sevilla"}' : 'Sevilla' };
}

/**
 * Returns the command that loads the example file into the table, unless the node would refuse its rows.
 * @param isOnlyTable whether a request that names no table is sure to reach this one
 */
export function loadCommand(table: Table, url: string, isOnlyTable: boolean) {
  if (!sampleOf(table) || !prefixesOf(table, 'write').includes('')) return undefined;
  const node = !/^http:\/\/(localhost|127\.0\.0\.1):8082$/.test(url) && url;
  return `npx ${commandLine(['load', 'examples/products.csv'], { key: 'sku', table: !isOnlyTable && table.table, node })}`;
}

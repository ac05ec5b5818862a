// Checks the token's rights, so that the page offers nothing that the node would refuse. The node enforces them.

import type { Right, Table } from './api.ts';

/** The prefixes to which the token has the right, percent-encoded. */
export function prefixesOf(table: Table | undefined, right: Right) {
  if (table === undefined || (right === 'write' && table.readOnly) || (right === 'history' && table.view)) return [];
  return grantedPrefixes(table, right);
}

function grantedPrefixes(table: Table, right: Right) {
  return table.rights === undefined
    ? ['']
    : [...new Set([...(table.rights[right] ?? []), ...(table.rights.admin ?? [])])];
}

/**
 * Whether the token has the right to this key or, without one, to some key.
 * @param key percent-encoded
 */
export function may(table: Table | undefined, right: Right, key?: string) {
  // Prefixes apply to a key's stored bytes. Those are unknown for a number or a key with a schema, so skip the check
  // then.
  const isText = /^(auto|string|json|bytes)$/.test(table?.format.key ?? '') && table?.rows !== 'records';
  return prefixesOf(table, right).some(
    (prefix) => key === undefined || !isText || prefix.startsWith('%00') || beginsWith(key, prefix),
  );
}

/** Whether the token may query the table in SQL. `admin` with a prefix is not enough. */
export function maySql(table: Table) {
  return prefixesOf(table, 'sql').includes('') && may(table, 'read') && !table.hasClaims;
}

/**
 * Whether the node lets the token query the table's log. The log includes the data that `keepFields` and `keepWhere`
 * leave out.
 */
export function mayReadLog(table: Table | undefined) {
  // A view has no history of keys, even if it allows the log.
  if (table?.view) return table.log === true && grantedPrefixes(table, 'history').length > 0;
  return may(table, 'history') && !table?.keepFields && !table?.keepWhere;
}

/** Whether a query may name the field. A view allows only its fields and their members. */
export function mayName(table: Table | undefined, name: string) {
  return table?.fields?.some((field) => `${name}.`.startsWith(`${field}.`)) ?? true;
}

/** Whether the rows are records with a time and an offset. A view may omit those. */
export function showsRecords(table: Table | undefined) {
  return table?.rows === 'records' && mayName(table, '$record.time') && mayName(table, '$record.offset');
}

/** Returns the URL's key prefix, narrowed to what the token may read. */
export function readablePrefix(table: Table | undefined, { prefix, key }: { prefix: string; key: string }) {
  // Records need no prefix: the node filters them by the token's rights.
  if (table?.rows === 'records') return '';
  const own = prefixesOf(table, 'read');
  if (own.some((each) => beginsWith(prefix, each))) return prefix;
  const within = own.filter((each) => beginsWith(each, prefix));
  return within.find((each) => beginsWith(key, each)) ?? within[0] ?? prefix;
}

/** Whether `text` begins with `prefix`, after percent-decoding. */
export function beginsWith(text: string, prefix: string) {
  const bytesOf = (each: string) =>
    each.replace(/%([0-9a-f]{2})/gi, (_, digits) => String.fromCharCode(Number.parseInt(digits, 16)));
  return bytesOf(text).startsWith(bytesOf(prefix));
}

/** Returns a notice if the token may read nothing in the table. */
export function noRightNote(table: Table | undefined) {
  if (table === undefined || may(table, 'read')) return undefined;
  return `In table "${table.table}", "${table.rights?.name}" may read nothing. Choose another table, or log in with another token.`;
}

// Checks the token's rights, so that the page offers nothing that the node would refuse. The node enforces them.

/** @typedef {'read' | 'write' | 'history' | 'sql' | 'admin'} Right */

/** The prefixes to which the token has the right, percent-encoded. @param {import('./api.ts').Table | undefined} table @param {Right} right */
export function prefixesOf(table, right) {
  if (table === undefined || (right === 'write' && table.readOnly) || (right === 'history' && table.view)) return [];
  return table.rights === undefined
    ? ['']
    : [...new Set([...(table.rights[right] ?? []), ...(table.rights.admin ?? [])])];
}

/**
 * Whether the token has the right to this key or, without one, to some key.
 * @param {import('./api.ts').Table | undefined} table
 * @param {Right} right
 * @param {string} [key] percent-encoded
 */
export function may(table, right, key) {
  // Prefixes apply to a key's stored bytes. Those are unknown for a number or a key with a schema, so skip the check then.
  const isText = /^(auto|string|json|bytes)$/.test(table?.format.key ?? '') && table?.rows !== 'records';
  return prefixesOf(table, right).some(
    (prefix) => key === undefined || !isText || prefix.startsWith('%00') || beginsWith(key, prefix),
  );
}

/** Whether the token may query the table in SQL. `admin` with a prefix is not enough. @param {import('./api.ts').Table} table */
export function maySql(table) {
  return prefixesOf(table, 'sql').includes('') && may(table, 'read') && !table.hasClaims;
}

/**
 * Whether a query may name the field. A view allows only its fields and their members.
 * @param {import('./api.ts').Table | undefined} table @param {string} name
 */
export function mayName(table, name) {
  return table?.fields?.some((field) => `${name}.`.startsWith(`${field}.`)) ?? true;
}

/** Whether the rows are records with a time and an offset. A view may omit those. @param {import('./api.ts').Table | undefined} table */
export function showsRecords(table) {
  return table?.rows === 'records' && mayName(table, '$record.time') && mayName(table, '$record.offset');
}

/**
 * Returns the URL's key prefix, narrowed to what the token may read.
 * @param {import('./api.ts').Table | undefined} table
 * @param {{ prefix: string, key: string }} place
 */
export function readablePrefix(table, { prefix, key }) {
  // Records need no prefix: the node filters them by the token's rights.
  if (table?.rows === 'records') return '';
  const own = prefixesOf(table, 'read');
  if (own.some((each) => beginsWith(prefix, each))) return prefix;
  const within = own.filter((each) => beginsWith(each, prefix));
  return within.find((each) => beginsWith(key, each)) ?? within[0] ?? prefix;
}

/** Whether `text` begins with `prefix`, after percent-decoding. @param {string} text @param {string} prefix */
export function beginsWith(text, prefix) {
  const bytesOf = (/** @type {string} */ each) =>
    each.replace(/%([0-9a-f]{2})/gi, (_, digits) => String.fromCharCode(Number.parseInt(digits, 16)));
  return bytesOf(text).startsWith(bytesOf(prefix));
}

/** Returns a notice if the token may read nothing in the table. @param {import('./api.ts').Table | undefined} table */
export function noRightNote(table) {
  if (table === undefined || may(table, 'read')) return undefined;
  return `In table "${table.table}", "${table.rights?.name}" may read nothing. Choose another table, or log in with another token.`;
}

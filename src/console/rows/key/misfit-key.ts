// Reads keys whose bytes do not fit the table's key format. Only a batch request takes raw bytes: a key in a URL is converted with that format.
import { base64, keyParameter, readEntries } from '../../base/api.ts';
import { h } from '../../base/dom.ts';
import { curlView } from '../../base/terminal.ts';
import { preview } from '../../base/value.ts';

/** @typedef {import('../../base/api.ts').Entry} Entry @typedef {import('../../base/api.ts').Table | undefined} Table */

/** @param {Entry} entry @param {Table} table */
export function isMisfit({ keyEncoding }, table) {
  return keyEncoding !== undefined && !/^(auto|string|bytes)$/.test(table?.format.key ?? 'auto');
}

/** Returns the key as a URL parameter. An extra leading % marks a key that does not fit the key format. @param {Entry} entry @param {Table} table */
export function linkedKey(entry, table) {
  return (isMisfit(entry, table) ? '%' : '') + keyParameter(entry.key, entry.keyEncoding);
}

/** Returns a batch request for a key that is marked as raw bytes by an extra leading %, or else undefined. @param {{ table: string, key: string }} place */
export function misfitRequest({ table, key }) {
  if (!/^%(%[\da-f]{2})+$/i.test(key)) return undefined;
  const bytes = Uint8Array.from(key.slice(2).split('%'), (digits) => Number.parseInt(digits, 16));
  const body = JSON.stringify({ keyEncoding: 'base64', keys: [base64(bytes)] });
  return { path: `/rpc/batch?table=${table}`, body, headers: { 'Content-Type': 'application/json' } };
}

/** @typedef {NonNullable<ReturnType<typeof misfitRequest>>} Sent */

/** @param {Sent} sent @returns {Promise<Entry>} */
export async function readMisfit({ path, ...options }) {
  const [entry] = (await readEntries(path, { method: 'POST', ...options })).values;
  if (entry.code) throw new Error(entry.detail);
  return entry;
}

/** @param {Entry | undefined} entry @param {Sent} sent @param {import('../../app.ts').Host} host */
export function misfitView(entry, sent, host) {
  return [
    h(
      'p.problem',
      `The bytes of this key do not fit the format ${host.table()?.format.key}, so the console cannot change it. A batch can.`,
    ),
    entry && h('pre.value', { role: 'region', 'aria-label': 'Value' }, preview(entry, 100_000)),
    h('h3', 'In a terminal'),
    curlView(host, sent),
  ];
}

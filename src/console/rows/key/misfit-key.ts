// Reads keys whose bytes do not fit the table's key format. Only a batch request takes raw bytes: a key in a URL is
// converted with that format.

import type { Problem } from '../../base/api.ts';
import { base64, type Entry, keyParameter, readEntries, type Table } from '../../base/api.ts';
import { h } from '../../base/dom.ts';
import type { Host } from '../../base/host.ts';
import { curlView } from '../../base/terminal.ts';
import { preview } from '../../base/value.ts';

export function isMisfit({ keyEncoding }: Entry, table: Table | undefined) {
  return keyEncoding !== undefined && !/^(auto|string|bytes)$/.test(table?.format.key ?? 'auto');
}

/** Returns the key as a URL parameter. An extra leading % marks a key that does not fit the key format. */
export function linkedKey(entry: Entry, table: Table | undefined) {
  return (isMisfit(entry, table) ? '%' : '') + keyParameter(entry.key, entry.keyEncoding);
}

/** Returns a batch request for a key that is marked as raw bytes by an extra leading %, or else undefined. */
export function misfitRequest({ table, key }: { table: string; key: string }) {
  if (!/^%(%[\da-f]{2})+$/i.test(key)) return undefined;
  const bytes = Uint8Array.from(key.slice(2).split('%'), (digits) => Number.parseInt(digits, 16));
  const body = JSON.stringify({ keyEncoding: 'base64', keys: [base64(bytes)] });
  return { path: `/rpc/batch?table=${table}`, body, headers: { 'Content-Type': 'application/json' } };
}

type Sent = NonNullable<ReturnType<typeof misfitRequest>>;

export async function readMisfit({ path, ...options }: Sent): Promise<Entry> {
  const { values } = await readEntries<{ values: [Entry & Problem] }>(path, { method: 'POST', ...options });
  const [entry] = values;
  if (entry.code) throw new Error(entry.detail);
  return entry;
}

export function misfitView(entry: Entry | undefined, sent: Sent, host: Host) {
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

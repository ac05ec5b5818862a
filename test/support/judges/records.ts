import { isUtf8 } from 'node:buffer';
import type { RawRecord } from '../kafka/topics.ts';
import type { RunningNode } from '../nodes/running-node.ts';

export interface RecordEntry {
  key: string;
  // biome-ignore lint/suspicious/noExplicitAny: rows have any fields.
  value: any;
}

/**
 * What a table of records with the format `auto` must show for a record whose value is a JSON object, text or a
 * tombstone.
 */
export function entryOf({ partition, offset, key, value, headers, timestampMs }: RawRecord): RecordEntry {
  const $record = {
    key: key?.toString(isUtf8(key) ? 'utf8' : 'base64') ?? null,
    ...(key && !isUtf8(key) && { keyEncoding: 'base64' }),
    headers: Object.fromEntries(Object.entries(headers).map(([name, text]) => [name, String(text)])),
    time: new Date(timestampMs).toISOString(),
    partition,
    offset: Number(offset),
  };
  const text = value?.toString() ?? null;
  const row = text?.startsWith('{') ? { ...JSON.parse(text), $record } : { $record: { ...$record, value: text } };
  return { key: `${partition}:${offset}`, value: row };
}

export function keyAndValue({ key, value }: RecordEntry): RecordEntry {
  return { key, value };
}

export async function ask(node: Pick<RunningNode, 'fetch'>, query: object, parameters = 'consistency=linearizable') {
  const response = await node.fetch(`/rpc/query?${parameters}`, { method: 'POST', body: JSON.stringify(query) });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  // biome-ignore lint/suspicious/noExplicitAny: the tests check the members.
  return (await response.json()) as any;
}

/** All pages of a query. */
export async function allRows(node: Pick<RunningNode, 'fetch'>, query: object = {}): Promise<RecordEntry[]> {
  const rows: RecordEntry[] = [];
  let after: string | undefined;
  do {
    const page = await ask(node, { limit: 2_000, ...query, after });
    rows.push(...page.entries.map(keyAndValue));
    after = page.after;
  } while (after !== undefined);
  return rows;
}

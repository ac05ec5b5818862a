import { type FormatName, tableFormat } from '../../../src/formats/formats.ts';
import type { SchemaRegistry } from '../../../src/formats/registry.ts';
import { ask } from '../clients/http-client.ts';
import { HeldLog, startNode } from '../nodes/http-node.ts';
import { until } from '../until.ts';

export type Pair = readonly [key: string | Buffer, value: string | Buffer];

/** As Connect's `JsonConverter` writes a struct. The payload is text, so that numbers keep their digits. */
export function wrapped(fields: readonly object[], payload: string): string {
  return `{"schema":${JSON.stringify({ type: 'struct', fields, optional: false })},"payload":${payload}}`;
}

/** A node with these records, and short ways to ask it. */
export async function connectNode(records: readonly Pair[], value: FormatName = 'debezium', registry?: SchemaRegistry) {
  const log = new HeldLog('test');
  await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
  for (const [key, value] of records) log.appendForeign(0, Buffer.from(key), Buffer.from(value), 1);
  const format = tableFormat({ topic: 'test', key: 'connect', value, registry });
  const node = await startNode({ log, valueBytesMax: 100_000, format });
  await until(() => node.table.status().ready);
  const path = (key: string) => `/rpc?key=${encodeURIComponent(key)}`;
  const query = async (body: object) => {
    const answer = await ask(node, 'POST', '/rpc/query', { body: JSON.stringify(body) });
    if (answer.status !== 200) throw new Error(JSON.stringify(answer.json()));
    return answer.json() as { entries: { key: string; value: unknown }[]; index: string | null; notJson?: number };
  };
  return {
    node,
    query,
    get: (key: string) => ask(node, 'GET', path(key)),
    put: (key: string, body: string) =>
      ask(node, 'PUT', path(key), { body, headers: { 'Content-Type': 'application/json' } }),
    /** The keys of the matches, joined by commas. */
    keys: async (body: object) => (await query(body)).entries.map(({ key }) => key).join(),
    index: async (...fields: string[]) => {
      node.table.indexes!.set(fields.map((field) => [field]));
      await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
    },
  };
}

export type ConnectNode = Awaited<ReturnType<typeof connectNode>>;

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { InProcessNode } from '../nodes/in-process-node.ts';

const config = `
tables:
  orders:
    keyFormat: int
    valueFormat: json
    relations:
      customer: { table: customers, key: customer_id }
      lines: { table: lines, on: { order_id: id }, sort: [-position], limit: 12 }
      special: { table: lines, on: { order_id: id }, where: { serial: 9007199254740993 } }
      shelf: { table: shelves, key: { shop: place.shop, row: place.row } }
      shop: { table: shelves, key: place.shop }
  customers: { keyFormat: long, valueFormat: json }
  lines:
    indexes: [order_id]
    relations:
      order: { table: orders, key: order_id }
  shelves: { keyFormat: json, valueFormat: json }
  items: { keyFormat: connect, valueFormat: debezium, keep: rows }
`;

/** A double cannot tell it from the id of the other customer. */
export const adaId = '9007199254740993';

/**
 * Starts a node with related tables. Order 1 has Ada and 14 lines, order 2 has no customer, and that of order 3 is
 * missing.
 */
export async function startRelatedTables(brokerList: string): Promise<{ node: InProcessNode; stop(): Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-related-'));
  const CONFIG_FILE = join(folder, 'bitacora.yaml');
  await writeFile(CONFIG_FILE, config);
  const node = await InProcessNode.start({ BROKER_LIST: brokerList, CONFIG_FILE });
  await node.ready();
  const line = (position: number) =>
    `{"order_id":1,"position":${position},"value":${position}.50,"serial":900719925474099${position === 3 ? 3 : 2}}`;
  for (const [table, key, body] of [
    ['customers', adaId, `{"id":${adaId},"name":"Ada <b>"}`],
    ['customers', '9007199254740992', '{"id":9007199254740992,"name":"Bob"}'],
    ['shelves', '{"row":2,"shop":"a&b"}', '{"label":"Bikes"}'],
    ['shelves', '"a&b"', '{"label":"All of the shop"}'],
    ['orders', '1', `{"id":1,"customer_id":${adaId},"place":{"shop":"a&b","row":2}}`],
    ['orders', '2', '{"id":2,"customer_id":null}'],
    ['orders', '3', '{"id":3,"customer_id":7}'],
    ['lines', 'other', '{"order_id":3,"position":1}'],
    ...Array.from({ length: 14 }, (_, at) => ['lines', `l${at + 1}`, line(at + 1)] as const),
  ] as const) {
    const response = await node.fetch(`/rpc?table=${table}&key=${encodeURIComponent(key)}`, { method: 'PUT', body });
    if (!response.ok) throw new Error(await response.text());
  }
  return { node, stop: () => node.end().then(() => rm(folder, { recursive: true, force: true })) };
}

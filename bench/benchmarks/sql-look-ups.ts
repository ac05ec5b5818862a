import { deepStrictEqual } from 'node:assert/strict';
import { runWell } from '../../test/support/conformance/program.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import type { Figure } from '../figures.ts';
import type { Load, Stage } from '../stage.ts';
import { whenIndexed } from '../support/nodes.ts';
import { pathOf, startPostgres } from '../support/peers.ts';
import { filledTopic, writeLines } from '../support/topics.ts';

const ordersOfCustomer = 50;
const columns = 'id, customer, status, total, at, note';
const statuses = ['open', 'paid', 'shipped'];
const timing = { warmUpMs: 3_000, roundMs: 1_000, rounds: 5 };
const howToGet = "install Debian's package postgresql";

export async function sqlLookUps(stage: Stage): Promise<Figure[]> {
  const pgbench = await pathOf({ name: 'pgbench', file: 'pgbench', variable: 'PGBENCH', howToGet });
  const orders = stage.size(100_000);
  const customers = orders / ordersOfCustomer;
  const orderAt = (id: number) => ({
    id,
    customer: id % customers,
    status: statuses[id % statuses.length],
    total: ((id * 7_919) % 100_000) / 100,
    at: new Date(Date.UTC(2026, 0) + id * 61_001).toISOString(),
    note: `Leave order ${id} at the door`,
  });
  const topic = await filledTopic(stage, orders, (id) => [String(id), JSON.stringify(orderAt(id))]);
  const indexes = [['customer', 'at']];
  const table = { topic, keyFormat: 'string', valueFormat: 'json', types: { at: 'time' }, indexes };
  const sqlPort = await freePort();
  const CONFIG_FILE = stage.file('tables.json', JSON.stringify({ tables: { orders: table } }));
  const node = await stage.startNode({ CONFIG_FILE, BITACORA_SQL_PORT: String(sqlPort) });
  const postgres = await startPostgres(stage);
  const file = writeLines(stage, 'orders.tsv', orders, (id) => [id, ...Object.values(orderAt(id))].join('\t'));
  await postgres.sql(`ALTER DATABASE postgres SET timezone = 'UTC';
    CREATE TABLE orders (_key text PRIMARY KEY, id integer, customer integer, status text, total numeric(9,2),
      at timestamptz, note text);
    \\copy orders FROM '${file}'
    CREATE INDEX ON orders (customer, at); VACUUM ANALYZE orders;`);
  await whenIndexed(node, indexes.length);

  /** Checks that both programs give the same rows, and returns loads that draw `:n` from `count` numbers. */
  async function loadsOf(name: string, rest: string, count: number): Promise<Record<string, Load>> {
    const sql = `SELECT ${columns} FROM orders WHERE ${rest}`;
    const script = stage.file(name, `\\set n random(0, ${count - 1})\n${sql}\n`);
    const address = (port: number): string => `postgresql://postgres@127.0.0.1:${port}/postgres`;
    const rowsAt = async (port: number): Promise<string> =>
      (await runWell(postgres.psql[0]!, ['-XAtc', sql.replace(':n', "'7'"), address(port)])).stdout;
    deepStrictEqual(await rowsAt(sqlPort), await rowsAt(postgres.port));
    const rateAt = async (port: number, durationMs: number): Promise<number> => {
      const flags = ['-n', '-M', 'prepared', '-c', '8', '-T', String(Math.ceil(durationMs / 1_000)), '-f', script];
      const { stdout } = await runWell(pgbench, [...flags, address(port)]);
      return Number(/^tps = ([\d.]+)/m.exec(stdout)?.[1]);
    };
    return { bitacora: (ms) => rateAt(sqlPort, ms), PostgreSQL: (ms) => rateAt(postgres.port, ms) };
  }

  const byKey = await loadsOf('key.sql', '_key = :n', orders);
  const newest = await loadsOf('newest.sql', 'customer = :n ORDER BY at DESC LIMIT 20', customers);
  const figures = { 'An order by its key, with pgbench': byKey, "A customer's newest 20 orders, with pgbench": newest };
  return stage.ratesTogether(figures, timing);
}

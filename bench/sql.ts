import { execFile } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Postgres } from '../test/support/debezium/postgres.ts';
import { freePort } from '../test/support/kafka/ports.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import type { Bench, BenchContext, Measure } from './bench.ts';
import { batchRecords, ordersOf } from './log-orders.ts';
import { alternate, ratio } from './rounds.ts';
import { oneGroup, withDrivers, writingOrders } from './sql-clients.ts';

export const sql: Bench = {
  name: 'sql',
  about: 'look-ups, scans and the command sql on a million orders beside PostgreSQL; BENCH_ROWS sets their number',
  async run(context) {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-sql-orders-'));
    const stops: (() => unknown)[] = [() => rmSync(folder, { recursive: true })];
    try {
      return await measure(context, folder, stops);
    } finally {
      for (const stop of stops.reverse()) await stop();
    }
  },
};

const run = promisify(execFile);
const rounds = 2;
const seconds = 2;
const byKey = 'select id, status, total from orders where _key = :key';
const newest = 'select id, total, at from orders where customer = :customer order by at desc limit 20';

/**
 * Each item has a name, a statement, pgbench's protocol, and the aim for the node's speed as a share of PostgreSQL's.
 */
const lookUps = [
  ['select 1', 'select 1', 'prepared', 0.7],
  ['one row by _key', byKey, 'prepared', 0.6],
  ['one row by _key, parsed each time', byKey, 'extended', 0.6],
  ['one row by _key, with the key in the text', byKey.replace(':key', "':key'"), 'simple', 0.6],
  ["a customer's newest 20", newest, 'prepared', 0.2],
] as const;

const scans = [
  ['a regular expression', "select count(*) from orders where note ~ 'took 8[0-9]{2} ms'", 1],
  ['jsonb @>', `select count(*) from orders where address::jsonb @> '{"city":"city-7"}'`, 0.5],
  ['five columns of all rows', 'select id, customer, status, total, at from orders', 0.7],
  ['groups by day', "select date_trunc('day', at), count(*) from orders group by 1", 1],
] as const;

async function measure(context: BenchContext, folder: string, stops: (() => unknown)[]): Promise<Measure[]> {
  const rows = Number(process.env.BENCH_ROWS ?? (context.quick ? 100_000 : 1_000_000));
  const [records, cells, script, config] = ['records', 'cells', 'script', 'config.json'].map((name) =>
    join(folder, name),
  );
  for (let batch = 0; batch * batchRecords < rows; batch += 1) {
    const orders = ordersOf(0, batch);
    const cellsOf = (order: (typeof orders)[number]) =>
      Object.values({ ...order, address: JSON.stringify(order.address) });
    appendFileSync(records!, orders.map((order) => `${order.id}\t${JSON.stringify(order)}\n`).join(''));
    appendFileSync(cells!, orders.map((order) => `${[order.id, ...cellsOf(order)].join('\t')}\n`).join(''));
  }
  const kafka = await context.kafka();
  const topic = freshTopicName('bench-sql');
  await createTopic(kafka, topic, { partitions: 2, config: { 'cleanup.policy': 'compact' } });
  const postgres = await Postgres.launch();
  stops.push(() => postgres.stop());
  await Promise.all([
    run('kcat', ['-b', kafka.brokerList, '-P', '-t', topic, '-K', '\t', '-l', records!]),
    postgres.sql(`create table orders (_key text, id int, number text, customer int, status text, total numeric(5,2),
      at timestamptz, address json, trace text, note text);\n\\copy orders from '${cells}'
      alter table orders add primary key (_key); create index on orders (customer, at); analyze orders`),
  ]);
  const orders = {
    topic,
    keyFormat: 'string',
    valueFormat: 'json',
    types: { at: 'time' },
    indexes: [['customer', 'at']],
  };
  writeFileSync(config!, JSON.stringify({ tables: { orders } }));
  const ports = { node: await freePort(), postgres: postgres.port };
  const node = await NodeProcess.start({
    BROKER_LIST: kafka.brokerList,
    CONFIG_FILE: config!,
    BITACORA_SQL_PORT: `${ports.node}`,
  });
  stops.push(() => node.stop());
  // A node is ready before it has sorted its keys and built its index.
  const probe = { method: 'POST', body: '{"where":{"customer":1},"limit":1}' };
  await node.until(async () => (await (await node.fetch('/rpc/query', probe)).text()).includes('"index":"customer'));

  const client = (program: string, port: number, ...args: string[]) =>
    run(join(dirname(postgres.psql[0]!), program), [
      '-h',
      '127.0.0.1',
      '-p',
      `${port}`,
      '-U',
      'postgres',
      ...args,
      'postgres',
    ]);
  const msOf = async (port: number, statement: string): Promise<number> => {
    const startMs = performance.now();
    await client('psql', port, '-XAt', '-o', '/dev/null', '-c', statement);
    return performance.now() - startMs;
  };
  const onBoth = (work: (port: number) => Promise<number>) =>
    alternate(rounds, { node: () => work(ports.node), postgres: () => work(ports.postgres) });
  const firstMs = await msOf(ports.node, 'select * from orders limit 5');
  const measures: Measure[] = [
    { what: 'the first select * … limit 5', unit: 'ms', rounds: [firstMs], aim: { atMost: 3_000 } },
  ];
  for (const [i, [what, statement, atLeast]] of scans.entries()) {
    const copyMs = await msOf(ports.node, statement);
    if (i < 2) {
      measures.push({ what: i === 0 ? 'the copy of one column' : 'the copy of all', unit: 'ms', rounds: [copyMs] });
    }
    const { node: ours, postgres: theirs } = await onBoth((port) => msOf(port, statement));
    measures.push(
      { what, unit: 'ms', rounds: ours },
      ratio(`${what}: speed ÷ PostgreSQL's`, theirs, ours, { atLeast }),
    );
  }
  const compareRates = async (what: string, atLeast: number, rateAt: (port: number) => Promise<number>) => {
    const { node: ours, postgres: theirs } = await onBoth(rateAt);
    measures.push(
      { what, unit: 'per second', rounds: ours },
      ratio(`${what}: speed ÷ PostgreSQL's`, ours, theirs, { atLeast }),
    );
  };
  const pgbench = async (port: number, statement: string, protocol: string, length = seconds): Promise<number> => {
    writeFileSync(script!, `\\set key random(0, ${rows - 1})\n\\set customer random(0, 19999)\n${statement}\n`);
    const { stdout } = await client('pgbench', port, '-n', '-M', protocol, '-f', script!, '-c', '8', '-T', `${length}`);
    return Number(/tps = ([\d.]+)/.exec(stdout)![1]);
  };
  for (const [what, statement, protocol, atLeast] of lookUps) {
    // The node analyses the statement in its first run, and V8 takes some seconds to optimize the code.
    await pgbench(ports.node, statement, protocol, 5);
    await compareRates(what, atLeast, (port) => pgbench(port, statement, protocol));
  }
  for (const [driver, rateAt] of Object.entries(await withDrivers(byKey, rows, seconds))) {
    await compareRates(`one row by _key, with ${driver}`, 0.6, rateAt);
  }
  await compareRates('one row by _key, under 1,000 writes a second', 0.6, (port) =>
    writingOrders(port === ports.node ? { kafka, topic } : port, rows, () => pgbench(port, byKey, 'prepared')),
  );
  for (const stop of stops.splice(1).reverse()) await stop();
  return [...measures, ...(await oneGroup(kafka, topic, join(folder, 'dump'), rounds))];
}

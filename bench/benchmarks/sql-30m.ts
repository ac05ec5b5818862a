import { deepStrictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { promisify } from 'node:util';
import type { Kafka } from '../../test/support/kafka/kafka.ts';
import { procFile, sqlProcessesOf } from '../../test/support/nodes/sql-processes.ts';
import type { Figure } from '../figures.ts';
import { inWords, type Stage } from '../stage.ts';
import { batchRecords, hourMs, type OrderTopic, ordersOf, orderTopic, weekStartMs } from '../support/log-orders.ts';
import { program } from '../support/nodes.ts';
import { startDuckDb } from '../support/peers.ts';
import { filledTopic } from '../support/topics.ts';

const memoryFlags = ['--memory-max', '256MiB', '--sql-memory-max', '1400MiB'];
const dayAt = (day: number): string => `'${new Date(weekStartMs + day * 24 * hourMs).toISOString()}'::timestamptz`;
const statements = {
  'Failed orders by the hour': `select extract(epoch from date_trunc('hour', _timestamp))::int as hour, count(*)::int as errors
    from ORDERS where status = 'failed' group by 1 order by 1`,
  'One old day joined with 20,000 customers': `select region, count(*)::int as orders, sum(total::numeric(5,2))::text as total
    from ORDERS o join CUSTOMERS c on c.id = o.customer
    where o._timestamp >= ${dayAt(2)} and o._timestamp < ${dayAt(3)} group by 1 order by 1`,
};

/** Runs SQL over a week of orders in 2 GiB of memory, and checks the results against DuckDB's on files. */
export async function largeSql(stage: Stage): Promise<Figure[]> {
  const records = stage.isQuick ? 30_000 : 30_000_000;
  const orders = await orderTopic(stage, records);
  const customers = Array.from({ length: 20_000 }, (_, id) => JSON.stringify({ id, region: `region-${id % 37}` }));
  const topic = await filledTopic(stage, customers.length, (id) => [`${id}`, customers[id]!]);
  const duckDb = await startDuckDb(stage);
  await duckDb.run(sourcesIn(stage, orders, customers));
  const figures: Figure[] = [];
  const peaksMib: number[] = [];
  for (const [name, text] of Object.entries(statements)) {
    const own = text.replace('ORDERS', `"${orders.name}"`).replace('CUSTOMERS', `"${topic}"`);
    const { rows, ms, peakMib } = await command(stage.kafka, own);
    deepStrictEqual(rows, (await duckDb.runAndReadAll(text)).getRowObjects());
    figures.push({ what: `${name}, by SQL on ${inWords(records)} records`, unit: 'ms', rounds: { bitacora: [ms] } });
    peaksMib.push(peakMib);
  }
  const what = 'The peak memory of the command and its SQL process';
  return [...figures, { what, unit: 'MiB', rounds: { bitacora: [Math.max(...peaksMib)] } }];
}

/** Writes each distinct order once, and the batches that repeat them. Returns SQL that defines the tables on them. */
function sourcesIn(stage: Stage, { batches }: OrderTopic, customers: readonly string[]): string {
  const linesOf = (items: readonly object[]): string => items.map((item) => `${JSON.stringify(item)}\n`).join('');
  for (const firstId of new Set(batches.map((batch) => batch.firstId))) {
    appendFileSync(stage.file('orders'), linesOf(ordersOf(0, firstId / batchRecords)));
  }
  stage.file('batches', linesOf(batches));
  stage.file('customers', customers.join('\n'));
  const read = (name: string): string => `read_ndjson('${stage.file(name)}')`;
  return `set TimeZone = 'UTC'; create table customers as from ${read('customers')};
    create view orders as select o.*, make_timestamptz(1000 * (timeMs + id - firstId)) _timestamp
    from ${read('batches')} join ${read('orders')} o on firstId = id - id % ${batchRecords}`;
}

/** The peak is the sum of each process's own peak, which Linux tells. */
async function command({ brokerList }: Kafka, statement: string) {
  const startMs = performance.now();
  const words = [program, 'sql', '--broker-list', brokerList, '--complete', '--json', ...memoryFlags, statement];
  const running = promisify(execFile)(process.execPath, words);
  const peaksKb = new Map<number, number>();
  const timer = setInterval(() => {
    for (const id of [running.child.pid!, ...sqlProcessesOf(running.child.pid!)]) {
      const [, kb] = /VmHWM:\s+(\d+)/.exec(procFile(id, 'status')) ?? [];
      if (kb !== undefined) peaksKb.set(id, Number(kb));
    }
  }, 250);
  const { stdout } = await running.finally(() => clearInterval(timer));
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const peakMib = [...peaksKb.values()].reduce((sum, kb) => sum + kb, 0) / 1_024;
  return { rows, ms: performance.now() - startMs, peakMib };
}

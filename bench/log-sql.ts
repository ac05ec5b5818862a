import { deepStrictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { DuckDBInstance } from '@duckdb/node-api';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, deleteTopic, freshTopicName, produceRaw } from '../test/support/kafka/topics.ts';
import { program } from '../test/support/nodes/cli-process.ts';
import { procFile, sqlProcessesOf } from '../test/support/nodes/sql-processes.ts';
import type { Measure } from './bench.ts';
import { batchRecords, hourMs, type OrderTopic, ordersOf, weekStartMs } from './log-orders.ts';

// Runs SQL over a week of orders with 2 GiB of memory, and checks the results against DuckDB's on the generator's
// files.

const memoryFlags = ['--memory-max', '256MiB', '--sql-memory-max', '1400MiB'];
const dayAt = (day: number): string => `'${new Date(weekStartMs + day * 24 * hourMs).toISOString()}'::timestamptz`;
const statements = {
  'errors by the hour': `select extract(epoch from date_trunc('hour', _timestamp))::int as hour, count(*)::int as errors
    from ORDERS where status = 'failed' group by 1 order by 1`,
  'one old day with its customers': `select region, count(*)::int as orders, sum(total::numeric(5,2))::text as total
    from ORDERS o join CUSTOMERS c on c.id = o.customer
    where o._timestamp >= ${dayAt(2)} and o._timestamp < ${dayAt(3)} group by 1 order by 1`,
};

export async function sqlOverLog(kafka: Kafka, orders: OrderTopic): Promise<Measure[]> {
  const folder = mkdtempSync(join(tmpdir(), 'bitacora-log-sql-'));
  const topic = freshTopicName('bench-customers');
  const customers = Array.from({ length: 20_000 }, (_, id) => JSON.stringify({ id, region: `region-${id % 37}` }));
  await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
  const duck = await (await DuckDBInstance.create()).connect();
  try {
    const records = customers.map((value, id) => ({ key: `${id}`, value }));
    await produceRaw(kafka, topic, records);
    await duck.run(sourcesIn(folder, orders, customers));
    const measures: Measure[] = [];
    for (const [name, text] of Object.entries(statements)) {
      const own = text.replace('ORDERS', `"${orders.name}"`).replace('CUSTOMERS', `"${topic}"`);
      const { rows, ms, peakMb } = await command(kafka, own);
      deepStrictEqual(rows, (await duck.runAndReadAll(text)).getRowObjects());
      const what = `SQL, ${name}`;
      measures.push(
        { what, unit: 'ms', rounds: [ms] },
        {
          what: `${what}, peak resident memory of both processes`,
          unit: 'MB',
          rounds: [peakMb],
          aim: { atMost: 2_048 },
        },
      );
    }
    return measures;
  } finally {
    duck.closeSync();
    rmSync(folder, { recursive: true });
    await deleteTopic(kafka, topic);
  }
}

/** Writes each distinct order once, and the batches that repeat them. Returns SQL that defines the tables on them. */
function sourcesIn(folder: string, { batches }: OrderTopic, customers: readonly string[]): string {
  const linesOf = (items: readonly object[]): string => items.map((item) => `${JSON.stringify(item)}\n`).join('');
  for (const firstId of new Set(batches.map((batch) => batch.firstId))) {
    appendFileSync(join(folder, 'orders'), linesOf(ordersOf(0, firstId / batchRecords)));
  }
  writeFileSync(join(folder, 'batches'), linesOf(batches));
  writeFileSync(join(folder, 'customers'), customers.join('\n'));
  const read = (name: string): string => `read_ndjson('${join(folder, name)}')`;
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
  const peakMb = [...peaksKb.values()].reduce((sum, kb) => sum + kb, 0) / 1_024;
  return { rows, ms: performance.now() - startMs, peakMb };
}

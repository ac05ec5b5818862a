import { appendFileSync } from 'node:fs';
import type { Figure } from '../figures.ts';
import { inWords, type Stage } from '../stage.ts';
import { batchRecords, hourMs, type OrderTopic, ordersOf, orderTopic, weekStartMs } from '../support/log-orders.ts';
import { LogSql } from '../support/log-sql.ts';
import { filledTopic } from '../support/topics.ts';

const memoryFlags = (sqlMib: number): string[] => ['--memory-max', '256MiB', '--sql-memory-max', `${sqlMib}MiB`];
const dayAt = (day: number): string => `'${new Date(weekStartMs + day * 24 * hourMs).toISOString()}'::timestamptz`;
const statements = {
  'Failed orders by the hour': `select extract(epoch from date_trunc('hour', _timestamp))::int as hour, count(*)::int as errors
    from TOPIC where status = 'failed' group by 1 order by 1`,
  'One old day joined with 20,000 customers': `select region, count(*)::int as orders, sum(total::numeric(5,2))::float8 as total
    from TOPIC o join CUSTOMERS c on c.id = o.customer
    where o._timestamp >= ${dayAt(2)} and o._timestamp < ${dayAt(3)} group by 1 order by 1`,
};

/** Runs SQL over a week of orders in 2 GiB of memory, and checks the results against DuckDB's on files. */
export async function largeSql(stage: Stage): Promise<Figure[]> {
  const records = stage.isQuick ? 30_000 : 30_000_000;
  const orders = await orderTopic(stage, records);
  const customers = Array.from({ length: 20_000 }, (_, id) => JSON.stringify({ id, region: `region-${id % 37}` }));
  const topic = await filledTopic(stage, customers.length, (id) => [`${id}`, customers[id]!]);
  // The group keeps a row for each record, and the other statements keep fewer.
  const grouping = await LogSql.start(stage, memoryFlags(1_700));
  const sql = await LogSql.start(stage, memoryFlags(1_400));
  const size = `${inWords(records)} records`;
  const rounds = await stage.alternate(grouping.programsFor(orders.group), 1);
  const figures: Figure[] = [{ what: `A group by SQL on ${size}`, unit: 'ms', rounds }];
  await sql.duckDb.run(sourcesIn(stage, orders, customers));
  for (const [name, text] of Object.entries(statements)) {
    const expected = (await sql.duckDb.runAndReadAll(text)).getRowsJson();
    const ms = await sql.ownMs({ topic: orders.name, sql: text.replace('CUSTOMERS', `"${topic}"`), expected });
    figures.push({ what: `${name}, by SQL on ${size}`, unit: 'ms', rounds: { bitacora: [ms] } });
  }
  const what = 'The peak memory of the command and its SQL process';
  return [...figures, { what, unit: 'MiB', rounds: { bitacora: [Math.max(grouping.peakMib, sql.peakMib)] } }];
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
    create view topic as select o.*, make_timestamptz(1000 * (timeMs + id - firstId)) _timestamp
    from ${read('batches')} join ${read('orders')} o on firstId = id - id % ${batchRecords}`;
}

import { deepStrictEqual } from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { setTimeout } from 'node:timers/promises';
import { DuckDBInstance } from '@duckdb/node-api';
import { runWell } from '../test/support/conformance/program.ts';
import { pythonWith } from '../test/support/conformance/python.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { program } from '../test/support/nodes/cli-process.ts';
import type { Measure } from './bench.ts';
import { kcatReading, ordersOf } from './log-orders.ts';
import { alternate, ratio } from './rounds.ts';

// The clients of the benchmark `sql`, apart from psql and pgbench.

interface PgClient {
  connect(): Promise<void>;
  end(): Promise<void>;
  query(text: string, values: unknown[]): Promise<{ rowCount: number }>;
}

const pg: { Client: new (options: object) => PgClient } = createRequire(import.meta.url)('pg');
const timeoutMs = 600_000;
const writesPerSecond = 1_000;
const psycopgLoop = `import psycopg2, random, sys, time
port, statement, rows, seconds = sys.argv[1:]
connection = psycopg2.connect(host="127.0.0.1", port=port, user="postgres")
connection.autocommit = True
cursor, count, end = connection.cursor(), 0, time.monotonic() + float(seconds)
while time.monotonic() < end:
    cursor.execute(statement, [str(random.randrange(int(rows)))])
    count += len(cursor.fetchall())
print(count / float(seconds))`;

async function connected(port: number): Promise<PgClient> {
  const client = new pg.Client({ host: '127.0.0.1', port, user: 'postgres' });
  await client.connect();
  return client;
}

const someKey = (rows: number): string => `${Math.floor(Math.random() * rows)}`;

/** Returns a function for each driver, which looks up `:key` for some seconds, and returns the rows in a second. */
export async function withDrivers(statement: string, rows: number, seconds: number) {
  const python = await pythonWith('psycopg2-binary==2.9.11');
  return {
    'node-postgres': async (port: number): Promise<number> => {
      const clients = await Promise.all(Array.from({ length: 8 }, () => connected(port)));
      const text = statement.replace(':key', '$1');
      const endMs = performance.now() + seconds * 1_000;
      let count = 0;
      const loop = async (client: PgClient): Promise<void> => {
        while (performance.now() < endMs) {
          const { rowCount } = await client.query(text, [someKey(rows)]);
          count += rowCount;
        }
        await client.end();
      };
      await Promise.all(clients.map(loop));
      return count / seconds;
    },
    psycopg2: async (port: number): Promise<number> => {
      const given = [port, statement.replace(':key', '%s'), rows, seconds].map(String);
      return Number((await runWell(python, ['-c', psycopgLoop, ...given])).stdout);
    },
  };
}

/** Runs `work` while orders are overwritten in a topic, or in the PostgreSQL at a port. */
export async function writingOrders<T>(
  target: { kafka: Kafka; topic: string } | number,
  rows: number,
  work: () => Promise<T>,
): Promise<T> {
  const orders = ordersOf(0, 0);
  const client = typeof target === 'number' ? await connected(target) : undefined;
  const kcat =
    typeof target === 'number'
      ? undefined
      : spawn('kcat', ['-b', target.kafka.brokerList, '-P', '-t', target.topic, '-K', '\t']);
  const startMs = performance.now();
  let isOver = false;
  const writing = (async () => {
    for (let written = 0; !isOver; await setTimeout(10)) {
      const due = Math.floor(((performance.now() - startMs) * writesPerSecond) / 1_000) - written;
      const keys = Array.from({ length: due }, () => someKey(rows));
      written += due;
      await client?.query('update orders set total = 1 where _key = any($1)', [keys]);
      kcat?.stdin.write(keys.map((key, i) => `${key}\t${JSON.stringify(orders[i % orders.length])}\n`).join(''));
    }
  })();
  try {
    return await work();
  } finally {
    isOver = true;
    await writing;
    await client?.end();
    if (kcat !== undefined) await Promise.all([once(kcat, 'close'), kcat.stdin.end()]);
  }
}

/** Times `bitacora sql --broker-list` against kcat, which writes the topic to `file`, and DuckDB on that file. */
export async function oneGroup(kafka: Kafka, topic: string, file: string, rounds: number): Promise<Measure[]> {
  const statementOn = (table: string): string => `select status, max(total) from ${table} group by 1 order by 1`;
  const results: string[] = [];
  const msOf = async (work: () => Promise<unknown[][]>): Promise<number> => {
    const startMs = performance.now();
    results.push(JSON.stringify(await work()));
    deepStrictEqual(results.at(-1), results[0]);
    return performance.now() - startMs;
  };
  const { ours, theirs } = await alternate(rounds, {
    ours: () =>
      msOf(async () => {
        const words = [program, 'sql', '--broker-list', kafka.brokerList, '--json', statementOn(`"${topic}"`)];
        const lines = (await runWell(process.execPath, words, { timeoutMs })).stdout.trim().split('\n');
        return lines.map((line) => Object.values(JSON.parse(line)));
      }),
    theirs: () =>
      msOf(async () => {
        await runWell('sh', ['-c', `${kcatReading} > "$3"`, 'sh', kafka.brokerList, topic, file], { timeoutMs });
        const duck = await (await DuckDBInstance.create()).connect();
        const result = await duck.runAndReadAll(statementOn(`read_ndjson('${file}')`)).finally(() => duck.closeSync());
        return result.getRows();
      }),
  });
  const what = 'bitacora sql --broker-list, one group';
  return [
    { what, unit: 'ms', rounds: ours },
    ratio(`${what}: speed ÷ that of kcat and DuckDB`, theirs, ours, { atLeast: 0.5 }),
  ];
}

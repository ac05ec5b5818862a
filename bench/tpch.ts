import { DuckDBInstance } from '@duckdb/node-api';
import { Tpch } from '../test/support/sql/tpch.ts';
import { type Bench, type BenchContext, type Measure, median } from './bench.ts';
import { alternate, ratio } from './rounds.ts';

export const tpchBench: Bench = {
  name: 'tpch',
  about: "TPC-H's 22 queries through POST /rpc/sql, against plain DuckDB and PostgreSQL; --scale sets the size",
  async run(context) {
    const tpch = new Tpch();
    return measure(tpch, context).finally(() => tpch.judge.stop());
  },
};

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

async function measure(tpch: Tpch, { kafka, scale, quick }: BenchContext): Promise<Measure[]> {
  const { judge, tables } = tpch;
  const rounds = quick ? 3 : 5;
  const inMs = (what: string, ...each: number[]): Measure => ({ what, unit: 'ms', rounds: each });
  await tpch.produce(await kafka(), scale);
  // Each scrape starts a new measurement, and the first one loads a package.
  const longestPauseMs = async (): Promise<number> =>
    1_000 * (await judge.node.metric('bitacora_event_loop_delay_seconds', 'quantile="1"'));
  await longestPauseMs();
  await longestPauseMs();
  const startMs = await msOf(() => judge.ours({ sql: 'SELECT count(*) FROM region' }));
  const counts = `SELECT ${tables.map(({ name }) => `(SELECT count(*) FROM ${name})`)}`;
  const copyMs = await msOf(() => judge.ours({ sql: counts }));

  await tpch.fillPostgres();
  const duck = await (await DuckDBInstance.create()).connect();
  for (const table of tables) {
    await duck.run(`${await tpch.definitionOf(table)}; COPY ${table.name} FROM '${tpch.fileOf(table)}' (HEADER)`);
  }
  const queries: Record<'node' | 'duck' | 'postgres', number[]>[] = [];
  for (const [i, question] of tpch.questions.entries()) {
    const { outcome, reason } = await judge.compare(question);
    if (outcome !== 'equal') throw new Error(`query ${i + 1} is ${outcome}: ${reason}`);
    const inDuck = async (): Promise<unknown> => (await duck.runAndReadAll(question.sql)).getRowsJson();
    await inDuck();
    queries.push(
      await alternate(rounds, {
        node: () => msOf(() => judge.ours(question)),
        duck: () => msOf(inDuck),
        postgres: () => msOf(() => judge.theirs(question.sql)),
      }),
    );
  }
  duck.closeSync();

  const after = await alternate(rounds, {
    none: () => msOf(() => judge.ours({ sql: 'SELECT sum(l_quantity) FROM lineitem' }, 'linearizable')),
    async changes() {
      await judge.produce(tables.at(-1)!, tpch.someItems);
      return msOf(() => judge.ours({ sql: 'SELECT sum(l_quantity) FROM lineitem' }, 'linearizable'));
    },
    key: () => msOf(() => judge.ours({ sql: 'SELECT * FROM orders WHERE _key = $1', parameters: ['7'] })),
  });
  const sumOf = (name: keyof (typeof queries)[number]): number =>
    queries.reduce((sum, each) => sum + median(each[name]), 0);
  return [
    ...queries.map(({ node, duck }, i) =>
      ratio(`query ${i + 1}, ${Math.round(median(node))} ms: node / DuckDB`, node, duck),
    ),
    inMs('22 queries: node', sumOf('node')),
    inMs('22 queries: DuckDB', sumOf('duck')),
    inMs('22 queries: PostgreSQL', sumOf('postgres')),
    ratio('22 queries: node / DuckDB', [sumOf('node')], [sumOf('duck')], { atMost: 1.25 }),
    inMs('the first statement, which starts the process', startMs),
    inMs(`the first copy of all tables at scale ${scale}`, copyMs),
    inMs('a sum over lineitem', ...after.none),
    inMs('that sum after 1,000 changes', ...after.changes),
    inMs('a look-up by _key', ...after.key),
    { ...inMs("the node's longest pause", await longestPauseMs()), aim: { atMost: 100 } },
  ];
}

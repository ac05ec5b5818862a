import { Tpch } from '../../test/support/sql/tpch.ts';
import type { Figure } from '../figures.ts';
import { type Stage, timed } from '../stage.ts';
import { noteVersion, startDuckDb } from '../support/peers.ts';
import { flushDisks } from '../support/topics.ts';

export async function tpch(stage: Stage): Promise<Figure[]> {
  const scale = stage.isQuick ? 0.01 : 0.1;
  const data = new Tpch();
  const { judge, tables } = data;
  stage.defer(() => judge.stop());
  await data.produce(stage.kafka, scale);
  await data.fillPostgres();
  noteVersion(stage, 'PostgreSQL', (await judge.theirs('SHOW server_version')).rows.join());
  const duckDb = await startDuckDb(stage);
  for (const table of tables) {
    await duckDb.run(`${await data.definitionOf(table)}; COPY ${table.name} FROM '${data.fileOf(table)}' (HEADER)`);
  }
  for (const [i, question] of data.questions.entries()) {
    const { outcome, reason } = await judge.compare(question);
    if (outcome !== 'equal') throw new Error(`query ${i + 1} is ${outcome}: ${reason}`);
    const { currentRowCount } = await duckDb.runAndReadAll(question.sql);
    const { rows } = await judge.theirs(question.sql);
    if (currentRowCount !== rows.length) throw new Error(`DuckDB has ${currentRowCount} rows for query ${i + 1}`);
  }
  // The check has also warmed all three up.
  flushDisks();
  const allQueries = (ask: (sql: string) => Promise<unknown>) => async (): Promise<number> => {
    let totalMs = 0;
    for (const { sql } of data.questions) totalMs += (await timed(() => ask(sql))).ms;
    return totalMs;
  };
  const programs = {
    bitacora: allQueries((sql) => judge.ours({ sql })),
    DuckDB: allQueries(async (sql) => (await duckDb.runAndReadAll(sql)).getRowsJson()),
    PostgreSQL: allQueries((sql) => judge.theirs(sql)),
  };
  const what = `The 22 SQL queries of TPC-H at scale ${scale}, not audited`;
  return [{ what, unit: 'ms', rounds: await stage.alternate(programs) }];
}

import { deepStrictEqual } from 'node:assert/strict';
import { Agent } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { ask } from '../test/support/clients/http-client.ts';
import type { Aim, Bench, Measure } from './bench.ts';
import {
  type ColumnQuestion,
  groupOf,
  judged,
  type QueryAnswer,
  type Rows,
  rangesFrom,
  rowsIn,
  searchFor,
  topOf,
} from './column-questions.ts';
import { type ProductNode, type QueryStage, type StagedFormat, withProducts } from './query-stage.ts';
import { writeRound, writeRoundMs } from './query-writes.ts';
import { alternate, ratio } from './rounds.ts';

const rounds = 5;
/** In a round, each database is asked again until this time is over. */
const roundMs = 200;
const writeRounds = 3;
const queryEveryMs = 1_000;
const answerWithinMs = 300_000;
const others = ['DuckDB', 'PostgreSQL', 'MongoDB'] as const;
const allFormats: readonly StagedFormat[] = ['JSON', 'Avro', 'Debezium'];

type Other = (typeof others)[number];
type Name = StagedFormat | Other;
type Ask = (question: ColumnQuestion) => Promise<{ readonly rows: Rows; readonly ms: number }>;
/** Returns the time of a result that it has checked. */
type Time = (name: Name, question: ColumnQuestion) => Promise<number>;

interface Load {
  readonly title: string;
  readonly questions: readonly ColumnQuestion[];
  readonly formats: readonly StagedFormat[];
  readonly aims: Readonly<Partial<Record<Other, Aim>>>;
}

const aims = { DuckDB: { atLeast: 1 }, PostgreSQL: { atLeast: 10 }, MongoDB: { atLeast: 10 } };
/** It names all fields of the other queries but `name`. */
const firstQuestion = groupOf('brand-1');
const searches = ['uct 12', '345', '9876'].map(searchFor);
const loads: readonly Load[] = [
  { title: 'group with count, sum and maximum', questions: [groupOf()], formats: allFormats, aims },
  { title: 'top 20 of a brand', questions: ['brand-2', 'brand-30', 'brand-400'].map(topOf), formats: allFormats, aims },
  {
    title: 'count by two ranges',
    questions: [1_000, 2_500, 5_000].map(rangesFrom),
    formats: allFormats,
    aims: { DuckDB: { atLeast: 0.3 }, PostgreSQL: { atLeast: 10 } },
  },
  { title: '$contains in different names', questions: searches, formats: ['JSON'], aims: {} },
];

export const columns: Bench = {
  name: 'columns',
  partOf: 'query',
  about:
    'groups, counts and search without indexes, in three formats, beside DuckDB on one thread, PostgreSQL and MongoDB',
  run: (context) =>
    withProducts(context, async (stage) => [...(await columnReads(stage)), ...(await columnWrites(stage.nodes.JSON))]),
};

/** No database may have indexes yet. It ends the nodes of Avro and Debezium, and DuckDB. */
export async function columnReads(stage: QueryStage): Promise<Measure[]> {
  const { documents, nodes } = stage;
  const askers = askersOf(stage);
  const expected = judged([firstQuestion, ...loads.flatMap(({ questions }) => questions)], documents);
  const time: Time = async (name, question) => {
    const { rows, ms } = await askers[name](question);
    checkRows(name, question, rows, expected.get(question)!);
    return ms;
  };
  const measures: Measure[] = [];
  for (const format of allFormats) {
    const what = `${format}: the first query, which builds four columns`;
    measures.push({ what, unit: 'ms', rounds: [await time(format, firstQuestion)] });
  }
  measures.push({ what: 'JSON: the first $contains', unit: 'ms', rounds: [await time('JSON', searches[0]!)] });
  await whenBuilt(nodes.JSON);
  for (const load of loads) measures.push(...(await compare(load, time)));
  for (const format of allFormats) {
    for (const { field, bytes } of await columnsAt(nodes[format])) {
      measures.push({ what: `${format}: column of ${field}, a row`, unit: 'bytes', rounds: [bytes / documents] });
    }
  }
  await Promise.all([nodes.Avro.end(), nodes.Debezium.end(), stage.duckDb.stop()]);
  return measures;
}

/** Some databases add doubles, so numbers are compared to the cent. */
export function checkRows(name: string, question: ColumnQuestion, rows: Rows, expected: Rows): void {
  const cellOf = (cell: unknown): unknown => (Number.isNaN(Number(cell)) ? cell : Number(Number(cell).toFixed(2)));
  const found = rows.map((row) => row.slice(0, question.cells).map(cellOf));
  const message = `${name} has a wrong result for ${JSON.stringify(question.body)}: ${JSON.stringify(found).slice(0, 1_000)}`;
  deepStrictEqual(found, expected, message);
}

async function compare({ title, questions, formats, aims }: Load, time: Time): Promise<Measure[]> {
  const runs = {} as Record<Name, () => Promise<number>>;
  for (const name of [...formats, ...others]) {
    let asked = 0;
    runs[name] = async () => {
      const endMs = performance.now() + roundMs;
      const first = asked;
      let totalMs = 0;
      do totalMs += await time(name, questions[asked++ % questions.length]!);
      while (performance.now() < endMs);
      return totalMs / (asked - first);
    };
    await runs[name]();
  }
  const times = await alternate(rounds, runs);
  return [
    ...Object.entries(times).map(([name, ms]): Measure => ({ what: `${title}: ${name}`, unit: 'ms', rounds: ms })),
    ...others.map((other) => ratio(`${title}: speed of JSON / ${other}`, times[other], times.JSON, aims[other])),
    ...formats
      .slice(1)
      .map((format) => ratio(`${title}: speed of ${format} / JSON`, times.JSON, times[format], { atLeast: 0.9 })),
  ];
}

function askersOf({ nodes, duckDb, postgres, mongo }: QueryStage): Record<Name, Ask> {
  const timed = async (read: () => Promise<Rows>): ReturnType<Ask> => {
    const startMs = performance.now();
    return { rows: await read(), ms: performance.now() - startMs };
  };
  const atNode =
    (node: ProductNode): Ask =>
    ({ body }) =>
      timed(() => rowsAt(node, body));
  const inJsonb = (name: string): string =>
    name === 'price' ? `(doc->'price')::numeric` : name === 'stock' ? `(doc->'stock')::integer` : `(doc->>'${name}')`;
  return {
    JSON: atNode(nodes.JSON),
    Avro: atNode(nodes.Avro),
    Debezium: atNode(nodes.Debezium),
    DuckDB: ({ sql }) => duckDb.sql(sql(String)),
    async PostgreSQL({ sql }) {
      // The time that psql prints leaves its own start out.
      const [, ...lines] = await postgres.sql(`\\timing on\n${sql(inJsonb)};`);
      const ms = Number(/^Time: ([\d.]+) ms/.exec(lines.pop()!)![1]);
      return { rows: lines.map((line) => line.split('|')), ms };
    },
    MongoDB: ({ pipeline }) =>
      timed(async () =>
        (await mongo.db.collection('products').aggregate(pipeline, { batchSize: 1_000 }).toArray()).map(Object.values),
      ),
  };
}

const agent = new Agent({ keepAlive: true });

/** Asks again while the query is too slow, because the node goes on building its columns. */
export async function rowsAt(node: ProductNode, body: object): Promise<Rows> {
  const deadlineMs = performance.now() + answerWithinMs;
  for (;;) {
    const { status, text } = await ask(node, 'POST', '/rpc/query', { body: JSON.stringify(body), agent });
    if (status === 200) return rowsIn(JSON.parse(text) as QueryAnswer);
    if (!text.includes('query_too_slow') || performance.now() > deadlineMs) {
      throw new Error(`${JSON.stringify(body)}: ${text}`);
    }
  }
}

export async function columnsAt(node: ProductNode): Promise<{ field: string; complete: boolean; bytes: number }[]> {
  const [table] = (await ask(node, 'GET', '/tables')).json().tables as {
    columns?: { field: string; complete: boolean; bytes: number }[];
  }[];
  return table!.columns ?? [];
}

export async function whenBuilt(node: ProductNode): Promise<void> {
  while (!(await columnsAt(node)).every(({ complete }) => complete)) await delay(200);
}

/**
 * Warms the node up, and checks that its columns follow writes. Returns functions that run one round and give its
 * writes per second: with five columns and a query each second, with those columns and no query, and without columns.
 * They change the products, and drop the indexes.
 */
export async function columnWriteRounds(
  node: ProductNode,
): Promise<Record<'used' | 'idle' | 'none', () => Promise<number>>> {
  const body = { ...groupOf().body, where: { brand: { $ne: 'brand-1' }, name: { $contains: 'uct 1' } } };
  const keepAsking = async (): Promise<void> => {
    const times = Array.from({ length: writeRoundMs / queryEveryMs }, (_, i) => (i + 0.5) * queryEveryMs);
    await Promise.all(times.map((ms) => delay(ms).then(() => rowsAt(node, body))));
  };
  const run = async (hasColumns: boolean, isAsked = hasColumns): Promise<number> => {
    await node.setIndexes(false);
    if (hasColumns) await rowsAt(node, body);
    const write = writeRound(node.port);
    const [perSecond] = await Promise.all([write(), isAsked && keepAsking()]);
    deepStrictEqual((await columnsAt(node)).length, hasColumns ? 5 : 0);
    return perSecond;
  };
  await run(true);
  const afterWrites = await rowsAt(node, body);
  await node.setIndexes(false);
  deepStrictEqual(afterWrites, await rowsAt(node, body), 'columns that have followed writes differ from new ones');
  return { used: () => run(true), idle: () => run(true, false), none: () => run(false) };
}

export async function columnWrites(node: ProductNode): Promise<Measure[]> {
  const { used, idle, none } = await alternate(writeRounds, await columnWriteRounds(node));
  return [
    { what: 'writes with five columns, and a query each second', unit: 'per second', rounds: used },
    { what: 'writes without columns', unit: 'per second', rounds: none },
    ratio('writes: with five columns and no query / without', idle, none),
    ratio('writes: with five columns / without', used, none, { atLeast: 0.9 }),
  ];
}

import { deepStrictEqual } from 'node:assert/strict';
import { MongoClient } from 'mongodb';
import { Postgres } from '../support/debezium/postgres.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { Mongod } from '../support/mongod.ts';
import type { Aim, Bench, Measure } from './bench.ts';
import { byteLoop, httpAnswerEnd } from './byte-loop.ts';
import { Contender } from './contender.ts';
import type { Listening } from './http-contender.ts';
import type { IndexesSet, QueryNodeTask, SetIndexes } from './query-contender.ts';
import {
  bitacoraAt,
  type Database,
  loadMongo,
  loadPostgres,
  type Question,
  stockBelow,
  topLimit,
} from './query-databases.ts';
import { brands, categories, type Product, productAt } from './query-documents.ts';
import { alternate, ratio } from './rounds.ts';

const rounds = 3;
const roundMs = 1_000;
const warmUpMs = 700;
const loadWithinMs = 600_000;
const writers = 256;
const writtenKeys = 50_000;
const checkedQuestions = 3;

type Name = 'bitacora, GET' | 'bitacora, POST' | 'MongoDB' | 'PostgreSQL';

interface Load {
  readonly title: string;
  readonly connections: number;
  readonly questions: readonly Question[];
  readonly aims: { readonly MongoDB: Aim; readonly PostgreSQL?: Aim };
}

export const query: Bench = {
  name: 'query',
  about: 'queries over products of 300 bytes, beside MongoDB and PostgreSQL with the same indexes; writes with indexes',
  async run({ kafka, profileFolder, quick }) {
    const documents = quick ? 100_000 : 1_000_000;
    const stops: (() => Promise<void>)[] = [];
    try {
      const mongod = await Mongod.launch(['--wiredTigerCacheSizeGB', '2']);
      const client = new MongoClient(mongod.url);
      stops.push(() => client.close().then(() => mongod.stop()));
      const postgres = await Postgres.launch();
      stops.push(() => postgres.stop());
      const broker = await kafka();
      const topic = freshTopicName('bench-query');
      await createTopic(broker, topic, {
        config: { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' },
      });
      const task: QueryNodeTask = { environment: { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic }, documents };
      const node = new Contender('query-contender.ts', task, profileFolder);
      stops.push(() => node.end());
      const setIndexes = (isIndexed: boolean) => node.ask<IndexesSet>({ isIndexed } satisfies SetIndexes, loadWithinMs);
      const [{ port, status }, MongoDB, PostgreSQL] = await Promise.all([
        node.next<Listening>(loadWithinMs).then(async ({ port }) => ({ port, ...(await setIndexes(true)) })),
        loadMongo(client.db('bench'), Number(new URL(mongod.url).port), documents),
        loadPostgres(postgres, documents),
      ]);
      const ours = { 'bitacora, GET': bitacoraAt(port, 'GET'), 'bitacora, POST': bitacoraAt(port, 'POST') };
      const products = Array.from({ length: documents }, (_, i) => productAt(i));
      const measures: Measure[] = [];
      for (const load of loadsOf(products)) {
        measures.push(...(await compare(load, { ...ours, MongoDB, PostgreSQL }, products)));
      }
      const sizes = status.map(({ fields, bytes }): Measure => {
        const aim = fields[0] === 'ean' && { aim: { atMost: 20 } };
        return {
          what: `index on ${fields.join(', ')}: a document`,
          unit: 'bytes',
          rounds: [bytes / documents],
          ...aim,
        };
      });
      return [...measures, ...(await writes(port, setIndexes)), ...sizes];
    } finally {
      await Promise.all(stops.map((stop) => stop()));
    }
  },
};

function loadsOf(products: readonly Product[]): Load[] {
  const aims = { MongoDB: { atLeast: 3 }, PostgreSQL: { atLeast: 1.2 } };
  const asked = products.filter((_, i) => i % (products.length / 50_000) === 0);
  return [
    { title: 'one by ean', connections: 16, aims, questions: asked.map(({ ean }) => ({ kind: 'one', ean })) },
    {
      title: `top ${topLimit} of a category`,
      connections: 16,
      aims,
      questions: Array.from({ length: categories }, (_, i) => ({ kind: 'top', category: `category-${i}` })),
    },
    {
      title: 'filter without an index',
      connections: 1,
      aims: { MongoDB: { atLeast: 1 } },
      questions: Array.from({ length: brands }, (_, i) => ({ kind: 'scan', brand: `brand-${i}` })),
    },
  ];
}

async function compare(
  { title, connections, questions, aims }: Load,
  databases: Readonly<Record<Name, Database>>,
  products: readonly Product[],
): Promise<Measure[]> {
  const runs = {} as Record<Name, () => Promise<number>>;
  for (const [name, database] of Object.entries(databases) as [Name, Database][]) {
    for (const question of questions.slice(-checkedQuestions)) await check(name, database, question, products);
    const requests = questions.map((question) => database.request(question));
    const own = Array.from({ length: connections }, (_, i) => requests.filter((_, at) => at % connections === i));
    const loop = async (durationMs: number): Promise<number> => {
      // A scan is too long to leave out the one that ends after the round.
      let [answers, startMs, endMs] = [0, 0, 0];
      const requestsOf = (connection: number): Buffer[] => {
        startMs = performance.now();
        return own[connection]!;
      };
      const answerEnd = (bytes: Buffer, start: number, end: number): number => {
        const after = database.answerEnd(bytes, start, end);
        if (after >= 0) [answers, endMs] = [answers + 1, performance.now()];
        return after;
      };
      await byteLoop({ ...database, connections, inFlight: 1, durationMs, requestsOf, answerEnd, staysAwake: false });
      return (1_000 * answers) / (endMs - startMs);
    };
    await loop(warmUpMs);
    runs[name] = () => loop(roundMs);
  }
  const results = await alternate(rounds, runs);
  return [
    ...Object.entries(results).map(([name, rates]): Measure => {
      const what = `${title}: ${name}`;
      if (connections > 1) return { what, unit: 'per second', rounds: rates };
      return { what, unit: 'ms', rounds: rates.map((rate) => 1_000 / rate) };
    }),
    ...(['bitacora, GET', 'bitacora, POST'] as const).flatMap((ours) =>
      (['MongoDB', 'PostgreSQL'] as const).map((other) =>
        ratio(`${title}: ${ours} / ${other}`, results[ours], results[other], aims[other]),
      ),
    ),
  ];
}

/** Compares the keys in an answer with those that plain JavaScript finds. All three protocols carry them as ASCII. */
async function check(name: Name, database: Database, question: Question, products: readonly Product[]): Promise<void> {
  let answer = '';
  const answerEnd = (bytes: Buffer, start: number, end: number): number => {
    answer = bytes.toString('latin1', start, end);
    return database.answerEnd(bytes, start, end);
  };
  const requestsOf = () => [database.request(question)];
  await byteLoop({ ...database, connections: 1, inFlight: 1, durationMs: 0, requestsOf, answerEnd, staysAwake: false });
  const keys = [...new Set(answer.match(/SKU-[\da-f]{8}/g))];
  const matches = products.filter(({ ean, category, brand, stock }) => {
    if (question.kind === 'one') return ean === question.ean;
    return question.kind === 'top' ? category === question.category : brand === question.brand && stock < stockBelow;
  });
  const message = `${name} has a wrong answer to ${JSON.stringify(question)}: ${answer.slice(0, 1_000)}`;
  if (question.kind !== 'top') return deepStrictEqual(keys.sort(), matches.map(({ sku }) => sku).sort(), message);
  // Databases may order equal prices differently.
  const prices = new Map(matches.map(({ sku, price }) => [sku, price]));
  const highest = [...prices.values()].sort((a, b) => b - a).slice(0, topLimit);
  const found = keys.map((key) => prices.get(key));
  deepStrictEqual(found, highest, message);
}

/** Each write replaces a product, and changes all of its indexed fields. */
async function writes(port: number, setIndexes: (isIndexed: boolean) => Promise<unknown>): Promise<Measure[]> {
  const numbers = Array.from({ length: Math.floor(writtenKeys / writers) }, (_, i) => i * writers);
  let version = 0;
  const run = async (isIndexed: boolean): Promise<number> => {
    await setIndexes(isIndexed);
    // Each round goes back and forth between two versions that no other round has.
    const versions = [version + 1, version + 2];
    version += 2;
    const requestsOf = (writer: number): Buffer[] =>
      versions.flatMap((each) => numbers.map((number) => writeRequest(productAt(number + writer, each))));
    const load = { port, connections: writers, inFlight: 1, durationMs: 2 * roundMs, requestsOf };
    return (await byteLoop({ ...load, staysAwake: false, answerEnd: httpAnswerEnd })).perSecond;
  };
  await run(true);
  const { indexed, plain } = await alternate(rounds, { indexed: () => run(true), plain: () => run(false) });
  return [
    { what: 'writes with three indexes', unit: 'per second', rounds: indexed },
    { what: 'writes without indexes', unit: 'per second', rounds: plain },
    ratio('writes: with three indexes / without', indexed, plain, { atLeast: 0.6 }),
  ];
}

function writeRequest(product: Product): Buffer {
  const body = JSON.stringify(product);
  const fields = `Host: 127.0.0.1\r\nContent-Type: application/octet-stream\r\nContent-Length: ${body.length}\r\n`;
  return Buffer.from(`POST /rpc?key=${product.sku} HTTP/1.1\r\n${fields}\r\n${body}`);
}

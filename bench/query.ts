import { deepStrictEqual } from 'node:assert/strict';
import type { Aim, Bench, Measure } from './bench.ts';
import { answerTo, byteLoop } from './byte-loop.ts';
import { columnReads, columnWrites, rowsAt, whenBuilt } from './columns.ts';
import {
  bitacoraAt,
  type Database,
  indexMongo,
  indexPostgres,
  type Question,
  stockBelow,
  topLimit,
} from './query-databases.ts';
import { brands, categories, type Product, productAt, productBatches } from './query-documents.ts';
import { type ProductNode, type QueryStage, withProducts } from './query-stage.ts';
import { writeRound } from './query-writes.ts';
import { alternate, ratio } from './rounds.ts';

const rounds = 3;
const roundMs = 1_000;
/** V8 needs about two seconds of queries to compile their code. */
const warmUpMs = 3_000;
const checkedQuestions = 3;

type Name = 'bitacora, GET' | 'bitacora, POST' | 'MongoDB' | 'PostgreSQL';

export interface Load {
  readonly title: string;
  readonly connections: number;
  readonly questions: readonly Question[];
  readonly aims: { readonly MongoDB: Aim; readonly PostgreSQL?: Aim };
}

export const query: Bench = {
  name: 'query',
  about:
    'queries over products of 300 bytes: all of `columns`, and beside MongoDB and PostgreSQL with the same indexes',
  // The order matters: the first part needs databases without indexes, and writes change the products.
  run: (context) =>
    withProducts(context, async (stage) => [
      ...(await columnReads(stage)),
      ...(await indexedReads(stage)),
      ...(await columnWrites(stage.nodes.JSON)),
      ...(await indexedWrites(stage.nodes.JSON)),
    ]),
};

async function indexedReads({ documents, nodes: { JSON: node }, mongo, postgres }: QueryStage): Promise<Measure[]> {
  const [{ status }, MongoDB, PostgreSQL] = await Promise.all([
    node.setIndexes(true),
    indexMongo(mongo.db, mongo.port),
    indexPostgres(postgres),
  ]);
  // The filter without an index gets its columns here, where a query may be too slow at first.
  await rowsAt(node, { where: { brand: 'brand-0', stock: { $lt: stockBelow } }, count: true });
  await whenBuilt(node);
  const ours = { 'bitacora, GET': bitacoraAt(node.port, 'GET'), 'bitacora, POST': bitacoraAt(node.port, 'POST') };
  const measures: Measure[] = [];
  for (const load of loadsOf(documents)) {
    measures.push(...(await compare(load, { ...ours, MongoDB, PostgreSQL }, documents)));
  }
  const sizes = status.map(({ fields, bytes }): Measure => {
    const aim = fields[0] === 'ean' && { aim: { atMost: 20 } };
    return { what: `index on ${fields.join(', ')}: a document`, unit: 'bytes', rounds: [bytes / documents], ...aim };
  });
  return [...measures, ...sizes];
}

export function loadsOf(documents: number): Load[] {
  const aims = { MongoDB: { atLeast: 3 }, PostgreSQL: { atLeast: 1.2 } };
  const step = Math.ceil(documents / 50_000);
  const asked = Array.from({ length: Math.ceil(documents / step) }, (_, i) => productAt(i * step));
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

async function compare(load: Load, databases: Readonly<Record<Name, Database>>, documents: number): Promise<Measure[]> {
  const { title, connections, aims } = load;
  const runs = {} as Record<Name, () => Promise<number>>;
  for (const [name, database] of Object.entries(databases) as [Name, Database][]) {
    await checkAnswers(name, database, load, documents);
    runs[name] = await warmedUp(database, load);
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

/** Returns what runs one round, and gives the answers per second. */
export async function warmedUp(database: Database, { connections, questions }: Load): Promise<() => Promise<number>> {
  const requests = questions.map((question) => database.request(question));
  const own = Array.from({ length: connections }, (_, i) => requests.filter((_, at) => at % connections === i));
  const loop = async (durationMs: number): Promise<number> => {
    // A scan is too long to leave out the one that ends after the round.
    let answers = 0;
    let startMs = 0;
    let endMs = 0;
    const requestsOf = (connection: number): Buffer[] => {
      startMs = performance.now();
      return own[connection]!;
    };
    const answerEnd = (bytes: Buffer, start: number, end: number): number => {
      const after = database.answerEnd(bytes, start, end);
      if (after >= 0) {
        answers = answers + 1;
        endMs = performance.now();
      }
      return after;
    };
    await byteLoop({ ...database, connections, inFlight: 1, durationMs, requestsOf, answerEnd, staysAwake: false });
    return (1_000 * answers) / (endMs - startMs);
  };
  await loop(warmUpMs);
  return () => loop(roundMs);
}

export async function checkAnswers(name: string, database: Database, load: Load, documents: number): Promise<void> {
  for (const question of load.questions.slice(-checkedQuestions)) await check(name, database, question, documents);
}

const knownMatches = new WeakMap<Question, Product[]>();

/**
 * It keeps only the matches. With all products in its heap, this process would collect garbage for seconds during the
 * rounds.
 */
function matchesOf(question: Question, documents: number): readonly Product[] {
  const isMatch = ({ ean, category, brand, stock }: Product): boolean => {
    if (question.kind === 'one') return ean === question.ean;
    return question.kind === 'top' ? category === question.category : brand === question.brand && stock < stockBelow;
  };
  if (!knownMatches.has(question)) {
    const matches: Product[] = [];
    for (const products of productBatches(documents, 1_000)) matches.push(...products.filter(isMatch));
    knownMatches.set(question, matches);
  }
  return knownMatches.get(question)!;
}

/** Compares the keys in an answer with those that plain JavaScript finds. All three protocols carry them as ASCII. */
async function check(name: string, database: Database, question: Question, documents: number): Promise<void> {
  const answer = (await answerTo(database, database.request(question))).toString('latin1');
  const keys = [...new Set(answer.match(/SKU-[\da-f]{8}/g))];
  const matches = matchesOf(question, documents);
  const message = `${name} has a wrong answer to ${JSON.stringify(question)}: ${answer.slice(0, 1_000)}`;
  if (question.kind !== 'top') return deepStrictEqual(keys.sort(), matches.map(({ sku }) => sku).sort(), message);
  // Databases may order equal prices differently.
  const prices = new Map(matches.map(({ sku, price }) => [sku, price]));
  const highest = [...prices.values()].sort((a, b) => b - a).slice(0, topLimit);
  const found = keys.map((key) => prices.get(key));
  deepStrictEqual(found, highest, message);
}

async function indexedWrites(node: ProductNode): Promise<Measure[]> {
  const run = async (isIndexed: boolean): Promise<number> => {
    await node.setIndexes(isIndexed);
    return writeRound(node.port)();
  };
  await run(true);
  const { indexed, plain } = await alternate(rounds, { indexed: () => run(true), plain: () => run(false) });
  return [
    { what: 'writes with three indexes', unit: 'per second', rounds: indexed },
    { what: 'writes without indexes', unit: 'per second', rounds: plain },
    ratio('writes: with three indexes / without', indexed, plain, { atLeast: 0.6 }),
  ];
}

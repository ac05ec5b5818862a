import { deepStrictEqual, notDeepStrictEqual } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { getOrAdd } from '../../src/runtime/maps.ts';
import { Postgres } from '../../test/support/debezium/postgres.ts';
import type { Measure } from '../bench.ts';
import { answerTo } from '../byte-loop.ts';
import { columnWriteRounds } from '../columns.ts';
import { checkAnswers, loadsOf, warmedUp } from '../query.ts';
import { bitacoraAt, type Database, indexPostgres } from '../query-databases.ts';
import { type Product, productAt, productIndexes } from '../query-documents.ts';
import { emptyTopic, loadPostgres, type ProductNode, type Stops, startNode, writeProducts } from '../query-stage.ts';
import { writeRound } from '../query-writes.ts';
import { alternate } from '../rounds.ts';
import { startBare } from './bare.ts';
import {
  against,
  type BuildName,
  bare,
  both,
  buildNames,
  forBuilds,
  type PartContext,
  rounds,
  shortRounds,
  withinBuilds,
} from './part.ts';

export type Nodes = Record<BuildName, ProductNode>;

const checkedWrites = 5;

/** Returns a function that calls `make` once for all parts of a group. */
function shared<T>(make: (context: PartContext) => Promise<T>): (context: PartContext) => Promise<T> {
  const made = new WeakMap<Stops, Promise<T>>();
  return (context) => getOrAdd(made, context.stops, () => make(context));
}

/** These nodes have the products as JSON. Each has its own topic, or it would apply the other's writes. */
export const nodesOf = shared(
  ({ kafka, builds, rows, folder, stops }): Promise<Nodes> =>
    forBuilds(async (name) => {
      const task = { documents: rows, buildFolder: builds[name].folder, environment: { DATA_DIR: join(folder, name) } };
      return startNode({ ...task, format: 'JSON', ...(await emptyTopic(await kafka())) }, stops, productIndexes);
    }),
);

/** Returns the path of a file that has the products as lines of JSON. */
export const fileOf = shared(async ({ rows, folder }) => {
  const path = join(folder, 'products.jsonl');
  await writeProducts(path, rows);
  return path;
});

async function startPostgres(context: PartContext): Promise<Database> {
  const postgres = await Postgres.launch();
  context.stops.push(() => postgres.stop());
  await loadPostgres(postgres, await fileOf(context));
  return indexPostgres(postgres);
}

async function indexedNodesOf(context: PartContext): Promise<Nodes> {
  const nodes = await nodesOf(context);
  await forBuilds((name) => nodes[name].setIndexes(true));
  return nodes;
}

export async function* queriesPart(context: PartContext): AsyncGenerator<Measure[]> {
  const { rows, stops, profileFolder } = context;
  const [nodes, PostgreSQL] = await both(indexedNodesOf(context), startPostgres(context));
  const databases = { ...(await forBuilds((name) => bitacoraAt(nodes[name].port, 'GET'))), PostgreSQL };
  const ours = databases['this build'];
  const [one, top] = loadsOf(rows);
  // Otherwise the system writes the loaded data to disk during the rounds.
  execFileSync('sync');
  for (const [load, aim] of [
    [one!, 1.2],
    [top!, 1],
  ] as const) {
    const runs: Record<string, () => Promise<number>> = {};
    for (const [name, database] of Object.entries(databases)) {
      await checkAnswers(name, database, load, rows);
      runs[name] = await warmedUp(database, load);
    }
    const question = load.questions[0]!;
    const answer = (await answerTo(ours, ours.request(question))).toString('latin1');
    const { port } = await startBare({ linesPerRequest: 3, answer }, stops);
    runs[bare] = await warmedUp(bitacoraAt(port, 'GET'), load);
    const rates = await alternate(shortRounds, runs);
    // A node may answer in another way after it has seen many queries.
    await checkAnswers('this build', ours, load, rows);
    yield against(load.title, rates, 'PostgreSQL', aim);
    if (!profileFolder) continue;
    const run = runs['this build']!;
    await nodes['this build'].profile(join(profileFolder, `${question.kind}.cpuprofile`), () => run().then(run));
  }
}

export async function* writesPart(context: PartContext): AsyncGenerator<Measure[]> {
  const nodes = await nodesOf(context);
  const run = async (node: ProductNode, isIndexed: boolean): Promise<number> => {
    await node.setIndexes(isIndexed);
    const rate = await writeRound(node.port)();
    if (isIndexed) await checkWrites(node);
    return rate;
  };
  const runs: Record<string, () => Promise<number>> = {};
  for (const name of buildNames) {
    await run(nodes[name], true);
    runs[`${name}, three indexes`] = () => run(nodes[name], true);
    runs[`${name}, none`] = () => run(nodes[name], false);
  }
  yield withinBuilds('writes', await alternate(rounds, runs), ['three indexes', 'none'], 0.75);
  if (!context.profileFolder) return;
  const node = nodes['this build'];
  await node.setIndexes(true);
  await node.profile(join(context.profileFolder, 'indexed.cpuprofile'), writeRound(node.port));
}

export async function* columnsPart(context: PartContext): AsyncGenerator<Measure[]> {
  const nodes = await nodesOf(context);
  const prepared = await forBuilds((name) => columnWriteRounds(nodes[name]));
  const runs: Record<string, () => Promise<number>> = {};
  for (const name of buildNames) {
    runs[`${name}, five columns in use`] = prepared[name].used;
    runs[`${name}, no columns`] = prepared[name].none;
  }
  yield withinBuilds('writes', await alternate(rounds, runs), ['five columns in use', 'no columns'], 0.9);
  if (!context.profileFolder) return;
  await nodes['this build'].profile(join(context.profileFolder, 'used.cpuprofile'), prepared['this build'].used);
}

/** Checks that products have changed, and that the index finds them by their new number. */
async function checkWrites({ port }: ProductNode): Promise<void> {
  const read = async (path: string): Promise<string> => (await fetch(`http://127.0.0.1:${port}${path}`)).text();
  for (let number = 0; number < checkedWrites; number += 1) {
    const first = productAt(number);
    const { value } = JSON.parse(await read(`/rpc?key=${first.sku}`)) as { value: string };
    const product = JSON.parse(value) as Product;
    notDeepStrictEqual(product, first, `${first.sku} was not written`);
    const answer = await read(`/rpc/query?where={"ean":${product.ean}}&limit=1`);
    const { index } = JSON.parse(answer) as { index: string };
    deepStrictEqual([index, answer.includes(first.sku)], ['ean', true], `the index lacks ${first.sku}: ${answer}`);
  }
}

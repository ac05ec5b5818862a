import { deepStrictEqual } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Postgres } from '../../test/support/debezium/postgres.ts';
import type { Measure } from '../bench.ts';
import { keyAt } from '../keys.ts';
import { writeLines } from '../load.ts';
import { scrambled } from '../query-documents.ts';
import { emptyTopic, enlarge, type ProductNode, startNode } from '../query-stage.ts';
import { alternate } from '../rounds.ts';
import { against, type BuildName, both, forBuilds, type PartContext, rounds } from './part.ts';

const fillWithinMs = 300_000;
const checkedPriceBelow = 10;
const price = "(doc->'price')::numeric";

function priceAt(i: number): number {
  return (scrambled(i) % 1_000_000) / 100;
}

/** A key, a tab, and a row of about 55 bytes. `produce` and `\copy` both read it. */
function lineAt(i: number): string {
  return `${keyAt(i)}\t{"category":"category-${i % 200}","price":${priceAt(i)},"stock":${i % 100}}\n`;
}

/**
 * Builds an index on a number with a million values in random order. PostgreSQL may use parallel workers, as by
 * default.
 */
export async function* indexPart(context: PartContext): AsyncGenerator<Measure[]> {
  const { indexRows, profileFolder } = context;
  const path = join(context.folder, 'rows.tsv');
  const startedMs = performance.now();
  await writeLines(path, indexRows, '', lineAt);
  const [nodes, postgres] = await both(startNodes(context, path), startPostgres(context, path));
  console.error(`  index: filled in ${Math.round(performance.now() - startedMs)} ms`);
  let count = 0;
  for (let i = 0; i < indexRows; i += 1) if (priceAt(i) < checkedPriceBelow) count += 1;

  const times = await alternate(rounds, {
    ...(await forBuilds((name) => () => nodeBuildMs(nodes[name], count))),
    PostgreSQL: () => postgresBuildMs(postgres, count),
  });
  const title = `a new index on ${indexRows.toLocaleString('en-US')} keys`;
  const all = Object.entries(times);
  const rates = Object.fromEntries(all.map(([name, rounds]) => [name, rounds.map((ms) => (1_000 * indexRows) / ms)]));
  yield [
    ...all.map(([name, rounds]): Measure => ({ what: `${title}: ${name}`, unit: 'ms', rounds })),
    ...against(title, rates, 'PostgreSQL', 1),
  ];
  const node = nodes['this build'];
  if (profileFolder) await node.profile(join(profileFolder, 'build.cpuprofile'), () => node.setIndexes(true));
}

/** Both nodes read the same topic. */
async function startNodes(
  { kafka, builds, folder, stops }: PartContext,
  path: string,
): Promise<Record<BuildName, ProductNode>> {
  const place = await emptyTopic(await kafka());
  const command = [process.execPath, ...builds['this build'].program, 'produce', place.topic, '-K', '\t'];
  const env = { PATH: process.env.PATH, BROKER_LIST: place.brokerList };
  await promisify(execFile)('sh', ['-c', 'exec "$@" < "$0"', path, ...command], { env, timeout: fillWithinMs });
  return forBuilds((name) => {
    const task = { ...place, buildFolder: builds[name].folder, environment: { DATA_DIR: join(folder, name) } };
    return startNode({ ...task, format: 'JSON', documents: 0 }, stops, [['price']]);
  });
}

/** The table is unlogged, because a node writes no log for an index either. */
async function startPostgres({ stops }: PartContext, path: string): Promise<Postgres> {
  const postgres = await Postgres.launch();
  stops.push(() => postgres.stop());
  await enlarge(postgres);
  await postgres.sql(`BEGIN; CREATE UNLOGGED TABLE items (key text, doc jsonb) WITH (autovacuum_enabled = false);
    \\copy items FROM '${path}' WITH (FREEZE)
    COMMIT; ANALYZE items;`);
  return postgres;
}

async function nodeBuildMs(node: ProductNode, count: number): Promise<number> {
  const { buildMs } = await node.setIndexes(true);
  const url = `http://127.0.0.1:${node.port}/rpc/query?where={"price":{"$lt":${checkedPriceBelow}}}&count=true`;
  const answer = (await (await fetch(url)).json()) as { index?: string; count?: number };
  deepStrictEqual(
    [answer.index, answer.count],
    ['price', count],
    `not ${count} by the index: ${JSON.stringify(answer)}`,
  );
  await node.setIndexes(false);
  return buildMs;
}

async function postgresBuildMs(postgres: Postgres, count: number): Promise<number> {
  const lines = await postgres.sql(`\\timing on\nCREATE INDEX by_price ON items ((${price}));`);
  const [, found] = await postgres.sql(`SET enable_seqscan = off;
    SELECT count(*) FROM items WHERE ${price} < ${checkedPriceBelow}; DROP INDEX by_price;`);
  deepStrictEqual(Number(found), count, `PostgreSQL has found ${found} rows, not ${count}`);
  return Number(/Time: ([\d.]+) ms/.exec(lines.join('\n'))![1]);
}

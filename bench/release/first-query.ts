import { deepStrictEqual } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { scriptedRegistry } from '../../test/support/fakes/scripted-registry.ts';
import { DuckDb } from '../../test/support/judges/duckdb.ts';
import { type Measure, median } from '../bench.ts';
import { groupOf, judged, type Rows } from '../column-questions.ts';
import { checkRows, columnsAt, rowsAt, whenBuilt } from '../columns.ts';
import { type FormatName, productSchemas } from '../query-formats.ts';
import { emptyTopic, type ProductNode, startNode, writeProducts } from '../query-stage.ts';
import { alternate, ratio } from '../rounds.ts';
import { both, forBuilds, type PartContext, releaseCommit } from './part.ts';
import { fileOf, type Nodes, nodesOf } from './products.ts';

const question = groupOf();
const laterRounds = 5;
/** An event with its schema has more than ten times the bytes of its row, so that topic has a fifth of the products. */
const shareWithSchemas = 5;
/** The aims are multiples of DuckDB's speed. */
const aims: Readonly<Record<FormatName, number>> = {
  JSON: 1,
  Avro: 1,
  Protobuf: 1,
  Debezium: 1 / 2,
  'Debezium with schemas': 1 / 3,
};

/** Some products, as a JSON file and as the result of the question. */
interface Products {
  readonly rows: number;
  readonly path: string;
  readonly expected: Rows;
}

/** Times a group on nodes that have no columns, and in DuckDB, which reads the same rows from a JSON file. */
export async function* firstQueryPart(context: PartContext): AsyncGenerator<Measure[]> {
  const { kafka, builds, rows, folder, stops } = context;
  const broker = await kafka();
  const duckDb = await DuckDb.launch();
  stops.push(() => duckDb.stop());
  const registry = await scriptedRegistry(productSchemas);
  stops.push(registry.stop);
  const productsIn = (path: string, rows: number): Products => ({
    rows,
    path,
    expected: judged([question], rows).get(question)!,
  });
  const [jsonNodes, path] = await both(nodesOf(context), fileOf(context));
  const fewPath = join(folder, 'few.jsonl');
  const fewRows = Math.ceil(rows / shareWithSchemas);
  await writeProducts(fewPath, fewRows);
  const all = productsIn(path, rows);
  const few = productsIn(fewPath, fewRows);
  yield await compare('JSON', jsonNodes, duckDb, all, context);

  // Both nodes read the same topic. Two topics are written at once, because each writer needs a processor.
  const start = async (format: FormatName, products: Products) => {
    const place = await emptyTopic(broker);
    const startOne = (name: keyof Nodes, documents: number): Promise<ProductNode> => {
      const environment = {
        DATA_DIR: join(folder, format, name),
        ...(!format.startsWith('Debezium') && { SCHEMA_REGISTRY_URL: registry.url }),
      };
      return startNode({ ...place, format, documents, environment, buildFolder: builds[name].folder }, stops, []);
    };
    const nodes = {
      'this build': await startOne('this build', products.rows),
      [releaseCommit]: await startOne(releaseCommit, 0),
    };
    return { format, nodes, products };
  };
  for (const pair of [
    () => both(start('Avro', all), start('Protobuf', all)),
    () => both(start('Debezium', all), start('Debezium with schemas', few)),
  ]) {
    for (const { format, nodes, products } of await pair()) {
      yield await compare(format, nodes, duckDb, products, context);
      await forBuilds((name) => nodes[name].end());
    }
  }
}

/**
 * Each node is asked once while its code is cold. This build is then asked again, each time after it has dropped its
 * columns.
 */
async function compare(
  format: FormatName,
  nodes: Nodes,
  duckDb: DuckDb,
  { rows, path, expected }: Products,
  { profileFolder }: PartContext,
): Promise<Measure[]> {
  const atNode = async (name: keyof Nodes): Promise<number> => {
    const node = nodes[name];
    deepStrictEqual(await columnsAt(node), [], `${name} has columns before the first query`);
    const startedMs = performance.now();
    const found = await rowsAt(node, question.body);
    const ms = performance.now() - startedMs;
    checkRows(`${name} with ${format}`, question, found, expected);
    await whenBuilt(node);
    await node.setIndexes(false);
    return ms;
  };
  const atDuckDb = async (): Promise<number> => {
    const answer = await duckDb.sql(question.sql(String));
    checkRows('DuckDB', question, answer.rows, expected);
    return answer.ms;
  };
  // With the types given, DuckDB spends no time on guessing them.
  const types = "{category: 'VARCHAR', price: 'DOUBLE', stock: 'INTEGER'}";
  await duckDb.sql(`CREATE OR REPLACE VIEW products AS FROM read_ndjson('${path}', columns = ${types})`);
  // Otherwise the system writes the topics to disk during the rounds.
  execFileSync('sync');
  await atDuckDb();
  const old = await atNode(releaseCommit);
  const cold = await atNode('this build');
  const { duck, again } = await alternate(laterRounds, { duck: atDuckDb, again: () => atNode('this build') });
  if (profileFolder) {
    await nodes['this build'].profile(join(profileFolder, `${format}.cpuprofile`), () => atNode('this build'));
  }
  const title = `first query, ${format}`;
  const perRow = (name: string, times: readonly number[]): Measure => ({
    what: `${title}: ${name}, for each of ${rows.toLocaleString('en-US')} rows`,
    unit: 'µs',
    rounds: times.map((ms) => (1_000 * ms) / rows),
  });
  const aim = { atLeast: aims[format] };
  return [
    perRow('this build, cold', [cold]),
    perRow('this build, after dropping its columns', again),
    perRow(`${releaseCommit}, cold`, [old]),
    perRow('DuckDB', duck),
    ratio(`${title}: speed of this build, cold / DuckDB`, [median(duck)], [cold], aim),
    ratio(`${title}: speed of this build, after dropping its columns / DuckDB`, duck, again, aim),
    ratio(`${title}: speed of ${releaseCommit}, cold / DuckDB`, [median(duck)], [old]),
  ];
}

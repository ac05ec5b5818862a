import { appendFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Db, MongoClient } from 'mongodb';
import type { IndexList } from '../src/table/index/field-indexes.ts';
import { Postgres } from '../test/support/debezium/postgres.ts';
import { scriptedRegistry } from '../test/support/fakes/scripted-registry.ts';
import { DuckDb } from '../test/support/judges/duckdb.ts';
import { Mongod } from '../test/support/judges/mongod.ts';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import type { BenchContext } from './bench.ts';
import { Contender } from './contender.ts';
import type { Listening } from './http-contender.ts';
import type { IndexesSet, Profile, QueryNodeTask, SetIndexes } from './query-contender.ts';
import { productBatches, productIndexes } from './query-documents.ts';
import { productSchemas } from './query-formats.ts';

const loadWithinMs = 600_000;

export interface ProductNode {
  readonly port: number;
  /** Builds or drops the indexes. Either drops the columns. */
  setIndexes(isIndexed: boolean): Promise<IndexesSet>;
  /** Writes a CPU profile of the node during `work`. */
  profile(path: string, work: () => Promise<unknown>): Promise<void>;
  end(): Promise<void>;
}

export type StagedFormat = 'JSON' | 'Avro' | 'Debezium';

/** The same products in each database, with no index but that of their keys. */
export interface QueryStage {
  readonly documents: number;
  readonly nodes: Readonly<Record<StagedFormat, ProductNode>>;
  readonly mongo: { readonly db: Db; readonly port: number };
  readonly postgres: Postgres;
  readonly duckDb: DuckDb;
}

export type Stops = (() => Promise<void>)[];

/** Loads all databases at once, and removes them after `use`. BENCH_ROWS sets the number of products. */
export async function withProducts<T>(context: BenchContext, use: (stage: QueryStage) => Promise<T>): Promise<T> {
  const documents = Number(process.env.BENCH_ROWS ?? (context.quick ? 100_000 : 1_000_000));
  const stops: Stops = [];
  try {
    // MongoDB's default engine for `$group` takes several times as long on these products.
    const engine = ['--setParameter', 'internalQueryFrameworkControl=forceClassicEngine'];
    const mongod = await Mongod.launch(['--wiredTigerCacheSizeGB', '2', ...engine]);
    const client = new MongoClient(mongod.url);
    stops.push(() => client.close().then(() => mongod.stop()));
    const postgres = await Postgres.launch();
    stops.push(() => postgres.stop());
    const duckDb = await DuckDb.launch();
    stops.push(() => duckDb.stop());
    const registry = await scriptedRegistry(productSchemas);
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-products-'));
    stops.push(registry.stop, () => rm(folder, { recursive: true }));
    const mongo = { db: client.db('bench'), port: Number(new URL(mongod.url).port) };
    const kafka = await context.kafka();
    const start = async (format: StagedFormat, more = {}): Promise<ProductNode> => {
      const task = { format, documents, environment: { DATA_DIR: join(folder, format), ...more } };
      return startNode({ ...task, ...(await emptyTopic(kafka)) }, stops, productIndexes, context.profileFolder);
    };
    const [json, Avro, Debezium] = await Promise.all([
      start('JSON'),
      start('Avro', { SCHEMA_REGISTRY_URL: registry.url }),
      start('Debezium'),
      loadMongo(mongo.db, documents),
      loadSql(postgres, duckDb, join(folder, 'products.jsonl'), documents),
    ]);
    return await use({ documents, nodes: { JSON: json, Avro, Debezium }, mongo, postgres, duckDb });
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
}

export async function emptyTopic(kafka: Kafka): Promise<Pick<QueryNodeTask, 'brokerList' | 'topic'>> {
  const topic = freshTopicName('bench-query');
  await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' } });
  return { brokerList: kafka.brokerList, topic };
}

/** The node has no index until `setIndexes` builds `indexes`. */
export async function startNode(
  task: QueryNodeTask,
  stops: Stops,
  indexes: IndexList,
  profileFolder?: string,
): Promise<ProductNode> {
  const node = new Contender('query-contender.ts', task, profileFolder);
  const end = (): Promise<void> => node.end();
  stops.push(end);
  const { port } = await node.next<Listening>(loadWithinMs);
  const ask = <Answer>(request: SetIndexes | Profile): Promise<Answer> => node.ask(request, loadWithinMs);
  return {
    port,
    end,
    async setIndexes(isIndexed) {
      const set = await ask<IndexesSet>({ list: isIndexed ? indexes : [] });
      const failed = set.status.find(({ state }) => state !== 'ready');
      if (failed !== undefined) throw new Error(`the index on ${failed.fields} has failed: ${failed.reason}`);
      return set;
    },
    async profile(path, work) {
      await ask({ profile: 'start' });
      await work();
      await ask({ profile: 'end', path });
    },
  };
}

async function loadMongo(db: Db, documents: number): Promise<void> {
  const collection = db.collection<{ _id: string }>('products');
  for (const products of productBatches(documents, 10_000)) {
    await collection.insertMany(products.map((product) => Object.assign({ _id: product.sku }, product)));
  }
  // Otherwise a checkpoint writes all of it during the measurement.
  await db.admin().command({ fsync: 1 });
}

async function loadSql(postgres: Postgres, duckDb: DuckDb, path: string, documents: number): Promise<void> {
  await writeProducts(path, documents);
  await Promise.all([
    loadPostgres(postgres, path),
    duckDb.sql(`CREATE TABLE products AS SELECT * REPLACE (price::DECIMAL(9,2) AS price, stock::INTEGER AS stock)
      FROM read_ndjson('${path}')`),
  ]);
}

export async function writeProducts(path: string, documents: number): Promise<void> {
  for (const products of productBatches(documents, 10_000)) {
    await appendFile(path, products.map((product) => `${JSON.stringify(product)}\n`).join(''));
  }
}

/** Gives PostgreSQL the memory to hold all rows, and to sort them. */
export async function enlarge(postgres: Postgres): Promise<void> {
  await postgres.sql(`ALTER SYSTEM SET shared_buffers = '2GB'; ALTER SYSTEM SET max_wal_size = '8GB';
    ALTER SYSTEM SET maintenance_work_mem = '512MB';`);
  await postgres.restart();
}

/** Loads the file of `writeProducts`. */
export async function loadPostgres(postgres: Postgres, path: string): Promise<void> {
  await enlarge(postgres);
  await postgres.sql(`CREATE TABLE products (key text GENERATED ALWAYS AS (doc->>'sku') STORED, doc jsonb);
    \\copy products (doc) FROM '${path}'
    ALTER TABLE products ADD PRIMARY KEY (key); VACUUM ANALYZE products; CHECKPOINT;`);
}

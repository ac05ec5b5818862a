import { deepStrictEqual, ok } from 'node:assert/strict';
import type { Postgres } from '../../test/support/debezium/postgres.ts';
import { TestIssuer } from '../../test/support/fakes/issuer.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import { linesOf, tokenOf } from '../../test/support/nodes/access-file.ts';
import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import type { Figure } from '../figures.ts';
import { checkedMs, type Load, type Stage } from '../stage.ts';
import { answerTo, byteLoop, httpGet, httpServer, type Server } from '../support/byte-loop.ts';
import { scattered } from '../support/keys.ts';
import { whenIndexed } from '../support/nodes.ts';
import { startDuckDb, startPostgres } from '../support/peers.ts';
import { execution, withStatements } from '../support/postgres-wire.ts';
import { perKey } from '../support/processor-time.ts';
import { jsonProducts } from '../support/product-formats.ts';
import {
  categories,
  checkRows,
  groupQuestion,
  type Product,
  productAt,
  type Question,
  type Rows,
  rangesQuestion,
  rowsAt,
} from '../support/products.ts';
import { filledTopic, flushDisks, writeLines } from '../support/topics.ts';
import { prepareWrk } from '../support/wrk.ts';

const connections = 16;
const askedProducts = 50_000;
const checkedAnswers = 5;
const topLimit = 20;
const scansInRound = 20;
const viewFields = ['sku', 'name', 'price'];
const columns = `sku text, ean bigint, name text, category text, price numeric(9,2), tags text, brand text,
  stock integer, size text, description text`;
const indexes = [['ean'], ['category', 'price']];
const allCategories = Array.from({ length: categories }, (_, i) => `category-${i}`);

/** The same products in a topic, in a file and in PostgreSQL. */
interface Shop {
  readonly stage: Stage;
  readonly products: number;
  readonly topic: string;
  readonly file: string;
  readonly postgres: Postgres;
  /** The most expensive products of the first few categories. */
  readonly tops: readonly Product[][];
}

export async function queries(stage: Stage): Promise<Figure[]> {
  const shop = await openShop(stage);
  const sqlPort = await freePort();
  const config = { tables: { products: { topic: shop.topic, keyFormat: 'string', valueFormat: 'json', indexes } } };
  const CONFIG_FILE = stage.file('plain.json', JSON.stringify(config));
  const node = await stage.startNode({
    CONFIG_FILE,
    BITACORA_SQL_PORT: String(sqlPort),
    BITACORA_SQL_TIMEOUT_MS: '300000',
  });
  await whenIndexed(node, indexes.length);
  const [one, top, bySql] = await indexed(shop, node, sqlPort);
  const besideGet = await queryBesideGet(shop, node);
  const scans = await scanned(shop, node);
  await node.kill();
  return [one!, besideGet, top!, await throughView(shop), bySql!, ...scans];
}

async function openShop(stage: Stage): Promise<Shop> {
  const products = stage.size(1_000_000);
  const postgres = await startPostgres(stage);
  const cellOf = (value: unknown) => (typeof value === 'object' ? JSON.stringify(value) : value);
  const file = writeLines(stage, 'products.tsv', products, (i) => Object.values(productAt(i)).map(cellOf).join('\t'));
  const [topic] = await Promise.all([
    filledTopic(stage, products, (i) => jsonProducts.recordOf(productAt(i))),
    postgres.sql(`CREATE TABLE products (${columns});
      \\copy products FROM '${file}'
      ALTER TABLE products ADD PRIMARY KEY (sku); CREATE INDEX ON products (ean);
      CREATE INDEX ON products (category, price); VACUUM ANALYZE products; CHECKPOINT;`),
  ]);
  flushDisks();
  const members = allCategories.slice(0, checkedAnswers).map((): Product[] => []);
  for (let i = 0; i < products; i += 1) {
    const product = productAt(i);
    members[Number(product.category.slice('category-'.length))]?.push(product);
  }
  const tops = members.map((all) => all.sort((a, b) => b.price - a.price).slice(0, topLimit));
  return { stage, products, topic, file, postgres, tops };
}

/**
 * Checks that the first responses have the keys of `expected`, and returns a load of all requests. Products with equal
 * prices may come in any order, so the check ignores the order.
 */
async function checkedLoad(server: Server, requests: readonly Buffer[], expected: readonly Product[][]): Promise<Load> {
  for (const [i, products] of expected.entries()) {
    const answer = await answerTo(server, requests[i]!);
    deepStrictEqual(new Set(answer.match(/SKU-[\da-f]{8}/g)), new Set(products.map(({ sku }) => sku)), answer);
  }
  return byteLoop(server, requests, connections);
}

/** Compares the node's processor time for one row: found by an index, and read by its key. */
async function queryBesideGet({ stage, products }: Shop, node: NodeProcess): Promise<Figure> {
  const asked = scattered(stage.size(askedProducts), products).map(productAt);
  const loadOf = async (pathOf: (product: Product) => string): Promise<Load> => {
    ok((await answerTo(httpServer(node.port), httpGet(pathOf(asked[0]!)))).includes(JSON.stringify(asked[0])));
    const requests = asked.map((product) => ({ method: 'GET', path: pathOf(product) }));
    return perKey((await prepareWrk(stage, node.url, requests)).load, 1, [node.pid]);
  };
  const what = 'The processor time for one row by an indexed field';
  const loads = {
    bitacora: await loadOf(({ ean }) => `/rpc/query?where=${encodeURIComponent(JSON.stringify({ ean }))}&limit=1`),
    'a read by its key': await loadOf(({ sku }) => `/rpc?key=${sku}`),
  };
  const [figure] = await stage.ratesTogether({ [what]: loads }, { warmUpMs: 3_000, roundMs: 1_500, rounds: 7 });
  return { what, unit: 'µs', rounds: figure!.processorUs! };
}

async function indexed(
  { stage, products, postgres, tops }: Shop,
  node: NodeProcess,
  sqlPort: number,
): Promise<Figure[]> {
  const asked = scattered(stage.size(askedProducts), products).map(productAt);
  const singles = asked.slice(0, checkedAnswers).map((product) => [product]);
  const inNode = (wheres: readonly object[], rest: string, expected: readonly Product[][]): Promise<Load> => {
    const paths = wheres.map((where) => `/rpc/query?where=${encodeURIComponent(JSON.stringify(where))}&${rest}`);
    return checkedLoad(
      httpServer(node.port),
      paths.map((path) => httpGet(path)),
      expected,
    );
  };
  const bySql = (
    port: number,
    sql: string,
    values: readonly unknown[],
    expected: readonly Product[][],
  ): Promise<Load> =>
    checkedLoad(
      withStatements(port, { sql }),
      values.map((value) => execution('sql', String(value))),
      expected,
    );
  const eans = asked.map(({ ean }) => ean);
  const skus = asked.map(({ sku }) => sku);
  const top = `SELECT * FROM products WHERE category = $1 ORDER BY price DESC LIMIT ${topLimit}`;
  return [
    await stage.rates('One row by an indexed field', {
      bitacora: await inNode(
        eans.map((ean) => ({ ean })),
        'limit=1',
        singles,
      ),
      PostgreSQL: await bySql(postgres.port, 'SELECT * FROM products WHERE ean = $1 LIMIT 1', eans, singles),
    }),
    await stage.rates(`The top ${topLimit} of a category, by an index`, {
      bitacora: await inNode(
        allCategories.map((category) => ({ category })),
        `sort=-price&limit=${topLimit}`,
        tops,
      ),
      PostgreSQL: await bySql(postgres.port, top, allCategories, tops),
    }),
    await stage.rates('One row by its key on the SQL port', {
      bitacora: await bySql(sqlPort, `SELECT ${viewFields} FROM products WHERE _key = $1`, skus, singles),
      PostgreSQL: await bySql(postgres.port, `SELECT ${viewFields} FROM products WHERE sku = $1`, skus, singles),
    }),
  ];
}

async function scanned({ stage, products, file }: Shop, node: NodeProcess): Promise<Figure[]> {
  const duckDb = await startDuckDb(stage);
  await duckDb.run(
    `CREATE TABLE products (${columns}); COPY products FROM '${file}' (DELIMITER '\t', QUOTE '', HEADER false)`,
  );
  const compare = async (what: string, question: Question): Promise<Figure> => {
    const meanMs = (read: () => Promise<Rows>) => async (): Promise<number> => {
      let totalMs = 0;
      for (let i = 0; i < scansInRound; i += 1) totalMs += await checkedMs(read, (rows) => checkRows(rows, question));
      return totalMs / scansInRound;
    };
    const programs = {
      bitacora: meanMs(() => rowsAt(node, question)),
      DuckDB: meanMs(async () => (await duckDb.runAndReadAll(question.sql)).getRowsJson()),
    };
    // The first round builds the node's columns, and does not count.
    await stage.alternate(programs, 1);
    return { what, unit: 'ms', rounds: await stage.alternate(programs) };
  };
  return [
    await compare('A group with count, sum and maximum, without an index', groupQuestion(products)),
    await compare('A count by two ranges, without an index', rangesQuestion(products)),
  ];
}

/** Each category has one user, who may read three fields of its products. */
async function throughView({ stage, topic, postgres, tops }: Shop): Promise<Figure> {
  const issuer = await TestIssuer.start();
  stage.defer(() => issuer.stop());
  const config = `${issuer.yaml()}
tables:
  products: { topic: ${topic}, indexes: ${JSON.stringify(indexes)} }
views:
  mine: { table: products, where: { category: { $claim: company } }, fields: [${viewFields}] }
`;
  // The node counts each user's requests, but no user reaches this limit.
  const access = `${linesOf({ admin: ['admin'] })}users jwt:acme/company read:mine limit:requests=10000 limit:queries=32\n`;
  const node = await stage.startNode({
    CONFIG_FILE: stage.file('view.yaml', config),
    ACCESS_FILE: stage.file('access.txt', access),
  });
  node.token = tokenOf('admin');
  await whenIndexed(node, indexes.length);
  // With the further claim, a token is about as long as one of Keycloak.
  const tokens = allCategories.map((company) => issuer.token({ sub: company, company, more: 'x'.repeat(600) }));
  const pages = tokens.map((token) => httpGet(`/rpc/query?table=mine&sort=-price&limit=${topLimit}`, token));

  await postgres.sql(`CREATE ROLE customer LOGIN; GRANT SELECT (${viewFields}) ON products TO customer;
    ALTER TABLE products ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON products USING (category = (SELECT current_setting('jwt.company')));`);
  const statements = {
    claim: `SELECT set_config('jwt.company', $1, true)`,
    page: `SELECT ${viewFields} FROM products ORDER BY price DESC LIMIT ${topLimit}`,
  };
  const executions = allCategories.map((category) => execution('claim', category, 'page'));
  return stage.rates(`The top ${topLimit} through a view, with a JWT`, {
    bitacora: await checkedLoad(httpServer(node.port), pages, tops),
    PostgreSQL: await checkedLoad(withStatements(postgres.port, statements, 'customer'), executions, tops),
  });
}

import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import type { Figure } from '../figures.ts';
import { checkedMs, type Stage } from '../stage.ts';
import { binaryFormats } from '../support/encodings.ts';
import { post, whenSorted } from '../support/nodes.ts';
import { startDuckDb } from '../support/peers.ts';
import { type ProductFormat, startProductFormats } from '../support/product-formats.ts';
import {
  brandsQuestion,
  checkRows,
  groupQuestion,
  productAt,
  type Question,
  type Rows,
  rowsAt,
} from '../support/products.ts';
import { filledTopic, writeLines } from '../support/topics.ts';

type SqlQuestion = Omit<Question, 'body'>;

const peer = 'DuckDB on one thread';

/** Times groups on new nodes, which must first decode their fields. */
export async function firstQuery(stage: Stage): Promise<Figure[]> {
  const products = stage.size(1_000_000);
  const group = groupQuestion(products);
  const brands = brandsQuestion(products);
  const formats = await startProductFormats(stage);
  const inDuckDb = await startPeer(stage, products);
  await inDuckDb(group);

  const firstSqlMs: number[] = [];
  const newColumnMs: number[] = [];
  const inNewNode = async (format: ProductFormat): Promise<() => Promise<number>> => {
    const topic = await filledTopic(stage, products, (i) => format.recordOf(productAt(i)));
    const settings = { KAFKA_TOPIC: topic, BITACORA_SQL_TIMEOUT_MS: '300000', ...format.environment };
    return async () => {
      const node = await stage.startNode(settings);
      await whenSorted(node);
      const ms = await msOf(group, () => rowsAt(node, group));
      // SQL makes a copy of its own, so the columns of the query do not help it.
      if (format === formats.json) {
        firstSqlMs.push(await sqlMs(node, topic, group));
        newColumnMs.push(await sqlMs(node, topic, brands));
      }
      await node.stop();
      return ms;
    };
  };
  const all = await stage.alternate({
    debezium: await inNewNode(formats.debezium),
    group: () => inDuckDb(group),
    brands: () => inDuckDb(brands),
    json: await inNewNode(formats.json),
    Avro: await inNewNode(formats.Avro),
    Protobuf: await inNewNode(formats.Protobuf),
  });
  const figure = (what: string, rounds: Figure['rounds']): Figure => ({ what, unit: 'ms', rounds });
  return [
    figure('A group as the first query, on JSON', { bitacora: all.json, [peer]: all.group }),
    figure("A group as the first query, on Debezium's JSON", { bitacora: all.debezium, [peer]: all.group }),
    ...binaryFormats.map((name) =>
      figure(`A group as the first query, on ${name}`, { bitacora: all[name], 'bitacora on JSON': all.json }),
    ),
    figure('A group as the first SQL statement, on JSON', { bitacora: firstSqlMs, [peer]: all.group }),
    figure('A later SQL statement that names a new column', { bitacora: newColumnMs, [peer]: all.brands }),
  ];
}

/** Writes the products into a file, and returns a function that times DuckDB on it. */
async function startPeer(stage: Stage, products: number): Promise<(question: SqlQuestion) => Promise<number>> {
  const duckDb = await startDuckDb(stage);
  const file = writeLines(stage, 'products.jsonl', products, (i) => JSON.stringify(productAt(i)));
  // With the types given, DuckDB spends no time on guessing them.
  const types = "{category: 'VARCHAR', price: 'DOUBLE', brand: 'VARCHAR', stock: 'INTEGER'}";
  await duckDb.run(`SET threads = 1; CREATE VIEW products AS FROM read_ndjson('${file}', columns = ${types})`);
  return (question) => msOf(question, async () => (await duckDb.runAndReadAll(question.sql)).getRowsJson());
}

function sqlMs(node: NodeProcess, topic: string, question: SqlQuestion): Promise<number> {
  const sql = question.sql.replace('products', `"${topic}"`);
  return msOf(question, async () => (await post<{ rows: Rows }>(node, '/rpc/sql', { sql })).rows);
}

function msOf(question: SqlQuestion, read: () => Promise<Rows>): Promise<number> {
  return checkedMs(read, (rows) => checkRows(rows, question));
}

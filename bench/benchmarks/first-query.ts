import { scriptedRegistry } from '../../test/support/fakes/scripted-registry.ts';
import type { Figure } from '../figures.ts';
import { checkedMs, type Stage } from '../stage.ts';
import { post, whenSorted } from '../support/nodes.ts';
import { startDuckDb } from '../support/peers.ts';
import { productFormats, productSchemas } from '../support/product-formats.ts';
import { checkRows, groupQuestion, productAt, type Rows, rowsAt } from '../support/products.ts';
import { filledTopic, writeLines } from '../support/topics.ts';

/** Times a group on new nodes, which must first decode its fields. This is the work of the field readers. */
export async function firstQuery(stage: Stage): Promise<Figure[]> {
  const products = stage.size(1_000_000);
  const question = groupQuestion(products);
  const msOf = (read: () => Promise<Rows>): Promise<number> => checkedMs(read, (rows) => checkRows(rows, question));
  const registry = await scriptedRegistry(productSchemas);
  stage.defer(registry.stop);
  const duckDb = await startDuckDb(stage);
  const file = writeLines(stage, 'products.jsonl', products, (i) => JSON.stringify(productAt(i)));
  // With the types given, DuckDB spends no time on guessing them.
  const types = "{category: 'VARCHAR', price: 'DOUBLE', stock: 'INTEGER'}";
  await duckDb.run(`CREATE VIEW products AS FROM read_ndjson('${file}', columns = ${types})`);
  const inDuckDb = () => msOf(async () => (await duckDb.runAndReadAll(question.sql)).getRowsJson());
  await inDuckDb();

  const figures: Figure[] = [];
  const sqlFigures: Figure[] = [];
  for (const [format, { environment, recordOf }] of Object.entries(productFormats)) {
    const topic = await filledTopic(stage, products, (i) => recordOf(productAt(i)));
    const settings = { ...environment, ...(format === 'Avro' && { SCHEMA_REGISTRY_URL: registry.url }) };
    const sql = question.sql.replace('products', `"${topic}"`);
    const sqlMs: number[] = [];
    const inNewNode = async (): Promise<number> => {
      const node = await stage.startNode({ KAFKA_TOPIC: topic, BITACORA_SQL_TIMEOUT_MS: '300000', ...settings });
      await whenSorted(node);
      const ms = await msOf(() => rowsAt(node, question));
      // SQL makes a copy of its own, so the columns of the query do not help it.
      if (format === 'JSON') {
        sqlMs.push(await msOf(async () => (await post<{ rows: Rows }>(node, '/rpc/sql', { sql })).rows));
      }
      await node.stop();
      return ms;
    };
    const rounds = await stage.alternate({ bitacora: inNewNode, DuckDB: inDuckDb });
    figures.push({ what: `A group as the first query, on ${format}`, unit: 'ms', rounds });
    if (sqlMs.length > 0) {
      const what = `A group as the first SQL statement, on ${format}`;
      sqlFigures.push({ what, unit: 'ms', rounds: { ...rounds, bitacora: sqlMs } });
    }
  }
  return [...figures, ...sqlFigures];
}

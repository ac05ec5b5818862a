import { setTimeout as delay } from 'node:timers/promises';
import type { IndexStatus } from '../../src/table/index/field-indexes.ts';
import { taskOf, tell } from './contender.ts';
import { productBatches, productIndexes } from './query-documents.ts';
import { startWholeNode } from './whole-node.ts';

export interface QueryNodeTask {
  readonly environment: Readonly<Record<string, string>>;
  readonly documents: number;
}

/** The node builds or drops its indexes, and answers with an `IndexesSet` when that is done. */
export interface SetIndexes {
  readonly isIndexed: boolean;
}

export interface IndexesSet {
  readonly status: readonly IndexStatus[];
}

const { environment, documents } = taskOf<QueryNodeTask>();
const { node, port } = await startWholeNode(environment);
const table = node.tables.first;

async function setIndexes({ isIndexed }: SetIndexes): Promise<IndexesSet> {
  const indexes = table.indexes!;
  indexes.set(isIndexed ? productIndexes : []);
  while (indexes.status.some(({ state }) => state === 'building')) await delay(10);
  return { status: indexes.status };
}

for (const products of productBatches(documents, 4_000)) {
  const put = products.map((product) =>
    table.put(Buffer.from(product.sku), Buffer.from(JSON.stringify(product)), { wait: 'applied' }),
  );
  await Promise.all(put);
}
process.on('message', (request: SetIndexes) => void setIndexes(request).then(tell));
tell({ port });

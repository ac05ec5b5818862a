import { ask } from '../clients/http-client.ts';
import { until } from '../until.ts';
import { type NodeOptions, startReadyNode, type TestNode } from './http-node.ts';

/** A node whose monotonic clock moves only when it is read, by `stepMs`. So a test decides how long queries take. */
export interface SlowNode extends TestNode {
  stepMs: number;
}

export const slowRows = 3_000;

/** Its rows are products with the fields sku, category, brand, price, name and maker. */
export async function startSlowNode(
  options: NodeOptions = {},
  headers: Record<string, string> = {},
): Promise<SlowNode> {
  const node = Object.assign(await startReadyNode({ readTimeoutMs: 10_000_000, ...options }), { stepMs: 0 });
  for (let from = 0; from < slowRows; from += 1_000) {
    const writes = Array.from({ length: 1_000 }, (_, i) => {
      const n = from + i;
      const product = { sku: `s${n}`, category: `c${n % 50}`, brand: `b${n % 7}`, price: n, name: `item ${n}` };
      return { key: `p${n}`, value: JSON.stringify({ ...product, maker: { city: `city${n % 100}` } }) };
    });
    const parts = { headers: { ...headers, 'Content-Type': 'application/json' }, body: JSON.stringify({ writes }) };
    await ask(node, 'POST', '/rpc/batch', parts);
  }
  await until(() => node.table.rowCount === slowRows && node.table.store.isOrdered);
  let nowMs = Math.ceil(node.clock.monotonicMs());
  node.clock.monotonicMs = () => {
    nowMs += node.stepMs;
    return nowMs;
  };
  node.clock.workMs = node.clock.monotonicMs;
  return node;
}

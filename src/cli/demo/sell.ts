import { afterSale, type Order, type Product } from './shop.ts';

/**
 * Takes an order from the stock, through the node at `url`. The write is conditional, so it overwrites no price that an
 * undo has just put back. A product that the user has deleted stays deleted.
 */
export async function sell(url: string, order: Order, signal: AbortSignal): Promise<void> {
  const address = `${url}/rpc?table=products&key=${order.sku}`;
  while (!signal.aborted) {
    const read = await fetch(address);
    const entry = await read.text();
    if (read.status === 404) return;
    if (!read.ok) throw new Error(entry);
    const written = await fetch(address, {
      method: 'PUT',
      headers: { 'Content-Type': 'application/json', 'If-Match': read.headers.get('ETag')! },
      body: JSON.stringify(afterSale(JSON.parse(entry).value as Product, order)),
    });
    const outcome = await written.text();
    if (written.ok) return;
    if (written.status !== 412) throw new Error(outcome);
  }
}

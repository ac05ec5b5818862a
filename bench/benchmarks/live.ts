import type { Figure } from '../figures.ts';
import { inWords, type Stage } from '../stage.ts';
import { LiveOrders } from '../support/live-orders.ts';

const writesPerSecond = 1_000;

export async function live(stage: Stage): Promise<Figure[]> {
  const clients = stage.size(5_000);
  const seconds = stage.isQuick ? 1 : 5;
  const orders = new LiveOrders(stage.size(200_000), clients);
  await orders.start(stage);
  await orders.changeAll();
  // The first writes warm the node up.
  await orders.atRate(writesPerSecond, seconds);
  const { delaysMs } = await stage.alternate({ delaysMs: () => orders.atRate(writesPerSecond, seconds) });
  orders.check();
  return Object.entries({ median: 0.5, p99: 0.99 }).map(([name, share]) => ({
    what: `From a write to its live result, with ${inWords(clients)} clients: ${name}`,
    unit: 'ms',
    rounds: { bitacora: delaysMs.map((sorted) => sorted[Math.floor(share * sorted.length)]!) },
  }));
}

import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { json, openTable } from '../../../src/embed/embed.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { createTopic, produceRaw } from '../../support/kafka/topics.ts';
import { CliProcess } from '../../support/nodes/cli-process.ts';
import { until } from '../../support/until.ts';

const totals = fileURLToPath(new URL('../../../examples/totals.js', import.meta.url));
/** Longer than a stream's client tries by itself. */
const outageMs = 15_000;
const orders = 20_000;

describe('bitacora stream', () => {
  it('goes on in the same process after Kafka was away', async function () {
    this.timeout(90_000);
    const broker = await EmbeddedBroker.launch();
    const ordersOf = (customer: string, count: number) =>
      Array.from({ length: count }, () => ({ value: JSON.stringify({ customer, amount: 1, paid: true }) }));
    await createTopic(broker, 'orders', { partitions: 1 });
    await produceRaw(broker, 'orders', ordersOf('ana', 1));
    const running = new CliProcess(broker, ['stream', totals]);
    try {
      await running.shows('running orders-to-spent-by-customer');
      const brokers = [broker.brokerList];
      await using spent = await openTable({ brokers, topic: 'spent-by-customer', value: json<number>() });
      await until(() => spent.get('ana')?.value === 1);
      await produceRaw(broker, 'orders', ordersOf('ben', orders));
      // In the middle of its work.
      await until(() => spent.get('ben') !== undefined);
      await broker.kill();
      await new Promise((resolve) => setTimeout(resolve, outageMs));
      await broker.start();
      const what = () =>
        `${orders} instead of ${spent.get('ben')?.value}; the stream has the exit code ${running.child.exitCode}:\n` +
        `${running.stdout}${running.stderr}${broker.output}`;
      await until(() => spent.get('ben')?.value === orders, { what });
      expect(running.child.exitCode).to.equal(null);
    } finally {
      running.child.kill('SIGKILL');
      await broker.stop();
    }
  });
});

import { expect } from 'chai';
import { Transfers } from '../support/faults/transfers.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

describe(`Redis clients of three nodes, TEST_SEED=${testSeed}`, function () {
  this.timeout(180_000);
  const nodes: NodeProcess[] = [];
  let transfers: Transfers | undefined;

  after(async () => {
    await transfers?.stop().catch(() => {});
    await Promise.all(nodes.map((node) => node.kill()));
  });

  it('never change the sum of their transfers, and never exceed a rate limit', async function () {
    const table = { BROKER_LIST: (await sharedKafka(this)).brokerList, KAFKA_TOPIC: freshTopicName('transfers') };
    const ports: number[] = [];
    for (let i = 0; i < 3; i += 1) {
      ports.push(await freePort());
      nodes.push(
        await NodeProcess.start({ ...table, REDIS_PORT: String(ports[i]), REDIS_TRANSACTION_MAX_MS: '60000' }),
      );
      await nodes[i]!.ready();
    }
    transfers = new Transfers(ports, testSeed);
    await transfers.start();
    await transfers.isServed(15);
    await transfers.stop();
    expect(await transfers.brokenPromises()).to.deep.equal([]);
    expect(transfers.fullWindows).to.be.above(0);
  });
});

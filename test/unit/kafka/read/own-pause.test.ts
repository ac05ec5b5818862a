import { expect } from 'chai';
import { KafkaClient } from '../../../../src/kafka/client.ts';
import { OwnBatches } from '../../../../src/kafka/read/own-batches.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { ScriptedCluster } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { until } from '../../../support/until.ts';

describe('the pause after a Fetch of own batches', () => {
  const { areAll } = OwnBatches.prototype;
  afterEach(() => {
    OwnBatches.prototype.areAll = areAll;
  });

  it('grows for a sole writer, and is short again after the record of another producer', async () => {
    const cluster = await ScriptedCluster.start();
    const partition = cluster.partitions[0]!;
    const pausesMs: number[] = [];
    const after = (delayMs: number, callback: () => void) => {
      if (delayMs <= 20) pausesMs.push(delayMs);
      return systemClock.after(delayMs <= 20 ? 0 : delayMs, callback);
    };
    const clock = { ...systemClock, monotonicMs: () => 0, after };
    const connection = { brokers: [cluster.brokers[0]!.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    const client = new KafkaClient({ connection, writeTimeoutMs: 1_000, clock, logger: silentLogger });
    let position = 0;
    OwnBatches.prototype.areAll = (_partition, _batches, count) => count > 0 && position !== 203;
    partition.put('k');
    const reader = client.topic(cluster.topic).read([{ offset: 0, leaderEpoch: -1 }], {
      async onBatch({ nextOffset }) {
        position = nextOffset;
        if (position < 206) partition.put('k');
      },
      onGap() {},
      onDisturbance() {},
      onLineageLost() {},
    });
    try {
      await until(() => position === 206);
      expect(pausesMs.slice(-7)).to.deep.equal([5, 5, 20, 20, 20, 5, 5]);
    } finally {
      await reader.stop();
      await client.stop();
      await cluster.stop();
    }
  });
});

import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { isShortForm } from '../support/generators/counts.ts';
import { type KafkaCluster, sharedCluster } from '../support/kafka/cluster.ts';
import { onKafkaOnly } from '../support/kafka/kafka.ts';
import { freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

describe('reads of the log, while three brokers restart in turn', function () {
  this.timeout(400_000);
  const topic = freshTopicName('rolling');
  const rows = 2_000;
  /** At this rate, a read of the topic's 12 MB lasts about as long as a restart. */
  const rate = '1MiB';
  let cluster: KafkaCluster;
  let node: InProcessNode;

  before(async function () {
    onKafkaOnly(this);
    cluster = await sharedCluster(this);
    const configEntries = [
      { name: 'cleanup.policy', value: 'compact' },
      { name: 'min.compaction.lag.ms', value: '86400000' },
    ];
    const topics = [{ topic, numPartitions: 12, replicationFactor: 3, configEntries }];
    await cluster.admin((admin) => admin.createTopics({ topics, waitForLeaders: false }));
    await cluster.inSync(topic);
    for (const hours of [3, 1]) {
      const timestamp = String(Date.now() - hours * 3_600_000);
      const value = JSON.stringify({ hours, status: 'paid', text: 'x'.repeat(3_000) });
      await produceRaw(
        cluster,
        topic,
        Array.from({ length: rows }, (_, i) => ({ key: `k${i}`, value, timestamp })),
      );
    }
    node = await InProcessNode.start({
      BROKER_LIST: cluster.brokerList,
      KAFKA_TOPIC: topic,
      BITACORA_LOG_BYTES_PER_SECOND: rate,
    });
    await node.ready();
  });

  after(async () => {
    await node?.stop();
    await cluster?.heal();
  });

  it('give their whole results', async () => {
    const slowly = ['--broker-list', cluster.brokerList, '--log-bytes-per-second', rate];
    const fromLog = ['--rows', 'records', '--complete', '--memory-max', '16MiB', '--csv'];
    const run = (...words: string[]) => outputOf(cluster, words);
    const reads = [
      async () =>
        expect(await run('search', 'paid', '--count', '--topics', topic, ...slowly)).to.equal(`${2 * rows}\n`),
      async () =>
        expect(await run('sql', `select sum(hours) from "${topic}"`, ...fromLog, ...slowly)).to.match(
          /^sum\s+8000\s+$/,
        ),
      async () => expect((await run('export', '--topic', topic)).match(/paid/g)).to.have.length(2 * rows),
      async () => expect(await run('diff', '--since', '2h', '--node', node.url)).to.include('2,000 changed'),
    ];
    let isOver = false;
    const reading = Promise.allSettled(
      reads.map(async (read) => {
        // The pause leaves the brokers time to start.
        while (!isOver) await Promise.all([read(), sleep(5_000)]);
      }),
    );
    try {
      // The short form has one restart of each kind.
      for (const id of ([1, 2, 3] as const).slice(0, isShortForm ? 2 : 3)) {
        await (id === 2 ? cluster.broker(id).kill() : cluster.broker(id).shutDown());
        await cluster.broker(id).start();
        await cluster.inSync(topic);
      }
    } finally {
      isOver = true;
    }
    expect((await reading).flatMap((each) => (each.status === 'rejected' ? String(each.reason) : []))).to.deep.equal(
      [],
    );
  });
});

import { expect } from 'chai';
import { KafkaClient } from '../../../src/kafka/client.ts';
import { apis } from '../../../src/kafka/connection/apis.ts';
import { Follower } from '../../../src/kafka/follow/follower.ts';
import type { Log } from '../../../src/kafka/log.ts';
import { ScriptedCluster } from '../../support/fakes/kafka/scripted-cluster.ts';
import { SkippingClock } from '../../support/fakes/skipping-clock.ts';
import { silentLogger as logger } from '../../support/rigs/kafka-log.ts';
import { eventually, until } from '../../support/until.ts';

describe('the troubles of a topic', () => {
  let cluster: ScriptedCluster;
  let client: KafkaClient;
  let log: Log;
  let follower: Follower;

  beforeEach(async () => {
    cluster = await ScriptedCluster.start({ partitions: 2 });
    const clock = new SkippingClock(50);
    const connection = { brokers: [cluster.brokers[0]!.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    client = new KafkaClient({ connection, groupSuffix: 'test', writeTimeoutMs: 5_000, clock, logger });
    log = client.topic(cluster.topic);
    const memory = { apply: () => {}, clear: () => {} };
    follower = new Follower({ log, settings: { partitions: 2, maxMessageBytes: 1_000 }, memory, clock, logger });
  });

  afterEach(async () => {
    await follower.stop();
    await log.stop();
    await client.stop();
    await cluster.stop();
  });

  const has = (...codes: string[]): Promise<void> =>
    eventually(() => expect(follower.troubles.map(({ code }) => code)).to.deep.equal(codes));

  it('tell a partition without a leader from a Kafka that does not respond, at the start and later', async () => {
    const partition = cluster.partitions[1]!;
    partition.leader = -1;
    await follower.run();
    await has('topic_unavailable');
    expect(follower.troubles[0]!.problem).to.include('LEADER_NOT_AVAILABLE');
    partition.leader = 0;
    await until(() => follower.status().state === 'serving');
    await has();
    partition.leader = -1;
    await has('topic_unavailable');
    await cluster.stop();
    await has('kafka_unreachable');
  });

  it('leave out the failed writes to a partition that the topic no longer has', async () => {
    cluster.brokers[0]!.on(apis.initProducerId, () => ({ producerId: 1, producerEpoch: 0 }));
    await log.describe();
    cluster.partitions[1]!.leader = -1;
    await log.append({ partition: 1, key: Buffer.from('k'), value: Buffer.from('v'), timestampMs: 1 }).catch(() => {});
    await until(() => log.whyWritesFail!() !== undefined);
    cluster.partitions.pop();
    // A description may share a request for metadata that began before the change.
    await until(async () => (await log.describe())?.partitions === 1);
    expect(log.whyWritesFail!()).to.equal(undefined);
  });
});

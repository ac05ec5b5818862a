import { expect } from 'chai';
import { systemClock } from '../../../src/runtime/clock.ts';
import { membershipContract } from '../../support/judges/membership-contract.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../../support/kafka/topics.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { makeKafkaLog } from '../../support/rigs/kafka-log.ts';
import { logMembershipCluster } from '../../support/rigs/log-membership-rig.ts';
import { until } from '../../support/until.ts';

describe(`log membership on ${kafkaName}`, () => {
  let kafka: Kafka;

  before(async function () {
    kafka = await sharedKafka(this);
    this.timeout(60_000);
  });

  function makeCluster(topic = freshTopicName('members')) {
    let logs = 0;
    return logMembershipCluster(() => makeKafkaLog(kafka, topic, { groupSuffix: String(logs++) }), systemClock);
  }

  membershipContract('a compacted topic', {
    abilities: { notices: true, refusesSecond: true, forgets: true },
    makeCluster: () => makeCluster(),
  });

  it('leaves heartbeats under the node’s id that any Kafka client can read, and a tombstone at the end', async () => {
    const topic = freshTopicName('members');
    const cluster = await makeCluster(topic);
    const membership = cluster.makeAdapter(() => undefined);
    await membership.join({ id: 'a.test:8082', instance: 'i' });
    await until(async () => (await rawRecords(kafka, topic).catch(() => [])).length >= 2);
    await membership.leave();
    const records = await rawRecords(kafka, topic);
    expect(new Set(records.map(({ key }) => key?.toString()))).to.deep.equal(new Set(['a.test:8082']));
    const values = records.map(({ value }) => value && JSON.parse(value.toString()));
    const { origin } = values[0];
    expect(origin).to.include.keys('clusterId', 'topicId');
    expect(values[0]).to.deep.equal({ instance: 'i', origin });
    expect(values[1]).to.deep.equal({ instance: 'i', since: 0, origin });
    expect(values.at(-1)).to.equal(null);
    await cluster.stop();
  });

  it('a node with CLUSTER_SECRET is neither ended nor led to other addresses by whoever writes to the topic', async () => {
    const topic = freshTopicName('attacked');
    const members = `${topic}-members`;
    await createTopic(kafka, members, { config: { 'cleanup.policy': 'compact' } });
    const forged = (...ids: string[]) => ids.map((key) => ({ key, value: '{"instance":"forged","since":0}' }));
    // A node is ended by one that was there first, so there must be something before its own heartbeats.
    await produceRaw(kafka, members, forged('first.test:1'));
    const secret = { CLUSTER_SECRET: 'a secret of all nodes' };
    const node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ...secret });
    try {
      const isRegistered = async () => (await node.metric('bitacora_cluster_registered', 'registry="topic"')) === 1;
      await node.until(isRegistered);
      const id = `127.0.0.1:${node.port}`;
      await produceRaw(kafka, members, forged(id, id, id, 'evil.test:1'));
      await node.until(async () => (await node.metric('bitacora_cluster_ignored_entries')) >= 2);
      expect(await isRegistered()).to.equal(true);
      expect(await (await node.fetch('/cluster')).text()).to.not.include('.test:1');
      expect(node.output.split('\n').filter((line) => line.includes('not signed'))).to.have.length(1);
    } finally {
      await node.end();
    }
  });
});

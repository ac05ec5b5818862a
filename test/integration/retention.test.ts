import { expect } from 'chai';
import { openTable, string } from '../../src/embed/embed.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw, withAdmin } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

describe(`a topic that is not only compacted, on ${kafkaName}`, () => {
  let kafka: Kafka;
  let topic: string;
  let node: InProcessNode | undefined;

  before(async function () {
    kafka = await sharedKafka(this);
  });

  afterEach(() => node?.end());

  async function topicWith(config: Record<string, string>): Promise<void> {
    topic = freshTopicName('retention');
    await createTopic(kafka, topic, { config });
    await produceRaw(
      kafka,
      topic,
      ['a', 'b'].map((key) => ({ key, value: '1' })),
    );
  }

  const deleteFirst = () =>
    withAdmin(kafka, async (admin) => {
      // kafkajs needs the topic's metadata first.
      await admin.fetchTopicOffsets(topic);
      await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '1' }] });
    });

  it('is served with ALLOW_RETENTION, and loses values for reader threads and conditions too', async () => {
    await topicWith({ 'cleanup.policy': 'delete', 'retention.ms': '86400000' });
    const environment = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, READ_THREADS: '1' };
    const started = await InProcessNode.start({ ...environment, ALLOW_RETENTION: 'true' });
    node = started;
    await started.ready();
    const effect = 'Kafka may delete a value, though often much later, once nobody has written it for 1 day';
    expect((await started.tables())[0]).to.deep.include({ keys: 2, retention: { ms: 86_400_000, effect } });
    const create = () => started.fetch('/rpc?key=a&value=2', { method: 'PUT', headers: { 'If-None-Match': '*' } });
    await started.until(async () => (await create()).status === 412);
    await deleteFirst();
    await started.until(async () => (await started.fetch('/rpc?key=a')).status === 404);
    expect((await started.fetch('/rpc?key=b')).status).to.equal(200);
    expect((await create()).status).to.equal(200);
    expect(await started.metric('bitacora_rebuilds_total')).to.equal(0);
    expect(started.output).to.include(effect);
  });

  for (const [retentionMs, allowRetention] of [
    ['-1', false],
    ['86400000', true],
  ] as const) {
    it(`is opened by the library with retention.ms=${retentionMs}, which forgets a value that it has decoded`, async () => {
      await topicWith({ 'cleanup.policy': 'compact,delete', 'retention.ms': retentionMs });
      await using table = await openTable({
        brokers: kafka.brokerList.split(','),
        topic,
        value: string,
        allowRetention,
      });
      expect(table.get('a')?.value).to.equal('1');
      const changes = table.changes({ initial: false });
      expect((await changes.next()).value).to.deep.equal({ type: 'synced' });
      await deleteFirst();
      expect((await changes.next()).value).to.deep.equal({
        type: 'delete',
        key: 'a',
        partition: 0,
        offset: 0,
        reason: 'expired',
      });
      expect([table.get('a'), table.get('b')?.value]).to.deep.equal([undefined, '1']);
    });
  }
});

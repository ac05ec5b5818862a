import { expect } from 'chai';
import type { OpenTransaction } from '../../../src/kafka/transactions.ts';
import { withoutAge } from '../../support/clients/ages.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, openTransaction } from '../../support/kafka/topics.ts';
import { failureOf, outputOf } from '../../support/nodes/cli-process.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';

describe(`bitacora transactions on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  const nodes: NodeProcess[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  after(async () => {
    for (const node of nodes) await node.kill();
  });

  it('end an abandoned transaction that hides writes from a node, which says whose it is', async () => {
    const topic = freshTopicName('abandoned');
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    const { transactionalId, commit } = await openTransaction(kafka, topic, [{ key: 'a', value: 'never committed' }]);
    const node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic });
    nodes.push(node);
    await node.ready();
    await node.until(async () => (await node.status()).reason !== undefined);
    const { status, reason, partitions } = await node.status();
    expect(status).to.equal('ready');
    expect(reason).to.include(transactionalId);
    expect(partitions.map(withoutAge)).to.deep.equal([
      { table: topic, partition: 0, position: 0, end: 0, lag: 0, blocked: 1 },
    ]);

    const written = await (await node.fetch('/rpc?key=b&value=hidden', { method: 'PUT' })).json();
    expect(written).to.deep.include({ offset: 1, applied: false, reason });
    expect((await node.fetch('/rpc?key=b')).status).to.equal(404);

    const open = JSON.parse(await outputOf(kafka, ['transactions', 'list', '--json'])) as OpenTransaction[];
    const found = open.find((each) => each.transactionalId === transactionalId);
    expect(found).to.deep.include({ state: 'Ongoing', partitions: [{ topic, partition: 0 }] });
    expect(await outputOf(kafka, ['transactions', 'list'])).to.match(
      new RegExp(`^${transactionalId} +Ongoing +\\d+ s +\\d+ s +${topic}-0$`, 'm'),
    );

    await outputOf(kafka, ['transactions', 'abort', transactionalId]);
    await node.until(async () => (await node.fetch('/rpc?key=b')).ok);
    expect((await node.fetch('/rpc?key=a')).status).to.equal(404);
    await node.until(async () => (await node.status()).reason === undefined);
    // The producer was fenced: it cannot commit what was aborted.
    const failure = await commit().catch((error: Error) => error);
    expect(failure).to.be.instanceOf(Error);
  });

  it('say that there is no such transaction, and make no transactional id of a misspelled one', async () => {
    expect(await failureOf(kafka, ['transactions', 'abort', 'none'])).to.include('"none" has no open transaction');
  });
});

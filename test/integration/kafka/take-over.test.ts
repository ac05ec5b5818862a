import { expect } from 'chai';
import { apis } from '../../../src/kafka/connection/apis.ts';
import type { Log } from '../../../src/kafka/log.ts';
import { brokersOf, fenced, send } from '../../support/kafka/epochs.ts';
import { type Kafka, kafkaName, onKafkaOnly, ownKafka, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, openTransaction, produceRaw, rawRecords } from '../../support/kafka/topics.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';
import { makeKafkaLog } from '../../support/rigs/kafka-log.ts';
import { until } from '../../support/until.ts';

describe(`taking a partition over on ${kafkaName}`, () => {
  let kafka: Kafka;
  let topic: string;
  let first: Log;
  let second: Log;

  before(async function () {
    kafka = await sharedKafka(this);
  });

  beforeEach(async () => {
    topic = freshTopicName('take-over');
    await createTopic(kafka, topic);
    first = makeKafkaLog(kafka, topic);
    second = makeKafkaLog(kafka, topic);
  });

  afterEach(() => Promise.all([first.stop(), second.stop()]));

  const values = async () => (await rawRecords(kafka, topic)).map(({ value }) => `${value}`);

  it('refuses the old epoch, although the new owner has written no data', async () => {
    const old = await first.takeOver(0);
    expect(await send(old, 'before')).to.include({ kind: 'appended', baseOffset: old.end });
    const current = await second.takeOver(0);
    expect(await send(old, 'too late')).to.include(fenced);
    expect(await send(current, 'after')).to.include({ kind: 'appended', baseOffset: current.end });
    expect(await values()).to.deep.equal(['before', 'after']);
  });

  it('refuses an old epoch that has never written', async () => {
    const old = await first.takeOver(0);
    await second.takeOver(0);
    expect(await send(old, 'too late')).to.include(fenced);
    expect(await values()).to.deep.equal([]);
  });

  it('keeps the epoch behind the records of another producer', async () => {
    const owner = await first.takeOver(0);
    await produceRaw(kafka, topic, [{ key: 'k', value: 'foreign' }]);
    await owner.renew!();
    expect(await send(owner, 'after')).to.include({ kind: 'appended' });
  });

  it('does not wait for the open transaction of another producer, and does not end it', async () => {
    const old = await first.takeOver(0);
    const transaction = await openTransaction(kafka, topic, [{ key: 'k', value: 'foreign' }]);
    const current = await second.takeOver(0);
    expect(current.end).to.equal(old.end + 2);
    expect(await send(old, 'too late')).to.include(fenced);
    expect(await send(current, 'after')).to.include({ kind: 'appended', baseOffset: current.end });
    await transaction.commit();
    expect(await values()).to.deep.equal(['foreign', 'after']);
  });
});

describe('an owner whose transactional id Kafka has forgotten', () => {
  it('writes nothing after its successor, which has another producer id', async function () {
    onKafkaOnly(this);
    const settings = {
      'transactional.id.expiration.ms': '3000',
      'transaction.remove.expired.transaction.cleanup.interval.ms': '200',
    };
    const kafka = await ownKafka(this, { settings });
    await createTopic(kafka, 'forgotten');
    const first = makeKafkaLog(kafka, 'forgotten');
    const second = makeKafkaLog(kafka, 'forgotten');
    try {
      const old = await until(() => first.takeOver(0).catch(() => undefined));
      await until(async () => (await knownIds(kafka)).length === 0);
      expect(await send(old, 'before')).to.include({ kind: 'appended' });
      const current = await second.takeOver(0, old.producerId);
      expect(current.producerId).not.to.equal(old.producerId);
      expect(await send(old, 'too late')).to.include(fenced);
      expect(await send(current, 'after')).to.include({ kind: 'appended' });
    } finally {
      await Promise.all([first.stop(), second.stop()]);
      await kafka.stop();
    }
  });
});

async function knownIds(kafka: Kafka): Promise<readonly unknown[]> {
  const brokers = brokersOf(kafka);
  return (await brokers.ask(apis.listTransactions, {}).finally(() => brokers.close())).transactionStates;
}

describe('the first conditional write on a new Kafka', () => {
  it('waits until Kafka has created the topic of its transaction coordinator', async function () {
    onKafkaOnly(this);
    // Kafka's default, which takes a while to create.
    const kafka = await ownKafka(this, { settings: { 'transaction.state.log.num.partitions': '50' } });
    // On a busy disk, that takes longer than a write may by default. A node that does not wait fails at once, whatever
    // its limit.
    const node = await NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: 'first',
      WRITE_TIMEOUT_MS: '120s',
    });
    try {
      await node.ready();
      const response = await node.fetch('/rpc?key=k&value=v', { method: 'PUT', headers: { 'If-None-Match': '*' } });
      expect(response.status, await response.text()).to.equal(200);
    } finally {
      await node.kill();
      await kafka.stop();
    }
  });
});

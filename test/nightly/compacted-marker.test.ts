import { expect } from 'chai';
import { batchEpochs } from '../support/kafka/epochs.ts';
import { onKafkaOnly, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { makeKafkaLog } from '../support/rigs/kafka-log.ts';
import { until } from '../support/until.ts';

const topic = 'compacted';
const compactsAtOnce = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0',
  'segment.ms': '100',
  'delete.retention.ms': '100',
};

describe('an old owner whose successor’s marker was compacted away before the broker was killed', () => {
  let node: NodeProcess | undefined;

  afterEach(() => node?.kill());

  it('gives no wrong reply, although Kafka would accept its epoch again', async function () {
    onKafkaOnly(this);
    const kafka = await ownKafka(this);
    await createTopic(kafka, topic, { config: compactsAtOnce });
    const old = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, WRITE_TIMEOUT_MS: '60s' });
    node = old;
    await old.ready();
    const put = async (key: string, value: string, headers: Record<string, string>) => {
      const response = await old.fetch(`/rpc?key=${key}&value=${value}`, { method: 'PUT', headers });
      const { code } = (await response.json()) as { code?: string };
      return { outcome: code ?? 'written', etag: response.headers.get('etag')! };
    };
    const { outcome, etag } = await put('changed', 'old', { 'If-None-Match': '*' });
    expect(outcome).to.equal('written');

    // The successor tells nobody and writes no data, so only its marker fences the old owner.
    old.pause();
    const successor = makeKafkaLog(kafka, topic);
    const { producerId, producerEpoch } = await successor.takeOver(0);
    await successor.stop();
    await produceRaw(
      kafka,
      topic,
      ['changed', 'taken'].map((key) => ({ key, value: 'foreign' })),
    );
    await until(async () => {
      // Kafka compacts only segments that a later record has closed.
      await produceRaw(kafka, topic, [{ key: 'filler', value: 'v' }]);
      const left = await batchEpochs(kafka, topic);
      return !left.some(
        (each) => each.producerId === producerId && each.producerEpoch === producerEpoch && each.kind === 'marker',
      );
    });
    await kafka.kill();
    await kafka.start();
    await until(() => batchEpochs(kafka, topic).catch(() => undefined));

    // The node finds these requests when it wakes, and its memory says that all three conditions hold.
    const replies = Promise.all([
      put('changed', 'stale', { 'If-Match': etag }),
      put('taken', 'stale', { 'If-None-Match': '*' }),
      put('free', 'new', { 'If-None-Match': '*' }),
    ]);
    old.resume();
    const [changed, taken, free] = await replies;

    const values = new Map((await rawRecords(kafka, topic)).map(({ key, value }) => [`${key}`, `${value}`]));
    expect([changed.outcome, taken.outcome]).to.deep.equal(['condition_failed', 'condition_failed']);
    expect([free.outcome, values.get('free')]).to.deep.equal(['written', 'new']);
    expect((await batchEpochs(kafka, topic)).at(-1)!.producerEpoch).to.be.above(producerEpoch);
  });
});

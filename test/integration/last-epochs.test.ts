import { expect } from 'chai';
import { isRetriable } from '../../src/kafka/protocol/errors.ts';
import { Coordinator } from '../../src/kafka/write/coordinator.ts';
import { systemClock as clock } from '../../src/runtime/clock.ts';
import { batchEpochs, brokersOf, fenced, send } from '../support/kafka/epochs.ts';
import { kafkaName, onTeardown, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { makeKafkaLog } from '../support/rigs/kafka-log.ts';

describe(`the last epochs of a partition’s producer id on ${kafkaName}`, () => {
  it('get a marker and no data, and the owner writes with the next id', async function () {
    const kafka = await sharedKafka(this);
    const topic = freshTopicName('epochs');
    await createTopic(kafka, topic);
    const first = makeKafkaLog(kafka, topic);
    const second = makeKafkaLog(kafka, topic);
    onTeardown(() => first.stop());
    onTeardown(() => second.stop());
    const brokers = brokersOf(kafka);
    const retries = { clock, withinMs: 30_000, isPassing: isRetriable };
    const coordinator = new Coordinator(brokers, ['transaction', `bitacora:${topic}:0`], 'questions', retries);
    try {
      while ((await coordinator.nextEpoch()).producerEpoch < 32_699);
    } finally {
      await brokers.close();
    }
    const old = await first.takeOver(0);
    expect(await send(old, 'before')).to.include({ kind: 'appended' });
    const current = await second.takeOver(0);
    expect(current.producerId).not.to.equal(old.producerId);
    expect(await send(old, 'too late')).to.include(fenced);
    expect(await send(current, 'after')).to.include({ kind: 'appended' });
    expect(await batchEpochs(kafka, topic)).to.deep.equal([
      { kind: 'marker', producerId: old.producerId, producerEpoch: 32_700 },
      { kind: 'data', producerId: old.producerId, producerEpoch: 32_700 },
      { kind: 'marker', producerId: old.producerId, producerEpoch: 32_701 },
      { kind: 'marker', producerId: current.producerId, producerEpoch: 0 },
      { kind: 'data', producerId: current.producerId, producerEpoch: 0 },
    ]);
  });
});

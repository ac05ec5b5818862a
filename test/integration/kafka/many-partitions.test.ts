import { expect } from 'chai';
import { KafkaClient } from '../../../src/kafka/client.ts';
import { apis } from '../../../src/kafka/connection/apis.ts';
import { Brokers } from '../../../src/kafka/connection/brokers.ts';
import { kafkaErrorName } from '../../../src/kafka/protocol/errors.ts';
import { noUuid } from '../../../src/kafka/protocol/schema.ts';
import { ReaderStats, TopicReader } from '../../../src/kafka/read/reader.ts';
import { systemClock as clock } from '../../../src/runtime/clock.ts';
import { kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../../support/kafka/topics.ts';
import { silentLogger as logger } from '../../support/rigs/kafka-log.ts';
import { until } from '../../support/until.ts';

const numbers = Array.from({ length: 40 }, (_, partition) => partition);

describe(`fetch sessions: ${kafkaName}`, () => {
  let client: KafkaClient;
  let brokers: Brokers;
  let topic: string;
  let append: (partition: number) => Promise<unknown>;

  beforeEach(async function () {
    const kafka = await sharedKafka(this);
    topic = freshTopicName('sessions');
    await createTopic(kafka, topic, { partitions: numbers.length });
    const connection = { brokers: kafka.brokerList.split(','), clientId: topic, tls: undefined, sasl: undefined };
    brokers = new Brokers({ connection, clock, logger });
    client = new KafkaClient({ connection, writeTimeoutMs: 30_000, clock, logger });
    const log = client.topic(topic);
    await log.ends();
    append = (partition) => log.append({ partition, key: Buffer.from('k'), value: null, timestampMs: Date.now() });
  });

  afterEach(async () => {
    brokers?.close();
    await client?.stop();
  });

  it('a reader gets every record once, and hears nothing of idle partitions', async () => {
    const offsets = numbers.map((): number[] => []);
    const stats = new ReaderStats();
    const handler = {
      onBatch: async (records: { partition: number; count: number; offsets: ArrayLike<number> }) => {
        offsets[records.partition]!.push(...Array.from(records.offsets).slice(0, records.count));
      },
      onGap: () => {},
      onDisturbance: () => {},
      onLineageLost: () => {},
    };
    const from = numbers.map(() => ({ offset: 0, leaderEpoch: -1 }));
    const options = { brokers, topic, topicId: undefined, groupId: undefined, from, handler, clock, logger };
    const reader = new TopicReader({ ...options, isolation: 'read_committed' }, stats);
    try {
      await Promise.all(numbers.map(append));
      await until(() => offsets.flat().length >= numbers.length);
      const before = { ...stats };
      for (const partition of numbers) {
        await append(partition);
        await until(() => offsets.flat().length >= numbers.length + partition + 1);
      }
      expect(offsets).to.deep.equal(numbers.map(() => [0, 1]));
      // An answer that names all 40 partitions has 1,500 bytes.
      expect((stats.fetchedBytes - before.fetchedBytes) / (stats.fetches - before.fetches)).to.be.below(400);
      expect(stats.restarts).to.equal(0);
    } finally {
      await reader.stop();
    }
  });

  it('the broker repeats what was not taken, drops what was forgotten, and refuses a wrong epoch or id', async () => {
    const { partitions } = await brokers.metadata(topic);
    const connection = await brokers.node(partitions[0]!.leader, 'fetch t');
    const name = { topic, topicId: noUuid };
    let sessionId = 0;
    const fetch = async (sessionEpoch: number, named: [number, number][] = [], forgotten: number[] = []) => {
      const wanted = named.map(([partition, fetchOffset]) => ({ partition, fetchOffset, partitionMaxBytes: 1e6 }));
      const topics = [{ ...name, partitions: wanted }];
      const forgottenTopicsData = [{ ...name, partitions: forgotten }];
      const request = { maxWaitMs: 0, minBytes: 0, sessionId, sessionEpoch, topics, forgottenTopicsData };
      const answer = await connection.request(apis.fetch, request, { versionMax: 12 });
      if (answer.errorCode !== 0) return kafkaErrorName(answer.errorCode);
      sessionId = answer.sessionId;
      return answer.responses.flatMap((each) => each.partitions.map(({ partitionIndex }) => partitionIndex)).sort();
    };
    expect(
      await fetch(0, [
        [0, 0],
        [1, 0],
        [2, 0],
      ]),
    ).to.deep.equal([0, 1, 2]);
    expect(await fetch(1)).to.deep.equal([]);
    await Promise.all([append(1), append(2)]);
    expect(await fetch(2)).to.deep.equal([1, 2]);
    expect(await fetch(3, [[1, 1]])).to.deep.equal([2]);
    expect(await fetch(4, [[3, 0]], [2])).to.deep.equal([3]);
    expect(await fetch(4)).to.equal('INVALID_FETCH_SESSION_EPOCH');
    sessionId ^= 1;
    expect(await fetch(5)).to.equal('FETCH_SESSION_ID_NOT_FOUND');
  });
});

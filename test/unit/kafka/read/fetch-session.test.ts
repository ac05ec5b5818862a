import { expect } from 'chai';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { ReaderStats, TopicReader } from '../../../../src/kafka/read/reader.ts';
import { systemClock as clock } from '../../../../src/runtime/clock.ts';
import { createLogger } from '../../../../src/runtime/logger.ts';
import { ScriptedBroker } from '../../../support/fakes/kafka/scripted-broker.ts';

describe("the reader's fetch session", () => {
  it('forgets a refused partition, and names all partitions again when the broker has dropped the session', async () => {
    const broker = await ScriptedBroker.start();
    const partitions = Array.from({ length: 10 }, (_, partitionIndex) => ({ partitionIndex, leaderId: 1 }));
    broker.on(apis.metadata, () => ({
      brokers: [{ nodeId: 1, ...broker.address }],
      topics: [{ name: 't', partitions }],
    }));
    const refused = { partitionIndex: 4, errorCode: kafkaErrors.NOT_LEADER_OR_FOLLOWER.code };
    const answers = [
      { sessionId: 7 },
      { sessionId: 7, responses: [{ topic: 't', partitions: [refused] }] },
      { errorCode: kafkaErrors.FETCH_SESSION_ID_NOT_FOUND.code },
      { sessionId: 8 },
    ];
    const isOver = new Promise<void>((resolve) => {
      broker.on(apis.fetch, () => {
        partitions[4]!.leaderId = -1;
        if (answers.length === 0) resolve();
        return answers.shift();
      });
    });
    const logger = createLogger('silent', { terminal: false });
    const connection = { brokers: [broker.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    const brokers = new Brokers({ connection, clock, logger });
    const handler = { onBatch: async () => {}, onGap: () => {}, onDisturbance: () => {}, onLineageLost: () => {} };
    const from = partitions.map(() => ({ offset: 0, leaderEpoch: -1 }));
    const options = { brokers, topic: 't', topicId: undefined, groupId: undefined, from, handler, clock, logger };
    const stats = new ReaderStats();
    const reader = new TopicReader({ ...options, isolation: 'read_committed' }, stats);
    await isOver;
    await reader.stop();
    brokers.close();
    await broker.stop();
    const requests = broker.asked(apis.fetch).map(({ sessionId, sessionEpoch, topics, forgottenTopicsData }) => {
      return [sessionId, sessionEpoch, topics[0]?.partitions.length ?? 0, forgottenTopicsData[0]?.partitions ?? []];
    });
    expect(requests).to.deep.equal([
      [0, 0, 10, []],
      [7, 1, 0, []],
      [7, 2, 0, [4]],
      [7, 0, 9, []],
      [8, 1, 0, []],
    ]);
    expect(stats.restarts).to.equal(0);
  });
});

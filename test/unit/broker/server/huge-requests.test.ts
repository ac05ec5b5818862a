import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Broker } from '../../../../src/broker/broker.ts';
import { embeddedBroker } from '../../../../src/broker/config.ts';
import { Faults } from '../../../../src/broker/server/faults.ts';
import { alterConfigsApi } from '../../../../src/kafka/protocol/messages/alter-configs.ts';
import { createPartitionsApi } from '../../../../src/kafka/protocol/messages/create-partitions.ts';
import { createTopicsApi } from '../../../../src/kafka/protocol/messages/create-topics.ts';
import { deleteTopicsApi } from '../../../../src/kafka/protocol/messages/delete-topics.ts';
import { describeConfigsApi } from '../../../../src/kafka/protocol/messages/describe-configs.ts';
import { fetchApi } from '../../../../src/kafka/protocol/messages/fetch.ts';
import { listOffsetsApi } from '../../../../src/kafka/protocol/messages/list-offsets.ts';
import { produceApi } from '../../../../src/kafka/protocol/messages/produce.ts';
import { writeBatch } from '../../../../src/kafka/protocol/record-batch.ts';
import { WireReader, WireWriter } from '../../../../src/kafka/protocol/wire.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { createLogger } from '../../../../src/runtime/logger.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { turnMs } from '../../../../src/runtime/turns.ts';
import { requestFrame, WireClient, withLength } from '../../../support/broker/wire-client.ts';
import { withstands } from '../../../support/judges/attack.ts';
import { checksLimits } from '../../../support/judges/limits.ts';
import { TurnCounter } from '../../../support/judges/turn-counter.ts';
import { until } from '../../../support/until.ts';

const many = 30_000;
const partitions = Array.from({ length: many }, (_, partition) => ({ partition, partitionIndex: partition }));
const attacks = {
  CreateTopics: requestFrame(
    createTopicsApi.request,
    {
      topics: partitions.map(({ partition }) => ({
        name: `a topic ${partition}`,
        numPartitions: 1,
        replicationFactor: 1,
        assignments: [],
        configs: [],
      })),
      timeoutMs: 1_000,
    },
    { version: 2 },
  ),
  ListOffsets: requestFrame(
    listOffsetsApi.request,
    { replicaId: -1, topics: [{ name: 'none', partitions: partitions.map((each) => ({ ...each, timestamp: 5 })) }] },
    { version: 1 },
  ),
  Fetch: requestFrame(
    fetchApi.request,
    {
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 1_000,
      topics: [
        { topic: 'none', partitions: partitions.map((each) => ({ ...each, fetchOffset: 0, partitionMaxBytes: 1 })) },
      ],
    },
    { version: 4 },
  ),
};

describe('a request of many small parts', () => {
  let folder: string;
  let broker: Broker;
  let client: WireClient;
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-huge-'));
    const set = { brokerPort: 0, dataDir: folder, brokerFlush: 'none', acceptDataLoss: false } as const;
    const options = embeddedBroker({ ...set, accessFile: undefined });
    const logger = createLogger('silent', { terminal: false });
    const parts = { clock: systemClock, logger, metrics: new Metrics({ process: false }) };
    broker = await Broker.start(
      { ...options, listeners: options.listeners.map((each) => ({ ...each, port: 0 })) },
      parts,
    );
  });
  beforeEach(async () => {
    client = await WireClient.dial(broker.listeners[0]!.advertisedPort);
  });
  afterEach(() => client.end());
  after(async () => {
    await broker.stop();
    await rm(folder, { recursive: true });
  });

  for (const [name, frame] of Object.entries(attacks)) {
    const send = async (): Promise<void> => {
      client.send(frame);
      expect(await client.next(50_000)).not.to.equal(undefined);
    };

    if (checksLimits) {
      it(`does not hold up other clients (${name}, ${Math.round(frame.length / 1024)} KB) [limits]`, () =>
        withstands(send));
    }

    it(`is read, handled and answered a few parts in each turn (${name})`, async () => {
      const stepsPerTurn = 500;
      const turns = new TurnCounter(turnMs / stepsPerTurn);
      turns.count(WireReader.prototype, 'int32');
      turns.count(Faults.prototype, 'part');
      turns.count(WireWriter.prototype, 'int16');
      await send().finally(() => turns.stop());
      expect(turns.steps).to.be.at.least(3 * many);
      expect(turns.most).to.be.below(4 * stepsPerTurn);
    });
  }

  const names = Array.from({ length: 3_000 }, (_, i) => `none-${i}`);
  const resources = names.map((resourceName) => ({ resourceType: 2, resourceName }));
  const topicData = names.map((name) => ({ name, partitionData: [{ index: 0 }] }));
  const ofUnknownTopics = {
    AlterConfigs: requestFrame(alterConfigsApi.request, { resources }, { version: 1 }),
    CreatePartitions: requestFrame(
      createPartitionsApi.request,
      { topics: names.map((name) => ({ name })) },
      { version: 1 },
    ),
    DeleteTopics: requestFrame(deleteTopicsApi.request, { topicNames: names }, { version: 1 }),
    DescribeConfigs: requestFrame(describeConfigsApi.request, { resources }, { version: 1 }),
    Produce: requestFrame(produceApi.request, { acks: 1, topicData }, { version: 3 }),
  };
  for (const [name, frame] of Object.entries(ofUnknownTopics)) {
    it(`gets its errors in several turns (${name})`, async () => {
      const turns = new TurnCounter(turnMs / 100);
      turns.count(Faults.prototype, 'tell');
      client.send(frame);
      await client.next(50_000).finally(() => turns.stop());
      expect(turns.steps).to.equal(names.length);
      expect(turns.most).to.be.below(names.length / 2);
    });
  }

  it('is not handled if it is a fetch, and its client has gone', async () => {
    const configs = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
    const create = (name: string) => ({ topics: [{ name, ...configs }], timeoutMs: 1_000 });
    await client.ask(createTopicsApi, create('quiet'), { version: 2 });
    const topics = [{ topic: 'quiet', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }] }];
    const waiting = requestFrame(fetchApi.request, { maxWaitMs: 30_000, minBytes: 1, topics }, { version: 4 });
    const last = requestFrame(createTopicsApi.request, create('last'), { version: 2 });
    const leaving = await WireClient.dial(broker.listeners[0]!.advertisedPort);
    const turns = new TurnCounter(0);
    turns.count(Faults.prototype, 'part');
    let asked = 0;
    try {
      leaving.socket.end(Buffer.concat([...Array.from({ length: 20 }, () => waiting), last].map(withLength)));
      await until(async () => {
        asked += 1;
        const { topics } = await client.ask(createTopicsApi, { ...create('last'), validateOnly: true }, { version: 2 });
        return topics[0]!.errorCode !== 0;
      });
    } finally {
      turns.stop();
    }
    // The first fetch looks before and after its wait, and one topic is created.
    expect(turns.steps - asked).to.equal(3);
  });

  it('is served if it has an end, though many come at once, and up to the largest message that a topic allows', async () => {
    const configs = [{ name: 'max.message.bytes', value: '40000000' }];
    const topics = [{ name: 'large', numPartitions: 1, replicationFactor: 1, assignments: [], configs }];
    await client.ask(createTopicsApi, { topics, timeoutMs: 1_000 }, { version: 2 });
    const sizes = [...Array.from({ length: 40 }, () => 1_000_000), 10_000_000, 39_000_000];
    const clients = await Promise.all(sizes.map(() => WireClient.dial(broker.listeners[0]!.advertisedPort)));
    const errorCodes = await Promise.all(
      sizes.map(async (bytes, index) => {
        const records = writeBatch({ records: [{ key: null, value: Buffer.alloc(bytes), timestampMs: Date.now() }] });
        const topicData = [{ name: 'large', partitionData: [{ index: 0, records }] }];
        const { responses } = await clients[index]!.ask(
          produceApi,
          { topicData, acks: 1, timeoutMs: 1_000 },
          { version: 7 },
        );
        return responses[0]!.partitionResponses[0]!.errorCode;
      }),
    );
    for (const each of clients) each.end();
    expect(errorCodes).to.deep.equal(sizes.map(() => 0));
  });

  it('is refused from 2 MiB on, which only records need', async () => {
    client.send(Buffer.concat([attacks.ListOffsets, Buffer.alloc(2 * 1024 * 1024)]));
    expect(await client.next(50_000)).to.equal(undefined);
    expect(client.isClosed).to.equal(true);
  });
});

import { expect } from 'chai';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { hasSoundCrc } from '../../../../src/kafka/protocol/record-batch.ts';
import { PartitionWriter } from '../../../../src/kafka/write/writer.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { createLogger } from '../../../../src/runtime/logger.ts';
import { ScriptedBroker } from '../../../support/fakes/kafka/scripted-broker.ts';
import { idle, until } from '../../../support/until.ts';

const partitionCount = 100;
const record = (valueBytes = 1) => [{ key: Buffer.from('k'), value: Buffer.alloc(valueBytes), timestampMs: 1 }];

describe('the connections that writers share', () => {
  let broker: ScriptedBroker;
  let brokers: Brokers;
  /** By partition. A request with a partition that hangs is never answered. */
  let faults: Map<number, number | 'hangs'>;

  beforeEach(async () => {
    broker = await ScriptedBroker.start();
    faults = new Map();
    const partitions = Array.from({ length: partitionCount }, (_, partitionIndex) => ({ partitionIndex, leaderId: 1 }));
    broker.on(apis.metadata, () => ({
      brokers: [{ nodeId: 1, ...broker.address }],
      topics: ['a', 'b'].map((name) => ({ name, partitions })),
    }));
    broker.on(apis.produce, ({ body: { topicData } }) => {
      const all = topicData.flatMap(({ partitionData }) => partitionData);
      if (all.some(({ index }) => faults.get(index) === 'hangs')) return undefined;
      const responses = topicData.map(({ name, partitionData }) => ({
        name,
        partitionResponses: partitionData.map(({ index, records }) => {
          const isSound = hasSoundCrc(records!, 0, records!.length);
          const errorCode = isSound ? Number(faults.get(index) ?? 0) : kafkaErrors.CORRUPT_MESSAGE.code;
          return { index, errorCode, baseOffset: (name === 'a' ? 1_000 : 2_000) + index };
        }),
      }));
      return { responses };
    });
    const connection = { brokers: [broker.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    brokers = new Brokers({ connection, clock: systemClock, logger: createLogger('silent', { terminal: false }) });
    await Promise.all([brokers.metadata('a'), brokers.metadata('b')]);
  });

  afterEach(async () => {
    brokers.close();
    await broker.stop();
  });

  const writerOf = (partition: number, topic = 'a') => {
    const producer = { producerId: partition, producerEpoch: 0 };
    return new PartitionWriter({ brokers, topic, partition, requestTimeoutMs: 600_000, producer });
  };
  const produced = () => broker.requests.filter(({ api }) => api === apis.produce);

  it('sends the batches of all topics in few requests, and tells each its own offset', async () => {
    const numbers = Array.from({ length: partitionCount }, (_, partition) => partition);
    const sends = ['a', 'b'].flatMap((topic) => numbers.map((each) => writerOf(each, topic).send(record(2_000))));
    const offsets = (await Promise.all(sends)).map((outcome) => outcome.kind === 'appended' && outcome.baseOffset);
    expect(offsets).to.deep.equal([1_000, 2_000].flatMap((base) => numbers.map((each) => base + each)));
    expect(produced()).to.have.length(2);
  });

  it('combines batches only up to the size of a request, and sends a larger one alone', async () => {
    const sizes = [1, 400_000, 400_000, 400_000, 1_200_000, 150_000];
    const outcomes = await Promise.all(sizes.map((bytes, partition) => writerOf(partition).send(record(bytes))));
    expect(outcomes.map(({ kind }) => kind)).to.deep.equal(sizes.map(() => 'appended'));
    const requests = broker
      .asked(apis.produce)
      .map(({ topicData }) => topicData[0]!.partitionData.map(({ index }) => index));
    expect(requests).to.have.deep.members([[0], [1, 2, 5], [3], [4]]);
  });

  it('keeps the outcomes of one request apart', async () => {
    faults.set(2, kafkaErrors.NOT_ENOUGH_REPLICAS.code).set(3, kafkaErrors.NOT_LEADER_OR_FOLLOWER.code);
    const outcomes = await Promise.all([0, 1, 2, 3, 1].map((partition) => writerOf(partition).send(record())));
    expect(outcomes.map(({ kind }) => kind)).to.deep.equal(['appended', 'appended', 'rejected', 'unknown', 'appended']);
  });

  it('opens six connections at most, and knows which batches have not left', async () => {
    const sends = [];
    for (let partition = 0; partition < 20; partition += 1) {
      faults.set(partition, 'hangs');
      sends.push(writerOf(partition, partition % 2 === 0 ? 'a' : 'b').send(record()));
      await until(() => produced().length >= Math.min(partition + 1, 6));
    }
    await idle();
    expect(new Set(produced().map(({ socket }) => socket)).size).to.equal(6);
    broker.hangUp();
    const kinds = (await Promise.all(sends)).map(({ kind }) => kind);
    expect(kinds).to.deep.equal([...Array(6).fill('unknown'), ...Array(14).fill('not-sent')]);
  });

  it('writes to other partitions while many are stuck', async () => {
    const stuck = Array.from({ length: 10 }, (_, partition) => writerOf(partition));
    for (const partition of stuck.keys()) faults.set(partition, kafkaErrors.REQUEST_TIMED_OUT.code);
    await Promise.all(stuck.map((writer) => writer.send(record())));
    for (const [partition, writer] of stuck.entries()) {
      faults.set(partition, 'hangs');
      void writer.send(record());
      expect((await writerOf(50).send(record())).kind).to.equal('appended');
    }
  });
});

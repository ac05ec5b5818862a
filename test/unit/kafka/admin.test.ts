import { expect } from 'chai';
import { KafkaClient } from '../../../src/kafka/client.ts';
import { apis } from '../../../src/kafka/connection/apis.ts';
import type { Log } from '../../../src/kafka/log.ts';
import { kafkaErrors } from '../../../src/kafka/protocol/errors.ts';
import type { BitacoraError } from '../../../src/runtime/errors.ts';
import { ScriptedCluster } from '../../support/fakes/kafka/scripted-cluster.ts';
import { SkippingClock } from '../../support/fakes/skipping-clock.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';

describe('what the client asks about a topic', () => {
  let cluster: ScriptedCluster;
  let client: KafkaClient;
  let log: Log;

  async function start(size: { brokers?: number; partitions?: number } = {}): Promise<void> {
    cluster = await ScriptedCluster.start(size);
    client = new KafkaClient({
      connection: { brokers: [cluster.brokers[0]!.hostPort], clientId: 'admin', tls: undefined, sasl: undefined },
      groupSuffix: 'test',
      writeTimeoutMs: 1_000,
      clock: new SkippingClock(20),
      logger: silentLogger,
    });
    log = client.topic(cluster.topic);
  }

  afterEach(async () => {
    await client.stop();
    await cluster.stop();
  });

  async function failure(attempt: Promise<unknown>): Promise<Pick<BitacoraError, 'code' | 'detail'>> {
    const { code, detail } = await attempt.then(
      () => expect.fail('it did not fail'),
      (error: BitacoraError) => error,
    );
    return { code, detail };
  }

  it('describes it: the id and the number of partitions come from one answer', async () => {
    await start({ brokers: 3, partitions: 2 });
    cluster.configs = { 'cleanup.policy': 'compact,delete', 'max.message.bytes': '5000', 'min.insync.replicas': '2' };
    expect(await log.describe()).to.deep.equal({
      topic: cluster.topic,
      clusterId: 'scripted-cluster',
      topicId: cluster.topicId,
      partitions: 2,
      cleanupPolicy: 'compact,delete',
      deleteRetentionMs: 86_400_000,
      maxMessageBytes: 5_000,
      minInsyncReplicas: 2,
      replicationFactor: 3,
      minCompactionLagMs: 0,
      retentionMs: -1,
      retentionBytes: -1,
      maxCompactionLagMs: Number.MAX_SAFE_INTEGER,
    });
    const asked = cluster.brokers.flatMap((broker) => broker.asked(apis.metadata));
    expect(asked).to.have.length(1);
    expect(asked[0]).to.include({ allowAutoTopicCreation: false });
  });

  it('says that there is no such topic', async () => {
    await start();
    cluster.exists = false;
    expect(await log.describe()).to.equal(undefined);
  });

  it('creates it with as many replicas as there are brokers, three at most, and waits for leaders', async () => {
    await start({ brokers: 4, partitions: 2 });
    cluster.exists = false;
    cluster.partitions[1]!.leader = -1;
    cluster.brokers[0]!.on(apis.createTopics, ({ body }) => {
      // It is asked again when the last partition has no leader yet.
      if (cluster.exists) cluster.partitions[1]!.leader = 1;
      const errorCode = cluster.exists ? kafkaErrors.TOPIC_ALREADY_EXISTS.code : 0;
      cluster.exists = true;
      return { topics: [{ name: body.topics[0]!.name, errorCode }] };
    });
    await log.create({ partitions: 2, maxMessageBytes: 7_000, uncompactedBytesMax: 9_000 });
    expect(cluster.partitions[1]!.leader).to.equal(1);
    const { topics } = cluster.brokers[0]!.asked(apis.createTopics)[0]!;
    expect(topics[0]).to.deep.include({ name: cluster.topic, numPartitions: 2, replicationFactor: 3 });
    expect(topics[0]).to.have.deep.property('configs', [
      { name: 'cleanup.policy', value: 'compact' },
      { name: 'max.message.bytes', value: '7000' },
      { name: 'min.insync.replicas', value: '2' },
      { name: 'segment.bytes', value: '9000' },
      { name: 'segment.ms', value: '3600000' },
      { name: 'min.cleanable.dirty.ratio', value: '0.1' },
    ]);
  });

  it('takes a topic that somebody else has just created, and no refusal', async () => {
    await start();
    let error: keyof typeof kafkaErrors = 'TOPIC_ALREADY_EXISTS';
    cluster.brokers[0]!.on(apis.createTopics, ({ body }) => ({
      topics: [{ name: body.topics[0]!.name, errorCode: kafkaErrors[error].code, errorMessage: 'because' }],
    }));
    const settings = { partitions: 1, maxMessageBytes: 7_000 };
    await log.create(settings);
    error = 'POLICY_VIOLATION';
    expect(await failure(log.create(settings))).to.deep.equal({
      code: 'log_rejected',
      detail: 'Kafka refused to create topic "scripted": POLICY_VIOLATION: because',
    });
    error = 'NOT_CONTROLLER';
    expect((await failure(log.create(settings))).code).to.equal('log_unavailable');
  });

  it('asks each leader for its partitions, as a reader of committed records and under the epoch it knows', async () => {
    await start({ brokers: 2, partitions: 3 });
    for (const [index, partition] of cluster.partitions.entries()) {
      partition.leader = index % 2;
      partition.leaderEpoch = 5 + index;
      partition.startOffset = index;
      partition.put('a');
    }
    expect(await log.ends()).to.deep.equal([
      { partition: 0, earliest: 0, end: 1, leaderEpoch: 5 },
      { partition: 1, earliest: 1, end: 2, leaderEpoch: 6 },
      { partition: 2, earliest: 2, end: 3, leaderEpoch: 7 },
    ]);
    const [request] = cluster.brokers[1]!.asked(apis.listOffsets);
    expect(request).to.include({ isolationLevel: 1, replicaId: -1 });
    expect(request!.topics[0]!.partitions).to.deep.equal([{ partitionIndex: 1, currentLeaderEpoch: 6, timestamp: -2 }]);
  });

  it('finds the end of each partition with open transactions too', async () => {
    await start({ partitions: 2 });
    cluster.partitions[1]!.append({ records: [{ key: Buffer.from('k'), value: null, timestampMs: 1 }] });
    expect(await log.highWatermarks()).to.deep.equal([0, 1]);
    expect(cluster.brokers[0]!.asked(apis.listOffsets)[0]).to.include({ isolationLevel: 0 });
  });

  it('finds out whose transaction begins first in a partition, as far as Kafka tells it', async () => {
    await start({ brokers: 2, partitions: 2 });
    cluster.partitions[1]!.leader = 1;
    const producer = (producerId: number, currentTxnStartOffset: number) => ({ producerId, currentTxnStartOffset });
    for (const [nodeId, broker] of cluster.brokers.entries()) {
      broker.on(apis.describeProducers, ({ body }) => ({
        topics: body.topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({
            partitionIndex,
            activeProducers: [producer(1, -1), producer(2 + nodeId, 7), producer(9, 8)],
          })),
        })),
      }));
      broker.on(apis.listTransactions, ({ body }) => ({
        // A user sees only those that it may describe, each at its coordinator.
        transactionStates: body.producerIdFilters
          .filter((producerId) => producerId === 3 && nodeId === 0)
          .map((producerId) => ({ transactionalId: 'billing', producerId, transactionState: 'Ongoing' })),
      }));
      broker.on(apis.describeTransactions, () => ({
        transactionStates: [{ transactionalId: 'billing', producerId: 3, transactionState: 'Ongoing' }],
      }));
    }
    expect([...(await log.transactionHolders([0, 1]))]).to.deep.equal([
      [0, { producerId: 2, transactionalId: undefined }],
      [1, { producerId: 3, transactionalId: 'billing' }],
    ]);
  });

  it('says which partition has no leader, or why one did not answer', async () => {
    await start({ partitions: 2 });
    cluster.partitions[1]!.leader = -1;
    expect(await failure(log.ends())).to.deep.equal({
      code: 'log_unavailable',
      detail: 'Cannot find the ends of topic "scripted": LEADER_NOT_AVAILABLE: partition 1 has no leader',
    });
    cluster.partitions[1]!.leader = 0;
    cluster.partitions[1]!.offsetErrors.push(kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code);
    expect((await failure(log.ends())).code).to.equal('log_rejected');
    expect(await log.ends()).to.have.length(2);
  });

  describe('for a linearizable read: where a partition ends', () => {
    /** Broker 1 leads instead of broker 0, and some do not know it. */
    async function deposed(minInsyncReplicas: string, unaware = [0]): Promise<void> {
      await start({ brokers: 3, partitions: 2 });
      cluster.configs = { 'min.insync.replicas': minInsyncReplicas };
      const [log0] = cluster.partitions;
      log0!.leaderEpoch = 5;
      log0!.put('old');
      await log.describe();
      const asBefore = { partitionIndex: 0, leaderId: 0, leaderEpoch: 5, replicaNodes: [0, 1, 2], isrNodes: [0, 1, 2] };
      const topics = [{ name: cluster.topic, topicId: cluster.topicId, partitions: [asBefore] }];
      for (const nodeId of unaware) cluster.brokers[nodeId]!.on(apis.metadata, () => ({ brokers: [], topics }));
      cluster.brokers[0]!.on(apis.listOffsets, () => ({
        topics: [
          {
            name: cluster.topic,
            partitions: [
              { partitionIndex: 0, offset: 1, leaderEpoch: 5 },
              { partitionIndex: 1, offset: 0, leaderEpoch: 0 },
            ],
          },
        ],
      }));
      log0!.leader = 1;
      log0!.leaderEpoch = 6;
      log0!.put('new');
    }

    it('is not what a leader says that was deposed and does not know it', async () => {
      await deposed('2');
      expect(await log.latestEnds(0)).to.deep.equal([2, undefined]);
      expect(cluster.brokers[0]!.asked(apis.listOffsets)).to.have.length(1);
    });

    it('is found while one replica is silent, and refused while two are', async () => {
      await deposed('2');
      cluster.brokers[2]!.freeze();
      expect(await log.latestEnds(0)).to.deep.equal([2, undefined]);
      cluster.brokers[1]!.freeze();
      expect((await failure(log.latestEnds(0))).code).to.equal('log_unavailable');
    });

    it('takes the word of all replicas in sync where one is enough to acknowledge a write', async () => {
      await deposed('1', [0, 2]);
      const thaw = cluster.brokers[1]!.freeze();
      expect((await failure(log.latestEnds(0))).code).to.equal('log_unavailable');
      thaw();
      expect(await log.latestEnds(0)).to.deep.equal([2, undefined]);
    });

    it('does not depend on other partitions', async () => {
      await start({ partitions: 2 });
      cluster.partitions[0]!.leader = -1;
      cluster.partitions[1]!.put('a');
      expect(await log.latestEnds(1)).to.deep.equal([undefined, 1]);
      expect((await failure(log.latestEnds(0))).detail).to.contain('partition 0 has no leader');
    });

    it('is asked of all partitions in one request to each broker', async () => {
      await start({ brokers: 3, partitions: 30 });
      for (const [index, partition] of cluster.partitions.entries()) {
        partition.leader = index % 3;
        for (let i = 0; i <= index; i += 1) partition.put('a');
      }
      await log.describe();
      expect(await log.latestEnds()).to.deep.equal(cluster.partitions.map((_, index) => index + 1));
      for (const broker of cluster.brokers) {
        expect(broker.asked(apis.listOffsets)).to.have.length(1);
        // Asked again if the machine is busy, but not for each partition.
        expect(broker.asked(apis.metadata).length).to.be.below(10);
      }
    });

    it('is not what one deposed leader says, while the others of the topic still lead', async () => {
      await deposed('2');
      expect(await log.latestEnds()).to.deep.equal([2, 0]);
    });

    it('includes partitions that were added since the topic was described', async () => {
      await start({ partitions: 3 });
      const added = cluster.partitions.splice(1);
      await log.describe();
      expect(await log.latestEnds()).to.deep.equal([0]);
      cluster.partitions.push(...added);
      added[1]!.put('a');
      expect(await log.latestEnds()).to.deep.equal([0, 0, 1]);
      // The home of a key is known by the number of partitions.
      expect(await log.latestEnds(0)).to.deep.equal([0, undefined, undefined]);
    });

    it('waits for a new leader that does not know yet how much was acknowledged', async () => {
      await start();
      cluster.partitions[0]!.put('a');
      cluster.partitions[0]!.offsetErrors.push(kafkaErrors.OFFSET_NOT_AVAILABLE.code);
      expect(await log.latestEnds(0)).to.deep.equal([1]);
    });

    it('is asked once for all calls that come while another question is under way', async () => {
      await start();
      await log.describe();
      expect(await Promise.all(Array.from({ length: 50 }, () => log.latestEnds()))).to.deep.equal(
        new Array(50).fill([0]),
      );
      expect(cluster.brokers[0]!.asked(apis.listOffsets)).to.have.length(2);
    });
  });

  it('finds the first offset since a time, or the end', async () => {
    await start();
    const record = (timestampMs: number) => ({ key: Buffer.from('k'), value: null, timestampMs });
    for (const timestampMs of [100, 200]) cluster.partitions[0]!.append({ records: [record(timestampMs)] });
    expect(await log.firstOffsetsSince([150])).to.deep.equal([1]);
    expect(await log.firstOffsetsSince([201])).to.deep.equal([2]);
    expect((await failure(log.firstOffsetsSince([undefined, 0]))).code).to.equal('log_unavailable');
  });

  it('names no offset behind a record that arrives while it looks for a time', async () => {
    await start();
    const partition = cluster.partitions[0]!;
    const { offsetOf } = partition;
    partition.offsetOf = (timestampMs) => {
      const offset = offsetOf.call(partition, timestampMs);
      partition.append({ records: [{ key: Buffer.from('k'), value: null, timestampMs: 300 }] });
      return offset;
    };
    const first = await log.firstOffsetsSince([201]);
    expect([first, await log.firstOffsetsSince([201])]).to.deep.equal([[0], [0]]);
  });

  it('tells silence from a refusal', async () => {
    await start();
    await cluster.stop();
    expect((await failure(log.describe())).code).to.equal('log_unavailable');
  });
});

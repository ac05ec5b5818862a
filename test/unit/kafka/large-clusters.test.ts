import { expect } from 'chai';
import { KafkaClient } from '../../../src/kafka/client.ts';
import { apis } from '../../../src/kafka/connection/apis.ts';
import { kafkajsClient } from '../../../src/kafka/kafkajs-client.ts';
import type { KafkaConnection } from '../../../src/kafka/options.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import type { Store } from '../../../src/store/store.ts';
import { RecordWindow } from '../../../src/table/records/record-window.ts';
import type { ScriptedBroker } from '../../support/fakes/kafka/scripted-broker.ts';
import { ScriptedCluster } from '../../support/fakes/kafka/scripted-cluster.ts';
import { failureOf, outputOf } from '../../support/nodes/cli-process.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';

describe('a large Kafka', () => {
  let cluster: ScriptedCluster;
  let client: KafkaClient;

  const connectionTo = (...addresses: string[]): KafkaConnection => {
    return { brokers: addresses, clientId: 'test', tls: undefined, sasl: undefined };
  };
  const kafka = () => ({ brokerList: cluster.brokers[0]!.hostPort });

  async function start(size: { brokers?: number; partitions?: number }): Promise<void> {
    cluster = await ScriptedCluster.start(size);
    const connection = connectionTo(kafka().brokerList);
    client = new KafkaClient({ connection, writeTimeoutMs: 1_000, clock: systemClock, logger: silentLogger });
  }

  afterEach(async () => {
    await client.stop();
    await cluster.stop();
  });

  describe('with many topics', () => {
    beforeEach(() => start({}));

    function onListing(list: (request: ScriptedBroker['requests'][number]) => object | undefined): void {
      const broker = cluster.brokers[0]!;
      const brokers = [{ nodeId: 0, ...broker.address }];
      broker.on(apis.metadata, (request) => {
        if (request.body.topics !== null) return { brokers };
        const listed = list(request);
        return listed && { brokers, ...listed };
      });
    }

    it('lists 200,000 partitions with three replicas, in one request', async () => {
      const replicas = { replicaNodes: [0, 1, 2], isrNodes: [0, 1, 2] };
      const partitions = Array.from({ length: 100 }, (_, partitionIndex) => ({ partitionIndex, ...replicas }));
      onListing(() => ({ topics: Array.from({ length: 2_000 }, (_, i) => ({ name: `topic-${i}`, partitions })) }));
      expect(JSON.parse(await outputOf(kafka(), ['topics', 'list', '--json'])))
        .to.have.length(2_000)
        .and.deep.include({ topic: 'topic-0', partitions: 100, replicationFactor: 3 });
      expect(cluster.brokers[0]!.asked(apis.metadata).filter(({ topics }) => topics === null)).to.have.length(1);
    });

    it('says that a list is too large, and blames neither the login nor the address', async () => {
      onListing(({ socket }) => void socket.write(Buffer.from([0x10, 0, 0, 0])));
      for (const argv of [
        ['explore', '--port', '0', '--no-browser'],
        ['topics', 'list'],
      ]) {
        const failure = await failureOf(kafka(), argv);
        expect(failure).to.match(/the response to Metadata is too large .* fewer topics/);
        expect(failure).not.to.match(/SASL|BROKER_LIST|HOST:PORT/);
      }
    });
  });

  describe('with many partitions on three leaders', () => {
    beforeEach(async () => {
      await start({ brokers: 3, partitions: 60 });
      for (const [i, partition] of cluster.partitions.entries()) {
        partition.leader = i % 3;
        partition.put('old');
        if (i % 2 === 0) partition.append({ records: [{ key: null, value: null, timestampMs: Date.now() }] });
      }
    });

    it('asks each leader twice where a table with "since" begins', async () => {
      const log = client.topic(cluster.topic);
      const limits = { sinceMs: 3_600_000, bytesMax: undefined, memory: undefined };
      const window = new RecordWindow({ ...limits, log, store: {} as Store, clock: systemClock });
      const ends = cluster.partitions.map(({ endOffset: end, leaderEpoch }, partition) => ({
        partition,
        earliest: 0,
        end,
        leaderEpoch,
      }));
      expect((await window.narrow(ends)).map(({ earliest }) => earliest)).to.deep.equal(ends.map(() => 1));
      expect(cluster.brokers.map((broker) => broker.asked(apis.listOffsets).length)).to.deep.equal([2, 2, 2]);
    });

    it('asks about each partition with its own time, and needs no leader for the others', async () => {
      cluster.partitions[1]!.leader = -1;
      const offsets = await client.topic(cluster.topic).firstOffsetsSince([2, undefined, 0]);
      expect(offsets).to.deep.equal([1, undefined, 0]);
    });

    it('deletes records with one request to each leader', async () => {
      for (const broker of cluster.brokers) broker.on(apis.deleteRecords, ({ body }) => body);
      await client.deleteRecords(cluster.topic, new Map(cluster.partitions.map((_, partition) => [partition, 1])));
      const asked = cluster.brokers.map((broker) => broker.asked(apis.deleteRecords));
      expect(asked.map((all) => all.map(({ topics }) => topics[0]!.partitions.length))).to.deep.equal([
        [20],
        [20],
        [20],
      ]);
    });
  });

  describe('with a broker that hangs, kafkajs', () => {
    beforeEach(async () => {
      await start({ brokers: 2 });
      cluster.brokers[1]!.freeze();
    });

    async function askOften(...addresses: string[]): Promise<void> {
      const admin = kafkajsClient(connectionTo(...addresses), 0).admin();
      await admin.connect();
      try {
        for (let i = 0; i < 20; i += 1) {
          expect(await admin.listTopics()).to.deep.equal([cluster.topic]);
          expect((await admin.describeCluster()).brokers).to.have.length(2);
        }
      } finally {
        await admin.disconnect();
      }
    }

    it('asks the broker that it is connected to', async () => {
      await askOften(cluster.brokers[0]!.hostPort);
      expect(cluster.brokers[1]!.connections).to.equal(0);
    });

    it('does so too if Kafka advertises another address for that broker', async () => {
      await askOften(`localhost:${cluster.brokers[0]!.port}`);
      expect(cluster.brokers[1]!.connections).to.equal(0);
    });

    it('starts although that broker is the first one that the user has named', async () => {
      await askOften(cluster.brokers[1]!.hostPort, cluster.brokers[0]!.hostPort);
      expect(cluster.brokers[1]!.connections).to.equal(1);
    });
  });
});

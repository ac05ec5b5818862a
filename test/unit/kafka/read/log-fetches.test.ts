import { expect } from 'chai';
import { KafkaClient } from '../../../../src/kafka/client.ts';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import type { Log, LogReader } from '../../../../src/kafka/log.ts';
import type { KafkaConnection } from '../../../../src/kafka/options.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { compressedBatch, writeBatch } from '../../../../src/kafka/protocol/record-batch.ts';
import { ScriptedCluster, type ScriptedPartition } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

const kibibyte = 1024;
const mebibyte = 1024 * 1024;
const serverError = kafkaErrors.UNKNOWN_SERVER_ERROR.code;

describe('the Fetches of a log', () => {
  let cluster: ScriptedCluster;
  let partition: ScriptedPartition;
  let client: KafkaClient;
  let log: Log;
  let reader: LogReader | undefined;

  async function start(size: { brokers?: number; partitions?: number } = {}, settings: Partial<KafkaConnection> = {}) {
    cluster = await ScriptedCluster.start(size);
    for (const each of cluster.partitions) for (const key of ['a', 'b']) each.put(key);
    partition = cluster.partitions[0]!;
    const connection = {
      brokers: [cluster.brokers[0]!.hostPort],
      clientId: 'test',
      tls: undefined,
      sasl: undefined,
      ...settings,
    };
    client = new KafkaClient({
      connection,
      writeTimeoutMs: 1_000,
      clock: new SkippingClock(20),
      logger: keepingLogger([]),
    });
    log = client.topic(cluster.topic);
  }

  afterEach(async () => {
    await reader?.stop();
    reader = undefined;
    await client.stop();
    await cluster.stop();
  });

  async function nextAfter(from: number, bytesMax?: number): Promise<number | undefined> {
    return (await log.fetchStretch({ partition: 0, from, to: partition.endOffset, bytesMax }))?.next;
  }

  function follow(): { position: number; problem?: string } {
    const followed: ReturnType<typeof follow> = { position: 0 };
    reader = log.read(
      cluster.partitions.map(() => ({ offset: 0, leaderEpoch: -1 })),
      {
        async onBatch({ partition: number, nextOffset }) {
          if (number === 0) followed.position = nextOffset;
        },
        onUnreadable(_partition, reason) {
          followed.problem = reason;
        },
        onGap() {},
        onDisturbance() {},
        onLineageLost() {},
      },
    );
    return followed;
  }

  const fetchesAt = (nodeId: number) => cluster.brokers[nodeId]!.asked(apis.fetch);
  const failureOf = (promise: Promise<unknown>) =>
    promise.then(
      () => 'no failure',
      (error: Error) => error.message,
    );

  /** Returns the sizes that Fetches have asked of partition 0, without the probes for a gap. */
  function askedSizes(): number[] {
    const asked = fetchesAt(0).flatMap(({ topics }) => topics.flatMap(({ partitions }) => partitions));
    return asked
      .filter((each) => each.partition === 0 && each.partitionMaxBytes > 1)
      .map((each) => each.partitionMaxBytes);
  }

  describe('with a remote store', () => {
    it('are repeated after a failed read, as is a search by time', async () => {
      await start();
      partition.fetchErrors.push(serverError, serverError);
      expect(await nextAfter(0)).to.equal(2);
      partition.fetchErrors.push(serverError);
      expect(await log.headersAt(0, 1)).to.deep.equal([]);
      partition.offsetErrors.push(serverError);
      expect(await log.firstOffsetsSince([1])).to.deep.equal([0]);
    });

    it('fail if reads keep failing', async () => {
      await start();
      partition.fetchErrors.push(...Array<number>(1_000).fill(serverError));
      expect(await failureOf(nextAfter(0))).to.match(/UNKNOWN_SERVER_ERROR.*remote store/);
    });

    it('ask for less while records are withheld, and for 1 MiB at the next offset', async () => {
      await start();
      cluster.configs = { 'cleanup.policy': 'delete', 'remote.storage.enable': 'true' };
      partition.withheldFetches = 4;
      expect([await nextAfter(0, 4 * mebibyte), await nextAfter(1, 4 * mebibyte)]).to.deep.equal([2, 2]);
      expect(askedSizes().map((bytes) => bytes / kibibyte)).to.deep.equal([4096, 1024, 256, 64, 64, 1024]);
    });

    it('ask for less in the session of a reader too', async () => {
      await start({ partitions: 8 });
      cluster.grantsSessions = true;
      for (const other of cluster.partitions.slice(1)) other.batches.length = 0;
      partition.withheldFetches = 1;
      const followed = follow();
      await until(() => followed.position === 2);
      expect(askedSizes().slice(0, 2)).to.deep.equal([4 * mebibyte, mebibyte]);
    });

    it('name fewer partitions each than a broker can read at once', async () => {
      await start({ partitions: 120 });
      const request = { from: 0, to: 2, bytesMax: kibibyte, beforeAlone: async () => {} };
      await Promise.all(cluster.partitions.map((_, partition) => log.fetchStretch({ ...request, partition })));
      expect(fetchesAt(0).map(({ topics }) => topics[0]!.partitions.length)).to.deep.equal([32, 32, 32, 24]);
    });
  });

  describe('with a rack', () => {
    const racksAtLeader = () => fetchesAt(0).map(({ rackId }) => rackId);

    beforeEach(async () => {
      await start({ brokers: 2 }, { rack: 'near' });
      cluster.racks = ['far', 'near'];
      cluster.selectsReplicas = true;
    });

    it('go to the follower that the leader has named, until an election', async () => {
      expect([await nextAfter(0), await nextAfter(1)]).to.deep.equal([2, 2]);
      expect([racksAtLeader(), fetchesAt(1).length]).to.deep.equal([['near'], 2]);
      partition.leaderEpoch += 1;
      await log.describe();
      expect(await nextAfter(0)).to.equal(2);
      expect(racksAtLeader()).to.deep.equal(['near', 'near']);
    });

    for (const stuckAt of [0, 1]) {
      it(`go to the leader for the records that a follower at offset ${stuckAt} lacks`, async () => {
        partition.stuckAt.set(1, stuckAt);
        expect(await nextAfter(1)).to.equal(2);
        partition.stuckAt.clear();
        expect(await nextAfter(0)).to.equal(2);
        expect(racksAtLeader()).to.deep.equal(['near', '']);
      });
    }

    const faults: Record<string, () => unknown> = {
      fails: () => partition.followerErrors.set(1, serverError),
      hangs: () => cluster.brokers[1]!.freeze(),
      'has stopped': () => cluster.brokers[1]!.stop(),
    };
    for (const [fault, arrange] of Object.entries(faults)) {
      it(`avoid a follower that ${fault}`, async () => {
        await arrange();
        expect([await nextAfter(0), await nextAfter(1)]).to.deep.equal([2, 2]);
        expect(racksAtLeader()).to.deep.equal(['near', '', '']);
        expect(fetchesAt(1).length).to.be.at.most(1);
      });
    }
  });

  describe('with a compressed batch of 2 MiB', () => {
    async function startWith(unpackedBytesMax: number): Promise<void> {
      await start({}, { unpackedBytesMax });
      const records = [{ key: Buffer.from('c'), value: Buffer.alloc(2 * mebibyte), timestampMs: 1 }];
      partition.plant(await compressedBatch(writeBatch({ baseOffset: 2, leaderEpoch: 0, records }), 'gzip'));
    }
    const open = async () => (await log.fetchStretch({ partition: 0, from: 2, to: 3 }))!.batches[0]!.open();

    it('name the setting if the limit is lower', async () => {
      await startWith(mebibyte);
      const followed = follow();
      await until(() => followed.problem !== undefined);
      for (const message of [followed.problem, await failureOf(open()), await failureOf(log.headersAt(0, 2))]) {
        expect(message).to.match(/more than 1048576 bytes.*raise BITACORA_KAFKA_UNPACKED_BYTES_MAX/);
      }
    });

    it('read it if the limit is higher', async () => {
      await startWith(3 * mebibyte);
      const followed = follow();
      await until(() => followed.position === 3);
      expect(Array.from(await open(), ({ valueLengths }) => valueLengths[0])).to.deep.equal([2 * mebibyte]);
      expect(await log.headersAt(0, 2)).to.deep.equal([]);
    });
  });
});

import { expect } from 'chai';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { ReaderStats, TopicReader } from '../../../../src/kafka/read/reader.ts';
import { type Clock, systemClock } from '../../../../src/runtime/clock.ts';
import { CollectingReader } from '../../../support/clients/read-log.ts';
import { ScriptedCluster, type ScriptedPartition } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

const skipping = new SkippingClock(20);
/** Pauses are short, but deadlines for answers keep their length, so that a busy machine misses none. */
const patient: Clock = {
  nowMs: () => skipping.nowMs(),
  monotonicMs: () => skipping.monotonicMs(),
  after: (delayMs, callback) => (delayMs <= 1_000 ? skipping : systemClock).after(delayMs, callback),
};
const leader = 0;
const follower = 1;

describe('reading from the nearest replica', function () {
  this.timeout(60_000);
  let cluster: ScriptedCluster;
  let log: ScriptedPartition;
  let reader: CollectingReader;
  let stats: ReaderStats;
  let lines: string[];

  beforeEach(async () => {
    cluster = await ScriptedCluster.start({ brokers: 3, partitions: 3 });
    cluster.racks = ['a', 'b', 'c'];
    cluster.selectsReplicas = true;
    for (const [index, partition] of cluster.partitions.entries()) partition.leader = index;
    log = cluster.partitions[0]!;
    stats = new ReaderStats();
    lines = [];
  });

  afterEach(async () => {
    await reader.stop();
    await cluster.stop();
  });

  function read(rack: string | undefined, { from = [0], clock = patient } = {}): void {
    const logger = keepingLogger(lines);
    const addresses = cluster.brokers.map(({ hostPort }) => hostPort);
    const connection = { brokers: addresses, clientId: 'reader', tls: undefined, sasl: undefined };
    const brokers = new Brokers({ connection, clock: systemClock, logger });
    const { topic, topicId } = cluster;
    const common = { brokers, topic, topicId, groupId: undefined, rack, clock, logger };
    reader = new CollectingReader(
      {
        read: (places, handler) => {
          const inner = new TopicReader({ ...common, from: places, handler, isolation: 'read_committed' }, stats);
          return { add: (more) => inner.add(more), stop: () => inner.stop().finally(() => brokers.close()) };
        },
      },
      from,
    );
  }

  const keys = (): string[] => reader.records.map(({ key }) => `${key}`);
  const warnings = (): string[] => lines.filter((line) => /^(warn|error): /.test(line));
  const bytesFrom = (nodeId: number): number => stats.fetchedBytesFrom.get(nodeId) ?? 0;
  const large = 'v'.repeat(100_000);

  /** Writes a record, and returns the broker that sent it. */
  async function senderOf(key: string): Promise<number> {
    const before = cluster.brokers.map((_, nodeId) => bytesFrom(nodeId));
    log.put(key, large);
    await until(() => keys().includes(key));
    return before.findIndex((bytes, nodeId) => bytesFrom(nodeId) - bytes > large.length);
  }

  async function readFromFollower(): Promise<void> {
    read('b');
    expect(await senderOf('before')).to.equal(follower);
  }

  async function expectReturnTo(nodeId: number): Promise<void> {
    const { length: asked } = cluster.brokers[nodeId]!.asked(apis.fetch);
    await until(() => lines.some((line) => line.endsWith('from the nearest replicas again')));
    // The checks do not wait for records.
    await until(() =>
      cluster.brokers[nodeId]!.asked(apis.fetch)
        .slice(asked)
        .some(({ maxWaitMs }) => maxWaitMs > 0),
    );
    expect(await senderOf('after')).to.equal(nodeId);
    expect(keys()).to.deep.equal(['before', 'during', 'after']);
    expect([reader.disturbances, reader.lost]).to.deep.equal([[], []]);
    expect(warnings()).to.have.length(1);
  }

  it('gets every partition from the broker in its rack', async () => {
    for (const partition of cluster.partitions) partition.put('k', large);
    read('b', { from: [0, 0, 0] });
    await reader.reach([1, 1, 1]);
    expect(bytesFrom(1)).to.be.above(3 * large.length);
    expect(bytesFrom(0) + bytesFrom(2)).to.be.below(large.length);
    expect(warnings()).to.deep.equal([]);
  });

  it('asks the leader without a rack', async () => {
    read(undefined);
    expect(await senderOf('k')).to.equal(leader);
  });

  it('leaves a follower that lags, and returns when it has caught up', async () => {
    await readFromFollower();
    log.stuckAt.set(follower, log.endOffset);
    expect(await senderOf('during')).to.equal(leader);
    expect(warnings()[0]).to.include('broker 1').and.include('lags behind the leader, which has reached offset 2');
    const checks = () => cluster.brokers[follower]!.asked(apis.fetch).filter(({ maxWaitMs }) => maxWaitMs === 0);
    await until(() => checks().length >= 4);
    expect(lines.join()).not.to.include('again');
    log.stuckAt.clear();
    await expectReturnTo(follower);
  });

  for (const error of ['OFFSET_OUT_OF_RANGE', 'UNKNOWN_LEADER_EPOCH', 'KAFKA_STORAGE_ERROR'] as const) {
    it(`does not take a follower's ${error} for a fault of the topic`, async () => {
      await readFromFollower();
      log.followerErrors.set(follower, kafkaErrors[error].code);
      expect(await senderOf('during')).to.equal(leader);
      log.followerErrors.clear();
      await expectReturnTo(follower);
    });
  }

  it('leaves a follower that is down', async () => {
    await readFromFollower();
    await cluster.brokers[follower]!.stop();
    expect(await senderOf('during')).to.equal(leader);
    await cluster.restart(follower);
    await expectReturnTo(follower);
  });

  it('leaves a follower that hangs', async () => {
    await readFromFollower();
    const thaw = cluster.brokers[follower]!.freeze();
    const { length: asked } = cluster.brokers[follower]!.asked(apis.fetch);
    await until(() => cluster.brokers[follower]!.asked(apis.fetch).length > asked);
    expect(await senderOf('during')).to.equal(leader);
    expect(warnings()[0]).to.include('did not answer');
    thaw();
    await expectReturnTo(follower);
  });

  it('goes to the replica that takes the place of a removed one', async () => {
    await readFromFollower();
    cluster.racks = ['a', 'gone', 'b'];
    log.replicas = [0, 2];
    await until(() => warnings().length > 0);
    expect(warnings()[0]).to.include('NOT_LEADER_OR_FOLLOWER');
    await until(() => cluster.brokers[2]!.asked(apis.fetch).length > 0);
    expect(await senderOf('after')).to.equal(2);
    expect(warnings()).to.have.length(1);
  });

  it('has a new leader confirm what was read, and then returns to the follower', async () => {
    await readFromFollower();
    Object.assign(log, { leader: 2, leaderEpoch: 1 });
    await until(() => cluster.brokers[2]!.asked(apis.offsetForLeaderEpoch).length > 0);
    expect(await senderOf('after')).to.equal(follower);
    expect(warnings()).to.deep.equal([]);
  });

  it('notices that a new leader has lost records that came from the follower', async () => {
    await readFromFollower();
    log.batches.length = 0;
    Object.assign(log, { leader: 2, leaderEpoch: 1, endOfEpoch: () => ({ leaderEpoch: 0, endOffset: 0 }) });
    log.put('other');
    log.put('another');
    await until(() => reader.lost.length > 0);
    expect(reader.lost).to.deep.equal(['partition 0 was truncated to offset 0, after it was read up to 1']);
    expect(keys()).to.deep.equal(['before']);
  });

  it('notices an election that the follower has not heard of', async () => {
    await readFromFollower();
    cluster.brokers[follower]!.on(apis.fetch, () => ({ responses: [] }));
    Object.assign(log, { leader: 2, leaderEpoch: 1, endOfEpoch: () => ({ leaderEpoch: 0, endOffset: 0 }) });
    await until(() => reader.lost.length > 0);
    expect(reader.lost[0]).to.include('was truncated');
  });

  it('names the racks of the brokers if none is in its own', async () => {
    read('zone-b', { clock: skipping });
    await until(() => warnings().length > 0);
    expect(warnings()[0]).to.include('no broker is in that rack; their racks are a, b, c');
  });

  it('names the setting that the brokers lack', async () => {
    cluster.selectsReplicas = false;
    read('b', { clock: skipping });
    await until(() => warnings().length > 0);
    expect(warnings()[0]).to.include('set replica.selector.class=');
  });
});

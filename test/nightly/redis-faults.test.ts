import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { noteCheckedWrites } from '../support/faults/fault-run.ts';
import { Stage, type StageOptions } from '../support/faults/stage.ts';
import { Transfers } from '../support/faults/transfers.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { KafkaCluster } from '../support/kafka/cluster.ts';
import { changedProgram } from '../support/nodes/node-process.ts';
import { released } from '../support/nodes/release.ts';
import { Random } from '../support/protocol/mutations.ts';

const brokerIds = [1, 2, 3] as const;
const settings = { 'offsets.topic.num.partitions': '3', 'transaction.state.log.num.partitions': '3' };
/** Writes time out while a fault lasts, so that some outcomes are unknown. */
const environment = { PARTITIONER: 'murmur2-tag', WRITE_TIMEOUT_MS: '2000' };
const isSharded = seed % 2 === 0;

describe(`Redis transactions and scripts over three brokers, TEST_SEED=${seed}${isSharded ? ' (SHARD)' : ''}`, function () {
  this.timeout(600_000);
  const random = new Random(seed);
  let cluster: KafkaCluster;
  let stage: Stage;
  let transfers: Transfers;

  before(async function () {
    cluster = await KafkaCluster.start(this, { settings });
  });

  afterEach(async () => {
    const stopped = transfers?.stop().catch(() => {});
    await cluster.heal();
    await stage?.close();
    await stopped;
  });

  async function brokenBy(fault: () => Promise<void>, options: Partial<StageOptions> = {}): Promise<string[]> {
    stage = await Stage.set({ cluster, seed, environment, isSharded, ...options });
    const clientsAt = stage.nodes.filter(({ program }) => program === options.program);
    transfers = new Transfers(
      clientsAt.map(({ redisPort }) => redisPort),
      seed,
    );
    await transfers.start();
    await transfers.isServed();
    await fault();
    await transfers.isServed();
    await transfers.stop();
    const count = (wanted: string) => transfers.transfers.filter(({ outcome }) => outcome === wanted).length;
    console.log(
      `      ${count('ok')} transfers acknowledged, ${count('failed')} failed, ${count('unknown')} unknown; ` +
        `${transfers.fullWindows} windows of the limiter`,
    );
    noteCheckedWrites(count('ok'));
    return transfers.brokenPromises();
  }

  function holds(title: string, fault: () => Promise<void>, options?: Partial<StageOptions>): void {
    it(`hold while ${title}`, async () => {
      expect(await brokenBy(fault, options)).to.deep.equal([]);
    });
  }

  const leader = async () => cluster.leaderOf(stage.topic, random.below(3));

  holds('leaders are killed', async () => {
    for (let round = 0; round < 3; round += 1) {
      const broker = cluster.broker(await leader());
      await broker.kill();
      await sleep(random.below(12_000));
      await broker.start();
      await transfers.isServed();
      await cluster.inSync(stage.topic);
    }
  });

  holds('a leader freezes until another is elected', async () => {
    const frozen = await leader();
    cluster.broker(frozen).pause();
    await cluster.until(stage.topic, (partition) => partition.leader !== frozen);
    cluster.broker(frozen).resume();
  });

  holds('a leader dies that alone has the newest records', async () => {
    const dying = await leader();
    const followers = brokerIds.filter((id) => id !== dying).map((id) => cluster.broker(id));
    for (const follower of followers) follower.pause();
    await sleep(3_000);
    await cluster.broker(dying).kill();
    for (const follower of followers) follower.resume();
    await cluster.until(stage.topic, (partition) => partition.leader !== dying);
    await cluster.broker(dying).start();
  });

  holds('all brokers are down', async () => {
    await Promise.all(brokerIds.map((id) => cluster.broker(id).kill()));
    await Promise.all(brokerIds.map((id) => cluster.broker(id).start()));
  });

  for (const MISS_LOOKUP of isSharded ? ['always'] : ['never', 'always']) {
    const freezeAndKill = async () => {
      for (const [place, node] of stage.nodes.entries()) {
        node.pause();
        await sleep(3_000 + random.below(4_000));
        node.resume();
        await transfers.isServed();
        await stage.replaceNode(place, random.below(2_000));
        await transfers.isServed();
      }
    };
    const options = { environment: { ...environment, MISS_LOOKUP } };
    holds(`nodes freeze and are killed, with MISS_LOOKUP=${MISS_LOOKUP}`, freezeAndKill, options);
  }

  const goOn = () => sleep(10_000);
  const changed = (name: string) => ({ program: changedProgram(name), isSharded: false });
  holds('nodes take partitions from each other', goOn, changed('steered-competing-owners'));

  it('hold while a node of the last release takes part', async function () {
    const options = { release: await released(this), isSharded: false };
    expect(await brokenBy(goOn, options)).to.deep.equal([]);
  });

  it('show that a node trusts its memory', async () => {
    expect(await brokenBy(goOn, changed('planted/trusts-its-memory'))).to.include.members([
      'the balances are not those of the transfers',
      'the rate limit was exceeded',
    ]);
  });
});

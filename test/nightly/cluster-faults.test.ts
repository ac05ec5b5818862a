import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { isWrite, longestPauses, sinceNoticed, withoutGuarantees } from '../support/faults/history.ts';
import { type Cut, KafkaLink } from '../support/faults/kafka-link.ts';
import { ProbeStage, type ProbeStageOptions } from '../support/faults/probe-stage.ts';
import { Stage, type StageOptions } from '../support/faults/stage.ts';
import type { Workload } from '../support/faults/workload.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { KafkaCluster } from '../support/kafka/cluster.ts';
import { onTeardown } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { changedProgram, NodeProcess } from '../support/nodes/node-process.ts';
import { type Build, released } from '../support/nodes/release.ts';
import { Random } from '../support/protocol/mutations.ts';

/** Acknowledged in each run, before the fault, while it lasts and after. */
const valuesPerRun = Number(process.env.FAULT_VALUES ?? 10_000);
/** Seeds take these in turn, beginning with 1. */
const variants = [
  { name: 'SHARD, plain writes', conditional: false, isSharded: true, hasOldNode: false },
  { name: 'conditions', conditional: true, isSharded: false, hasOldNode: false },
  { name: 'plain writes', conditional: false, isSharded: false, hasOldNode: false },
  { name: 'SHARD, conditions', conditional: true, isSharded: true, hasOldNode: false },
  { name: 'plain writes, an old node', conditional: false, isSharded: false, hasOldNode: true },
  { name: 'conditions, an old node', conditional: true, isSharded: false, hasOldNode: true },
];
const variant = variants[seed % variants.length]!;
/**
 * Kafka's own topics have 50 partitions each, which every broker that starts has to recover. No test depends on their
 * number.
 */
const settings = {
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'group.initial.rebalance.delay.ms': '0',
};
/** A planted bug needs some luck to show, so its fault is repeated until it does. */
const plantedRoundsMax = 10;
const brokerIds = [1, 2, 3] as const;

/** These override the variant. */
type SurvivalOptions = Omit<StageOptions, 'cluster' | 'seed'>;

interface Run {
  readonly stage: Stage;
  readonly workload: Workload;
  readonly random: Random;
}

describe(`three nodes over three brokers, TEST_SEED=${seed} (${variant.name})`, function () {
  this.timeout(600_000);
  let cluster: KafkaCluster;
  let release: Build | undefined;
  let stage: Stage | undefined;

  before(async function () {
    if (variant.hasOldNode) release = await released(this);
    cluster = await KafkaCluster.start(this, { settings });
  });

  // After a time-out too, when the test itself has not come to its end.
  afterEach(async () => {
    await stage?.close();
    if (stage) tellOf(stage.history);
    stage = undefined;
    await cluster.heal();
  });

  /** Sets the stage for `act`, and checks the history that it resolves with. */
  function keepsPromises(
    title: string,
    act: (stage: Stage, random: Random) => Promise<Workload['history']>,
    options: SurvivalOptions = {},
  ): void {
    it(title, async () => {
      const { conditional, isSharded } = variant;
      stage = await Stage.set({ cluster, seed, conditional, isSharded, release, ...options });
      await stage.expectKept(await act(stage, new Random(seed)));
    });
  }

  type Fault = (run: Run) => Promise<void>;

  /** One fault under load; afterwards everything must be served again. */
  async function underLoad(stage: Stage, random: Random, fault: Fault): Promise<Workload['history']> {
    const workload = stage.startWorkload();
    await workload.isServed();
    await fault({ stage, workload, random });
    return finish(workload);
  }

  function survives(title: string, fault: Fault, options: SurvivalOptions = {}): void {
    keepsPromises(title, (stage, random) => underLoad(stage, random, fault), options);
  }

  /** Writes time out while the fault lasts, so that clients go on. */
  const impatient = { environment: { WRITE_TIMEOUT_MS: '1000' } };
  const plainImpatient = { ...impatient, conditional: false };
  /** Without this, a linearizable read waits for all partitions, because its key may be in any. */
  const onlyHomes = { PARTITIONER: 'murmur2' };

  /** The check is worth nothing unless it finds bugs: those in test/support/faults/planted. */
  function finds(bug: string, fault: Fault, promise: RegExp, options: SurvivalOptions = {}): void {
    it(`finds that a node ${bug.replaceAll('-', ' ')}`, async () => {
      const program = changedProgram(`planted/${bug}`);
      stage = await Stage.set({ cluster, seed, conditional: true, program, ...options });
      const random = new Random(seed);
      let broken: string[] = [];
      for (let round = 0; round < plantedRoundsMax && !broken.some((line) => promise.test(line)); round += 1) {
        // Clients go on when they are told that the log has lost what they have seen.
        const workload = stage.startWorkload({ logIsCut: true });
        await workload.isServed();
        await fault({ stage, workload, random });
        await workload.stop();
        broken = await stage.brokenPromises(stage.history);
      }
      expect(broken.join('\n')).to.match(promise);
    });
  }

  async function finish(workload: Workload, partitions?: number[]): Promise<Workload['history']> {
    await workload.isServed(partitions);
    await workload.writes(valuesPerRun);
    return workload.stop();
  }

  function tellOf(history: Workload['history']): void {
    const count = (wanted: string) => history.filter((each) => isWrite(each) && each.outcome === wanted).length;
    const { writesMs, readsMs } = longestPauses(history);
    console.log(
      `      ${count('ok')} writes acknowledged, ${count('failed')} failed, ${count('unknown')} unknown; ` +
        `longest pause: writes ${writesMs} ms, linearizable reads ${readsMs} ms`,
    );
  }

  survives('brokers killed one after the other', async ({ workload, random }) => {
    for (let round = 0; round < 4; round += 1) {
      const broker = cluster.broker(random.pick(brokerIds));
      await broker.kill();
      await sleep(random.below(12_000));
      await broker.start();
      await workload.isServed();
    }
  });

  survives('a leader frozen for a moment', async ({ stage, random }) => {
    const leader = cluster.broker(await cluster.leaderOf(stage.topic, 0));
    leader.pause();
    await sleep(4_000 + random.below(3_000));
    leader.resume();
  });

  const freezeLeader =
    (freezeMs: number): Fault =>
    async ({ stage, workload }) => {
      const frozen = await cluster.leaderOf(stage.topic, 0);
      const startMs = performance.now();
      cluster.broker(frozen).pause();
      const thawed = sleep(freezeMs).then(() => {
        cluster.broker(frozen).resume();
        return false;
      });
      await cluster.until(stage.topic, ({ leader }) => leader !== frozen);
      const electedMs = performance.now();
      const isServedBefore = await Promise.race([thawed, workload.isServed().then(() => true)]);
      console.log(
        `      elected after ${Math.round(electedMs - startMs)} ms, ` +
          `served ${isServedBefore ? '' : 'not yet '}${Math.round(performance.now() - electedMs)} ms later`,
      );
      await thawed;
      if (!isServedBefore) stage.broken.push('some node did not use the new leader while the old one was frozen');
    };
  survives('a leader frozen for 25 s', freezeLeader(25_000));
  survives('a leader frozen for 40 s', freezeLeader(40_000));

  const wakeOldLeader: Fault = async ({ stage, workload }) => {
    const old = await cluster.leaderOf(stage.topic, 0);
    cluster.broker(old).pause();
    // A node that slept as long as the old leader has not heard of the new one, nor of any write since.
    const [sleeper] = stage.nodes;
    sleeper!.pause();
    workload.avoided.add(0);
    await cluster.until(stage.topic, ({ leader }) => leader !== old);
    await workload.isServed();
    // The controller would tell the old leader, and the other brokers would tell clients.
    const others = [cluster.controller, ...brokerIds.filter((id) => id !== old).map((id) => cluster.broker(id))];
    for (const other of others) other.pause();
    cluster.broker(old).resume();
    sleeper!.resume();
    workload.avoided.clear();
    // Everybody asks the node that is easiest to deceive.
    for (const node of [1, 2]) workload.avoided.add(node);
    await sleep(5_000);
    workload.avoided.clear();
    for (const other of others) other.resume();
  };
  survives('an old leader that does not know that it was deposed', wakeOldLeader);
  survives('an old leader that is asked for the end of its partition alone', wakeOldLeader, { environment: onlyHomes });
  finds('believes-old-leaders', wakeOldLeader, /a linearizable read missed a write/, {
    conditional: false,
    environment: { ...impatient.environment, ...onlyHomes },
  });

  const loseUnreplicated: Fault = async ({ stage }) => {
    const leader = await cluster.leaderOf(stage.topic, 0);
    const followers = brokerIds.filter((id) => id !== leader).map((id) => cluster.broker(id));
    for (const follower of followers) follower.pause();
    // None of the writes of this time may be acknowledged.
    await sleep(3_000);
    await cluster.broker(leader).kill();
    for (const follower of followers) follower.resume();
    await cluster.until(stage.topic, (partition) => partition.leader !== leader);
    await cluster.broker(leader).start();
  };
  survives('a leader that dies when only it has the newest records', loseUnreplicated);
  finds('acknowledges-early', loseUnreplicated, /an acknowledged write is not in the log/, plainImpatient);

  survives('two of three brokers down', async ({ stage, workload }) => {
    await cluster.inSync(stage.topic);
    for (const id of [1, 2] as const) await cluster.broker(id).kill();
    await workload.eachNode(['refused', 'read'], ({ kind, consistency, outcome }) => {
      if (kind !== 'get') return outcome === 'failed' ? 'refused' : undefined;
      return consistency === 'local' && outcome === 'ok' ? 'read' : undefined;
    });
    for (const id of [1, 2] as const) await cluster.broker(id).start();
  });

  survives('all brokers down', async ({ stage }) => {
    await cluster.inSync(stage.topic);
    await Promise.all(brokerIds.map((id) => cluster.broker(id).kill()));
    await sleep(5_000);
    await Promise.all(brokerIds.map((id) => cluster.broker(id).start()));
  });

  keepsPromises('an unclean election that loses records', async (stage) => {
    const [lagging, ...complete] = brokerIds;
    const before = stage.startWorkload();
    await before.isServed();
    await before.stop();
    await cluster.inSync(stage.topic);

    await cluster.broker(lagging).kill();
    await cluster.until(stage.topic, ({ isr }) => !isr.includes(lagging));
    const doomed = stage.startWorkload();
    await doomed.isServed();
    await doomed.stop();

    await Promise.all(complete.map((id) => cluster.broker(id).kill()));
    await cluster.broker(lagging).start();
    await cluster.lacksLeader(stage.topic);
    for (const partition of [0, 1, 2]) await cluster.elect(stage.topic, partition, 'unclean');
    const after = stage.startWorkload({ logIsCut: true });
    await Promise.all(complete.map((id) => cluster.broker(id).start()));
    return [...before.history, ...withoutGuarantees(doomed.history), ...sinceNoticed(await finish(after))];
  });

  keepsPromises('a topic that is deleted and created again', async (stage) => {
    const before = stage.startWorkload();
    await before.isServed();
    await before.stop();
    await stage.recreateTopic();
    return sinceNoticed(await finish(stage.startWorkload({ logIsCut: true })));
  });

  keepsPromises('partitions that are added', async (stage, random) => {
    const before = stage.startWorkload();
    await before.isServed();
    await before.stop();
    await stage.addPartitions(1 + random.below(4));
    // Where partitions have owners, nodes write no keys to new ones.
    const written = variant.isSharded || variant.conditional ? [0, 1, 2] : undefined;
    return [...before.history, ...(await finish(stage.startWorkload(), written))];
  });

  const rehome = (node: Stage['nodes'][number]) => node.fetch('/rpc/rehome', { method: 'POST' });
  /** Only a table with owners needs a rehome. */
  const rehoming = { conditional: true };

  survives(
    'a rehome after partitions were added',
    async ({ stage, workload, random }) => {
      for (let round = 0; round < 3; round += 1) {
        await stage.addPartitions(1 + random.below(2));
        // The second round has all nodes begin it at once.
        const nodes = round === 1 ? stage.nodes : [random.pick(stage.nodes)];
        for (const response of await Promise.all(nodes.map(rehome))) {
          expect(response.status, await response.text()).to.equal(200);
        }
        await workload.isServed(stage.partitions);
      }
    },
    rehoming,
  );

  survives(
    'a rehome whose node is killed or freezes halfway',
    async ({ stage, workload }) => {
      const interruptions = [
        { REHOME_SIGNAL: 'SIGKILL', REHOME_MOMENT: 'after pending' },
        { REHOME_SIGNAL: 'SIGKILL', REHOME_MOMENT: 'before active' },
        { REHOME_SIGNAL: 'SIGSTOP', REHOME_MOMENT: 'before active' },
      ];
      for (const interruption of interruptions) {
        const program = changedProgram('steered-interrupted-rehome');
        const node = await stage.startNode({ ...stage.nextShard(), ...interruption }, program);
        await stage.addPartitions(1);
        const status = rehome(node).then(
          (response) => response.status,
          () => 'no response',
        );
        const isKilled = interruption.REHOME_SIGNAL === 'SIGKILL';
        if (isKilled) {
          expect(await status).to.equal('no response');
          stage.nodes.pop();
        }
        // Clients write to the new partition only after the others have finished the rehome.
        await workload.isServed(stage.partitions);
        node.resume();
        await status;
      }
    },
    rehoming,
  );

  survives('a first broker that hangs when a node starts', async ({ stage }) => {
    const [first] = brokerIds;
    cluster.broker(first).pause();
    await cluster.until(stage.topic, ({ leader }) => leader !== first);
    await stage.startNode();
    cluster.broker(first).resume();
  });

  survives('another topic without a leader, and a node that starts meanwhile', async ({ stage, workload }) => {
    const [only] = brokerIds;
    await cluster.admin((admin) =>
      admin.createTopics({
        topics: [{ topic: freshTopicName('unrelated'), replicaAssignment: [{ partition: 0, replicas: [only] }] }],
      }),
    );
    await cluster.broker(only).kill();
    await cluster.until(stage.topic, ({ leader }) => leader !== only);
    await stage.startNode();
    await workload.isServed();
    await cluster.broker(only).start();
  });

  survives(
    'a partition without a leader, while the others are served',
    async ({ stage, workload }) => {
      const [only] = brokerIds;
      await cluster.reassign(stage.topic, 2, [only]);
      // In order: Kafka would not trust the only replica after a crash (KIP-966).
      await cluster.broker(only).shutDown();
      await cluster.lacksLeader(stage.topic);
      await workload.isServed([0, 1]);
      await cluster.broker(only).start();
      await cluster.reassign(stage.topic, 2, brokerIds);
    },
    { environment: onlyHomes },
  );

  const freezeNodes: Fault = async ({ stage: { nodes }, workload, random }) => {
    for (let round = 0; round < 3; round += 1) {
      const at = random.below(nodes.length);
      nodes[at]!.pause();
      workload.avoided.add(at);
      await sleep(3_000 + random.below(4_000));
      nodes[at]!.resume();
      workload.avoided.clear();
      await sleep(1_000);
    }
  };
  survives('owners of partitions that freeze', freezeNodes, { conditional: true });

  /** Freezes nodes while the clients write through the others. */
  async function freeze(places: readonly number[], freezeMs: number, { stage, workload }: Run): Promise<void> {
    for (const place of places) {
      stage.nodes[place]!.pause();
      workload.avoided.add(place);
    }
    await sleep(freezeMs);
    for (const place of places) stage.nodes[place]!.resume();
    workload.avoided.clear();
    await workload.isServed();
  }

  const writeTimeoutMs = 6_000;
  const inOrder = { conditional: true, environment: { WRITE_TIMEOUT_MS: String(writeTimeoutMs) } };
  const freezeEachNode: Fault = async (run) => {
    for (const place of run.stage.nodes.keys()) await freeze([place], writeTimeoutMs + 2_000, run);
  };
  keepsPromises(
    'nodes that freeze with forwarded writes, for less and for more than the write timeout',
    async (stage, random) => {
      // This false condition gives the table owners. Most partitions then get their first one while it is frozen.
      const first = await stage.nodes[0]!.fetch('/rpc?key=none&value=v', {
        method: 'PUT',
        headers: { 'if-match': '*' },
      });
      expect(first.status, await first.text()).to.equal(412);
      const run = { stage, workload: stage.startWorkload(), random };
      await freeze([1, 2], writeTimeoutMs - 1_000, run);
      for (const place of stage.nodes.keys()) await freeze([place], 2_500 + random.below(3_000), run);
      await freezeEachNode(run);
      return finish(run.workload);
    },
    inOrder,
  );
  finds('runs-late-writes', freezeEachNode, /a write took effect after a later one/, {
    ...inOrder,
    release: undefined,
  });

  survives('nodes that take partitions from each other', async () => {}, {
    program: changedProgram('steered-competing-owners'),
    conditional: true,
    // Nodes that think so cannot write to partitions that they do not keep.
    isSharded: false,
  });
  const goOn: Fault = () => sleep(5_000);
  finds('writes-without-fence', goOn, /two increments returned the same count/);
  finds('writes-no-marker', goOn, /two increments returned the same count/);
  finds('trusts-its-memory', goOn, /a counter in the log did not grow/);
  finds('writes-past-owners', goOn, /-shared-\S+ is not linearizable/);
  finds('replies-before-acknowledgement', goOn, /-counter-\S+ is not linearizable/);
  finds('keeps-pending-state', goOn, /a counter is higher than its increments/);
  finds('repeats-unknown-writes', freezeNodes, /a write that failed is in the log/, impatient);

  keepsPromises('a node whose link to Kafka is cut under load', async (stage) => {
    const link = await KafkaLink.to(cluster);
    onTeardown(async () => link.stop());
    const node = await stage.startNode({ ...stage.nextShard(), BROKER_LIST: link.brokerList });
    const workload = stage.startWorkload({ nodes: [node, ...stage.nodes.slice(1, 3)] });
    for (const cut of ['closed', 'silent'] as const) {
      await workload.isServed();
      link.cut(cut);
      await sleep(12_000);
      link.mend();
    }
    return finish(workload);
  });

  describe('with a client that probes each node, and status', () => {
    const limitMs = 4_000;
    /** The place of the node that gets the fault. */
    const victim = seed % 3;
    const tables = {
      'a whole table': {},
      'a divided table': { replicas: 2, environment: onlyHomes },
      'a divided table without second copies': { replicas: 1 },
    };
    type Probed = ProbeStage<NodeProcess>;
    let probed: Probed | undefined;

    afterEach(async () => {
      for (const node of probed?.nodes ?? []) await node.kill();
      await probed?.close();
      probed = undefined;
    });

    async function begin(options: Partial<ProbeStageOptions<NodeProcess>>, program?: string[]): Promise<Probed> {
      const start = (environment: Record<string, string>) => NodeProcess.start(environment, [], { program });
      probed = new ProbeStage({ kafka: cluster, start, limitMs, ...options });
      await probed.begin();
      return probed;
    }

    /** Keeps the victim from Kafka until `status` must have noticed. */
    async function cutOff(stage: Probed, cut: Cut): Promise<void> {
      stage.links[victim]!.cut(cut);
      await stage.answersOld(victim);
      await stage.statusIsDue();
      stage.links[victim]!.mend();
    }

    for (const [table, options] of Object.entries(tables)) {
      it(`one node loses Kafka, with ${table}`, async () => {
        const stage = await begin(options);
        for (const cut of ['closed', 'silent'] as const) {
          await cutOff(stage, cut);
          await stage.recovers();
        }
        expect(stage.brokenPromises(victim)).to.deep.equal([]);
      });

      it(`nothing fails, and the topic is idle, with ${table}`, async () => {
        const stage = await begin(options);
        const busy = await stage.complaintsIn(5);
        stage.isIdle = true;
        expect([...busy, ...(await stage.complaintsIn(15)), ...stage.brokenPromises()]).to.deep.equal([]);
      });
    }

    it('one node loses Kafka silently, long before READY_LAG_MAX_MS has passed', async () => {
      const stage = await begin({ limitMs: 600_000 });
      stage.isIdle = true;
      stage.links[victim]!.cut('silent');
      await stage.statusIsDue();
      expect(stage.brokenPromises()).to.deep.equal([]);
    });

    it('a part of a divided table freezes, and then leaves', async () => {
      const stage = await begin(tables['a divided table without second copies']);
      stage.nodes[victim]!.pause();
      await stage.statusIsDue();
      stage.nodes[victim]!.resume();
      await stage.recovers();
      expect(stage.brokenPromises(victim)).to.deep.equal([]);
      await stage.depart(victim);
      await stage.statusIsDue();
      expect(stage.brokenPromises(victim)).to.deep.equal([]);
    });

    /** Returns the promises that nodes with a planted bug break while the victim's link is silent. */
    async function brokenBy(bug: string, options = {}): Promise<string> {
      const stage = await begin(options, changedProgram(`planted/${bug}`));
      await cutOff(stage, 'silent');
      return stage.brokenPromises(victim).join('\n');
    }

    it('finds that a node takes silence for a quiet topic, which does not mislead status', async () => {
      expect(await brokenBy('takes-silence-for-a-quiet-topic'))
        .to.include('an old answer has no Bitacora-Stale-Ms')
        .and.include('an answer is older than its request allows')
        .and.not.include('status did not');
    });

    it('finds that a node hides the age of other parts', async () => {
      // The others ask the victim only until they miss its heartbeats, after four or five seconds. Its answers must
      // exceed the limit well before that.
      const options = { ...tables['a divided table without second copies'], limitMs: 1_500 };
      const broken = await brokenBy('hides-the-age-of-other-parts', options);
      expect(broken).to.include('an old answer has no Bitacora-Stale-Ms');
    });

    it('finds that a node gives false evidence', async () => {
      expect(await brokenBy('gives-false-evidence')).to.include('status did not name a node that fails');
    });
  });

  survives('a rolling restart', async ({ stage }) => {
    for (const id of brokerIds) {
      await cluster.broker(id).shutDown();
      await cluster.broker(id).start();
      await cluster.inSync(stage.topic);
    }
  });

  survives('leaders moved again and again', async ({ stage, random }) => {
    for (let round = 0; round < 12; round += 1) {
      const first = random.pick(brokerIds);
      const others = brokerIds.filter((id) => id !== first);
      await cluster.reassign(stage.topic, random.below(3), [first, ...(random.below(2) ? others : others.reverse())]);
    }
  });
});

import { setTimeout as sleep } from 'node:timers/promises';
import { Stage } from '../support/faults/stage.ts';
import type { Workload } from '../support/faults/workload.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { KafkaCluster } from '../support/kafka/cluster.ts';
import { Random } from '../support/protocol/mutations.ts';

/** Acknowledged in each run, before the fault, while it lasts and after. */
const valuesPerRun = Number(process.env.FAULT_VALUES ?? 5_000);

type Fault = (stage: Stage, workload: Workload, random: Random) => Promise<void>;

describe(`three nodes that keep two thirds of a table each, TEST_SEED=${seed}`, function () {
  this.timeout(600_000);
  let cluster: KafkaCluster;
  let stage: Stage | undefined;

  before(async function () {
    cluster = await KafkaCluster.start(this);
  });

  afterEach(async () => {
    await stage?.close();
    if (stage) tellOf(stage.history);
    stage = undefined;
    await cluster.heal();
  });

  function tellOf(history: Workload['history']): void {
    const count = (wanted: string) =>
      history.filter(({ kind, outcome }) => kind !== 'get' && outcome === wanted).length;
    const reads = history.filter(({ kind }) => kind === 'get');
    const failed = reads.filter(({ outcome }) => outcome !== 'ok').length;
    console.log(
      `      writes: ${count('ok')} acknowledged, ${count('failed')} failed, ${count('unknown')} unknown; ` +
        `reads: ${reads.length - failed} answered, ${failed} failed`,
    );
  }

  const kill: Fault = async (stage, workload, random) => {
    for (let round = 0; round < 4; round += 1) {
      await stage.replaceNode(random.below(stage.nodes.length), random.below(5_000));
      await workload.isServed();
    }
  };

  const freeze: Fault = async ({ nodes }, workload, random) => {
    for (let round = 0; round < 3; round += 1) {
      const at = random.below(nodes.length);
      nodes[at]!.pause();
      workload.avoided.add(at);
      await sleep(random.below(7_000));
      nodes[at]!.resume();
      workload.avoided.clear();
      await workload.isServed();
    }
  };

  it('keep their promises while six others take their place', async () => {
    stage = await Stage.set({ cluster, seed, isSharded: true, environment: { PARTITIONER: 'murmur2' } });
    const old = [...stage.nodes];
    const before = stage.startWorkload();
    await before.isServed();
    const nodes = await Promise.all(Array.from({ length: 6 }, (_, i) => stage!.startNode({ SHARD: `${i}/6` })));
    const after = stage.startWorkload({ nodes });
    await after.writes(valuesPerRun / 4);
    await before.stop();
    for (const node of stage.nodes.splice(0, old.length)) await node.kill();
    await after.isServed();
    await after.writes(valuesPerRun);
    await after.stop();
    await stage.expectKept(stage.history);
  });

  for (const [name, fault] of Object.entries({ 'are killed and started again': kill, freeze })) {
    // With one, nodes look for a key in one partition only.
    for (const partitioner of ['auto', 'murmur2']) {
      it(`keep their promises while nodes ${name}, with PARTITIONER=${partitioner}`, async () => {
        stage = await Stage.set({ cluster, seed, isSharded: true, environment: { PARTITIONER: partitioner } });
        const workload = stage.startWorkload();
        await workload.isServed();
        await fault(stage, workload, new Random(seed));
        await workload.writes(valuesPerRun);
        await stage.expectKept(await workload.stop());
      });
    }
  }
});

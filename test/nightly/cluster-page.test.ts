import { expect } from 'chai';
import { longestPauses } from '../support/faults/history.ts';
import { Stage } from '../support/faults/stage.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { shellBlocks } from '../support/judges/code-blocks.ts';
import { KafkaCluster } from '../support/kafka/cluster.ts';
import { ComposeShell } from '../support/kafka/compose-shell.ts';
import { patiently, until } from '../support/until.ts';

describe(`the commands of docker/README.md, TEST_SEED=${seed}`, function () {
  this.timeout(1_800_000);
  let cluster: KafkaCluster;
  let stage: Stage | undefined;
  let shell: ComposeShell | undefined;

  before(async function () {
    cluster = await KafkaCluster.start(this, { controllers: 3 });
  });

  after(async () => {
    await stage?.close();
    await shell?.close();
  });

  it('change all of a cluster while nodes read and write, and lose nothing', async () => {
    shell = await ComposeShell.open(cluster);
    stage = await Stage.set({ cluster, seed });
    const workload = stage.startWorkload();
    await workload.isServed();
    for (const { language, text } of shellBlocks('docker/README.md')) {
      const commands = text.replaceAll(/\bbitacora(?=-0\/|\n)/g, stage.topic).trimEnd();
      // Our own are in test/integration/compose.test.ts and test/nightly/shards.test.ts.
      if (/bitacora |^curl|npm start|exec kafka2 bash$/.test(commands)) continue;
      const run = async (): Promise<string> => {
        if (language === 'bash') return shell!.exec('kafka2', commands);
        for (const command of commands.split('\n')) await shell!.compose(command);
        return '';
      };
      const before = workload.history.length;
      let output = await run();
      // The page says: repeat this.
      const pause = async (): Promise<void> => {
        output = await run();
      };
      await until(() => !output.includes('in progress'), { ...patiently, pause });
      const { writesMs, readsMs } = longestPauses(workload.history.slice(before));
      const [last] = commands.split('\n').slice(-1);
      console.log(`      longest pause: writes ${writesMs} ms, reads ${readsMs} ms: ${last!.slice(0, 80)}`);
    }
    await workload.isServed();
    const history = await workload.stop();
    const { writesMs, readsMs } = longestPauses(history);
    const written = history.filter(({ kind, outcome }) => kind !== 'get' && outcome === 'ok').length;
    console.log(`      ${written} writes acknowledged; longest pause: writes ${writesMs} ms, reads ${readsMs} ms`);

    const partitions = await cluster.until(stage.topic, () => true);
    for (const { replicas } of partitions) expect(replicas.toSorted()).to.deep.equal([2, 3, 4]);
    const quorum = await shell.exec(
      'kafka2',
      './kafka-metadata-quorum.sh --bootstrap-server kafka2:19092 describe --status',
    );
    expect(/CurrentVoters.*/.exec(quorum)![0].match(/(?<="id": )\d+/g)).to.have.members(['102', '103', '104']);
    await stage.expectKept(history);
  });
});

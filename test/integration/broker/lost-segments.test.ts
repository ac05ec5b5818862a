import { mkdtemp, readdir, rm, stat, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { noteCheckedWrites } from '../../support/faults/fault-run.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { createTopic } from '../../support/kafka/topics.ts';
import { outputOf } from '../../support/nodes/cli-process.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';
import { Random } from '../../support/protocol/mutations.ts';

const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`);
const topic = 'lost';
/** Several segments, which compaction leaves alone. */
const config = {
  'cleanup.policy': 'compact',
  'segment.bytes': '20000',
  'max.message.bytes': '5000',
  'min.compaction.lag.ms': '3600000',
};

describe(`an embedded broker that has lost a part of its log, TEST_SEED=${testSeed}`, function () {
  this.timeout(120_000);
  const flags: string[] = [];
  let broker: EmbeddedBroker;
  let dataDir: string;
  let node: NodeProcess;

  before(async () => {
    dataDir = await mkdtemp(join(tmpdir(), 'bitacora-lost-'));
    broker = await EmbeddedBroker.launch({ flags });
    await createTopic(broker, topic, { config });
    const environment = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic, DATA_DIR: dataDir };
    node = await NodeProcess.start({ ...environment, SNAPSHOT_INTERVAL_MS: '100' });
    await node.ready();
  });
  after(async () => {
    await node?.kill();
    await broker?.stop();
    await rm(dataDir, { recursive: true, force: true });
  });

  const served = async () => {
    const statuses = await Promise.all(keys.map(async (key) => (await node.fetch(`/rpc?key=${key}`)).status));
    return statuses.filter((status) => status === 200).length;
  };

  it('does not start, or says what is lost; nodes keep their snapshots, from which everything comes back', async () => {
    for (const key of keys) {
      expect((await node.fetch(`/rpc?key=${key}`, { method: 'PUT', body: 'v'.repeat(500) })).status).to.equal(200);
    }
    await node.until(async () => node.output.includes(`wrote a snapshot: ${keys.length} keys`));
    await broker.shutDown();

    const random = new Random(testSeed);
    const folder = join(broker.dataDir, 'log', `${topic}-0`);
    const segments = (await readdir(folder)).filter((name) => name.endsWith('.log'));
    expect(segments).to.have.length.above(3);
    const damaged = join(folder, random.pick(segments));
    const { size } = await stat(damaged);
    if (random.below(2) === 0) await rm(damaged);
    else await truncate(damaged, random.below(size));
    const refusal = await broker.start().catch(String);
    expect(refusal).to.include(damaged).and.to.include('--accept-data-loss');
    expect(await served()).to.equal(keys.length);

    flags.push('--accept-data-loss', 'true');
    await broker.start();
    expect(broker.output).to.include(`going on without its records`);
    const snapshots = join(dataDir, 'snapshots');
    let [kept] = (await readdir(snapshots)).map((name) => join(snapshots, name));
    // Nodes take a gap for compaction: those that have the records keep them, and nobody moves the snapshot.
    const isGap = !broker.output.includes('Cut the log') && damaged !== join(folder, segments.sort().at(-1)!);
    if (isGap) {
      await node.until(async () => node.output.includes(`reading topic \\"${topic}\\" continues`));
      expect(await served()).to.equal(keys.length);
    } else {
      await node.until(async () => node.output.includes('bitacora snapshot load'));
      await node.ready();
      expect(await served()).to.be.below(keys.length);
      kept = /bitacora snapshot load ([^"\\]+)/.exec(node.output)![1]!;
    }
    await outputOf(broker, ['snapshot', 'load', kept!]);
    await node.kill();
    node = await NodeProcess.start({ BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic });
    await node.ready();
    expect(await served()).to.equal(keys.length);
    noteCheckedWrites(keys.length);
  });
});

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Trouble } from '../../../src/runtime/troubles.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { createTopic, deleteTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { ConfiguredNodes, filledTopic, settledOn } from '../../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import type { RunningNode } from '../../support/nodes/running-node.ts';
import { until } from '../../support/until.ts';

const keys = Array.from({ length: 6 }, (_, i) => `old-${i}`);
/** Each record gets a segment of its own, which compaction leaves alone. */
const config = {
  'cleanup.policy': 'compact',
  'segment.bytes': '6000',
  'max.message.bytes': '5000',
  'min.compaction.lag.ms': '3600000',
};

describe('the snapshot of a topic that a swap has left', function () {
  this.timeout(60_000);
  let broker: EmbeddedBroker;
  let nodes: ConfiguredNodes;
  let node: RunningNode;
  let old: string;
  let fresh: string;

  before(async () => {
    broker = await EmbeddedBroker.launch({ flags: ['--accept-data-loss', 'true'] });
  });
  after(() => broker?.stop());

  beforeEach(async () => {
    old = freshTopicName('old');
    fresh = await filledTopic(broker, 'new', 1);
    await createTopic(broker, old, { config });
    for (const key of keys) await produceRaw(broker, old, [{ key, value: 'v'.repeat(4_000) }]);
    nodes = new ConfiguredNodes(broker, InProcessNode);
    nodes.readTimeoutMs = '1000';
    node = await nodes.start({ products: { topic: old } }, { SNAPSHOT_INTERVAL_MS: '100' });
    await node.until(async () => node.output.includes(`wrote a snapshot: ${keys.length} keys`));
  });
  afterEach(() => nodes?.stop());

  async function swap(): Promise<void> {
    nodes.configure({ products: { topic: fresh, acceptLossOf: old } });
    await settledOn([node], 'products', fresh);
  }

  async function keptTrouble(): Promise<Trouble | undefined> {
    const { troubles } = (await (await node.fetch('/health/troubles')).json()) as { troubles: Trouble[] };
    return troubles.find(({ code }) => code === 'snapshot_kept');
  }

  /** Waits until the node reports the kept file, writes its rows to the new topic, and deletes it. */
  async function expectRestorable(): Promise<void> {
    const { problem, table } = await until(keptTrouble);
    expect(table).to.equal('products');
    const [path] = /\S+\.kept-\d+/.exec(problem)!;
    const { code, stderr } = await runCli(broker, ['snapshot', 'load', path, '--topic', fresh, '--keep-past', '2h']);
    expect(code).to.equal(0);
    expect(stderr).to.include('min.compaction.lag.ms=7200000');
    for (const key of keys) expect((await node.fetch(`/rpc?key=${key}&consistency=linearizable`)).status).to.equal(200);
    rmSync(path);
    await until(async () => (await keptTrouble()) === undefined);
  }

  it('is kept if the topic was gone before the swap', async () => {
    await deleteTopic(broker, old);
    await swap();
    await expectRestorable();
  });

  it('is kept if the topic has lost a record that looks compacted', async () => {
    await broker.shutDown();
    rmSync(join(broker.dataDir, 'log', `${old}-0`, `${'2'.padStart(20, '0')}.log`));
    await broker.start();
    await swap();
    await expectRestorable();
    expect(node.output).to.include('the topic lacks 1 of its rows');
  });

  it('is deleted if the user deletes the topic right after the swap', async () => {
    await swap();
    await deleteTopic(broker, old);
    const files = () => readdirSync(join(nodes.folder, 'snapshots')).join();
    await until(() => !files().includes(old));
    expect(files()).not.to.include('.kept-');
  });
});

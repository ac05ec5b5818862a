import { expect } from 'chai';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { rawRecords } from '../support/kafka/topics.ts';
import { ConfiguredNodes, filledTopic, settledOn } from '../support/nodes/configured-nodes.ts';
import { type Build, current, released, releases } from '../support/nodes/release.ts';
import type { RunningNode } from '../support/nodes/running-node.ts';
import { until } from '../support/until.ts';

describe('clusters with tables in a file', function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let nodes: ConfiguredNodes;
  let nextBuild: Build;

  beforeEach(async function () {
    kafka = await sharedKafka(this);
    nodes = new ConfiguredNodes(kafka, { start: (environment) => nextBuild.start(environment) });
  });
  afterEach(() => nodes?.stop());

  async function start(build: Build, topic: string, environment: Record<string, string> = {}): Promise<RunningNode> {
    nextBuild = build;
    return (await nodes.start({ products: { topic } }, environment)).ready();
  }

  const newTopic = () => filledTopic(kafka, 'row', 1);
  const put = async (node: RunningNode) => (await node.fetch('/rpc?key=w&value=v', { method: 'PUT' })).json();
  const recorded = (topic: string) =>
    until(async () =>
      (await rawRecords(kafka, `${nodes.clusterName}-members`)).some(({ value }) => String(value).includes(topic)),
    );

  it('take writes while ZooKeeper has never answered', async () => {
    nodes.isNamed = false;
    const topic = await newTopic();
    const node = await start(current, topic, { ZOOKEEPER_HOST: `127.0.0.1:${await freePort()}` });
    expect(await put(node)).to.include({ topic, offset: 1 });
  });

  // The first release has no configuration file.
  for (const commit of releases.slice(1)) {
    describe(`and nodes of release ${commit}`, () => {
      let old: Build;

      before(async function () {
        old = await released(this, commit);
      });

      it('all take writes if they have the same name and table, and cannot reach each other', async () => {
        const topics = [await newTopic(), await newTopic(), await newTopic()] as const;
        // The nodes listen on 127.0.0.1, so nobody reaches them under their names.
        const production = await start(current, topics[0], { NODENAME: '127.0.0.2' });
        await recorded(topics[0]);
        await settledOn([await start(old, topics[1], { NODENAME: '127.0.0.3' })], 'products', topics[1]);
        await start(current, topics[2], { NODENAME: '127.0.0.4' });
        for (const [i, node] of nodes.all.entries()) expect(await put(node)).to.include({ topic: topics[i] });
        expect(production.output).not.to.include('takes no writes');
      });

      it('swap a table together, and say meanwhile that it takes no writes', async () => {
        const before = await newTopic();
        const after = await newTopic();
        const older = await start(old, before);
        const newer = await start(current, before);
        for (const node of nodes.all) {
          await until(async () => (await node.metric('bitacora_cluster_members', 'state="reachable"')) === 1);
        }
        nodes.configure({ products: { topic: after } }, 1);
        await until(() => newer.output.includes('has switched'));
        for (const node of [older, newer]) expect(await put(node)).to.include({ code: 'swap_in_progress' });
        expect(await newer.status()).to.nested.include({ status: 'ready', 'writesStopped[0].table': 'products' });
        expect(newer.output).to.include('takes no writes');
        nodes.configure({ products: { topic: after } }, 0);
        await settledOn(nodes.all, 'products', after);
        for (const node of nodes.all) expect(await put(node)).to.include({ topic: after });
        expect(await newer.status()).not.to.have.property('writesStopped');
      });
    });
  }
});

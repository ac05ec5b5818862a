import { expect } from 'chai';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { ConfiguredNodes, filledTopic, settledOn } from '../support/nodes/configured-nodes.ts';
import { CountingClients, countedKeys } from '../support/nodes/counting-clients.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { type Build, current, released } from '../support/nodes/release.ts';
import { patientWithPeers, type RunningNode } from '../support/nodes/running-node.ts';
import { until } from '../support/until.ts';

describe('three nodes of the last release, under conditional writes and counters,', function () {
  this.timeout(180_000);
  let kafka: Kafka;
  let old: Build;
  let topic: string;
  let clients: CountingClients;
  let started: RunningNode[];

  before(async function () {
    kafka = await sharedKafka(this);
    old = await released(this);
  });

  beforeEach(async () => {
    [topic, clients, started] = [freshTopicName('upgrade'), new CountingClients(), []];
    await createTopic(kafka, topic, { partitions: 3, config: { 'cleanup.policy': 'compact' } });
    const homeOf = (key: string) => partitioners.murmur2(Buffer.from(key), 3);
    await produceRaw(
      kafka,
      topic,
      countedKeys.map((key) => ({ key, value: '0', partition: homeOf(key) })),
    );
  });

  afterEach(async () => {
    await clients.stop();
    await Promise.all(started.map((node) => node.end()));
  });

  /** Starts nodes, and sends them clients once all of them are ready and know each other. */
  async function start(build: Build, environments: readonly Record<string, string>[]): Promise<RunningNode[]> {
    const common = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, CLUSTER_SECRET: 'a secret of all the nodes' };
    const nodes = new Map<RunningNode, number>();
    for (const environment of environments) {
      const port = await freePort();
      const all = { ...common, ...patientWithPeers, ...environment, REDIS_PORT: String(port) };
      // Each node needs its own process, because the clients keep this one busy.
      started.push(await NodeProcess.start(all, [], { program: build.program }));
      nodes.set(started.at(-1)!, port);
    }
    for (const node of nodes.keys()) {
      await node.until(async () => (await node.fetch('/health/ready?strict=true')).ok);
      await node.until(async () => {
        const { members } = (await (await node.fetch('/cluster')).json()) as {
          members: { id: string; ready: boolean }[];
        };
        return [...nodes.keys()].every(({ port }) => members.some(({ id, ready }) => ready && id.endsWith(`:${port}`)));
      });
    }
    for (const [node, port] of nodes) clients.add(node, port);
    await clients.areServed();
    return [...nodes.keys()];
  }

  async function stop(node: RunningNode): Promise<void> {
    await clients.remove(node);
    expect(await node.stop()).to.equal(0);
  }

  for (const registry of ['heartbeats', 'PEERS [release]']) {
    it(`are replaced one at a time, with ${registry}`, async () => {
      const ports = [await freePort(), await freePort(), await freePort()];
      const peers = registry === 'heartbeats' ? {} : { PEERS: ports.map((port) => `127.0.0.1:${port}`).join() };
      const environments = ports.map((port) => ({ NODENAME: '127.0.0.1', API_PORT: String(port), ...peers }));
      for (const [i, node] of (await start(old, environments)).entries()) {
        await stop(node);
        await start(current, [environments[i]!]);
      }
      expect(started[3]!.output).to.include(`node 127.0.0.1:${ports[2]} runs a release with another protocol`);
      await clients.expectKept(kafka, topic);
    });
  }

  for (const [placement, tag] of [
    ['modulo', ''],
    ['stable', ' [release]'],
  ] as const) {
    it(`hand a table that is divided by ${placement} over to new nodes beside them${tag}`, async () => {
      const shards = [0, 1, 2].map((index) => ({ SHARD: `${index}/3`, REPLICAS: '2' }));
      const olders = await start(
        old,
        shards.map((shard) => ({ ...shard, BITACORA_PLACEMENT: placement })),
      );
      await start(current, shards);
      for (const node of olders) await clients.remove(node);
      expect(await Promise.all(olders.map((node) => node.stop()))).to.deep.equal([0, 0, 0]);
      await clients.areServed();
      await clients.expectKept(kafka, topic);
    });
  }
});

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

  describe('and nodes of the last release', () => {
    let old: Build;

    before(async function () {
      old = await released(this);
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

    for (const first of ['new', 'old']) {
      it(`swap a table together, beginning at the ${first} one, and take no writes meanwhile`, async () => {
        const before = await newTopic();
        const after = await newTopic();
        const older = await start(old, before);
        const newer = await start(current, before);
        for (const node of nodes.all) {
          await until(async () => (await node.metric('bitacora_cluster_members', 'state="reachable"')) === 1);
        }
        const [early, late] = first === 'new' ? [1, 0] : [0, 1];
        nodes.configure({ products: { topic: after } }, early);
        await until(() => nodes.all[early]!.output.includes('has switched'));
        for (const node of [older, newer]) {
          expect(await put(node)).to.include({ code: 'swap_in_progress' });
          expect(await node.status()).to.nested.include({ status: 'ready', 'writesStopped[0].table': 'products' });
        }
        nodes.configure({ products: { topic: after } }, late);
        await settledOn(nodes.all, 'products', after);
        for (const node of nodes.all) expect(await put(node)).to.include({ topic: after });
        expect(await newer.status()).not.to.have.property('writesStopped');
      });
    }
  });
});

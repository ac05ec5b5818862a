import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../../support/kafka/topics.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { until } from '../../support/until.ts';

const compacted = { config: { 'cleanup.policy': 'compact' } };

describe('nodes of two Kafkas with the same cluster id', () => {
  let main: EmbeddedBroker;
  let standby: EmbeddedBroker;
  let folder: string;
  let topic: string;
  const nodes: InProcessNode[] = [];

  before(async () => {
    [main, standby] = await Promise.all([EmbeddedBroker.launch(), EmbeddedBroker.launch()]);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-standby-'));
    // Two Kafkas that start from one Compose file have the same id.
    await standby.kill();
    const pathOf = ({ dataDir }: EmbeddedBroker) => join(dataDir, 'log', 'metadata.json');
    const metadataOf = async (broker: EmbeddedBroker) => JSON.parse(await readFile(pathOf(broker), 'utf8'));
    const { clusterId } = await metadataOf(main);
    await writeFile(pathOf(standby), JSON.stringify({ ...(await metadataOf(standby)), clusterId }));
    await standby.start();
  });

  beforeEach(async () => {
    topic = freshTopicName('standby');
    for (const kafka of [main, standby]) await createTopic(kafka, topic, compacted);
  });

  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.end())));

  after(async () => {
    await Promise.all([main?.stop(), standby?.stop()]);
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  async function start(kafka: EmbeddedBroker, environment: Record<string, string>): Promise<InProcessNode> {
    const node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, NODENAME: '127.0.0.1', ...environment });
    nodes.push(node);
    return node.ready();
  }

  async function statesAt(node: InProcessNode): Promise<string[]> {
    const { members } = (await (await node.fetch('/cluster')).json()) as {
      members: { self: boolean; state: string }[];
    };
    return members.filter(({ self }) => !self).map(({ state }) => state);
  }

  it('ignore the copied heartbeats of each other, and so does "status"', async () => {
    const side = `${topic}-members`;
    const other = await start(main, { KAFKA_TOPIC: topic });
    const heartbeats = await until(async () => {
      const records = await rawRecords(main, side).catch(() => []);
      return records.length > 0 ? records : undefined;
    });
    await createTopic(standby, side, compacted);
    await produceRaw(
      standby,
      side,
      heartbeats.map(({ key, value }) => ({ key, value })),
    );
    const node = await start(standby, { KAFKA_TOPIC: topic });
    await node.until(async () => (await node.metric('bitacora_cluster_registered', 'registry="topic"')) === 1);
    expect(await statesAt(node)).to.deep.equal([]);
    const report = String((await runCli(standby, ['status'])).stdout);
    expect(report).to.include(`:${node.port}`).and.not.include(`:${other.port}`);
  });

  it('do not stop their writes for the copied record of a swap', async () => {
    const side = `${topic}-members`;
    const CONFIG_FILE = join(folder, 'swap.yaml');
    const name = (wanted: string) =>
      writeFile(CONFIG_FILE, `clusterName: ${topic}\ntables:\n  prices: { topic: ${wanted} }\n`);
    const register = async (kafka = main) =>
      (await rawRecords(kafka, side).catch(() => [])).filter(({ key }) => String(key) === 'bitacora/table/prices');
    await createTopic(main, `${topic}-next`, compacted);
    await name(topic);
    // The nodes of both regions have the same address, as the pods of two Kubernetes clusters do.
    const settings = { CONFIG_FILE, API_PORT: String(await freePort()) };
    const first = await start(main, settings);
    await until(async () => (await register()).length > 0);
    await first.stop();
    await name(`${topic}-next`);
    const second = await start(main, settings);
    const { key, value } = await until(async () => (await register()).find((each) => each.value?.includes('"from"')));
    await second.stop();

    await name(topic);
    const node = await start(standby, settings);
    await until(async () => (await register(standby)).length > 0);
    await produceRaw(standby, side, [{ key, value }]);
    // The node's next heartbeat follows the copy.
    await node.until(async () => (await rawRecords(standby, side)).at(-1)?.key?.includes('127.0.0.1') === true);
    const response = await node.fetch('/rpc?key=cup&value=1', { method: 'PUT' });
    expect(response.status, await response.text()).to.equal(200);
  });

  it('forward no writes to each other if PEERS lists both', async () => {
    const ports = [await freePort(), await freePort()];
    const shared = { KAFKA_TOPIC: topic, PEERS: ports.map((port) => `127.0.0.1:${port}`).join() };
    const here = await start(main, { ...shared, API_PORT: String(ports[0]) });
    const there = await start(standby, { ...shared, API_PORT: String(ports[1]) });
    for (const node of [here, there]) {
      await until(async () => `${await statesAt(node)}` === 'serving');
      const created = await node.fetch('/rpc?key=lock&value=1', { method: 'PUT', headers: { 'if-none-match': '*' } });
      expect(created.ok, await created.text()).to.equal(true);
    }
    for (const kafka of [main, standby]) expect(await rawRecords(kafka, topic)).to.have.length(1);
  });
});

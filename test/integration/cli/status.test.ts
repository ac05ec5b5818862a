import { expect } from 'chai';
import type { Problem } from '../../../src/cli/operate/findings.ts';
import type { CountedTable } from '../../../src/cli/operate/status-proof.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { FarLink } from '../../support/kafka/far-link.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { AccessFile } from '../../support/nodes/access-file.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { eventually, until } from '../../support/until.ts';

type Variables = Record<string, string>;

interface Report {
  readonly code: number | null;
  readonly allIsWell: boolean;
  readonly problems: Problem[];
  readonly notes?: string[];
  readonly tables: CountedTable[];
}

describe('the evidence of bitacora status', () => {
  let broker: EmbeddedBroker;
  let topic: string;
  let cleanUps: (() => unknown)[] = [];

  before(async () => {
    broker = await EmbeddedBroker.launch();
  });
  beforeEach(async () => {
    topic = freshTopicName('status');
    await createTopic(broker, topic, { partitions: 3, config: { 'cleanup.policy': 'compact' } });
  });
  afterEach(async () => {
    await Promise.all(cleanUps.map((cleanUp) => cleanUp()));
    cleanUps = [];
  });
  after(() => broker?.stop());

  const idOf = ({ port }: InProcessNode): string => `127.0.0.1:${port}`;

  async function start(own: Variables): Promise<InProcessNode> {
    const usual = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic, NODENAME: '127.0.0.1' };
    const node = await InProcessNode.start({ ...usual, ...own });
    cleanUps.push(() => node.end());
    return node.ready();
  }

  /** Starts a node for each of the settings. They find each other by PEERS. */
  async function startPeers(...settings: Variables[]): Promise<{ nodes: InProcessNode[]; PEERS: string }> {
    const ports = await Promise.all(settings.map(() => freePort()));
    const PEERS = ports.map((port) => `127.0.0.1:${port}`).join();
    const nodes = await Promise.all(settings.map((own, i) => start({ PEERS, API_PORT: String(ports[i]), ...own })));
    return { nodes, PEERS };
  }

  async function status(variables: Variables, words: string[] = [], kafka: { brokerList: string } = broker) {
    const { code, stdout } = await runCli(kafka, ['status', '--json', ...words], '', variables);
    return { code, ...JSON.parse(stdout.toString()) } as Report;
  }

  it('shows that a cluster with PEERS is well, without a token and without a write, and misses a listed node', async () => {
    await produceRaw(broker, topic, [{ key: 'hunter2', value: 'hunter3', partition: 1 }]);
    const access = new AccessFile({});
    const secured = { ACCESS_FILE: access.path, CLUSTER_SECRET: 'the secret of all nodes', CLUSTER_NAME: 'shop' };
    const { nodes, PEERS } = await startPeers(secured, secured);
    const link = await FarLink.start(broker, 0);
    cleanUps.push(
      () => link.stop(),
      () => access.remove(),
    );
    const apiKeys = new Set<number>();
    link.onRequest = (_, apiKey) => apiKeys.add(apiKey);
    const variables = { PEERS, CLUSTER_NAME: 'shop' };
    const well = await status(variables, [], link);
    expect(well).to.deep.include({ code: 0, allIsWell: true, problems: [] }).and.not.have.property('notes');
    const ids = nodes.map(idOf).sort();
    expect(well.tables[0]!.partitions.map(({ end, answering }) => [end, answering])).to.deep.equal([
      [0, ids],
      [1, ids],
      [0, ids],
    ]);
    // These are Fetch, ListOffsets, Metadata, ApiVersions, DescribeQuorum and DescribeCluster.
    expect([1, 2, 3, 18, 55, 60]).to.include.members([...apiKeys]);
    expect(await (await nodes[0]!.fetch('/health/copies')).text()).not.to.include('hunter');

    await eventually(async () => {
      const partial = await status({}, [ids[0]!]);
      expect(partial).to.include({ code: 0, allIsWell: false });
      expect(partial.notes![0]).to.include('works with 1 more node than this command has found');
    });

    await nodes[1]!.end();
    const { code, problems } = await status(variables);
    expect([code, problems.map(({ node }) => node)]).to.deep.equal([1, [idOf(nodes[1]!)]]);
  });

  it('fails once a part of a divided table has no node, although others keep its partitions', async () => {
    const nodes = await Promise.all([0, 1, 2].map((index) => start({ SHARD: `${index}/3`, REPLICAS: '2' })));
    const variables = { CLUSTER_NAME: topic };
    await until(async () => (await status(variables)).allIsWell);
    await nodes[2]!.end();
    const { code, problems } = await status(variables);
    expect(code).to.equal(1);
    expect(problems).to.deep.equal([
      {
        problem: `Fewer nodes than REPLICAS answer with current data for 2 partitions: ${topic} 1-2.`,
        advice: 'Start or repair a node with SHARD=2/3.',
      },
    ]);
    await nodes[1]!.end();
    expect((await status(variables)).problems[0]!.problem).to.equal(
      `No node answers with current data for 1 partition: ${topic} 1.`,
    );
  });

  it('fails if the nodes of a divided table see each other, but refuse each other’s look-ups', async () => {
    const access = new AccessFile({});
    cleanUps.push(() => access.remove());
    const part = (index: number) => ({
      ACCESS_FILE: access.path,
      SHARD: `${index}/2`,
      REPLICAS: '1',
      PARTITIONER: 'murmur2',
      CLUSTER_SECRET: `the secret of node number ${index}`,
    });
    const { nodes, PEERS } = await startPeers(part(0), part(1));
    const { code, problems } = await status({ PEERS });
    expect(code).to.equal(1);
    expect(problems.map(({ node }) => node)).to.have.members(nodes.map(idOf));
    expect(problems[0]!.problem).to.include('A look-up in the parts that other nodes keep fails');
  });

  it('fails while a node would serve values as raw bytes, because it cannot get their schema', async () => {
    const schema = registered({ type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] }, { id: 1 });
    const registry = await scriptedRegistry({ 'schemas/ids/1': schema });
    cleanUps.push(() => registry.stop());
    const { nodes, PEERS } = await startPeers({ SCHEMA_REGISTRY_URL: registry.url, VALUE_FORMAT: 'registry' });
    registry.isDown = true;
    await produceRaw(broker, topic, [{ key: 'k', value: Buffer.of(0, 0, 0, 0, 1, 14) }]);
    const { code, problems } = await status({ PEERS });
    expect([code, problems[1]!.node]).to.deep.equal([1, idOf(nodes[0]!)]);
    expect(problems[1]!.problem).to.include('schema_unavailable');
    registry.isDown = false;
    await until(async () => (await status({ PEERS })).allIsWell);
  });

  it('looks up keys in tables of each kind, empty or not', async () => {
    const kinds: Variables[] = [{ ROWS: 'records' }, { KEY_FORMAT: 'int' }, { KEEP: 'rows', VALUE_FORMAT: 'json' }];
    const { PEERS } = await startPeers(...kinds);
    expect(await status({ PEERS })).to.deep.include({ allIsWell: true, problems: [] });
    await produceRaw(broker, topic, [{ key: Buffer.of(0, 0, 0, 7), value: '{"n":1}' }]);
    expect(await status({ PEERS })).to.deep.include({ allIsWell: true, problems: [] });
  });

  it('does not take a node of another Kafka for a copy of this one’s topic', async () => {
    const other = await EmbeddedBroker.launch();
    cleanUps.push(() => other.stop());
    const { PEERS } = await startPeers({});
    const unchecked = await status({ PEERS }, [], other);
    expect(unchecked).to.include({ code: 0, allIsWell: false });
    expect(unchecked.notes![0]).to.include('were not counted: Kafka has no such topic');
    await createTopic(other, topic, { partitions: 3 });
    expect((await status({ PEERS }, [], other)).problems[1]!.problem).to.include('Its copy is of another topic');
  });
});

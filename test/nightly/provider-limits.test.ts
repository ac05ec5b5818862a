import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { json, openTable, replicate, stream } from '../../src/embed/embed.ts';
import { KafkaCluster } from '../support/kafka/cluster.ts';
import { javaKafka } from '../support/kafka/java.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { LocalBroker } from '../support/kafka/local-broker.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, deleteTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { changedProgram, NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

const policyPath = fileURLToPath(new URL('../support/kafka/ProviderPolicy.java', import.meta.url));
const nodes: NodeProcess[] = [];

async function startNode(environment: Record<string, string>, program?: string[]): Promise<NodeProcess> {
  nodes.push(await NodeProcess.start(environment, [], { program }));
  return nodes.at(-1)!.live();
}

const killNodes = () => Promise.all(nodes.splice(0).map((node) => node.kill()));

describe('a real Kafka with the topic policies of providers', function () {
  this.timeout(300_000);
  let kafka: LocalBroker;
  let folder: string;

  before(async function () {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-policy-'));
    const { java, classPath } = await orSkip(this, javaKafka());
    await promisify(execFile)(join(dirname(java), 'javac'), ['-proc:none', '-cp', classPath, '-d', folder, policyPath]);
    const settings = { 'create.topic.policy.class.name': 'ProviderPolicy' };
    kafka = await LocalBroker.launch({ settings, classPath: folder });
  });

  afterEach(killNodes);

  after(async () => {
    await kafka?.stop();
    await rm(folder, { recursive: true });
  });

  const shardsOf = (topic: string) => (index: number) =>
    startNode({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      KAFKA_PARTITIONS: '2',
      SHARD: `${index}/2`,
      REPLICAS: '1',
    });

  for (const provider of ['confluent', 'msk', 'strictest']) {
    it(`lets nodes create their topics and find each other (${provider})`, async () => {
      const both = await Promise.all([0, 1].map(shardsOf(freshTopicName(provider))));
      for (const node of both) {
        await until(async () => (await node.metric('bitacora_cluster_members', 'state="reachable"')) === 1);
        await node.ready();
      }
      for (const key of ['a', 'b', 'c', 'd']) {
        const request = { method: 'PUT', headers: { 'If-None-Match': '*' }, body: key };
        expect((await both[0]!.fetch(`/rpc?key=${key}`, request)).status).to.equal(200);
        expect((await both[1]!.fetch(`/rpc?key=${key}&consistency=linearizable`)).status).to.equal(200);
      }
      expect(both.map(({ output }) => output).join()).to.match(/Kafka does not allow .*segment\.bytes=1048576/);
    });
  }

  it('lets the library and a stream create their topics', async () => {
    const brokers = [kafka.brokerList];
    const source = freshTopicName('source');
    const target = freshTopicName('msk');
    await createTopic(kafka, source);
    await produceRaw(kafka, source, [{ key: 'k', value: '3' }]);
    const sums = stream(source, json<number>())
      .groupBy(() => 'all')
      .reduce((sum, each) => sum + each, 0);
    const running = await sums.toTable(target).run({ brokers });
    const table = await openTable({ brokers, topic: target, value: json<number>() });
    try {
      expect(await until(() => table.get('all'))).to.include({ value: 3 });
    } finally {
      await table.close();
      await running.close();
    }
    const machine = () => ({ apply: (command: number) => command + 1 });
    const member = await replicate({ brokers, topic: freshTopicName('msk'), machine });
    expect(await member.propose(1).finally(() => member.close())).to.equal(2);
  });

  it('imports a topic without the refused settings, but does not drop those that a user names', async () => {
    const source = freshTopicName('source');
    const target = freshTopicName('confluent');
    const path = join(folder, 'export');
    const run = (...args: string[]) => runCli(kafka, args);
    const configs = ['--config', 'cleanup.policy=compact', '--config', 'segment.bytes=2000000'];
    expect((await run('topics', 'create', target, ...configs)).stderr).to.include('POLICY_VIOLATION');
    await run('topics', 'create', source, ...configs);
    await produceRaw(kafka, source, [{ key: 'k', value: 'v' }]);
    await run('export', '--topic', source, path);
    expect((await run('import', '--topic', target, path)).stderr).to.include('does not allow segment.bytes=2000000,');
    expect(await rawRecords(kafka, target)).to.have.length(1);
    expect(String((await run('topics', 'describe', target)).stdout)).to.include('compact');
  });

  it('resumes from a snapshot without topic ids, but not in a recreated topic', async () => {
    const topic = freshTopicName('no-ids');
    const fill = async (keys: string): Promise<void> => {
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(
        kafka,
        topic,
        [...keys].map((key) => ({ key, value: key, timestamp: '1700000000000' })),
      );
    };
    const environment = {
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      API_PORT: String(await freePort()),
      DATA_DIR: folder,
      SNAPSHOT_INTERVAL_MS: '60000',
    };
    const run = async (): Promise<unknown> => {
      const node = await (await startNode(environment, changedProgram('steered-no-topic-ids'))).ready();
      const { startedFrom, keys } = (await node.tables())[0]!;
      await node.stop();
      return [startedFrom?.because ?? startedFrom?.place, keys];
    };
    await fill('abc');
    expect(await run()).to.deep.equal(['there is no snapshot', 3]);
    expect(await run()).to.deep.equal(['snapshot', 3]);
    await deleteTopic(kafka, topic);
    // The new records have the same timestamps, so a witness would not notice.
    await fill('wxyz');
    expect(await run()).to.deep.equal(['the topic has other records than the snapshot', 4]);
  });

  it('keeps a node with SHARD from being ready while it cannot meet its peers', async () => {
    const topic = freshTopicName('isolated');
    const node = await shardsOf(topic)(0);
    await sleep(12_000);
    const { status, reason } = await node.status();
    expect(status).to.equal('not ready');
    expect(reason).to.include(`Kafka refused to create topic "${topic}-members": POLICY_VIOLATION`);
  });
});

describe('a topic that a node creates while one of three brokers is down', function () {
  this.timeout(300_000);

  afterEach(killNodes);

  it('has three replicas in sync once the broker is back', async function () {
    const cluster = await KafkaCluster.start(this);
    await cluster.broker(3).shutDown();
    await until(async () => (await cluster.admin((admin) => admin.describeCluster())).brokers.length === 2);
    const topic = freshTopicName('restart');
    const node = await startNode({ BROKER_LIST: cluster.reachable.brokerList, KAFKA_TOPIC: topic });
    await node.ready();
    expect((await node.fetch('/rpc?key=k&value=v', { method: 'PUT' })).status).to.equal(200);
    expect((await cluster.until(topic, () => true))[0]!.replicas).to.have.length(3);
    await cluster.heal();
    await cluster.inSync(topic);
    await cluster.stop();
  });
});

import { expect } from 'chai';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { addPartitions, createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { outputOf, runCli } from '../support/nodes/cli-process.ts';
import { advisedRehome, createKey, oldKeysOf, problemsAbout } from '../support/nodes/owners.ts';
import { type Build, current, released } from '../support/nodes/release.ts';
import { patientWithPeers, type RunningNode } from '../support/nodes/running-node.ts';

const keys = Array.from({ length: 12 }, (_, i) => `key-${i}`);

describe(`a topic with the owner records of release 0.1.0, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let old: Build;
  let topic: string;
  let oldNode: RunningNode;
  const nodes: RunningNode[] = [];

  async function start(build: Build, environment: Record<string, string> = {}): Promise<RunningNode> {
    const settings = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ...environment };
    const node = await build.start(settings);
    nodes.push(node);
    return node.ready();
  }

  async function refusalOf(node: RunningNode, ...flags: string[]): Promise<string> {
    const { code, stderr } = await runCli(kafka, ['rehome', '--node', node.url, ...flags]);
    expect(code).to.equal(3);
    return stderr;
  }

  before(async function () {
    old = await released(this);
    kafka = await sharedKafka(this);
  });
  beforeEach(async () => {
    topic = freshTopicName('old-records');
    await createTopic(kafka, topic, { partitions: 3, config: { 'cleanup.policy': 'compact' } });
    oldNode = await start(old);
    for (const key of keys) await createKey(oldNode, key);
    expect(await oldKeysOf(kafka, topic)).to.have.members(['homes', 'owner/0', 'owner/1', 'owner/2']);
  });
  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.end())));

  it('is rehomed only without them, and loses them only when the old node has gone', async () => {
    const node = await start(current);
    const isWaiting = async () => (await (await node.fetch('/tables')).text()).includes('runs release 0.1.0');
    await node.until(isWaiting);
    await addPartitions(kafka, topic, 6);
    expect(await refusalOf(node, '--remove-old-records')).to.include(`:${oldNode.port} runs release 0.1.0`);
    expect((await problemsAbout(kafka, topic, node)).join()).to.include('runs release 0.1.0, which needs them');

    await oldNode.stop();
    await node.until(async () => !(await isWaiting()));
    expect(await refusalOf(node)).to.include('Add --remove-old-records');
    const [problem] = await problemsAbout(kafka, topic, node);
    const output = await outputOf(kafka, advisedRehome(problem!));
    expect(output).to.include('to 6 partitions by murmur2 from now on').and.to.include('tombstones for 4 old records');
    for (const key of keys) {
      const response = await node.fetch(`/rpc?key=${key}&value=1`, { method: 'PUT', headers: { 'if-match': '*' } });
      expect(response.status, await response.text()).to.equal(200);
    }
    expect(await oldKeysOf(kafka, topic)).to.deep.equal([]);
  });

  it('loses them with SHARD, if the command goes to each node', async () => {
    await oldNode.stop();
    const shards = await Promise.all(
      [0, 1, 2].map((i) => start(current, { SHARD: `${i}/3`, REPLICAS: '1', ...patientWithPeers })),
    );
    const [problem] = await problemsAbout(kafka, topic, shards[0]!);
    for (const node of shards) {
      expect(problem).to.match(new RegExp(`run it for each of .*:${node.port}\\b`));
      await outputOf(kafka, ['rehome', '--remove-old-records', '--node', node.url]);
    }
    expect(await oldKeysOf(kafka, topic)).to.deep.equal([]);
    expect(await problemsAbout(kafka, topic, shards[0]!)).to.deep.equal([]);
  });
});

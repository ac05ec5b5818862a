import { expect } from 'chai';
import { partitioners } from '../../../src/kafka/partitioner.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { kafkaName, type OwnKafka, onEmbeddedBroker, ownKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, produceRaw } from '../../support/kafka/topics.ts';
import { CliProcess, outputOf, runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';
import type { NodeKind, RunningNode } from '../../support/nodes/running-node.ts';
import { messagesOf } from '../../support/samples/twelve-topics.ts';
import { eventually, until } from '../../support/until.ts';

interface Problem {
  readonly problem: string;
  readonly advice: string;
}

const partitions = 6;
/** All tests have one broker. */
const always = /has only one copy/;

describe(`bitacora doctor, on ${kafkaName}`, () => {
  let kafka: OwnKafka;
  const nodes: RunningNode[] = [];

  before(async function () {
    kafka = await ownKafka(this);
  });

  afterEach(async () => {
    await Promise.all(nodes.splice(0).map((node) => node.stop()));
  });

  async function startAs<N extends RunningNode>(kind: NodeKind<N>, environment: Record<string, string>): Promise<N> {
    const node = await kind.start({ BROKER_LIST: kafka.brokerList, ...environment });
    nodes.push(node);
    return node.ready();
  }
  const start = (environment = {}) => startAs(InProcessNode, environment);
  const startProcess = (environment = {}) => startAs(NodeProcess, environment);

  async function doctor(argv: readonly string[] = [], environment: Record<string, string> = {}): Promise<Problem[]> {
    const words = ['doctor', '--json', ...argv];
    const { code, stdout, stderr } = await (environment.NODE_OPTIONS === undefined
      ? runCli(kafka, words, '', environment)
      : new CliProcess(kafka, words, environment).result());
    if (stdout.length === 0) throw new Error(stderr);
    const { problems } = JSON.parse(stdout.toString()) as { problems: Problem[] };
    expect(code).to.equal(problems.length === 0 ? 0 : 1);
    return problems.filter(({ problem }) => !always.test(problem));
  }

  /** Asks until the nodes have heard of each other, and this is the only problem. */
  async function only(problem: RegExp, advice: RegExp, how: Parameters<typeof doctor> = []): Promise<void> {
    await eventually(async () => {
      const problems = await doctor(...how);
      expect(problems.map((each) => each.problem)).to.have.length(1);
      expect(problems[0]!.problem).to.match(problem);
      expect(problems[0]!.advice).to.match(advice);
    });
  }

  it('names what is missing: a node and its topic', async () => {
    const [nobody, nothing] = await doctor();
    expect(nobody!.problem).to.equal('No node announces itself in this Kafka.');
    expect(nothing!.problem).to.equal('Topic "bitacora" does not exist.');
  });

  it('has a command for each setting of a topic that is wrong, and the command works', async function () {
    this.timeout(180_000);
    const config = {
      'cleanup.policy': 'compact',
      'delete.retention.ms': '60000',
      'max.compaction.lag.ms': '1000',
      'max.message.bytes': '1000',
      'min.insync.replicas': '2',
    };
    await createTopic(kafka, 'unwell', { config });
    await createTopic(kafka, 'late', {
      config: { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '864000000' },
    });
    await createTopic(kafka, 'logs', { config: { 'cleanup.policy': 'delete', 'max.message.bytes': '2000000' } });
    await start({ KAFKA_TOPIC: 'bitacora' });
    const argv = ['--kafka-topic', 'unwell,late,logs'];
    // The node is ready a moment before others can hear of it.
    const problems = await until(async () => {
      const found = await doctor(argv);
      return !found.some(({ problem }) => problem.startsWith('No node')) && found;
    });
    const settings = problems.map(({ problem }) => /[tT]opic "(\w+)" has ([\w.]+)=/.exec(problem)?.slice(1).join(' '));
    expect(settings).to.have.members([
      'unwell min.insync.replicas',
      'unwell max.message.bytes',
      'unwell delete.retention.ms',
      'unwell max.compaction.lag.ms',
      'late max.message.bytes',
      'late min.compaction.lag.ms',
      'logs cleanup.policy',
    ]);
    const follow = async (topic: string): Promise<void> => {
      for (const { advice } of problems.filter((each) => each.advice.includes(` ${topic} `))) {
        const [, command = ''] = /[Rr]un "bitacora (.*?)"\./.exec(advice) ?? [];
        await outputOf(kafka, command.split(' '));
      }
    };
    await Promise.all(['unwell', 'late', 'logs'].map(follow));
    expect(await doctor(argv)).to.deep.equal([]);
  });

  it('compares the settings of nodes', async () => {
    await start();
    await start({ VALUE_BYTES_MAX: '500000' });
    await only(/^VALUE_BYTES_MAX differs between nodes: (?=.*1048576 on )(?=.*500000 on )/, /same value on all nodes/);
  });

  it('does not compare the nodes of unrelated deployments', async () => {
    await start();
    await start({ KAFKA_TOPIC: 'other-team', VALUE_BYTES_MAX: '500000' });
    const health = await Promise.all(nodes.map(async (node) => (await node.fetch('/health/ready')).json()));
    // Named, so that the command cannot miss one whose heartbeat is late.
    expect(await doctor(health.map((each) => (each as { node: string }).node))).to.deep.equal([]);
  });

  it('finds keys that producers and nodes put into different partitions', async () => {
    await createTopic(kafka, 'foreign', { partitions, config: { 'cleanup.policy': 'compact' } });
    const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`);
    const records = keys.map((key) => ({
      key,
      value: 'v',
      partition: partitioners.crc32(Buffer.from(key), partitions),
    }));
    await produceRaw(kafka, 'foreign', records);
    await outputOf(kafka, ['topics', 'alter', 'foreign', '--config', 'max.message.bytes=2000000']);
    const misled = await start({ KAFKA_TOPIC: 'foreign', PARTITIONER: 'murmur2' });
    await only(/100% of the keys are in the partitions that crc32 gives, but node .* by murmur2/, /PARTITIONER=crc32/);
    const strayed = keys.find(
      (key) => partitioners.murmur2(Buffer.from(key), partitions) !== partitioners.crc32(Buffer.from(key), partitions),
    )!;
    expect((await misled.fetch(`/rpc?key=${strayed}&value=w`, { method: 'PUT' })).status).to.equal(200);
    await nodes.pop()!.stop();
    await start({ KAFKA_TOPIC: 'foreign' });
    await only(/^1 key of topic "foreign" has records in several partitions/, /by crc32, like the nodes: librdkafka/);
  });

  it('warns before memory is full', async () => {
    const node = await start({ MEMORY_MAX: '4000000', KAFKA_TOPIC: 'full' });
    for (let i = 0; i < 34; i += 1) {
      const response = await node.fetch(`/rpc?key=${i}`, { method: 'PUT', body: Buffer.alloc(100_000) });
      expect(response.status).to.equal(200);
    }
    await only(/\(memory_low\): .* take 8\d% of MEMORY_MAX/, /MEMORY_MAX/);
  });

  it('finds a clock that is wrong: here that of its own machine', async () => {
    await start();
    const shifted = 'const now = Date.now; Date.now = () => now() - 90_000;';
    const environment = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(shifted)}` };
    const clocks = onEmbeddedBroker
      ? /node \S+ is 8\d s ahead\. /
      : /node \S+ is 8\d s ahead, controller 1 is 90 s ahead/;
    await only(clocks, /timedatectl/, [[], environment]);
  });

  it('recommends "keep: rows" for change events, until it is set', async () => {
    await createTopic(kafka, 'items', { partitions: 1, config: { 'cleanup.policy': 'compact' } });
    await produceRaw(kafka, 'items', messagesOf('debezium'));
    const notesWith = async (KEEP: string): Promise<string[] | undefined> => {
      await start({ KAFKA_TOPIC: 'items', KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium', KEEP });
      const { stdout } = await runCli(kafka, ['doctor', '--json', `127.0.0.1:${nodes[0]!.port}`]);
      await nodes.pop()!.stop();
      return JSON.parse(stdout.toString()).notes;
    };
    expect((await notesWith('all'))?.join()).to.match(/"items" are about \d+ times .* "keep: rows".* read-only/);
    expect(await notesWith('rows')).to.deep.equal([
      'Topic "items": A diff is not sure to work even for the latest writes, because Kafka may compact old values at any time. To keep them, set KEEP_PAST, for example to 7d.',
    ]);
  });

  it('finds nodes that do not know each other, or do not respond', async () => {
    const node = await startProcess();
    await start({ CLUSTER_SECRET: 'only one node has this' });
    // The other one can read what this one signs.
    await only(/knows 0 of 1 other node/, /same CLUSTER_SECRET/);
    await nodes.pop()!.stop();
    await node.kill();
    nodes.pop();
    await only(/^Node \S+ cannot be reached/, /^Restart it/);
  });

  it('finds a broker whose advertised address leads nowhere', async () => {
    const port = await freePort();
    const broker = await EmbeddedBroker.launch({ flags: ['--advertise', `127.0.0.1:${port}`] });
    try {
      const cli = new CliProcess(broker, ['doctor']);
      const { code, stdout } = await cli.result();
      expect(stdout.toString()).to.match(
        /^ ✗ Broker 1 \(127.0.0.1:\d+\) cannot be reached from here: .*\n(.*\n)* → .*advertised\.listeners/,
      );
      expect(code).to.equal(1);
    } finally {
      await broker.stop();
    }
  });
});

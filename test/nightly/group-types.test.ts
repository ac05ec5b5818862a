import { type ChildProcess, spawn } from 'node:child_process';
import { expect } from 'chai';
import type { GroupDetails, GroupSummary } from '../../src/cli/kafka/groups.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { briefJvmFlags, javaKafka, killServer } from '../support/kafka/java.ts';
import { tryJava } from '../support/kafka/java-host.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { LocalBroker } from '../support/kafka/local-broker.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { failureOf, outputOf } from '../support/nodes/cli-process.ts';
import { until } from '../support/until.ts';

describe('bitacora groups on a real Kafka, with groups that are not classic', function () {
  this.timeout(300_000);
  const topic = freshTopicName('orders');
  let kafka: LocalBroker;
  let consumer: ChildProcess | undefined;

  before(async function () {
    const settings = {
      'group.share.enable': 'true',
      'share.coordinator.state.topic.replication.factor': '1',
      'share.coordinator.state.topic.min.isr': '1',
      'share.coordinator.state.topic.num.partitions': '1',
    };
    kafka = await orSkip(this, LocalBroker.launch({ settings }));
    await createTopic(kafka, topic, { partitions: 2 });
    await produceRaw(kafka, topic, [{ value: 'order', partition: 0 }]);
  });

  afterEach(() => killServer(consumer));
  after(() => kafka?.stop());

  const json = async (...argv: string[]) => JSON.parse(await outputOf(kafka, ['groups', ...argv, '--json']));
  const reset = (group: string) => ['groups', 'reset-offsets', group, '--topic', topic, '--to', 'earliest'];

  /** Resolves when Kafka lists the group as stable. */
  async function startConsumer(tool: string, group: string, ...flags: string[]): Promise<GroupSummary> {
    const { java, classPath } = await javaKafka();
    const args = ['--bootstrap-server', kafka.brokerList, '--topic', topic, '--group', group, ...flags];
    const main = `org.apache.kafka.tools.consumer.${tool}`;
    consumer = spawn(java, [...briefJvmFlags, '-cp', classPath, main, ...args], { stdio: 'ignore' });
    const isStable = (each: GroupSummary): boolean => each.group === group && each.state === 'Stable';
    return until(async () => ((await json('list')) as GroupSummary[]).find(isStable));
  }

  it('shows a member of the consumer protocol, and resets its group only after it has left', async () => {
    const group = freshTopicName('consumer');
    const listed = await startConsumer('ConsoleConsumer', group, '--command-property', 'group.protocol=consumer');
    expect(listed).to.deep.equal({ group, type: 'consumer', state: 'Stable', members: 1 });
    const details = async (): Promise<GroupDetails> => (await json('describe', group))[0];
    await until(async () => (await details()).members![0]!.assignment[topic]?.join() === '0,1');
    expect(await failureOf(kafka, reset(group))).to.include('has 1 member(s)');
    expect(await failureOf(kafka, ['groups', 'delete', group])).to.include('NON_EMPTY_GROUP');
    consumer!.kill('SIGTERM');
    await until(async () => (await details()).state === 'Empty');
    await outputOf(kafka, reset(group));
    expect((await details()).offsets.map(({ offset }) => offset)).to.deep.equal([0, 0]);
  });

  it('does not take a share group for an empty one', async () => {
    const group = freshTopicName('share');
    expect(await startConsumer('ConsoleShareConsumer', group)).to.deep.equal({ group, type: 'share', state: 'Stable' });
    expect(await outputOf(kafka, ['groups', 'describe', group])).to.include('cannot list the members');
    expect(await failureOf(kafka, reset(group))).to.include('is a share group');
  });
});

describe('the embedded broker', () => {
  it("refuses Java's share consumer", async function () {
    await orSkip(this, javaKafka());
    const broker = await EmbeddedBroker.launch();
    try {
      await createTopic(broker, 'orders');
      const args = ['--bootstrap-server', broker.brokerList, '--topic', 'orders', '--timeout-ms', '30000'];
      const { stdout, stderr } = await tryJava({ main: 'org.apache.kafka.tools.consumer.ConsoleShareConsumer' }, args);
      expect(stdout + stderr).to.include('does not support the share group protocol');
    } finally {
      await broker.stop();
    }
  });
});

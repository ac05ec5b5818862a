import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { GroupDetails } from '../../../src/cli/kafka/groups.ts';
import type { TopicDescription } from '../../../src/cli/kafka/topics.ts';
import { type KafkaCluster, sharedCluster } from '../../support/kafka/cluster.ts';
import { onKafkaOnly } from '../../support/kafka/kafka.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { failureOf, outputOf } from '../../support/nodes/cli-process.ts';

describe('the commands, while a partition in the cluster has no leader', function () {
  this.timeout(120_000);
  const [broken, healthy, group] = ['broken', 'healthy', 'group'].map(freshTopicName) as [string, string, string];
  let cluster: KafkaCluster | undefined;
  let folder: string | undefined;

  const run = (argv: string[], input?: string) => outputOf(cluster!.reachable, argv, input);

  before(async function () {
    onKafkaOnly(this);
    cluster = await sharedCluster(this);
    folder = mkdtempSync(join(tmpdir(), 'bitacora-no-leader-'));
    const on = (...brokers: number[]) => brokers.map((broker, partition) => ({ partition, replicas: [broker] }));
    const topics = [
      { topic: broken, replicaAssignment: on(1, 2) },
      { topic: healthy, replicaAssignment: on(2, 3) },
    ];
    await cluster.admin((admin) => admin.createTopics({ topics, waitForLeaders: false }));
    for (const topic of [broken, healthy]) await cluster.inSync(topic);
    await run(['groups', 'reset-offsets', group, '--topic', broken, '--to', 'earliest']);
    await cluster.broker(1).shutDown();
    await cluster.lacksLeader(broken);
  });

  after(async function () {
    this.timeout(120_000);
    if (folder) rmSync(folder, { recursive: true });
    await cluster?.heal();
    await cluster?.inSync(broken);
  });

  it('write and read another topic', async () => {
    await run(['produce', healthy], 'one\n');
    expect(await run(['consume', healthy, '--from-beginning', '--exit'])).to.equal('one\n');
    expect(await run(['export', '--topic', healthy])).to.include('"one"');
  });

  it('create and fill a new topic', async () => {
    const topic = freshTopicName('new');
    const file = join(folder!, 'rows.csv');
    writeFileSync(file, 'id,name\n1,bike\n');
    await run(['topics', 'create', topic, '--replication-factor', '2', '--config', 'cleanup.policy=compact']);
    await run(['load', file, '--topic', topic, '--key', 'id']);
    expect(await run(['consume', topic, '--from-beginning', '--exit'])).to.include('bike');
    await run(['topics', 'delete', topic]);
  });

  it('list all topics, and show which partition has no leader', async () => {
    expect(await run(['topics', 'list']))
      .to.include(broken)
      .and.include(healthy);
    const described: TopicDescription[] = JSON.parse(await run(['topics', 'describe', broken, healthy, '--json']));
    const leaders = described.map(({ partitions }) => partitions.map(({ leader }) => leader ?? 'none'));
    expect(leaders).to.deep.equal([
      ['none', 2],
      [2, 3],
    ]);
    expect(described[1]!.partitions[0]!.earliest).to.equal(0);
  });

  it('describe a group that reads that partition', async () => {
    expect(await run(['groups', 'list'])).to.include(group);
    const [{ offsets }]: [GroupDetails] = JSON.parse(await run(['groups', 'describe', group, '--json']));
    expect(offsets.map(({ offset }) => offset)).to.deep.equal([0, 0]);
  });

  it('refuse to read its topic, and name the partition', async () => {
    expect(await failureOf(cluster!.reachable, ['consume', broken, '--from-beginning', '--exit'])).to.include(
      `partition 0 of topic "${broken}" has no leader`,
    );
  });
});

import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import kafkajs from 'kafkajs';
import { type BrokerId, KafkaCluster } from '../support/kafka/cluster.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

const brokers = [1, 2, 3] as const;
const valueBytes = 200_000;
const { ConfigResourceTypes } = kafkajs;

/** Brokers 1 and 2 lead eight partitions each. From that number on, a reader uses a fetch session. */
function assignmentWith(others: readonly BrokerId[]): { partition: number; replicas: number[] }[] {
  return Array.from({ length: 16 }, (_, partition) => {
    return { partition, replicas: [...(partition % 2 === 0 ? [1, 2] : [2, 1]), ...others] };
  });
}

describe('nodes with KAFKA_RACK, on three brokers in three racks', function () {
  this.timeout(300_000);
  const topic = freshTopicName('racks');
  let cluster: KafkaCluster;
  /** In rack 3, whose broker leads nothing. */
  let reader: NodeProcess;
  /** In rack 1. */
  let writer: NodeProcess;
  let writes = 0;

  before(async function () {
    cluster = await KafkaCluster.start(this, {
      settings: {
        'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector',
        'replica.lag.time.max.ms': '5000',
      },
      settingsOf: Object.fromEntries(brokers.map((id) => [`kafka${id}`, { 'broker.rack': `rack-${id}` }])),
    });
    const configEntries = [
      { name: 'cleanup.policy', value: 'compact' },
      { name: 'leader.replication.throttled.replicas', value: '*' },
    ];
    const topics = [{ topic, replicaAssignment: assignmentWith([3]), configEntries }];
    await cluster.admin((admin) => admin.createTopics({ topics, waitForLeaders: false }));
    await cluster.inSync(topic);
    const start = async (rack: BrokerId): Promise<NodeProcess> => {
      const common = { BROKER_LIST: cluster.brokerList, KAFKA_TOPIC: topic, READ_TIMEOUT_MS: '60000' };
      return NodeProcess.start({ ...common, KAFKA_RACK: `rack-${rack}`, WRITE_TIMEOUT_MS: '60000' });
    };
    [writer, reader] = await Promise.all([start(1), start(3)]);
    await Promise.all([writer.ready(), reader.ready()]);
  });

  afterEach(function () {
    if (this.currentTest?.state === 'failed') console.log(reader.output);
  });

  after(async () => {
    await Promise.all([reader?.kill(), writer?.kill()]);
    await cluster?.stop();
  });

  const bytesOf = (node: NodeProcess): Promise<number[]> =>
    Promise.all(brokers.map((id) => node.metric('bitacora_log_broker_fetched_bytes_total', `broker="${id}"`)));

  /** Each value is written at one node, and must be there at once in a linearizable read at the other. */
  async function writeAndRead(count: number): Promise<void> {
    for (let left = count; left > 0; left -= 1) {
      writes += 1;
      const key = `key-${writes}`;
      const body = randomBytes(valueBytes);
      const headers = { 'content-type': 'application/octet-stream' };
      const written = await writer.fetch(`/rpc?key=${key}`, { method: 'PUT', body, headers });
      expect(written.status, await written.text()).to.equal(200);
      const read = await reader.fetch(`/rpc?key=${key}&consistency=linearizable`, {
        headers: { accept: headers['content-type'] },
      });
      expect(read.status).to.equal(200);
      expect(body.equals(Buffer.from(await read.arrayBuffer()))).to.equal(true);
    }
  }

  /** The part of the node's fetched bytes that came from the broker during some writes. */
  async function shareOf(node: NodeProcess, broker: BrokerId): Promise<number> {
    const before = await bytesOf(node);
    await writeAndRead(10);
    const bytes = (await bytesOf(node)).map((sum, i) => sum - before[i]!);
    return bytes[broker - 1]! / bytes.reduce((sum, each) => sum + each);
  }

  const readsNear = (): Promise<boolean> =>
    until(async () => (await shareOf(reader, 3)) > 0.95, { timeoutMs: 120_000 });

  /** Reads go on during the fault, the node says why it has left its rack, and it returns by itself. */
  async function expectToSurvive(fault: () => unknown, cure: () => unknown): Promise<void> {
    await readsNear();
    const { length: from } = reader.output;
    await fault();
    expect(await shareOf(reader, 3)).to.be.below(0.05);
    await cure();
    await readsNear();
    const lines = reader.output.slice(from).split('\n');
    const told = lines.filter((line) => line.includes('nearest replica')).map((line) => JSON.parse(line).msg);
    expect(told[0]).to.include('until the nearest replica, broker 3, recovers');
    expect(told.at(-1)).to.include('from the nearest replicas again');
    expect(reader.output).not.to.include('dropping what is in memory');
  }

  it('get their bytes from their own rack, and linearizable reads see every write', async () => {
    await readsNear();
    await until(async () => (await shareOf(writer, 1)) > 0.95);
  });

  it('read from the leaders while the follower hangs', () =>
    expectToSurvive(
      () => cluster.broker(3).pause(),
      () => cluster.broker(3).resume(),
    ));

  it('read from the leaders while the follower answers, but lags', async () => {
    /** The limit applies only to followers that are out of sync. */
    const limitReplication = async (value: string): Promise<void> => {
      const configEntries = [{ name: 'leader.replication.throttled.rate', value }];
      const resources = ['1', '2'].map((name) => ({ type: ConfigResourceTypes.BROKER, name, configEntries }));
      await cluster.admin((admin) => admin.alterConfigs({ validateOnly: false, resources }));
    };
    const fallBehind = async (): Promise<void> => {
      await limitReplication('1');
      // The node must not see the follower hang.
      reader.pause();
      cluster.broker(3).pause();
      const puts = Array.from({ length: 200 }, (_, i) =>
        writer.fetch(`/rpc?key=small-${i}&value=v`, { method: 'PUT' }),
      );
      await Promise.all(puts);
      await cluster.until(topic, ({ isr }) => !isr.includes(3));
      // The follower's last Fetch may have been answered with those writes.
      await Promise.all(
        Array.from({ length: 200 }, (_, i) => writer.fetch(`/rpc?key=small-${i}`, { method: 'DELETE' })),
      );
      cluster.broker(3).resume();
      reader.resume();
    };
    await expectToSurvive(fallBehind, () => limitReplication('1000000000'));
  });

  it('read from the leaders while the rack has no replica', async () => {
    const reassign = async (others: readonly BrokerId[]): Promise<void> => {
      const partitionAssignment = assignmentWith(others);
      await cluster.admin((admin) => admin.alterPartitionReassignments({ topics: [{ topic, partitionAssignment }] }));
      await cluster.until(topic, ({ replicas, isr }) =>
        [replicas, isr].every(({ length }) => length === 2 + others.length),
      );
    };
    await readsNear();
    await reassign([]);
    expect(await shareOf(reader, 3)).to.be.below(0.05);
    await reassign([3]);
    await readsNear();
    expect(reader.output).not.to.include('dropping what is in memory');
  });

  it('go on reading from their rack after an election', async () => {
    await readsNear();
    await cluster.broker(2).shutDown();
    await cluster.until(topic, ({ leader }) => leader === 1);
    await readsNear();
    expect(reader.output).not.to.include('dropping what is in memory');
  });
});

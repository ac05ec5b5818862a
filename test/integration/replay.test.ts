import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { withoutAge } from '../support/clients/ages.ts';
import { storeDigest } from '../support/judges/digest.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { kafkaTools } from '../support/kafka/tools.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { deleteIn, putIn } from '../support/rigs/table-writes.ts';
import { patiently, until } from '../support/until.ts';

const compacted = { 'cleanup.policy': 'compact' };

async function untilReady(node: InProcessNode): Promise<void> {
  await until(() => node.openTables.first.status().ready, patiently);
}

describe('replay of a real topic', () => {
  let kafka: Kafka;
  const started: InProcessNode[] = [];
  const processes: NodeProcess[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });

  afterEach(async () => {
    await Promise.all(started.splice(0).map((node) => node.stop()));
    await Promise.all(processes.splice(0).map((node) => node.kill()));
  });

  async function start(topic: string): Promise<InProcessNode> {
    const node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      CREATE_TOPIC: 'true',
      SNAPSHOT_INTERVAL_MS: '0',
    });
    started.push(node);
    return node;
  }

  it('reads 200,000 records, and holds the last value of every key', async function () {
    this.timeout(120_000);
    const topic = freshTopicName('replay');
    await createTopic(kafka, topic, { partitions: 4, config: compacted });
    const records = 200_000;
    const keys = 60_000;
    for (let from = 0; from < records; from += 5_000) {
      const batch = Array.from({ length: 5_000 }, (_, i) => {
        const n = from + i;
        // Every seventh record of the second half deletes.
        const deletes = n >= records / 2 && n % 7 === 0;
        return { key: `key-${n % keys}`, value: deletes ? null : `value-${n}` };
      });
      await produceRaw(kafka, topic, batch);
    }
    const expected = new Map<string, string | null>();
    for (let n = 0; n < records; n += 1) {
      expected.set(`key-${n % keys}`, n >= records / 2 && n % 7 === 0 ? null : `value-${n}`);
    }
    const node = await start(topic);
    await untilReady(node);
    const held = new Map(
      [...node.openTables.first.store.entries(0)].map(([key, { value }]) => [key.toString(), value.toString()]),
    );
    const live = [...expected].filter(([, value]) => value !== null);
    expect(held.size).to.equal(live.length);
    for (const [key, value] of live) {
      if (held.get(key) !== value) expect.fail(`${key} is ${held.get(key)}, not ${value}`);
    }
    expect(node.openTables.first.store.size.tombstones).to.equal(keys - live.length);
  });

  it('brings two nodes that both write to the same digest', async () => {
    const topic = freshTopicName('converge');
    await createTopic(kafka, topic, { partitions: 3, config: compacted });
    const [one, two] = await Promise.all([start(topic), start(topic)]);
    await Promise.all([untilReady(one), untilReady(two)]);
    const write = async (node: InProcessNode, i: number) => {
      const key = Buffer.from(`key-${i % 97}`);
      if (i % 5 === 0) await deleteIn(node.openTables.first, key, { wait: 'logged' });
      else await putIn(node.openTables.first, key, Buffer.from(`${i}`), { wait: 'logged' });
    };
    await Promise.all(Array.from({ length: 4_000 }, (_, i) => write(i % 2 === 0 ? one : two, i)));
    const ends = (await rawRecords(kafka, topic)).length;
    const applied = (node: InProcessNode) =>
      node.openTables.first.status().partitions.reduce((sum, { position }) => sum + position, 0);
    await until(() => applied(one) === ends && applied(two) === ends);
    const digest = storeDigest(one.openTables.first.store, Date.now());
    expect(storeDigest(two.openTables.first.store, Date.now())).to.equal(digest);

    // And so does one that starts afterwards, which reads what they wrote.
    const three = await start(topic);
    await untilReady(three);
    expect(storeDigest(three.openTables.first.store, Date.now())).to.equal(digest);
  });

  it('becomes ready on a topic that compaction has thinned out, and holds what an uncompacted read would', async function () {
    this.timeout(120_000);
    const topic = freshTopicName('compaction');
    await createTopic(kafka, topic, {
      config: {
        ...compacted,
        'segment.ms': '100',
        'min.cleanable.dirty.ratio': '0.001',
        'delete.retention.ms': '100',
        'min.compaction.lag.ms': '0',
      },
    });
    const expected = new Map<string, string>();
    const send = async (key: string, value: string | null) => {
      await produceRaw(kafka, topic, [{ key, value }]);
      if (value === null) expected.delete(key);
      else expected.set(key, value);
    };
    let sent = 0;
    for (let round = 0; round < 6; round += 1) {
      for (let i = 0; i < 10; i += 1, sent += 1) await send(`key-${i}`, i % 4 === 3 ? null : `round-${round}`);
      await sleep(150);
    }
    // Each further record closes the segment before it; the cleaner does the rest.
    await until(async () => {
      await send('tick', String(sent));
      sent += 1;
      await sleep(200);
      return (await rawRecords(kafka, topic)).length < 30;
    }, patiently);
    await send('tick', null);
    sent += 1;

    const node = await start(topic);
    await untilReady(node);
    const [status] = node.openTables.first.status().partitions;
    expect(withoutAge(status)).to.deep.equal({ partition: 0, position: sent, end: sent, lag: 0 });
    const held = new Map(
      [...node.openTables.first.store.entries(0)].map(([key, { value }]) => [key.toString(), value.toString()]),
    );
    expect(held).to.deep.equal(expected);
  });

  it('reads every codec that Kafka’s own producer writes', async function () {
    const tools = await kafkaTools(this);
    const topic = freshTopicName('codecs');
    await createTopic(kafka, topic, { config: compacted });
    const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];
    for (const codec of codecs) {
      const lines = Array.from({ length: 300 }, (_, i) => `${codec}-${i}=${`value of ${i} `.repeat(20)}`);
      // Not --sync, and with a linger: so that a batch holds many records.
      const args = ['--bootstrap-server', kafka.brokerList, '--topic', topic, '--timeout', '50'];
      const keyed = ['--reader-property', 'parse.key=true', '--reader-property', 'key.separator=='];
      const run = [
        'org.apache.kafka.tools.ConsoleProducer',
        [...args, '--compression-codec', codec, ...keyed],
      ] as const;
      await tools.run(run[0], [...run[1]], lines.map((line) => `${line}\n`).join(''));
    }
    const node = await start(topic);
    await untilReady(node);
    for (const codec of codecs) {
      for (const i of [0, 150, 299]) {
        const { found } = await node.openTables.first.read(Buffer.from(`${codec}-${i}`));
        expect(found?.value.toString()).to.equal(`value of ${i} `.repeat(20));
      }
    }
    expect(node.openTables.first.store.size.values).to.equal(1_500);
  });

  it('shows its lag to Kafka’s own tools under its group', async function () {
    const tools = await kafkaTools(this);
    const topic = freshTopicName('group');
    const node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic });
    processes.push(node);
    await node.ready();
    await node.fetch('/rpc?key=a&value=1', { method: 'POST' });
    await node.fetch('/rpc?key=b&value=2', { method: 'POST' });
    expect(await node.stop()).to.equal(0);
    const { stdout } = await tools.run('org.apache.kafka.tools.consumer.group.ConsumerGroupCommand', [
      '--bootstrap-server',
      kafka.brokerList,
      '--describe',
      '--group',
      `${topic}-127.0.0.1-${node.port}`,
    ]);
    const [, , , offset, end, lag] = stdout
      .split('\n')
      .find((line) => line.includes(`${topic} `))!
      .split(/\s+/);
    expect([offset, end, lag]).to.deep.equal(['2', '2', '0']);
  });
});

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import kafkajs from 'kafkajs';
import { foreignProducers, type Producer } from '../support/conformance/producers.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import {
  addPartitions,
  createTopic,
  freshTopicName,
  produceRaw,
  rawRecords,
  withAdmin,
} from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { patiently, until } from '../support/until.ts';

const { ConfigResourceTypes } = kafkajs;

const partitions = 12;
const shared = Array.from({ length: 30 }, (_, i) => `shared-${i}`);

describe(`a topic that several clients write, each by its own partitioner, on ${kafkaName}`, () => {
  let kafka: Kafka;
  let producers: ReadonlyMap<string, Producer>;
  let topic: string;
  let dataDir: string;
  let port: number;
  let node: InProcessNode;
  const nodes: InProcessNode[] = [];
  /** What the clients have written, the last value of each key. */
  const expected = new Map<string, string>();

  before(async function () {
    producers = await foreignProducers(this);
    kafka = await sharedKafka(this);
    topic = freshTopicName('several');
    dataDir = await mkdtemp(join(tmpdir(), 'bitacora-several-'));
    port = await freePort();
    await createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact' } });
    await writeAll('first');
    node = await start({ API_PORT: String(port), DATA_DIR: dataDir, SNAPSHOT_INTERVAL_MS: '3600000' });
  });

  after(async () => {
    await Promise.all(nodes.map((each) => each.end()));
    await rm(dataDir, { recursive: true, force: true });
  });

  async function start(environment: Record<string, string> = {}): Promise<InProcessNode> {
    const started = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ...environment });
    nodes.push(started);
    return started.ready();
  }

  /** One client after the other writes keys of its own, and keys that the others write too. */
  async function writeAll(round: string): Promise<void> {
    for (const [client, produce] of producers) {
      const own = Array.from({ length: 30 }, (_, i) => `${client}-${i}`);
      const records = [...own, ...shared].map((key) => [key, `${round} of ${client}`] as const);
      await produce(kafka, topic, records);
      for (const [key, value] of records) expected.set(key, value);
    }
  }

  async function valuesOf(asked: InProcessNode): Promise<Map<string, string>> {
    // The keys are sorted after the node is ready.
    await asked.until(async () => (await asked.fetch('/rpc/scan?limit=1')).ok);
    const answer = await asked.fetch('/rpc/scan?limit=10000&consistency=linearizable');
    expect(answer.status, await answer.clone().text()).to.equal(200);
    const { entries } = (await answer.json()) as { entries: { key: string; value: string }[] };
    return new Map(entries.map(({ key, value }) => [key, value]));
  }

  const sorted = (values: ReadonlyMap<string, string>) => Object.fromEntries([...values].sort());
  const read = (key: string) => node.fetch(`/rpc?key=${encodeURIComponent(key)}&consistency=linearizable`);

  it('is served whole, and a key that all have written has its latest value', async () => {
    expect(sorted(await valuesOf(node))).to.deep.equal(sorted(expected));
    for (const [key, value] of expected) expect(await (await read(key)).json()).to.include({ key, value });
    // The partitioners may agree on a key by chance.
    expect(await node.metric('bitacora_split_keys')).to.be.within(20, shared.length);
  });

  it('is written so that other values are hidden, and deleted so that nothing can come back', async () => {
    const [written, ...deleted] = shared.slice(0, 10);
    expect((await node.fetch(`/rpc?key=${written}&value=own`, { method: 'PUT' })).status).to.equal(200);
    expected.set(written!, 'own');
    for (const key of [...deleted, 'sarama-1', 'confluent-kafka-1']) {
      expect((await node.fetch(`/rpc?key=${key}`, { method: 'DELETE' })).status).to.equal(200);
      expect((await read(key)).status).to.equal(404);
      expected.delete(key);
    }
    expect(sorted(await valuesOf(node))).to.deep.equal(sorted(expected));
    // Compaction keeps the last record of each partition, and drops tombstones after a time.
    const last = new Map<string, string | undefined>();
    for (const { partition, key, value } of await rawRecords(kafka, topic)) {
      last.set(`${partition} ${key}`, value?.toString());
    }
    const left = [...last].filter(([, value]) => value !== undefined).map(([place]) => place.split(' ')[1]);
    expect(deleted.filter((key) => left.includes(key))).to.deep.equal([]);
  });

  it('goes on when partitions are added, without a restart', async function () {
    this.timeout(120_000);
    await addPartitions(kafka, topic, 17);
    await writeAll('second');
    expect(sorted(await valuesOf(node))).to.deep.equal(sorted(expected));
    expect((await node.status()).partitions).to.have.length(17);
    expect(await node.metric('bitacora_rebuilds_total')).to.equal(0);
    const [deleted] = shared;
    expect((await node.fetch(`/rpc?key=${deleted}`, { method: 'DELETE' })).status).to.equal(200);
    expected.delete(deleted!);
  });

  it('is the same for a node that has just read it, and for one that starts from its snapshot', async function () {
    this.timeout(120_000);
    const other = await start();
    expect(sorted(await valuesOf(other))).to.deep.equal(sorted(expected));
    expect(await node.stop()).to.equal(0);
    await addPartitions(kafka, topic, 18);
    await writeAll('third');
    node = await start({ API_PORT: String(port), DATA_DIR: dataDir, SNAPSHOT_INTERVAL_MS: '3600000' });
    expect((await node.tables())[0]!.startedFrom).to.include({ place: 'snapshot' });
    for (const each of [node, other]) expect(sorted(await valuesOf(each))).to.deep.equal(sorted(expected));
  });

  it('is the same when Kafka has compacted it and dropped all tombstones: what was deleted stays deleted', async function () {
    this.timeout(120_000);
    const configure = (settings: Record<string, string>) => {
      const entries = Object.entries({ 'cleanup.policy': 'compact', ...settings });
      const configEntries = entries.map(([name, value]) => ({ name, value }));
      const resources = [{ type: ConfigResourceTypes.TOPIC, name: topic, configEntries }];
      return withAdmin(kafka, (admin) => admin.alterConfigs({ validateOnly: false, resources }));
    };
    await configure({ 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0.001', 'delete.retention.ms': '100' });
    const filler = 'filler';
    const isCompacted = async (): Promise<boolean> => {
      // Each further record of a partition closes the segment before it, which can be compacted then.
      const records = Array.from({ length: 18 }, (_, partition) => ({ key: filler, value: 'any', partition }));
      await produceRaw(kafka, topic, records);
      const left = (await rawRecords(kafka, topic)).filter(({ key }) => String(key) !== filler);
      const places = new Set(left.map(({ partition, key }) => `${partition} ${key}`));
      return places.size === left.length && left.every(({ value }) => value !== undefined);
    };
    await until(isCompacted, { ...patiently, pause: () => sleep(200) });
    // Restore delete.retention.ms. If a node's first read takes longer than that, the node refuses linearizable reads
    // until it has checked the topic for deletions that it has missed.
    await configure({});
    const values = await valuesOf(await start());
    values.delete(filler);
    expect(sorted(values)).to.deep.equal(sorted(expected));
  });
});

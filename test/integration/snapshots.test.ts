import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { noteCheckedWrites } from '../support/faults/fault-run.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import type { NodeKind, RunningNode } from '../support/nodes/running-node.ts';
import { mutated, Random } from '../support/protocol/mutations.ts';
import { eventually, patiently, until } from '../support/until.ts';

const partitions = 3;
const keys = 120;

describe(`a node that starts again, on ${kafkaName}`, () => {
  let kafka: Kafka;
  let dataDir: string;
  let topic: string;
  let port: number;
  /** What the log says, by key. */
  let expected: Map<string, string>;
  const nodes: RunningNode[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });

  beforeEach(async () => {
    dataDir = await mkdtemp(join(tmpdir(), 'bitacora-restart-'));
    topic = freshTopicName('restart');
    port = await freePort();
    expected = new Map();
    await createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact' } });
  });

  afterEach(async () => {
    await Promise.all(nodes.splice(0).map((node) => node.end()));
    await rm(dataDir, { recursive: true, force: true });
  });

  /** Always the same node: its name and its folder are what it finds its snapshot by. */
  async function startAs<N extends RunningNode>(kind: NodeKind<N>, environment: Record<string, string>): Promise<N> {
    const own = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, API_PORT: String(port), DATA_DIR: dataDir };
    const node = await kind.start({ ...own, SNAPSHOT_INTERVAL_MS: '3600000', ...environment });
    nodes.push(node);
    return node.ready();
  }
  const start = (environment = {}) => startAs(InProcessNode, environment);
  const startProcess = (environment = {}) => startAs(NodeProcess, environment);

  /** Writes and deletes as another program does. */
  async function writeAll(round: string, every = 1): Promise<void> {
    const records = Array.from({ length: keys }, (_, i) => i)
      .filter((i) => i % every === 0)
      .map((i) => ({ key: `key-${i}`, value: i % 7 === 3 && round !== 'first' ? null : `${round} ${i}` }));
    await produceRaw(kafka, topic, records);
    for (const { key, value } of records) {
      if (value === null) expected.delete(key);
      else expected.set(key, value);
    }
  }

  async function expectAsLogged(node: RunningNode): Promise<void> {
    for (let i = 0; i < keys; i += 1) {
      const key = `key-${i}`;
      const answer = await node.fetch(`/rpc?key=${key}`, { headers: { Accept: 'text/plain' } });
      expect(answer.status === 200 ? await answer.text() : undefined, key).to.equal(expected.get(key));
    }
  }

  const startedFrom = async (node: RunningNode) => (await node.tables())[0]!.startedFrom;

  async function stopWithSnapshot(node: RunningNode): Promise<void> {
    expect(await node.stop()).to.equal(0);
    expect(node.output).to.contain('wrote a snapshot');
  }

  it('serves its snapshot when the topic is gone, until a command has written it back', async function () {
    this.timeout(120_000);
    await writeAll('first');
    const first = await start();
    await stopWithSnapshot(first);
    await outputOf(kafka, ['topics', 'delete', topic]);

    const environment = {
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      API_PORT: String(port),
      DATA_DIR: dataDir,
    };
    const node = await NodeProcess.start({ ...environment, SNAPSHOT_INTERVAL_MS: '3600000' });
    nodes.push(node);
    await until(async () => (await node.status().catch(() => undefined))?.state === 'degraded', patiently);
    await expectAsLogged(node);
    const { reason } = await node.status();
    const [, path] = /"bitacora snapshot load ([^"]+)"/.exec(reason!)!;
    await outputOf(kafka, ['snapshot', 'load', path!]);
    await node.ready();
    // The node may have been ready before the last record was there.
    await until(async () => (await node.tables())[0]!.keys >= expected.size);
    await expectAsLogged(node);
  });

  it('goes on from its snapshot, with what was written and deleted meanwhile', async function () {
    this.timeout(120_000);
    await writeAll('first');
    const first = await startProcess();
    expect(await startedFrom(first)).to.deep.equal({ place: 'beginning', because: 'there is no snapshot' });
    expect((await first.fetch('/rpc?key=over%20HTTP&value=1', { method: 'POST' })).status).to.equal(200);
    await stopWithSnapshot(first);
    const [name] = await readdir(join(dataDir, 'snapshots'));
    const file = join(dataDir, 'snapshots', name!);
    expect(await outputOf(kafka, ['snapshot', 'verify', file])).to.match(
      /^ok: 121 values and 0 tombstones in \d+ blocks/,
    );

    const second = await start();
    expect(await startedFrom(second)).to.deep.equal({ place: 'snapshot', keys: keys + 1 });
    expect(second.output).to.contain('resumed from the snapshot: 121 keys');
    expect(await second.metric('bitacora_snapshot_restored_keys')).to.equal(keys + 1);
    expect(await second.metric('bitacora_records_total', 'result="applied"')).to.equal(0);
    await expectAsLogged(second);
    await stopWithSnapshotOrNone(second);

    await writeAll('second', 2);
    const third = await start();
    expect(await startedFrom(third)).to.deep.include({ place: 'snapshot' });
    await expectAsLogged(third);
    expect(await (await third.fetch('/rpc?key=over%20HTTP')).json()).to.include({ value: '1' });
    expect((await third.fetch('/rpc?key=over%20HTTP&value=2', { method: 'POST' })).status).to.equal(200);
    expect(await (await third.fetch('/rpc?key=over%20HTTP')).json()).to.include({ value: '2', source: 'log' });
    expect(await third.metric('bitacora_rebuilds_total')).to.equal(0);
  });

  it('serves its snapshot while Kafka is away at its start, and says how old that is', async () => {
    await writeAll('first');
    await stopWithSnapshot(await start());
    const away = { BROKER_LIST: `127.0.0.1:${await freePort()}`, PEERS: `127.0.0.1:${port}` };
    const node = await start({ ...away, READY_FROM_SNAPSHOT: 'true' });
    expect(await node.status()).to.include({ status: 'ready', state: 'degraded' });
    const read = await node.fetch('/rpc?key=key-1');
    expect(await read.json()).to.include({ value: 'first 1' });
    expect(Number(read.headers.get('bitacora-stale-ms'))).to.be.greaterThan(0);
    expect((await node.fetch('/rpc?key=none')).status).to.equal(404);
    expect((await node.fetch('/rpc?key=key-1&consistency=linearizable')).status).to.equal(503);
    expect((await node.fetch('/rpc?key=key-1&value=2', { method: 'PUT' })).status).to.equal(503);
  });

  it('goes on from the last snapshot of its timer when it was killed', async function () {
    this.timeout(120_000);
    await writeAll('first');
    const first = await startProcess({ SNAPSHOT_INTERVAL_MS: '200' });
    await first.until(async () => (await first.metric('bitacora_snapshot_last_success_timestamp_seconds')) > 0);
    await writeAll('second', 3);
    await first.kill();
    await writeAll('third', 5);
    const second = await start();
    expect(await startedFrom(second)).to.deep.include({ place: 'snapshot' });
    await expectAsLogged(second);
  });

  it(`has every acknowledged write after kills while it wrote snapshots, some of them damaged since, TEST_SEED=${testSeed}`, async function () {
    this.timeout(180_000);
    /** By key; undefined: deleted. A key is missing while nobody knows whether its last write has happened. */
    const acknowledged = new Map<string, string | undefined>();
    let writes = 0;
    const write = async (node: RunningNode, client: number, round: number): Promise<void> => {
      const random = new Random(testSeed * 100 + round * 10 + client);
      for (let step = 0; ; step += 1) {
        const isDelete = step > 0 && random.below(4) === 0;
        const key = `${client}-${isDelete ? random.below(step) : step}`;
        const value = isDelete ? undefined : `${round}-${step}`;
        acknowledged.delete(key);
        const [method, query] = isDelete ? ['DELETE', ''] : ['PUT', `&value=${value}`];
        const response = await node.fetch(`/rpc?key=${key}${query}`, { method }).catch(() => undefined);
        // The node was killed.
        if (response === undefined) return;
        expect(response.status).to.equal(200);
        acknowledged.set(key, value);
        writes += 1;
      }
    };
    const random = new Random(testSeed);
    const folder = join(dataDir, 'snapshots');
    for (let round = 0; round < 5; round += 1) {
      const node = await startProcess({ SNAPSHOT_INTERVAL_MS: '20' });
      await node.until(async () => (await node.fetch('/rpc/scan?limit=1')).ok);
      const answer = await node.fetch('/rpc/scan?limit=10000');
      const { entries } = (await answer.json()) as { entries: { key: string; value: string }[] };
      const found = new Map(entries.map(({ key, value }) => [key, value]));
      for (const [key, value] of acknowledged) expect(found.get(key), key).to.equal(value);
      const writing = Array.from({ length: 8 }, (_, client) => write(node, client, round));
      const enough = writes + 20 + random.below(400);
      await until(() => writes >= enough);
      await node.kill();
      await Promise.all(writing);
      for (const name of await readdir(folder)) {
        const path = join(folder, name);
        if (random.below(2) === 0) await writeFile(path, mutated(await readFile(path), random));
      }
    }
    noteCheckedWrites(writes);
  });

  it(`brings back no deleted key from a snapshot that is older than the tombstones, TEST_SEED=${testSeed}`, async function () {
    this.timeout(120_000);
    const soon = { 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0.001', 'delete.retention.ms': '100' };
    topic = freshTopicName('old-snapshot');
    await createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact', ...soon } });
    await writeAll('first');
    await stopWithSnapshot(await start());
    const random = new Random(testSeed);
    const deleted = [...expected.keys()].filter(() => random.below(3) === 0);
    await produceRaw(
      kafka,
      topic,
      deleted.map((key) => ({ key, value: null })),
    );
    for (const key of deleted) expected.delete(key);
    const isCompacted = async (): Promise<boolean> => {
      // Each further record of a partition closes the segment before it, which can be compacted then.
      const fillers = Array.from({ length: partitions }, (_, partition) => ({
        key: 'filler',
        value: 'any',
        partition,
      }));
      await produceRaw(kafka, topic, fillers);
      const left = new Set((await rawRecords(kafka, topic)).map(({ key }) => String(key)));
      return !deleted.some((key) => left.has(key));
    };
    await until(isCompacted, { ...patiently, pause: () => sleep(200) });
    const node = await start();
    expect((await node.tables())[0]!.startedFrom?.because).to.include('tombstones');
    await expectAsLogged(node);
  });

  it('reads everything when the topic was deleted and made anew', async function () {
    this.timeout(120_000);
    await writeAll('first');
    await stopWithSnapshot(await start());
    const admin = kafkajsClient(kafka).admin();
    await admin.connect();
    try {
      await admin.deleteTopics({ topics: [topic] });
      // Kafka may go on telling of it for a while.
      await eventually(() => createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact' } }));
    } finally {
      await admin.disconnect();
    }
    expected.clear();
    // As many records as before: by offsets alone the two topics are the same.
    await writeAll('other', 1);
    const second = await start();
    const from = await startedFrom(second);
    expect(from?.place).to.equal('beginning');
    expect(from?.because).to.contain('the snapshot has topic id');
    expect(await second.metric('bitacora_snapshot_start', 'outcome="other_topic"')).to.equal(1);
    await expectAsLogged(second);
  });

  /** Nothing has been applied since: there may be none to write. */
  async function stopWithSnapshotOrNone(node: RunningNode): Promise<void> {
    expect(await node.stop()).to.equal(0);
    expect(node.output).not.to.contain('could not write');
  }
});

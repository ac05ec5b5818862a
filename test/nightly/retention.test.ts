import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { connect } from '../../src/client/client.ts';
import { onKafkaOnly, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, produceRaw, rawRecords, withAdmin } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { patiently, until } from '../support/until.ts';

const partitions = 3;
/** Kafka's smallest segment. Each round writes a little more than half of one to each partition. */
const segmentBytes = 1024 * 1024;
const roundRecords = 900;
const padding = 'x'.repeat(2_000);
const withinMs = 120_000;
const checksOften = { 'log.retention.check.interval.ms': '500', 'log.initial.task.delay.ms': '0' };

describe('retention that deletes segments', () => {
  const nodes: NodeProcess[] = [];
  let folder: string;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-retention-'));
  });

  after(async () => {
    await Promise.all(nodes.map((node) => node.kill()));
    await rm(folder, { recursive: true, force: true });
  });

  it('leaves three nodes, one restarted from a snapshot, two shards and a watcher equal to a fold of the log', async function () {
    onKafkaOnly(this);
    const kafka = await ownKafka(this, { settings: checksOften });
    this.timeout(10 * withinMs);
    const topic = 'rows';
    const retention = { 'retention.ms': '-1', 'retention.bytes': String(2 * segmentBytes) };
    const config = { 'cleanup.policy': 'delete', 'segment.bytes': String(segmentBytes) };
    await createTopic(kafka, topic, { partitions, config: { ...config, ...retention } });
    const start = async (more: Record<string, string> = {}): Promise<NodeProcess> => {
      const common = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ALLOW_RETENTION: 'true', DATA_DIR: folder };
      const node = await NodeProcess.start({ ...common, ...more });
      nodes.push(node);
      return node.ready();
    };
    const snapshots = { SNAPSHOT_INTERVAL_MS: '1h' };
    const [owner, threaded, stopped] = await Promise.all([start(), start({ READ_THREADS: '1' }), start(snapshots)]);
    const shards = await Promise.all(['0/2', '1/2'].map((SHARD) => start({ SHARD, REPLICAS: '1', READ_ONLY: 'true' })));

    const db = await connect({ nodes: [`127.0.0.1:${threaded.avroPort}`] });
    const watched = new Map<string, string>();
    const events = { put: 0, deleted: 0, expired: 0, reset: 0, synced: 0 };
    const watching = (async () => {
      for await (const change of db.watch()) {
        events[change.type === 'delete' ? change.reason : change.type] += 1;
        if (change.type === 'put') watched.set(String(change.key), String(change.value).slice(0, -padding.length));
        if (change.type === 'delete') watched.delete(String(change.key));
      }
    })();

    let round = 0;
    /** Writes through the owner of the key's partition, and returns that partition. */
    const create = async (key: string): Promise<number> => {
      const init = { method: 'PUT', headers: { 'If-None-Match': '*' }, body: `${round}${padding}` };
      const response = await owner.fetch(`/rpc?key=${key}`, init);
      const text = await response.text();
      expect(response.status, text).to.equal(200);
      return JSON.parse(text).partition;
    };
    /** Writes keys that never change, keys that change in each round, and deletes some of the round before. */
    const write = async (): Promise<void> => {
      round += 1;
      const records = Array.from({ length: roundRecords }, (_, i) => {
        if (i % 10 === 0) return { key: `once-${round - 1}-${i + 2}`, value: null };
        return { key: i % 10 === 1 ? `often-${i}` : `once-${round}-${i}`, value: `${round}${padding}` };
      });
      await produceRaw(kafka, topic, records);
      await create(`owned-${round}`);
      // The topic keeps only four rounds. If retention overtook the watched node, its watcher would start again.
      expect((await threaded.fetch('/rpc/scan?prefix=none&consistency=linearizable')).status).to.equal(200);
    };
    const starts = async (): Promise<number[]> => {
      const offsets = await withAdmin(kafka, (admin) => admin.fetchTopicOffsets(topic));
      return offsets.sort((a, b) => a.partition - b.partition).map(({ low }) => Number(low));
    };
    const writeUntilStartsMove = async (roundsMax = Number.POSITIVE_INFINITY): Promise<void> => {
      const before = await starts();
      const haveMoved = async () => (await starts()).every((offset, partition) => offset > before[partition]!);
      const lastRound = round + roundsMax;
      await until(haveMoved, { ...patiently, pause: () => (round < lastRound ? write() : sleep(100)) });
    };
    const scan = async (node: NodeProcess): Promise<Map<string, string>> => {
      const reader = await connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
      const found = new Map<string, string>();
      for await (const { key, value } of reader.scan()) found.set(String(key), String(value).slice(0, -padding.length));
      await reader.close();
      return found;
    };
    const expectFold = (whole: readonly NodeProcess[]) =>
      until(
        async () => {
          const fold = new Map<string, string>();
          for (const { key, value } of await rawRecords(kafka, topic)) {
            if (value === null) fold.delete(String(key));
            else fold.set(String(key), String(value).slice(0, -padding.length));
          }
          const kept = await Promise.all(shards.map(async (node) => (await node.tables())[0]!.keys));
          const tables = [watched, ...(await Promise.all(whole.map(scan)))];
          const isFold = (table: Map<string, string>) =>
            table.size === fold.size && [...fold].every(([key, value]) => table.get(key) === value);
          return fold.size > roundRecords && tables.every(isFold) && kept[0]! + kept[1]! === fold.size;
        },
        { timeoutMs: withinMs },
      );

    try {
      await writeUntilStartsMove();
      await expectFold([owner, threaded, stopped]);
      expect(await stopped.stop()).to.equal(0);
      // The others take over its partitions. It will be frozen, and the fate of a write at a frozen owner is unknown.
      const taken = new Set<number>();
      for (let i = 0; taken.size < partitions; i += 1) taken.add(await create(`taken-${i}`));
      // More rounds could let retention overtake the snapshot.
      await writeUntilStartsMove(2);
      const restarted = await start({ ...snapshots, API_PORT: String(stopped.port) });
      expect((await restarted.tables())[0]!.startedFrom?.place).to.equal('snapshot');
      expect(await restarted.metric('bitacora_vanished_values_total')).to.be.above(0);
      await expectFold([owner, threaded, restarted]);

      // Kafka deletes records that this node has not read.
      restarted.pause();
      for (let i = 0; i < 4; i += 1) await writeUntilStartsMove();
      restarted.resume();
      await expectFold([owner, threaded, restarted]);
      expect(restarted.output).to.include('before this node read them');

      for (const node of [owner, threaded, restarted, ...shards]) {
        expect(await node.metric('bitacora_rebuilds_total')).to.equal(0);
      }
      expect(events.expired).to.be.above(roundRecords);
      expect(events.reset).to.equal(0);
    } finally {
      await db.close();
      await watching;
    }
  });
});

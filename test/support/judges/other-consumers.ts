import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { Partitioners } from 'kafkajs';
import { GlobalTable, kafkaStreams } from '../conformance/global-table.ts';
import { runWell } from '../conformance/program.ts';
import { confluentKafka, pythonWith } from '../conformance/python.ts';
import type { JavaProgram } from '../kafka/java.ts';
import { type Kafka, kafkaName, orSkip, sharedKafka } from '../kafka/kafka.ts';
import { createTopic, freshTopicName, rawRecords, withAdmin } from '../kafka/topics.ts';
import { InProcessNode } from '../nodes/in-process-node.ts';
import { nodeNumbers, type SettingsOf, ThreeNodes } from '../nodes/three-nodes.ts';
import { until } from '../until.ts';

const readTopic = fileURLToPath(new URL('../conformance/read_topic.py', import.meta.url));
const partitions = [0, 1, 2];
const isolationLevels = ['read_committed', 'read_uncommitted'];

/** The values of each key in the order of their records. Keys are in hex, and null is a tombstone. */
export type Histories = Record<string, (string | null)[]>;

function longBytes(key: number): Buffer {
  const buffer = Buffer.alloc(8);
  buffer.writeBigInt64BE(BigInt(key));
  return buffer;
}

export function historiesOf(records: readonly { key: string; value: string | null }[]): Histories {
  const histories: Histories = {};
  for (const { key, value } of records) histories[key] = [...(histories[key] ?? []), value];
  return histories;
}

/** Makes writes at three nodes, and notes which records they must leave in the topic. */
class User {
  readonly written: Histories = {};
  readonly #nodes: ThreeNodes;
  readonly #partitioner = Partitioners.DefaultPartitioner();
  #lastKey = 0;

  constructor(nodes: ThreeNodes) {
    this.#nodes = nodes;
  }

  async writeEveryKind(node: number, partition: number): Promise<void> {
    const newKey = (): number => this.#newKey(partition);
    const redis = this.#nodes.redis(node);

    const changed = newKey();
    const etag = await this.#request(node, 'PUT', `?key=${changed}&value=plain`);
    await this.#request(node, 'PUT', `?key=${changed}&value=matched`, { headers: { 'If-Match': etag } });
    await this.#request(node, 'PATCH', `?key=${changed}&ttlMs=3600000`);
    this.#note(changed, 'plain', 'matched', 'matched');

    const kept = newKey();
    const deleted = newKey();
    const body = JSON.stringify({ writes: [kept, deleted].map((key) => ({ key: `${key}`, value: 'atomic' })) });
    const headers = { 'Content-Type': 'application/json' };
    await this.#request(node, 'POST', '/batch?atomic=true', { headers, body });
    expect(await redis.del(longBytes(deleted))).to.equal(1);
    this.#note(kept, 'atomic');
    this.#note(deleted, 'atomic', null);

    const expired = newKey();
    await this.#request(node, 'PUT', `?key=${expired}&value=brief&ttlMs=50`);
    this.#note(expired, 'brief', null);

    const counter = newKey();
    expect(await redis.set(longBytes(counter), '41', 'NX')).to.equal('OK');
    expect(await redis.set(longBytes(counter), '0', 'NX')).to.equal(null);
    expect(await redis.incr(longBytes(counter))).to.equal(42);
    this.#note(counter, '41', '42');
  }

  /** Tells read_topic.py that no more records follow. */
  async writeLast(partition: number): Promise<number> {
    const key = this.#newKey(partition);
    await this.#request(0, 'PUT', `?key=${key}&value=last`);
    this.#note(key, 'last');
    return key;
  }

  /** The table as a node has it, for the keys that were written. */
  async tableAt(node: number): Promise<Record<string, string>> {
    const table: Record<string, string> = {};
    for (const hex of Object.keys(this.written)) {
      const key = Number.parseInt(hex, 16);
      const response = await this.#nodes.at(node).fetch(`/rpc?key=${key}&consistency=linearizable`);
      const { value } = (await response.json()) as { value?: string };
      expect(response.status).to.be.oneOf([200, 404]);
      if (value !== undefined) table[key] = value;
    }
    return table;
  }

  #note(key: number, ...values: (string | null)[]): void {
    this.written[longBytes(key).toString('hex')] = values;
  }

  #newKey(partition: number): number {
    const partitionMetadata = partitions.map((id) => ({ partitionId: id, leader: 0 })) as never;
    for (;;) {
      this.#lastKey += 1;
      const message = { key: longBytes(this.#lastKey), value: null };
      if (this.#partitioner({ topic: '', partitionMetadata, message }) === partition) return this.#lastKey;
    }
  }

  /** Returns the ETag. */
  async #request(node: number, method: string, target: string, init: RequestInit = {}): Promise<string> {
    const response = await this.#nodes.at(node).fetch(`/rpc${target}`, { method, ...init });
    expect(response.status, `${method} ${target}: ${await response.text()}`).to.equal(200);
    return response.headers.get('etag') ?? '';
  }
}

/**
 * Kafka Streams and confluent-kafka read a topic while three nodes make every kind of write to it, and are restarted.
 */
export function describeConsumers(
  title: string,
  settingsOf: SettingsOf,
  moreTests?: (table: OwnedTopic) => void,
): void {
  describe(`other consumers of a topic on ${kafkaName}, while ${title} write and change owners`, function () {
    this.timeout(180_000);
    const owned = { topic: freshTopicName('guests') } as OwnedTopic;
    const globalTables: GlobalTable[] = [];
    let java: JavaProgram;
    let python: string;
    let nodes: ThreeNodes;
    let user: User;
    let followers: Promise<Histories[]>;

    const readByPython = async (isolation: string): Promise<Histories> => {
      const args = [readTopic, owned.kafka.brokerList, owned.topic, isolation];
      const { stdout } = await runWell(python, args, { timeoutMs: 180_000 });
      return historiesOf(jsonLines(stdout));
    };
    const startGlobalTable = async (): Promise<GlobalTable> => {
      globalTables.push(await GlobalTable.start(java, owned.kafka, owned.topic));
      return globalTables.at(-1)!;
    };
    const expectEqualsNodes = async (globalTable: GlobalTable): Promise<void> => {
      const expected = await user.tableAt(0);
      await until(async () => isDeepStrictEqual(await globalTable.entries(), expected)).catch(() => {});
      expect(await globalTable.entries()).to.deep.equal(expected);
      for (const node of [1, 2]) expect(await user.tableAt(node)).to.deep.equal(expected);
    };

    before(async function () {
      const { topic } = owned;
      const kafka = await sharedKafka(this);
      [java, python] = await orSkip(this, Promise.all([kafkaStreams(), pythonWith(confluentKafka)]));
      owned.kafka = kafka;
      await createTopic(kafka, topic, { partitions: partitions.length, config: { 'cleanup.policy': 'compact' } });
      const early = await startGlobalTable();
      followers = Promise.all(isolationLevels.map(readByPython));
      followers.catch(() => {});
      nodes = await ThreeNodes.start(InProcessNode, (node, peers) => ({
        BROKER_LIST: kafka.brokerList,
        KAFKA_TOPIC: topic,
        KEY_FORMAT: 'long',
        VALUE_FORMAT: 'string',
        ...settingsOf(node, peers),
      }));
      user = new User(nodes);
      owned.written = user.written;
      await until(() => early.entries(), { timeoutMs: 90_000 });

      for (const node of nodeNumbers) {
        for (const partition of partitions) await user.writeEveryKind(node, partition);
        // The tombstones of expired values come later.
        await allWritten();
        await nodes.restart(node);
      }
      const lastKeys = [];
      for (const partition of partitions) lastKeys.push(await user.writeLast(partition));

      // A write whose condition is false makes a new node the owner, and leaves only its marker.
      await Promise.all(nodeNumbers.map((node) => nodes.restart(node)));
      for (const key of lastKeys) {
        const init = { method: 'PUT', headers: { 'If-None-Match': '*' } };
        await until(async () => (await nodes.at(0).fetch(`/rpc?key=${key}&value=refused`, init)).status === 412);
      }
    });

    after(() => Promise.all([nodes?.end(), ...globalTables.map((each) => each.stop())]));

    async function allWritten(): Promise<void> {
      const count = Object.values(user.written).flat().length;
      const counted = async () => (await rawRecords(owned.kafka, owned.topic)).filter(({ key }) => key?.length === 8);
      await until(async () => (await counted()).length >= count);
    }

    it('a GlobalKTable that follows the topic equals the nodes', () => expectEqualsNodes(globalTables[0]!));

    it('confluent-kafka sees only the records of users, in both isolation levels', async () => {
      expect(await followers).to.deep.equal([user.written, user.written]);
    });

    it('both can start later, on partitions that end in a marker', async () => {
      const { kafka, topic } = owned;
      const late = await startGlobalTable();
      expect(await Promise.all(isolationLevels.map(readByPython))).to.deep.equal([user.written, user.written]);
      await expectEqualsNodes(late);
      const records = await rawRecords(kafka, topic);
      for (const { partition, high } of await withAdmin(kafka, (admin) => admin.fetchTopicOffsets(topic))) {
        const last = records.findLast((record) => record.partition === partition)!;
        expect(Number(high), `the end of partition ${partition}`).to.be.greaterThan(Number(last.offset) + 1);
      }
    });

    moreTests?.(owned);
  });
}

/** A topic whose partitions have markers at their beginning, between their records and at their end. */
export interface OwnedTopic {
  kafka: Kafka;
  topic: string;
  written: Histories;
}

export function jsonLines<T>(text: string): T[] {
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

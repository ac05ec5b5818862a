import { expect } from 'chai';
import { type Message, Partitioners, type Producer } from 'kafkajs';
import { KafkaClient } from '../../../src/kafka/client.ts';
import { Follower } from '../../../src/kafka/follow/follower.ts';
import type { Log, RecordSlices } from '../../../src/kafka/log.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { deferred } from '../../../src/runtime/promises.ts';
import { recordAt } from '../../../src/table/protocol/records.ts';
import { seededBytes, testSeed } from '../../support/generators/seeds.ts';
import { kafkajsClient } from '../../support/kafka/client.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, openTransaction, withAdmin } from '../../support/kafka/topics.ts';
import { CliProcess } from '../../support/nodes/cli-process.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { until } from '../../support/until.ts';

const partitions = 2;
const keyCount = 1_200;
/** With this padding, a partition has more bytes than any reader fetches ahead. */
const padding = 'x'.repeat(20_000);
const messagesAtOnce = 40;
const topicResource = 2;
const eager = { 'cleanup.policy': 'compact', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' };

type Rows = Map<string, number | undefined>;

/** A reader that has got its first records, and stands still until `finish` is called. */
interface SlowReader {
  finish(): Promise<Rows>;
}

describe(`slow readers of a busy topic that ${kafkaName} compacts (TEST_SEED=${testSeed})`, function () {
  this.timeout(180_000);
  const draws = seededBytes(1 << 20);
  let drawn = 0;
  let kafka: Kafka;
  let client: KafkaClient;
  let producer: Producer;
  let topic: string;
  let log: Log;
  let version = 0;
  /** The versions that each key has had since the readers began. A deletion is undefined. */
  let versions: Map<string, (number | undefined)[]>;
  const stops: (() => unknown)[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
    const connection = { brokers: kafka.brokerList.split(','), clientId: 'test', tls: undefined, sasl: undefined };
    client = new KafkaClient({ connection, writeTimeoutMs: 10_000, clock: systemClock, logger: keepingLogger([]) });
    producer = kafkajsClient(kafka).producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    stops.push(
      () => client.stop(),
      () => producer.disconnect(),
    );
  });

  after(async () => {
    for (const stop of stops.toReversed()) await stop();
  });

  function below(limit: number): number {
    drawn = (drawn + 2) % draws.length;
    return draws.readUInt16LE(drawn) % limit;
  }

  function messageOf(id: number, isDeletion = false): Message {
    version += 1;
    return { key: `k${id}`, partition: id % partitions, value: isDeletion ? null : `${version} ${padding}` };
  }

  const versionOf = (value: unknown) => (value === null ? undefined : Number.parseInt(String(value), 10));
  const changes = (count: number) => Array.from({ length: count }, () => messageOf(below(keyCount), below(5) === 0));

  async function write(messages: Message[], way: 'plain' | 'commit' | 'abort' = 'plain'): Promise<void> {
    if (way === 'plain') await producer.send({ topic, messages });
    else await (await openTransaction(kafka, topic, messages))[way]();
    for (const { key, value } of way === 'abort' ? [] : messages) {
      versions.set(String(key), [...(versions.get(String(key)) ?? []), versionOf(value)]);
    }
  }

  async function fill(config: Record<string, string>): Promise<void> {
    topic = freshTopicName('whole');
    log = client.topic(topic);
    versions = new Map();
    await createTopic(kafka, topic, { partitions, config: { ...eager, ...config } });
    for (let from = 0; from < keyCount; from += messagesAtOnce) {
      await write(Array.from({ length: messagesAtOnce }, (_, i) => messageOf(from + i)));
    }
  }

  /** Goes on writing until the cleaner has passed all that has been written so far, and has removed a later record. */
  async function compact(): Promise<void> {
    const ticks = [0, 1].map((partition) => ({ key: 'tick', partition, value: '0' }));
    const written = await producer.send({ topic, messages: ticks });
    for (const { partition, baseOffset } of written) {
      await until(
        async () => {
          await producer.send({ topic, messages: ticks });
          return (await log.fingerprintAt(partition, Number(baseOffset))) === undefined;
        },
        { timeoutMs: 60_000 },
      );
    }
  }

  async function command(...argv: string[]): Promise<SlowReader> {
    const reader = new CliProcess(kafka, argv);
    stops.push(() => reader.child.kill('SIGKILL'));
    await reader.shows('"key":"k');
    reader.child.stdout!.pause();
    return {
      async finish() {
        reader.child.stdout!.resume();
        const { code, stdout, stderr } = await reader.result();
        if (code !== 0) throw new Error(`exit code ${code}: ${stderr}`);
        const lines = stdout.toString().trimEnd().split('\n');
        return new Map(lines.map((line) => JSON.parse(line)).map(({ key, value }) => [key, versionOf(value)]));
      },
    };
  }

  /** Nodes, swaps, the library and SQL on tables of keys all take a topic for read when its follower has caught up. */
  async function follower(): Promise<SlowReader> {
    const rows: Rows = new Map();
    const [begun, released, caughtUp] = [deferred(), deferred(), deferred<Rows>()];
    const memory = {
      prepare() {
        begun.resolve();
        return released.promise;
      },
      apply(records: RecordSlices) {
        for (let i = 0; i < records.count; i += 1) {
          const { key, value } = recordAt(records, i);
          rows.set(String(key), versionOf(value));
        }
      },
      caughtUp: () => caughtUp.resolve(new Map(rows)),
      clear: () => rows.clear(),
    };
    const settings = { partitions, maxMessageBytes: 1_000_000 };
    const following = new Follower({ log, settings, memory, clock: systemClock, logger: keepingLogger([]) });
    stops.push(() => following.stop(), released.resolve);
    await following.run();
    await begun.promise;
    return {
      finish() {
        released.resolve();
        return caughtUp.promise;
      },
    };
  }

  it('give each key a state that it had while they ran', async () => {
    await fill({});
    for (let i = 0; i < 3; i += 1) await write(changes(messagesAtOnce));
    for (const all of versions.values()) all.splice(0, all.length - 1);
    const readers = {
      export: await command('export', '--topic', topic),
      replay: await command('search', '--topics', topic, '--replay', '--accept-gaps'),
      follower: await follower(),
    };
    for (const way of ['plain', 'commit', 'plain', 'abort', 'plain', 'commit', 'plain'] as const) {
      await write(changes(messagesAtOnce), way);
    }
    await compact();
    let isReading = true;
    const reading = Promise.all(Object.values(readers).map((reader) => reader.finish()));
    reading.catch(() => {}).finally(() => (isReading = false));
    for (let left = 200; left > 0 && isReading; left -= 1) {
      await write(changes(3), (['plain', 'commit', 'abort'] as const)[below(3)]);
    }
    const wrong = (await reading).map((rows) => [...versions].filter(([key, all]) => !all.includes(rows.get(key))));
    const counts = Object.fromEntries(Object.keys(readers).map((name, i) => [name, wrong[i]!.length]));
    expect(counts, 'keys that are missing, outdated or back').to.deep.equal({ export: 0, replay: 0, follower: 0 });
  });

  it('fail as an export if a deletion from before their start has expired unread', async () => {
    // Compaction is off until the export has read the deleted value.
    await fill({ 'cleanup.policy': 'delete' });
    const [deletion] = await producer.send({ topic, messages: [messageOf(0, true)] });
    const reader = await command('export', '--topic', topic);
    const configEntries = Object.entries({ ...eager, 'delete.retention.ms': '0' }).map(([name, value]) => ({
      name,
      value,
    }));
    await withAdmin(kafka, (admin) =>
      admin.alterConfigs({ validateOnly: false, resources: [{ type: topicResource, name: topic, configEntries }] }),
    );
    while ((await log.fingerprintAt(0, Number(deletion!.baseOffset))) !== undefined) await compact();
    const outcome = await reader.finish().then((rows) => `k0 has version ${rows.get('k0')}`, String);
    expect(outcome).to.match(/exit code 1: .*deleted keys may come back.*delete\.retention\.ms.*--accept-gaps/s);
  });
});

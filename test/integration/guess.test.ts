import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Message } from 'kafkajs';
import { SchemaRegistry } from '../../src/formats/registry.ts';
import { KafkaClient } from '../../src/kafka/client.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { type Guess, guessTopic } from '../../src/server/guess/guess-topic.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { abortedTransaction, createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { configOf } from '../support/nodes/arguments.ts';
import { outputOf, runCli } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { silentLogger } from '../support/rigs/kafka-log.ts';
import { type TwelveTopics, twelveTopics } from '../support/samples/twelve-topics.ts';

interface Entry {
  readonly key: string;
  readonly value: unknown;
}

const at = (value: unknown, path: string): unknown =>
  path.split('.').reduce((inner, name) => (inner as Record<string, unknown> | undefined)?.[name], value);
const entriesOf = ({ preview }: Guess): Entry[] => preview.map((json) => JSON.parse(json));
const byKey = (entries: readonly Entry[]) => Object.fromEntries(entries.map(({ key, value }) => [key, value]));

describe('the guess of formats, from records in Kafka', function () {
  this.timeout(120_000);
  let broker: Kafka;
  let kafka: KafkaClient;
  let twelve: TwelveTopics;
  let registry: SchemaRegistry;
  let folder: string;

  before(async function () {
    broker = await sharedKafka(this);
    twelve = await twelveTopics(broker);
    const parts = { clock: systemClock, logger: silentLogger };
    const connection = configOf({ BROKER_LIST: broker.brokerList }).kafka;
    kafka = new KafkaClient({ connection, writeTimeoutMs: 10_000, ...parts });
    registry = new SchemaRegistry({ url: twelve.registry.url }, parts);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-guess-'));
  });

  after(async () => {
    registry?.stop();
    await Promise.all([kafka?.stop(), twelve?.registry.stop(), folder && rm(folder, { recursive: true, force: true })]);
  });

  async function topicWith(messages: Message[], partitions = 1): Promise<string> {
    const topic = freshTopicName('guess');
    await createTopic(broker, topic, { partitions });
    if (messages.length > 0) await produceRaw(broker, topic, messages);
    return topic;
  }

  it('names twelve formats, and "config suggest" prints a file with which a node shows what the previews show', async () => {
    const argv = ['config', 'suggest', ...twelve.topics.map(({ topic }) => topic)];
    const { code, stdout, stderr } = await runCli(broker, argv, '', { SCHEMA_REGISTRY_URL: twelve.registry.url });
    expect(code, stderr).to.equal(0);
    const CONFIG_FILE = join(folder, 'bitacora.yaml');
    await writeFile(CONFIG_FILE, stdout);
    const node = await InProcessNode.start({ CONFIG_FILE, DATA_DIR: folder, CLUSTER_NAME: freshTopicName('cluster') });
    try {
      await node.until(async () => (await node.tables()).every(({ ready }) => ready));
      const query = async (topic: string, where: object): Promise<Entry[]> => {
        const response = await node.fetch(`/rpc/query?table=${topic}`, {
          method: 'POST',
          body: JSON.stringify({ where }),
        });
        const body = (await response.json()) as { entries: Entry[] };
        expect(response.status, JSON.stringify(body)).to.equal(200);
        return body.entries;
      };
      for (const { format, topic, field, value, row, keyKind, valueKind, rows } of twelve.topics) {
        const guess = await guessTopic({ kafka, topic, registry });
        expect([guess.keyKind, guess.valueKind, guess.settings.rows], format).to.deep.equal([keyKind, valueKind, rows]);
        const noteCounts: Record<string, number> = { debezium: 1, 'debezium-plain': 2, binary: 1 };
        expect(guess.notes, format).to.have.length(noteCounts[format] ?? 0);
        expect(byKey(entriesOf(guess)), format).to.deep.equal(byKey(await query(topic, {})));
        const found = await query(topic, { [field]: value });
        expect(
          found.map(({ key }) => key),
          format,
        ).to.deep.equal([row.key]);
        for (const [path, expected] of Object.entries(row.fields)) {
          expect(at(found[0]!.value, path), format).to.equal(expected);
        }
      }
      const write = await node.fetch(`/rpc?table=${twelve.topics[1]!.topic}&key=a&value=1`, { method: 'PUT' });
      expect(write.status).to.equal(403);
    } finally {
      await node.end();
    }
  });

  it('takes the newest records of several partitions, and no more than its bound', async () => {
    const older = Array.from({ length: 1_000 }, (_, i) => ({
      partition: i % 2,
      value: `old ${i}`,
      timestamp: String(Date.now() - 5_000),
    }));
    const topic = await topicWith(older, 3);
    await produceRaw(
      broker,
      topic,
      Array.from({ length: 200 }, (_, i) => ({ partition: i % 2, value: `{"i":${i}}` })),
    );
    const guess = await guessTopic({ kafka, topic, registry });
    expect(guess).to.deep.include({ valueKind: 'JSON', sampled: 200, notes: [] });
    expect(guess.preview).to.have.length(50);
    expect(entriesOf(guess)[0]!.key).to.match(/^[01]:599$/);
  });

  it('shows the last value of a key, also if the values are too large for a whole sample', async () => {
    const topic = await topicWith([]);
    const text = 'x'.repeat(900_000);
    for (let i = 1; i <= 22; i += 1) {
      await produceRaw(broker, topic, [{ key: 'a', value: JSON.stringify({ i, text }) }]);
    }
    const { preview } = await guessTopic({ kafka, topic, registry, settings: { rows: 'keys' } });
    expect(preview.map((json) => JSON.parse(json).value.i)).to.deep.equal([22]);
  });

  it('looks behind tombstones and aborted records', async () => {
    const tombstones = Array.from({ length: 300 }, (_, i) => ({ key: `k${i}`, value: null }));
    const topic = await topicWith([{ key: 'a', value: '{"n":1}' }, ...tombstones]);
    await abortedTransaction(broker, topic, [{ key: 'b', value: 'aborted' }]);
    await produceRaw(broker, topic, [{ key: 'c', value: null }]);
    const guess = await guessTopic({ kafka, topic, registry, settings: { rows: 'keys' } });
    expect(guess.valueKind).to.equal('JSON');
    expect(entriesOf(guess)).to.deep.equal([{ key: 'a', value: { n: 1 } }]);
  });

  it('does not call a topic empty whose records an open transaction hides', async () => {
    const topic = await topicWith([]);
    const producer = kafkajsClient(broker).producer({ transactionalId: topic, maxInFlightRequests: 1 });
    await producer.connect();
    const transaction = await producer.transaction();
    try {
      await transaction.send({ topic, messages: [{ value: '{}' }] });
      await produceRaw(broker, topic, [{ value: '{}' }]);
      const { notes } = await guessTopic({ kafka, topic, registry });
      expect(notes.join()).to.include('an open transaction hid up to 2 records').and.not.to.include('has no records');
    } finally {
      await transaction.abort().finally(() => producer.disconnect());
    }
  });

  it('says in the file which topic is empty and which is missing, and serves the rest', async () => {
    const topic = await topicWith([]);
    const { code, stdout, stderr } = await runCli(broker, ['config', 'suggest', topic, `${topic}x`]);
    expect(code).to.equal(1);
    expect(stdout.toString()).to.include(`when it has some.\n  ${topic}:\n    keyFormat: auto\n`);
    expect(stdout.toString()).to.include(
      `  # ${topic}x is left out. Topic "${topic}x" does not exist; did you mean ${topic}?\n`,
    );
    expect(stderr).to.include('the file lacks 1 of the 2 topics');
    expect(await kafka.topicNames()).not.to.include(`${topic}x`);
  });

  it('takes all topics that a login may see, and leaves out its password and a topic that it may not read', async () => {
    const accessFile = join(folder, 'access.txt');
    const path = join(folder, 'reader.yaml');
    const add = async (...words: string[]): Promise<string> =>
      (await outputOf(broker, ['access', 'add', ...words, '--access-file', accessFile])).trim();
    const admin = await add('admin', 'admin');
    const reader = await add('reader', 'read:007', 'read:null', 'write:drop');
    const port = await freePort();
    const flags = ['--listeners', `SASL_PLAINTEXT://127.0.0.1:${port}`, '--access-file', accessFile];
    const secure = await EmbeddedBroker.launch({ port, flags });
    const as = (name: string, password: string) => ({
      KAFKA_SASL_MECHANISM: 'plain',
      KAFKA_SASL_USERNAME: name,
      KAFKA_SASL_PASSWORD: password,
    });
    let node: InProcessNode | undefined;
    try {
      for (const topic of ['007', 'null', 'drop', 'hidden']) {
        for (const argv of [
          ['topics', 'create', topic],
          ['produce', topic],
        ]) {
          const { code, stderr } = await runCli(secure, argv, '{"n":1}\n', as('admin', admin));
          expect(code, stderr).to.equal(0);
        }
      }
      const { code, stdout, stderr } = await runCli(secure, ['config', 'suggest'], '', as('reader', reader));
      expect(code, stderr).to.equal(0);
      expect(stdout.toString()).not.to.include(reader).and.not.to.include('hidden');
      expect(stdout.toString()).to.match(/# drop is left out\. Kafka refused to read .*TOPIC_AUTHORIZATION_FAILED/);
      await writeFile(path, stdout);
      const started = await InProcessNode.start({ CONFIG_FILE: path, DATA_DIR: folder, KAFKA_SASL_PASSWORD: reader });
      node = started;
      await node.until(async () => (await started.tables()).every(({ ready }) => ready));
      expect((await node.tables()).map(({ table, keys }) => [table, keys])).to.deep.equal([
        ['007', 1],
        ['null', 1],
      ]);
    } finally {
      await node?.end();
      await secure.stop();
    }
  });
});

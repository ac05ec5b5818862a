import { createHash } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import kafkajs, { type Producer } from 'kafkajs';
import { testSeed } from '../support/generators/seeds.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { type OwnKafka, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords, withAdmin } from '../support/kafka/topics.ts';
import { CliProcess, failureOf, outputOf, runCli } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { Random } from '../support/protocol/mutations.ts';
import { patiently, until } from '../support/until.ts';

const keys = 5_000;
const writesPerSecond = 2_000;
/** More at once, after a pause of the broker, would not fit into a batch. */
const batchMax = 2_000;
const everyMs = 50;
/** Written when the nodes use the new Kafka. */
const afterwards = 'afterwards';

type Reachable = Pick<OwnKafka, 'brokerList'>;

/** Writes at a steady rate, and catches up after the broker was away. */
class Load {
  /** The last value of each key. */
  readonly acknowledged = new Map<string, number>();
  readonly #topic: string;
  readonly #producer: Producer;
  readonly #startedMs = performance.now();
  readonly #done: Promise<void>;
  #written = 0;
  #isOver = false;

  constructor(kafka: Reachable, topic: string) {
    this.#topic = topic;
    const retry = { retries: Number.MAX_SAFE_INTEGER, initialRetryTime: 50, maxRetryTime: 500 };
    const createPartitioner = kafkajs.Partitioners.DefaultPartitioner;
    this.#producer = kafkajsClient(kafka, { retry }).producer({ idempotent: true, createPartitioner });
    this.#done = this.#run();
  }

  get written(): number {
    return this.#written;
  }

  get perSecond(): number {
    return Math.round((this.#written * 1_000) / (performance.now() - this.#startedMs));
  }

  /** Resolves when this many more are written. */
  async more(count: number): Promise<void> {
    const end = this.#written + count;
    await until(() => this.#written >= end, { ...patiently, pause: () => Promise.race([sleep(everyMs), this.#done]) });
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
    await this.#producer.disconnect();
  }

  async #run(): Promise<void> {
    await this.#producer.connect();
    for (; !this.#isOver; await sleep(everyMs)) {
      const due = Math.floor(((performance.now() - this.#startedMs) * writesPerSecond) / 1_000);
      const count = Math.min(due - this.#written, batchMax);
      const values = Array.from({ length: count }, (_, i) => this.#written + i);
      const messages = values.map((value) => ({ key: `key-${value % keys}`, value: String(value) }));
      await this.#producer.send({ topic: this.#topic, acks: -1, messages });
      for (const value of values) this.acknowledged.set(`key-${value % keys}`, value);
      this.#written += count;
    }
  }
}

describe('moving from the embedded broker to Kafka', function () {
  this.timeout(900_000);
  let source: EmbeddedBroker;
  let target: OwnKafka;
  let folder: string;
  let topic: string;

  before(async function () {
    target = await ownKafka(this);
    source = await EmbeddedBroker.launch();
    folder = await mkdtemp(join(tmpdir(), 'bitacora-move-'));
  });

  beforeEach(() => {
    topic = freshTopicName('move');
  });

  after(async () => {
    await source?.stop();
    await target?.stop();
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  const lastValues = async (kafka: Reachable): Promise<Map<string, string>> =>
    new Map((await rawRecords(kafka, topic)).map(({ key, value }) => [String(key), String(value)]));

  /** Of all records that were copied, in the order of each partition. */
  const digestOf = async (kafka: Reachable): Promise<string> => {
    const hash = createHash('sha256');
    let count = 0;
    const records = await rawRecords(kafka, topic, { timeoutMs: 300_000 });
    for (const { partition, key, value, timestampMs } of records) {
      if (key?.toString() === afterwards) continue;
      count += 1;
      hash.update(`${partition} ${key} ${value} ${timestampMs}\n`);
    }
    return `${count} records, ${hash.digest('hex')}`;
  };

  const countOf = (kafka: Reachable): Promise<number> =>
    withAdmin(kafka, async (admin) =>
      (await admin.fetchTopicOffsets(topic)).reduce((sum, { high }) => sum + Number(high), 0),
    ).catch(() => 0);

  const startPipe = () => {
    const reader = new CliProcess(source, ['export', '--topic', topic, '--follow']);
    const writer = new CliProcess(target, ['import', '--verify']);
    reader.child.stdout!.pipe(writer.child.stdin!);
    // In a shell, a program that writes to another one ends with it.
    void writer.result().then(() => reader.child.stdout!.destroy());
    return { reader, writer, ended: Promise.all([reader.result(), writer.result()]) };
  };

  it('loses nothing under 2,000 writes a second while each part is killed', async () => {
    await createTopic(source, topic, { partitions: 3, config: { 'cleanup.policy': 'compact' } });
    const load = new Load(source, topic);
    let pipe = startPipe();
    let isMoving = false;
    /** Starts both programs again when one has ended, as a person would. */
    const restarts = async (): Promise<void> => {
      for (await pipe.ended; !isMoving; await pipe.ended) pipe = startPipe();
    };
    const operator = restarts();
    /** Resolves when the copy lacks no more than what was written meanwhile. */
    const copied = async (): Promise<void> => {
      const { written } = load;
      await until(async () => (await countOf(target)) >= written, patiently);
    };
    const restart = async (broker: EmbeddedBroker | OwnKafka): Promise<void> => {
      await broker.kill();
      await broker.start();
    };
    const kills = [
      () => pipe.writer.child.kill('SIGKILL'),
      () => pipe.reader.child.kill('SIGKILL'),
      () => restart(source),
      () => restart(target),
      () => pipe.writer.child.kill('SIGKILL'),
    ];
    for (const kill of kills) {
      const before = await countOf(target);
      await until(async () => (await countOf(target)) > before, patiently);
      await kill();
      await load.more(writesPerSecond);
    }
    await copied();
    const { perSecond } = load;

    // The steps of docs/BROKER.md.
    isMoving = true;
    const stoppedMs = performance.now();
    await load.stop();
    for (const { child } of [pipe.writer, pipe.reader]) child.kill('SIGINT');
    await pipe.writer.shows(`records written to ${topic}`);
    const importedMs = performance.now();
    const node = await NodeProcess.start({ BROKER_LIST: target.brokerList, KAFKA_TOPIC: topic, DATA_DIR: folder });
    try {
      await node.until(async () => (await node.fetch(`/rpc?key=${afterwards}&value=1`, { method: 'POST' })).ok);
      const pausedMs = performance.now() - stoppedMs;
      console.log(
        `${load.written} records at ${perSecond} a second; writes paused for ${Math.round(pausedMs)} ms, ${Math.round(importedMs - stoppedMs)} of them for the import`,
      );
      await operator;
      const [exported, imported] = await pipe.ended;
      expect([exported.code, imported.code], imported.stderr).to.deep.equal([0, 0]);
      expect(imported.stderr).to.include('verified: all ');
      await node.ready();
      for (const [key, value] of load.acknowledged) {
        const response = await node.fetch(`/rpc?key=${key}`, { headers: { accept: 'text/plain' } });
        expect(Number(await response.text()), key).to.equal(value);
      }
    } finally {
      await node.kill();
    }
    expect(await digestOf(target)).to.equal(await digestOf(source));
  });

  it('continues an import that was killed anywhere', async () => {
    await createTopic(source, topic, { partitions: 3 });
    const total = 30_000;
    for (let from = 0; from < total; from += 2_000) {
      const values = Array.from({ length: 2_000 }, (_, i) => from + i);
      await produceRaw(
        source,
        topic,
        values.map((value) => ({ key: `key-${value % keys}`, value: String(value).padEnd(200) })),
      );
    }
    const file = join(folder, topic);
    await outputOf(source, ['export', '--topic', topic, file]);
    const random = new Random(testSeed);
    const places = Array.from({ length: 6 }, () => random.below(total)).sort((a, b) => a - b);
    const reached: number[] = [];
    for (const place of places) {
      const killed = new CliProcess(target, ['import', '--verify', file]);
      const ended = killed.result();
      await until(async () => (await countOf(target)) >= place || killed.child.exitCode !== null, {
        ...patiently,
        pause: nextTurn,
      });
      killed.child.kill('SIGKILL');
      await ended;
      reached.push(await countOf(target));
    }
    const { code, stderr } = await runCli(target, ['import', '--verify', file]);
    expect(code, `${stderr} after kills at ${places}, with ${reached} records`).to.equal(0);
    expect(await digestOf(target)).to.equal(await digestOf(source));
  });

  it('does not continue an import if the source was compacted in between', async () => {
    const config = { 'cleanup.policy': 'compact', 'segment.bytes': '1048576', 'min.compaction.lag.ms': '3600000' };
    await createTopic(source, topic, { config });
    const total = 4_000;
    for (let from = 0; from < total; from += 400) {
      const values = Array.from({ length: 400 }, (_, i) => ({ key: `key-${i}`, value: String(from).padEnd(1_000) }));
      await produceRaw(source, topic, values);
    }
    const exported = await outputOf(source, ['export', '--topic', topic]);
    const part = exported.slice(0, exported.length / 2);
    expect((await runCli(target, ['import'], part)).stderr).to.include('the export is incomplete');
    const present = await countOf(target);
    expect(present).to.be.within(1, total - 1);

    await outputOf(source, ['topics', 'alter', topic, '--config', 'min.compaction.lag.ms=0']);
    await until(async () => (await rawRecords(source, topic)).length !== total, patiently);
    const compacted = await outputOf(source, ['export', '--topic', topic]);
    expect(await failureOf(target, ['import'], compacted)).to.include('was compacted since the last import');
    expect(await countOf(target)).to.equal(present);
    await outputOf(target, ['topics', 'delete', topic]);
    await outputOf(target, ['import', '--verify'], compacted);
    // Both brokers go on compacting.
    expect(await lastValues(target)).to.deep.equal(await lastValues(source));
  });
});

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { json, stream } from '../../src/embed/embed.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { setQuotas } from '../support/kafka/quotas.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

const loadMs = 25_000;

describe(`nodes under the quotas of ${kafkaName}`, function () {
  this.timeout(300_000);
  let kafka: Kafka;
  const nodes: NodeProcess[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });

  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.kill())));

  /** Two nodes that find each other by heartbeats. The first `limited` have the quotas. */
  async function start(quotas: Record<string, number>, limited = 1): Promise<string> {
    const topic = freshTopicName('quota');
    const environment = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, KAFKA_PARTITIONS: '3' };
    while (nodes.length < 2) {
      nodes.push(await NodeProcess.start(environment));
      await nodes.at(-1)!.ready();
    }
    const members = (node: NodeProcess) => node.metric('bitacora_cluster_members', 'state="reachable"');
    for (const node of nodes) await until(async () => (await members(node)) === 1);
    for (const { port } of nodes.slice(0, limited)) await setQuotas(kafka, `bitacora-127.0.0.1:${port}`, quotas);
    return topic;
  }

  /** Eight clients write, and each response must be true: the topic has exactly the keys that got 200. */
  async function load(topic: string, valueBytes: number, headers: Record<string, string> = {}): Promise<void> {
    const endMs = performance.now() + loadMs;
    const outcomes: Record<string, number> = {};
    const written: string[] = [];
    const write = async (client: number): Promise<void> => {
      for (let i = 0; performance.now() < endMs; i += 1) {
        const key = `${client}-${i}`;
        const request = { method: 'PUT', headers, body: randomBytes(valueBytes) };
        const response = await nodes[client % 4 === 3 ? 1 : 0]!.fetch(`/rpc?key=${key}`, request);
        const text = await response.text();
        const outcome = response.ok ? 'written' : `${response.status} ${JSON.parse(text).code}`;
        outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
        if (response.ok) written.push(key);
        await sleep(response.ok ? 50 : 500);
      }
    };
    await Promise.all(Array.from({ length: 8 }, (_, client) => write(client)));
    console.log('     ', outcomes);
    expect(['written', '503 quota_exceeded']).to.include.members(Object.keys(outcomes));
    expect((await rawRecords(kafka, topic)).map(({ key }) => String(key))).to.have.members(written);
    for (const node of nodes) expect(node.output).to.not.match(/is not available|is interrupted|has left/);
  }

  async function expectThrottled(kind: string): Promise<void> {
    const counts = await Promise.all(
      nodes.map((node) => node.metric('bitacora_log_throttles_total', `kind="${kind}"`)),
    );
    const throttled = nodes.filter((_, i) => counts[i]! > 0);
    expect(throttled).to.not.be.empty;
    for (const { output } of throttled) expect(output.split(`Kafka throttles the ${kind}`)).to.have.length(2);
  }

  it('answer every write truly under producer_byte_rate, and stay one cluster', async () => {
    await load(await start({ producer_byte_rate: 10_000 }), 50_000);
    await expectThrottled('writes');
  });

  it('do so for conditional writes, which go to the owners', async () => {
    // Either node may own all partitions.
    await load(await start({ producer_byte_rate: 20_000 }, 2), 20_000, { 'If-None-Match': '*' });
    await expectThrottled('writes');
  });

  it('do so under consumer_byte_rate', async () => {
    await load(await start({ consumer_byte_rate: 50_000 }), 10_000);
    await expectThrottled('reads');
  });

  it('do so under request_percentage', async function () {
    if (kafka.how === 'embedded') this.skip();
    await load(await start({ request_percentage: 0.05 }), 100);
    await expectThrottled('requests');
  });

  it('let commands write and read all records', async () => {
    const topic = freshTopicName('commands');
    await createTopic(kafka, topic);
    await setQuotas(kafka, topic, { producer_byte_rate: 100_000, consumer_byte_rate: 100_000 });
    const lines = `${'x'.repeat(10_000)}\n`.repeat(250);
    await outputOf(kafka, ['produce', topic, '--kafka-client-id', topic], lines);
    const exported = await outputOf(kafka, ['export', '--topic', topic, '--kafka-client-id', topic]);
    expect(exported).to.include('{"records":250,');
  });

  it('let a stream finish whose one transaction has to wait for longer than a request may take', async () => {
    const source = freshTopicName('source');
    const target = freshTopicName('target');
    for (const topic of [source, target]) await createTopic(kafka, topic);
    const value = JSON.stringify('x'.repeat(100_000));
    await produceRaw(
      kafka,
      source,
      Array.from({ length: 10 }, (_, i) => ({ key: `k${i}`, value })),
    );
    await setQuotas(kafka, source, { producer_byte_rate: 40_000 });
    const brokers = kafka.brokerList.split(',');
    const running = await stream(source, json<string>()).to(target).run({ brokers, clientId: source });
    try {
      await until(async () => (await running.status()).records === 10, { timeoutMs: 120_000 });
    } finally {
      await running.close();
    }
  });
});

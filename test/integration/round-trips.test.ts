import { expect } from 'chai';
import { readTopics } from '../../src/cli/kafka/topic-reader.ts';
import { recordsFormat } from '../../src/formats/records/record-format.ts';
import { KafkaClient } from '../../src/kafka/client.ts';
import { apis } from '../../src/kafka/connection/apis.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { type SampleParts, sampleTopics } from '../../src/server/explore/samples.ts';
import { Allowance } from '../../src/table/memory/allowance.ts';
import { FakeClock } from '../support/fakes/fake-clock.ts';
import { FarLink } from '../support/kafka/far-link.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { CliProcess, outputOf } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { silentLogger } from '../support/rigs/kafka-log.ts';
import { askLog, hourMs, logLimits } from '../support/rigs/log-rig.ts';

describe(`the round trips to ${kafkaName}`, function () {
  this.timeout(120_000);
  const config = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' };
  const range = { since: '4h', until: '2h' };
  const stops: (() => unknown)[] = [];
  let kafka: Kafka;
  let link: FarLink;
  /** Two topics with 3 and 30 partitions. */
  let pair: string[];

  /** Each partition gets a record of five and of three hours ago, and `late` ones of an hour ago. */
  async function topicWith(partitions: number, late = 1): Promise<string> {
    const topic = freshTopicName('trips');
    await createTopic(kafka, topic, { partitions, config });
    const records = [5, 3, ...Array(late).fill(1)].flatMap((hours) =>
      Array.from({ length: partitions }, (_, partition) => ({
        partition,
        key: `${hours === 1 ? 'late' : 'k'}${partition}`,
        value: `{"hours":${hours}}`,
        timestamp: String(Date.now() - hours * hourMs),
        headers: { trace: 't' },
      })),
    );
    await produceRaw(kafka, topic, records);
    return topic;
  }

  before(async function () {
    kafka = await sharedKafka(this);
    pair = [await topicWith(3, 600), await topicWith(30, 600)];
  });
  beforeEach(async () => {
    link = await FarLink.start(kafka, 'in step');
  });
  afterEach(async () => {
    for (const stop of stops.splice(0)) await stop();
    link.stop();
  });

  const connection = () => ({ brokers: [link.brokerList], clientId: 'test', tls: undefined, sasl: undefined });
  const newClient = () =>
    new KafkaClient({ connection: connection(), writeTimeoutMs: 0, clock: systemClock, logger: silentLogger });

  /** Samples the topics as the commands do, and then queries them. */
  function search(topics: string[], texts: Parameters<typeof askLog>[1]) {
    const client = newClient();
    const sources = topics.map((topic) => ({
      name: topic,
      async open() {
        await client.sample(topic);
        return {
          log: client.topic(topic),
          format: recordsFormat({ topic, key: 'auto', value: 'json', registry: undefined }),
        };
      },
    }));
    return askLog(sources, texts, { limits: logLimits({ allowance: new Allowance(2 ** 31) }) }).finally(() =>
      client.stop(),
    );
  }

  async function startNode(topic: string) {
    const node = await InProcessNode.start({ BROKER_LIST: link.brokerList, KAFKA_TOPIC: topic, VALUE_FORMAT: 'json' });
    stops.push(() => node.stop());
    return node.ready();
  }

  const reads: Record<string, (topic: string, partitions: number) => Promise<() => Promise<unknown>>> = {
    'a count of an old range': async (topic, partitions) => async () =>
      expect(await search([topic], { count: true, ...range })).to.deep.include({
        count: partitions,
        gaps: ['stopped_at_until'],
      }),
    'the newest matches': async (topic) => async () =>
      expect((await search([topic], { where: { hours: 3 }, limit: 3 })).entries).to.have.length(3),
    'an export': async (topic, partitions) => async () => {
      const records: unknown[] = [];
      const request = {
        topics: [topic],
        start: { kind: 'beginning' },
        stopsAtEnd: true,
        note() {},
        onGap() {},
      } as const;
      await readTopics(connection(), request, async (more) => void records.push(...more), new AbortController().signal);
      expect(records).to.have.length(602 * partitions);
    },
    async 'a history'(topic) {
      const node = await startNode(topic);
      // A page ends after some time, which must not depend on the machine here.
      return async () => {
        const { monotonicMs } = node.clock;
        const nowMs = node.clock.monotonicMs();
        node.clock.monotonicMs = () => nowMs;
        const page = JSON.parse(await (await node.fetch('/rpc/history?key=k1')).text());
        node.clock.monotonicMs = monotonicMs;
        expect([page.versions.length, page.searched.offsetsLeft]).to.deep.equal([2, 0]);
      };
    },
    async 'a diff'(topic, partitions) {
      const node = await startNode(topic);
      const request = { method: 'POST', body: JSON.stringify(range) };
      return async () =>
        expect(await (await node.fetch('/rpc/diff', request)).text()).to.include(`"changed":${partitions},`);
    },
  };

  for (const [name, prepare] of Object.entries(reads)) {
    it(`of ${name} are about as many with ten times the partitions`, async () => {
      const few = await link.tripsOf(await prepare(pair[0]!, 3));
      await stops.pop()?.();
      expect(await link.tripsOf(await prepare(pair[1]!, 30))).to.be.at.most(few + 5);
    });

    it(`of ${name} go on after closed connections`, async () => {
      const read = await prepare(pair[0]!, 3);
      const closed = new Set();
      link.onFetch = (client) => closed.size < 2 && closed.add(client.destroy());
      await read();
      expect(closed.size).to.equal(2);
    });
  }

  it('of a search go on whichever request loses its connection', async () => {
    const empty = freshTopicName('empty');
    await createTopic(kafka, empty, { partitions: 1 });
    link.stop();
    link = await FarLink.start(kafka, 0);
    for (let lost = 1, requests = 1; lost <= requests; lost += 1) {
      requests = 0;
      link.onRequest = (client) => ++requests === lost && client.destroy();
      expect(await outputOf(link, ['search', '--count', '--topics', `${pair[0]},${empty}*`])).to.equal('1806\n');
    }
  });

  it('of config suggest go on after its only connection has closed', async () => {
    let count = 0;
    link.onRequest = (client, key) => key === apis.listOffsets.request.apiKey && ++count === 1 && client.destroy();
    expect((await new CliProcess(link, ['config', 'suggest', pair[0]!]).result()).code).to.equal(0);
  });

  it("of a diff do not decide its rows' order", async () => {
    const topic = freshTopicName('order');
    await createTopic(kafka, topic, { partitions: 2, config });
    // The first partition needs a further request.
    for (const key of ['a', 'b']) await produceRaw(kafka, topic, [{ key, partition: 0, value: '1'.repeat(20_000) }]);
    await produceRaw(kafka, topic, [{ key: 'c', partition: 1, value: '1' }]);
    const response = await (await startNode(topic)).fetch('/rpc/diff', { method: 'POST', body: '{"since":"1h"}' });
    expect((await response.text()).match(/(?<="key":")\w/g)).to.deep.equal(['b', 'a', 'c']);
  });

  it('of a search are about as many with ten times the topics', async () => {
    const topics = await Promise.all(Array.from({ length: 20 }, () => topicWith(2)));
    const tripsFor = (count: number) =>
      link.tripsOf(async () =>
        expect((await search(topics.slice(0, count), { count: true })).count).to.equal(6 * count),
      );
    expect(await tripsFor(20)).to.be.at.most((await tripsFor(2)) + 2);
  });

  it("of the samples for SQL's catalogue are about as many with ten times the topics", async () => {
    const topics = await Promise.all(Array.from({ length: 90 }, () => topicWith(1)));
    const tripsFor = (count: number) =>
      link.tripsOf(async () => {
        const client = newClient();
        const parts = { kafka: client, config: {}, clock: new FakeClock() } as unknown as SampleParts;
        const samples = await sampleTopics(parts, topics.slice(0, count), new AbortController().signal);
        await client.stop();
        expect([...samples.values()].filter((sample) => typeof sample === 'object')).to.have.length(count);
      });
    expect(await tripsFor(90)).to.be.at.most((await tripsFor(9)) + 2);
  });

  it('for the headers of many records fetch their batch once', async () => {
    const log = newClient();
    stops.push(() => log.stop());
    const topic = log.topic(pair[0]!);
    await topic.describe();
    const found = await Promise.all(Array.from({ length: 50 }, (_, offset) => topic.headersAt(0, offset)));
    for (let offset = 50; offset < 60; offset += 1) found.push(await topic.headersAt(0, offset));
    expect(found.map(String)).to.deep.equal(Array(60).fill('trace,t'));
    expect(link.bytes).to.be.below(40_000);
  });
});

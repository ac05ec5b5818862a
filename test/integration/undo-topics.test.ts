import { expect } from 'chai';
import { openTable } from '../../src/embed/embed.ts';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { deferred } from '../../src/runtime/promises.ts';
import { type Kafka, onKafkaOnly, ownKafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, openTransaction, produceRaw } from '../support/kafka/topics.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

describe('the topic under an undo', function () {
  this.timeout(60_000);
  const config = { 'cleanup.policy': 'compact' };
  const nodes: InProcessNode[] = [];
  let kafka: Kafka;
  let topic: string;

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(() => {
    topic = freshTopicName('kept');
  });
  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.stop())));

  async function start(more: Record<string, string> = {}): Promise<InProcessNode> {
    const node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      VALUE_FORMAT: 'json',
      ...more,
    });
    nodes.push(node);
    return node.ready();
  }
  async function cli(words: string, input = '', broker = kafka): Promise<string> {
    const { stdout, stderr } = await runCli(broker, words.split(' '), input);
    return `${stdout}${stderr}`.replace(/\s+/g, ' ');
  }
  const doctor = ({ port }: InProcessNode) => cli(`doctor --kafka-topic ${topic} 127.0.0.1:${port}`);
  const load = (keepPast: string, broker = kafka) =>
    cli(`load - --key id --topic ${topic} --keep-past ${keepPast}`, '{"id":"a"}\n', broker);
  const described = () => cli(`topics describe ${topic}`);

  it('gets keepPast from a node, and doctor says so without advice against it', async () => {
    const node = await start({ KEEP_PAST: '30d' });
    expect(await described()).to.match(/min.compaction.lag.ms\W+2592000000/);
    expect(await cli(`diff --node http://127.0.0.1:${node.port} --since 1h`)).to.include('sure to work 30 days back');
    const report = await doctor(node);
    expect(report).to.include('An undo is sure to work 30 days back');
    expect(report + node.output).not.to.include('min.compaction.lag.ms=');
  });

  it('gets keepPast from the library', async () => {
    const table = await openTable({
      brokers: kafka.brokerList.split(','),
      topic,
      createWithPartitions: 1,
      keepPast: '2h',
    });
    await table.close();
    expect(await described()).to.match(/min.compaction.lag.ms\W+7200000/);
  });

  it('gets keepPast from the load that creates it, and is not altered by a later one', async () => {
    expect(await load('1h')).not.to.include('topics alter');
    expect(await load('2h')).to.include(`topics alter ${topic} --config min.compaction.lag.ms=7200000`);
    expect(await described()).to.match(/min.compaction.lag.ms\W+3600000/);
  });

  it('is not created if the cluster must compact sooner than keepPast allows, unless that is only a default', async function () {
    onKafkaOnly(this);
    const hasty = await ownKafka(this, { settings: { 'log.cleaner.max.compaction.lag.ms': '3600000' } });
    expect(await load('2h', hasty)).to.include('lower "keepPast"');
    expect(await cli(`topics describe ${topic}`, '', hasty)).to.include('there is no topic');
    await cli(`load - --key id --topic ${topic}`, '{"id":"a"}\n', hasty);
    expect(await cli(`topics describe ${topic}`, '', hasty)).to.match(/cleanup.policy\W+compact/);
    await hasty.stop();
  });

  for (const [isPlaced, READ_ONLY, warns] of [
    [true, 'false', true],
    [true, 'true', false],
    [false, 'false', false],
  ] as const) {
    it(`has ${warns ? 'a' : 'no'} warning with ${isPlaced ? 'placed' : 'hashed'} keys and READ_ONLY=${READ_ONLY}`, async () => {
      await createTopic(kafka, topic, { partitions: 4, config });
      await produceRaw(
        kafka,
        topic,
        Array.from({ length: 40 }, (_, i) => ({ key: `u${i}`, value: '1', ...(isPlaced && { partition: i % 4 }) })),
      );
      const node = await start({ READ_ONLY });
      for (const text of [await doctor(node), node.output]) {
        expect(text.includes('fit no known partitioner'), text).to.equal(warns);
      }
    });
  }

  it('has the warning also after the nodes have agreed on a spelling', async () => {
    await createTopic(kafka, topic, { partitions: 4, config });
    const node = await start({ KEY_FORMAT: 'json' });
    const absent = { method: 'PUT', headers: { 'if-none-match': '*' }, body: '1' };
    expect((await node.fetch('/rpc?key={"id":-1}', absent)).status).to.equal(200);
    await produceRaw(
      kafka,
      topic,
      Array.from({ length: 40 }, (_, i) => ({ key: `{"id":${i}}`, value: '1', partition: i % 4 })),
    );
    await node.fetch('/rpc/scan?consistency=linearizable');
    expect(await doctor(node)).to.include('fit no known partitioner');
  });

  it("reports a row whose write has beaten another producer's late record in another partition", async () => {
    await createTopic(kafka, topic, { partitions: 2, config });
    // The other two rows are unconfirmed too, and must not crowd this one out of the list.
    const keys = [...'abcdefghijkl'].filter((each) => partitioners.murmur2(Buffer.from(each), 2) === 1).slice(0, 3);
    const key = keys[1]!;
    const recordOf = (value: string) => ({ key, value, partition: 0, timestamp: String(Date.now()) });
    const records = ['{"n":1}', '{"n":2}'].flatMap((value) => keys.map((each) => ({ ...recordOf(value), key: each })));
    await produceRaw(kafka, topic, records);
    const node = await start();
    const late = recordOf('{"n":2,"sold":1}');
    // The undo's second lasts until the record has arrived, however slow this machine is.
    const arrived = deferred();
    const after = node.clock.after.bind(node.clock);
    node.clock.after = (ms, call) => after(ms, ms === 1_000 ? () => void arrived.promise.then(call) : call);
    const undo = cli(`undo --node http://127.0.0.1:${node.port} --since 0:3,1:0 --yes --fields n --limit 1`);
    await until(async () => (await (await node.fetch(`/rpc?key=${key}`)).text()).includes('"n":1'));
    await produceRaw(kafka, topic, [late]);
    arrived.resolve();
    expect(await undo).to.include('may have overwritten a change');
  });

  it("hides no record that is the row's first in another partition, and arrives after the undo", async () => {
    await createTopic(kafka, topic, { partitions: 2, config });
    const key = [...'abcdef'].find((each) => partitioners.murmur2(Buffer.from(each), 2) === 0)!;
    const timestamp = Date.now() - 10_000;
    const recordOf = (value: string, partition = 0) => ({ key, value, partition, timestamp: String(timestamp) });
    await produceRaw(kafka, topic, [recordOf('{"n":1}'), recordOf('{"n":2}')]);
    const node = await start();
    const at = `--node http://127.0.0.1:${node.port}`;
    const read = async () => (await node.fetch(`/rpc?key=${key}&consistency=linearizable`)).text();
    await cli(`undo ${at} --since 0:1,1:0 --yes --fields n`);
    expect(await read()).to.include('{"n":1}');
    await produceRaw(kafka, topic, [recordOf('{"n":2,"sold":1}', 1)]);
    expect(await read()).to.include('"sold":1');
    const [, written] = /0-\d+ was written at (\S+),/.exec(await cli(`history ${key} ${at}`))!;
    expect(Date.parse(written!)).to.be.at.least(timestamp + 10_000);
  });

  it('does not confirm a field whose producer writes to another partition, however late its record may be', async () => {
    await createTopic(kafka, topic, { partitions: 2, config });
    const key = [...'abcdef'].find((each) => partitioners.murmur2(Buffer.from(each), 2) === 1)!;
    await produceRaw(
      kafka,
      topic,
      ['{"n":1}', '{"n":2}'].map((value) => ({ key, value, partition: 0 })),
    );
    const { port } = await start();
    const undo = () => cli(`undo --node http://127.0.0.1:${port} --since 0:1,1:0 --until 0:2,1:0 --yes --fields n`);
    expect(await undo())
      .to.include('on its way to another partition')
      .and.include('To plan an undo of this undo')
      .and.include('could not confirm 1 row. No row stays changed');
    expect(await undo()).to.include('There is nothing to write');
  });

  for (const flags of ['', ' --fields n']) {
    it(`says which rows an undo${flags} moves to another partition`, async () => {
      await createTopic(kafka, topic, { partitions: 2, config });
      const keys = [...'abcdef'];
      await produceRaw(
        kafka,
        topic,
        [1, 2].flatMap((n) => keys.map((key) => ({ key, value: `{"n":${n}}`, partition: 0 }))),
      );
      const moving = keys.filter((key) => partitioners.murmur2(Buffer.from(key), 2) === 1);
      const { port } = await start();
      const [plan, outcome] = (await cli(`undo --node http://127.0.0.1:${port} --since 0:6,1:0 --yes${flags}`)).split(
        'Outcome',
      ) as [string, string];
      for (const text of [plan, outcome]) {
        expect(text.match(/\b[a-f](?= (n: )?\S+ -> \S+ moves from partition 0 to 1)/g), text).to.have.members(moving);
      }
      expect(outcome)
        .to.include(`${moving.length} of the written rows moved`)
        .and.include(`The undo moves ${moving.length} row`)
        .and.include(`Another producer has written ${moving.length} row`);
    });
  }

  it('names the open transaction that holds up a patch or an undo', async () => {
    await createTopic(kafka, topic, { config });
    await produceRaw(kafka, topic, [{ key: 'a', value: '{"n":1}' }]);
    const node = await start({ WRITE_TIMEOUT_MS: '2000' });
    const headers = { 'content-type': 'application/merge-patch+json' };
    const patch = (n: number) => node.fetch('/rpc?key=a', { method: 'PATCH', headers, body: `{"n":${n}}` });
    // The first operation creates topics, which may take longer than the short timeout.
    await until(async () => (await patch(2)).ok);
    const transaction = await openTransaction(kafka, topic, [{ key: 'z', value: '1' }]);
    await until(async () => (await (await node.fetch('/tables')).text()).includes('"hidden'));
    expect(await (await patch(3)).text()).to.include('could not be checked, because an open transaction');
    const [refused, undo] = await Promise.all([
      patch(4),
      cli(`undo --node http://127.0.0.1:${node.port} --since 0:1 --yes`),
    ]);
    const text = 'not written, because an open transaction';
    expect(await refused.text())
      .to.include('"log_unavailable"')
      .and.include(text);
    expect(undo).to.include(text);
    await transaction.abort();
  });
});

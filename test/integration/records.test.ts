import { connect as connectSocket } from 'node:net';
import { expect } from 'chai';
import { connect } from '../../src/client/client.ts';
import { EventStream } from '../support/clients/event-stream.ts';
import { registered, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { allRows, ask, entryOf } from '../support/judges/records.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import {
  abortedTransaction,
  createTopic,
  freshTopicName,
  keepsOldRecords,
  openTransaction,
  produceRaw,
  rawRecords,
  withAdmin,
} from '../support/kafka/topics.ts';
import { complaintOf } from '../support/nodes/arguments.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { ConfiguredNodes } from '../support/nodes/configured-nodes.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

describe(`a table of records, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let nodes: ConfiguredNodes<NodeProcess>;
  let topic: string;

  before(async function () {
    kafka = await sharedKafka(this);
  });

  beforeEach(async () => {
    nodes = new ConfiguredNodes(kafka, NodeProcess);
    topic = freshTopicName('records');
    await createTopic(kafka, topic, { partitions: 2, config: keepsOldRecords });
  });

  afterEach(() => nodes.stop());

  async function serve(settings: object = {}, environment: Record<string, string> = {}): Promise<NodeProcess> {
    const tables = { events: { topic, rows: 'records', ...settings } };
    return (await nodes.start(tables, environment)).ready();
  }

  const consumed = async () => (await rawRecords(kafka, topic)).map(entryOf);

  it('equals what a consumer reads, across transactions, retention and a restart', async () => {
    const records = (from: number) =>
      Array.from({ length: 30 }, (_, i) => ({
        partition: i % 2,
        key: [null, 'same', Buffer.from([0xff, i])][i % 3]!,
        value: [`{"n":${from + i}}`, '{ }', `text ${i}`, null, '004'][i % 5]!,
        headers: i % 4 === 0 ? { trace: `é${i}`, 'bitacora-expires-at': '1' } : {},
      }));
    await produceRaw(kafka, topic, records(0));
    await abortedTransaction(kafka, topic, records(100));
    const node = await serve();
    const open = await openTransaction(kafka, topic, records(200));
    expect((await ask(node, { count: true }, '')).count).to.equal(30);
    await open.commit();
    await node.until(async () => (await ask(node, { count: true })).count === 60);
    expect(await allRows(node, { limit: 7 })).to.deep.equal(await consumed());
    await withAdmin(kafka, async (admin) => {
      await admin.fetchTopicOffsets(topic);
      await admin.deleteTopicRecords({ topic, partitions: [{ partition: 1, offset: '11' }] });
    });
    await node.until(async () => (await ask(node, { count: true })).count === 49);
    const left = await consumed();
    expect(await allRows(node)).to.deep.equal(left);
    await node.stop();
    const again = await serve();
    expect(await allRows(again)).to.deep.equal(left);
    expect((await ask(again, {})).completeSince).to.equal('beginning');
    expect(again.output).not.to.match(/Kafka may delete|only one copy/);
    expect(again.output).to.match(/ready: .* \(49 records\)/);
  });

  it('shows any bytes, and refuses what it cannot do', async () => {
    const values = [
      Buffer.from([0xc3, 0x28]),
      '[1,2]',
      '{"a":"$","\\u0024record.key":"forged"}',
      '{"id":9007199254740993}',
      '',
    ];
    const headers = { binary: Buffer.from([0xff]) };
    const timestamp = String(Date.UTC(2026, 2, 1, 10));
    await produceRaw(
      kafka,
      topic,
      values.map((value) => ({ partition: 0, key: 'k', value, headers, timestamp })),
    );
    const REDIS_PORT = String(await freePort());
    const node = await serve({}, { REDIS_PORT, READ_THREADS: '1' });
    const rows = (await allRows(node)).map(({ value }) => value.$record);
    expect(rows[0]).to.deep.include({ value: 'wyg=', encoding: 'base64', headers: { binary: { base64: '/w==' } } });
    expect(rows.slice(1).map(({ value }) => value)).to.deep.equal([
      [1, 2],
      { a: '$', '$record.key': 'forged' },
      undefined,
      '',
    ]);
    const countOf = async (where: object) => (await ask(node, { where, count: true })).count;
    expect(await countOf({ '$record.key': 'forged', id: { $exists: false } })).to.equal(0);
    expect([await countOf({ a: '$' }), await countOf({ '$record.value.a': '$' })]).to.deep.equal([0, 1]);
    expect(await countOf({ '$record.time': '2026-03-01 11:00:00+01' })).to.equal(5);
    expect(await countOf({ '$record.time': { $gt: '2026-03-01T10:00:00Z' } })).to.equal(0);

    const read = await node.fetch('/rpc?key=0:3&headers=true');
    expect(read.headers.get('Bitacora-Complete-Since')).to.equal('beginning');
    expect(await read.text())
      .to.include('{"key":"0:3","value":{"id":9007199254740993,"$record":')
      .and.include('"name":"binary"');
    expect(await (await node.fetch('/rpc?key=0:1', { headers: { Accept: 'text/plain' } })).text()).to.equal('[1,2]');
    const keysOf = async (query: string) =>
      ((await (await node.fetch(`/rpc/scan?${query}`)).json()) as { entries: { key: string }[] }).entries.map(
        ({ key }) => key,
      );
    expect([await keysOf('from=0:1&to=0:3'), await keysOf('after=0:3')]).to.deep.equal([['0:1', '0:2'], ['0:4']]);
    const statuses = [
      '/rpc?key=0:9',
      '/rpc?key=k',
      '/rpc/scan?prefix=0:',
      '/rpc/scan?from=k',
      '/rpc/query?prefix=k',
      '/rpc/watch?prefix=k',
      '/rpc/cluster?key=k',
    ];
    expect(await Promise.all(statuses.map(async (path) => (await node.fetch(path)).status))).to.deep.equal([
      404, 400, 400, 400, 400, 400, 400,
    ]);
    for (const method of ['PUT', 'DELETE']) {
      const response = await node.fetch(method === 'PUT' ? '/rpc?key=k&value=1' : '/rpc?key=0:1', { method });
      expect(await response.json()).to.include({ code: 'read_only' });
    }
    const client = await connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
    const refusal = await client.get('0:1').catch((error: Error) => error.message);
    await client.close();
    expect(refusal).to.include('Use the HTTP API');
    const socket = connectSocket(Number(REDIS_PORT), '127.0.0.1');
    socket.write('*2\r\n$3\r\nGET\r\n$11\r\n\0\0\0\0\0\0\0\0\0\0\x01\r\n');
    for await (const reply of socket) {
      expect(String(reply)).to.match(/^-.*Use the HTTP API/);
      break;
    }
    expect(await rawRecords(kafka, topic)).to.have.length(5);
    expect(complaintOf({ ROWS: 'records', SHARD: '0/2' })).to.include('cannot be split');
    expect(complaintOf({ SINCE: '1h' })).to.include('only for tables of records');
  });

  it('decodes keys and values by their schemas, also after the registry was down', async () => {
    const schemaOf = (name: string) => registered({ type: 'record', name, fields: [{ name, type: 'int' }] });
    const registry = await scriptedRegistry({ 'schemas/ids/1': schemaOf('id'), 'schemas/ids/2': schemaOf('n') });
    try {
      const framed = (id: number, int: number) => Buffer.from([0, 0, 0, 0, id, 2 * int]);
      await produceRaw(
        kafka,
        topic,
        [5, 6].map((n) => ({ partition: 0, key: framed(1, n), value: framed(2, n + 10) })),
      );
      registry.isDown = true;
      const node = await serve({}, { SCHEMA_REGISTRY_URL: registry.url });
      const query = { where: { '$record.key.id': { $gt: 5 } }, fields: ['n', '$record.key'] };
      expect(await ask(node, query).catch(String)).to.include('schema_unavailable');
      expect((await node.fetch('/rpc?key=0:0')).status).to.equal(200);
      registry.isDown = false;
      await node.until(async () => (await ask(node, query)).entries.length > 0);
      expect(await allRows(node, query)).to.deep.equal([{ key: '0:1', value: { n: 16, $record: { key: { id: 6 } } } }]);
    } finally {
      await registry.stop();
    }
  });

  it('names the type of each value, for filters and groups too', async () => {
    const avro = (name: string) => ({ type: 'record', name, namespace: 'shop', fields: [{ name: 'id', type: 'int' }] });
    const proto = 'syntax = "proto3"; package shop; message Made { int32 id = 1; } message Paid { int32 id = 1; }';
    const registry = await scriptedRegistry({
      'schemas/ids/1': registered(avro('Made')),
      'schemas/ids/2': registered([avro('Made'), avro('Paid'), 'int']),
      'schemas/ids/3': registered(proto, { schemaType: 'PROTOBUF' }),
      'schemas/ids/4': registered({ title: 'shop.Paid' }, { schemaType: 'JSON' }),
      'schemas/ids/5': registered({ type: 'object' }, { schemaType: 'JSON' }),
    });
    const cases = [
      ['00000000010e', 'shop.Made'],
      ['0000000002000e', 'shop.Made'],
      ['0000000002020e', 'shop.Paid'],
      ['0000000003000807', 'shop.Made'],
      ['000000000302020807', 'shop.Paid'],
      ['00000000047b7d', 'shop.Paid'],
      // These are a number, JSON without a title, a branch that the union lacks, and JSON without a schema.
      ['0000000002040e', undefined],
      ['00000000057b7d', undefined],
      ['0000000002060e', undefined],
      ['7b7d', undefined],
    ] as const;
    try {
      const records = cases.map(([hex]) => ({ partition: 0, key: 'k', value: Buffer.from(hex, 'hex') }));
      await produceRaw(kafka, topic, records);
      const node = await serve({}, { SCHEMA_REGISTRY_URL: registry.url });
      expect((await allRows(node)).map(({ value }) => value.$record.type)).to.deep.equal(cases.map(([, type]) => type));
      const paid = await allRows(node, { where: { '$record.type': 'shop.Paid' } });
      expect(paid.map(({ key }) => key)).to.deep.equal(['0:2', '0:4', '0:5']);
      const group = { by: ['$record.type'], values: { count: { $count: {} } } };
      expect((await ask(node, { where: { id: 7 }, group })).groups).to.have.deep.members([
        { '$record.type': 'shop.Made', count: 3 },
        { '$record.type': 'shop.Paid', count: 2 },
      ]);
      const ofConnect = await serve({ valueFormat: 'connect' }, { SCHEMA_REGISTRY_URL: registry.url });
      expect(await allRows(ofConnect, { where: { '$record.type': 'shop.Paid' } })).to.deep.equal(paid);
    } finally {
      await registry.stop();
    }
  });

  it('has all values of repeated headers, and the binary numbers of Spring', async () => {
    const hex = (text: string) => Buffer.from(text, 'hex');
    const offset = 'kafka_dlt-original-offset';
    const time = 'retry_topic-original-timestamp';
    const headers = [
      { cause: ['timeout', hex('ff'), 'gave up'], trace: 'a1' },
      { [offset]: [hex('000000000000002a'), hex('00000000000000c8')], 'kafka_dlt-original-partition': hex('00000003') },
      { [offset]: hex('0020000000000001'), [time]: hex('019b76daa800'), 'x-original-timestamp': hex('ff'.repeat(8)) },
      { [offset]: '12345678', [time]: '', other: hex('0000002a') },
    ];
    const records = headers.map((each) => ({ partition: 0, key: 'k', value: '{}', headers: each }));
    await produceRaw(kafka, topic, records);
    const node = await serve();
    const rows = (await allRows(node)).map(({ value }) => value.$record);
    expect(rows[0].headers).to.deep.equal({ cause: 'gave up', trace: 'a1' });
    expect(rows[1].headers[offset]).to.deep.equal({ base64: 'AAAAAAAAAMg=' });
    expect(rows.map(({ headerValues }) => headerValues)).to.deep.equal([
      { cause: ['timeout', { base64: '/w==' }, 'gave up'] },
      { [offset]: [42, 200], 'kafka_dlt-original-partition': [3] },
      { [offset]: ['9007199254740993'], [time]: [1_767_225_600_000], 'x-original-timestamp': [-1] },
      undefined,
    ]);
    const keysOf = async (name: string, value: unknown) =>
      (await allRows(node, { where: { [`$record.headerValues.${name}`]: value } })).map(({ key }) => key);
    expect([await keysOf('cause', 'timeout'), await keysOf(offset, 42)]).to.deep.equal([['0:0'], ['0:1']]);
  });

  it('begins at `since`, and lets records go as they age', async () => {
    const at = (ageMs: number, value: string) => ({ partition: 0, value, timestamp: String(Date.now() - ageMs) });
    await produceRaw(kafka, topic, [at(7_200_000, 'old'), at(0, 'new'), at(-3_600_000, 'ahead')]);
    const node = await serve({ since: '1h' });
    const valuesOf = async () => (await allRows(node)).map(({ value }) => value.$record.value);
    expect(await valuesOf()).to.deep.equal(['new', 'ahead']);
    expect(Date.now() - Date.parse((await ask(node, {})).completeSince)).to.be.within(3_600_000, 3_800_000);
    for (const command of [['query', '--count'], ['dump']]) {
      const { stderr } = await runCli(kafka, [...command, '--node', node.url]);
      expect(stderr).to.match(/Records from before \d{4}-\S+Z may be missing/);
    }
    nodes.configure({ events: { topic, rows: 'records', since: '3s' } });
    await node.until(async () => String(await valuesOf()) === 'ahead');
  });

  it('keeps the newest records that fit, skips ahead at the start, and has all since the time that it names', async () => {
    const startMs = Date.now() - 100_000;
    let count = 0;
    const fill = async (batches: number) => {
      for (let i = 0; i < batches; i += 1) {
        const batch = Array.from({ length: 1_000 }, () => {
          count += 1;
          const value = `{"n":${count},"pad":"${'x'.repeat(700)}"}`;
          return { partition: count % 3 === 0 ? 1 : 0, value, timestamp: String(startMs + count) };
        });
        await produceRaw(kafka, topic, batch);
      }
    };
    await fill(30);
    const node = await serve({ memoryMax: '1MiB' });
    const expectNewest = async () => {
      await node.until(async () => (await ask(node, { where: { n: count }, count: true })).count === 1);
      // The rows may be more than a page holds.
      const rows = await allRows(node, { fields: ['n'] });
      const since = Date.parse((await ask(node, { count: true })).completeSince) - startMs;
      const numbers = rows.map(({ value }) => value.n).filter((n) => n >= since);
      expect(numbers).to.have.length(count - since + 1);
      expect(numbers.length).to.be.above(500);
      await node.until(async () => (await ask(node, { count: true })).count < 1_400);
    };
    await expectNewest();
    expect(await node.metric('bitacora_records_total', 'result="applied"')).to.be.within(1_000, 20_000);
    const watch = await EventStream.open(node, '');
    const { id } = await watch.next();
    await watch.close();
    await fill(3);
    await expectNewest();
    await produceRaw(kafka, topic, [{ value: 'last' }]);
    const late = await EventStream.open(node, '', { 'Last-Event-ID': id! }).catch(String);
    // The node has dropped records that the watcher has not seen. It either still has them for watchers, or says so.
    if (typeof late === 'string') expect(late).to.include('position_gone');
    else {
      const keys = new Set<string | undefined>();
      for (let event = await late.next(); event.event !== 'synced'; event = await late.next()) keys.add(event.key);
      await late.close();
      expect(keys.size).to.be.at.least(3_000);
    }
  });
});

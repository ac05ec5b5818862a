import { readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { expect } from 'chai';
import type { Message } from 'kafkajs';
import { json, openTable, registry } from '../../src/embed/embed.ts';
import { hashType } from '../../src/table/write/write-checks.ts';
import { connect } from '../../src/web/web.ts';
import { ask } from '../support/clients/http-client.ts';
import { registered } from '../support/fakes/scripted-registry.ts';
import { addPartitions, createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { Cluster, type ClusterOptions, type Environment } from '../support/model/cluster.ts';
import { Stage } from '../support/model/stage.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import type { HexRecord } from '../support/registry/apicurio/records.ts';
import { until } from '../support/until.ts';

const keySchema = { type: 'struct', fields: [{ type: 'int32', optional: false, field: 'id' }], name: 'Key' };
const connectKey = (id: number) => JSON.stringify({ schema: keySchema, payload: { id } });
const failureOf = (work: Promise<unknown>) =>
  work.then(
    () => undefined,
    (error) => error,
  );

describe('a rule holds at every door', () => {
  let stage: Stage;
  let topic: string;
  let cluster: Cluster | undefined;
  let closers: (() => Promise<unknown>)[];

  before(async () => {
    stage = await Stage.start();
  });

  beforeEach(async () => {
    topic = freshTopicName('doors');
    cluster = undefined;
    closers = [];
    await createTopic(stage.broker, topic, { config: { 'cleanup.policy': 'compact' } });
  });

  afterEach(() => Promise.all([cluster?.remove(), ...closers.map((close) => close())]));
  after(() => stage.stop());

  async function start(records: Message[], settings: Environment = {}, rights?: ClusterOptions['rights']) {
    if (records.length > 0) await produceRaw(stage.broker, topic, records);
    const environment = { BROKER_LIST: stage.broker.brokerList, KAFKA_TOPIC: topic, ...settings };
    cluster = new Cluster({ size: 1, shard: false, environment, rights });
    await cluster.start([0]);
    return cluster.doors(0);
  }

  async function library<V, K = string>(options: Pick<Parameters<typeof openTable<V, K>>[0], 'key' | 'value'>) {
    const table = await openTable<V, K>({ brokers: [stage.broker.brokerList], topic, ...options });
    closers.push(() => table.close());
    return table;
  }

  it("writes the headers of Apicurio's serializers, also from the library", async () => {
    const path = new URL('../support/registry/apicurio/records.json', import.meta.url);
    const [record] = JSON.parse(readFileSync(path, 'utf8')) as [HexRecord];
    const schema = (name: string, fields: object) => ({
      type: 'record',
      name,
      namespace: 'shop',
      fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
    });
    const schemas = [
      schema('Key', { id: 'int' }),
      schema('User', { name: 'string', city: schema('City', { zip: 'string' }) }),
    ];
    const { answers, url } = stage.registry;
    for (const [i, each] of schemas.entries()) {
      answers[`apis/registry/v2/ids/globalIds/${i + 1}`] = (response: ServerResponse) =>
        void response.end(JSON.stringify(each));
      answers[`apis/registry/v2/ids/globalIds/${i + 1}/references`] = [];
    }
    answers[`apis/ccompat/v7/subjects/${topic}-key/versions/latest`] = registered(schemas[0], { id: 1 });
    const hex = (text: string) => Buffer.from(text, 'hex');
    const headers = Object.fromEntries(Object.entries(record.headers).map(([name, value]) => [name, hex(value)]));
    const connection = { url: `${url}/apis/ccompat/v7` };
    const doors = await start([{ key: hex(record.key), value: hex(record.value!), headers }], {
      KEY_FORMAT: 'registry',
      VALUE_FORMAT: 'registry',
      SCHEMA_REGISTRY_URL: connection.url,
    });
    const users = await library<object>({ key: registry(connection), value: registry(connection) });
    const eva = { name: 'Eva', city: { zip: 'N1' } };
    await users.put('43', eva);
    await doors.ok('PUT', '/rpc', { query: { key: '44' }, body: eva });
    await users.delete('42');
    const [theirs, byLibrary, byHttp, tombstone] = await rawRecords(stage.broker, topic);
    expect(byLibrary!.headers).to.deep.equal(theirs!.headers).and.deep.equal(byHttp!.headers);
    expect(tombstone!.headers).to.have.keys('apicurio.key.globalId', 'apicurio.key.encoding');
    const query = { key: '43', consistency: 'linearizable' };
    expect([
      users.get('43')!.value,
      (await doors.ok<{ value: unknown }>('GET', '/rpc', { query })).value,
    ]).to.deep.equal([eva, eva]);
  });

  it('refuses a time to live that is no number, and over HTTP one that is out of range', async () => {
    const doors = await start([]);
    const table = await library({ value: json() });
    expect(await failureOf(table.put('k', 1, { ttlMs: Number.NaN }))).to.include({ code: 'parameter_invalid' });
    for (const ttlMs of [-5, 0, Number.NaN, 1e13]) {
      expect((await doors.http('PUT', '/rpc', { query: { key: 'k', value: '1', ttlMs } })).status).to.equal(400);
    }
    expect(await rawRecords(stage.broker, topic)).to.deep.equal([]);
  });

  it('refuses bytes that would hide a row, and changes a row under the bytes that it has', async () => {
    const doors = await start([{ key: connectKey(42), value: '{"price":5}' }], { KEY_FORMAT: 'connect' });
    const { redis } = doors;
    const avro = await doors.avro();
    const hiding = [
      redis.hset('42', 'price', 6),
      redis.set('42', 'x'),
      redis.eval("redis.call('set',KEYS[1],1)", 1, '42'),
    ];
    for (const error of await Promise.all(hiding.map(failureOf))) expect(String(error)).to.include('WRONGTYPE');
    for (const write of [avro.put('42', 'x'), avro.delete('42')].map(failureOf)) {
      expect(await write).to.include({ code: 'key_ambiguous' });
    }
    expect(await redis.setnx('{"id":42}', 'x')).to.equal(0);
    expect(await failureOf(avro.put('{"id":42}', 'x', { onlyIf: 'absent' }))).to.include({ code: 'condition_failed' });
    expect(await redis.hgetall('42')).to.deep.equal({ price: '5' });
    expect(await rawRecords(stage.broker, topic)).to.have.length(1);
    await redis.set('{"id":42}', '{"price":6}', 'XX');
    expect(await redis.hgetall('42')).to.deep.equal({ price: '6' });
    const keys = (await rawRecords(stage.broker, topic)).map(({ key }) => String(key));
    expect(keys).to.deep.equal(Array(2).fill(String(connectKey(42))));
  });

  it('refuses a hash under the text of a binary key, which would hide its row', async () => {
    const id = '12345678';
    const key = Buffer.from('0000000000bc614e', 'hex');
    const rights = { app: ['admin'], writer: ['write'] };
    const { redis } = await start([{ key, value: '{"price":5}' }], { KEY_FORMAT: 'long' }, rights);
    const writer = cluster!.doors(0, 'writer');
    const hiding = [
      redis.hset(id, 'price', 6),
      redis.hsetnx(id, 'a', 1),
      redis.hincrby(id, 'price', 1),
      redis.eval("return redis.call('hset', KEYS[1], 'a', 1)", 1, id),
      writer.redis.hset(id, 'price', 6),
      redis.hset('copied', 'a', 1).then(() => redis.copy('copied', id)),
    ];
    for (const error of await Promise.all(hiding.map(failureOf))) expect(String(error)).to.include('WRONGTYPE');
    expect([await redis.hgetall(id), await redis.hset('other', 'a', 1)]).to.deep.equal([{ price: '5' }, 1]);
  });

  it('refuses writes under the text of a binary key, unless a value is stored under that text', async () => {
    const long = (id: number) => Buffer.from(id.toString(16).padStart(16, '0'), 'hex');
    const rows = [42, 7].map((id) => ({ key: long(id), value: '{"price":5}' }));
    const doors = await start([...rows, { key: '7', value: 'text' }], { KEY_FORMAT: 'long' });
    const { redis } = doors;
    const missing = [
      redis.set('42', 'x'),
      redis.set('43', 'x'),
      redis.mset(long(1), 'x', '42', 'x'),
      redis.del('42'),
      redis.expire('42', 1),
      redis.hdel('42', 'price'),
      redis.incr('42'),
    ];
    for (const error of await Promise.all(missing.map(failureOf))) expect(String(error)).to.include('WRONGTYPE');
    expect(await failureOf((await doors.avro()).put('42', 'x'))).to.include({ code: 'key_ambiguous' });
    expect(await rawRecords(stage.broker, topic)).to.have.length(3);
    expect([await redis.del('43'), await redis.get('7'), await redis.del('7')]).to.deep.equal([0, 'text', 1]);
    expect([await redis.hget('7', 'price'), await redis.del(long(42))]).to.deep.equal(['5', 1]);
  });

  it('keeps a hash a JSON object', async () => {
    const doors = await start([]);
    await doors.redis.hset('h', 'a', 'b');
    const send = async (method: string, type: string, body: string) =>
      (await ask({ port: doors.ports.http }, method, '/rpc?key=h', { headers: { 'Content-Type': type }, body })).status;
    expect([await send('PATCH', 'application/merge-patch+json', '5'), await send('PUT', hashType, '[]')]).to.deep.equal(
      [422, 422],
    );
    const avro = await doors.avro();
    expect(await failureOf(avro.put('h', '{', { contentType: hashType }))).to.include({ code: 'value_mismatch' });
    expect(await send('PATCH', 'application/merge-patch+json', '{"c":"d"}')).to.equal(200);
    expect(await doors.redis.hgetall('h')).to.deep.equal({ a: 'b', c: 'd' });
  });

  it('sends a watcher only what matches `where`, and refuses an option that it does not know', async () => {
    const doors = await start([
      { key: 'a', value: '{"n":1}' },
      { key: 'b', value: '{"n":2}' },
    ]);
    const avro = await doors.avro();
    const table = await library({ value: json() });
    const options = { where: { n: 1 } };
    const misspelt = { ...options, wehre: {} };
    for (const open of [() => avro.watch(misspelt), () => table.changes(misspelt)]) {
      const first = async () => open().next();
      expect(await first().then(() => '', String)).to.include('has no option "wehre"');
    }
    const watches = [avro.watch(options), table.changes(options)];
    const expectNext = async (expected: string) => {
      for (const watch of watches) {
        const {
          type,
          key = '',
          reason = '',
        } = (await watch.next()).value as { type: string; key?: unknown; reason?: string };
        expect(`${type} ${key} ${reason}`.trim()).to.equal(expected);
      }
    };
    await expectNext('put a');
    await expectNext('synced');
    for (const [key, n] of [
      ['b', 3],
      ['c', 4],
      ['a', 5],
      ['b', 1],
    ] as const) {
      await avro.put(key, JSON.stringify({ n }));
    }
    await expectNext('delete a unmatched');
    await expectNext('put b');
    await avro.delete('b');
    await expectNext('delete b deleted');
    await Promise.all(watches.map((watch) => watch.return()));
  });

  it('tells a client with `where` of the bytes that it has had, when a row gets another schema', async () => {
    const avro = await (await start([{ key: connectKey(42), value: '{"n":1}' }], { KEY_FORMAT: 'connect' })).avro();
    const watch = avro.watch({ where: { n: 1 } });
    expect([(await watch.next()).value!.type, (await watch.next()).value!.type]).to.deep.equal(['put', 'synced']);
    await produceRaw(stage.broker, topic, [{ key: connectKey(42).replace('int32', 'int64'), value: '{"n":2}' }]);
    expect((await watch.next()).value).to.deep.include({ type: 'delete', key: Buffer.from(connectKey(42)) });
    await watch.return();
  });

  it('tells a token with a prefix nothing of the size of the snapshot', async () => {
    await start(
      ['eu:1', 'us:1'].map((key) => ({ key, value: 'v' })),
      {},
      { app: ['read'], eu: ['read:*/eu:'] },
    );
    await cluster!.stop();
    await cluster!.start([0]);
    const tableFor = async (name: string) =>
      (await cluster!.doors(0, name).ok<{ tables: object[] }>('GET', '/tables')).tables[0];
    expect(await tableFor('app')).to.deep.include({ keys: 2, startedFrom: { place: 'snapshot', keys: 2 } });
    expect(await tableFor('eu'))
      .to.include({ keys: 1 })
      .and.not.have.any.keys('startedFrom', 'memoryBytes');
  });

  it('lets indexes and live results follow a change of types in CONFIG_FILE', async () => {
    await produceRaw(stage.broker, topic, [{ key: 'a', value: '{"price":"10"}' }]);
    cluster = new Cluster({ size: 1, shard: false, environment: { BROKER_LIST: stage.broker.brokerList } });
    const configure = (types: object): string =>
      cluster!.write('config.json', JSON.stringify({ tables: { [topic]: { indexes: ['price'], types } } }));
    cluster.set({ CONFIG_FILE: configure({}) });
    await cluster.start([0]);
    const counts: unknown[] = [];
    const table = connect({ url: `http://127.0.0.1:${cluster.httpPort(0)}` }).table();
    const query = { where: { price: { $gt: 9 } }, count: true } as const;
    const stop = table.live(
      query,
      ({ count }) => counts.push(count),
      () => {},
    );
    closers.push(async () => stop());
    await until(() => counts.length > 0, { what: 'the first count' });
    configure({ price: 'number' });
    await until(() => counts.length > 1, { what: 'the count with the type' });
    expect(counts).to.deep.equal([0, 1]);
  });

  it('lets only a client that may run scripts load or drop them', async () => {
    await start([], {}, { app: ['read', 'write'], monitoring: [] });
    const [app, monitoring] = ['app', 'monitoring'].map((name) => cluster!.doors(0, name).redis);
    const hash = (await app!.script('LOAD', 'return 1')) as string;
    const refused = [monitoring!.script('FLUSH'), monitoring!.script('LOAD', 'return 2')];
    for (const error of await Promise.all(refused.map(failureOf))) expect(String(error)).to.include('NOPERM');
    expect(await app!.evalsha(hash, 0)).to.equal(1);
    await app!.script('FLUSH');
    expect(await app!.script('EXISTS', hash)).to.deep.equal([0]);
  });

  describe('load --topic --sync', () => {
    const sync = (environment = {}) =>
      runCli(
        stage.broker,
        ['load', '-', '--format', 'jsonl', '--topic', topic, '--sync', '--max-deletes', '100'],
        '{"key":"{\\"id\\":1}","value":1}\n',
        environment,
      );

    for (const [KEY_FORMAT, key] of Object.entries({ json: '{"id": 1}', connect: connectKey(1) })) {
      it(`keeps a row whose other spelling it deletes, for nodes with ${KEY_FORMAT}`, async () => {
        await produceRaw(stage.broker, topic, [{ key, value: '0' }]);
        expect((await sync()).stdout.toString()).to.include('deleted 1 key');
        const doors = await start([], { KEY_FORMAT, VALUE_FORMAT: 'json' });
        expect(await doors.ok('GET', '/rpc', { query: { key: '{"id":1}' } })).to.include({ value: 1 });
      });
    }

    it('does not delete another spelling whose tombstone would be dated later than the row', async () => {
      await addPartitions(stage.broker, topic, 3);
      await produceRaw(stage.broker, topic, [{ key: '{"id": 1}', value: '0', timestamp: `${Date.now() + 600_000}` }]);
      const { code, stderr } = await sync();
      expect([code, stderr.includes('Set KEY_FORMAT')], stderr).to.deep.equal([1, true]);
      expect(await rawRecords(stage.broker, topic)).to.have.length(1);
    });

    it('does not delete a key that may name a schema', async () => {
      await produceRaw(stage.broker, topic, [{ key: Buffer.of(0, 0, 0, 0, 1, 2), value: '0' }]);
      const { code, stderr } = await sync();
      expect([code, stderr.includes('Set KEY_FORMAT')], stderr).to.deep.equal([1, true]);
      expect(await rawRecords(stage.broker, topic)).to.have.length(1);
      expect((await sync({ KEY_FORMAT: 'string' })).stdout.toString()).to.include('deleted 1 key');
    });

    it('does not delete the numbers of the file in binary, with a registry either', async () => {
      await produceRaw(stage.broker, topic, [{ key: Buffer.from('1565a11f6217a000', 'hex'), value: '0' }]);
      const argv = ['load', '-', '--format', 'jsonl', '--topic', topic, '--sync', '--max-deletes', '100'];
      const file = `{"key":"${0x1565a11f6217a000n}","value":1}\n`;
      const { stderr } = await runCli(stage.broker, argv, file, { SCHEMA_REGISTRY_URL: stage.registry.url });
      expect([stderr.includes('Set KEY_FORMAT'), (await rawRecords(stage.broker, topic)).length], stderr).to.deep.equal(
        [true, 1],
      );
    });

    it('deletes other keys in JSON', async () => {
      await produceRaw(
        stage.broker,
        topic,
        ['{"id":1}', '{"id": 2}', '1'].map((key) => ({ key, value: '0' })),
      );
      expect((await sync()).stdout.toString()).to.include('deleted 2 keys');
    });
  });
});

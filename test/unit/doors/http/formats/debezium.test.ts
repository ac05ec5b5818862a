import avsc from 'avsc';
import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../../../../src/formats/formats.ts';
import { protobufCodec } from '../../../../../src/formats/protobuf/codec.ts';
import { SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { framingOf } from '../../../../../src/formats/schema-id.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { registered, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { SkippingClock } from '../../../../support/fakes/skipping-clock.ts';
import { HeldLog, startNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { type Recorded, recorded } from '../../../../support/nodes/schema-node.ts';
import { RedisRig } from '../../../../support/redis/redis-rig.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { until } from '../../../../support/until.ts';

describe('the topics of Kafka Connect and Debezium', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  async function start(records: readonly Recorded[], key: FormatName, value: FormatName, registry?: SchemaRegistry) {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    for (const [key, value] of records) {
      log.appendForeign(0, Buffer.from(key), value === null ? null : Buffer.from(value), 1);
    }
    node = await startNode({
      log,
      valueBytesMax: 100_000,
      format: tableFormat({ topic: 'test', key, value, registry }),
    });
    if (registry === undefined) await until(() => node.table.status().ready);
  }

  const path = (key: string) => `/rpc?key=${encodeURIComponent(key)}`;
  const get = async (key: string) => {
    const answer = await ask(node, 'GET', path(key));
    return answer.status === 200 ? answer.json().value : answer.status;
  };
  const listed = async (query = 'order=key') =>
    ((await ask(node, 'GET', `/rpc/scan?${query}`)).json().entries as { key: string }[]).map(({ key }) => key);
  const ids = [1, 2, 11, 42, 50, 100];

  it('shows row 42 as the database has it, with all defaults', async () => {
    const records = recorded('dflt.public.items');
    await start(records, 'connect', 'debezium');
    expect(await get('42')).to.deep.equal({
      id: 42,
      name: 'after bigint',
      price: '19.99',
      ratio: '0.125',
      made: '2024-03-01T10:15:30.123456',
      seen: '2024-03-01T08:15:30.000000Z',
      day: '2024-03-01',
      ref: '0b7c1f0e-1111-4222-8333-444455556666',
      attrs: '{"color": "red"}',
      big: '9007199254740993',
      notes: null,
      color: 'blue',
    });
    // Row 10 was deleted after its key had been widened.
    expect([await get('10'), await get('7'), await get('abc')]).to.deep.equal([404, 404, 400]);
    expect(await get(records[0]![0] as string)).to.include({ id: 1 });
    expect(await listed()).to.deep.equal(ids.map((id) => `{"id":${id}}`));
    expect(await listed('')).to.have.members(await listed());
  });

  it('shows the fields of row 42 to clients of Redis', async () => {
    await start(recorded('dflt.public.items'), 'connect', 'debezium');
    const rig = await RedisRig.start({ served: node.table });
    try {
      const client = await rig.client();
      expect(await client.ask('HMGET', 42, 'price', 'id', 'notes')).to.equal('*3\r\n$5\r\n19.99\r\n$2\r\n42\r\n$-1');
      for (const none of [10, 'abc']) expect(await client.ask('HGETALL', none)).to.equal('*0');
    } finally {
      await rig.stop();
    }
  });

  it('takes a number for a short form only while no key is exactly that number', async () => {
    await start([['{"id":40}', '"record"']], 'connect', 'json');
    expect([await get('40'), await get('4'), await get('040')]).to.deep.equal(['record', 404, 404]);
    node.log.appendForeign(0, Buffer.from('40'), Buffer.from('"number"'), 2);
    await until(() => node.table.store.size.values === 2);
    expect([await get('40'), await get('{"id":40}')]).to.deep.equal(['number', 'record']);
  });

  it('orders a composite key field by field', async () => {
    await start(recorded('dflt.public.stock'), 'connect', 'debezium');
    expect(await listed('from=north')).to.deep.equal([1, 2, 10].map((item) => `{"shop":"north","item":${item}}`));
    expect(await get('{"item":2,"shop":"north"}')).to.include({ qty: 60 });
  });

  for (const topic of ['dflt', 'plain', 'flat']) {
    it(`takes a delete event or "null" for a deletion, also without tombstones, in ${topic}`, async () => {
      await start(
        recorded(`${topic}.public.items`).filter(([, value]) => value !== null),
        'connect',
        'debezium',
      );
      expect(await listed()).to.deep.equal(ids.map((id) => (topic === 'flat' ? String(id) : `{"id":${id}}`)));
      expect(await get('42')).to.include({ name: 'after bigint' });
    });
  }

  it('takes a row that is marked for a deletion, but not one that only looks like an event', async () => {
    await start(
      [
        ['1', '{"id":1,"__deleted":"true"}'],
        ['2', '{"id":2,"op":"d"}'],
        ['3', 'no JSON'],
        // A converter may leave nulls out.
        ['4', '{"before":{"id":4},"source":{"connector":"postgresql"},"op":"d"}'],
        ['5', '{"id":5,"source":{"name":"import"},"op":"d"}'],
      ],
      'connect',
      'debezium',
    );
    expect(await listed()).to.deep.equal(['2', '3', '5']);
    expect((await ask(node, 'GET', path('3'))).json()).to.include({ value: 'no JSON', decodeError: 'it is not JSON' });
    expect((await ask(node, 'GET', '/metrics')).text).to.match(/^bitacora_undecodable_total 2$/m);
  });

  it('refuses writes, and says where to make them', async () => {
    await start(recorded('dflt.public.items'), 'connect', 'debezium');
    for (const answer of [await ask(node, 'PUT', path('42'), { body: '{}' }), await ask(node, 'DELETE', path('42'))]) {
      expect([answer.status, answer.json().detail]).to.deep.equal([
        403,
        'This table follows a database (VALUE_FORMAT=debezium). Change the row there.',
      ]);
    }
  });

  it('writes back, with connect, the very bytes that it has read', async () => {
    const records = recorded('dflt.public.items').slice(0, 3);
    await start(records, 'connect', 'connect');
    const body = JSON.stringify(await get('1'));
    const headers = { 'Content-Type': 'application/json' };
    for (const key of ['1', '500']) expect((await ask(node, 'PUT', path(key), { body, headers })).status).to.equal(200);
    const [key, value] = records[0] as [string, string];
    for (const each of [key, key.replace('"id":1', '"id":500')]) {
      expect(node.table.store.get(Buffer.from(each), 0)?.latin1).to.equal(value);
    }
    const wrong = await ask(node, 'PUT', path('1'), { body: body.replace('12.50', '12.505'), headers });
    expect([wrong.status, wrong.text.includes('after.price')]).to.deep.equal([422, true]);
  });

  it('names the settings in the log and for the console, if they are left to auto', async () => {
    await start(recorded('dflt.public.items'), 'auto', 'auto');
    const settings = 'KEY_FORMAT=connect VALUE_FORMAT=debezium';
    await until(() => node.complaints.some((line) => line.includes(`set ${settings} to`)));
    expect((await ask(node, 'GET', '/tables')).json()).to.have.nested.property('tables[0].betterFormats', settings);
    expect((await ask(node, 'GET', '/health/node')).json()).to.have.nested.property('betterFormats.test', settings);
  });

  it('reads events in Avro, and waits for a registry that is down', async () => {
    const ratio = {
      type: 'record',
      name: 'VariableScaleDecimal',
      'connect.name': 'io.debezium.data.VariableScaleDecimal',
      fields: [
        { name: 'scale', type: 'int' },
        { name: 'value', type: 'bytes' },
      ],
    };
    const made = { type: 'long', 'connect.name': 'io.debezium.time.MicroTimestamp' };
    const row = {
      type: 'record',
      name: 'Value',
      fields: [
        { name: 'made', type: made },
        { name: 'ratio', type: ['null', ratio] },
      ],
    };
    const fields = [
      { name: 'after', type: ['null', row] },
      { name: 'source', type: 'string' },
      { name: 'op', type: 'string' },
    ];
    const schemas = [
      { type: 'record', name: 'Key', fields: [{ name: 'id', type: 'int' }] },
      { type: 'record', name: 'Envelope', fields },
    ];
    const avro = (id: number, value: object) =>
      Buffer.concat([framingOf({ id }), avsc.Type.forSchema(schemas[id - 1] as avsc.Schema).toBuffer(value)]);
    const after = { made: 1_709_288_130_123_456, ratio: { scale: 3, value: Buffer.of(125) } };
    const server = await scriptedRegistry({
      'schemas/ids/1': registered(schemas[0]),
      'schemas/ids/2': registered(schemas[1]),
    });
    const registry = new SchemaRegistry({ url: server.url }, { clock: new SkippingClock(5), logger: silentLogger });
    try {
      server.isDown = true;
      const event = (id: number, op: string): Recorded => [
        avro(1, { id }),
        avro(2, { after: op === 'd' ? null : after, source: '', op }),
      ];
      await start([event(1, 'c'), event(2, 'c'), event(2, 'd')], 'connect', 'debezium', registry);
      await until(() => server.asked.length > 0);
      expect([await get('1'), await get('2')]).to.deep.equal([503, 503]);
      server.isDown = false;
      await until(() => node.table.status().ready);
      expect([await get('1'), await get('2')]).to.deep.equal([
        { made: '2024-03-01T10:15:30.123456', ratio: '0.125' },
        404,
      ]);
    } finally {
      registry.stop();
      await server.stop();
    }
  });

  // Confluent's converter nests the messages like this. JSON of Protobuf has no null, and names fields in camel case.
  it('reads events and unwrapped rows in Protobuf, with the names of the columns', async () => {
    const columns = `int32 item_id = 1; VariableScaleDecimal net_ratio = 2; string __deleted = 3;
      message VariableScaleDecimal { int32 scale = 1; bytes value = 2; }`;
    const schemas = [
      'message Key { int32 item_id = 1; }',
      `message Envelope { Value before = 1; Value after = 2; Source source = 3; string op = 4; int64 ts_ms = 5;
        message Value { ${columns} } message Source { string connector = 2; } }`,
      `message Value { ${columns} }`,
    ].map((text) => `syntax = "proto3"; package shop.public.items; ${text}`);
    const proto = (id: number, value: object) =>
      Buffer.concat([framingOf({ id }), protobufCodec(schemas[id - 1]!, []).write(JSON.stringify(value))]);
    const server = await scriptedRegistry(
      Object.fromEntries(
        schemas.map((each, i) => [`schemas/ids/${i + 1}`, registered(each, { schemaType: 'PROTOBUF' })]),
      ),
    );
    const registry = new SchemaRegistry({ url: server.url }, { clock: new SkippingClock(5), logger: silentLogger });
    const row = (id: number) => ({ item_id: id, net_ratio: { scale: 3, value: 'fQ==' } });
    const source = { connector: 'postgresql' };
    const values = [
      proto(2, { after: row(1), source, op: 'c' }),
      proto(2, { before: row(2), source, op: 'd' }),
      proto(3, { ...row(3), __deleted: 'false' }),
      proto(3, { ...row(4), __deleted: 'true' }),
    ];
    try {
      const records = values.map((value, i): Recorded => [proto(1, { item_id: i + 1 }), value]);
      await start(records, 'connect', 'debezium', registry);
      await until(() => node.table.status().ready);
      expect(await Promise.all(['1', '2', '{"item_id":3}', '4'].map(get))).to.deep.equal([
        { item_id: 1, net_ratio: '0.125' },
        404,
        { item_id: 3, net_ratio: '0.125', __deleted: 'false' },
        404,
      ]);
      expect(await listed()).to.deep.equal(['{"item_id":1}', '{"item_id":3}']);
      const found = await ask(node, 'POST', '/rpc/query', { body: '{"where":{"net_ratio":{"$lt":0.2}},"count":true}' });
      expect(found.json()).to.include({ count: 2 });
    } finally {
      registry.stop();
      await server.stop();
    }
  });
});

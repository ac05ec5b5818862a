import { expect } from 'chai';
import { avroCodec } from '../../../../../src/formats/avro/codec.ts';
import { type FormatName, tableFormat } from '../../../../../src/formats/formats.ts';
import { protobufCodec } from '../../../../../src/formats/protobuf/codec.ts';
import { framingOf } from '../../../../../src/formats/schema-id.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { HeldLog, startNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver, type Recorded, recorded, type SchemaNodeOptions } from '../../../../support/nodes/schema-node.ts';
import { RedisRig } from '../../../../support/redis/redis-rig.ts';
import { wrapped } from '../../../../support/samples/connect-records.ts';
import { until } from '../../../../support/until.ts';

const J = JSON.stringify;
const framed = (id: number, data: Buffer | string): Buffer => Buffer.concat([framingOf({ id }), Buffer.from(data)]);
const event = (after: object | null, op = 'c'): string => J({ before: null, after, source: { connector: 'x' }, op });

describe('a table that keeps only rows', () => {
  const running: { stop(): Promise<void> }[] = [];
  afterEach(() => Promise.all(running.splice(0).map((each) => each.stop())));

  async function start(records: readonly Recorded[], value: FormatName, options: SchemaNodeOptions = {}) {
    const node = await nodeOver(records, value, { keep: {}, ...options });
    running.push(node);
    return node;
  }

  async function registryWith(answers: Parameters<typeof scriptedRegistry>[0]): Promise<ScriptedRegistry> {
    const server = await scriptedRegistry(answers);
    running.push(server);
    return server;
  }

  const get = (node: TestNode, key: string, more = '') => ask(node, 'GET', `/rpc?key=${key}${more}`);
  const query = (node: TestNode, body: object) => ask(node, 'POST', '/rpc/query', { body: J(body) });
  const inMemory = (node: TestNode): string =>
    [...node.table.store.sample(100)].map(({ key }) => J(node.table.store.look(key, 0))).join();

  /** With a scan, with columns, and with indexes. Returns the answers. */
  async function expectSameAnswers(kept: TestNode, whole: TestNode, fields: string[], queries: object[]) {
    const answersOf = async (node: TestNode): Promise<unknown[]> => {
      const answers = [];
      for (const body of queries) {
        const { entries, groups, code } = (await query(node, body)).json();
        expect(code, J(body)).to.equal(undefined);
        expect(groups ?? entries, J(body)).to.not.be.empty;
        answers.push(groups ?? (entries as { key: string; value: unknown }[]).map(({ key, value }) => [key, value]));
      }
      return answers;
    };
    const expected = await answersOf(whole);
    expect(await answersOf(kept)).to.deep.equal(expected);
    kept.table.columns!.set(fields);
    await until(() => kept.table.columns!.all.every(({ isBuilt }) => isBuilt));
    expect(await answersOf(kept)).to.deep.equal(expected);
    for (const { table } of [kept, whole]) table.indexes!.set(fields.map((field) => [field]));
    await until(() => [kept, whole].every(({ table }) => table.indexes!.all.every(({ isBuilt }) => isBuilt)));
    expect(await answersOf(kept)).to.deep.equal(await answersOf(whole));
  }

  it('keeps a field with a dot in its name only if it is listed by that name', async () => {
    const kept = async (...fields: string[]) => {
      const node = await start([['k', J({ a: 1, 'a.b': 2 })]], 'json', { keep: { fields } });
      return [
        (await get(node, 'k')).json().value,
        (await query(node, { where: { 'a.b': 2 }, count: true })).json().count,
      ];
    };
    expect(await kept('a')).to.deep.equal([{ a: 1 }, 0]);
    expect(await kept('a', 'a.b')).to.deep.equal([{ a: 1, 'a.b': 2 }, 1]);
  });

  it('answers queries on decimals, longs and times as a table that keeps all does', async () => {
    const records = recorded('dflt.public.items');
    const kept = await start(records, 'debezium', { key: 'connect' });
    const whole = await start(records, 'debezium', { key: 'connect', keep: undefined });
    const fields = ['price', 'ratio', 'made', 'seen', 'day', 'big', 'attrs.color'];
    await expectSameAnswers(kept, whole, fields, [
      ...fields.map((field) => ({ sort: [`-${field}`], fields })),
      { where: { price: { $gt: 9 } }, fields },
      { where: { big: { $gt: '9007199254740992' } }, fields },
      { where: { made: { $gte: '2024-03-01 10:15:30.123456' }, day: '2024-03-01T00:00Z' }, fields },
      { where: { seen: { $lt: '2024-03-01T10:15:31+02:00' }, 'attrs.color': 'red' }, fields },
      { group: { by: ['day'], values: { sum: { $sum: 'price' }, last: { $max: 'made' } } } },
    ]);
  });

  it('has the JSON of the row as its value, with JSON columns as objects and without a content type', async () => {
    const node = await start(recorded('dflt.public.items').slice(0, 1), 'debezium', { key: 'connect' });
    const answer = await get(node, '1');
    const { value, ...entry } = answer.json();
    expect(value).to.deep.include({ price: '12.50', attrs: { color: 'red' }, big: '9007199254740993' });
    expect(entry).to.have.keys('key', 'partition', 'offset', 'timestamp', 'source');
    expect(answer.headers).to.not.have.property('bitacora-content-type');
    const raw = await ask(node, 'GET', '/rpc?key=1', { headers: { Accept: 'application/octet-stream' } });
    expect(raw.text).to.equal(J(value));
    const rig = await RedisRig.start({ served: node.table });
    running.push(rig);
    const redis = await rig.client();
    expect(await redis.ask('GET', 1)).to.equal(`$${raw.text.length}\r\n${raw.text}`);
    expect(await redis.ask('MGET', 2, 1)).to.equal(`*2\r\n$-1\r\n$${raw.text.length}\r\n${raw.text}`);
    expect(await redis.ask('HGET', 1, 'price')).to.equal('$5\r\n12.50');
  });

  it('deletes a row at its delete event, and at a record that has no row', async () => {
    const records = ['a', 'b', 'c', 'd'].map((key): Recorded => [key, event({ key })]);
    const node = await start([...records, ['a', event(null, 'd')], ['b', null], ['c', '{"ts_ms":1}']], 'debezium');
    expect((await query(node, {})).json().entries).to.have.length(1);
    expect((await get(node, 'a')).status).to.equal(404);
  });

  it('compares JSON without a schema as it is written', async () => {
    const records = ['{"n":"12"}', '{"n": 12}', '{"n":"{\\"a\\":1}"}'].map((json, i): Recorded => [`${i}`, json]);
    for (const format of ['json', 'auto'] as const) {
      const node = await start(records, format);
      expect((await get(node, '1')).json().value).to.deep.equal({ n: 12 });
      const { entries } = (await query(node, { where: { $or: [{ n: '12' }, { 'n.a': 1 }] } })).json();
      expect(entries).to.have.length(1);
    }
  });

  describe('with a registry', () => {
    const decimal = { type: 'bytes', logicalType: 'decimal', precision: 10, scale: 2 };
    const columns = [
      { name: 'price', type: decimal },
      { name: 'at', type: { type: 'long', 'connect.name': 'io.debezium.time.MicroTimestamp' } },
      { name: 'doc', type: ['null', { type: 'string', 'connect.name': 'io.debezium.data.Json' }] },
    ];
    const source = { type: 'record', name: 'Source', fields: [{ name: 'connector', type: 'string' }] };
    const envelope = J({
      type: 'record',
      name: 'Envelope',
      fields: [
        { name: 'before', type: ['null', { type: 'record', name: 'Value', fields: columns }] },
        { name: 'after', type: ['null', 'Value'] },
        { name: 'source', type: source },
        { name: 'op', type: 'string' },
      ],
    });
    const avro = (price: string, at: string): Buffer =>
      framed(1, avroCodec(envelope, [], true).write(event({ price, at, doc: '{"a": [1]}' })));
    const avroRecords: Recorded[] = [
      ['a', avro('100.00', '2024-01-01T00:00:00')],
      ['b', avro('9.50', '-000001-01-01T00:00:00')],
    ];

    it("reads Debezium's Avro", async () => {
      const server = await registryWith({ 'schemas/ids/1': registered(envelope) });
      const kept = await start(avroRecords, 'debezium', { server });
      const whole = await start(avroRecords, 'debezium', { server, keep: undefined });
      expect((await get(kept, 'a')).json().value).to.deep.include({ price: '100.00', doc: { a: [1] } });
      const fields = ['price', 'at'];
      await expectSameAnswers(kept, whole, fields, [
        { sort: ['price'], fields },
        { sort: ['at'], fields },
        { where: { 'doc.a': 1, at: { $gt: '2023' } }, fields },
      ]);
    });

    it('compares the fields that Protobuf leaves out, and its longs and timestamps', async () => {
      const schema = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Row { int64 n = 1; string name = 2; google.protobuf.Timestamp at = 3; repeated Row parts = 4; bool ok = 5; }`;
      const rows = [{}, { n: 100, at: '2024-01-01T00:00:00.5Z' }, { n: 9, name: 'é', parts: [{}, { n: 2 }], ok: true }];
      const records = rows.map((row, i): Recorded => [`${i}`, framed(2, protobufCodec(schema, []).write(J(row)))]);
      const server = await registryWith({ 'schemas/ids/2': registered(schema, { schemaType: 'PROTOBUF' }) });
      const kept = await start(records, 'auto', { server });
      const whole = await start(records, 'auto', { server, keep: undefined });
      await expectSameAnswers(
        kept,
        whole,
        ['n', 'name', 'at'],
        [
          { sort: ['n'] },
          { where: { name: '', ok: false } },
          { where: { 'parts.n': 0 } },
          { where: { at: { $gt: '2024' } } },
        ],
      );
    });

    it("reads JSON Schema with Connect's types", async () => {
      const optional = (type: object) => ({ oneOf: [{ type: 'null' }, type] });
      const properties = {
        day: { type: 'integer', title: 'io.debezium.time.Date', 'connect.type': 'int32' },
        doc: optional({ type: 'string', title: 'io.debezium.data.Json' }),
      };
      const schema = registered({ type: 'object', properties }, { schemaType: 'JSON' });
      const server = await registryWith({ 'schemas/ids/3': schema });
      const node = await start([['a', framed(3, '{"day": 19783, "doc": "{\\"a\\":1}"}')]], 'connect', { server });
      const { entries } = (await query(node, { where: { day: '2024-03-01 00:00' } })).json();
      expect(entries).to.have.deep.nested.property('0.value', { day: '2024-03-01', doc: { a: 1 } });
    });

    for (const isFramed of [true, false]) {
      it(`waits while the registry is down, and says so, for a value ${isFramed ? 'with' : 'without'} an id`, async () => {
        const schema = registered({ type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] }, { id: 1 });
        const server = await registryWith({ 'schemas/ids/1': schema, 'subjects/test-value/versions/latest': schema });
        const node = await start([], 'registry', { server, isRegistryFast: true });
        server.isDown = true;
        node.log.appendForeign(0, Buffer.from('a'), isFramed ? framed(1, '\x0e') : Buffer.from('\x0e'), 1);
        await until(() => node.table.status().reason?.includes('until the schema registry returns') === true);
        expect(node.table.store.size.values).to.equal(0);
        expect(node.complaints.join()).to.include('reads no further');
        server.isDown = false;
        await until(() => node.table.store.size.values === 1);
        expect((await get(node, 'a')).json().value).to.deep.equal({ n: 7 });
        expect(node.table.status().reason).to.equal(undefined);
      });
    }

    it('does not wait for a schema that does not exist, and reads the topic again once it does', async () => {
      const server = await registryWith({});
      const node = await start(avroRecords, 'debezium', { server, isRegistryFast: true, keep: { fields: ['price'] } });
      expect((await get(node, 'a')).json().decodeError).to.match(/registry/);
      expect(node.complaints.join()).to.include('2 records that cannot be decoded');
      server.answers['schemas/ids/1'] = registered(envelope);
      await until(async () => J((await get(node, 'a')).json().value) === '{"price":"100.00"}');
    });

    it('quotes nothing of a value in its error, with keepFields', async () => {
      const schema = 'syntax = "proto3"; message Row { int32 n = 1; }';
      const server = await registryWith({ 'schemas/ids/2': registered(schema, { schemaType: 'PROTOBUF' }) });
      const records: Recorded[] = [['a', framed(2, '\0\x0fsecret')]];
      const errorOf = async (keep: SchemaNodeOptions['keep']) =>
        (await get(await start(records, 'auto', { server, keep }), 'a')).json().decodeError;
      expect(await errorOf({}))
        .to.equal(await errorOf(undefined))
        .and.match(/its schema: ./);
      expect(await errorOf({ fields: ['n'] })).to.equal('The value does not fit its schema.');
    });
  });

  it('keeps a record that cannot be decoded as it is', async () => {
    const node = await start([], 'debezium');
    node.log.appendForeign(0, Buffer.from('a'), Buffer.from('{"é'), 1, new Map([['content-type', Buffer.from('a/b')]]));
    await until(() => node.table.store.size.values === 1);
    expect((await get(node, 'a')).json()).to.include({
      value: '{"é',
      decodeError: 'it is not JSON',
      contentType: 'a/b',
    });
    expect((await query(node, {})).json()).to.deep.include({ entries: [], notJson: 1 });
  });

  it('reads on after a record whose schema or decimal is malformed', async () => {
    const noText = { toString: 1 };
    const ratio = { field: 'ratio', type: 'struct', name: 'io.debezium.data.VariableScaleDecimal' };
    const records: Recorded[] = [
      ['decimal', wrapped([ratio], J({ ratio: { scale: noText, value: 'AQ==' } }))],
      ['schema', J({ schema: { type: 'other', fields: [{ name: noText }] }, payload: { n: 1 } })],
      ['next', J({ n: 2 })],
    ];
    const node = await start(records, 'connect');
    expect((await get(node, 'decimal')).json()).to.have.property('decodeError');
    expect((await get(node, 'schema')).json().value).to.deep.equal({ n: 1 });
    expect((await get(node, 'next')).json().value).to.deep.equal({ n: 2 });
  });

  it("takes no producer's content type for its own note", async () => {
    const headers = new Map([['content-type', Buffer.from('\x005n')]]);
    for (const keep of [{}, undefined]) {
      const node = await start([], 'json', { keep });
      node.log.appendForeign(0, Buffer.from('a'), Buffer.from('{"n":"5"}'), 1, headers);
      await until(() => node.table.store.size.values === 1);
      expect((await query(node, { where: { n: 5 } })).json().entries).to.deep.equal([]);
      expect((await get(node, 'a')).json().contentType).to.equal(keep ? undefined : '?5n');
    }
  });

  it('has the headers of a record, and lets its value expire', async () => {
    const node = await start([], 'json');
    const expiresAt = node.clock.nowMs() + 60_000;
    const headers = new Map([
      ['trace', Buffer.from('t')],
      ['bitacora-expires-at', Buffer.from(String(expiresAt))],
    ]);
    node.log.appendForeign(0, Buffer.from('a'), Buffer.from('{}'), 1, headers);
    await until(() => node.table.store.size.values === 1);
    expect((await get(node, 'a', '&headers=true')).json()).to.deep.include({
      expiresAt,
      headers: [{ name: 'trace', value: 't' }],
    });
    expect(node.table.store.view(Buffer.from('a'), () => expiresAt + 1)).to.equal(undefined);
  });

  it('refuses writes at every door, and those that another node forwards', async () => {
    const node = await start([['a', '{}']], 'json');
    for (const [method, path, body] of [
      ['PUT', '/rpc?key=a', '{}'],
      ['PATCH', '/rpc?key=a', '{"n":1}'],
      ['DELETE', '/rpc?key=a', ''],
      ['POST', '/rpc/batch', '{"writes":[{"key":"a","value":{}}]}'],
    ] as const) {
      const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
      const answer = await ask(node, method, path, { body, headers: { 'Content-Type': type } });
      expect(answer.json(), method).to.include({ code: 'read_only' });
      expect(answer.text).to.include('keep: rows');
    }
    const rig = await RedisRig.start({ served: node.table });
    running.push(rig);
    const redis = await rig.client();
    for (const command of [
      ['SET', 'a', 1],
      ['INCR', 'n'],
      ['HSET', 'h', 'a', 1],
      ['DEL', 'a'],
      ['EXPIRE', 'a', 5],
    ]) {
      expect(await redis.ask(...command), command.join()).to.match(/^-READONLY.*keep: rows/);
    }
    const forwarded = node.table.writes.runForwarded({ topic: '', partition: 0, calls: [], timeoutMs: 1 });
    expect(await forwarded.catch((error: unknown) => error)).to.include({ code: 'read_only' });
    expect(node.log.appends).to.equal(0);
  });

  describe('with keepFields', () => {
    const keep = { fields: ['id', 'address.city'] };
    const row = (id: number) => ({ id, pin: 'secret', address: { city: 'Lugo', street: 'secret' } });
    const shown = (id: number) => ({ id, address: { city: 'Lugo' } });
    const records: Recorded[] = [
      ['a', event(row(1))],
      ['a', '{"pin":"secret'],
      ['a', event(row(2), 'd')],
      ['a', event(row(3))],
      ['b', '{"pin":"secret'],
      ['c', wrapped([{ field: 'id', type: 'int32' }], J(row(4)))],
    ];

    it('has no other field in memory, in a history or in a watch', async () => {
      const node = await start(records, 'debezium', { keep });
      expect(inMemory(node)).to.include('Lugo').and.not.include('secret');
      expect((await get(node, 'b')).json()).to.include({ value: null, decodeError: 'it is not JSON' });
      expect((await get(node, 'c')).json().value).to.deep.equal(shown(4));
      const history = await ask(node, 'GET', '/rpc/history?key=a&bytes=true');
      const versions = history.json().versions as Record<string, unknown>[];
      expect(versions.map(({ value, deleted }) => deleted ?? value)).to.deep.equal([shown(3), true, null, shown(1)]);
      const bytes = versions.map(({ bytes = '' }) => Buffer.from(bytes as string, 'base64').toString());
      expect(bytes).to.deep.equal([J(shown(3)), '', '', J(shown(1))]);
      expect(history.text).to.not.match(/secret|contentType/);
      const watched = { keys: { prefix: Buffer.alloc(0) }, limit: 10, signal: new AbortController().signal };
      const { position } = await node.table.watch({ ...watched, after: 'now', waitMs: 0 });
      node.log.appendForeign(0, Buffer.from('d'), Buffer.from(event(row(5))), 1);
      const { changes } = await node.table.watch({ ...watched, after: position, waitMs: 5_000 });
      expect(J(changes)).to.include('Lugo').and.not.include('secret');
    });

    it('refuses a query that names another field', async () => {
      const node = await start(records, 'debezium', { keep });
      const refused = [
        query(node, { where: { $or: [{ id: 1 }, { pin: null }] } }),
        query(node, { where: { address: { city: 'Lugo' } } }),
        query(node, { sort: ['address.street'] }),
        query(node, { fields: ['pin'] }),
        query(node, { group: { by: ['id'], values: { n: { $max: 'pin' } } } }),
        ask(node, 'GET', `/rpc/watch?prefix=a&where=${encodeURIComponent('{"pin":1}')}`),
        ask(node, 'GET', '/rpc/watch?prefix=a&fields=pin'),
      ];
      for (const answer of await Promise.all(refused)) {
        expect(answer.status, answer.text).to.equal(400);
        expect(answer.text).to.include('Add it to keepFields');
      }
      const allowed = [
        { where: { 'address.city': 'Lugo' }, fields: ['address'] },
        { group: { by: ['id'], values: { n: { $count: {} } } }, sort: ['n'] },
      ];
      for (const body of allowed) expect((await query(node, body)).status, J(body)).to.equal(200);
    });

    it('takes a value only from a peer with the same settings, with what it needs to compare it', async () => {
      const fields = [{ field: 'id', type: 'int64' }];
      const records: Recorded[] = [['a', wrapped(fields, '{"id":9007199254740993,"pin":"secret"}')]];
      const behind = async (own: SchemaNodeOptions['keep'], peers: SchemaNodeOptions['keep']) => {
        const peer = await start(records, 'connect', { keep: peers });
        const log = new HeldLog('test');
        await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
        log.appendForeign(0, Buffer.from('a'), Buffer.from(records[0]![1]!), 1);
        log.holdAfter(0);
        const format = tableFormat({ topic: 'test', key: 'string', value: 'connect', registry: undefined, keep: own });
        const node = await startNode({ log, format, peers: [`127.0.0.1:${peer.port}`] });
        running.push(node);
        await until(() => node.table.status().state === 'catching-up');
        return node;
      };
      const node = await behind(keep, { fields: keep.fields.toReversed() });
      expect((await get(node, 'a')).json()).to.deep.include({ value: { id: '9007199254740993' }, source: 'peer' });
      const { latin1, contentType } = (await node.table.read(Buffer.from('a'))).found!;
      expect(node.table.format.value.documents!.comparable(latin1, contentType)).to.equal('{"id":9007199254740993}');
      for (const [own, peers] of [
        [keep, undefined],
        [keep, {}],
        [undefined, keep],
      ] as const) {
        expect((await get(await behind(own, peers), 'a')).json()).to.include({ code: 'not_caught_up' });
      }
    });
  });
});

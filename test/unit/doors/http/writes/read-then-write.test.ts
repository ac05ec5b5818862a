import avsc from 'avsc';
import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { framingOf } from '../../../../../src/formats/schema-id.ts';
import { systemClock } from '../../../../../src/runtime/clock.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';

const pet = (name: string) => ({ type: 'record', name, namespace: 'zoo', fields: [{ name: 'name', type: 'string' }] });
const unions = {
  type: 'record',
  name: 'Owner',
  fields: [
    { name: 'pets', type: { type: 'array', items: [pet('Cat'), pet('Dog')] } },
    { name: 'note', type: ['null', 'bytes', 'string'] },
    { name: 'count', type: ['int', 'long'] },
  ],
};
const proto = (text: string) => registered(`syntax = "proto3"; package shop; ${text}`, { schemaType: 'PROTOBUF' });
const schemas: Record<number, object> = {
  1: proto('message Address { string name = 1; } message User { int32 age = 1; string name = 2; }'),
  2: registered(unions),
  3: registered(pet('Cat')),
  4: registered(pet('Dog')),
  5: proto(`import "google/type/date.proto"; import "confluent/type/decimal.proto"; import "google/protobuf/descriptor.proto";
    extend google.protobuf.FieldOptions { string tag = 5000; }
    message Sale { google.type.Date day = 1 [(tag) = "x"]; confluent.type.Decimal price = 2; }`),
  6: proto('message Key { int32 id = 1; }'),
  7: proto('message Key { int64 id = 1; string region = 2; }'),
};
const framed = (id: number, data: string | Buffer) =>
  Buffer.concat([framingOf({ id }), typeof data === 'string' ? Buffer.from(data, 'hex') : data]);

describe('a value that is read and written again', () => {
  let server: ScriptedRegistry;
  let registry: SchemaRegistry;
  let node: TestNode;

  async function start(subjects: Record<string, number>, value: FormatName = 'registry', key: FormatName = 'string') {
    server = await scriptedRegistry({
      ...Object.fromEntries(Object.entries(schemas).map(([id, schema]) => [`schemas/ids/${id}`, schema])),
      ...Object.fromEntries(
        Object.entries(subjects).map(([name, id]) => [`subjects/${name}/versions/latest`, { ...schemas[id], id }]),
      ),
    });
    registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    node = await startReadyNode({ format: tableFormat({ topic: 'test', key, value, registry }) });
  }

  afterEach(async () => {
    await node.stop();
    registry.stop();
    await server.stop();
  });

  const store = (key: string | Buffer, value: Buffer) =>
    putIn(node.table, Buffer.from(key), value, { wait: 'applied' });
  const stored = (key: string) => node.table.store.get(Buffer.from(key), 0)?.value;
  const get = async (key: string) => (await ask(node, 'GET', `/rpc?key=${key}`)).json();
  const put = (query: string, value: unknown) =>
    ask(node, 'PUT', `/rpc?key=${query}`, {
      body: JSON.stringify(value),
      headers: { 'Content-Type': 'application/json' },
    });

  /** Writes in groups, because each of the log's small batches moves all the writes that still wait. */
  async function storeMany(count: number, storeOne: (i: number) => Promise<unknown>): Promise<void> {
    for (let from = 0; from < count; from += 500) {
      await Promise.all(Array.from({ length: Math.min(500, count - from) }, (_, i) => storeOne(from + i)));
    }
  }

  async function expectKept(key: string, bytes: Buffer): Promise<void> {
    await store(key, bytes);
    const answer = await put(key, (await get(key)).value);
    expect(answer.status, answer.text).to.equal(200);
    expect(stored(key)).to.deep.equal(bytes);
  }

  it('stays the second message of its file, as do new values beside it', async () => {
    await start({ 'test-value': 1 });
    const user = framed(1, '0202' + '120141');
    await expectKept('a', user);
    expect((await get('a')).schema).to.deep.equal({ id: 1, type: 'PROTOBUF', recordName: 'shop.User' });
    await ask(node, 'POST', '/rpc/batch', { body: JSON.stringify({ writes: [{ key: 'b', value: { name: 'A' } }] }) });
    await put('c&recordName=shop.Address', { name: 'A' });
    expect([stored('b'), stored('c')]).to.deep.equal([user, framed(1, '00' + '0a0141')]);
  });

  it('keeps the types of its unions, and takes others by name', async () => {
    await start({ 'test-value': 2 });
    const type = avsc.Type.forSchema(unions as avsc.Schema, { wrapUnions: true });
    const cat = { 'zoo.Cat': { name: 'c' } };
    const dog = { 'zoo.Dog': { name: 'd' } };
    const value = { pets: [dog, cat], note: { string: 'abcd' }, count: { long: 1 } };
    await expectKept('a', framed(2, type.toBuffer(value)));
    await put('b', value);
    expect(stored('b')).to.deep.equal(stored('a'));
  });

  for (const format of ['registry', 'auto'] as const) {
    it(`keeps its type if subjects are named after the record, with ${format}`, async () => {
      await start({ 'zoo.Cat': 3, 'test-zoo.Dog': 4 }, format);
      const cat = framed(3, '0241');
      const dog = framed(4, '0241');
      await expectKept('cat', cat);
      await expectKept('dog', dog);
      const unnamed = await put('new', { name: 'A' });
      expect([unnamed.status, unnamed.text.includes('zoo.Cat, zoo.Dog')]).to.deep.equal([422, true]);
      await put('cat&recordName=zoo.Dog', { name: 'A' });
      await put('new&recordName=zoo.Cat', { name: 'A' });
      expect([stored('cat'), stored('new')]).to.deep.equal([dog, cat]);
      expect([(await put('new', { age: 1 })).status, (await put('new&recordName=zoo.Ant', {})).status]).to.deep.equal([
        422, 422,
      ]);
    });

    const strays = { deletions: null, ...(format === 'registry' && { 'texts without a schema': Buffer.from('no') }) };
    for (const [name, stray] of Object.entries(strays)) {
      it(`lends its type to a new value among many ${name}, with ${format}`, async () => {
        await start({}, format);
        await store('cat', framed(3, '0241'));
        await storeMany(stray === null ? 40_000 : 3_000, (i) => store(`stray-${i}`, stray as Buffer));
        const answer = await put('new', { name: 'B' });
        expect(answer.status, answer.text).to.equal(200);
        expect(stored('new')).to.deep.equal(framed(3, '0242'));
      });
    }
  }

  for (const [format, rows, tombstones] of [
    ['auto', 2, 2_000],
    ['registry', 2_000, 0],
    ['registry', 1, 40_000],
  ] as const) {
    it(`lends its type at once if it is the first with a schema among ${rows + tombstones} keys`, async () => {
      await start({}, format);
      const plain = Buffer.from('{"name":"A"}');
      await storeMany(rows + tombstones, (i) => store(`old-${i}`, (i < rows ? plain : null) as Buffer));
      let nowMs = 0;
      node.clock.monotonicMs = () => (nowMs += 0.001);
      await put('old-0', { name: 'A' });
      // No sample and no search may run out by time.
      node.clock.monotonicMs = () => 0;
      await store('old-0', framed(3, '0241'));
      await put('new', { name: 'B' });
      expect(stored('new')).to.deep.equal(framed(3, '0242'));
    });
  }

  it('may use the types for which serializers register no references', async () => {
    await start({ 'test-value': 5 });
    await expectKept('a', framed(5, '00' + '0a0508e80f1003' + '12050a017d1803'));
    expect((await get('a')).value).to.deep.equal({ day: { year: 2024, month: 3 }, price: { value: 'fQ==', scale: 3 } });
  });

  it('is said to have a framing that cannot be read', async () => {
    await start({}, 'auto');
    await store('glue', Buffer.from(`0300${'ab'.repeat(16)}0241`, 'hex'));
    expect((await get('glue')).decodeError).to.contain('AWS Glue');
  });

  it('is found by a Protobuf key that was widened and got a field, in the order of the numbers', async () => {
    await start({}, 'string', 'registry');
    for (const [id, hex] of [
      [6, '0809'],
      [6, '080a'],
      [6, ''],
      [7, '080a'],
      [7, '0864'],
    ] as const) {
      await store(framed(id, `00${hex}`), Buffer.from(`schema ${id}`));
    }
    const { entries } = (await ask(node, 'GET', '/rpc/scan?order=key')).json() as {
      entries: { key: string; value: string }[];
    };
    expect(entries.map(({ key }) => key)).to.deep.equal(['{}', '{"id":9}', '{"id":"10"}', '{"id":"100"}']);
    for (const { key, value } of entries) expect((await get(encodeURIComponent(key))).value).to.equal(value);
    expect([(await get('10')).value, (await get('0')).value]).to.deep.equal(['schema 7', 'schema 6']);
  });
});

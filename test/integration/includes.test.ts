import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { nodeConfig } from '../../src/server/config/config.ts';
import { readWithFile } from '../../src/server/config/config-file.ts';
import { options } from '../../src/server/config/options.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, basic } from '../support/nodes/access-file.ts';
import { ConfiguredNodes, settledOn, type TablesInFile, tableAt } from '../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { withExpiringKeyWaits } from '../support/rigs/key-waits.ts';
import { wrapped } from '../support/samples/connect-records.ts';
import { until } from '../support/until.ts';

// biome-ignore lint/suspicious/noExplicitAny: responses are compared as a whole.
type Json = any;
type Rows = Record<string, object | string | Buffer | null> | readonly (readonly [string | Buffer, object | string])[];

const customer = { table: 'customers', key: 'customer_id' };
const lines = { table: 'lines', on: { order_id: 'id' }, sort: ['position'] };
const product = { table: 'products', key: 'sku' };
const idRecord = { type: 'record', name: 'Key', fields: [{ name: 'id', type: 'int' }] };
const avroKey = (schemaId: number, id: number) => Buffer.from([0, 0, 0, 0, schemaId, 2 * id]);

describe('include', function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let nodes: ConfiguredNodes<InProcessNode>;
  let node: InProcessNode;
  let access: AccessFile | undefined;
  let registry: ScriptedRegistry | undefined;

  beforeEach(async function () {
    kafka = await sharedKafka(this);
    nodes = new ConfiguredNodes(kafka, InProcessNode);
  });
  afterEach(async () => {
    await nodes?.stop();
    access?.remove();
    await registry?.stop();
    access = undefined;
    registry = undefined;
  });

  async function produce(topic: string, rows: Rows): Promise<void> {
    const records = (Array.isArray(rows) ? rows : Object.entries(rows)).map(([key, value]) => ({
      key,
      value: typeof value === 'string' || value === null || Buffer.isBuffer(value) ? value : JSON.stringify(value),
    }));
    const atOnce = Math.ceil(500_000 / (40 + (records[0]?.value?.length ?? 0)));
    for (let at = 0; at < records.length; at += atOnce) await produceRaw(kafka, topic, records.slice(at, at + atOnce));
  }

  async function table(rows: Rows, settings: object = {}): Promise<Record<string, unknown> & { topic: string }> {
    const topic = freshTopicName('include');
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    await produce(topic, rows);
    return { topic, ...settings };
  }

  async function shop() {
    return {
      orders: await table(
        {
          o1: { id: 1, customer_id: 'a1' },
          o2: { id: 2, customer_id: 'b1' },
          o3: { id: 3, customer_id: 'gone' },
          o4: { id: null, customer_id: null },
          o5: 'no JSON',
        },
        { relations: { customer, lines } },
      ),
      customers: await table({ a1: { name: 'Ada', city: 'Bern' }, b1: { name: 'Bo' }, gone: null }),
      lines: await table(
        {
          a1: { order_id: 1, position: 2, sku: 'p1' },
          a2: { order_id: 1, position: 1, sku: 'p2' },
          b3: { order_id: 1, position: 3, sku: 'p1' },
          a4: { order_id: null, position: 1 },
          a5: { order_id: '2', position: 1 },
        },
        { indexes: [['order_id', 'position']], relations: { product } },
      ),
      products: await table({ p1: { name: 'Pump' } }),
    };
  }

  async function start(tables: TablesInFile, environment = {}): Promise<void> {
    node = await (await nodes.start(tables, environment)).ready();
  }

  const json = async (path: string, init?: RequestInit): Promise<Json> => (await node.fetch(path, init)).json();
  const textOf = (include: object | string) =>
    encodeURIComponent(typeof include === 'string' ? include : JSON.stringify(include));
  const get = (key: string, include: object | string, headers = {}) =>
    json(`/rpc?key=${encodeURIComponent(key)}&include=${textOf(include)}`, { headers });
  const query = (body: object, headers = {}) =>
    json('/rpc/query', { method: 'POST', body: JSON.stringify(body), headers });
  const includedIn = async (body: object) => (await query(body)).entries.map(({ included }: Json) => included);

  it('gives each entry a row or null for a key, and a list for fields', async () => {
    const tables = await shop();
    await start(tables);
    const include = { customer: { ...customer, fields: ['name'] }, lines: { ...lines, fields: ['position'] } };
    const page = await query({ fields: ['other'], include });
    expect(page.entries.map(({ included }: Json) => included)).to.deep.equal([
      { customer: { name: 'Ada' }, lines: [{ position: 1 }, { position: 2 }, { position: 3 }] },
      { customer: { name: 'Bo' }, lines: [] },
      { customer: null, lines: [] },
      { customer: null, lines: [] },
    ]);
    expect(page.positions).to.deep.equal({
      orders: `0:5@${tables.orders.topic}`,
      customers: `0:3@${tables.customers.topic}`,
      lines: `0:5@${tables.lines.topic}`,
    });
    const found = await get('o1', include);
    expect([found.included, found.positions, found.cut]).to.deep.equal([
      page.entries[0].included,
      page.positions,
      undefined,
    ]);
    expect((await get('o5', include)).included).to.deep.equal({ customer: null, lines: [] });
    expect((await get('o9', include)).code).to.equal('key_not_found');
    expect((await json(`/rpc/query?limit=1&include=customer`)).entries[0].included.customer.city).to.equal('Bern');
  });

  it('nests, refines relations, and says which lists are cut', async () => {
    await start(await shop());
    expect((await get('o1', 'lines.product')).included.lines.map((line: Json) => line.$included)).to.deep.equal([
      { product: null },
      { product: { name: 'Pump' } },
      { product: { name: 'Pump' } },
    ]);
    const same = { table: 'lines', on: { order_id: 'order_id' }, limit: 2, fields: ['sku'] };
    const refined = { where: { sku: 'p1' }, limit: 1, fields: ['position'], include: { same } };
    const { included, cut } = await get('o1', { lines: refined, customer: { where: { city: 'Rome' } } });
    expect(included).to.deep.equal({
      lines: [{ position: 2, $included: { same: [{ sku: 'p1' }, { sku: 'p2' }] } }],
      customer: null,
    });
    expect(cut).to.have.members(['lines', 'lines.0.same']);
    expect((await get('o1', { lines: { limit: 3 } })).cut).to.equal(undefined);
  });

  it('has another ETag when only an included row has changed', async () => {
    const tables = await shop();
    await start(tables);
    const read = (headers = {}) => node.fetch('/rpc?key=o1&include=customer&consistency=linearizable', { headers });
    const condition = { 'If-None-Match': (await read()).headers.get('etag')! };
    expect((await read(condition)).status).to.equal(304);
    await produce(tables.customers.topic, { a1: { name: 'Al' } });
    expect(((await (await read(condition)).json()) as Json).included).to.deep.equal({ customer: { name: 'Al' } });
  });

  it('matches keys by value, whatever their spelling and type', async () => {
    const time = { type: 'int64', name: 'io.debezium.time.MicroTimestamp', field: 'at' };
    const parts = [{ type: 'int64', field: 'id' }, time];
    const connect = { keyFormat: 'connect', valueFormat: 'debezium' };
    const moment = '{"id":9007199254740993,"at":1772359200000001}';
    const neighbor = '{"id":9007199254740992,"at":1772359200000001}';
    await start({
      orders: await table(
        [
          ['{"id":1}', wrapped(parts, moment)],
          ['{"id":2}', '{"id":42.0,"at":"soon"}'],
          ['{"id":3}', '{"id":"42"}'],
          ['{"id":4}', '{"id":[42]}'],
          ['{"id":5}', '{"id":"\\ud800"}'],
        ],
        connect,
      ),
      moments: await table(
        [
          [wrapped(parts, moment), wrapped(parts, moment)],
          [wrapped(parts, neighbor), wrapped(parts, neighbor)],
        ],
        { ...connect, indexes: [['at', 'id']] },
      ),
      spelled: await table(
        [
          ['{"id":42}', { v: 'old' }],
          ['{ "id" : 42 }', { v: 'new' }],
        ],
        { keyFormat: 'json' },
      ),
      plain: await table({ 42: 'text' }),
    });
    const include = {
      one: { table: 'moments', key: { at: 'at', id: 'id' }, fields: ['id'] },
      all: { table: 'moments', on: { id: 'id', at: 'at' }, fields: ['id'] },
      spelled: { table: 'spelled', key: 'id' },
      plain: { table: 'plain', key: 'id' },
    };
    const nothing = { one: null, all: [], spelled: null, plain: null };
    expect(await includedIn({ include })).to.deep.equal([
      { ...nothing, one: { id: '9007199254740993' }, all: [{ id: '9007199254740993' }] },
      { ...nothing, spelled: { v: 'new' }, plain: 'text' },
      { ...nothing, plain: 'text' },
      nothing,
      nothing,
    ]);
    const misspelt = await query({ include: { one: { table: 'moments', key: { id: 'id', when: 'at' } } } });
    expect(misspelt.detail).to.contain('have "id", "at"');
  });

  it('finds keys of each format, and gives null for one that is dangling, does not fit, or meets an empty table', async () => {
    registry = await scriptedRegistry({ 'schemas/ids/1': registered(idRecord) });
    const id = [{ type: 'int32', field: 'id' }];
    const keys = {
      string: '7',
      bytes: '7',
      json: '7.0',
      int: Buffer.from([0, 0, 0, 7]),
      long: Buffer.from([0, 0, 0, 0, 0, 0, 0, 7]),
      auto: avroKey(1, 7),
      registry: avroKey(1, 7),
      connect: wrapped(id, '{"id":7}'),
    };
    const misfits = [8, 'seven', 1.5, 1e30, true, { a: 1 }, '', '\0\0\0\0\x09\x01', 'x'.repeat(70_000)];
    const orders = await table([7, ...misfits].map((id, i) => [`o${i}`, { id }] as const));
    const tables: TablesInFile = { orders };
    for (const [keyFormat, key] of Object.entries(keys)) {
      tables[keyFormat] = await table([[key, { v: 1 }]], { keyFormat });
      tables[`no-${keyFormat}`] = await table([], { keyFormat });
    }
    access = new AccessFile({
      all: Object.keys(tables).map((name) => `read:${name}`),
      few: Object.keys(tables).map((name) => (name === 'orders' ? 'read:orders' : `read:${name}/other`)),
    });
    await start(tables, { SCHEMA_REGISTRY_URL: registry.url, ACCESS_FILE: access.path });
    const seen: Json = {};
    const expected: Json = {};
    for (const name of Object.keys(tables).slice(1)) {
      for (const token of ['all', 'few']) {
        const { entries, detail } = await query({ include: { it: { table: name, key: 'id' } } }, basic(token));
        seen[`${token} ${name}`] = detail ?? entries.map(({ included }: Json) => included.it);
        expected[`${token} ${name}`] = [token === 'all' && name in keys ? { v: 1 } : null, ...misfits.map(() => null)];
      }
    }
    expect(seen).to.deep.equal(expected);
  });

  for (const keep of ['all', 'rows']) {
    it(`follows decimals, times, UUIDs, bytes and ObjectIds with keep: ${keep}`, async () => {
      const decimal = { type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } };
      const typed = {
        decimal: [decimal, '"AJY="'],
        date: [{ type: 'int32', name: 'io.debezium.time.Date' }, '20513'],
        clock: [{ type: 'int64', name: 'io.debezium.time.MicroTime' }, '36000000000'],
        zoned: [{ type: 'string', name: 'io.debezium.time.ZonedTimestamp' }, '"2026-03-01T10:00:00.000000Z"'],
        uuid: [{ type: 'string', name: 'io.debezium.data.Uuid' }, '"0b1e8f5c-6f0e-4c57-9d0a-3f1f6f1c2a77"'],
        bytes: [{ type: 'bytes' }, '"/wAQ"'],
        zero: [{ type: 'int64' }, '0'],
        negative: [{ type: 'int64' }, '-9007199254740993'],
      } as const;
      const oid = '{"$oid": "65f000000000000000000001"}';
      const event = { after: `{"_id": ${oid}, "ref": ${oid}}`, op: 'c', source: { connector: 'mongodb' } };
      const records: (readonly [string, string, string])[] = Object.entries(typed).map(([name, [type, json]]) => [
        name,
        wrapped([{ ...type, field: 'id' }], `{"id":${json}}`),
        wrapped([{ ...type, field: 'ref' }], `{"ref":${json}}`),
      ]);
      records.push(['mongo', JSON.stringify({ id: oid }), JSON.stringify(event)]);
      const settings = { keyFormat: 'connect', valueFormat: 'debezium', keep, indexes: ['ref'] };
      const tables: TablesInFile = {};
      for (const [name, key, value] of records) tables[name] = await table([[key, value]], settings);
      await start(tables);
      const seen: Json = {};
      const expected: Json = {};
      for (const [name] of records) {
        const include = { one: { table: name, key: 'ref' }, all: { table: name, on: { ref: 'ref' } } };
        const [{ value, included }] = (await json(`/rpc/query?table=${name}&include=${textOf(include)}`)).entries;
        expect(value, name).to.have.property('ref');
        [seen[name], expected[name]] = [included, { one: value, all: [value] }];
      }
      expect(seen).to.deep.equal(expected);
    });
  }

  it('waits for the schema of a new spelling in a list, or if it is linearizable', async () => {
    registry = await scriptedRegistry({ 'schemas/ids/1': registered(idRecord) });
    const customers = await table([[avroKey(1, 7), { v: 'old', id: 7 }]], { keyFormat: 'registry', indexes: ['id'] });
    const environment = { SCHEMA_REGISTRY_URL: registry.url };
    await start({ orders: await table({ o1: { customer_id: 7 } }), customers }, environment);
    const list = () => get('o1', { all: { table: 'customers', on: { id: 'customer_id' } } });
    expect((await list()).included.all).to.have.length(1);
    registry.isDown = true;
    await produce(customers.topic, [[avroKey(2, 7), { v: 'new', id: 7 }]]);
    const read = () => json(`/rpc?key=o1&consistency=linearizable&include=${textOf({ customer })}`);
    await withExpiringKeyWaits(node.clock, Number(nodes.readTimeoutMs), async () => {
      const { code, included } = await read();
      expect(code ?? included).to.equal('schema_unavailable');
      expect((await list()).code, 'a list with both spellings').to.equal('schema_unavailable');
    });
    registry.answers['schemas/ids/2'] = registered({ ...idRecord, doc: 'Another version' });
    registry.isDown = false;
    await until(async () => (await read()).included?.customer.v === 'new', { what: 'the new row' });
  });

  it('follows an item of an array by its number', async () => {
    const order = { items: [{ sku: 'p0' }, { sku: 'p1' }], skus: [['p1']] };
    await start({ orders: await table({ o1: order }), products: await table({ p0: { n: 0 }, p1: { n: 1 } }) });
    const fields = ['items.1.sku', 'skus.0.0', 'items.2.sku', 'items.sku', 'skus.0'];
    const { included } = await get('o1', Object.fromEntries(fields.map((key, i) => [`i${i}`, { ...product, key }])));
    expect(Object.values(included)).to.deep.equal([{ n: 1 }, { n: 1 }, null, null, null]);
  });

  it('refuses a composite key that lacks a part', async () => {
    const shelves = await table({ '{"shop":1,"row":2}': { v: 1 } }, { keyFormat: 'json' });
    await start({ orders: await table({ o1: { shop: 1 } }), shelves });
    const { detail, included } = await get('o1', { shelf: { table: 'shelves', key: { shop: 'shop' } } });
    expect(detail ?? JSON.stringify(included)).to.contain('have "shop", "row"');
  });

  it('shows a field of which a part is kept, as a query does', async () => {
    const customers = await table({ a1: { at: { city: 'Bern', zip: 3 } } }, { keep: 'rows', keepFields: ['at.city'] });
    await start({ orders: await table({ o1: { customer_id: 'a1' } }), customers });
    const { detail, included } = await get('o1', { customer: { ...customer, fields: ['at'] } });
    expect(detail ?? included).to.deep.equal({ customer: { at: { city: 'Bern' } } });
    expect((await get('o1', { customer: { ...customer, where: { at: 1 } } })).detail).to.contain('keepFields');
  });

  it('leaves out rows that have expired, or have another spelling with another parent', async () => {
    const spelled = [
      ['{"id":1}', { order_id: 1 }],
      ['{ "id": 1 }', { order_id: 2 }],
    ] as const;
    await start({
      orders: await table({ o1: { id: 1, sku: 5 }, o2: { id: 2 } }),
      lines: await table(spelled, { keyFormat: 'json', indexes: ['order_id'] }),
    });
    expect((await node.fetch('/rpc?table=lines&key=5&ttlMs=1', { method: 'PUT', body: '{"order_id":1}' })).ok).to.equal(
      true,
    );
    await until(async () => (await node.fetch('/rpc?table=lines&key=5')).status === 404, { what: 'the expiry' });
    expect(await includedIn({ include: { one: { table: 'lines', key: 'sku' }, lines } })).to.deep.equal([
      { one: null, lines: [] },
      { one: null, lines: [{ order_id: 2 }] },
    ]);
  });

  it('ends a page early if its includes are large, and refuses an entry with too many characters', async () => {
    const big = (i: number) => [`k${i}`, { parent: 1, text: 'x'.repeat(500_000) }] as const;
    await start({
      orders: await table({ o1: { id: 1 }, o2: { id: 1 }, o3: { id: 1 } }),
      lines: await table(
        Array.from({ length: 20 }, (_, i) => big(i)),
        { indexes: ['parent'] },
      ),
    });
    const all = { table: 'lines', on: { parent: 'id' } };
    const first = await query({ include: { all } });
    const second = await query({ include: { all }, after: first.after });
    const sizes = ({ entries }: Json) => entries.map(({ key, included }: Json) => `${key}: ${included.all.length}`);
    expect([sizes(first), sizes(second), second.after]).to.deep.equal([['o1: 20', 'o2: 20'], ['o3: 20'], undefined]);
    expect((await get('o1', { all, again: all })).code).to.equal('include_too_large');
  });

  it('shows a row that cannot be decoded as such, and not as missing', async () => {
    await start({
      orders: await table({ o1: { customer_id: 'c' } }),
      customers: await table({ c: '{"name":' }, { valueFormat: 'json' }),
    });
    const { included } = await get('o1', { customer: { ...customer, where: { name: 'Ada' } } });
    expect(included.customer).to.deep.equal({ $decodeError: 'it is not JSON' });
  });

  it('hides rows outside of a token’s prefixes, and refuses a table without a right', async () => {
    access = new AccessFile({ shop: ['read:orders', 'read:customers/a', 'read:lines/a'] });
    await start(await shop(), { ACCESS_FILE: access.path });
    const include = { customer: {}, lines: { limit: 2, fields: ['position'] } };
    const first = await get('o1', include, basic('shop'));
    const second = await get('o2', include, basic('shop'));
    expect([first.included.lines, first.cut]).to.deep.equal([[{ position: 1 }, { position: 2 }], undefined]);
    expect([first.included.customer.name, second.included.customer]).to.deep.equal(['Ada', null]);
    expect((await get('o1', 'lines.product', basic('shop'))).code).to.equal('access_denied');
  });

  it('completes a list that is larger than a page, and refuses an entry beyond the limits', async () => {
    const child = (i: number) => [`k${String(i).padStart(4, '0')}`, { parent: 1, i, text: 'x'.repeat(2_000) }] as const;
    await start({
      orders: await table({ o1: { id: 1 } }),
      lines: await table(
        Array.from({ length: 1_001 }, (_, i) => child(i)),
        { indexes: ['parent'] },
      ),
    });
    const all = { table: 'lines', on: { parent: 'id' }, limit: 1_000, sort: ['-i'], fields: ['i'] };
    const { included, cut } = await get('o1', { all });
    expect(included.all).to.deep.equal(Array.from({ length: 1_000 }, (_, i) => ({ i: 1_000 - i })));
    expect(cut).to.deep.equal(['all']);
    const nested = { ...all, include: { more: { ...all, on: { parent: 'parent' } } } };
    expect((await get('o1', { nested })).code).to.equal('include_too_large');
  });

  it('refuses what it cannot honour', async () => {
    const events = await table({ e: { customer_id: 'a1' } }, { rows: 'records' });
    const few = await table({ a1: { name: 'Ada', city: 'Bern' } }, { keep: 'rows', keepFields: ['name'] });
    await start({ ...(await shop()), events, few });
    const circle = { table: 'orders', key: 'id' };
    const many = Object.fromEntries(Array.from({ length: 17 }, (_, i) => [`c${i}`, customer]));
    for (const [body, code, detail] of [
      [{ include: ['costumer'] }, 'parameter_invalid', 'it has: customer, lines'],
      [{ include: 'customer' }, 'parameter_invalid', 'array of names'],
      [{ include: ['customer'], count: true }, 'parameter_invalid', 'leave "include" out'],
      [{ include: ['customer'], group: { by: ['id'] } }, 'parameter_invalid', 'leave "include" out'],
      [{ include: { a: { table: 'nothing', key: 'id' } } }, 'table_unknown', '"nothing"'],
      [{ include: { a: { table: 'events', key: 'id' } } }, 'parameter_invalid', 'records as rows'],
      [{ include: { a: { table: 'few', key: 'id', fields: ['city'] } } }, 'parameter_invalid', 'keepFields'],
      [{ include: { a: { ...lines, on: { sku: 'id' } } } }, 'index_missing', 'INDEXES=lines:sku+position'],
      [{ include: { a: { ...lines, key: 'id' } } }, 'parameter_invalid', 'either "key"'],
      [{ include: { a: { ...customer, key: { id: 'id' } } } }, 'parameter_invalid', 'keyFormat'],
      [{ include: { a: { ...customer, sorted: [] } } }, 'parameter_invalid', '"sorted"'],
      [{ include: { customer: { limit: 1 } } }, 'parameter_invalid', 'has one row'],
      [{ include: { lines: { limit: 1_001 } } }, 'parameter_invalid', '1 to 1000'],
      [{ include: { a: { ...circle, include: ['lines.product'] } } }, 'parameter_invalid', '2 levels'],
      [{ include: many }, 'parameter_invalid', '16 includes'],
    ] as const) {
      const problem = await query(body);
      expect([problem.code, problem.detail?.includes(detail)], problem.detail).to.deep.equal([code, true]);
    }
    expect((await get('o1', 'customer', { Accept: 'text/plain' })).detail).to.contain('Only JSON');
    const [event] = (await json(`/rpc/query?table=events&include=${textOf({ customer })}`)).entries;
    expect(event.included.customer.name).to.equal('Ada');
  });

  it('follows the file, and never gives null for a table that is not there yet, or no longer', async () => {
    const { orders, customers, ...others } = await shop();
    const own = { topic: orders.topic };
    await start({ orders: own });
    const late = freshTopicName('late');
    nodes.configure({ orders: { ...own, relations: { customer } }, customers: { topic: late, createTopic: false } });
    await until(async () => (await tableAt(node, 'customers')) !== undefined, { what: 'the table' });
    for (const key of ['o1', 'o4']) expect((await get(key, 'customer')).code, key).to.equal('not_caught_up');
    expect(await tableAt(node, 'orders')).to.deep.include({ ready: true, relations: { customer } });

    nodes.configure({ orders: own });
    await until(async () => (await tableAt(node, 'customers')) === undefined, { what: 'its end' });
    const later = await table({ a1: { name: 'Ada' } });
    nodes.configure({ orders: { ...own, relations: { customer } }, customers: later });
    await until(async () => (await get('o1', 'customer')).included?.customer?.name === 'Ada', { what: 'the row' });
    const seen = new Set<string>();
    let isOver = false;
    const reading = (async () => {
      while (!isOver) {
        const { code, included } = await get('o1', { customer });
        seen.add(code ?? included.customer?.name);
      }
    })();
    nodes.configure({ orders: own, customers: { ...customers, acceptLossOf: later.topic }, ...others });
    await settledOn([node], 'customers', customers.topic);
    nodes.configure({ orders: own });
    await until(() => seen.has('table_unknown'), { what: 'the end of the table' });
    isOver = true;
    await reading;
    expect([...seen]).to.deep.equal(['Ada', 'table_unknown']);
  });

  it('reads relations from YAML, and refuses those that cannot work', () => {
    const relationsOf = (relation: string, more = ''): string | undefined => {
      const path = join(nodes.folder, 'bitacora.yaml');
      writeFileSync(path, `${more}tables:\n  a:\n    indexes: [x]\n    relations:\n      r: ${relation}\n`);
      const { values, file } = readWithFile(options, [], { CONFIG_FILE: path });
      return nodeConfig(values, file).tables[0].relations;
    };
    expect(
      relationsOf('{ table: a, on: { x: 2024 }, limit: 5, where: { n: { $gt: 1.50 }, t: "1", b: true, z: null } }'),
    ).to.equal('{"r":{"table":"a","on":{"x":"2024"},"limit":5,"where":{"n":{"$gt":1.50},"t":"1","b":true,"z":null}}}');
    expect(
      relationsOf('{ table: a, on: { x: where }, include: { s: { table: a, on: { x: x }, limit: 2 } } }'),
    ).to.contain('"limit":2');
    expect(() => relationsOf('{ table: b, key: x }')).to.throw('There is no table "b"');
    expect(() => relationsOf('{ table: a, on: { y: x } }')).to.throw('indexes: [y]');
    expect(() => relationsOf('{ table: a, key: x, include: [r] }')).to.throw('2 levels');
    expect(() => relationsOf('{ table: a }')).to.throw(/line 4.*either "key"/);
    expect(relationsOf('{ table: a, key: x }', 'shard: 0/2\n')).to.contain('"key":"x"');
  });
});

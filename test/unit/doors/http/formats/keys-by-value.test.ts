import avsc from 'avsc';
import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { framingOf } from '../../../../../src/formats/schema-id.ts';
import { partitioners } from '../../../../../src/kafka/partitioner.ts';
import { TableApi } from '../../../../../src/table/api/table-api.ts';
import type { WatchRequest } from '../../../../../src/table/table.ts';
import { EventStream } from '../../../../support/clients/event-stream.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { SkippingClock } from '../../../../support/fakes/skipping-clock.ts';
import { HeldLog, type NodeOptions, startNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { until } from '../../../../support/until.ts';

const record = (...fields: object[]) => ({ type: 'record', name: 'Key', fields });
const schemas: Record<number, unknown> = {
  1: record({ name: 'id', type: 'int' }),
  2: record({ name: 'id', type: 'long' }),
  3: record({ name: 'shop', type: 'string' }, { name: 'item', type: 'int' }),
  4: ['int', 'string'],
  5: record({ name: 'id', type: 'int' }, { name: 'region', type: 'string', default: 'eu' }),
};
const avro = (id: number, value: unknown) =>
  Buffer.concat([framingOf({ id }), avsc.Type.forSchema(schemas[id] as avsc.Schema).toBuffer(value)]);

describe('keys that are their values', () => {
  let server: ScriptedRegistry;
  let registry: SchemaRegistry;
  let log: HeldLog;
  let node: TestNode;
  let partitions: number;
  let timeMs: number;

  beforeEach(async () => {
    const byId = Object.entries(schemas).map(([id, schema]) => [`schemas/ids/${id}`, registered(schema)]);
    server = await scriptedRegistry(Object.fromEntries(byId));
    latestIs(2);
    registry = new SchemaRegistry({ url: server.url }, { clock: new SkippingClock(5), logger: silentLogger });
    timeMs = 1_600_000_000_000;
    await topicWith(1);
  });

  afterEach(async () => {
    await node.stop();
    registry.stop();
    await server.stop();
  });

  async function topicWith(count: number): Promise<void> {
    partitions = count;
    log = new HeldLog('test');
    await log.create({ partitions, maxMessageBytes: 1_000_000 });
  }

  function latestIs(id: number): void {
    server.answers['subjects/test-key/versions/latest'] = registered(schemas[id], { id });
  }

  async function start(key: FormatName, options: NodeOptions = {}, waits = true): Promise<void> {
    node = await startNode({ log, format: tableFormat({ topic: 'test', key, value: 'string', registry }), ...options });
    if (waits) await until(() => node.table.status().ready);
  }

  /** As another producer. */
  function produce(key: string | Buffer, value: string | null, atMs = timeMs): void {
    timeMs += 1;
    const bytes = Buffer.from(key);
    log.appendForeign(partitioners.murmur2(bytes, partitions), bytes, value === null ? null : Buffer.from(value), atMs);
  }

  const path = (key: string) => `/rpc?key=${encodeURIComponent(key)}`;
  const get = async (key: string) => {
    const answer = await ask(node, 'GET', `${path(key)}&consistency=linearizable`);
    return answer.status === 200 ? answer.json().value : answer.status;
  };
  const put = (key: string, body: string, headers = {}) => ask(node, 'PUT', path(key), { body, headers });
  const scan = async (query = '') => {
    const entries: { key: string; value: string }[] = [];
    for (let after = ''; ; ) {
      const answer = await ask(node, 'GET', `/rpc/scan?consistency=linearizable&limit=7&${query}${after}`);
      expect(answer.status, answer.text).to.equal(200);
      const page = answer.json() as { entries: typeof entries; after?: string; afterEncoding?: string };
      entries.push(...page.entries);
      if (page.after === undefined) return entries;
      const bytes = Buffer.from(page.after, page.afterEncoding === 'base64' ? 'base64' : 'utf8');
      after = `&after=${bytes.toString('hex').replace(/../g, '%$&')}`;
    }
  };
  const listed = async (query?: string) => (await scan(query)).map(({ key }) => key);
  const stored = () => [...node.table.store.entries(0)].map(([key]) => key);

  it('lists a row once in a scan with a filter, if the spelling that counts matches', async () => {
    for (let id = 0; id < 20; id += 1) produce(avro(1, { id }), '{"n":1}');
    for (const [id, value] of ['{"n":1}', '{"n":2}', null].entries()) produce(avro(2, { id }), value);
    await start('registry');
    const matches = (await scan()).filter(({ value }) => value === '{"n":1}');
    expect(matches).to.have.length(18);
    expect(await scan('where={"n":1}')).to.deep.equal(matches);
  });

  it('finds JSON whatever its order and space, and writes the bytes that the topic has', async () => {
    produce('{"shop":"north", "item":2}', 'a');
    await start('json');
    expect(await get('{"item":2.0,"shop":"north"}')).to.equal('a');
    expect((await ask(node, 'GET', path('{"item":2,"shop":"north"}'))).json().key).to.equal(
      '{"shop":"north", "item":2}',
    );
    await put('{"item":2,"shop":"north"}', 'b');
    await put('{"item":3,"shop":"south"}', 'c');
    await put('{"z":1, "y":2}', 'd');
    expect(log.keys.slice(1)).to.deep.equal([
      '{"shop":"north", "item":2}',
      '{"shop":"south", "item":3}',
      '{"z":1, "y":2}',
    ]);
  });

  for (const format of ['registry', 'auto'] as const) {
    it(`reads, writes and deletes a key of an older schema, with ${format}`, async () => {
      produce(avro(1, { id: 42 }), 'a');
      await start(format);
      expect([await get('{"id":42}'), await get('42'), await get('43')]).to.deep.equal(['a', 'a', 404]);
      await put('43', 'b');
      await put(String(2 ** 40), 'c');
      expect(stored()).to.have.deep.members([avro(1, { id: 42 }), avro(1, { id: 43 }), avro(2, { id: 2 ** 40 })]);
      expect((await ask(node, 'DELETE', path('{"id":42}'))).status).to.equal(200);
      expect(await listed('order=key')).to.deep.equal(['{"id":43}', `{"id":${2 ** 40}}`]);
    });
  }

  it('takes a short form only if no key is exactly that', async () => {
    for (const key of ['42', '{"id":42}', '{"id":43}', '{"name":"ana"}']) produce(key, key);
    await start('json');
    expect([await get('42'), await get('43'), await get('ana')]).to.deep.equal(['42', '{"id":43}', '{"name":"ana"}']);
  });

  it('still fills in the defaults of the latest schema', async () => {
    latestIs(5);
    produce(avro(5, { id: 1, region: 'eu' }), 'a');
    produce(avro(1, { id: 2 }), 'b');
    await start('registry');
    expect([await get('{"id":1}'), await get('{"id":2}')]).to.deep.equal(['a', 'b']);
  });

  it('lists a string that looks like another key with its quotes', async () => {
    for (const key of [42, '42', '"42"', 'ana']) produce(avro(4, key), JSON.stringify(key));
    await start('registry');
    const entries = await scan('order=key');
    expect(entries.map(({ key }) => key)).to.deep.equal(['42', '"\\"42\\""', '"42"', 'ana']);
    for (const { key, value } of entries) expect(await get(key)).to.equal(value);
  });

  for (const count of [1, 5]) {
    describe(`with several spellings in ${count} partition(s)`, () => {
      beforeEach(async () => {
        await topicWith(count);
        for (let id = 1; id <= 9; id += 1) produce(avro(1, { id }), 'old');
        produce(avro(2, { id: 1 }), null);
        // By a producer whose clock is ahead.
        produce(avro(2, { id: 2 }), 'new', 1_700_000_100_000);
        produce(avro(2, { id: 3 }), 'new');
        await start('registry');
      });

      it('counts the latest, and lists it once', async () => {
        expect([await get('1'), await get('2'), await get('4')]).to.deep.equal([404, 'new', 'old']);
        for (const query of ['', 'order=key']) {
          const entries = (await scan(query)).map(({ key, value }) => `${JSON.parse(key).id} ${value}`);
          expect(entries).to.have.members(['2 new', '3 new', ...[4, 5, 6, 7, 8, 9].map((id) => `${id} old`)]);
        }
      });

      it('deletes all of them', async () => {
        const writes = [2, 3].map((id) => ({ key: String(id), delete: true }));
        await ask(node, 'DELETE', path('1'));
        const answer = await ask(node, 'POST', '/rpc/batch', { body: JSON.stringify({ writes, keys: ['3', '4'] }) });
        expect(answer.json()).to.have.nested.include({ 'values[0].status': 404, 'values[1].value': 'old' });
        expect(stored()).to.have.deep.members([4, 5, 6, 7, 8, 9].map((id) => avro(1, { id })));
        await put('2', 'again');
        expect(await get('2')).to.equal('again');
      });

      it('judges conditions by the one that counts', async () => {
        const statusOf = async (key: string, headers: object) => (await put(key, 'mine', headers)).status;
        const absent = { 'If-None-Match': '*' };
        const present = { 'If-Match': '*' };
        const { etag } = (await ask(node, 'GET', path('2'))).headers;
        expect([await statusOf('1', present), await statusOf('2', absent), await statusOf('4', absent)]).to.deep.equal([
          412, 412, 412,
        ]);
        expect([await statusOf('1', absent), await statusOf('1', absent)]).to.deep.equal([200, 412]);
        expect([await statusOf('2', { 'If-Match': etag }), await statusOf('2', { 'If-Match': etag })]).to.deep.equal([
          200, 412,
        ]);
        expect([await get('1'), await get('2'), await get('4')]).to.deep.equal(['mine', 'mine', 'old']);
      });

      it('keeps a tombstone for as long as it hides another one', async () => {
        await ask(node, 'DELETE', path('9'));
        const { store } = node.table;
        await until(() => store.isOrdered && store.sweep(2 ** 42, 1_000));
        expect([await get('1'), store.size.tombstones]).to.deep.equal([404, 1]);
      });

      it('shows a watcher each key once, and all of its spellings', async () => {
        const all = await EventStream.open(node, 'initial=true');
        const one = await EventStream.open(node, 'key=4');
        const keys: unknown[] = [];
        for (let each = await all.next(); each.event !== 'synced'; each = await all.next()) keys.push(each.key);
        expect(keys).to.have.members([2, 3, 4, 5, 6, 7, 8, 9].map((id) => `{"id":${id}}`));
        expect(await one.next()).to.include({ event: 'synced' });
        produce(avro(2, { id: 4 }), 'wide');
        for (const stream of [all, one]) expect(await stream.next()).to.include({ key: '{"id":4}', value: 'wide' });
        produce(avro(1, { id: 4 }), null);
        for (const stream of [all, one]) expect(await stream.next()).to.include({ key: '{"id":4}', event: 'delete' });
        await Promise.all([all.close(), one.close()]);
      });
    });
  }

  it('tells the watcher of a key that does not exist yet, in an empty table', async () => {
    await start('registry');
    const stream = await EventStream.open(node, `key=${encodeURIComponent('{"id":7}')}`);
    await stream.next();
    produce(avro(1, { id: 8 }), 'other');
    produce(avro(1, { id: 7 }), 'a');
    expect(await stream.next()).to.include({ key: '{"id":7}', value: 'a' });
    await stream.close();
  });

  it('ends the old text of a JSON key for watchers', async () => {
    produce('{"a":1}', 'old');
    await start('json');
    const stream = await EventStream.open(node, '');
    await stream.next();
    produce('{"a": 1}', 'new');
    expect(await stream.next()).to.include({ event: 'delete', key: '{"a":1}' });
    expect(await stream.next()).to.include({ event: 'put', key: '{"a": 1}' });
    await stream.close();
  });

  it('gives new keys one spelling from the first condition on', async () => {
    await start('json');
    const absent = { 'If-None-Match': '*' };
    const texts = ['{"b":1,"a":2}', '{"a":2.0,"b":1}', '{"x":1,"y":2}', '{"y":2, "x":1e0}'];
    const answers = await Promise.all(texts.map((key) => put(key, 'v', absent)));
    expect(answers.map(({ status }) => status).sort()).to.deep.equal([200, 200, 412, 412]);
    expect(await listed()).to.have.length(2);
  });

  it('orders numbers as numbers', async () => {
    for (let id = -5; id <= 200; id += 1) produce(avro(1 + (Math.abs(id) % 2), { id }), 'v');
    produce('no Avro', 'v');
    await start('registry');
    const ids = async (query: string) => (await listed(query)).map((key) => (JSON.parse(key) as { id: number }).id);
    const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);
    expect(await ids('from=60&to=70')).to.deep.equal(range(60, 70));
    expect(await ids('from=100&to={"id":130}')).to.deep.equal(range(100, 130));
    expect(await ids('from=197.5')).to.deep.equal(range(198, 201));
    expect(await ids('to=-2')).to.deep.equal(range(-5, -2));
    expect((await scan('order=key')).at(-1)).to.include({ keyEncoding: 'base64' });
    expect(await listed('')).to.have.members(await listed('order=key'));
  });

  it('orders records field by field, and takes their first fields as a bound', async () => {
    for (const shop of ['south', 'north', 'east']) for (const item of [10, 9]) produce(avro(3, { shop, item }), 'v');
    await start('registry');
    const north = [9, 10].map((item) => `{"shop":"north","item":${item}}`);
    expect(await listed('from={"shop":"north"}&to=o')).to.deep.equal(north);
    expect(await listed('from={"item":10,"shop":"north"}&to=south')).to.deep.equal(north.slice(1));
    expect((await ask(node, 'GET', '/rpc/scan?from={"item":9}')).status).to.equal(400);
  });

  it('orders Longs below zero first, unless the scan is by bytes', async () => {
    await start('long');
    for (const key of ['1', '-1', '0', '-9223372036854775808']) await put(key, 'v');
    expect(await listed('to=1')).to.deep.equal(['-9223372036854775808', '-1', '0']);
    await put('-2', 'v');
    expect(await listed('from=-2')).to.deep.equal(['-2', '-1', '0', '1']);
    expect(await listed('from=1&order=bytes')).to.deep.equal(['1', '-9223372036854775808', '-2', '-1']);
  });

  it('refuses a key that does not fit, with the form of one that does but not its content', async () => {
    latestIs(3);
    produce(avro(3, { shop: 'north', item: 27 }), 'v');
    await start('registry');
    const answer = await ask(node, 'GET', path('42'));
    expect([answer.status, answer.json().detail]).to.satisfy(
      ([status, detail]: [number, string]) =>
        status === 400 && detail.endsWith('look like {"shop":"aaaaa","item":11}.'),
    );
  });

  it('is not ready while the registry is down, and says of no key that it is missing', async () => {
    produce(avro(1, { id: 42 }), 'old');
    produce(avro(2, { id: 42 }), 'new');
    server.isDown = true;
    await start('registry', { readTimeoutMs: 50 }, false);
    await until(() => node.table.status().reason?.includes('cannot read its keys') ?? false);
    expect([node.table.status().ready, (await ask(node, 'GET', path('42'))).status]).to.deep.equal([false, 503]);
    server.isDown = false;
    await until(() => node.table.status().ready);
    expect((await ask(node, 'GET', path('42'))).json().value).to.equal('new');
  });

  it('goes on with local reads while a new schema cannot be had', async () => {
    produce(avro(1, { id: 42 }), 'old');
    await start('registry', { readTimeoutMs: 200 });
    server.isDown = true;
    produce(avro(2, { id: 42 }), 'new');
    await until(() => node.table.keys.finder!.index.problem !== undefined);
    expect([await get('42'), (await ask(node, 'GET', path('42'))).json().value]).to.deep.equal([503, 'old']);
    server.isDown = false;
    await until(async () => (await get('42')) === 'new');
  });

  it('still asks for a new schema after many keys have named ones that do not exist', async () => {
    for (let id = 1_000; id < 1_210; id += 1) produce(framingOf({ id }), 'v');
    await start('registry');
    produce(avro(1, { id: 42 }), 'a');
    expect(await get('42')).to.equal('a');
  });

  it('keeps plain keys apart with auto, also beside one that names a schema', async () => {
    delete server.answers['subjects/test-key/versions/latest'];
    const keys = ['1.1', '1.10', '"a"', 'a', '{"id": 42}'];
    for (const key of [...keys, '{"id":42}']) produce(key, key);
    produce(avro(1, { id: 42 }), 'framed');
    await start('auto');
    expect(await Promise.all([...keys, '{"id":42}'].map(get))).to.deep.equal([...keys, 'framed']);
    expect(await listed()).to.have.members([...keys, '{"id":42}']);
  });

  it('writes by bytes while the registry is down and a key waits for its schema', async () => {
    await start('auto');
    server.isDown = true;
    produce(avro(1, { id: 42 }), 'a');
    await until(() => node.table.keys.finder!.index.problem !== undefined);
    const writes = [{ value: 'v' }, { delete: true }].map((write) => ({ key: btoa('session:1'), ...write }));
    const answer = await ask(node, 'POST', '/rpc/batch', { body: JSON.stringify({ keyEncoding: 'base64', writes }) });
    expect(answer.json()).to.have.nested.include({ 'written[0].offset': 1, 'written[1].offset': 2 });
  });

  it('takes a short form again when a bare key beside the records is deleted', async () => {
    for (const [key, value] of [
      ['{"id":42}', 'row'],
      ['42', 'mistake'],
      ['42', null],
    ] as const) {
      produce(key, value);
    }
    await start('connect');
    expect(await get('42')).to.equal('row');
  });

  it('tells the watcher of a prefix of a row that leaves it under a schema that the node has to fetch', async () => {
    for (const key of [avro(2, { id: 1 }), avro(1, { id: 42 }), avro(1, { id: 1 })]) produce(key, 'old');
    server.answers['schemas/ids/6'] = registered(schemas[2]);
    await start('registry');
    const stream = await EventStream.open(node, 'prefix=%00%00%00%00%01');
    await stream.next();
    produce(Buffer.concat([framingOf({ id: 6 }), Buffer.of(84)]), 'new');
    expect(await stream.next()).to.include({ event: 'delete', key: '{"id":42}' });
    await stream.close();
  });

  it('tells a watcher of a row that it has had and that gets a later spelling during the first walk', async () => {
    for (const key of ['{"x":1,"y":2}', '{"x":5,"y":5}']) produce(key, 'old');
    await start('json');
    const next = await new TableApi(node.table).watches.rows({ prefix: Buffer.alloc(0) });
    const kept = new Set<string>();
    for (let after: WatchRequest['after'] = 'start', isCurrent = false; !isCurrent; ) {
      const page = await next({ after, limit: 1, waitMs: 0 });
      for (const { key, gone } of page.changes) gone === undefined ? kept.add(String(key)) : kept.delete(String(key));
      if (after === 'start') produce('{"y":2,"x":1}', null);
      await node.table.reads.reach({ level: 'linearizable' });
      ({ position: after, isCurrent } = page);
    }
    expect([...kept]).to.deep.equal(['{"x":5,"y":5}']);
  });

  it('leaves keys as bytes with auto if none names a schema', async () => {
    delete server.answers['subjects/test-key/versions/latest'];
    for (const key of ['10', '9', '{"id":42}']) produce(key, 'v');
    await start('auto');
    expect([await get('42'), await get('{"id": 42}'), await listed('from=1&to=z')]).to.deep.equal([
      404,
      404,
      ['10', '9'],
    ]);
    expect(node.table.keys.finder!.index.bytes).to.equal(0);
  });
});

import { expect } from 'chai';
import { Filter } from '../../../../../src/query/filter.ts';
import { NamedView } from '../../../../../src/query/named-view.ts';
import { IndexKeeper } from '../../../../../src/table/index/index-keeper.ts';
import { WatchFilter } from '../../../../../src/table/watch/watch-filter.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { LiveStream } from '../../../../support/clients/live-stream.ts';
import { registered, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import type { TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver, type Recorded } from '../../../../support/nodes/schema-node.ts';
import { QueryBench } from '../../../../support/rigs/query-bench.ts';
import { until } from '../../../../support/until.ts';

const J = JSON.stringify;
const region = '$record.key.REGION';
const item = '$record.key.ITEM';
const value = '$record.value';
const sale = (i: number): Recorded => [J({ REGION: i % 2 ? 'south' : 'north', ITEM: i }), String(10 * i)];
const sales = [0, 1, 2, 3].map(sale);

interface Page {
  readonly entries: { value: unknown; included?: unknown }[];
  readonly groups?: object[];
  readonly hints?: { suggestions: string[] }[];
}

describe('the paths of keys and bare values', () => {
  const ends: (() => unknown)[] = [];
  let node: TestNode;
  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
  });

  async function start(...options: Parameters<typeof nodeOver>): Promise<void> {
    node = await nodeOver(...options);
    ends.unshift(node.stop);
  }
  async function index(...list: string[][]): Promise<void> {
    node.table.indexes!.set(list);
    await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
  }
  async function query(body: object, table = 'test'): Promise<Page> {
    const answer = await ask(node, 'POST', `/rpc/query?table=${table}`, { body: J(body) });
    if (answer.status !== 200) throw new Error(answer.text);
    return JSON.parse(answer.text);
  }
  const values = async (body: object, table?: string) => (await query(body, table)).entries.map((each) => each.value);

  for (const key of ['json', 'auto', 'connect'] as const) {
    it(`filter, sort and group with and without indexes, with the key format ${key}`, async () => {
      await start(sales, 'json', { key });
      for (const list of [[], [[region, value], [value]]]) {
        await index(...list);
        expect(await values({ where: { [region]: 'north' }, sort: [`-${value}`] })).to.deep.equal([20, 0]);
        expect(await values({ where: { [region]: { $contains: 'SOU' }, [value]: { $gt: 10 } } })).to.deep.equal([30]);
        expect(await values({ sort: [`-${region}`, `-${value}`, item] })).to.deep.equal([30, 10, 20, 0]);
        const { groups } = await query({ group: { by: [region], values: { sum: { $sum: value } } } });
        expect(groups).to.deep.equal([
          { [region]: 'north', sum: 20 },
          { [region]: 'south', sum: 40 },
        ]);
      }
      expect((await query({ sort: ['$record.key.REGOIN'] })).hints![0]!.suggestions).to.deep.equal([region]);
      expect((await query({ where: { REGION: 'north' } })).hints![0]!.suggestions).to.deep.equal([region]);
    });
  }

  it('follow changes in columns and indexes, also through the backlog', async () => {
    const bench = await new QueryBench().fill(3_000, (i) => i % 10);
    const texts = { where: J({ '$record.key.id': { $lt: 100 }, [value]: 3 }), count: true };
    expect((await bench.ask(texts)).count).to.equal(10);
    expect(bench.fields).to.have.members(['$record.key.id', value]);
    bench.write('{"id":4}', '3');
    expect((await bench.ask(texts)).count).to.equal(11);
    bench.indexes.set([[value, '$record.key.id']]);
    await until(() => bench.indexes.all[0]!.isBuilt);
    bench.msPerLook = 20;
    for (let id = 99; id >= 10; id -= 1) bench.write(`{"id":${id}}`, '7');
    bench.msPerLook = 0;
    expect(bench.indexes.backlog.size).to.be.above(0);
    await until(() => bench.indexes.backlog.size === 0);
    expect(await bench.ask(texts)).to.include({ count: 2, examined: 2 });
  });

  it("give way to a value's own member, and never lead to a whole object", async () => {
    const exported = { $record: { key: 'old', value: 1 } };
    await start(
      [
        ['a', J(exported)],
        ['b', '{}'],
      ],
      'json',
    );
    expect(await values({ where: { '$record.key': { $in: ['old', 'b'] } } })).to.deep.equal([exported, {}]);
    expect(await values({ where: { [value]: { $exists: true } } })).to.deep.equal([exported]);
  });

  it('exist in a view only if it names them', async () => {
    const view = (name: string, fields: string[]) =>
      new NamedView({ name, fields, where: J({ [region]: 'south' }), relations: [] });
    const views = [view('closed', ['n']), view('open', ['$record.key', value])];
    await start([...sales, [sale(5)[0], '{"secret":1}']], 'json', { key: 'json', views });
    expect(await values({}, 'closed')).to.deep.equal([{}, {}, {}]);
    expect(await values({ where: { $search: '30' } }, 'closed')).to.deep.equal([]);
    for (const path of [item, value]) {
      expect(await values({ sort: [path] }, 'closed').catch(String)).to.include('has no field');
    }
    expect(await values({ sort: [`-${item}`] }, 'open')).to.deep.equal([{}, 30, 10]);
    expect(await values({ where: { [`${value}.secret`]: 1 } }, 'open')).to.deep.equal([]);
    const get = (i: number) => ask(node, 'GET', `/rpc?table=open&key=${encodeURIComponent(String(sale(i)[0]))}`);
    expect((await get(1)).json().value).to.equal(10);
    expect((await get(2)).status).to.equal(404);
  });

  it('let no value pose as a key under $isKey', async () => {
    const where = J({ [region]: { $eq: 'south', $isKey: true } });
    const views = [new NamedView({ name: 'south', fields: ['n'], where, relations: [] })];
    const posing = [{ $record: { key: { REGION: 'south' } } }, { [region]: 'south' }];
    const rows = Array.from({ length: 1_500 }, (_, i): Recorded => [sale(i)[0], J(posing[i / 2] ?? {})]);
    await start(rows, 'json', { key: 'json', views });
    for (const list of [[], [[region]]]) {
      await index(...list);
      expect(await query({ where: { [region]: 'south' }, count: true })).to.include({ count: 752 });
      expect(await query({ count: true }, 'south')).to.include({ count: 750 });
    }
    const get = (i: number) => ask(node, 'GET', `/rpc?table=south&key=${encodeURIComponent(String(sale(i)[0]))}`);
    expect([(await get(0)).status, (await get(1)).status]).to.deep.equal([404, 200]);
    expect(await values({ where: { [region]: { $isKey: false } } })).to.deep.equal(posing);
    expect(() => Filter.parse('{"n":{"$isKey":true}}')).to.throw('only for $record.key');
  });

  it('get a hint if a sampled or returned value poses as a key', async () => {
    const posing = J({ [region]: 'west' });
    const views = [new NamedView({ name: 'v', fields: ['$record.key'], where: '{}', relations: [] })];
    const rows = Array.from({ length: 200 }, (_, i): Recorded => [sale(i)[0], i === 99 ? posing : '{}']);
    await start(rows, 'json', { key: 'json', views });
    const where = { [region]: 'west' };
    for (const body of [{ where, count: true }, { where, prefix: '{' }, { group: { by: [region] } }]) {
      expect(await query(body), J(body)).to.nested.include({ 'hints[0].code': 'key_shadowed', 'hints.length': 1 });
    }
    expect(await query({ sort: [region], prefix: '{', limit: 200 })).to.have.property('hints');
    for (const body of [{ sort: [item] }, { where: { [region]: { $isKey: false } } }]) {
      expect(await query(body), J(body)).not.to.have.property('hints');
    }
    expect(await query({ where }, 'v')).not.to.have.property('hints');
  });

  it('get a hint in "fields", which returns no part of a key', async () => {
    await start(sales, 'json', { key: 'json' });
    expect(await query({ fields: [region] })).to.nested.include({ 'hints[0].field': region });
  });

  it('leave a bare value hidden in a view that names only $record', async () => {
    const views = [new NamedView({ name: 'old', fields: ['$record'], where: '{}', relations: [] })];
    const rows = Array.from({ length: 1_500 }, (_, i) => sale(i));
    await start(rows, 'json', { key: 'json', views });
    for (const list of [[], [[value]]]) {
      await index(...list);
      expect(await values({ where: { [value]: 10 } })).to.deep.equal([10]);
      expect(await values({ where: { [value]: 10 } }, 'old')).to.deep.equal([]);
      expect(await values({ where: { [value]: null }, limit: 1 }, 'old')).to.deep.equal([{}]);
      expect(await values({ fields: [value], limit: 1 }, 'old')).to.deep.equal([{}]);
      expect((await query({ group: { by: [value] } }, 'old')).groups).to.deep.equal([{ [value]: null }]);
    }
  });

  it('link includes in both directions, also if only some fields are kept', async () => {
    await start([...sales, ['north', '1']], 'json');
    await index([region]);
    const ofRegion = { table: 'test', on: { [region]: '$record.key' }, sort: [`-${value}`] };
    const parents = await query({ where: { '$record.key': 'north' }, include: { ofRegion } });
    expect(parents.entries[0]!.included).to.deep.equal({ ofRegion: [20, 0] });
    await start([sale(2), ['north', '{"n":1}']], 'json', { keep: { fields: ['n'] } });
    const children = await query({ where: { [item]: 2 }, include: { region: { table: 'test', key: region } } });
    expect(children.entries[0]!.included).to.deep.equal({ region: { n: 1 } });
  });

  it('reach watches, live results and indexes before the schema of a new key is known', async () => {
    const fields = [{ name: 'day', type: { type: 'int', logicalType: 'date' } }];
    const schema = (name: string) => registered({ type: 'record', name, fields });
    const server = await scriptedRegistry({ 'schemas/ids/1': schema('Old'), 'schemas/ids/2': schema('New') });
    ends.push(() => server.stop());
    await start([[Buffer.from('000000000100', 'hex'), '1']], 'json', { key: 'auto', server });
    await index(['$record.key.day']);
    const where = { '$record.key.day': '1970-01-02' };
    const stream = await LiveStream.open(node.port, { found: { where } });
    const stop = new AbortController();
    ends.unshift(
      () => stream.close(),
      () => stop.abort(),
    );
    await stream.until('found');
    const filter = new WatchFilter(Filter.parse(J(where)), node.table.format, stop.signal);
    const request = { keys: { prefix: Buffer.alloc(0) }, query: filter, limit: 9 };
    const { position } = await node.table.watch({ ...request, waitMs: 0, after: 'now' });
    const watching = node.table.watch({ ...request, waitMs: 5_000, after: position });
    const key = Buffer.from('000000000202', 'hex');
    for (const count of [2, 3]) {
      node.log.appendForeign(0, key, Buffer.from(String(count)), 1);
      await stream.until('found', ({ entries }) => J(entries[0]?.value) === J(count));
      expect(await values({ where: { '$record.key.day': { $prefix: '1970-01' } } })).to.deep.equal([1, count]);
    }
    expect((await watching).changes.map((each) => [each.key, each.gone])).to.deep.equal([[key, undefined]]);
    expect(new IndexKeeper(node.table.indexes!, node.table.format).wanted).to.deep.equal([]);
  });

  it('take no saved index of an earlier release, or of another key format', async () => {
    const names = new Set(['index ["$record.key"] as stored']);
    for (const key of ['json', 'string'] as const) {
      await start([], 'json', { key });
      await index(['$record.key']);
      names.add(new IndexKeeper(node.table.indexes!, node.table.format).wanted[0]!.name);
    }
    expect(names.size).to.equal(3);
  });
});

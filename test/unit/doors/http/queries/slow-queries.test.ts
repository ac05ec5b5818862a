import { expect } from 'chai';
import { parseQuery } from '../../../../../src/query/query.ts';
import { shapeOf } from '../../../../../src/query/shape.ts';
import { LiveResults, TableApi } from '../../../../../src/table/api/table-api.ts';
import type { SlowQuery } from '../../../../../src/table/execute/query-log.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { runCli } from '../../../../support/nodes/cli-process.ts';
import { type SlowNode, slowRows, startSlowNode } from '../../../../support/nodes/slow-node.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { until } from '../../../../support/until.ts';

type Result = { index: string | null; examined: number; after?: string; code?: string };

describe('slow queries', () => {
  let node: SlowNode;
  afterEach(() => node?.stop());

  async function query(body: object, stepMs = 0, headers = {}): Promise<Result> {
    node.stepMs = stepMs;
    const response = await ask(node, 'POST', '/rpc/query', { headers, body: JSON.stringify(body) });
    node.stepMs = 0;
    return response.json() as Result;
  }
  const listed = async (headers = {}) =>
    ((await ask(node, 'GET', '/queries/slow', { headers })).json() as unknown as { queries: SlowQuery[] }).queries;
  /** The samples of a metric that are not 0, by the values of their labels. */
  async function samples(name: string): Promise<Record<string, number>> {
    const lines = (await node.metrics.text()).matchAll(new RegExp(`^${name}\\{(.*)\\} ([1-9].*)$`, 'gm'));
    return Object.fromEntries([...lines].map(([, labels, value]) => [labels!.replace(/\w+=|"/g, ''), Number(value)]));
  }
  async function setIndexes(indexes: readonly (readonly string[])[]): Promise<void> {
    node.table.indexes!.set(indexes);
    await until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
  }
  function pass(ms: number): void {
    node.stepMs = ms;
    node.clock.monotonicMs();
    node.stepMs = 0;
  }

  it('are counted once each, by outcome, whichever way they come', async () => {
    node = await startSlowNode();
    await setIndexes([['sku']]);
    const api = new TableApi(node.table);
    const local = { level: 'local' } as const;
    const options = { lengthMax: 1e6, showsKeys: false };
    const [bySku, byName] = ['{"sku":"s1"}', '{"name":"item 1"}'].map((where) => parseQuery({ where }));
    expect(api.queries.pageAtOnce(bySku!, options)?.examined).to.equal(1);
    expect(api.queries.pageAtOnce(byName!, options)).to.equal(undefined);
    await api.queries.result(bySku!, local);
    await query({ where: { sku: 's1' } });
    await ask(node, 'GET', `/rpc/scan?where=${encodeURIComponent('{"sku":"s1"}')}`);
    const results = new LiveResults({ clock: node.clock, logger: silentLogger });
    const live = await api.queries.live(results, { query: bySku!, consistency: local, options, onNews: () => {} });
    await until(() => live.take() !== undefined);
    live.close();
    await query({ where: { name: 'item 1' } }, 100);
    expect(await samples('bitacora_recent_queries')).to.deep.equal({ ok: 5, slow: 1 });
    expect(await query({ where: { name: 'item 1' } }, 4_000_000)).to.include({ code: 'query_too_slow' });
    pass(310_000);
    expect(await samples('bitacora_recent_queries')).to.deep.equal({});
    node.table.query = () => Promise.reject(new Error('a planted fault'));
    await api.queries.result(bySku!, local).catch(() => {});
    const counts = { 'ok,false': 4, 'ok,true': 1, 'slow,false': 1, 'too_slow,false': 1, 'failed,false': 1 };
    expect(await samples('bitacora_queries_total')).to.deep.equal(counts);
  });

  it('each name the indexes that the same query then uses', async () => {
    node = await startSlowNode();
    const cases: [body: object, indexes: string[][]][] = [
      [{ where: { sku: 's7' } }, [['sku']]],
      [{ where: { price: { $lt: 500 }, category: { $in: ['c1', 'c2'] } } }, [['category', 'price']]],
      [{ where: { brand: 'b1' }, sort: ['-price'], limit: 5 }, [['brand', 'price']]],
      [{ sort: ['-price'], limit: 5 }, [['price']]],
      // An index in the order of the sort would be walked to its end.
      [{ where: { price: { $lt: 5 } }, sort: ['name'] }, [['price']]],
      [{ where: { $or: [{ sku: 's1' }, { 'maker.city': 'city3' }] } }, [['sku'], ['maker.city']]],
      [{ where: { name: { $prefix: 'item 12' } }, count: true }, [['name']]],
      [{ where: { category: 'c1' }, group: { by: ['brand'] }, sort: ['brand'] }, [['category']]],
    ];
    for (const [body, indexes] of cases) {
      pass(3_600_001);
      await setIndexes([]);
      const before = await query(body, 100);
      const [slow, ...others] = await listed();
      expect([slow?.addIndexes, others], JSON.stringify(body)).to.deep.equal([indexes, []]);
      expect(slow).to.include({ table: 'test', index: null, examined: before.examined, runs: 1, failures: 0 });
      await setIndexes(slow!.addIndexes);
      const after = await query(body);
      expect(after.index).to.equal(indexes.join(' or '));
      expect(after.examined).to.be.below(before.examined / 20);
      expect((await listed())[0]!.addIndexes).to.deep.equal([]);
    }
  });

  it('name no index where none would help', async () => {
    node = await startSlowNode();
    await setIndexes([['brand', 'category']]);
    for (const body of [
      { where: { name: { $contains: 'm 2999' } }, sort: ['price'] },
      { where: { $or: [{ sku: 's1' }, { name: { $contains: 'x' } }] } },
      { where: { price: { $gte: 0 } }, count: true },
      { group: { by: ['brand'] } },
      { where: { category: 'c1', brand: 'b1', price: 1 } },
    ]) {
      await query(body, 100);
    }
    const all = await listed();
    expect(all).to.have.length(5);
    for (const { query, addIndexes } of all) expect(addIndexes, query).to.deep.equal([]);
  });

  it('are listed and logged without any constant, and logged once a minute', async () => {
    node = await startSlowNode({ readTimeoutMs: 10 });
    node.complaints.length = 0;
    const { after } = await query({ sort: ['name'], limit: 1 });
    const bodyWith = (secret: string) => ({
      where: {
        name: { $not: { $contains: secret }, $nin: [secret, 424_242] },
        maker: { [secret]: secret },
        $or: [{ sku: { $prefix: secret } }, { price: { $gt: { $numberLong: '424242' } } }],
      },
      sort: ['name'],
      prefix: 'p',
      after,
      limit: 4_242,
    });
    for (const secret of ['secret1', 'secret2', 'secret3']) await query(bodyWith(secret), 20);
    const [slow, ...others] = await listed();
    expect(others).to.deep.equal([]);
    expect(slow).to.include({ runs: 3, failures: 3, error: 'query_too_slow' });
    expect(JSON.parse(slow!.query)).to.deep.equal({
      where: {
        name: { $not: { $contains: '?' }, $nin: '?' },
        maker: '?',
        $or: [{ sku: { $prefix: '?' } }, { price: { $gt: '?' } }],
      },
      sort: ['name'],
      prefix: '?',
    });
    expect(node.complaints).to.have.length(1);
    expect(node.complaints[0]).to.match(/failed with query_too_slow .* Add the index \[maker, name\]/);
    pass(60_000);
    await query(bodyWith('secret4'), 20);
    expect(node.complaints[1]).to.include('2 more were not logged');
    expect(JSON.stringify([await listed(), node.complaints]))
      .not.to.match(/secret|4242/)
      .and.not.include(after!);
  });

  it('show their index and their rows in the command, beside its output', async () => {
    node = await startSlowNode();
    const run = async (...more: string[]) => {
      const argv = ['query', '--node', `127.0.0.1:${node.port}`, '--where', 'category=c1', '--count', ...more];
      const { stdout, stderr } = await runCli({ brokerList: '' }, argv);
      return [stdout.toString(), stderr];
    };
    expect(await run()).to.deep.equal(['60\n', 'Examined 3,000 rows without an index.\n']);
    await setIndexes([['category']]);
    expect(await run()).to.deep.equal(['60\n', 'Examined 60 rows with the index on category.\n']);
    expect(await run('--json')).to.deep.equal(['{"count":60}\n', '']);
  });

  it('are limited in number and length, and the slowest stay', async () => {
    node = await startSlowNode();
    const { queryLog } = node.table;
    const result = { index: undefined, examined: slowRows, count: undefined, after: undefined };
    for (let i = 0; i < 100; i += 1) {
      const durationMs = 100 + ((i * 37) % 100);
      queryLog.note(parseQuery({ where: `{"f${i}":1}` }), false, node.clock.monotonicMs() - durationMs, result);
    }
    expect((await listed()).map(({ durationMs }) => durationMs)).to.deep.equal(
      [...Array(20).keys()].map((i) => 199 - i),
    );
    const wide = Object.fromEntries(Array.from({ length: 60 }, (_, i) => [String(i).padEnd(1_000, 'x'), 1]));
    expect(shapeOf(parseQuery({ where: JSON.stringify(wide) }))).to.have.length(1_000);
  });

  it('are shown only to admins of the whole table', async () => {
    const rights = { ana: ['admin:test'], rita: ['read'], eu: ['admin:test/p1'], other: ['admin:other', 'read'] };
    const access = new AccessFile(rights);
    try {
      node = await startSlowNode({ accessFile: access.path }, basic('ana'));
      await query({ where: { name: 'x' } }, 100, basic('eu'));
      expect((await listed(basic('ana'))).map(({ query }) => query)).to.deep.equal(['{"where":{"name":"?"}}']);
      for (const name of ['rita', 'eu', 'other']) {
        expect((await ask(node, 'GET', '/queries/slow', { headers: basic(name) })).status, name).to.equal(403);
      }
    } finally {
      access.remove();
    }
  });
});

import { expect } from 'chai';
import { documentOf, isValid } from '../../../../../src/formats/json/bytes.ts';
import { parseQuery } from '../../../../../src/query/query.ts';
import { MemoryBudget } from '../../../../../src/table/memory/memory-budget.ts';
import { View } from '../../../../../src/table/view.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { testCount } from '../../../../support/generators/counts.ts';
import { fc } from '../../../../support/generators/fast-check.ts';
import { AccessFile, tokenOf } from '../../../../support/nodes/access-file.ts';
import { type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { deleteIn, putIn } from '../../../../support/rigs/table-writes.ts';
import { until } from '../../../../support/until.ts';

interface Page {
  readonly entries: { key: string; value: unknown }[];
  readonly after?: string;
  readonly [member: string]: unknown;
}

describe('/rpc/query', () => {
  let node: TestNode;
  afterEach(() => node?.stop());

  const put = (key: string, value: unknown, expiresAtMs?: number) =>
    putIn(node.table, Buffer.from(key), Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)), {
      wait: 'applied',
      expiresAtMs,
    });
  const built = () => until(() => node.table.indexes!.status.every(({ state }) => state !== 'building'));
  const start = async (values: Record<string, unknown>, options: NodeOptions = {}) => {
    node = await startReadyNode({ valueBytesMax: 1_000_000, ...options });
    await Promise.all(Object.entries(values).map(([key, value]) => put(key, value)));
    await built();
  };
  const post = (body: unknown, headers = {}) =>
    ask(node, 'POST', '/rpc/query', { body: typeof body === 'string' ? body : JSON.stringify(body), headers });
  const query = async (body: unknown, headers = {}) => (await post(body, headers)).json() as Page;
  const keys = async (body: unknown) => (await query(body)).entries.map(({ key }) => key).join();
  const products = (count: number) =>
    Object.fromEntries(
      Array.from({ length: count }, (_, i) => [`p${i}`, { sku: i, category: `c${i % 10}`, price: (i * 37) % 1_000 }]),
    );

  it('filters, sorts, cuts and counts, by POST and by GET', async () => {
    await start({
      a: { sku: 'a', category: 'bikes', price: 120, size: { cm: 54, inch: 21 } },
      b: { sku: 'b', category: 'bikes', price: 499.5 },
      c: { sku: 'c', category: 'bikes', price: 500 },
      d: { sku: 'd', category: 'boats', price: 1 },
    });
    const where = { category: 'bikes', price: { $lt: 500 } };
    const page = await query({ where, sort: ['-price'], fields: ['sku', 'size.cm'] });
    expect(page.entries.map(({ value }) => value)).to.deep.equal([{ sku: 'b' }, { sku: 'a', size: { cm: 54 } }]);
    expect(page).to.include({ index: null, examined: 4, position: '0:4' }).and.not.have.property('after');
    const parameters = `where=${encodeURIComponent(JSON.stringify(where))}&sort=-price&fields=sku,size.cm`;
    expect((await ask(node, 'GET', `/rpc/query?${parameters}`)).json()).to.deep.equal(page);
    expect(await query({ where, count: true })).to.deep.include({ entries: [], count: 2 });
  });

  it('finds rare matches in the order of keys, and examines each value once', async () => {
    await start({ ...products(6_000), broken: '{' });
    const page = await query({ where: { price: 37 } });
    expect(page.entries.map(({ key }) => key).join()).to.equal('p1,p1001,p2001,p3001,p4001,p5001');
    expect(page).to.include({ examined: 6_001, notJson: 1 }).and.not.have.property('after');
    expect(await keys({ where: { sku: { $in: [999, 5_999, 998] } }, limit: 2 })).to.equal('p5999,p998');
  });

  for (const indexes of [[], [['n'], ['__proto__'], ['é"']]]) {
    it(`compares numbers exactly, and takes any name, with ${indexes.length} indexes`, async () => {
      const values = {
        a: '{"n":9007199254740993}',
        b: '{"n":9007199254740992}',
        c: '{"n":0.10000000000000000001}',
        d: '{ "n" : 1e-1 }',
        e: '{"__proto__":1,"\\u00e9\\"":2}',
      };
      await start(values, { indexes });
      expect(await keys('{"where":{"n":9007199254740993}}')).to.equal('a');
      expect(await keys('{"where":{"n":{"$gt":0.1}},"sort":["-n"]}')).to.equal('a,b,c');
      expect(await keys('{"where":{"n":0.100}}')).to.equal('d');
      expect(await keys('{"where":{"__proto__":1,"é\\"":2}}')).to.equal('e');
      expect((await post('{"where":{"n":{"$gt":1}},"fields":["n"],"limit":1}')).text).to.include(
        `"value":${values.a},`,
      );
    });
  }

  it('counts values that are not JSON, and leaves out expired ones', async () => {
    await start({ a: { n: 1 }, b: 'text', c: '{"n":1,oops}', d: '' });
    await put('e', { n: 1 }, node.clock.nowMs() + 5);
    node.clock.wallMs += 10;
    expect(await query({ where: { n: { $ne: 2 } }, count: true })).to.include({ count: 1, notJson: 3 });
  });

  it('takes for JSON what JSON.parse does', () => {
    const parts = fc.constantFrom(
      ...'{ } [ ] , : " "a" \\ \\u12 \\n 0 01 - 1.5 . e E+ true nul null é'.split(' '),
      ' ',
      '\n',
    );
    const texts = fc.oneof(
      fc.json(),
      fc.array(parts, { maxLength: 8 }).map((all) => all.join('')),
    );
    const parses = (text: string): boolean => {
      try {
        return JSON.parse(text) !== undefined;
      } catch {
        return false;
      }
    };
    const agrees = fc.property(texts, (text) => isValid(documentOf(text)) === parses(text));
    fc.assert(agrees, { numRuns: testCount(50_000) });
  });

  it('examines little more than the page with an index, and pages as without it', async () => {
    await start(products(3_000));
    const top = { where: { category: 'c3', price: { $lt: 900 } }, sort: ['-price'], limit: 20 };
    const pages = async () => {
      const all: string[] = [];
      for (let after: string | undefined; all.length === 0 || after !== undefined; ) {
        const page = await query({ ...top, after });
        all.push(...page.entries.map(({ key }) => key));
        ({ after } = page);
      }
      return all;
    };
    const without = await pages();
    expect(without).to.have.length(270);
    node.table.indexes!.set([['sku'], ['category', 'price'], ['category']]);
    await built();
    expect(await pages()).to.deep.equal(without);
    const page = await query(top);
    expect(page.index).to.equal('category,price');
    expect(page.examined).to.be.within(21, 25);
    expect(await query({ where: { category: 'c3', sku: 13 } })).to.include({ index: 'sku', examined: 1 });
    expect(await query({ where: { $or: [{ sku: 1 }, { sku: 2 }] } })).to.include({ index: 'sku', examined: 2 });
  });

  it('keeps indexes equal to the table, whatever is written and deleted', async () => {
    await start(products(300), { indexes: [['category', 'price']], partitions: 3 });
    await Promise.all(Object.keys(products(300)).map((key) => put(key, { category: ['x', 'y'], price: 1 })));
    expect(await query({ where: { category: 'c3' }, count: true })).to.include({ count: 0, examined: 0 });
    expect(await query({ where: { category: { $in: ['x', 'y'] } }, count: true })).to.include({ count: 300 });
    await Promise.all(
      Object.keys(products(300)).map((key) => deleteIn(node.table, Buffer.from(key), { wait: 'applied' })),
    );
    await until(() => node.table.indexes!.backlog.size === 0);
    expect(node.table.indexes!.bytes).to.equal(0);
  });

  it('gives a value with 100,000 items one entry, and still finds it', async () => {
    await start(
      { a: { tags: Array.from({ length: 100_000 }, (_, i) => i) }, b: { tags: [5] } },
      { indexes: [['tags']] },
    );
    expect(node.table.indexes!.bytes).to.be.below(2_000);
    expect(await keys({ where: { tags: 99_999 } })).to.equal('a');
    expect(await keys({ where: { tags: 5 } })).to.equal('a,b');
  });

  it('gives up an index that does not fit into memory, and answers without it', async () => {
    const memory = new MemoryBudget(2 ** 30);
    await start(products(10), { memory });
    Object.assign(memory, { bytesMax: memory.usedBytes + 10 });
    node.table.indexes!.set([['sku']]);
    await built();
    expect((await ask(node, 'GET', '/tables')).json()).to.have.nested.property('tables[0].indexes[0].state', 'failed');
    expect(await query({ where: { sku: 3 }, count: true })).to.include({ count: 1, index: null });
  });

  for (const indexes of [[], [['price']]]) {
    it(`shows the moment at which it ends, with ${indexes.length} indexes`, async () => {
      const padding = 'x'.repeat(40_000);
      await start(Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`p${i}`, { price: 10 + i, padding }])), {
        indexes,
      });
      // Each value takes a whole slice.
      let workMs = 0;
      let offset = 100;
      node.clock.workMs = () => {
        workMs += 3;
        return workMs;
      };
      const apply = (key: string, json: string) => {
        const buffer = Buffer.from(key + json);
        const at = { keyStart: 0, keyEnd: key.length, valueStart: key.length, valueEnd: buffer.length };
        offset += 1;
        node.table.store.put({
          buffer,
          ...at,
          partition: 0,
          offset,
          timestampMs: 1,
          expiresAtMs: undefined,
          contentType: undefined,
        });
      };
      const where = '{"price":{"$gte":0}}';
      const [count, page] = [{ count: true }, { sort: ['price'] }].map((rest) =>
        node.table.query(View.all.ask(parseQuery({ where, ...rest })), { level: 'local' }),
      );
      for (let turn = 0; turn < 12; turn += 1) await new Promise(setImmediate);
      apply('p0', '{"price":-1}');
      apply('p1', '{"price":1000}');
      apply('p49', '{"price":1}');
      expect((await count!).count).to.equal(49);
      const found = (await page!).entries.map(([key]) => key.toString());
      expect([found[0], found[1]]).to.deep.equal(['p49', 'p2']);
      expect(found).not.to.include('p0').and.not.include('p1');
    });
  }

  it('names the index to add when it runs out of time', async () => {
    await start(products(3_000), { readTimeoutMs: 10 });
    let workMs = 0;
    node.clock.workMs = () => {
      workMs += 20;
      return workMs;
    };
    const refusal = await query({ where: { price: { $lt: 5 }, category: 'c1' } });
    expect(refusal).to.include({ status: 422, code: 'query_too_slow' });
    expect(refusal.detail).to.include('[category, price]').and.include('category+price');
  });

  it('keeps results and counts within the prefixes of a token', async () => {
    const access = new AccessFile({ ana: ['read:test/a', 'read:test/ab', 'read:test/c'] });
    await start({ a1: { n: 1 }, ab: { n: 1 }, b1: { n: 1 }, c1: { n: 1 } }, { accessFile: access.path });
    const login = { Authorization: `Bearer ${tokenOf('ana')}` };
    for (const indexes of [[], [['n']]]) {
      node.table.indexes!.set(indexes);
      await built();
      expect(await query({ where: { n: 1 }, count: true }, login)).to.include({ count: 3, examined: 3 });
      expect((await query({ where: { n: 1 } }, login)).entries.map(({ key }) => key)).to.deep.equal(['a1', 'ab', 'c1']);
      expect(await query({ prefix: 'b' }, login)).to.include({ status: 403 });
    }
    access.remove();
  });

  it('refuses what it cannot honour, by name', async () => {
    await start({});
    const nested = (depth: number): object => (depth === 0 ? { a: 1 } : { $or: [nested(depth - 1)] });
    const refused: [unknown, string][] = [
      [{ where: { a: { $regex: 'x' } } }, '"$regex"'],
      [{ where: { $nor: [{ a: 1 }] } }, '"$nor"'],
      [{ where: { a: { $gt: 1, b: 2 } } }, '"b"'],
      [{ where: { a: { $in: Array.from({ length: 1_001 }, (_, i) => i) } } }, '1000 values'],
      [{ where: nested(17) }, '16 levels'],
      [{ where: { $and: Array.from({ length: 201 }, () => ({ a: 1 })) } }, '200 conditions'],
      [{ where: { a: 'x'.repeat(70_000) } }, '65536 bytes'],
      ['{"where":{"a":1e99999}}', 'exponent'],
      [{ where: { '': 1 } }, 'is empty'],
      [{ where: [] }, 'must be an object'],
      [{ sort: 'price' }, 'array of names'],
      [{ count: true, limit: 5 }, '"limit"'],
      [{ limit: 0 }, 'from 1 to'],
      [{ after: 'p1' }, 'previous page'],
      [{ filter: {} }, '"filter"'],
      ['{"where":', 'JSON object'],
    ];
    for (const [body, said] of refused) {
      const { status, detail } = await query(body);
      expect([status, detail]).to.satisfy(() => status === 400 && String(detail).includes(said), `${said}: ${detail}`);
    }
  });
});

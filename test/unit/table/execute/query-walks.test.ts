import { expect } from 'chai';
import { parseQuery, type Query } from '../../../../src/query/query.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import type { QueryResult } from '../../../../src/table/execute/result.ts';
import { View } from '../../../../src/table/view.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { watchReads } from '../../../support/rigs/row-reads.ts';
import { until } from '../../../support/until.ts';

const rowCount = 24_000;
const keyOf = (i: number): string => `{"id":${i}}`;
const placesOf = ({ entries }: QueryResult) => entries.map(([, { latin1 }, { text }]) => `${text} ${latin1}`);

describe('the walks of a query', () => {
  let bench: QueryBench;

  async function fill(indexes: string[][]): Promise<void> {
    bench = new QueryBench();
    bench.indexes.set(indexes);
    await bench.fill(rowCount, (i) => ({ a: (i * 7_919) % 1_000, b: (i * 31) % rowCount, last: String(i) >= '8' }));
    await until(() => bench.indexes.all.every(({ isBuilt }) => isBuilt), { pause: nextTurn });
  }

  /** Compares the page with that of a pass over all rows. */
  async function checked(query: Query): Promise<QueryResult> {
    const found = await bench.run(query, {});
    const wanted = await bench.askRows(query);
    expect([placesOf(found), found.after]).to.deep.equal([placesOf(wanted), wanted.after]);
    return found;
  }

  async function readsOf(query: Query): Promise<number> {
    const { rows } = bench.parts;
    let reads = 0;
    watchReads(rows, () => {
      reads += 1;
    });
    await bench.run(query, {});
    return reads;
  }

  afterEach(() => bench.indexes.stop());

  for (const isPrivate of [false, true]) {
    it(`end a page of a wide range early, for a client ${isPrivate ? 'with' : 'without'} prefixes`, async () => {
      await fill([['a']]);
      const asked = parseQuery({ where: '{"a":{"$gte":10}}' });
      let query = isPrivate ? View.ofKeys([Buffer.from('{"id":1'), Buffer.from('{"id":7')]).ask(asked) : asked;
      for (let page = 0; page < 3; page += 1) {
        const { examined, after } = await checked(query);
        expect(examined).to.be.below(1_000);
        query = { ...query, after };
      }
    });
  }

  it('keep to the index if the matches have the last keys', async () => {
    await fill([['last']]);
    const { count } = await bench.ask({ where: '{"last":true}', count: true });
    expect((await checked(parseQuery({ where: '{"last":true}', limit: 10 }))).examined).to.be.at.most(2 * count! + 256);
  });

  it('keep to the index for a client that has few of the records', async () => {
    bench = new QueryBench();
    bench.indexes.set([['key']]);
    // The text covers the bytes at which a record has its key.
    await bench.fill(rowCount, (i) => ({ key: (String(i) >= '96' ? 'o' : 'x').repeat(80) }));
    await until(() => bench.indexes.all[0]!.isBuilt, { pause: nextTurn });
    const query = View.ofRecords([Buffer.from('o')]).ask(parseQuery({ where: '{"key":{"$prefix":"o"}}' }));
    expect((await checked(query)).entries).to.have.length(query.limit);
    expect(await readsOf(query)).to.be.below(1_000);
  });

  it('leave a sorted index for the columns if few of its rows match', async () => {
    await fill([['b']]);
    const query = parseQuery({ where: '{"a":3,"last":true}', sort: ['-b'] });
    await checked(query);
    expect(await readsOf(query)).to.be.below(rowCount / 4);
  });

  describe('through the pages of a sort without an index', () => {
    /** Returns how many rows each page has examined. */
    async function pages(first: Query, count: number, between = (): void => {}): Promise<number[]> {
      const examined: number[] = [];
      for (let query = first; examined.length < count; ) {
        const page = await checked(query);
        expect(page.index).to.equal(undefined);
        examined.push(page.examined);
        query = { ...query, after: page.after };
        await nextTurn();
        between();
      }
      return examined;
    }

    for (const sort of [['b'], ['-b', 'a']]) {
      it(`soon examine few rows for each page of ${sort}, and miss no change`, async () => {
        await fill([]);
        const random = new Random(sort.length);
        const change = (): void => {
          for (let i = 0; i < 40; i += 1) {
            const near = random.below(4_000);
            const b = sort[0] === 'b' ? near : rowCount - near;
            const json = JSON.stringify({ a: i, b: i % 8 === 0 ? [b, b + 50] : b });
            const value = random.pick([json, json, json, `T${json}`, `L${json}`, `${json}}`, null]);
            bench.write(keyOf(random.below(rowCount + 500)), value);
          }
        };
        const examined = await pages(parseQuery({ where: '{"a":{"$ne":5}}', sort }), 25, change);
        expect(examined[1]).to.be.above(rowCount / 2);
        expect(examined.at(-1)).to.be.below(1_000);
      });
    }

    it('miss no row that changes while the index is built', async () => {
      await fill([]);
      const query = parseQuery({ sort: ['b'] });
      const { after } = await checked(query);
      const random = new Random(1);
      bench.msPerLook = 6;
      const pause = async (): Promise<void> => {
        bench.write(keyOf(random.below(rowCount)), JSON.stringify({ b: 110 + random.below(50) }));
        await nextTurn();
      };
      await until(() => bench.parts.paging!.forPage('b'), { pause });
      bench.msPerLook = 0;
      expect((await checked({ ...query, after })).examined).to.be.below(1_000);
    });

    it('count the index as a cache, which a write drops once nobody pages', async () => {
      await fill([]);
      await pages(parseQuery({ sort: ['b'] }), 8);
      const { paging } = bench.parts;
      expect([paging!.bytes > rowCount, bench.memory.caches.has(paging!)]).to.deep.equal([true, true]);
      bench.monotonicMs += 31_000;
      bench.write(keyOf(1), '{}');
      expect([paging!.bytes, bench.memory.caches.has(paging!)]).to.deep.equal([0, false]);
    });

    it('go on without the index if it is dropped during a page', async () => {
      await fill([]);
      await pages(parseQuery({ sort: ['b'] }), 8);
      const { after } = await bench.ask({ sort: ['b'] });
      bench.msPerLook = 1;
      const page = checked({ ...parseQuery({ sort: ['b'], limit: 5_000 }), after });
      await nextTurn();
      bench.parts.paging!.dropOldest();
      expect((await page).examined).to.equal(rowCount);
    });

    for (const sort of [['b'], ['-b']]) {
      it(`miss no row of ${sort} if the columns of a page push the index out of memory`, async () => {
        await fill([]);
        await pages(parseQuery({ sort }), 8);
        const { after } = await bench.ask({ sort });
        const { memory, parts } = bench;
        const cachedBytes = [...memory.caches].reduce((sum, { bytes }) => sum + bytes, 0);
        const liveBytes = Math.floor(memory.bytesMax * 0.9) - memory.usedBytes - cachedBytes;
        memory.add({ memory: { ...bench.store.memory, tableBytes: 0, indexBytes: 0, liveBytes } });
        bench.msPerLook = 1e-6;
        await checked({ ...parseQuery({ where: '{"a":3}', sort }), after });
        expect(parts.paging!.bytes).to.equal(0);
      });
    }

    it('miss no row if the columns of changed rows push the index out of memory', async () => {
      await fill([]);
      await pages(parseQuery({ sort: ['b'] }), 8);
      const { after } = await bench.ask({ sort: ['b'] });
      const { memory, parts } = bench;
      // The index lacks these rows, so the page begins with them.
      for (let i = 0; i < 64; i += 1) bench.write(keyOf(rowCount + i), JSON.stringify({ a: 3, b: rowCount + i }));
      const cachedBytes = [...memory.caches].reduce((sum, { bytes }) => sum + bytes, 0);
      const liveBytes = Math.floor(memory.bytesMax * 0.9) - memory.usedBytes - cachedBytes;
      memory.add({ memory: { ...bench.store.memory, tableBytes: 0, indexBytes: 0, liveBytes } });
      bench.msPerLook = 1e-6;
      await checked({ ...parseQuery({ where: '{"a":3}', sort: ['b'] }), after });
      expect(parts.paging!.bytes).to.equal(0);
    });

    it('make no index for a client with prefixes', async () => {
      await fill([]);
      await pages(View.ofKeys([Buffer.from('{')]).ask(parseQuery({ sort: ['b'] })), 6);
      expect(bench.parts.paging!.bytes).to.equal(0);
    });
  });
});

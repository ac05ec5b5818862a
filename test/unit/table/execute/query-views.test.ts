import { expect } from 'chai';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import type { QueryResult } from '../../../../src/table/execute/result.ts';
import { View } from '../../../../src/table/view.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { watchReads } from '../../../support/rigs/row-reads.ts';
import { until } from '../../../support/until.ts';

const J = JSON.stringify;
const group = '{"by":["c"],"values":{"sum":{"$sum":"b"}}}';
const queries: QueryTexts[] = [{ group }, { where: '{"c":1}', count: true }, { sort: ['-b'], limit: 5 }];
const keyOf = (owner: string, i: number): string => `{"id":"${owner}${i}"}`;
const viewOf = (owner: string): View => View.ofKeys([Buffer.from(`{"id":"${owner}`)]);
const told = ({ entries, after, count, groups, index, examined, notJson }: QueryResult) => ({
  entries: entries.map(([key, { latin1 }]) => `${key} ${latin1}`),
  after,
  count,
  groups,
  index,
  examined,
  notJson,
});

/** Each row of the owner `a` is followed by `others` rows of `b`. Some rows only look like JSON. */
function filled(own: number, others: number, indexes: string[][] = []): Promise<QueryBench> {
  const bench = new QueryBench();
  bench.indexes.set(indexes);
  for (let i = 0; i < own; i += 1) {
    bench.write(keyOf('a', i), J({ b: i, c: i % 3 }) + (i % 500 === 7 ? '}' : ''));
    for (let j = 0; j < others; j += 1) bench.write(keyOf('b', i * others + j), J({ b: i + 0.5, c: j }));
  }
  return bench.begin();
}

async function readsOf(bench: QueryBench, work: () => Promise<unknown>): Promise<number> {
  const { rows } = bench.parts;
  let reads = 0;
  watchReads(rows, () => {
    reads += 1;
  });
  await work();
  return reads;
}

describe('a query in a view', () => {
  it('tells the same through columns as by its keys, whatever others have', async () => {
    const benches = [await filled(1_100, 0), await filled(1_100, 3), await filled(1_100, 17)];
    for (const texts of queries) {
      const query = viewOf('a').ask(parseQuery(texts));
      const wanted = told(await benches[0]!.askRows(query));
      for (const bench of benches) expect(told(await bench.run(query, {})), J(texts)).to.deep.equal(wanted);
    }
  });

  it('reads hardly a row once it has columns, and decodes none of others', async () => {
    const bench = await filled(2_000, 2);
    const run = () => bench.run(viewOf('a').ask(parseQuery({ group })), {});
    await run();
    expect(await readsOf(bench, run)).to.be.below(20);
    expect(await readsOf(bench, () => bench.ask({ group }))).to.be.at.least(4_000);
  });

  it('does not see the row of another that has taken over an id', async () => {
    const bench = await filled(1_500, 1);
    const query = viewOf('a').ask(parseQuery({ count: true }));
    const { count } = await bench.run(query, {});
    for (let i = 100; i < 200; i += 1) bench.write(keyOf('a', i), null);
    bench.nowMs += 1_000;
    for (let pass = 0; pass < 2; pass += 1) while (!bench.store.sweep(bench.nowMs, 10_000));
    const { idEnd } = bench.parts.rows;
    for (let i = 0; i < 50; i += 1) bench.write(keyOf('c', i), '{}');
    expect(bench.parts.rows.idEnd).to.equal(idEnd);
    expect((await bench.run(query, {})).count).to.equal(count! - 100);
  });

  it('leaves an index that has most of its rows', async () => {
    const bench = await filled(22_000, 0, [['b']]);
    await until(() => bench.indexes.all[0]!.isBuilt, { pause: nextTurn });
    const ask = (where: string) => bench.run(viewOf('a').ask(parseQuery({ where, count: true })), {});
    expect(await ask('{"b":{"$gte":0}}')).to.include({ index: undefined, count: 22_000 - 44 });
    expect(await ask('{"b":{"$gte":17000}}')).to.include({ index: 'b', count: 5_000 - 10 });
    // These include the first keys, which must not stand for all.
    const first = await ask('{"$or":[{"b":{"$lt":2000}},{"b":{"$gte":10000,"$lt":13000}}]}');
    expect(first).to.include({ index: 'b', count: 5_000 - 10 });
    bench.indexes.stop();
  });

  for (const texts of [{ count: true }, { group: '{"values":{"count":{"$count":{}}}}' }]) {
    it(`counts no deleted spelling while the keys are indexed anew, with ${J(texts)}`, async () => {
      const bench = new QueryBench();
      for (let i = 0; i < 3_000; i += 1) bench.write(`{"shop":1,"item":${i}}`, J({ text: 'x'.repeat(500) }));
      for (let i = 0; i < 3_000; i += 2) bench.write(`{"shop": 1, "item": ${i}}`, null);
      await bench.begin();
      bench.msPerLook = 3;
      const running = bench.ask({ ...texts, where: '{"text":{"$exists":true}}' }, { columns: undefined });
      await nextTurn();
      bench.write('{"item":1,"shop":2}', '{}');
      expect(bench.keys.isBuilt).to.equal(false);
      const { count, groupedRows } = await running;
      expect(count ?? groupedRows).to.equal(1_500);
    });
  }
});

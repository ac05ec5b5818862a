import { expect } from 'chai';
import { type BoundView, NamedView } from '../../../../src/query/named-view.ts';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import type { QueryResult } from '../../../../src/table/execute/result.ts';
import { View } from '../../../../src/table/view.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { watchReads } from '../../../support/rigs/row-reads.ts';
import { until } from '../../../support/until.ts';

const J = JSON.stringify;
const told = ({ entries, after, count, groups }: QueryResult) => ({
  keys: entries.map(([key]) => String(key)),
  after,
  count,
  groups,
});

function viewOf(fields: readonly string[]): View {
  const named = new NamedView({ name: 'v', where: '{}', fields, relations: [] });
  return View.all.through(named.bind(undefined, undefined) as BoundView);
}

async function benchOf(rows: readonly string[], indexes: string[][] = []): Promise<QueryBench> {
  const bench = new QueryBench();
  bench.indexes.set(indexes);
  for (const [i, row] of rows.entries()) bench.write(`{"id":${i}}`, row);
  await bench.begin();
  await until(() => bench.indexes.all.every(({ isBuilt }) => isBuilt));
  return bench;
}

describe('a path inside a field of a view', () => {
  const view = viewOf(['address']);
  const where = '{"address.city":7}';
  const rows = Array.from({ length: 3_000 }, (_, i) => J({ address: { city: i % 1_000, 'post.code': i } }));

  it('uses an index, and reads besides only the rows in which it leads through a hidden member', async () => {
    const bench = await benchOf([...rows, '{"address.city":7}'], [['address.city'], ['address.post.code']]);
    const ask = (texts: QueryTexts) => bench.run({ ...parseQuery(texts), view }, {});
    expect(await ask({ where, count: true })).to.include({ count: 3, index: 'address.city', examined: 5 });
    expect(await ask({ where: '{"address.city":null}', count: true })).to.include({ count: 1, examined: 1 });
    expect(await ask({ where: '{"address.post.code":7}', count: true })).to.include({ count: 1, examined: 1 });
    bench.write('{"id":3000}', '{}');
    expect(await ask({ where, count: true })).to.include({ count: 3, examined: 3 });
  });

  it('uses a column until that gets the value of a hidden member', async () => {
    const bench = await benchOf(rows);
    const count = async () => (await bench.run({ ...parseQuery({ where, count: true }), view }, {})).count;
    await count();
    let reads = 0;
    watchReads(bench.parts.rows, () => {
      reads += 1;
    });
    expect([await count(), reads]).to.deep.equal([3, 0]);
    bench.write('{"id":3000}', '{"address.city":7}');
    expect([await count(), (await bench.ask({ where, count: true })).count]).to.deep.equal([3, 4]);
  });

  it('gives with indexes and columns what a table of the shown fields gives', async () => {
    const number = fc.nat(2);
    const listed = (item: fc.Arbitrary<unknown>) => fc.oneof(item, item, fc.array(item, { maxLength: 2 }), number);
    const inB = listed(fc.record({ c: number }, { requiredKeys: [] }));
    const inA = listed(fc.record({ b: inB, 'b.c': number }, { requiredKeys: [] }));
    const row = fc.record({ a: inA, 'a.b': inB, 'a.b.c': number }, { requiredKeys: [] }).map((each) => J(each));
    const queries: QueryTexts[] = [
      ...[1, null, { $gte: 1 }, { $ne: 1 }].map((value) => ({ where: J({ 'a.b.c': value }), count: true })),
      ...['a.b.c', '-a.b.c'].map((field) => ({ sort: [field], limit: 2 })),
      { group: '{"by":["a.b.c"]}' },
    ];
    const rowLists = fc.array(row, { minLength: 1, maxLength: 3 });
    const property = fc.asyncProperty(rowLists, fc.constantFrom('a', 'a.b'), async (whole, field) => {
      const view = viewOf([field]);
      const shown = await benchOf(whole.map((each) => view.shownFields!.of(each)));
      for (const bench of [await benchOf(whole, [['a.b.c']]), await benchOf(whole)]) {
        for (const texts of queries) {
          const query = parseQuery(texts);
          const found = await bench.run({ ...query, view }, {});
          expect(told(found), J(texts)).to.deep.equal(told(await shown.askRows(query)));
        }
      }
    });
    await fc.assert(property, { numRuns: testCount(1_500) });
  });
});

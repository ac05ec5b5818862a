import { expect } from 'chai';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import type { QueryResult } from '../../../../src/table/execute/result.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';

/** These tables are large enough for a query to change its way of reading rows in the middle. */
describe('queries on many rows', () => {
  const keyOf = (i: number): string => `{"id":"${String(i).padStart(6, '0')}"}`;
  const shown = ({ entries, count, notJson }: QueryResult) => [entries.map(([key]) => `${key}`), count, notJson];
  async function filled(count: number, paddingWords: number): Promise<QueryBench> {
    const bench = new QueryBench();
    const pad = 'quick fox '.repeat(paddingWords);
    for (let i = 0; i < count; i += 1) {
      const row = {
        g: i % 10,
        w: 1,
        city: `city-${i % 300}`,
        note: [1_024, 1_030, 1_040].includes(i) ? 'needle' : 'x',
        pad,
      };
      const json = JSON.stringify(row).replace(i % 900 === 7 ? 'city-' : '\0', 'city\\u002d');
      // Rows with an expiry take the general way through the store.
      bench.write(keyOf(i), i % 5_000 === 4_999 ? json.slice(1) : json, 0, i % 3 === 0 ? 1e15 : undefined);
    }
    while (bench.store.repack(0));
    return bench.begin();
  }
  async function expectRight(bench: QueryBench, texts: QueryTexts): Promise<void> {
    expect(shown(await bench.ask(texts))).to.deep.equal(shown(await bench.askRows(parseQuery(texts))));
  }

  it('test the row at which they turn to columns by its own value', async () => {
    const bench = await filled(21_000, 0);
    const { entries } = await bench.ask({ where: '{"w":1,"$search":"needle"}', limit: 1 });
    expect(`${entries[0]![0]}`).to.equal(keyOf(1_024));
  });

  it('keep a packed row unpacked while columns decode it, and sift packed rows by a text', async () => {
    const bench = await filled(70_000, 20);
    expect(bench.store.rows!.arePacked).to.equal(true);
    await expectRight(bench, { where: '{"g":3,"$search":"fox"}', limit: 300 });
    await expectRight(bench, { where: '{"city":"city-7"}', count: true });
    expect(bench.columns.all.find(({ path }) => path.name === 'city')?.isBuilt).to.equal(false);
  });
});

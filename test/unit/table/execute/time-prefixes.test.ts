import { expect } from 'chai';
import { parseQuery, typedQuery } from '../../../../src/query/query.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { until } from '../../../support/until.ts';

const texts = [
  '10:15:30+02:00',
  '00:30:00+01:00',
  '23:30:00-05:00',
  '10:15:30',
  '9:05',
  '-01:30:00',
  '838:59:59',
  '2030-01-01T00:30:00+02:00',
  '1999-12-31T23:30:00-02:00',
  '2026-03-01 24:00-12:00',
  '2026-3-1T0:10+01',
  '2026-02-28t23:00-03:00',
  '2026-03-01Z',
  '0001-01-01 BC',
  '0044-03-15 BC',
  '9999-12-31T23:00:00-05:00',
  '+010000-01-01T00:00:00Z',
  '-0001-01-01',
  '12026-01-01',
  'infinity',
  '-Infinity',
  'n/a',
  '10 o’clock',
];

describe('$prefix on a field of times', () => {
  async function start(rows: readonly string[], indexes: string[][]) {
    const bench = new QueryBench(undefined, { at: 'time' });
    bench.indexes.set(indexes);
    await bench.fill(rows.length, (i) => ({ at: rows[i] }));
    await until(() => bench.indexes.all.every(({ isBuilt }) => isBuilt));
    return ($prefix: string) => {
      const query = parseQuery({ where: JSON.stringify({ at: { $prefix } }), count: true });
      return bench.run(typedQuery(query, bench.parts.format.types), {});
    };
  }

  for (const indexes of [[], [['at']]]) {
    it(`finds a time by each beginning of its text, ${indexes.length > 0 ? 'with' : 'without'} an index`, async () => {
      const ask = await start(texts, indexes);
      const prefixes = new Set(texts.flatMap((text) => [...text].map((_, end) => text.slice(0, end + 1))));
      for (const prefix of ['', ...prefixes, '08:15', '2029', ':', ':0']) {
        expect((await ask(prefix)).count, prefix).to.equal(texts.filter((text) => text.startsWith(prefix)).length);
      }
    });
  }

  it('reads few rows of an index for a prefix of digits', async () => {
    const days = Array.from({ length: 28 }, (_, i) => `2026-02-${String(i + 1).padStart(2, '0')}T12:00:00Z`);
    const ask = await start([...days, ...Array.from({ length: 900 }, (_, i) => `${100 + i}77`)], [['at']]);
    expect(await ask('2026-02-10')).to.include({ count: 1, examined: 3 });
    expect(await ask('400')).to.include({ count: 1, examined: 1 });
  });
});

import { expect } from 'chai';
import type { Bench, Measure } from '../../../bench/bench.ts';
import { inDigits, resultsOf, tableOf } from '../../../bench/summary.ts';

const run: Bench['run'] = async () => [];

function storeReport(measures: readonly Measure[]) {
  return { bench: { name: 'store', about: '', run }, measures };
}

const ours = { what: '1 M, arena, ordered: memory a key, with the index', unit: 'bytes', rounds: [100, 200] } as const;
const theirs = { what: '1 M, Redis: memory a key', unit: 'bytes', rounds: [200, 300] } as const;

describe('the summary of the benchmarks', () => {
  it('compares round by round, and more than 1 is better where less is better', () => {
    const [result, ...more] = resultsOf([storeReport([ours, theirs])], { Redis: '7' });
    expect(more).to.deep.equal([]);
    expect(result).to.deep.include({ other: 'Redis', figure: 150, ratios: [2, 1.5] });
  });

  it('leaves out programs that the machine lacks, and benches that did not run', () => {
    expect(resultsOf([storeReport([ours])], {})).to.deep.equal([]);
    expect(resultsOf([], { Redis: '7', etcd: '3' })).to.deep.equal([]);
  });

  it('does not leave out what a bench calls by another name by now', () => {
    expect(() => resultsOf([storeReport([ours])], { Redis: '7' })).to.throw('no measure is called "1 M, Redis: memory');
  });

  it('names what is compared, and the command, once for several programs', () => {
    const result = { what: 'Reads', bench: 'read', other: 'A', figure: 63_123, ratios: [0.9, 1, 1.2] };
    const [, , ...rows] = tableOf([result, { ...result, other: 'B', ratios: [2] }]);
    expect(rows).to.deep.equal([
      '| Reads | 63,100 | A | **1.0** | 0.90 – 1.2 | `npm run bench -- read` |',
      '|  |  | B | **2.0** |  |  |',
    ]);
  });

  it('gives few digits', () => {
    expect([0.404, 7.16, 9.99, 49.2, 99.7, 176, 12_345, 1_234_567].map(inDigits)).to.deep.equal([
      '0.40',
      '7.2',
      '10',
      '49',
      '99.7',
      '176',
      '12,300',
      '1,230,000',
    ]);
  });
});

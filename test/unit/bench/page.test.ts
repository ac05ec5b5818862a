import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { benchmarks as allBenchmarks } from '../../../bench/benchmarks/all.ts';
import { type Figure, inDigits, type Result } from '../../../bench/figures.ts';
import { filesOf, pageWith, readResults, rowsOf } from '../../../bench/page.ts';
import { pageUrl } from '../../../tools/write-docs.ts';

const reads: Figure = {
  what: 'Reads',
  unit: 'a second',
  rounds: { bitacora: [100, 200, 300], Slow: [10, 10, 900], Fast: [400, 400, 400] },
};

function resultOf(figure: Figure, changes: Partial<Result> = {}): Result {
  const run = { date: '2027-01-01', build: '1.0', machine: 'two processors', versions: { Fast: '7' }, seconds: 70 };
  return { ...run, figures: [figure], ...changes };
}

describe('a row of the benchmarks', () => {
  const rowOf = (figure: Figure): string => rowsOf('name', resultOf(figure))[0]!;

  it('names the peer with the best median, also if that peer wins', () => {
    expect(rowOf(reads)).to.equal('| Reads | 200 a second | Fast | 400 a second | **0.50** (0.25 – 0.75) | `name` |');
  });

  it('takes the lowest time for the best', () => {
    const rounds = { bitacora: [500], Slow: [9_000], Fast: [1_500] };
    expect(rowOf({ what: 'Start', unit: 'ms', rounds })).to.equal(
      '| Start | 500 ms | Fast | 1.5 s | **3.0** | `name` |',
    );
  });

  it("gives the range of bitacora's rounds if there is no peer", () => {
    const row = rowOf({ what: 'Delay', unit: 'ms', rounds: { bitacora: [41, 1_049, 24] } });
    expect(row).to.equal('| Delay | 41 ms (24 ms – 1.0 s) |  |  |  | `name` |');
  });

  it('has few digits', () => {
    const texts = [0.404, 7.16, 9.99, 99.7, 176, 12_345].map(inDigits);
    expect(texts).to.deep.equal(['0.40', '7.2', '10', '100', '176', '12,300']);
  });
});

describe('the page of the benchmarks', () => {
  const benchmarks = [{ name: 'a' }, { name: 'b' }, { name: 'large', isLarge: true }];
  const page = '<!-- Measured: -->\nold\n<!-- End. -->\n<!-- Measured by large: -->\nearlier\n<!-- End. -->\n';

  it('says which benchmarks have no figures, and keeps the part of a large one that has not run', () => {
    const text = pageWith(page, benchmarks, { a: resultOf(reads) });
    expect(text).to.include('no figures yet: `b`.').and.include('earlier').and.not.include('old');
  });

  it('puts a large benchmark into its own part', () => {
    const results = { large: resultOf(reads) };
    const [main, large] = pageWith(page, benchmarks, results).split('<!-- End. -->');
    expect(main).not.to.include('Reads');
    expect(large).to.include('Reads').and.not.include('earlier');
  });

  it('compares with each program in a table of its own, and takes no baseline for the fastest peer', () => {
    const rounds = { bitacora: [200], Redis: [100] };
    const results = { a: resultOf({ what: 'Reads', unit: 'a second', rounds, baselines: { copy: [250] } }) };
    const text = pageWith(`${page}\n<!-- All programs of a: -->\n<!-- End. -->`, benchmarks, results);
    expect(text).to.include('| Reads | 200 a second | Redis | 100 a second |');
    expect(text).to.include('| what | bitacora | copy | Redis |');
    expect(text).to.include('| Reads | 200 a second | 250 a second (**0.80**) | 100 a second (**2.00**) |');
  });

  it('names the version and machine of each benchmark if they differ, and no date or commit', () => {
    const other = resultOf(reads, { build: '1.1 (sources of commit abc)', machine: 'another' });
    expect(pageWith(page, benchmarks, { a: resultOf(reads), b: other }))
      .to.include('Measured with bitacora 1.0 on two processors: `a`.\nMeasured with bitacora 1.1 on another: `b`.')
      .and.not.match(/2027|abc/);
  });

  for (const [path, text] of Object.entries(filesOf(allBenchmarks, readResults()))) {
    it(`has the figures of results.json in ${path}`, () => {
      expect(readFileSync(pageUrl(path), 'utf8')).to.equal(text);
    });
  }
});

import { expect } from 'chai';
import { histogramLines } from '../../../../src/cli/data/past/report.ts';
import { Histogram } from '../../../../src/table/past/histogram.ts';
import { seededBytes } from '../../../support/generators/seeds.ts';

// All times count seconds.
describe('writes that stand out', () => {
  const hour = 3_600;
  const runs = 5;
  let state: number;
  beforeEach(() => {
    state = 1 + seededBytes(3).readUIntBE(0, 3);
  });

  function random(from: number, to: number, every: number): number[] {
    const times: number[] = [];
    for (let at = from; ; times.push(at)) {
      state = (state * 48_271) % 2_147_483_647;
      at -= every * Math.log(state / 2_147_483_647);
      if (at >= to) return times;
    }
  }
  const even = (from: number, to: number, every: number): number[] =>
    Array.from({ length: Math.round((to - from) / every) }, (_, i) => from + i * every);
  function histogramOf(span: number, ...times: number[][]): Histogram {
    const histogram = new Histogram(0, 1_000 * span);
    for (const at of times.flat()) histogram.add(1_000 * at);
    return histogram;
  }
  function burstsOf(span: number, ...times: number[][]) {
    const { bursts } = histogramOf(span, ...times).result(24, true);
    return bursts.map(({ fromMs, toMs }) => ({ from: fromMs / 1_000, to: toMs / 1_000 }));
  }

  const deploys: Record<string, [spare: number, (start: number) => number[]]> = {
    '1,000 writes at once': [10, (start) => even(start, start + 0.5, 0.0005)],
    '3 writes a second': [300, (start) => even(start, start + 333, 1 / 3)],
    '40 writes in 40 s': [400, (start) => even(start, start + 40, 1)],
    'a write every 5 s for an hour': [900, (start) => even(start, start + hour, 5)],
    'random writes for an hour': [900, (start) => random(start, start + hour, 5)],
    'a batch every 30 s': [400, (start) => even(start, start + 600, 30).flatMap((at) => even(at, at + 0.5, 0.01))],
    'five writes every 10 s': [400, (start) => even(start, start + 600, 10).flatMap((at) => even(at, at + 0.5, 0.1))],
    'writes with a pause': [300, (start) => [start, start + 260].flatMap((at) => even(at, at + 200, 1 / 3))],
  };
  for (const [name, [spare, deployAt]] of Object.entries(deploys)) {
    it(`has all of ${name}, beside a sale a minute`, () => {
      for (const start of [0, 600.7, 5 * hour]) {
        for (const after of start === 0 ? [600, 3 * hour] : [1, 600, 3 * hour]) {
          for (let run = 0; run < runs; run += 1) {
            const deploy = deployAt(start);
            const [first, last] = [deploy[0]!, deploy.at(-1)!];
            const bursts = burstsOf(last + after, deploy, random(0, last + after, 60));
            const facts = JSON.stringify({ run, first, last, after, bursts });
            expect(bursts, facts).to.have.length(1);
            expect(bursts[0]!.from, facts).to.be.within(first - spare, first);
            expect(bursts[0]!.to, facts).to.be.within(last + 0.0001, last + spare);
          }
        }
      }
    });
  }

  it('has nothing in steady random writes, at any rate', () => {
    for (const every of [0.01, 0.1, 1, 5, 60, hour]) {
      for (const writes of [30, 300, 3_000]) {
        for (let run = 0; run < runs; run += 1) {
          const span = every * writes;
          expect(burstsOf(span, random(0, span, every)), `${writes} writes, every ${every} s`).to.deep.equal([]);
        }
      }
    }
  });

  const job = even(30, 2 * hour + 30, 60).flatMap((at) => even(at, at + 1, 0.01));

  it('has only the deploy beside a job that writes as fast every minute', () => {
    expect(burstsOf(2 * hour, job, even(4_010, 4_020, 0.01))).to.deep.equal([{ from: 4_010, to: 4_020 }]);
  });

  it('has a deploy that takes a third of the busy hours', () => {
    const sales = [even(0, 30_000, 500), even(30_000, 36_000, 5)];
    const { from, to } = burstsOf(36_000, ...sales, even(32_000, 34_000, 1 / 3)).at(-1)!;
    expect(from).to.be.within(31_950, 32_000);
    expect(to).to.be.within(34_000, 34_050);
  });

  it('says that a peak lies within the stretch before it', () => {
    const writes = histogramOf(hour, even(1_000, 1_100, 0.1), even(1_050, 1_051, 0.001)).result(24, true);
    expect(histogramLines(writes, 'UTC').join()).to.match(/2,000 writes stand out, .*stand out among those 2,000/);
  });

  it('has a deploy that still runs on a silent table', () => {
    expect(burstsOf(4_200, even(hour, 4_200, 0.02))).to.deep.equal([{ from: hour, to: 4_200 }]);
  });

  it('warns of no time within a regular job, or within the life of a young table', () => {
    for (const times of [job, even(hour, 2 * hour, 0.5), even(hour, 2 * hour - 5, 0.1)]) {
      expect(histogramOf(2 * hour, times).burstAcross(5_000_000)).to.equal(undefined);
    }
  });

  it('has only the deploy if the table is younger than the range', () => {
    const bursts = burstsOf(9 * hour, even(8 * hour, 9 * hour, 0.5), even(30_000, 30_010, 0.01));
    expect(bursts).to.deep.equal([{ from: 29_999, to: 30_011 }]);
  });
});

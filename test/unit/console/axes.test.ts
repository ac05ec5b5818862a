import { expect } from 'chai';
import { durationTick, numberTick, timeTicks, valueTicks } from '../../../src/console/base/axes.ts';
import { DisplayZone, dayMs, utc } from '../../../src/console/base/time.ts';
import { tickFormat } from '../../../src/console/sql/chart.ts';

describe("the axes of the console's charts", () => {
  const madrid = new DisplayZone('Europe/Madrid');
  const labels = (from: string, to: string, zone: DisplayZone, widthPx: number) =>
    timeTicks([Date.parse(from), Date.parse(to)], zone, widthPx).map(({ text }) => text);

  it('have round values that include zero', () => {
    expect(valueTicks([3, 113], 4)).to.deep.equal([0, 50, 100, 150]);
    expect(valueTicks([0.1 + 0.2], 4)).to.deep.equal([0, 0.1, 0.2, 0.3]);
    expect(valueTicks([-12, 47], 5)).to.deep.equal([-20, 0, 20, 40, 60]);
    expect(valueTicks([-7, -3], 5)).to.deep.equal([-8, -6, -4, -2, 0]);
    expect(valueTicks([-1, 999], 2)).to.deep.equal([-1000, 0, 1000]);
  });

  it('have whole numbers for counts, and a range even without values', () => {
    expect(valueTicks([1], 4, true)).to.deep.equal([0, 1]);
    expect(valueTicks([], 4, true)).to.deep.equal([0, 1]);
    expect(valueTicks([5e-324], 4)).to.deep.equal([0, 5e-324]);
  });

  it('write values briefly, with their unit', () => {
    expect([0.005, 1500, -2e6, 2e-7].map(numberTick)).to.deep.equal(['0.005', '1.5K', '-2M', '2E-7']);
    expect([0.5, 500, 1500].map(durationTick)).to.deep.equal(['0.5 ms', '500 ms', '1.5 s']);
    const ticks = ['sent_bytes', 'avg_ms', 'tookMs', 'items'].map((name) => tickFormat(name)(2000));
    expect(ticks).to.deep.equal(['2 kB', '2 s', '2 s', '2K']);
  });

  it('name the days of a week, at midnight in the zone', () => {
    const week = ['2026-12-20T23:00Z', '2026-12-27T22:00Z'] as const;
    expect(labels(...week, madrid, 480)).to.deep.equal([21, 22, 23, 24, 25, 26, 27].map((day) => `Dec ${day}`));
    expect(labels(...week, madrid, 240)).to.have.length.within(3, 4);
    expect(timeTicks(week.map(Date.parse), madrid, 480)[0]?.share).to.equal(0);
  });

  it('name the day of a span within it, and no hours between days', () => {
    const hours = labels('2026-12-24T09:40Z', '2026-12-24T13:30Z', utc, 240);
    expect(hours).to.deep.equal(['Dec 24 10:00', '11:00', '12:00', '13:00']);
    expect(labels('2026-12-24', '2026-12-26', utc, 1080)).to.deep.equal(['Dec 24', 'Dec 25']);
  });

  it('have at least one time, and room between times, at any span and across a clock change', () => {
    const change = Date.parse('2026-03-29T01:00Z');
    for (let spanMs = 3000; spanMs < 300 * 365 * dayMs; spanMs *= 1.3) {
      for (const widthPx of [240, 720]) {
        const ticks = timeTicks([change - Math.round(spanMs / 2), change + Math.round(spanMs / 2)], madrid, widthPx);
        const gapsPx = ticks.slice(1).map(({ share }, at) => ((share - ticks[at]!.share) * widthPx) / 100);
        expect(ticks.length, `${spanMs} ms`).to.be.at.least(widthPx / 240);
        expect(Math.min(...gapsPx), `${spanMs} ms`).to.be.above(46);
      }
    }
  });
});

import { expect } from 'chai';
import { barChart, ticksFor } from '../../../bench/bar-chart.ts';

describe('the bar chart of the benchmarks', () => {
  it('has round numbers at its axis, around all ratios and 1', () => {
    expect(ticksFor([0.3, 3])).to.deep.equal([0.2, 0.5, 1, 2, 5]);
    expect(ticksFor([5, 49])).to.deep.equal([0.5, 1, 2, 5, 10, 20, 50]);
    expect(ticksFor([0.011])).to.deep.equal([0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2]);
    expect(ticksFor([])).to.deep.equal([0.5, 1, 2]);
  });

  it('draws bars from 1, as long to the left for a half as to the right for 2', () => {
    const bars = [
      { name: 'slower', ratio: 2, label: '2.0' },
      { name: 'faster', ratio: 0.5, label: '0.50' },
      { name: 'much slower', ratio: 4, label: '4.0' },
    ];
    const svg = barChart(bars.map((bar) => ({ ...bar, peer: 'Redis' })));
    const found = [...svg.matchAll(/<rect class="(above|below)" x="([\d.]+)" y="\d+" width="([\d.]+)"/g)];
    const [two, half, four] = found.map(([, kind, x, width]) => ({ kind, x: Number(x), width: Number(width) }));
    expect([two!.kind, half!.kind, four!.kind]).to.deep.equal(['above', 'below', 'above']);
    expect(half!.width).to.be.closeTo(two!.width, 0.2);
    expect(four!.width).to.be.closeTo(2 * two!.width, 0.2);
    expect(half!.x + half!.width).to.be.closeTo(two!.x, 0.2);
  });

  it('takes names as text, whatever they have in them', () => {
    const svg = barChart([{ name: 'a < b', peer: 'x & y', ratio: 1, label: '>' }]);
    expect(svg).to.include('a &lt; b').and.include('x &amp; y').and.include('&gt;');
  });
});

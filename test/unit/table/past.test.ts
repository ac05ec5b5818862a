import { expect } from 'chai';
import type { StretchRequest } from '../../../src/kafka/log.ts';
import { PartitionReader } from '../../../src/kafka/read/partition-reader.ts';
import { commandLine } from '../../../src/runtime/shell-words.ts';
import { Histogram } from '../../../src/table/past/histogram.ts';

describe('a strict backward read', () => {
  it('leaves out what it has fetched before it saw a hole, because the cleaner may have removed that meanwhile', async () => {
    const fetchStretch = async ({ from }: StretchRequest) => ({
      first: from,
      next: from + 10,
      batches: [],
      bytes: 1,
      fetchedBytes: 1,
      hasHoles: from === 10,
    });
    const reader = new PartitionReader({ fetchStretch, ends: async () => [] }, 0);
    expect(await reader.last({ from: 0, to: 30 }, 1e6)).to.include({ from: 0, to: 30 });
    expect(await reader.last({ from: 0, to: 30 }, 1e6, { isStrict: true })).to.include({ from: 10, to: 30 });
  });
});

describe('the histogram of writes', () => {
  const hourMs = 3_600_000;
  const steady = (hours: number): Histogram => {
    const histogram = new Histogram(0, hours * hourMs);
    for (let ms = 0; ms < hours * hourMs; ms += 500) histogram.add(ms);
    return histogram;
  };

  it('has no burst in steady writes, and counts all of them in few bars', () => {
    const { bars, bursts } = steady(24).result(24, true);
    expect([bars.length, bars[0], bursts]).to.deep.equal([24, { fromMs: 0, toMs: hourMs, writes: 7_200 }, []]);
  });

  it('finds bursts with their thin edges and a short pause', () => {
    const histogram = steady(1);
    for (const [second, writes] of [
      [99, 1],
      [100, 500],
      [103, 400],
      [104, 2],
      [900, 100],
    ]) {
      for (let i = 0; i < writes!; i += 1) histogram.add(1_000 * second!);
    }
    expect(histogram.result(60, true).bursts).to.deep.equal([
      { fromMs: 99_000, toMs: 105_000, writes: 915 },
      { fromMs: 899_000, toMs: 902_000, writes: 106 },
    ]);
  });
});

describe('the command that finishes an undo', () => {
  it('quotes its values for a shell', () => {
    const flags = {
      since: '0:1,1:2',
      prefix: "-it's",
      where: ['a>1', 'b=2'],
      author: undefined,
      yes: true,
      json: false,
    };
    expect(commandLine(['undo'], flags)).to.equal(
      "bitacora undo --since 0:1,1:2 --prefix='-it'\\''s' --where 'a>1' --where b=2 --yes",
    );
  });
});

import { expect } from 'chai';
import { Path } from '../../../../src/formats/documents/path.ts';
import type { Cache } from '../../../../src/table/memory/memory-budget.ts';
import { mebibyte, QueryBench } from '../../../support/rigs/query-bench.ts';

/**
 * Adds a cache that takes all room but `freeBytes`, and that is dropped before any column. Returns whether it is still
 * there.
 */
function fillRoom({ memory }: QueryBench, freeBytes: number): () => boolean {
  const cache: Cache = {
    bytes: memory.roomBytes - freeBytes,
    oldestUseMs: -1,
    dropOldest: () => void memory.caches.delete(cache),
  };
  memory.caches.add(cache);
  return () => memory.caches.has(cache);
}

describe('caches give way to memory that grows without a write:', () => {
  it('the columns of a single row', async () => {
    const bench = await new QueryBench(4 * mebibyte).fill(10, (a) => ({ a }));
    const isKept = fillRoom(bench, 10_000);
    const scan = bench.columns.scan({ op: 'and', args: [] }, [], [Path.of('a')])!;
    expect(isKept()).to.equal(true);
    expect(scan.one(3)!.count).to.equal(1);
    expect(isKept()).to.equal(false);
  });
});

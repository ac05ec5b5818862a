import { deepStrictEqual } from 'node:assert/strict';
import { IdSet } from '../../../src/store/id-set.ts';

describe('a set of ids', () => {
  it('adds a range with any bounds, unless it has one of its ids', () => {
    const ids = Array.from({ length: 26 }, (_, id) => id);
    for (const [start, end] of ids.flatMap((start) => ids.slice(start).map((end) => [start, end] as const))) {
      const range = ids.slice(start, end);
      for (const present of [0, 7, 8, 12, 24]) {
        const set = new IdSet(Buffer.alloc(0));
        set.add(present);
        const isFree = !range.includes(present);
        const expected = ids.filter((id) => id === present || (isFree && range.includes(id)));
        deepStrictEqual([set.addRange(start, end), ids.filter((id) => set.has(id))], [isFree, expected]);
      }
    }
  });
});

import { expect } from 'chai';
import { deferred } from '../../../src/runtime/promises.ts';
import type { Row } from '../../../src/table/keys/row.ts';
import { RowTurns } from '../../../src/table/keys/row-turns.ts';

describe('the queue of writes to a row', () => {
  it('looks an outdated row up again, also while an earlier write to the same bytes is under way', async () => {
    const newRow = (): Row => ({ key: Buffer.from('key'), value: 'row', spellings: [] });
    const [outdated, present] = [newRow(), newRow()];
    const turns = new RowTurns();
    const earlier = deferred();
    const work = { rows: [outdated], needsRowsAlone: () => false, find: async () => [present] };
    void turns.take({ ...work, run: () => earlier.promise });
    expect(await turns.take({ ...work, mayBeOld: true, run: async ([row]) => row })).to.equal(present);
    earlier.resolve();
  });
});

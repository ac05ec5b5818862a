import { expect } from 'chai';
import { deferred } from '../../../src/runtime/promises.ts';
import type { Row } from '../../../src/table/keys/row.ts';
import { RowTurns } from '../../../src/table/keys/row-turns.ts';
import { idle } from '../../support/until.ts';

const newRow = (key = 'key'): Row => ({ key: Buffer.from(key), value: 'row', spellings: [] });

describe('the queue of writes to a row', () => {
  it('looks an outdated row up again, also while an earlier write to the same bytes is under way', async () => {
    const [outdated, present] = [newRow(), newRow()];
    const turns = new RowTurns();
    const earlier = deferred();
    const work = { rows: [outdated], needsRowsAlone: () => false, find: async () => [present] };
    void turns.take({ ...work, run: () => earlier.promise });
    expect(await turns.take({ ...work, mayBeOld: true, run: async ([row]) => row })).to.equal(present);
    earlier.resolve();
  });

  it('lets a write wait for the earlier one if the new look-up finds the row under other bytes', async () => {
    const turns = new RowTurns();
    const earlier = deferred();
    const events: string[] = [];
    const work = { rows: [newRow()], needsRowsAlone: () => false, find: async () => [newRow('other')] };
    void turns.take({ ...work, run: () => earlier.promise });
    const later = turns.take({ ...work, mayBeOld: true, run: async () => events.push('the later write begins') });
    await idle();
    events.push('the earlier write ends');
    earlier.resolve();
    await later;
    expect(events).to.deep.equal(['the earlier write ends', 'the later write begins']);
  });
});

import { expect } from 'chai';
import { deferred } from '../../../../src/runtime/promises.ts';
import type { Row } from '../../../../src/table/keys/row.ts';
import { RowTurns } from '../../../../src/table/keys/row-turns.ts';
import { idle } from '../../../support/until.ts';

const newRow = (key = 'key'): Row => ({ key: Buffer.from(key), value: 'row', spellings: [] });

describe('the queue of writes to a row', () => {
  it('looks an outdated row up again, also while an earlier write to the same bytes is under way', async () => {
    const outdated = newRow();
    const present = newRow();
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

  /**
   * Queues writes behind one to `key`. Each write's look-up returns its bytes in `foundAs`, or fails if they are
   * undefined. A write runs until the test ends it.
   */
  function queueBehindOne(foundAs: readonly (string | undefined)[]) {
    const turns = new RowTurns();
    const begun: number[] = [];
    const ends = ['key', ...foundAs].map((key, i) => {
      const { promise, resolve } = deferred();
      const find = async () => (key === undefined ? Promise.reject(new Error('no look-up')) : [newRow(key)]);
      const run = () => {
        begun.push(i);
        return promise;
      };
      turns.take({ rows: [newRow()], needsRowsAlone: () => false, mayBeOld: i > 0, find, run }).catch(() => {});
      return resolve;
    });
    async function begunAfter(...ended: number[]): Promise<number[]> {
      for (const i of ended) ends[i]!();
      await idle();
      return begun;
    }
    return { turns, begunAfter };
  }

  it('sends the queued writes together again once they all go to the new bytes of their row', async () => {
    const { turns, begunAfter } = queueBehindOne(['other', 'other', 'other']);
    expect(await begunAfter()).to.deep.equal([0]);
    expect(await begunAfter(0)).to.deep.equal([0, 1, 2, 3]);
    expect([turns.isOpen(newRow('other')), turns.isOpen(newRow())]).to.deep.equal([true, false]);
  });

  it('lets a write to the former bytes wait for those that went to the new ones', async () => {
    const { begunAfter } = queueBehindOne(['other', 'other', 'key']);
    expect(await begunAfter(0, 2)).to.deep.equal([0, 1, 2]);
    expect(await begunAfter(1)).to.deep.equal([0, 1, 2, 3]);
  });

  it('keeps that order across a write whose look-up has failed', async () => {
    const { begunAfter } = queueBehindOne(['other', undefined, 'key']);
    expect(await begunAfter(0)).to.deep.equal([0, 1]);
    expect(await begunAfter(1)).to.deep.equal([0, 1, 3]);
  });

  it('lets later writes wait for a batch that finds its row under two spellings', async () => {
    const turns = new RowTurns();
    const batch = deferred();
    const work = { rows: [newRow(), newRow()], needsRowsAlone: () => false, mayBeOld: true };
    void turns.take({ ...work, find: async () => [newRow('other'), newRow()], run: () => batch.promise });
    await idle();
    expect([turns.isOpen(newRow('other')), turns.isOpen(newRow())]).to.deep.equal([false, false]);
    batch.resolve();
  });
});

import { expect } from 'chai';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import type { Rows } from '../../../../src/store/rows.ts';
import { Backlog } from '../../../../src/table/index/backlog.ts';

describe('queries that wait for the backlog of indexes', () => {
  it('leave it the turns that it needs, and then go on in separate turns', async () => {
    const keys = 10;
    const queries = 100;
    let nowMs = 0;
    const backlog = new Backlog({} as Rows, { ...systemClock, monotonicMs: () => nowMs });
    backlog.offer(0, true);
    nowMs = 100;
    for (let id = 0; id < keys; id += 1) expect(backlog.offer(id, true)).to.equal(true);
    let turns = 0;
    let counting = setImmediate(function count() {
      turns += 1;
      counting = setImmediate(count);
    });
    const waits = Array.from({ length: queries }, () => backlog.workedOff(30_000).then(() => turns));
    for (const _ of backlog.take()) await nextTurn();
    const workTurns = turns;
    const endTurns = new Set(await Promise.all(waits));
    clearImmediate(counting);
    expect(workTurns).to.be.below(3 * keys + queries);
    expect(endTurns.size).to.equal(queries);
  });
});

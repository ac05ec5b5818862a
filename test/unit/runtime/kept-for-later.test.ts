import { expect } from 'chai';
import { BufferPool } from '../../../src/kafka/protocol/buffer-pool.ts';
import { type OpenBatch, RecentBatches } from '../../../src/kafka/read/recent-batches.ts';
import { nextTurn } from '../../../src/runtime/turns.ts';
import { WorkingMemory } from '../../../src/runtime/working-memory.ts';
import type { Streak } from '../../../src/table/protocol/operation.ts';
import { Streaks } from '../../../src/table/write/streaks.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';

describe('what a node keeps for later requests', () => {
  const bytesMax = 1024 * 1024;
  let clock: FakeClock;
  let account: WorkingMemory;

  beforeEach(() => {
    clock = new FakeClock();
    account = new WorkingMemory(bytesMax, clock);
  });

  function crowd(): Promise<void> {
    account.open('live').resize(bytesMax);
    return nextTurn();
  }

  it('loses idle buffers before a larger cache', async () => {
    const pool = new BufferPool(bytesMax, clock, account);
    pool.give(pool.take(bytesMax / 4));
    account.open('caches', { giveWay: () => {} }).resize(bytesMax);
    await nextTurn();
    expect([pool.idleBytes, account.bytesOf('caches')]).to.deep.equal([0, bytesMax]);
  });

  it('fetches a batch again once it has given way', async () => {
    const batches = new RecentBatches(clock, account);
    const fetch = async () =>
      ({ header: { baseOffset: 0, lastOffset: 9 }, bytes: Buffer.alloc(bytesMax / 2) }) as OpenBatch;
    const first = await batches.at('a', 1, true, fetch);
    expect((await batches.at('a', 2, true, fetch)) === first).to.equal(true);
    await crowd();
    expect((await batches.at('a', 2, false, fetch)) === first).to.equal(false);
    await clock.pass(60_000);
    expect(account.bytesOf('caches')).to.equal(0);
  });

  it('forgets streaks', async () => {
    const streaks = new Streaks(clock, account);
    streaks.join('a', { terms: 'x'.repeat(bytesMax / 2) } as Streak);
    await crowd();
    expect(streaks.isEmpty).to.equal(true);
    await clock.pass(60_000);
    expect(account.bytesOf('caches')).to.equal(0);
  });
});

import { expect } from 'chai';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { WaitingWatchers } from '../../../../src/table/watch/waiting-watchers.ts';
import type { WatchPosition } from '../../../../src/table/watch/watch-position.ts';

describe('a watcher that waits for many names', () => {
  it('is ended once, however many of them change', async () => {
    const watchers = new WaitingWatchers();
    const names = ['a', 'b', 'c'];
    let ends = 0;
    const cancel = () => {
      ends += 1;
    };
    const clock = { ...systemClock, after: () => cancel };
    const waiting = watchers.wait({ names }, clock, 1_000);
    for (const name of names) watchers.wake(name, {} as WatchPosition);
    await waiting;
    expect([ends, watchers.size]).to.deep.equal([1, 0]);
  });
});

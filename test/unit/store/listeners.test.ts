import { expect } from 'chai';
import { Listeners } from '../../../src/store/listeners.ts';

describe('the listeners of a table', () => {
  it('hear of all keys, or of those that they name, until they leave', () => {
    const listeners = new Listeners();
    const heard = [] as string[];
    const join = (who: string, names?: string[]) =>
      listeners.add({ arrived: () => heard.push(who), cleared: () => heard.push(`${who} cleared`) }, names);
    const stops = [join('all'), join('a', ['a']), join('b', ['b'])];
    listeners.arrived(Buffer.from('ab'), 1, 2);
    stops[2]!();
    listeners.arrived(Buffer.from('ab'), 1, 2);
    listeners.tell('cleared');
    expect(heard).to.deep.equal(['all', 'b', 'all', 'all cleared', 'a cleared']);
    for (const stop of stops) stop();
    expect([listeners.awaitArrivals, listeners.all.size]).to.deep.equal([false, 0]);
  });

  it('may come and go by tens of thousands, as the prefixes of clients do', () => {
    const listeners = new Listeners();
    expect(listeners.withChanged).to.have.length(0);
    const stops = Array.from({ length: 50_000 }, () => listeners.add({ changed: () => {} }));
    expect(listeners.withChanged).to.have.length(50_000);
    for (const stop of stops.slice(1)) stop();
    expect(listeners.withChanged).to.have.length(1);
  });

  it('all hear of a change during which one of them leaves', () => {
    const listeners = new Listeners();
    const heard: string[] = [];
    const stop = listeners.add({ batchEnded: () => stop() });
    listeners.add({ batchEnded: () => heard.push('second') });
    listeners.endBatch();
    expect([heard, listeners.with.batchEnded.length]).to.deep.equal([['second'], 1]);
  });
});

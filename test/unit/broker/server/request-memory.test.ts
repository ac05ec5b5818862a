import { expect } from 'chai';
import { type RequestHolder, RequestMemory } from '../../../../src/broker/server/request-memory.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

const mebibyte = 1024 * 1024;

describe('the memory of unfinished requests', () => {
  const clock = new FakeClock();
  let memory: RequestMemory;
  beforeEach(() => {
    memory = new RequestMemory(clock);
  });

  /** A connection with a request that has arrived as far as a test says, in mebibytes. */
  class Sender implements RequestHolder {
    isBusy = false;
    mayRead = true;
    isClosed = false;
    #held = 0;
    #missing = 0;

    has(held: number, missing = 1): void {
      this.#held = held;
      this.#missing = missing;
      this.steer();
    }
    steer(): void {
      const heldBytes = this.#held * mebibyte;
      const missingBytes = this.#missing * mebibyte;
      this.mayRead = memory.hold(this, { heldBytes, missingBytes, arrivedBytes: heldBytes });
    }
    close(): void {
      this.isClosed = true;
      this.has(0);
    }
  }
  const senders = (count: number) => Array.from({ length: count }, () => new Sender());

  it('is for one after the other when it is full, first for those that need the least', () => {
    const [large, medium, small] = senders(3) as [Sender, Sender, Sender];
    large.has(5, 20);
    medium.has(3, 10);
    expect([large.mayRead, medium.mayRead]).to.deep.equal([true, true]);
    large.has(6, 19);
    expect([large.mayRead, medium.mayRead]).to.deep.equal([false, true]);
    small.has(1, 1);
    medium.has(4, 9);
    expect([large.mayRead, medium.mayRead, small.mayRead]).to.deep.equal([false, false, true]);
    small.has(0);
    expect([large.mayRead, medium.mayRead]).to.deep.equal([false, true]);
    medium.has(0);
    expect(large.mayRead).to.equal(true);
  });

  it('is not kept for a request that waits for an earlier one', () => {
    const [busy, idle] = senders(2) as [Sender, Sender];
    busy.isBusy = true;
    busy.has(8);
    idle.has(1);
    busy.steer();
    expect([busy.mayRead, idle.mayRead]).to.deep.equal([false, true]);
  });

  it('is taken from those that do not send the rest, if others need it', async () => {
    const [silent, slow, honest] = senders(3) as [Sender, Sender, Sender];
    silent.has(4);
    slow.has(4);
    await clock.pass(60_000);
    expect([silent.isClosed, slow.isClosed]).to.deep.equal([false, false]);
    honest.has(1);
    expect(honest.mayRead).to.equal(false);
    await clock.pass(1_000);
    slow.has(4.01);
    await clock.pass(1_000);
    expect([silent.isClosed, slow.isClosed, honest.isClosed]).to.deep.equal([true, false, false]);
    expect(honest.mayRead).to.equal(true);
  });

  it('is not taken from one that had to wait itself', async () => {
    const [first, second] = senders(2) as [Sender, Sender];
    first.has(4, 5);
    second.has(5, 6);
    await clock.pass(1_000);
    second.has(4, 1);
    first.has(4.01, 4.99);
    expect(first.mayRead).to.equal(false);
    await clock.pass(999);
    second.has(0);
    expect(first.mayRead).to.equal(true);
    second.has(5, 6);
    await clock.pass(1);
    expect([first.isClosed, second.isClosed]).to.deep.equal([false, false]);
  });

  it('has an end, however many connections have a small part', () => {
    const all = senders(64);
    for (const each of all) each.has(1);
    const large = new Sender();
    large.has(100);
    expect([...all, large].filter(({ isClosed }) => isClosed)).to.have.length(0);
    large.has(0);
    new Sender().has(1);
    new Sender().has(1);
    expect(all.filter(({ isClosed }) => isClosed)).to.have.length(1);
  });
});

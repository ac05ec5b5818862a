import { expect } from 'chai';
import { nextTurn } from '../../../src/runtime/turns.ts';
import {
  type Holder,
  overdraftBytes,
  type Part,
  type Step,
  stalledMs,
  WorkingMemory,
} from '../../../src/runtime/working-memory.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { slowReader, wantRoom } from '../../support/rigs/full-account.ts';

describe('working memory', () => {
  let clock: FakeClock;
  let account: WorkingMemory;
  let ended: string[];

  beforeEach(() => {
    clock = new FakeClock();
    account = new WorkingMemory(1_000, clock);
    ended = [];
  });

  async function hold(user: string, bytes: number, part: Part = 'connections', more: Holder = {}): Promise<void> {
    account.open(part, { user: () => user, giveWay: () => ended.push(`${user} ${bytes}`), ...more }).resize(bytes);
    await nextTurn();
  }

  it('takes many live results for a steady load, and large requests beside them for a busy one', () => {
    const loads: string[] = [];
    account = new WorkingMemory(2 ** 30, clock);
    account.onLoad = (load) => loads.push(load);
    const [live, queries] = [account.open('live'), account.open('queries')];
    live.resize(45 * 2 ** 20);
    for (const mebibytes of [20, 30, 20, 30, 0]) queries.resize(mebibytes * 2 ** 20);
    live.release();
    expect(loads).to.deep.equal(['steady', 'busy', 'steady', 'light']);
  });

  it('takes memory from the user who holds most, and not from the largest or the latest holder', async () => {
    for (const bytes of [200, 250, 150]) await hold('ana', bytes);
    await hold('bob', 400, 'log');
    expect(ended).to.deep.equal([]);
    await hold('eve', 10);
    expect(ended).to.deep.equal(['ana 250']);
    expect([account.bytesOf('connections'), account.bytesOf('log')]).to.deep.equal([360, 400]);
  });

  it("ends a user's old holder before a larger one that is new", async () => {
    await hold('ana', 200);
    await clock.pass(5_000);
    await hold('ana', 900);
    expect(ended).to.deep.equal(['ana 200']);
  });

  it('ends nothing for bookkeeping, however much of it there is', async () => {
    account.open('bookkeeping').resize(5_000);
    for (const user of ['ana', 'bob']) await hold(user, 450, 'log');
    expect([ended, account.isFull, account.bytesOf('bookkeeping')]).to.deep.equal([[], false, 5_000]);
  });

  const roomFor = (user: string, step: Step = 'request') => account.room(user, step, () => false);
  const moving: Holder = { activity: () => clock.monotonicMs() };

  it('slows the user who holds most while its clients move, and ends nothing', async () => {
    await hold('bob', 300, 'log');
    await hold('eve', 100, 'connections', moving);
    const output = account.open('connections', { ...moving, user: () => 'ana', giveWay: () => ended.push('ana') });
    output.resize(2_000);
    await nextTurn();
    let started = 0;
    const start = (): void => {
      started += 1;
      output.add(400);
    };
    for (let i = 0; i < 5; i += 1) void roomFor('ana')!.then(start);
    await clock.pass(2 * stalledMs);
    expect([started, ended, roomFor('bob'), roomFor('eve')]).to.deep.equal([0, [], undefined, undefined]);
    output.release();
    await nextTurn();
    expect(started).to.equal(2);
  });

  it('ends a stalled holder, but does not blame it for the time in which the node was busy', async () => {
    await hold('ana', 200, 'connections', { activity: () => 7 });
    await hold('ana', 900, 'connections', moving);
    wantRoom(account, 'ana');
    await clock.leap(2 * stalledMs);
    expect(ended).to.deep.equal([]);
    await clock.pass(stalledMs);
    expect(ended).to.deep.equal(['ana 200']);
  });

  const idle: Holder = { activity: () => 7, mayExceedAlone: true };

  it('neither slows nor ends the only connection, whatever its calls and pages take', async () => {
    account.open('pages').resize(200);
    await hold('ana', 2_000, 'connections', idle);
    expect([roomFor('ana'), roomFor('ana', 'response')]).to.deep.equal([undefined, undefined]);
    await clock.pass(2 * stalledMs);
    expect(ended).to.deep.equal([]);
  });

  it('keeps a stalled holder until another connection waits', async () => {
    const connection = {};
    await hold('ana', 700, 'connections', { ...idle, connection });
    await hold('bob', 350, 'connections', idle);
    void account.room('ana', 'request', () => false, { connection });
    await clock.pass(2 * stalledMs);
    expect(ended).to.deep.equal([]);
    wantRoom(account, 'ana');
    await clock.pass(200);
    expect(ended).to.deep.equal(['ana 700']);
  });

  it('is patient with a client that has read on, until it stops', async () => {
    let progress = 0;
    await hold('ana', 2_000, 'connections', { activity: () => progress });
    await clock.pass(3_000);
    progress += 1;
    await clock.pass(50_000);
    expect(ended).to.deep.equal([]);
    await clock.pass(11_000);
    expect(ended).to.deep.equal(['ana 2000']);
  });

  it('ends the waits behind a slow reader: some go on, and the rest are refused', async () => {
    const output = slowReader(account, 1.02, 'ana');
    await nextTurn();
    const outcomes: string[] = [];
    const start = (): void => {
      outcomes.push('started');
      output.add(50);
    };
    for (let i = 0; i < 3; i += 1) roomFor('ana')!.then(start, ({ code }) => outcomes.push(code));
    await clock.pass(31_000);
    expect(outcomes).to.deep.equal(['started', 'started', 'overloaded']);
  });

  it('keeps no step waiting for memory that only this step can free', async () => {
    await hold('ana', 2_000, 'connections', { activity: () => 'waiting' });
    expect(roomFor('ana')).to.equal(undefined);
    await hold('ana', 2_000, 'pages', { activity: () => 'working' });
    expect(roomFor('ana')).to.be.a('promise');
    expect(roomFor('ana', 'response')).to.equal(undefined);
  });

  it('ends moving holders beyond the overdraft, and a write last', async () => {
    await hold('ana', overdraftBytes, 'connections', { ...moving, isWriting: () => true });
    await hold('ana', 2_000, 'connections', { activity: () => 'waiting' });
    expect(ended).to.deep.equal(['ana 2000']);
  });

  it('empties large caches first, but leaves small ones', async () => {
    await hold('cache', 200, 'caches');
    await hold('cache', 100, 'caches');
    await hold('ana', 800);
    expect(ended).to.deep.equal(['cache 200']);
    await hold('bob', 200);
    expect(ended).to.deep.equal(['cache 200', 'ana 800']);
  });

  it('leaves connections a quarter, whatever those take that cannot give way', async () => {
    await hold('ana', 300);
    await hold('bob', 200);
    account.open('live').resize(1_000);
    await nextTurn();
    expect(ended).to.deep.equal(['ana 300']);
  });

  it('lets a request with a limit of its own exceed the account only while it is alone', async () => {
    await hold('ana', 2_000, 'connections', { mayExceedAlone: true });
    expect(ended).to.deep.equal([]);
    await hold('bob', 100);
    expect(ended).to.deep.equal(['ana 2000']);
  });
});

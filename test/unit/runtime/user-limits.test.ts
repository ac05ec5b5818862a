import { expect } from 'chai';
import { type Entry, type JwtLine, parseAccessFile } from '../../../src/runtime/access.ts';
import { BitacoraError, orError } from '../../../src/runtime/errors.ts';
import { entryOfLogin } from '../../../src/runtime/logins/entry.ts';
import { limitOf, UserLimits } from '../../../src/runtime/user-limits.ts';
import { WorkingMemory } from '../../../src/runtime/working-memory.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';

describe('the limits of a user', () => {
  let clock: FakeClock;
  let lines: string[];
  let limits: UserLimits;
  const entriesOf = (text: string): Entry[] => [...parseAccessFile(text).values()];
  const entryWith = (words: string, name = 'ana'): Entry => entriesOf(`${name} certificate ${words}`)[0]!;
  const all = (entry: Entry) => (['requests', 'queries', 'live'] as const).map((kind) => limitOf(entry, kind));
  const admitted = (entry: Entry, tries: number): number =>
    Array.from({ length: tries }).filter(() => !(orError(() => limits.count(entry)) instanceof BitacoraError)).length;

  beforeEach(() => {
    clock = new FakeClock();
    lines = [];
    limits = new UserLimits({ clock, logger: keepingLogger(lines) });
  });

  it('stand among the rights of a line, and are off without that', () => {
    const entry = entryWith('limit:live=3 read LIMIT:Requests=10 limit:queries=none');
    expect([all(entry), entry.grants.length]).to.deep.equal([[10, undefined, 3], 1]);
    expect(all(entryWith('read'))).to.deep.equal([undefined, undefined, undefined]);
  });

  it('are refused if they are wrong or repeated', () => {
    for (const word of ['live=0', 'live=-1', 'live=1.5', 'live=', 'live', 'rows=1', 'live=1000000000']) {
      expect(() => entryWith(`limit:${word}`), word).to.throw('is not a limit');
    }
    expect(() => entryWith('limit:live=1 limit:live=2')).to.throw('limit:live twice');
  });

  it('are, for a JWT, the highest that a matching line names, or else the defaults', () => {
    const file = 'a jwt:acme/a read\nb jwt:acme/b limit:requests=5 limit:live=9\nc jwt:acme/c limit:live=none';
    const of = (claims: object) =>
      all(entryOfLogin('', { issuer: 'acme', claims: { ...claims }, expiresAtMs: 0 }, entriesOf(file) as JwtLine[]));
    expect([of({}), of({ a: 1, b: 1 }), of({ b: 1, c: 1 })]).to.deep.equal([
      [200, 32, 400],
      [5, 32, 9],
      [5, 32, undefined],
    ]);
  });

  it('let in the requests of one second at once, and further ones as time passes', async () => {
    for (const limit of [1, 3, 7, 30, 999]) {
      const entry = entryWith(`limit:requests=${limit}`, `user${limit}`);
      expect(admitted(entry, limit + 5)).to.equal(limit);
      await clock.pass(500);
      expect(admitted(entry, limit)).to.equal(Math.floor(limit / 2));
      await clock.pass(5_000);
      expect(admitted(entry, limit + 5)).to.equal(limit);
    }
  });

  it('free a place once, however often they are told to', () => {
    const entry = entryWith('limit:live=2');
    const [release] = [limits.hold(entry, 'live')!, limits.hold(entry, 'live')];
    release();
    release();
    limits.hold(entry, 'live');
    expect(() => limits.hold(entry, 'live')).to.throw('limit:live=2');
  });

  it('log one refusal a minute for each user', async () => {
    const entry = entryWith('limit:requests=1');
    for (let seconds = 0; seconds < 90; seconds += 10) {
      admitted(entry, 20);
      await clock.pass(10_000);
    }
    expect(lines).to.have.length(2);
  });

  it('count in working memory until the user is forgotten', async () => {
    const account = new WorkingMemory();
    limits = new UserLimits({ clock, logger: keepingLogger(lines) }, account);
    admitted(entryWith('limit:requests=100'), 100);
    expect(account.bytesOf('bookkeeping')).to.be.within(100, 1_000);
    await clock.pass(120_000);
    expect(account.bytesOf('bookkeeping')).to.equal(0);
  });

  it('forget users who have left, but not those who hold a place', async () => {
    const staying = entryWith('limit:live=1');
    const release = limits.hold(staying, 'live')!;
    for (let i = 0; i < 100; i += 1) admitted(entryWith('limit:requests=1', `user${i}`), 2);
    await clock.pass(120_000);
    expect(limits.userCount).to.equal(1);
    expect(() => limits.hold(staying, 'live')).to.throw('too_many_requests');
    release();
    await clock.pass(120_000);
    expect([limits.userCount, clock.pending]).to.deep.equal([0, 0]);
  });
});

import { expect } from 'chai';
import { formatHeartbeat } from '../../../../../src/cluster/membership/log-topic/heartbeat.ts';
import { LogMembership } from '../../../../../src/cluster/membership/log-topic/log-membership.ts';
import { BitacoraError, FatalError } from '../../../../../src/runtime/errors.ts';
import { CollectingReader } from '../../../../support/clients/read-log.ts';
import { FakeClock } from '../../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../../support/fakes/memory-log.ts';
import { SkippingClock } from '../../../../support/fakes/skipping-clock.ts';
import { SteeredLog } from '../../../../support/fakes/steered-log.ts';
import { membershipContract } from '../../../../support/judges/membership-contract.ts';
import { logMembershipCluster } from '../../../../support/rigs/log-membership-rig.ts';
import { keepingLogger } from '../../../../support/rigs/replica-rig.ts';

const a = 'a.test:8082';
const b = 'b.test:8082';
const dayMs = 86_400_000;

describe('log membership', () => {
  membershipContract('a topic of heartbeats', {
    abilities: { notices: true, refusesSecond: true, forgets: true },
    makeCluster: () => {
      const shared = new MemoryLog('members');
      return logMembershipCluster(() => shared, new SkippingClock(20));
    },
  });

  describe('as time passes', () => {
    let clock: FakeClock;
    let shared: MemoryLog;
    let lines: string[];
    let fatal: FatalError[];
    let secret: string | undefined;
    const open: LogMembership[] = [];

    beforeEach(() => {
      clock = new FakeClock();
      shared = new MemoryLog('members');
      lines = [];
      fatal = [];
      secret = undefined;
    });

    afterEach(async () => {
      for (const membership of open.splice(0)) {
        const left = membership.leave();
        await clock.pass(5_000);
        await left;
      }
    });

    async function join(
      id: string,
      instance: string,
      log = new SteeredLog(shared),
      own = clock,
    ): Promise<LogMembership> {
      const onFatal = (error: FatalError) => void fatal.push(error);
      const membership = new LogMembership({ log, secret, clock: own, logger: keepingLogger(lines), onFatal });
      open.push(membership);
      await membership.join({ id, instance });
      return membership;
    }

    /** Seconds pass on several machines at once. */
    async function passTogether(clocks: readonly FakeClock[], durationMs: number): Promise<void> {
      for (let ms = 0; ms < durationMs; ms += 250) for (const each of clocks) await each.pass(250);
    }

    async function leaveAt(membership: LogMembership, own: FakeClock): Promise<void> {
      const left = membership.leave();
      await own.pass(5_000);
      await left;
    }

    async function records(): Promise<CollectingReader['records']> {
      const reader = new CollectingReader(shared, [0]);
      await reader.reach([(await shared.ends())[0]!.end]);
      await reader.stop();
      return reader.records;
    }

    /** The keys that were deleted, one for each time. */
    const tombstones = async () => (await records()).filter(({ value }) => value === null).map(({ key }) => `${key}`);

    const heartbeats = async () => {
      const { end } = (await shared.ends())[0]!;
      return end;
    };

    it('keeps the last known members while the log carries nothing, however long', async () => {
      const log = new SteeredLog(shared);
      const first = await join(a, '1', log);
      const other = new SteeredLog(shared);
      await join(b, '2', other);
      await clock.pass(5_000);
      expect([...first.members.ids]).to.deep.equal([b]);
      log.down = true;
      other.down = true;
      await clock.pass(600_000);
      expect([...first.members.ids]).to.deep.equal([b]);
      log.down = false;
      other.down = false;
      await clock.pass(60_000);
      expect([...first.members.ids]).to.deep.equal([b]);
    });

    it('says once that others cannot find it, and once that they can again', async () => {
      const log = new SteeredLog(shared);
      await join(a, '1', log);
      await clock.pass(3_000);
      const { append } = log;
      log.append = async () => {
        throw new BitacoraError('log_rejected', 'Kafka refused the write');
      };
      await clock.pass(60_000);
      log.append = append;
      await clock.pass(60_000);
      expect(lines).to.deep.equal([
        'warn: other nodes cannot find this node: log_rejected: Kafka refused the write',
        'info: other nodes can find this node again',
      ]);
    });

    it('notices within seconds that another node is silent, and that it is back', async () => {
      const first = await join(a, '1');
      const log = new SteeredLog(shared);
      await join(b, '2', log);
      await clock.pass(5_000);
      expect([...first.members.ids]).to.deep.equal([b]);
      log.down = true;
      await clock.pass(10_000);
      expect([...first.members.ids]).to.deep.equal([]);
      log.down = false;
      await clock.pass(10_000);
      expect([...first.members.ids]).to.deep.equal([b]);
    });

    it('takes a process that was stopped for a while for deaf, not the others for dead', async () => {
      const first = await join(a, '1');
      await join(b, '2');
      await clock.pass(5_000);
      const events: string[] = [];
      first.members.subscribe(({ kind, id }) => events.push(`${kind} ${id}`));
      await clock.leap(30_000);
      expect(events).to.deep.equal([]);
    });

    it('ends one of two nodes that came at the same instant under one id, the one that was later in the log', async () => {
      await Promise.all([join(a, 'first'), join(a, 'second')]);
      await clock.pass(10_000);
      expect(fatal).to.have.length(1);
      expect(fatal[0]).to.be.instanceOf(FatalError);
      const before = await heartbeats();
      await clock.pass(5_000);
      expect(await heartbeats()).to.be.greaterThan(before);
    });

    it('hides no node whose clock is hours or days off, fast or slow', async () => {
      const early = new FakeClock(clock.nowMs() - 30 * dayMs);
      const late = new FakeClock(clock.nowMs() + 30 * dayMs);
      const first = await join(a, '1', new SteeredLog(shared), early);
      const second = await join(b, '2', new SteeredLog(shared), late);
      await passTogether([early, late], 10_000);
      expect([[...first.members.ids], [...second.members.ids]]).to.deep.equal([[b], [a]]);
      await Promise.all([leaveAt(first, early), leaveAt(second, late)]);
    });

    it('does not go by what a record says of when it expires', async () => {
      const first = await join(a, '1');
      await clock.pass(1_000);
      const headers = new Map([['bitacora-expires-at', Buffer.from('0')]]);
      const record = { partition: 0, key: Buffer.from(b), value: Buffer.from('{"instance":"2"}'), headers };
      await shared.append({ ...record, timestampMs: clock.nowMs() });
      await clock.pass(3_000);
      expect([...first.members.ids]).to.deep.equal([b]);
    });

    it('forgets a node that is silent for ten minutes, and has its entry removed by one of those alive', async () => {
      const first = await join(a, '1');
      const second = await join(b, '2');
      await shared.append({
        partition: 0,
        key: Buffer.from('c.test:1'),
        value: Buffer.from('{"instance":"3"}'),
        timestampMs: 0,
      });
      await clock.pass(10_000);
      expect([[...first.members.ids], [...second.members.ids]]).to.deep.equal([[b], [a]]);
      expect(await tombstones()).to.deep.equal([]);
      await clock.pass(600_000);
      expect(await tombstones()).to.deep.equal(['c.test:1']);
      expect([[...first.members.ids], [...second.members.ids]]).to.deep.equal([[b], [a]]);
    });

    it('notices who is gone also where it may not write itself', async () => {
      const log = new SteeredLog(shared);
      const reader = await join(a, '1', log);
      await clock.pass(1_000);
      log.append = async () => {
        throw new BitacoraError('log_rejected', 'Kafka refused the write');
      };
      const dying = new SteeredLog(shared);
      await join(b, '2', dying);
      await join('c.test:8082', '3');
      await clock.pass(5_000);
      expect([...reader.members.ids]).to.deep.equal([b, 'c.test:8082']);
      dying.down = true;
      await clock.pass(10_000);
      expect([...reader.members.ids]).to.deep.equal(['c.test:8082']);
    });

    it('finds the others, and whoever has its own id, behind any number of entries that make no sense', async () => {
      await shared.create({ partitions: 1, maxMessageBytes: 1_000_000 });
      for (let i = 0; i < 5_000; i += 1) shared.appendForeign(0, Buffer.from(`junk ${i}`), Buffer.from('junk'), 0);
      const first = await join(a, '1');
      const second = await join(b, '2');
      await clock.pass(5_000);
      expect([[...first.members.ids], [...second.members.ids]]).to.deep.equal([[b], [a]]);
      expect(first.members.ignored).to.equal(5_000);
      expect(lines.filter((line) => line.includes('ignoring 5000 entries'))).to.have.length(2);
      await join(a, 'double');
      await clock.pass(10_000);
      expect(fatal).to.have.length(1);
    });

    it('keeps those it knows when the topic fills with names of nodes that are not there', async () => {
      const first = await join('z.test:8082', '1');
      await join('y.test:8082', '2');
      await clock.pass(5_000);
      for (let i = 0; i < 3_000; i += 1) {
        shared.appendForeign(0, Buffer.from(`n${i}.test:1`), Buffer.from('{"instance":"i"}'), 0);
      }
      const events: string[] = [];
      first.members.subscribe(({ kind, id }) => events.push(`${kind} ${id}`));
      await clock.pass(20_000);
      expect(events).to.not.include('left y.test:8082');
      expect([...first.members.ids]).to.deep.equal(['y.test:8082']);
    });

    it('is not ended by one record that claims to be of an older node', async () => {
      await join(b, '2');
      await clock.pass(2_000);
      const first = await join(a, '1');
      await clock.pass(5_000);
      for (const since of [-1, 0]) {
        shared.appendForeign(0, Buffer.from(a), Buffer.from(`{"instance":"forged","since":${since}}`), clock.nowMs());
        await clock.pass(5_000);
      }
      expect(fatal).to.deep.equal([]);
      expect(first.isRegistered).to.equal(true);
    });

    it('says goodbye when it withdraws, and goes on watching the others until it leaves', async () => {
      const first = await join(a, '1');
      const second = await join(b, '2');
      await clock.pass(5_000);
      expect(first.isRegistered).to.equal(true);
      await first.withdraw();
      expect(first.isRegistered).to.equal(false);
      await clock.pass(2_000);
      expect([...second.members.ids]).to.deep.equal([]);
      expect([...first.members.ids]).to.deep.equal([b]);
      await join('c.test:8082', '3');
      await clock.pass(5_000);
      expect([...first.members.ids]).to.deep.equal([b, 'c.test:8082']);
      expect(await tombstones()).to.deep.equal([a]);
    });

    for (const id of ['topicId', 'clusterId']) {
      it(`ignores heartbeats and goodbyes that were copied from a topic with another ${id}`, async () => {
        const [here, there] = [shared, new MemoryLog('members')];
        const logOf = (log: MemoryLog) =>
          Object.assign(new SteeredLog(log), { describedAs: { [id]: log === here ? 'here' : 'there' } });
        const first = await join(a, '1', logOf(here));
        await join(b, '2', logOf(here));
        // The other region has nodes of the same names, and one more.
        await join(a, '3', logOf(there));
        await join('c.test:8082', '4', logOf(there));
        const leaving = await join(b, '5', logOf(there));
        await clock.pass(5_000);
        await leaving.withdraw();
        const events: string[] = [];
        first.members.subscribe(({ kind, id }) => void events.push(`${id} ${kind}`));
        shared = there;
        for (const { key, value, headers } of await records()) {
          const copied = Object.entries(headers ?? {}).map(([name, text]) => [name, Buffer.from(text)] as const);
          here.appendForeign(0, key, value, 0, new Map(copied));
          await clock.pass(250);
        }
        expect([events, fatal, [...first.members.ids]]).to.deep.equal([[], [], [b]]);
      });
    }

    it('is registered no longer once its own heartbeats are not received', async () => {
      const log = new SteeredLog(shared);
      const first = await join(a, '1', log);
      expect(first.isRegistered).to.equal(false);
      await clock.pass(3_000);
      expect(first.isRegistered).to.equal(true);
      log.down = true;
      await clock.pass(10_000);
      expect(first.isRegistered).to.equal(false);
    });

    it('creates the topic again when somebody has deleted it', async () => {
      const log = new SteeredLog(shared);
      const first = await join(a, '1', log);
      await clock.pass(5_000);
      const recreated = new MemoryLog('members');
      log.create = async (settings) => {
        await recreated.create(settings);
        log.deleted = false;
      };
      log.deleted = true;
      await log.remake(recreated);
      await clock.pass(20_000);
      expect(first.isRegistered).to.equal(true);
      expect((await recreated.ends())[0]!.end).to.be.greaterThan(5);
      expect(lines).to.deep.equal([]);
    });

    it('goes on without others when the topic cannot be used, until it can', async () => {
      const log = new SteeredLog(shared);
      log.describedAs = { cleanupPolicy: 'delete' };
      await shared.create({ partitions: 1, maxMessageBytes: 1_000_000 });
      const membership = await join(a, '1', log);
      await clock.pass(5_000);
      expect([...membership.members.ids]).to.deep.equal([]);
      expect(fatal).to.deep.equal([]);
      expect(lines.some((line) => line.startsWith('error: ') && line.includes('works alone'))).to.equal(true);
      log.describedAs = {};
      await clock.pass(60_000);
      expect(lines.at(-1)).to.equal('info: nodes can find each other again');
      expect(membership.isRegistered).to.equal(true);
    });

    describe('with a secret', () => {
      beforeEach(() => {
        secret = 'a secret of all nodes';
      });

      const plant = (key: string, value: Buffer | null) =>
        shared.appendForeign(0, Buffer.from(key), value, clock.nowMs());
      const written = async (id: string) =>
        (await records()).flatMap(({ key, value }) => (`${key}` === id && value !== null ? [value] : []));

      /** The process of the node is gone without a word. */
      function kill(log: SteeredLog): void {
        log.down = true;
      }

      it('finds others that have it, and ends the second node of an id', async () => {
        const first = await join(a, '1');
        const second = await join(b, '2');
        await clock.pass(5_000);
        expect([[...first.members.ids], [...second.members.ids]]).to.deep.equal([[b], [a]]);
        await join(a, 'double');
        await clock.pass(30_000);
        expect(fatal).to.have.length(1);
        expect([...second.members.ids]).to.deep.equal([a]);
        expect(lines).to.deep.equal([]);
      });

      for (const [what, forge] of [
        ['not signed', () => formatHeartbeat({ id: a, instance: 'forged' }, 0)],
        [
          'signed with another secret',
          () => formatHeartbeat({ id: a, instance: 'forged' }, 0, { secret: 'guessed', topic: '-/members', read: 9 }),
        ],
        ['signed for another id', async () => (await written(b)).at(-1)!],
      ] as const) {
        it(`ends no node because of heartbeats that are ${what}, and connects to no address that they name`, async () => {
          const first = await join(b, '2');
          await clock.pass(2_000);
          const attacked = await join(a, '1');
          await clock.pass(5_000);
          for (let i = 0; i < 5; i += 1) {
            const forged = await forge();
            for (const id of [a, 'evil.test:1']) plant(id, forged);
            await clock.pass(1_000);
          }
          expect(fatal).to.deep.equal([]);
          expect(attacked.isRegistered).to.equal(true);
          expect([[...attacked.members.ids], [...first.members.ids]]).to.deep.equal([[b], [a]]);
          expect(first.members.ignored).to.equal(1);
          expect(lines.filter((line) => line.includes('CLUSTER_SECRET'))).to.have.length(2);
        });
      }

      it('lets a node start again while somebody writes the heartbeats of its former process again', async () => {
        const other = await join(b, '2');
        const former = new SteeredLog(shared);
        await join(a, 'former', former);
        await clock.pass(20_000);
        kill(former);
        const old = await written(a);
        const restarted = await join(a, 'restarted');
        for (const heartbeat of old) {
          plant(a, heartbeat);
          await clock.pass(500);
        }
        await clock.pass(5_000);
        expect(fatal).to.deep.equal([]);
        expect(restarted.isRegistered).to.equal(true);
        expect([...other.members.ids]).to.deep.equal([a]);
      });

      it('takes no node for alive because somebody writes its old heartbeats again', async () => {
        const first = await join(a, '1');
        const dying = new SteeredLog(shared);
        await join(b, '2', dying);
        await clock.pass(5_000);
        kill(dying);
        const old = await written(b);
        await clock.pass(15_000);
        for (const heartbeat of old) {
          plant(b, heartbeat);
          await clock.pass(1_000);
          expect([...first.members.ids]).to.deep.equal([]);
        }
      });

      it('misses a node for no longer than a second after a forged tombstone', async () => {
        const first = await join(a, '1');
        const second = await join(b, '2');
        await clock.pass(5_000);
        for (const id of [a, b]) plant(id, null);
        await clock.pass(250);
        expect([...first.members.ids]).to.deep.equal([]);
        await clock.pass(1_250);
        expect([[...first.members.ids], [...second.members.ids]]).to.deep.equal([[b], [a]]);
        expect(fatal).to.deep.equal([]);
      });
    });
  });
});

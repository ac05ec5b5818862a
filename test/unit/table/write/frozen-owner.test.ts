import { expect } from 'chai';
import { runOperationOf } from '../../../../src/doors/redis/operations.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import type { CallOutcome, OwnerCall } from '../../../../src/table/peers.ts';
import { Shard } from '../../../../src/table/placement.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { OwnerNode, writeTimeoutMs } from '../../../support/rigs/owner-rig.ts';
import { maxMessageBytes } from '../../../support/rigs/replica-rig.ts';
import { ShardNode } from '../../../support/rigs/shard-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';

type Node = OwnerNode | ShardNode;

const key = Buffer.from('k');
const stepMs = 20;

const older = [key, Buffer.from('second key')].map((each) => ({ key: each, value: Buffer.from('older') }));
/** Other ways to write the key. Each rejects with the error of that key. */
const kinds: Record<string, (api: TableApi) => Promise<unknown>> = {
  'a batch': async (api) => {
    const [outcome] = await api.writes.each(older, 'logged');
    if ('error' in outcome!) throw outcome.error;
  },
  'an atomic batch': (api) => api.writes.all(older, 'logged'),
  'a Redis transaction': (api) => {
    const commands = older.map((each) => ['set', [each.key, each.value]] as const);
    return api.writes.execute(runOperationOf(), { commands, watched: [], version: 2 });
  },
};

for (const isSharded of [false, true]) {
  describe(`a write that is forwarded to a node that stands still${isSharded ? ', with SHARD' : ''}`, () => {
    let topic: MemoryLog;
    let owner: Node;
    let successor: Node;
    /** With SHARD, it does not keep the partition. */
    let sender: Node;
    let ownerClock: FakeClock;
    let clock: FakeClock;
    /** The clocks on which time passes. */
    let running: FakeClock[];
    /** The owner waits for this before it sends a batch. */
    let beforeSend: Promise<void> | undefined;

    beforeEach(async () => {
      topic = new MemoryLog('topic');
      await topic.create({ partitions: 1, maxMessageBytes });
      ownerClock = new FakeClock();
      clock = new FakeClock();
      beforeSend = undefined;
      running = [ownerClock, clock];
      // The clocks of the nodes have nothing in common.
      await clock.pass(1_000_000);
      const [whole, parts]: [OwnerNode[], ShardNode[]] = [[], []];
      for (const [i, own] of [ownerClock, clock, clock].entries()) {
        if (isSharded) parts.push(new ShardNode(new Shard(i, 3, 2), topic, parts, 'murmur2', own));
        else whole.push(new OwnerNode(`node${i}:1`, topic, whole, own));
      }
      [owner, successor, sender] = [...whole, ...parts] as [Node, Node, Node];
      owner.log.takeOver = async (partition) => {
        const epoch = await topic.takeOver(partition);
        return { ...epoch, send: (batch) => Promise.resolve(beforeSend).then(() => epoch.send(batch)) };
      };
      await done(
        Promise.all([owner, successor, sender].map(({ table }) => table.run().then(() => table.replica.caughtUp))),
      );
      await done(putIn(owner.table, key, Buffer.from('first'), { wait: 'applied', onlyIf: 'absent' }));
      await pass(2_000);
    });

    afterEach(() => Promise.all([owner, successor, sender].map(({ table }) => table.stop())));

    async function pass(durationMs: number): Promise<void> {
      for (const each of running) await each.pass(durationMs);
    }

    /** Lets time pass until the work has ended. */
    async function done<T>(work: Promise<T>): Promise<T> {
      let isDone = false;
      void Promise.allSettled([work]).then(() => {
        isDone = true;
      });
      for (let passedMs = 0; !isDone; passedMs += stepMs) {
        expect(passedMs, 'the time that the work takes').to.be.below(2 * writeTimeoutMs);
        await pass(stepMs);
      }
      return work;
    }

    const put = (node: Node, value: string): Promise<string> =>
      putIn(node.table, key, Buffer.from(value), { wait: 'logged' }).then(
        () => 'written',
        ({ code }: BitacoraError) => code,
      );

    async function lastValue(): Promise<string | undefined> {
      await pass(2_000);
      return successor.table.store.get(key, clock.nowMs())?.latin1;
    }

    /** The node does not answer the next request. Returns the function with which it reads that request. */
    function loseNextResponse({ table }: Node, readsAtOnce = false): () => Promise<readonly CallOutcome[]> {
      const writeAsOwner = table.writes.runForwarded.bind(table.writes);
      let request: OwnerCall;
      let outcomes: Promise<readonly CallOutcome[]> | undefined;
      table.writes.runForwarded = async (each) => {
        table.writes.runForwarded = writeAsOwner;
        request = each;
        if (!readsAtOnce) return [];
        outcomes = writeAsOwner(request);
        await new Promise<void>((resolve) => clock.after(stepMs, resolve));
        return [];
      };
      return () => done(outcomes ?? writeAsOwner(request));
    }

    /** The owner sends no batch until the returned function is called. */
    function holdBatches(): () => void {
      let release = (): void => {};
      beforeSend = new Promise((resolve) => {
        release = resolve;
      });
      return release;
    }

    for (const hasTicket of [false, true]) {
      const which = hasTicket ? 'a later request' : 'the first request';

      it(`does not undo a write at another owner, if it was in ${which} and the node's clock stopped too`, async () => {
        if (hasTicket) await done(put(sender, 'second'));
        const wake = loseNextResponse(owner);
        running = [clock];
        expect(await done(put(sender, 'older'))).to.equal('write_outcome_unknown');
        owner.reach = 'away';
        expect(await done(put(sender, 'newer'))).to.equal('written');
        owner.reach = 'well';
        successor.reach = 'away';
        running = [ownerClock, clock];
        // The node owns the partition again when it reads the request.
        await done(putIn(owner.table, Buffer.from('other'), Buffer.from('v'), { wait: 'logged' }));
        await wake();
        expect(await lastValue()).to.equal('newer');
      });

      it(`does not undo a write that reaches the same owner first, if it was in ${which}`, async () => {
        if (hasTicket) await done(put(sender, 'second'));
        const wake = loseNextResponse(owner);
        const startMs = clock.monotonicMs();
        expect(await done(put(sender, 'older'))).to.equal('write_outcome_unknown');
        expect(clock.monotonicMs() - startMs).to.be.below(writeTimeoutMs / 2);
        expect(await done(put(owner, 'newer'))).to.equal('written');
        await wake();
        expect(await lastValue()).to.equal('newer');
      });
    }

    // The nodes with SHARD in these tests have no operations for Redis.
    for (const [kind, write] of Object.entries(kinds).filter(([name]) => !isSharded || !name.includes('Redis'))) {
      it(`does not undo a later write if it was part of ${kind}`, async () => {
        const api = new TableApi(sender.table);
        await done(write(api));
        const wake = loseNextResponse(owner);
        expect(await done(write(api).catch(({ code }: BitacoraError) => code))).to.equal('write_outcome_unknown');
        expect(await done(put(owner, 'newer'))).to.equal('written');
        await wake();
        expect(await lastValue()).to.equal('newer');
      });
    }

    it('does not undo a later write if the node takes the partition over for it', async () => {
      const wake = loseNextResponse(successor);
      owner.reach = 'away';
      expect(await done(put(sender, 'older'))).to.equal('write_outcome_unknown');
      owner.reach = 'well';
      expect(await done(put(sender, 'newer'))).to.equal('written');
      await wake();
      expect(await lastValue()).to.equal('newer');
    });

    it('ends at the deadline of its sender, if that cannot fence the owner', async () => {
      await done(put(sender, 'second'));
      sender.log.takeOver = () => Promise.reject(new Error('The coordinator is away.'));
      const wake = loseNextResponse(owner);
      expect(await done(put(sender, 'older'))).to.equal('write_outcome_unknown');
      expect(await done(put(owner, 'newer'))).to.equal('written');
      await wake();
      expect(await lastValue()).to.equal('newer');
    });

    for (const [where, isQueued] of [
      ['in a batch', false],
      ['behind a batch', true],
    ] as const) {
      it(`does not undo a later write if it waited ${where}`, async () => {
        await done(put(sender, 'second'));
        const release = holdBatches();
        const own = isQueued && putIn(owner.table, Buffer.from('other'), Buffer.from('v'), { wait: 'logged' });
        await pass(stepMs);
        const wake = loseNextResponse(owner, true);
        expect(await done(put(sender, 'older'))).to.equal('write_outcome_unknown');
        owner.reach = 'away';
        expect(await done(put(sender, 'newer'))).to.equal('written');
        owner.reach = 'well';
        release();
        await done(Promise.all([wake(), own]));
        expect(await lastValue()).to.equal('newer');
      });
    }

    it('goes into no batch after its deadline, although the timer of that has not run yet', async () => {
      await done(put(sender, 'second'));
      const release = holdBatches();
      const outcomes = [put(owner, 'in time')];
      await pass(stepMs);
      outcomes.push(put(sender, 'late'));
      await pass(stepMs);
      release();
      await ownerClock.leap(writeTimeoutMs);
      expect(await done(Promise.all(outcomes))).to.deep.equal(['written', 'log_unavailable']);
      expect(await lastValue()).to.equal('in time');
    });

    it('keeps its place among others while the sender gets new tickets', async () => {
      for (const pauseMs of [0, 120_000]) {
        await pass(pauseMs);
        const writes = ['a', 'b', 'c'].map((value) => putIn(sender.table, key, Buffer.from(value), { wait: 'logged' }));
        const offsets = (await done(Promise.all(writes))).map(({ offset }) => offset);
        expect(offsets).to.deep.equal([0, 1, 2].map((i) => offsets[0]! + i));
      }
    });
  });
}

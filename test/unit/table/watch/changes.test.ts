import { expect } from 'chai';
import { writeTime } from '../../../../src/store/expiry.ts';
import type { ChangePage, Table, WatchPosition, WatchRequest } from '../../../../src/table/table.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { SteeredLog } from '../../../support/fakes/steered-log.ts';
import { ReplicaRig, type ReplicaRigOptions, testStore } from '../../../support/rigs/replica-rig.ts';

const limits = { valueBytesMax: 1_000_000, readTimeoutMs: 1_000, writeTimeoutMs: 1_000 };
const everything = { keys: { prefix: Buffer.alloc(0) }, limit: 100, waitMs: 0 };

/** `a=1` for a value, `a deleted` for none. */
function shown({ changes }: ChangePage): string[] {
  return changes.map(({ key, record, gone }) => (gone ? `${key} ${gone}` : `${key}=${record.value}`));
}

describe('changes of a table', () => {
  const rigs: ReplicaRig[] = [];

  const start = async (options: ReplicaRigOptions = {}): Promise<{ rig: ReplicaRig; table: Table }> => {
    const rig = new ReplicaRig({ store: testStore(), ...options });
    rig.log.describedAs = { topicId: 'one', clusterId: 'cluster', deleteRetentionMs: 600_000 };
    rigs.push(rig);
    await rig.run();
    return { rig, table: rig.table({ ...limits, readOnly: true }) };
  };

  afterEach(async () => {
    for (const { replica } of rigs.splice(0)) await replica.stop();
  });

  /** Everything from a position on, and where it ends. */
  const readAll = async (table: Table, after: WatchRequest['after'], limit = 100) => {
    const events: string[] = [];
    let page = await table.watch({ ...everything, after, limit });
    for (;;) {
      events.push(...shown(page));
      if (page.isCurrent) return { events, position: page.position };
      page = await table.watch({ ...everything, after: page.position, limit });
    }
  };

  it('come first as the present entries in their order, then each as it happens', async () => {
    const { rig, table } = await start();
    for (const [key, value] of [
      ['b', '1'],
      ['a', '1'],
      ['gone', '1'],
      ['gone', null],
    ] as const) {
      rig.write(key, value);
    }
    await settled();
    const { events, position } = await readAll(table, 'start', 1);
    expect(events).to.deep.equal(['a=1', 'b=1']);
    const waiting = table.watch({ ...everything, after: position, waitMs: 1_000 });
    rig.write('a', '2');
    const page = await waiting;
    expect(shown(page)).to.deep.equal(['a=2']);
    rig.write('a', '3');
    rig.write('b', null);
    rig.write('a', '4');
    await settled();
    expect((await readAll(table, page.position)).events).to.deep.equal(['a=3', 'b deleted', 'a=4']);
  });

  it('of one key or prefix wake only those who wait for it', async () => {
    const { rig, table } = await start();
    const wait = (keys: WatchRequest['keys']) => {
      const outcome = { done: false, page: table.watch({ keys, after: { ...now }, limit: 10, waitMs: 5_000 }) };
      void outcome.page.then(() => {
        outcome.done = true;
      });
      return outcome;
    };
    const now = (await table.watch({ ...everything, after: 'now' })).position;
    const [key, prefix, other] = [{ key: 'ab' }, { prefix: 'a' }, { key: 'a' }].map((keys) =>
      wait(Object.fromEntries(Object.entries(keys).map(([kind, text]) => [kind, Buffer.from(text)])) as never),
    );
    await settled();
    rig.write('ab', '1');
    await settled();
    expect([key!.done, prefix!.done, other!.done]).to.deep.equal([true, true, false]);
    expect(shown(await prefix!.page)).to.deep.equal(['ab=1']);
    await rig.clock.pass(5_000);
    expect((await other!.page).changes).to.deep.equal([]);
  });

  it('are not kept while nobody watches', async () => {
    const { rig, table } = await start();
    expect(rig.replica.changes.isWatched).to.equal(false);
    await table.watch({ ...everything, after: 'now' });
    expect(rig.replica.changes.isWatched).to.equal(true);
    await rig.clock.pass(120_000);
    expect(rig.replica.changes.isWatched).to.equal(false);
  });

  it('say whether a value was deleted or had expired, also to a watcher that comes late', async () => {
    const { rig, table } = await start({ recentBytesMax: 0 });
    const { position } = await readAll(table, 'now');
    const headers = new Map<string, Buffer>();
    writeTime(headers, 'expiresAt', rig.clock.nowMs());
    for (const [name, more] of [
      ['a', {}],
      ['b', { headers }],
    ] as const) {
      const record = { partition: 0, key: Buffer.from(name), timestampMs: rig.clock.nowMs() };
      await rig.log.append({ ...record, value: Buffer.from('1') });
      await rig.log.append({ ...record, value: null, ...more });
    }
    await settled();
    expect((await readAll(table, position)).events).to.deep.equal(['a deleted', 'b expired']);
  });

  it('that are not kept any more are replaced by the latest state of each key', async () => {
    const { rig, table } = await start({ recentBytesMax: 3_000 });
    rig.write('same', '1');
    await settled();
    const { position } = await readAll(table, 'start');
    for (let i = 0; i < 50; i += 1) rig.write(i % 2 === 0 ? 'a' : 'b', String(i));
    rig.write('b', null);
    await settled();
    expect((await readAll(table, position, 1)).events).to.deep.equal(['a=48', 'b deleted']);
  });

  it('are the same on a node that has read the partitions in another order', async () => {
    const first = await start({ partitions: 2 });
    const second = await start({ partitions: 2, log: new SteeredLog(first.rig.log.inner), clock: first.rig.clock });
    const { inner } = first.rig.log;
    const write = (partition: number, value: string, timestampMs: number) =>
      inner.appendForeign(partition, Buffer.from('k'), Buffer.from(value), timestampMs);
    const { position } = await readAll(first.table, 'start');
    await readAll(second.table, 'now');
    await second.rig.log.holdReader();
    write(1, 'later', 2_000);
    await settled();
    const seen = await readAll(first.table, position);
    expect(seen.events).to.deep.equal(['k=later']);
    await first.rig.log.holdReader();
    // The second node reads this one first, and for a moment it is all that the key has.
    write(0, 'earlier', 1_000);
    second.rig.log.releaseReader();
    await settled();
    expect((await readAll(second.table, seen.position)).events).to.deep.equal(['k=later']);
  });

  describe('cannot be told any more', () => {
    const expectGone = async (watching: Promise<unknown>): Promise<void> => {
      const error = await watching.then(
        () => undefined,
        (reason: unknown) => reason,
      );
      expect(error).to.have.property('code', 'position_gone');
    };

    it('after the topic was recreated', async () => {
      const { rig, table } = await start();
      rig.write('a', '1');
      await settled();
      const { position } = await readAll(table, 'start');
      const waiting = table.watch({ ...everything, after: position, waitMs: 600_000 });
      rig.log.describedAs = { ...rig.log.describedAs, topicId: 'two' };
      await rig.log.remake(await rig.topicWith('b', 'c'));
      rig.log.disturb('the topic is another one');
      const outcome = waiting.then(
        () => 'went on',
        ({ code }: { code: string }) => code,
      );
      await rig.clock.pass(5_000);
      expect(await outcome).to.be.oneOf(['position_gone', 'not_caught_up']);
      await expectGone(table.watch({ ...everything, after: position }));
      expect((await readAll(table, 'start')).events).to.deep.equal(['b=new', 'c=new']);
    });

    it('after the topic has lost records, on a node that has never had them', async () => {
      const first = await start();
      const second = await start();
      first.rig.write('a', '1');
      await settled();
      const { position } = await readAll(first.table, 'start');
      const outcome = expectGone(second.table.watch({ ...everything, after: position }));
      await second.rig.clock.pass(limits.readTimeoutMs);
      await outcome;
    });

    it('once tombstones may be gone, unless all changes since are kept', async () => {
      const { rig, table } = await start({ recentBytesMax: 3_000 });
      const { position } = await readAll(table, 'start');
      await rig.clock.pass(600_000);
      expect((await readAll(table, position)).events).to.deep.equal([]);
      for (let i = 0; i < 20; i += 1) rig.write('a', String(i));
      await settled();
      await expectGone(readAll(table, position));
    });

    it('when a value has expired that the watcher has not heard of', async () => {
      const { rig, table } = await start({ recentBytesMax: 0 });
      rig.write('a', 'for good');
      await settled();
      const { position } = await readAll(table, 'start');
      const headers = new Map<string, Buffer>();
      writeTime(headers, 'expiresAt', rig.clock.nowMs() + 1_000);
      const key = Buffer.from('a');
      const value = Buffer.from('for a second');
      await rig.log.append({ partition: 0, key, value, headers, timestampMs: rig.clock.nowMs() });
      await rig.clock.pass(10_000);
      expect((await readAll(table, position)).events).to.deep.equal(['a expired']);
      await rig.clock.pass(90_000);
      await expectGone(readAll(table, position));
    });
  });

  it('are given only up to what the node has, and a position from beyond is waited for', async () => {
    const first = await start();
    const second = await start({ log: new SteeredLog(first.rig.log.inner), clock: first.rig.clock });
    await second.rig.log.holdReader();
    first.rig.write('a', '1');
    await settled();
    const { position }: { position: WatchPosition } = await readAll(first.table, 'start');
    const waiting = second.table.watch({ ...everything, after: position });
    first.rig.write('a', '2');
    await settled();
    second.rig.log.releaseReader();
    expect(shown(await waiting)).to.deep.equal(['a=2']);
  });
});

import { expect } from 'chai';
import { Filter } from '../../../../src/query/filter.ts';
import { writeTime } from '../../../../src/store/expiry.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import type { ChangePage, Table, WatchRequest } from '../../../../src/table/table.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { ReplicaRig, testStore } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

describe('the expiry of a value', () => {
  let rig: ReplicaRig;
  let table: Table;
  let leaving: AbortController;

  async function start(ordered = true): Promise<void> {
    rig = new ReplicaRig({ store: testStore({ ordered }) });
    await rig.run();
    table = rig.table({ valueBytesMax: 1_000, readTimeoutMs: 1_000, writeTimeoutMs: 1_000, readOnly: true });
    leaving = new AbortController();
  }

  afterEach(async () => {
    leaving.abort();
    await rig.replica.stop();
  });

  function append(key: string, value: string | null, ttlMs?: number): void {
    const headers = new Map<string, Buffer>();
    if (ttlMs !== undefined) writeTime(headers, 'expiresAt', rig.clock.nowMs() + ttlMs);
    rig.log.inner.appendForeign(
      0,
      Buffer.from(key),
      value === null ? null : Buffer.from(value),
      rig.clock.nowMs(),
      headers,
    );
  }

  function listen(): string[] {
    const keys: string[] = [];
    rig.store.listeners.add({ changed: (key, record) => void (record === undefined && keys.push(key)) });
    return keys;
  }

  /** Returns a function that gets the next page of a watch with expiries. */
  async function watch(prefix: string, where?: string) {
    const { watches } = new TableApi(table);
    const expiries = watches.expiries(Buffer.from(prefix), leaving.signal);
    const query = where === undefined ? undefined : watches.filter(Filter.parse(where), leaving.signal);
    const next = await watches.rows({ prefix: Buffer.from(prefix) });
    let after: WatchRequest['after'] = 'now';
    const read = async (waitMs = 0): Promise<string[]> => {
      await settled();
      const page: ChangePage = await next({ after, query, expiries, limit: 2, waitMs });
      after = page.position;
      return page.changes.map(({ key, gone }) => `${key} ${gone ?? 'put'}`);
    };
    await read();
    return read;
  }

  for (const ordered of [true, false]) {
    it(`reaches listeners on time and once, in a store ${ordered ? 'with' : 'without'} order`, async () => {
      await start(ordered);
      const keys = listen();
      for (const [key, ttlMs] of Object.entries({ late: 30_300, early: 300 })) append(key, '1', ttlMs);
      for (const [passMs, expired] of [
        [299, ''],
        [1, 'early'],
        [29_999, 'early'],
        [1, 'early,late'],
        [9_000, 'early,late'],
      ] as const) {
        await rig.clock.pass(passMs);
        expect(keys.join()).to.equal(expired);
      }
    });
  }

  it('counts in working memory until its watcher leaves', async () => {
    await start();
    const heldBytes = () => table.working.account.bytesOf('bookkeeping');
    const read = await watch('');
    append('a'.repeat(1_000), '1', 300);
    await read();
    await rig.clock.pass(300);
    expect(heldBytes()).to.be.within(1_000, 2_000);
    await read();
    await read();
    expect(heldBytes()).to.be.within(1_000, 2_000);
    leaving.abort();
    expect(heldBytes()).to.equal(0);
  });

  it('gets its tombstone on time', async () => {
    await start();
    const found: string[] = [];
    Object.defineProperty(table.writes, 'deleter', { value: { found: (key: Buffer) => void found.push(String(key)) } });
    append('a', '1', 300);
    await rig.clock.pass(300);
    expect(found).to.deep.equal(['a']);
  });

  it('is noticed if the clock is set, and not after the table has stopped', async () => {
    await start();
    const keys = listen();
    append('a', '1', 3_600_000);
    append('b', '1', 3_603_000);
    await settled();
    rig.clock.setWall(rig.clock.nowMs() + 3_600_000);
    await rig.clock.pass(2_000);
    await rig.replica.stop();
    await rig.clock.pass(2_000);
    expect(keys).to.deep.equal(['a']);
  });

  it('wakes a watcher without a tombstone, and is not repeated when that comes', async () => {
    await start();
    const next = await watch('a');
    for (const key of ['a', 'b']) append(key, '1', 300);
    expect(await next()).to.deep.equal(['a put']);
    const waiting = next(60_000);
    await rig.clock.pass(300);
    expect(await waiting).to.deep.equal(['a expired']);
    append('a', null, 0);
    expect(await next()).to.deep.equal([]);
    append('a', '2', 300);
    await rig.clock.pass(300);
    expect([await next(), await next()]).to.deep.equal([['a put', 'a expired'], []]);
  });

  it('reaches a late watcher in pages, unless the key has a new value, and also if the store has dropped it', async () => {
    await start();
    for (const key of ['a', 'b', 'c', 'd']) append(key, '1', 300);
    await settled();
    const next = await watch('');
    await rig.clock.pass(300);
    append('d', '2');
    await settled();
    rig.store.sweep(rig.clock.nowMs(), 1);
    expect(rig.store.size.values).to.equal(3);
    const pages = [await next(), await next(), await next()];
    expect(pages).to.deep.equal([['d put', 'a expired'], ['b expired', 'c expired'], []]);
  });

  it('reaches a watcher with a filter only if the value matched', async () => {
    await start();
    for (const n of [1, 2]) append(`k${n}`, `{"n":${n}}`, 300);
    await settled();
    const next = await watch('', '{"n":2}');
    await rig.clock.pass(300);
    expect(await next()).to.deep.equal(['k2 expired']);
  });

  it('reaches a late watcher with a filter if the store has dropped the value, and the next does not match', async () => {
    await start();
    const next = await watch('', '{"n":2}');
    append('k', '{"n":2}', 300);
    expect(await next()).to.deep.equal(['k put']);
    await rig.clock.pass(300);
    rig.store.sweep(rig.clock.nowMs(), 1);
    append('k', '{"n":1}');
    expect([...(await next()), ...(await next())]).to.deep.equal(['k deleted']);
  });

  it('makes a watcher start again if too many wait for it', async () => {
    await start();
    const next = await watch('');
    const keys = listen();
    for (let i = 0; i < 4_200; i += 1) append(String(i).padEnd(4_000), '1', 300);
    await until(() => rig.store.size.values === 4_200);
    await rig.clock.pass(300);
    await until(() => keys.length === 4_200);
    expect(await next().catch((error: Error) => error.message)).to.include('more values have expired');
  });
});

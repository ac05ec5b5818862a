import { expect } from 'chai';
import { type ArenaSizes, ArenaStore } from '../../../src/store/arena-store.ts';
import { keyHash } from '../../../src/store/key-hash.ts';
import { DumpedStore } from '../../support/rigs/dumped-store.ts';
import { PlainStore } from '../../support/rigs/plain-store.ts';

const hash = keyHash([1, 2]);
const smallChunks: ArenaSizes = { chunkBytes: 16_384, segmentSlots: 64, leafIds: 16, deadBytesMin: 0 };

function newStore(ordered: boolean, sizes?: ArenaSizes): ArenaStore {
  return new ArenaStore({ tombstoneRetentionMs: 10, hash, ordered, sizes });
}

/** Returns a function that writes a value, with a higher offset each time. */
function writerOf(store: ArenaStore): (key: string, expiresAtMs?: number, partition?: number) => void {
  const plain = new PlainStore(store);
  let offset = 0;
  return (key, expiresAtMs, partition = 0) => {
    offset += 1;
    plain.put(Buffer.from(key), Buffer.alloc(40), { partition, offset, timestampMs: offset, expiresAtMs });
  };
}

/** Returns the keys that the store reports at `nowMs`. `between` is called after each step. */
function reported(store: ArenaStore, nowMs: number, between = (): void => {}): string[] {
  const keys: string[] = [];
  for (const _ of store.expiries.report(nowMs, ({ keyText }) => keys.push(keyText))) between();
  return keys;
}

describe('times of expiry in a store', () => {
  it('reports a value once, and never a value that was replaced, deleted or beaten', () => {
    const store = newStore(false);
    const put = writerOf(store);
    for (const key of ['kept', 'prolonged', 'deleted', 'beaten']) put(key, 100);
    put('prolonged', 200);
    put('beaten', undefined, 1);
    new PlainStore(store).delete(Buffer.from('deleted'), 0, 50, 0);
    expect([99, 100, 101].map((nowMs) => reported(store, nowMs))).to.deep.equal([[], ['kept'], []]);
    expect(store.expiries.nextMs).to.equal(200);
    expect(reported(store, 200)).to.deep.equal(['prolonged']);
    expect(store.expiries).to.include({ nextMs: Number.POSITIVE_INFINITY, bytes: 0 });
  });

  it('reports values that were overwritten in place, in whatever order', () => {
    const store = newStore(true);
    const put = writerOf(store);
    for (const key of 'abcde') put(key, 100);
    expect(reported(store, 100)).to.have.length(5);
    for (const key of 'cea') put(key, 200);
    expect(store.memory.deadBytes).to.equal(0);
    expect(reported(store, 200)).to.deep.equal(['a', 'c', 'e']);
  });

  it('keeps no byte of a value that was overwritten in place', () => {
    const store = newStore(true);
    for (const [offset, value] of ['password=hunter7', 'password=*'].entries()) {
      new PlainStore(store).put(Buffer.from('j'), Buffer.from(value), { partition: 0, offset, timestampMs: 1 });
    }
    expect(store.memory.deadBytes).to.equal(0);
    expect(store.rows!.valueOf(0)!.chunk.bytes.toString('latin1', 0, 64)).to.match(/password=\*\0+$/);
  });

  it('finds the expired values in one step, however many keys never expire', () => {
    const store = newStore(true);
    const put = writerOf(store);
    for (let i = 0; i < 60_000; i += 1) put(`key ${i}`, i % 20_000 === 7 ? 100 : undefined);
    const keys = reported(store, 100, () => expect.fail('it took a second step'));
    expect(keys).to.deep.equal(['key 7', 'key 20007', 'key 40007']);
  });

  it('misses no value that the compactor moves between its steps', () => {
    const store = newStore(true, smallChunks);
    const put = writerOf(store);
    const keys = Array.from({ length: 3_000 }, (_, i) => `key ${i}`);
    for (const [i, key] of keys.entries()) for (const each of [key, 'hot']) put(each, 100 + (i % 2));
    const churn = (): void => {
      for (let i = 0; i < 1_000; i += 1) put('hot');
    };
    churn();
    const dueAt = (nowMs: number): string[] => {
      const found: string[] = [];
      while (store.expiries.nextMs <= nowMs) found.push(...reported(store, nowMs, churn));
      return found;
    };
    expect(new Set(dueAt(100))).to.deep.equal(new Set(keys.filter((_, i) => i % 2 === 0)));
    churn();
    expect(new Set(dueAt(101))).to.deep.equal(new Set(keys.filter((_, i) => i % 2 === 1)));
  });

  it('takes no more memory for a key whose expiry is put off again and again', () => {
    const store = newStore(false, smallChunks);
    const put = writerOf(store);
    for (let i = 0; i < 20_000; i += 1) put('session', 1_000 + i);
    expect(store.memory.indexBytes).to.be.within(1, 200);
  });

  for (const ordered of [true, false]) {
    it(`knows the values of a snapshot ${ordered ? 'with' : 'without'} ids, and forgets those from before`, () => {
      const saved = newStore(ordered);
      const store = newStore(ordered);
      const put = writerOf(saved);
      for (let i = 0; i < 500; i += 1) put(`key ${i}`, i % 100 === 0 ? 100 + i : undefined);
      writerOf(store)('former', 100);
      new DumpedStore(saved.dump()).restoreTo(store, hash);
      expect(reported(store, 200).sort()).to.deep.equal(['key 0', 'key 100']);
      expect(store.expiries.nextMs).to.equal(300);
    });
  }
});

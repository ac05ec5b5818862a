import { readFile, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import type { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { footerBytes, SnapshotFault, tailBytes } from '../../../../src/store/snapshot/snapshot-format.ts';
import { DumpedStore } from '../../../support/rigs/dumped-store.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { nodeSizes, reach, SnapshotRig, subject } from '../../../support/rigs/snapshot-rig.ts';

const never = new AbortController().signal;
/** More than one piece of the order has. */
const keyCount = 70_000;
/** Sorting these keys takes hundreds of steps. */
const stepsWithoutSortingMax = 40;

describe('the order of keys in a snapshot', function () {
  this.timeout(60_000);
  const rig = new SnapshotRig({ sizes: nodeSizes });
  let offset = 100;
  beforeEach(() => rig.open());
  afterEach(() => rig.close());

  function put(store: ArenaStore, key: string, partition = 0): void {
    offset += 1;
    new PlainStore(store).put(Buffer.from(key), Buffer.from('v'), { partition, offset, timestampMs: offset });
  }

  /** Deletes the key and drops its tombstone, which frees its id. */
  function drop(store: ArenaStore, keys: readonly string[]): void {
    for (const key of keys) new PlainStore(store).delete(Buffer.from(key), 0, ++offset, 0);
    for (let pass = 0; pass < 2; pass += 1) while (!store.sweep(2 ** 40, 100_000));
  }

  function sorted(): ReturnType<SnapshotRig['empty']> {
    const made = rig.empty();
    for (let i = 0; i < keyCount; i += 1) put(made.store, `k${(i * 7_919) % keyCount}`);
    for (let i = 0; i < 50; i += 1) put(made.store, `k${i * 1_001 + 1_000}`, 1);
    while (!made.store.buildIndex());
    return made;
  }

  async function restored(): Promise<{ store: ArenaStore; faults: readonly unknown[] }> {
    const { store, file } = rig.empty();
    const snapshot = (await file.open())!;
    return { store, faults: await file.restore(snapshot, never).finally(() => snapshot.close()) };
  }

  /** Returns the steps that it took. */
  function expectInOrder(store: ArenaStore): number {
    let steps = 1;
    while (!store.buildIndex()) steps += 1;
    const scanned: string[] = [];
    for (let after: Buffer | undefined, isFirst = true; isFirst || after !== undefined; isFirst = false) {
      const page = store.scan({ limit: 10_000, after }, 0);
      for (const [key] of page.entries) scanned.push(key.toString());
      ({ after } = page);
    }
    const keys = [...store.entries(0)].map(([key]) => key.toString()).sort();
    expect(scanned.length).to.equal(keys.length);
    expect(scanned.findIndex((key, i) => key !== keys[i])).to.equal(-1);
    return steps;
  }

  it('spares the sorting, also of keys that come and go before the order is used', async () => {
    const { store, file } = sorted();
    drop(store, ['k1', 'k2']);
    await file.write(subject, reach, never);
    const next = await restored();
    drop(next.store, ['k3', 'k4']);
    for (const key of ['a', 'z', 'k3', 'k55x', 'm']) put(next.store, key);
    expect(next.faults).to.deep.equal([]);
    expect(expectInOrder(next.store)).to.be.below(stepsWithoutSortingMax);
    expect(next.store.size.values).to.equal(keyCount + 1);
  });

  it('is right if keys come and go between the steps of the dump', () => {
    const { store } = sorted();
    let step = 0;
    const dumped = new DumpedStore(store.dump(), () => {
      step += 1;
      drop(store, [`k${step}`, `k${step + 500}`, `new${step - 3}`]);
      for (const key of [`new${step}`, `a${step}`, `k${step - 5}`]) put(store, key);
    });
    const next = rig.empty().store;
    dumped.restoreTo(next, keyHash([1, 2]));
    expect(expectInOrder(next)).to.be.below(stepsWithoutSortingMax);
  });

  it('is not used if it is damaged, while the entries are', async () => {
    await sorted().file.write(subject, reach, never);
    const bytes = await readFile(rig.path);
    bytes[bytes.length - tailBytes(bytes.subarray(-footerBytes), bytes.length) - 400]! ^= 1;
    await writeFile(rig.path, bytes);
    const { store, faults } = await restored();
    expect(String(faults)).to.contain('the checksum of the order of keys is wrong');
    expect(expectInOrder(store)).to.be.above(stepsWithoutSortingMax);
    expect(store.size.values).to.equal(keyCount);
    const snapshot = (await rig.empty().file.open())!;
    const fault = await snapshot.verify().catch((error: unknown) => error);
    await snapshot.close();
    expect(fault).to.be.instanceOf(SnapshotFault);
  });

  it('is not used if it is that of other keys', () => {
    const dumped = new DumpedStore(sorted().store.dump());
    for (const piece of dumped.keyOrder) new Uint32Array(piece.buffer, 0, piece.length / 4).sort();
    const { store } = rig.empty();
    dumped.restoreTo(store, keyHash([1, 2]));
    expect(expectInOrder(store)).to.be.above(stepsWithoutSortingMax);
  });
});

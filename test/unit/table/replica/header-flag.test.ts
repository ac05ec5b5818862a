import { expect } from 'chai';
import { encodeHeld, parseHeld } from '../../../../src/cluster/holder-calls.ts';
import type { HeaderList } from '../../../../src/kafka/log.ts';
import { batchHeaderBytes, readHeader, writeBatch } from '../../../../src/kafka/protocol/record-batch.ts';
import { BatchColumns } from '../../../../src/kafka/read/batch-columns.ts';
import type { ArenaStore } from '../../../../src/store/arena-store.ts';
import type { SnapshotFile } from '../../../../src/store/snapshot/snapshot-file.ts';
import { writeSnapshot } from '../../../../src/store/snapshot/snapshot-writer.ts';
import { Homes } from '../../../../src/table/homes.ts';
import type { HolderAnswer } from '../../../../src/table/peers.ts';
import { ApplyCounters, applyRecords } from '../../../../src/table/replica/apply.ts';
import { FirstRecords } from '../../../../src/table/replica/first-records.ts';
import { testStore } from '../../../support/rigs/replica-rig.ts';
import { keyCount, reach, SnapshotRig, subject } from '../../../support/rigs/snapshot-rig.ts';

const one = Buffer.from('1');

/** Applies one record for each key, as it comes from Kafka. */
function apply(store: ArenaStore, keys: Readonly<Record<string, HeaderList>>, baseOffset = 0, partition = 0): void {
  const records = Object.entries(keys).map(([key, headers]) => ({
    key: Buffer.from(key),
    value: one,
    timestampMs: 1,
    headers,
  }));
  const batch = writeBatch({ records, baseOffset });
  const columns = new BatchColumns();
  columns.start(partition, batch.subarray(batchHeaderBytes), readHeader(batch), baseOffset);
  const observers = { counters: new ApplyCounters(), firstRecords: new FirstRecords() };
  applyRecords({ store, homes: new Homes('auto', store), partitions: 2, ...observers }, columns.next()!, 0);
}

const flagsOf = (store: ArenaStore, ...keys: string[]) => keys.map((key) => store.get(Buffer.from(key), 0)!.hasHeaders);

describe('whether a value has headers', () => {
  it('is true for all headers but those that nodes make, also for null ones', () => {
    const store = testStore();
    const own = ['content-type', 'bitacora-expires-at', 'bitacora-as-of', '__value_schema_id'].map(
      (name) => [name, one] as const,
    );
    apply(store, {
      foreign: [['traceparent', one]],
      none: [],
      null: [['a', null]],
      own,
      ownAndNull: [...own, ['a', one], ['a', null]],
      ownNull: [['content-type', null]],
    });
    expect(flagsOf(store, 'foreign', 'null', 'ownAndNull')).to.deep.equal([true, true, true]);
    expect(flagsOf(store, 'none', 'own', 'ownNull')).to.deep.equal([false, false, false]);
    apply(store, { foreign: [] }, 10);
    expect(flagsOf(store, 'foreign')).to.deep.equal([false]);
  });

  it('reaches a node that keeps another part of the table', () => {
    const store = testStore();
    apply(store, { a: [['traceparent', one]], b: [] });
    const keys = [Buffer.from('a'), Buffer.from('b')];
    const copies = keys.map((key) => store.copies(key, 0, true));
    const state = { partitions: 2, positions: [2], ageMs: 0, dropped: 0, strayMark: '' };
    const body = encodeHeld({ ...state, copies, keys: [], after: undefined });
    const question = {
      kind: 'keys' as const,
      topic: 't',
      partitions: [0],
      consistency: { level: 'local' } as const,
      keys,
      withValues: true,
      timeoutMs: 0,
    };
    const flagsIn = (bytes: Buffer) =>
      (parseHeld({ status: 200, headers: {}, body: bytes }, question) as HolderAnswer).copies.map(
        ([copy]) => copy!.found!.hasHeaders,
      );
    expect(flagsIn(body)).to.deep.equal([true, false]);
  });

  describe('after a snapshot', () => {
    const rig = new SnapshotRig();
    const { signal } = new AbortController();
    beforeEach(() => rig.open());
    afterEach(() => rig.close());

    async function restored(): Promise<{ store: ArenaStore; file: SnapshotFile }> {
      const { store, file } = rig.empty();
      const snapshot = (await file.open())!;
      await file.restore(snapshot, signal).finally(() => snapshot.close());
      return { store, file };
    }

    it('is as before', async () => {
      await rig.write('mark');
      expect(flagsOf((await restored()).store, 'key-1', 'key-2')).to.deep.equal([false, true]);
    });

    it('is true for the entries of one that does not note it, also after the next, until the store is cleared', async () => {
      // Its entries reach beyond its positions.
      const header = { ...subject, positions: [0], entryLayout: 2, ordered: true, seed: [7, -8] as const };
      await writeSnapshot({ path: rig.path, header, dump: rig.filled('mark').store.dump(), reach, signal });
      const first = await restored();
      apply(first.store, { later: [] }, keyCount);
      apply(first.store, { added: [] }, 0, 1);
      await first.file.write(subject, reach, signal);
      for (const { store } of [first, await restored()]) {
        expect(flagsOf(store, 'key-1', 'key-38', 'later', 'added')).to.deep.equal([true, true, false, false]);
        store.clear();
        apply(store, { 'key-1': [] });
        expect(flagsOf(store, 'key-1')).to.deep.equal([false]);
      }
    });
  });
});

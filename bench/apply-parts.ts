import type { RecordSlices } from '../src/kafka/log.ts';
import type { ArenaStore } from '../src/store/arena-store.ts';
import type { ApplyCounters } from '../src/table/replica/apply.ts';
import { built } from './built.ts';

export interface ApplyParts {
  readonly store: ArenaStore;
  readonly counters: ApplyCounters;
  /** What the replica does with records that come. */
  apply(slices: RecordSlices): void;
}

/** The step from the log to the store, of the built program. */
export async function makeApply(partitions: number, { ordered }: { ordered: boolean }): Promise<ApplyParts> {
  const { applyRecords, ApplyCounters: Counters } =
    await built<typeof import('../src/table/replica/apply.ts')>('table/replica/apply.js');
  const { FirstRecords } = await built<typeof import('../src/table/replica/first-records.ts')>(
    'table/replica/first-records.js',
  );
  const { ArenaStore } = await built<typeof import('../src/store/arena-store.ts')>('store/arena-store.js');
  const { keyHash } = await built<typeof import('../src/store/key-hash.ts')>('store/key-hash.js');
  const { Homes } = await built<typeof import('../src/table/homes.ts')>('table/homes.js');
  const store = new ArenaStore({ tombstoneRetentionMs: 86_400_000, hash: keyHash([0x1234, 0x5678]), ordered });
  const counters = new Counters();
  const context = { store, homes: new Homes('auto', store), partitions, counters, firstRecords: new FirstRecords() };
  return { store, counters, apply: (slices) => applyRecords(context, slices, Date.now()) };
}

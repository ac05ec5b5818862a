import type { RecordRun } from '../../kafka/log.ts';
import { KeyRun } from '../../store/key-run.ts';
import { keyBytesMax } from '../key-limits.ts';
import { isReserved } from '../protocol/old-records.ts';
import type { WriteParts } from './parts.ts';

/**
 * The records of a `RecordRun` that go to one partition. `places` has their indexes in the original run, or is
 * undefined if they are the whole run.
 */
export interface HomeRun {
  readonly records: RecordRun;
  readonly places: readonly number[] | undefined;
}

const keys = new KeyRun();

/**
 * Divides a run of writes by the homes of their keys. Returns undefined if a write may be refused or may need a header.
 * The writes are then judged one by one, so this function makes no error and no header itself.
 */
export function homeRunsOf(run: RecordRun, parts: WriteParts): readonly HomeRun[] | undefined {
  const { replica, memory, valueBytesMax, clock } = parts;
  const { bytes, bounds } = run;
  const fits = run.keyBytesMax <= keyBytesMax && run.valueBytesMax <= valueBytesMax;
  if (!fits || run.contentBytes > (memory?.roomBytes ?? Number.POSITIVE_INFINITY)) return undefined;
  for (let at = 0; at < bounds.length; at += 4) {
    if (bounds[at] === bounds[at + 1] || isReserved(bytes, bounds[at]!, bounds[at + 1]!)) return undefined;
  }
  run.timestampMs = clock.nowMs();
  return replica.partitions === 1 ? [{ records: run, places: undefined }] : divided(run, parts);
}

function divided(run: RecordRun, { store, homes, replica }: WriteParts): readonly HomeRun[] | undefined {
  const { bounds } = run;
  const byHome = new Map<number, number[]>();
  keys.begin(run.bytes);
  for (let at = 0; at < bounds.length; at += 4) keys.add(bounds[at]!, bounds[at + 1]!);
  try {
    store.find(keys, () => run.timestampMs);
    const hasSplitKeys = store.size.splitKeys > 0;
    for (let i = 0; i < keys.count; i += 1) {
      const key = keys.keyAt(i);
      const home = homes.of(key, replica.partitions!);
      // Give up if the key has a record in another partition. The write then needs a header with a time to beat it.
      const isElsewhere = keys.references[i] !== 0 && keys.entry(i).partition !== home;
      if (isElsewhere || (hasSplitKeys && store.copies(key, run.timestampMs).length > 1)) return undefined;
      const places = byHome.get(home);
      if (places === undefined) byHome.set(home, [i]);
      else places.push(i);
    }
  } finally {
    keys.end();
  }
  return [...byHome].map(([partition, places]) => ({
    records: Object.assign(run.pick(places), { partition }),
    places,
  }));
}

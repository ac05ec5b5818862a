import { hasCode } from '../../runtime/errors.ts';
import { checkKey } from '../key-limits.ts';
import type { ChangePage } from '../watch/change.ts';
import { gone } from '../watch/positions.ts';
import type { WatchRequest } from '../watch/watch-filter.ts';
import { endsOf, type WatchPosition } from '../watch/watch-position.ts';
import type { ReadParts } from './consistent-reads.ts';
import { Scan, type ScanOptions } from './scan.ts';

/**
 * Limits how many partitions a watch waits for at once. Each wait takes a timer, and a client's position may name any
 * number of partitions.
 */
const waitsAtOnceMax = 1_000;

export type WatchedTable = ScanOptions & Pick<ReadParts, 'reads' | 'format'>;

/** Returns the next changes of stored keys, once the keys are sorted and memory has reached the watcher's position. */
export async function watchStoredKeys(table: WatchedTable, request: WatchRequest): Promise<ChangePage> {
  const { changes } = table.replica;
  const scan = new Scan(table);
  const sorted = scan.sorted(request.signal);
  if (sorted !== undefined) await sorted;
  scan.check();
  const { keys, after } = request;
  if ('key' in keys) checkKey(keys.key, table.format);
  const reaching = typeof after === 'object' ? reachWatcher(table, after) : undefined;
  if (reaching !== undefined) {
    await reaching;
    scan.check();
  }
  return request.expiries?.next(request, (each) => changes.next(each)) ?? changes.next(request);
}

/** Waits until memory has reached the watcher's position. Returns undefined if there is no need to wait. */
export function reachWatcher({ replica, reads }: WatchedTable, after: WatchPosition): Promise<void> | undefined {
  const { walk, seen, ahead } = after;
  const ends = ahead && endsOf(ahead);
  const passed = walk?.reached ?? seen;
  const reached = ends ? passed.map((offset, partition) => Math.max(offset, ends[partition] ?? 0)) : passed;
  const behind = [...reached.keys()].filter((partition) => replica.position(partition) < reached[partition]!);
  const reach = async (): Promise<void> => {
    for (let from = 0; from < behind.length; from += waitsAtOnceMax) {
      replica.changes.positions.recognize(after);
      const positions = new Map(behind.slice(from, from + waitsAtOnceMax).map((each) => [each, reached[each]!]));
      await reads.reach({ level: 'session', positions }).catch((error: unknown) => {
        throw hasCode(error, 'position_unknown') ? gone('the topic has lost records') : error;
      });
    }
  };
  return behind.length === 0 ? undefined : reach();
}

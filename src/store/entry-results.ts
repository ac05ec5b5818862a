import type { EntryCursor } from './entry-layout.ts';
import type { KeyCopy, KeyState, StoredValue } from './store.ts';

// These functions copy an entry out of the arena into a result object, which stays valid when the store changes.

export function stateOf(key: Buffer, entry: EntryCursor, nowMs: number): KeyState {
  const gone = entry.goneBy(nowMs);
  return { key, record: entry.copy(gone === undefined), gone };
}

export function copyOf(entry: EntryCursor, nowMs: number): KeyCopy {
  const { partition, offset, timestampMs, isTombstone } = entry;
  return { partition, offset, timestampMs, isTombstone, isLive: entry.isLive(nowMs) };
}

export function pairOf(entry: EntryCursor, withValue = true): [key: Buffer, value: StoredValue] {
  return [entry.copyKey(), entry.copy(withValue)];
}

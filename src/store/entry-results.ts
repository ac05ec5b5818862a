import type { EntryCursor } from './entry-layout.ts';
import type { KeyCopy, KeyState, RecordView, StoredValue } from './store.ts';

// These functions copy an entry out of the arena into a result object, which stays valid when the store changes.

export function stateOf(key: Buffer, entry: EntryCursor, nowMs: number): KeyState {
  const gone = entry.goneBy(nowMs);
  return { key, record: entry.copy(gone === undefined), gone };
}

export function copyOf(entry: EntryCursor, nowMs: number): KeyCopy {
  const { partition, offset, timestampMs, isTombstone } = entry;
  if (entry.isLeftOut) return { partition, offset, timestampMs, isTombstone, isLive: false, isLeftOut: true };
  return { partition, offset, timestampMs, isTombstone, isLive: entry.isLive(nowMs) };
}

export function pairOf(entry: EntryCursor, withValue = true): [key: Buffer, value: StoredValue] {
  return [entry.copyKey(), entry.copy(withValue)];
}

/** Returns the entry's record without its value, and marked `isLeftOut`. */
export function leftOutOf(entry: EntryCursor): RecordView {
  const { partition, offset, timestampMs } = entry;
  const buffer = entry.copyKey();
  const bytes = { buffer, keyStart: 0, keyEnd: buffer.length, valueStart: 0, valueEnd: 0 };
  return { ...bytes, partition, offset, timestampMs, expiresAtMs: undefined, contentType: undefined, isLeftOut: true };
}

import { rankMs } from './copies.ts';
import type { Drops, Forgetting } from './drops.ts';
import { type Entries, EntryWalk } from './entries.ts';
import type { EntryCursor } from './entry-layout.ts';
import type { Listeners } from './listeners.ts';
import type { AgedValues, DropGuard, ExpiredValues } from './store.ts';

/** The parts of a store that its sweeper uses. */
interface Swept {
  readonly listeners: Listeners;
  guard(): DropGuard | undefined;
  /** Returns by how much the topic's retention now exceeds the one in the stored tombstones. It may be negative. */
  extraRetentionMs(): number;
  /** Whether any key has copies in several partitions. */
  hasSplitKeys(): boolean;
  /** Returns references to all copies of a key. */
  copiesOf(bytes: Buffer, start: number, end: number): number[];
  drop(reference: number): void;
  /** Replaces a value by a tombstone that is marked `isLeftOut`. */
  leaveOut(reference: number): void;
}

const empty = Buffer.alloc(0);

/**
 * Walks through a store in steps, reports expired values, and drops the tombstones and expired values that are no
 * longer needed.
 */
export class StoreSweeper {
  readonly #entries: Entries;
  readonly #store: Swept;
  readonly #walk: EntryWalk;
  readonly #forgettingWalk: EntryWalk;

  constructor(entries: Entries, store: Swept) {
    this.#entries = entries;
    this.#store = store;
    this.#walk = new EntryWalk(entries);
    this.#forgettingWalk = new EntryWalk(entries);
  }

  restart(): void {
    this.#walk.restart();
    this.#forgettingWalk.restart();
  }

  /** Sweeps up to `entriesMax` entries. Returns true if it has reached the end of the store. */
  dropSome(nowMs: number, entriesMax: number, expired: ExpiredValues | undefined): boolean {
    const guard = this.#store.guard();
    for (const { key, partition, offset } of guard?.take(entriesMax) ?? []) {
      const copies = this.#store.copiesOf(key, 0, key.length);
      const reference = copies.find((each) => this.#entries.read(each).partition === partition);
      if (reference === undefined || this.#entries.cursor.offset !== offset) continue;
      const { cursor } = this.#entries;
      if (!this.#isNeeded(cursor, cursor.endsByAge ? (expired?.agedMs ?? nowMs) : nowMs)) this.#store.drop(reference);
    }
    const { entry } = this.#walk;
    for (let looked = 0; looked < entriesMax; looked += 1) {
      if (!this.#walk.step()) return true;
      const { partition, offset, isTombstone, isBeaten, endsByAge, droppableAtMs: expiresAtMs } = entry;
      if (isTombstone && !isBeaten && entry.hasContentType && !entry.isLeftOut) {
        expired?.ended?.(entry.chunk.bytes.subarray(entry.keyStart, entry.keyEnd));
      }
      if (
        expired !== undefined &&
        !isTombstone &&
        !isBeaten &&
        !endsByAge &&
        expiresAtMs !== Number.POSITIVE_INFINITY
      ) {
        const { chunk, keyStart, keyEnd } = entry;
        const isDue = expiresAtMs <= expired.nowMs;
        const key = isDue ? Buffer.from(chunk.bytes.subarray(keyStart, keyEnd)) : empty;
        if (isDue) expired.found(key, { partition, offset, expiresAtMs }, entry.id);
        else expired.pending?.(expiresAtMs);
        if (expiresAtMs > expired.givenUpMs) continue;
      }
      const dueMs = entry.droppableAtMs + (isTombstone ? this.#store.extraRetentionMs() : 0);
      const byMs = endsByAge ? (expired?.agedMs ?? nowMs) : nowMs;
      if (dueMs > byMs || this.#keepsKey(this.#walk.reference, entry, expired) || this.#isNeeded(entry, byMs)) continue;
      if (guard === undefined) this.#store.drop(this.#walk.reference);
      else guard.offer(entry);
    }
    return false;
  }

  dropAged(key: Buffer, aged: AgedValues): void {
    const { agedMs } = aged;
    const [reference] = this.#store.copiesOf(key, 0, key.length);
    if (reference === undefined) return;
    const entry = this.#entries.read(reference);
    if (!entry.endsByAge || entry.droppableAtMs > agedMs) return;
    if (this.#keepsKey(reference, entry, aged) || this.#isNeeded(this.#entries.read(reference), agedMs)) return;
    const guard = this.#store.guard();
    if (guard === undefined) this.#store.drop(reference);
    else guard.offer(this.#entries.read(reference));
  }

  /** Returns whether the row is older than `maxAge` but its key has to stay. If so, it frees only the value. */
  #keepsKey(reference: number, entry: EntryCursor, aged: Partial<AgedValues> | undefined): boolean {
    const { chunk, keyStart, keyEnd, partition, isTombstone } = entry;
    const hasAged = isTombstone ? entry.isLeftOut : entry.endsByAge;
    if (!hasAged || !aged?.keepsKey?.(chunk.bytes.subarray(keyStart, keyEnd), partition)) return false;
    if (!isTombstone) this.#store.leaveOut(reference);
    return true;
  }

  /**
   * Drops tombstones before their time, and notes that in `drops`. Returns true if it has reached the end of the store.
   */
  forgetSome({ before, nowMs, entriesMax, countMax, isNeeded }: Forgetting, drops: Drops): boolean {
    const walk = this.#forgettingWalk;
    for (let looked = 0, count = 0; looked < entriesMax && count < countMax; looked += 1) {
      if (!walk.step()) return true;
      const { isTombstone, partition, offset, timestampMs, chunk, keyStart, keyEnd } = walk.entry;
      if (!isTombstone || offset >= (before[partition] ?? 0) || rankMs(timestampMs) > nowMs) continue;
      if (isNeeded(chunk.bytes.subarray(keyStart, keyEnd))) continue;
      drops.forgottenMs = Math.max(drops.forgottenMs ?? 0, rankMs(timestampMs));
      this.#store.drop(walk.reference);
      count += 1;
    }
    return false;
  }

  /**
   * Returns whether a tombstone or an expired value must be kept. That is so in three cases:
   * - A listener needs it.
   * - Dropping it would revive an older copy of the key in another partition.
   * - Its timestamp is in the future, so it would still beat a new record of the key in another partition.
   *
   * In the last case, a freshly started node may read the entry from Kafka and let it win. This node must keep the
   * entry to reach the same result.
   */
  #isNeeded({ chunk, keyStart, keyEnd, timestampMs, isTombstone, isBeaten }: EntryCursor, nowMs: number): boolean {
    if (rankMs(timestampMs) > nowMs) return true;
    if (
      !isBeaten &&
      this.#store.listeners.with.needs.some((each) => each.needs(chunk.bytes.subarray(keyStart, keyEnd)))
    ) {
      return true;
    }
    if (!this.#store.hasSplitKeys() || (isTombstone && isBeaten)) return false;
    const copies = this.#store.copiesOf(chunk.bytes, keyStart, keyEnd);
    return copies.some((reference) => this.#entries.read(reference).isLive(nowMs));
  }
}

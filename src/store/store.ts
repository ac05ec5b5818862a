import type { Memory } from './chunk-arena.ts';
import type { Copy } from './copies.ts';
import type { Listeners } from './listeners.ts';
import type { RecordView, StoredValue } from './record-types.ts';
import type { Rows } from './rows.ts';
import type { NewsPort, SharedStore } from './share.ts';

export type { RecordView, StoredValue };

/**
 * A map from keys to values, in bytes. It does no I/O and has no clock.
 *
 * A *version* is a partition and an offset. Within a partition the higher offset wins: `put` and `delete` change
 * nothing if the store has the key at the same or a higher offset. Records can therefore be applied twice or late
 * without harm while tombstones exist, which is why `delete` leaves one.
 *
 * A key may have records in several partitions. The store keeps the last one of each, a *copy*, and the copy with the
 * latest timestamp is what the key has (see `beats`).
 */
export interface Store {
  /** The value of the key; undefined if it does not exist, is deleted, or has expired by `nowMs`. */
  get(key: Buffer, nowMs: number): StoredValue | undefined;

  /**
   * Like `get`, but tells a key that was deleted or has expired from an unknown one (undefined): a number is the partition of the record
   * by which it has no value.
   */
  look(key: Buffer, nowMs: number): StoredValue | number | undefined;

  /**
   * Finds the value without copying it. The result is only valid until the next call of the store. undefined: see `look`. It asks for the time only
   * if the value may expire.
   */
  view(key: Buffer, nowMs: () => number): ValueView | undefined;

  /** The last record of the key in each partition, the one that counts first. */
  copies(key: Buffer, nowMs: number, withValues?: boolean): readonly KeyCopy[];

  /** Up to `count` keys, chosen by their hashes, with the partition of the record that counts. */
  sample(count: number): readonly { readonly key: Buffer; readonly partition: number }[];

  /**
   * One step of a walk through the keys: the unsigned hashes of some thousand, and the `end` at which the next step starts. The walk goes
   * from 0 to 2^32, and meets every key that is there all the time.
   */
  hashesFrom(start: number): { readonly hashes: readonly number[]; readonly end: number };

  /** Nearly always one or none, each with its copy that counts. */
  keysWithHash(hash: number, nowMs: number): HashedKey[];

  readonly listeners: Listeners;

  /** Set if the store has only some partitions. `sweep` then drops only what the guard allows. */
  guard?: DropGuard | undefined;

  /** For queries. Absent: the store keeps no order. */
  readonly rows?: Rows | undefined;

  /** For `touch` and `RecordView.hash`. */
  hashOf(buffer: Buffer, keyStart: number, keyEnd: number): number;

  /**
   * Loads what `put` and `delete` will need for the first `count` of these hashes into the processor's cache. It waits for many cache misses at
   * once, which saves a fifth of the time of a replay.
   */
  touch(hashes: Int32Array, count: number): void;

  /** Copies key and value out of the record's buffer. Returns whether anything changed. */
  put(record: RecordView): boolean;

  /** Leaves a tombstone for at least `tombstoneRetentionMs` from `nowMs`. Returns whether anything changed. */
  delete(record: RecordView, nowMs: number): boolean;

  /**
   * Checks up to `entriesMax` entries, from where the last call ended, and drops old tombstones and expired values. It keeps those that are dated
   * after `nowMs`, and those without which an older copy in another partition would come back. Returns true at the end; the next call starts over.
   * A call takes some microseconds for each dropped entry. With `expired`, expired values stay for a while, so that a node can write tombstones.
   */
  sweep(nowMs: number, entriesMax: number, expired?: ExpiredValues): boolean;

  /**
   * Drops every copy whose offset is below the start of its partition, in steps of a few milliseconds. The store may change between them, but
   * must not be cleared. `dropped` hears of each, and must not change the store.
   */
  dropBefore(starts: readonly number[], dropped: Dropped): Generator<void, void>;

  /** Removes everything. */
  clear(): void;

  /** All live values at `nowMs`, in no particular order. The store must not change meanwhile. */
  entries(nowMs: number): IterableIterator<[key: Buffer, value: StoredValue]>;

  readonly size: StoreSize;

  /** The topic's `delete.retention.ms`. */
  tombstoneRetentionMs: number;

  /** Whether the store supports scans. */
  readonly keepsOrder: boolean;

  /**
   * Does one step of sorting the keys, of about a millisecond. Returns true when they are sorted, or if the store keeps
   * no order. Call it once everything has been read, because each later key costs a search. Until it is done, sweeps
   * drop nothing. `clear` undoes it.
   */
  buildIndex(): boolean;

  /** Whether `scan` may be called. */
  readonly isOrdered: boolean;

  /**
   * Returns a page of the live values at `nowMs` whose keys are in `range`, in byte order.
   *
   * A page shows the store at the time of the call. A scan of several pages neither misses nor repeats a key that is
   * live throughout, and returns its value at the time of its page; a key that comes or goes meanwhile appears once or
   * not at all. A page ends at `limit` values, at some hundred KiB, or after some thousand dead entries, so an empty
   * page is not always the last one.
   */
  scan(range: KeyRange, nowMs: number): ScanPage;

  /** The state of the key, even if it has no value. undefined: the store has no record of it. */
  state(key: Buffer, nowMs: number): KeyState | undefined;

  /**
   * Like `scan`, but returns only keys that have changed since the positions `since` (by partition), including those that no longer have a value. A
   * key has changed if any of its copies is at or after the position of its partition. Without `since`, returns all keys that have a value.
   */
  changes(range: KeyRange, since: readonly number[] | undefined, nowMs: number): ChangedKeys;

  /**
   * By partition, the offset after the last entry that `sweep` or `dropBefore` has dropped. `changes` since a lower position may miss some
   * keys.
   */
  readonly droppedTo: readonly number[];

  readonly memory: StoreMemory;

  /** Lets another thread read the store with a `SharedReader`. `news` is this thread's end of a port. Absent: no other thread can. */
  attach?(news: NewsPort): Omit<SharedStore, 'news'>;
}

/** `isIdle`: a tombstone whose key has no other copy, so the key is as it was. */
export type Dropped = (key: Buffer, record: StoredValue, isIdle: boolean) => void;

export interface HashedKey {
  readonly key: Buffer;
  readonly copy: KeyCopy;
  /** It has a meaning only in a store with `rows`. */
  readonly id: number;
}

/** A tombstone or an expired value that the store no longer needs for its own partitions. */
export interface DeadCopy extends Copy {
  readonly key: Buffer;
}

/** Decides whether a record without a value may go, although other partitions are at other nodes. */
export interface DropGuard {
  /** Asks whether the copy may go, in which case `take` returns it later. The entry is only valid during the call. */
  offer(entry: Copy & { copyKey(): Buffer }): void;
  /** Returns up to `count` of the offered copies that may go. */
  take(count: number): readonly DeadCopy[];
  cleared(): void;
}

/** Called for expired values, repeatedly until a tombstone has replaced them. */
export interface ExpiredValues {
  readonly nowMs: number;
  /** Values that expired before this time are dropped without a tombstone, since no node could write one. */
  readonly givenUpMs: number;
  /** Hears of each value that will expire later. */
  pending?(expiresAtMs: number): void;
  /** Hears of each key whose last record is the tombstone of an expired value. The buffer is only valid during the call. */
  readonly ended?: ((key: Buffer) => void) | undefined;
  found(
    key: Buffer,
    value: { readonly partition: number; readonly offset: number; readonly expiresAtMs: number },
    id: number,
  ): void;
}

/** Keys that are within all given bounds. */
export interface KeyRange {
  readonly prefix?: Buffer | undefined;
  /** Inclusive. */
  readonly from?: Buffer | undefined;
  /** Exclusive. */
  readonly to?: Buffer | undefined;
  /** Exclusive: the `after` of the last page. */
  readonly after?: Buffer | undefined;
  /** Values in a page, at least 1. */
  readonly limit: number;
  /** Only for tables, whose keys may have values: the order is that of these, and `from` and `to` are keys as text. */
  readonly byValue?: boolean | undefined;
  /** Returns empty values. */
  readonly keysOnly?: boolean;
}

export interface ScanPage {
  readonly entries: readonly (readonly [key: Buffer, value: StoredValue])[];
  /** The `after` of the next page; undefined: this is the last page. */
  readonly after: Buffer | undefined;
}

export interface ChangedKeys {
  readonly entries: readonly KeyState[];
  /** The `after` of the next page; undefined: this is the last page. */
  readonly after: Buffer | undefined;
}

/** The state of a key. */
export interface KeyState {
  readonly key: Buffer;
  /** The record that counts; without a value if the key has none. */
  readonly record: StoredValue;
  /** Why the key has no value; undefined: it has one. */
  readonly gone: 'deleted' | 'expired' | undefined;
}

/** Memory use in bytes. The sum is what the store has allocated. */
export interface StoreMemory {
  /** The hash table. */
  readonly tableBytes: number;
  /** Entries with values and tombstones. */
  readonly liveBytes: number;
  /** Overwritten and dropped entries that are not yet compacted. */
  readonly deadBytes: number;
  /** Allocated for new entries. */
  readonly unusedBytes: number;
  readonly indexBytes: number;
}

export type { Memory } from './chunk-arena.ts';

/** A value in the memory of the store. */
export interface ValueView {
  readonly valueBytes: number;
  readonly hasContentType: boolean;
  copyValue(to: Memory, at: number): void;
  /** `withValue` false: the version only. */
  copy(withValue?: boolean): StoredValue;
}

export interface KeyCopy extends Copy {
  /** Neither a tombstone nor expired. */
  readonly isLive: boolean;
  /** Only of a live copy, if values were asked for. */
  readonly found?: StoredValue | undefined;
}

export interface StoreSize {
  /** Keys that have a value, expired or not. */
  readonly values: number;
  /** Keys that were deleted. */
  readonly tombstones: number;
  /** Keys with records in several partitions. */
  readonly splitKeys: number;
  /** Of all copies. */
  readonly keyBytes: number;
  readonly valueBytes: number;
}

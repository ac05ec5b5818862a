import type { Copy } from './copies.ts';
import type { Drops, Forgetting } from './drops.ts';
import type { ClosedEntry } from './entry-layout.ts';
import type { ExpiryTimes } from './expiry-times.ts';
import type { KeyRun } from './key-run.ts';
import type { Listeners } from './listeners.ts';
import type { ComingValues, RecordView, StoredValue } from './record-types.ts';
import type { Rows } from './rows.ts';
import type { NewsPort, SharedStore } from './share.ts';

export { slotBytesFor } from './key-table.ts';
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
  /** Returns the value of the key, or undefined if the key does not exist, is deleted, or has expired by `nowMs`. */
  get(key: Buffer, nowMs: number): StoredValue | undefined;

  /**
   * Returns the key's value. If the key was deleted or has expired, it returns the partition of the key's winning
   * record instead. Returns undefined only for an unknown key.
   */
  look(key: Buffer, nowMs: number): StoredValue | number | undefined;

  /**
   * Finds the value without copying it. The result is only valid until the next call of the store. Returns undefined if
   * the key has no value; `look` tells why. It calls `nowMs` only if the value may expire.
   */
  view(key: Buffer, nowMs: () => number): ValueView | undefined;

  /** Looks up all keys of a `KeyRun` at one moment, and leaves the results in it. */
  find(run: KeyRun, nowMs: () => number): void;

  /** Returns the last record of the key in each partition, the winning copy first. */
  copies(key: Buffer, nowMs: number, withValues?: boolean): readonly KeyCopy[];

  /**
   * Returns up to `count` arbitrary keys, in roughly the order of their hashes. Each comes with the partition of its
   * winning copy. With `search`, it returns only keys whose winning copy passes its test, and stops after it has
   * refused about 4,096 entries. A further call with the same `search` goes on from there.
   */
  sample(count: number, search?: SampleSearch): readonly { readonly key: Buffer; readonly partition: number }[];

  /**
   * Does one step of a walk through the keys. Returns the unsigned hashes of up to a few thousand keys, and the `end`
   * at which the next step starts. The walk goes from 0 to 2^32, and meets every key that exists throughout.
   */
  hashesFrom(start: number): { readonly hashes: readonly number[]; readonly end: number };

  /** Returns the keys with this hash, each with its winning copy. There is nearly always one key or none. */
  keysWithHash(hash: number, nowMs: number): HashedKey[];

  readonly listeners: Listeners;

  /** Finds the values that have expired since it was last asked. It reports a value once, with rare repeats. */
  readonly expiries: Pick<ExpiryTimes, 'nextMs' | 'report'>;

  /**
   * Decides which tombstones and expired values `sweep` may drop. It is set if the store has only some partitions
   * (`SHARD`). Another node may then hold an older value of the same key in another partition. Dropping the tombstone
   * here would make that older value count again.
   */
  guard?: DropGuard | undefined;

  /**
   * Lets queries read rows by row id, a small integer that the store assigns to each key. Only a store that keeps its
   * keys sorted assigns such ids, so other stores lack this member.
   */
  readonly rows?: Rows | undefined;

  /** Returns the hash of a key, for `touch` and `RecordView.hash`. */
  hashOf(buffer: Buffer, keyStart: number, keyEnd: number): number;

  /**
   * Prefetches the slots and entries of the first `count` hashes into the processor's cache, ahead of `put` and
   * `delete`. The cache misses overlap, which saves a fifth of the time of a replay.
   */
  touch(hashes: Int32Array, count: number): void;

  /**
   * Announces the values that the next calls of `put` will write, so that another thread can pack them. Call it with
   * undefined before their buffer changes.
   */
  foresee(values: ComingValues | undefined): void;

  /** The age at which a value counts as expired, by the timestamp of its record. */
  readonly maxAgeMs: number | undefined;

  /**
   * Notes a deletion as `forget` would, without storing its tombstone first. Returns false, and does nothing, if the
   * store has a record of the key.
   */
  omit(record: RecordView): boolean;

  /** Stores a record's value, copying the key and the value out of its buffer. Returns whether anything changed. */
  put(record: RecordView): boolean;

  /**
   * Deletes a key by storing a tombstone, which `sweep` keeps for `tombstoneRetentionMs` from `nowMs`. Returns whether
   * anything changed.
   */
  delete(record: RecordView, nowMs: number): boolean;

  /**
   * Checks up to `entriesMax` entries, continuing where the last call ended, and drops old tombstones and expired
   * values. It keeps an entry whose timestamp is after `nowMs`. It also keeps one if dropping it would revive an older
   * copy in another partition. Returns true at the end of the store, and the next call then starts over. Dropping an
   * entry takes a few microseconds. With `expired`, expired values are reported and kept for a while, so that a node
   * can write tombstones for them.
   */
  sweep(nowMs: number, entriesMax: number, expired?: ExpiredValues): boolean;

  /**
   * Drops tombstones before their time, continuing where the last call ended. Returns true at the end of the store. The
   * caller must know that these tombstones hide nothing: unlike `sweep`, this asks neither listeners nor the `guard`.
   */
  forget(forgetting: Forgetting): boolean;

  /** Drops the values of these keys that are older than `maxAge`, without waiting for `sweep` to reach them. */
  dropAged(keys: readonly Buffer[], aged: AgedValues): void;

  /**
   * Returns whether the key `bytes[start, end)` of any entry passes the test. It may walk the whole store in one step.
   */
  hasKeyThat(test: (bytes: Buffer, start: number, end: number) => boolean): boolean;

  /**
   * Drops every copy whose offset is below the start of its partition, in steps of a few milliseconds. The store may
   * change between steps, but must not be cleared. `dropped` is called for each copy, and must not change the store.
   * With `isChosen`, only the copies that pass it are dropped.
   */
  dropBefore(starts: readonly number[], dropped: Dropped, isChosen?: CopyTest): Generator<void, void>;

  /** Removes everything. */
  clear(): void;

  /** Yields all live values at `nowMs`, in no particular order. The store must not change meanwhile. */
  entries(nowMs: number): IterableIterator<[key: Buffer, value: StoredValue]>;

  readonly size: StoreSize;
  /** The size of each partition. Only a store that holds a part of a table counts these. */
  readonly partitionSizes?: { of(partition: number): PartitionSize } | undefined;

  /** The topic's `delete.retention.ms`. A change also applies to the tombstones that the store has already. */
  tombstoneRetentionMs: number;

  /** Whether the store supports scans. */
  readonly keepsOrder: boolean;

  /**
   * Does about a millisecond of sorting the keys. Returns true once they are sorted, or if the store keeps no order.
   * Call it only after the topic has been read, because each key that is added later costs a search. Sweeps drop
   * nothing while the sort is under way. `clear` discards the order.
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

  /** Returns the state of the key, even if it has no value. Returns undefined if the store has no record of the key. */
  state(key: Buffer, nowMs: number): KeyState | undefined;

  /**
   * Returns a page of the keys in `range` that have changed since the positions `since`, including keys that no longer
   * have a value. A key has changed if any of its copies is at or after the position of its partition. Without `since`,
   * it returns the keys that have a value.
   */
  changes(range: KeyRange, since: readonly number[] | undefined, nowMs: number): ChangedKeys;

  /**
   * For each partition, the offset after the highest one that the store has dropped. If `changes` is given a lower
   * position, it may miss some keys.
   */
  readonly droppedTo: readonly number[];

  readonly drops: Readonly<Drops>;

  readonly memory: StoreMemory;

  /** The value that `memory.liveBytes` would have if no value were packed. This size is the same on all nodes. */
  readonly unpackedBytes: number;

  /** The bytes by which the store would grow if all its values shrank as little as the latest written ones. */
  readonly threatenedBytes: number;

  /**
   * Does about a millisecond of training a model or of packing values again, and returns whether more is due. Call it
   * every few seconds, because models are replaced by their age.
   */
  repack(nowMs: number): boolean;

  /**
   * Lets another thread read the store with a `SharedReader`. `news` is a `MessagePort` to that thread, on which the
   * store reports the shared memory that it allocates and frees. A store that cannot be shared lacks this method.
   */
  attach?(news: NewsPort): Omit<SharedStore, 'news'>;
}

/**
 * Is called for each copy that the store drops. `isIdle` is true if the drop does not change the key, because the copy
 * is a tombstone and the key's only copy.
 */
export type Dropped = (key: Buffer, record: StoredValue, isIdle: boolean) => void;

export interface HashedKey {
  readonly key: Buffer;
  readonly copy: KeyCopy;
  /**
   * The number by which `Store.rows` finds this key. It is meaningless if the store does not keep its keys in order.
   */
  readonly id: number;
}

/**
 * A tombstone or an expired value, with its key, that the store wants to drop. With SHARD, a `DropGuard` must first
 * check that it hides no older value in a partition that another node keeps.
 */
export interface DeadCopy extends Copy {
  readonly key: Buffer;
}

/**
 * Decides whether a store that has only some partitions (SHARD) may drop a tombstone or an expired value. The same key
 * may have an older value in a partition that another node keeps. That value is hidden by the newer record here, and
 * would count again once that record is dropped.
 */
export interface DropGuard {
  /**
   * Proposes a tombstone or an expired value for dropping. If it turns out to hide no older value at another node, a
   * later `take` returns it. `entry` is only valid during the call.
   */
  offer(entry: Copy & { copyKey(): Buffer }): void;
  /**
   * Removes and returns up to `count` of the tombstones and expired values that were passed to `offer`, and that the
   * store may now drop.
   */
  take(count: number): readonly DeadCopy[];
  cleared(): void;
}

/** Receives the expired values that sweeps find. Each sweep reports a value again until a tombstone has replaced it. */
export interface ExpiredValues extends Partial<AgedValues> {
  readonly nowMs: number;
  /**
   * An expired value normally stays in the store until a node has written a tombstone for it. A value that expired
   * before this time has waited too long, so the sweep drops it without a tombstone.
   */
  readonly givenUpMs: number;
  /** Called for each value that will expire later. */
  pending?(expiresAtMs: number): void;
  /**
   * Called for each key whose last record is the tombstone of an expired value. The buffer is only valid during the
   * call.
   */
  readonly ended?: ((key: Buffer) => void) | undefined;
  found(
    key: Buffer,
    value: { readonly partition: number; readonly offset: number; readonly expiresAtMs: number },
    id: number,
  ): void;
}

/** Says what becomes of the values that are older than `maxAge`. */
export interface AgedValues {
  /** A value that passed `maxAge` before this time is dropped at once, because no tombstone is written for it. */
  readonly agedMs: number;
  /** Returns whether the key of a dropped value stays in the store, as a tombstone that is marked `isLeftOut`. */
  readonly keepsKey: ((key: Buffer, partition: number) => boolean) | undefined;
}

/** Selects one page of keys. A key must be within all the given bounds. */
export interface KeyRange {
  readonly prefix?: Buffer | undefined;
  /** The lower bound, which is inclusive. */
  readonly from?: Buffer | undefined;
  /** The upper bound, which is exclusive. */
  readonly to?: Buffer | undefined;
  /** The page begins after this key. Pass the `after` of the previous page. */
  readonly after?: Buffer | undefined;
  /** The most values that a page may have. It is at least 1. */
  readonly limit: number;
  /**
   * Orders the keys by their decoded values, and takes `from` and `to` as keys in text form. The table layer above the
   * store shares this type, and implements this option. The store itself ignores it.
   */
  readonly byValue?: boolean | undefined;
  /** If this is true, the page has empty values. */
  readonly keysOnly?: boolean;
}

export interface ScanPage {
  readonly entries: readonly (readonly [key: Buffer, value: StoredValue])[];
  /** The `after` for the next page, or undefined if this is the last page. */
  readonly after: Buffer | undefined;
}

export interface ChangedKeys {
  readonly entries: readonly KeyState[];
  /** The `after` for the next page, or undefined if this is the last page. */
  readonly after: Buffer | undefined;
}

/** The state of a key. */
export interface KeyState {
  readonly key: Buffer;
  /** The key's winning record. Its value is empty if the key has none. */
  readonly record: StoredValue;
  /** Says why the key has no value. It is undefined if the key has one. */
  readonly gone: 'deleted' | 'expired' | undefined;
}

/** Memory use in bytes. The sum is what the store has allocated. */
export interface StoreMemory {
  /** The bytes of the hash table. */
  readonly tableBytes: number;
  /** The bytes that stored values and tombstones take, including their keys. */
  readonly liveBytes: number;
  /** The bytes of overwritten and dropped entries whose memory has not been reclaimed yet. */
  readonly deadBytes: number;
  /** Memory that is allocated for new entries, but not used yet. */
  readonly unusedBytes: number;
  readonly indexBytes: number;
}

export type { Memory } from '../runtime/copy-bytes.ts';

/** A value in the memory of the store. */
export interface ValueView {
  readonly valueBytes: number;
  /** Copies the value and its version out of the store. If `withValue` is false, the copied value is empty. */
  copy(withValue?: boolean): StoredValue;
}

export interface SampleSearch {
  accepts(entry: SampledEntry): boolean;
  /** The hash at which the search goes on. It begins at 0, and is 2^32 at the end of the store. */
  from: number;
}

/** An entry that `Store.sample` passes to `SampleSearch.accepts`. It is valid only during that call. */
export interface SampledEntry {
  readonly valueBytes: number;
  /** The first byte of the value, or -1 if the value is empty. */
  readonly firstByte: number;
  readonly contentType: string | undefined;
  isLive(nowMs: number): boolean;
}

export interface KeyCopy extends Copy {
  /** Whether the copy is neither a tombstone nor expired. */
  readonly isLive: boolean;
  /** The copy's value. It is set only if the copy is live and the caller asked for values. */
  readonly found?: StoredValue | undefined;
}

export interface StoreSize {
  /** Keys that have a value, expired or not. */
  readonly values: number;
  /** Keys that were deleted. */
  readonly tombstones: number;
  /** Keys with records in several partitions. */
  readonly splitKeys: number;
  /** The bytes of the keys of all copies, including beaten ones. `valueBytes` counts their values. */
  readonly keyBytes: number;
  readonly valueBytes: number;
}

export type PartitionSize = Omit<StoreSize, 'splitKeys'>;

export type CopyTest = (copy: ClosedEntry) => boolean;

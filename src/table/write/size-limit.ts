import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import type { PartitionSize, Store } from '../../store/store.ts';
import type { KeyIndex } from '../index/key-index.ts';
import type { MemoryBudget } from '../memory/memory-budget.ts';
import type { OwnedWrite, Version } from '../protocol/operation.ts';
import type { Replica } from '../replica/replica.ts';

/** A row takes about this much memory besides its key and its value. */
const rowOverheadBytes = 60;
/** A key takes about this much memory outside its entry, in the hash table and the order of keys. */
const slotBytes = 32;
/** The key of an inserted row is shorter than this. */
const shortKeyBytes = 64;
/** A content type grows a row only beyond this length. */
const shortTypeBytes = 64;
/** A refused write is a trouble for this long, or for as long as the table keeps `nearlyFullShare` of its limit. */
const refusalLastsMs = 60_000;
const nearlyFullShare = 0.9;

interface SizeParts {
  readonly store: Store;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly memory?: MemoryBudget | undefined;
  readonly sizeMax?: number | undefined;
  keyIndex(): KeyIndex | undefined;
}

/** Says which partition of a divided table a limit is for. `whole` is the limit of the whole table. */
interface Share {
  readonly partition: number;
  readonly whole: SizeLimit;
}

/**
 * Enforces the setting `sizeMax`, which limits how far this node's writes may grow a table. No node knows the size of a
 * divided table, so each partition of such a table has its own limit, an equal share of `sizeMax`.
 */
export class SizeLimit {
  /**
   * Whether a view takes inserts. Each has a new key, so the keys of tombstones then count only as overhead.
   */
  hasInserts = false;
  #bytesMax: number | undefined;
  readonly #share: Share | undefined;
  readonly #shares = new Map<number, SizeLimit>();
  /** The growth that was admitted, and that the store may not have yet. */
  claimedBytes = 0;
  /** The claims of batches that Kafka has acknowledged, and that the node may not have applied yet. */
  readonly #logged = new Set<{ readonly bytes: number; isApplied(): boolean }>();
  readonly #parts: SizeParts;
  /** The room that the latest refused write has needed, and the table's size with all claims at that time. */
  #refused = { bytes: 0, usedBytes: 0, atMs: Number.NEGATIVE_INFINITY };

  constructor(parts: SizeParts, share?: Share) {
    this.#parts = parts;
    this.#bytesMax = parts.sizeMax;
    this.#share = share;
  }

  get bytesMax(): number | undefined {
    const bytes = (this.#share?.whole ?? this).#bytesMax;
    return bytes && this.#share ? Math.floor(bytes / (this.#parts.replica.partitions ?? 1)) : bytes;
  }

  set bytesMax(bytes: number | undefined) {
    this.#bytesMax = bytes;
  }

  get #size(): PartitionSize {
    const { store } = this.#parts;
    return this.#share === undefined ? store.size : store.partitionSizes!.of(this.#share.partition);
  }

  /** The fraction of the store's memory that counts for this limit. It is estimated from the number of records. */
  get #fraction(): number {
    const count = ({ values, tombstones }: PartitionSize): number => values + tombstones;
    return this.#share === undefined ? 1 : count(this.#size) / Math.max(1, count(this.#parts.store.size));
  }

  /** The size of the table. Overhead counts only if memory is short, and never for tombstones that can be dropped. */
  get usedBytes(): number {
    const { store, memory } = this.#parts;
    const tombstones = memory?.tombstones.get(store);
    const bytes = this.#sizeWithout(
      tombstones !== undefined && tombstones.whyKept === undefined ? tombstones.bytes : 0,
    );
    const contentBytes = this.#contentBytes;
    return bytes > contentBytes && this.#countsOverhead ? bytes : contentBytes;
  }

  /** Without a budget, nothing else would limit the overhead. */
  get #countsOverhead(): boolean {
    return this.#parts.memory?.isShort ?? true;
  }

  /** Estimates the size of the keys and values. */
  get #contentBytes(): number {
    const { keyBytes, valueBytes, values, tombstones } = this.#size;
    const { hasInserts } = this.#share?.whole ?? this;
    const freeBytes =
      tombstones && Math.floor(tombstones * Math.min(hasInserts ? shortKeyBytes : 0, keyBytes / (values + tombstones)));
    return keyBytes - freeBytes + valueBytes + values * rowOverheadBytes;
  }

  /**
   * Returns the size with overhead, which is the store's further memory, as for tombstones and content types. Overhead
   * counts as far as it exceeds `bytesMax`. See docs/adr/0060-one-users-share.md.
   */
  #sizeWithout(droppableBytes: number): number {
    const { size, unpackedBytes } = this.#parts.store;
    const memoryBytes = Math.floor(
      this.#fraction * (unpackedBytes + (size.values + size.tombstones) * slotBytes - droppableBytes),
    );
    return Math.max(this.#contentBytes, memoryBytes - (this.bytesMax ?? memoryBytes));
  }

  /** The table is full if it has no room for the smallest row, or still none for the latest refused write. */
  get troubles(): Trouble[] {
    if (this.bytesMax === undefined) return [];
    if (this.#shares.size > 0) return [...this.#shares.values()].flatMap(({ troubles }) => troubles).slice(0, 1);
    const { bytesMax, usedBytes } = this;
    const isRecent = this.#parts.clock.monotonicMs() - this.#refused.atMs < refusalLastsMs;
    const staysNearlyFull = Math.min(usedBytes, this.#refused.usedBytes) >= bytesMax * nearlyFullShare;
    const refusedBytes = isRecent || staysNearlyFull ? this.#refused.bytes : 0;
    if (usedBytes + Math.max(refusedBytes, rowOverheadBytes + 1) <= bytesMax) return [];
    const what = this.#share === undefined ? 'it beyond its' : `partition ${this.#share.partition} beyond its share of`;
    return [trouble('table_full', `the table refuses writes that would grow ${what} "sizeMax"`)];
  }

  /** Returns the key's part of `usedBytes`. It looks at the time 0, because expired values count too. */
  bytesOf(key: Buffer): number {
    const { store } = this.#parts;
    const stored = store.view(key, () => 0);
    if (stored !== undefined) return this.rowBytesOf(key, stored.valueBytes, stored.copy(false).contentType);
    return store.look(key, 0) === undefined ? 0 : key.length;
  }

  rowBytesOf(key: Buffer, valueBytes: number, contentType = ''): number {
    const typeBytes = contentType.length - shortTypeBytes;
    return key.length + valueBytes + rowOverheadBytes + (typeBytes > 0 && this.#countsOverhead ? typeBytes : 0);
  }

  /** Returns the current spelling of the row that a short key names, or undefined if that row has no value. */
  liveSpellingOf(key: Buffer): string | undefined {
    const current = key.length <= shortKeyBytes ? this.#parts.keyIndex()?.spellingsOf(key)[0] : undefined;
    return current?.copy.isLive ? current.key.toString('latin1') : undefined;
  }

  /**
   * Begins to count the growth of one batch. An owner passes its `partition`. Returns undefined if the table has no
   * limit, or if the table is divided and the batch has not reached its owners yet.
   */
  claim(partition?: number): Claim | undefined {
    if (this.bytesMax === undefined) return undefined;
    if (this.#parts.store.partitionSizes === undefined) return new Claim(this, this.bytesMax);
    if (partition === undefined) return undefined;
    const share = getOrAdd(this.#shares, partition, () => new SizeLimit(this.#parts, { partition, whole: this }));
    return new Claim(share, share.bytesMax!);
  }

  /**
   * Whether the table, with all that is claimed, would still be within `bytesMax` after this growth. All tombstones
   * count against the deletion of a missing key, or such deletions could take the node's free memory.
   */
  fits(growth: number, bytesMax: number, deletesMissingKey: boolean): boolean {
    const freeBytes = bytesMax - (deletesMissingKey ? this.#sizeWithout(0) : this.usedBytes) - growth;
    if (this.claimedBytes > freeBytes) this.#forgetApplied('all');
    if (this.claimedBytes <= freeBytes) return true;
    const { usedBytes } = this;
    this.#refused = {
      bytes: bytesMax - freeBytes - usedBytes,
      usedBytes: usedBytes + this.claimedBytes,
      atMs: this.#parts.clock.monotonicMs(),
    };
    return false;
  }

  /** Stops counting claimed bytes as soon as the node has applied the records, which then count themselves. */
  release(bytes: number, records: readonly Version[]): void {
    const { replica } = this.#parts;
    const { topic } = replica;
    const isApplied = (): boolean =>
      replica.topic !== topic || records.every(({ partition, offset }) => replica.position(partition) > offset);
    this.#logged.add({ bytes, isApplied });
    this.#forgetApplied('oldest');
  }

  #forgetApplied(which: 'all' | 'oldest'): void {
    for (const claim of this.#logged) {
      if (claim.isApplied()) {
        this.#logged.delete(claim);
        this.claimedBytes -= claim.bytes;
      } else if (which === 'oldest') return;
    }
  }
}

/** The room that the writes of one batch take while they are on their way to Kafka. */
export class Claim {
  readonly #limit: SizeLimit;
  readonly #bytesMax: number;
  /** The size of each key's row after the writes so far. */
  readonly #rowBytes = new Map<string, number>();
  #bytes = 0;

  constructor(limit: SizeLimit, bytesMax: number) {
    this.#limit = limit;
    this.#bytesMax = bytesMax;
  }

  /**
   * Takes room for writes that succeed or fail together. Returns `memory_full` if they would grow the table beyond its
   * limit. Room that they free is not given to later writes of the batch, because these writes may still fail.
   */
  add(writes: readonly OwnedWrite[]): BitacoraError | undefined {
    const limit = this.#limit;
    const after = new Map<string, number>();
    const deletedRows = new Set<string>();
    let growth = 0;
    let deletesMissingKey = false;
    for (const { key, value, contentType, restoredAsOfMs } of writes) {
      const name = key.toString('latin1');
      const before = after.get(name) ?? this.#rowBytes.get(name) ?? limit.bytesOf(key);
      const bytes = value === null ? key.length : limit.rowBytesOf(key, value.length, contentType);
      after.set(name, bytes);
      // The restore of an overrun is never refused, because it writes a value that another producer had written.
      if (restoredAsOfMs !== undefined) continue;
      const addsTombstone = value === null && before === 0;
      // The first deletion of a row by a new spelling frees room, because the old spellings are deleted next.
      const row = addsTombstone ? limit.liveSpellingOf(key) : undefined;
      if (row !== undefined && !deletedRows.has(row)) {
        deletedRows.add(row);
        continue;
      }
      deletesMissingKey ||= addsTombstone;
      growth += bytes - before + (addsTombstone ? rowOverheadBytes : 0);
    }
    if (growth > 0 && !limit.fits(growth, this.#bytesMax, deletesMissingKey)) return tableIsFull(deletesMissingKey);
    for (const [name, bytes] of after) this.#rowBytes.set(name, bytes);
    this.#bytes += Math.max(0, growth);
    limit.claimedBytes += Math.max(0, growth);
    return undefined;
  }

  /** Gives the room back when the batch has ended. `records` are those that Kafka took. Only the first call counts. */
  release(records: readonly Version[] = []): void {
    if (this.#bytes > 0) this.#limit.release(this.#bytes, records);
    this.#bytes = 0;
  }
}

/** The error has neither sizes nor the table's name, because the client may have only a prefix or a view. */
function tableIsFull(deletesMissingKey: boolean): BitacoraError {
  const cure = deletesMissingKey
    ? 'The deletion of a missing key takes room too. Delete only keys that exist'
    : 'Delete rows, write a smaller value';
  const detail = `This write would grow the table beyond its limit, so nothing was written. ${cure}, or raise the table's "sizeMax" in CONFIG_FILE.`;
  return new BitacoraError('memory_full', detail);
}

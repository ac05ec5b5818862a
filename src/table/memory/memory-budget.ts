import { totalmem } from 'node:os';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import { inMiB } from '../../runtime/size-text.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import { type Allowances, allowancesOf } from './allowance.ts';
import { bytesOf, type Counted, StoreSizes } from './store-sizes.ts';

export { bytesOf };

/**
 * The default budget is this share of the memory. The rest is for requests, snapshots, and overwritten values that are
 * not cleared yet.
 */
const defaultShare = 0.75;
/** Writes are refused when rows alone take this share of the budget. Caches and index builds have the same limit. */
const writableShare = 0.9;
/** The node warns when rows take this share of the budget. */
const lowShare = 0.8;
/**
 * By default, tables of records may together take `recordsShare` of the budget. They also drop their oldest rows if all
 * tables together exceed `withRecordsShare`.
 */
const recordsShare = 0.5;
const withRecordsShare = 0.8;

/**
 * Tombstones give way while the ordinary tables take more than `usedShare` of the budget, down to `keptShare` of it.
 * Watchers resume by tombstones, so each table keeps its part of that. The first step keeps the tables below
 * `lowShare`.
 */
const tombstoneSteps = [
  { usedShare: 0.75, keptShare: 0.05 },
  { usedShare: 0.85, keptShare: 0.01 },
] as const;
/** While the stores take at most this share of the budget, no table gives up anything but caches for another. */
const roomyShare = tombstoneSteps[0].usedShare;
/** Messages name tombstones if they take this share of the budget. */
const namedShare = 0.02;
/**
 * One search for tombstones examines this many entries, and `entriesPerRecord` more for each record that has led to it.
 */
const entriesPerSearch = 500;
const entriesPerRecord = 20;

const cureOfTombstones =
  "Lower the topic's delete.retention.ms, which running nodes follow, delete rows, or raise MEMORY_MAX.";

/** The part of the container's or machine's memory that keys and values may take by default. */
export function defaultMemoryMax(): number {
  // `constrainedMemory` returns 0 or an enormous number if nothing limits the process.
  const constrained = process.constrainedMemory() || Number.POSITIVE_INFINITY;
  return Math.floor(Math.min(constrained, totalmem()) * defaultShare);
}

/** A cache whose content can be rebuilt from the stores, so the budget may evict it at any time. */
export interface Cache {
  readonly bytes: number;
  /** When the part that `dropOldest` would drop was last used. */
  readonly oldestUseMs: number;
  /**
   * Drops the least recently used part. After dropping its last part, the cache removes itself from
   * `MemoryBudget.caches`.
   */
  dropOldest(): void;
}

/** The indexes of one table. Their bytes are included in the memory of the table's store. */
export interface Indexes {
  readonly bytes: number;
  giveUpLargest(): void;
}

/** The tombstones of one table. Their bytes are included in the memory of the table's store. */
export interface Forgettable {
  /** An estimate of their memory. */
  readonly bytes: number;
  /** Tells users why tombstones cannot be dropped before their time. It is undefined if no reason is known. */
  readonly whyKept: string | undefined;
  /**
   * Drops tombstones of about `bytes`, as far as it finds them among `entriesMax` entries. Returns false if none can
   * go.
   */
  forget(bytes: number, entriesMax: number): boolean;
}

/**
 * The memory that the tables of a node may use together. When memory runs short, the budget frees it in this order:
 * 1. It evicts caches.
 * 2. It drops the oldest rows of tables of records.
 * 3. It drops the tombstones that nothing needs.
 * 4. It drops indexes.
 * Nothing is freed for the sake of something earlier in this list. For example, a cache is evicted to make room for an
 * index, but not the reverse. The rows of ordinary tables are never dropped to make room. See
 * docs/adr/0041-one-memory-budget.md.
 */
export class MemoryBudget {
  readonly bytesMax: number;
  /** The working memory of the node, which is not part of `bytesMax`. */
  readonly working: Allowances;
  /**
   * The registered caches. They use only memory that keys and values leave free, and are evicted when keys and values
   * need it.
   */
  readonly caches = new Set<Cache>();
  /**
   * The running index builds. Their sorted runs use only free memory, so they never cause a write to be refused or a
   * record to be dropped.
   */
  readonly builds = new Set<{ readonly runBytes: number }>();
  /** Maps the `rows` object of each store to the store's indexes. */
  readonly indexes = new WeakMap<object, Indexes>();
  readonly tombstones = new WeakMap<Counted, Forgettable>();
  /**
   * The fraction of the memory that was free at the last check. It is relative to the limit at which writes are
   * refused, 90% of the budget. The smaller the fraction, the sooner stores compact.
   */
  freeShare = 1;
  /**
   * Called when a store has grown. It may `remove` other stores to make room. It returns false if the node has to stop
   * serving the table that has grown.
   */
  makeRoom: ((store: Counted) => boolean) | undefined;
  /** The size of the latest value that `requireRoom` has refused. */
  #refusedBytes = 0;
  readonly #sizes = new StoreSizes();
  readonly #guests = new Set<Counted>();
  /**
   * Maps the store of each table of records to a callback that starts to drop its oldest records if it exceeds its
   * share.
   */
  readonly #recordStores = new Map<Counted, () => void>();

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
    this.working = allowancesOf(bytesMax);
  }

  /** Adds a store to the budget. Only a table of records passes `trim`. */
  add(store: Counted, trim?: () => void): void {
    this.#sizes.add(store, trim !== undefined);
    if (trim !== undefined) this.#recordStores.set(store, trim);
  }

  remove(store: Counted): void {
    this.#sizes.remove(store);
    this.#guests.delete(store);
    this.#recordStores.delete(store);
  }

  /**
   * Returns the bytes that a table of records may take now. If memory is short, each such table gives up the same
   * fraction of what it has. The other tables count with their sizes at the last check.
   */
  shareOf(store: Counted, wantedBytes = (this.bytesMax * recordsShare) / this.#recordStores.size): number {
    this.#sizes.measure(store);
    const { bytes: usedBytes, recordsBytes: yieldingBytes } = this.#sizes;
    const roomBytes = Math.max(0, this.bytesMax * withRecordsShare - (usedBytes - yieldingBytes));
    return Math.min(wantedBytes, roomBytes * (yieldingBytes > roomBytes ? bytesOf([store]) / yieldingBytes : 1));
  }

  /**
   * Marks a store as a guest: one that is in memory beside the tables that the node serves. A guest must fit into 90%
   * of the budget together with their rows and indexes. It never costs a served table an index or a write.
   */
  setGuest(store: Counted, isGuest: boolean): void {
    if (isGuest && !this.#recordStores.has(store)) this.#guests.add(store);
    else this.#guests.delete(store);
  }

  register(metrics: Metrics): void {
    const { gauge } = metrics;
    this.working.account.register(metrics);
    gauge('bitacora_memory_used_bytes', 'Memory that keys, values and indexes take.', () => this.usedBytes);
    gauge(
      'bitacora_columns_bytes',
      'Memory that columns, kept matches of the log and the kept states of live results take. They go when keys and values need it.',
      () => this.#cachedBytes,
    );
    gauge('bitacora_memory_max_bytes', 'MEMORY_MAX. New values are refused from 90% on.', () => this.bytesMax);
  }

  get usedBytes(): number {
    this.#sizes.measureAll();
    return this.#sizes.bytes;
  }

  /**
   * Returns `usedBytes` by the stores' last sizes, which are recent because each table reports its growth. It measures
   * all stores only if those sizes exceed `roomyShare`.
   */
  #estimateUsedBytes(): number {
    this.#sizes.measureSome();
    return this.#sizes.bytes <= this.bytesMax * roomyShare ? this.#sizes.bytes : this.usedBytes;
  }

  /** Whether the served tables take so much that tombstones have to give way. */
  get isShort(): boolean {
    const roomyBytes = this.bytesMax * roomyShare;
    return this.#estimateUsedBytes() > roomyBytes && bytesOf(this.#servedStores) > roomyBytes;
  }

  #isRoomy(grown: Counted): boolean {
    this.#sizes.measure(grown);
    return this.#estimateUsedBytes() <= this.bytesMax * roomyShare;
  }

  /** Returns the stores of all tables except tables of records. */
  get #keyStores(): Counted[] {
    return this.#sizes.stores.filter((store) => !this.#recordStores.has(store));
  }

  /** Returns the stores of the ordinary tables that are no guests. */
  get #servedStores(): Counted[] {
    return this.#keyStores.filter((store) => !this.#guests.has(store));
  }

  /** Returns the stores of ordinary tables that take room from this one. Guests take none from a served table. */
  #countedFor(store: Counted | undefined): Counted[] {
    return store !== undefined && this.#guests.has(store) ? this.#keyStores : this.#servedStores;
  }

  #storeOf(rows: object): Counted | undefined {
    return this.#sizes.stores.find((store) => store.rows === rows);
  }

  #indexesOf({ rows }: Counted): Indexes | undefined {
    return rows && this.indexes.get(rows);
  }

  /**
   * Returns the bytes that the rows of these stores take. Field indexes are not counted, because they can be dropped to
   * make room.
   */
  #rowBytes(stores = this.#servedStores): number {
    return stores.reduce((bytes, store) => bytes - (this.#indexesOf(store)?.bytes ?? 0), bytesOf(stores));
  }

  /**
   * Returns the bytes that count against the limit of a store. For a guest, they include the served tables' indexes.
   */
  #firmBytes(store: Counted): number {
    if (!this.#guests.has(store)) return this.#rowBytes();
    return bytesOf(this.#servedStores) + this.#rowBytes([...this.#guests]);
  }

  /** Returns the share of the budget beyond which the node gives the store's table up. */
  #limitShare(store: Counted): number {
    return this.#guests.has(store) ? writableShare : 1;
  }

  get runBytes(): number {
    let bytes = 0;
    for (const { runBytes } of this.builds) bytes += runBytes;
    return bytes;
  }

  get #cachedBytes(): number {
    let bytes = 0;
    for (const cache of this.caches) bytes += cache.bytes;
    return bytes;
  }

  /** The room that neither stores nor caches use. */
  get spareBytes(): number {
    return this.roomBytes - this.#cachedBytes - this.runBytes;
  }

  /** Drops what was used least recently from the caches, until they fit. */
  shed(): void {
    while (this.caches.size > 0 && !this.hasRoom(this.#cachedBytes + this.runBytes)) {
      [...this.caches].reduce((a, b) => (b.oldestUseMs < a.oldestUseMs ? b : a)).dropOldest();
    }
  }

  /**
   * Frees memory until the budget is met. It evicts caches, then drops the oldest rows of tables of records, and as a
   * last resort drops indexes. Call it whenever a table or an index has grown.
   */
  takeBack(): void {
    this.#sizes.measureAll();
    this.shed();
    for (const trim of this.#recordStores.values()) trim();
    // Tables of records are not counted, because `trim` frees their memory only gradually.
    if (this.#guests.size > 0) this.#giveUpIndexes([...this.#guests], this.#keyStores, this.bytesMax * writableShare);
    const served = this.#servedStores;
    this.#giveUpIndexes(served, served, this.bytesMax);
    this.#updateFreeShare();
  }

  #updateFreeShare(): void {
    this.freeShare = (this.roomBytes - this.#cachedBytes) / (this.bytesMax * writableShare);
  }

  /**
   * Drops tombstones if memory is short. A guest drops only its own. Returns whether a further call may drop more. This
   * changes the stores, so it is not a part of `takeBack`, which indexes call in the middle of their work.
   */
  forgetTombstones(grown: Counted, recordCount = 0): boolean {
    const { bytesMax } = this;
    if (this.#isRoomy(grown)) return false;
    const isGuest = this.#guests.has(grown);
    const counted = this.#countedFor(grown);
    const holders = this.#tombstonesOf(isGuest ? [grown] : counted);
    let mayDropMore = false;
    let usedBytes = bytesOf(counted);
    let heldBytes = sumOfBytes(holders);
    for (const holder of holders) {
      const excesses = tombstoneSteps.map(({ usedShare, keptShare }) => {
        const keptBytes = bytesMax * keptShare;
        const ownExcess = holder.bytes - keptBytes / holders.length;
        return Math.min(usedBytes - bytesMax * usedShare, heldBytes - keptBytes, ownExcess);
      });
      const bytes = Math.max(...excesses);
      if (bytes <= 0) return false;
      // A long search is better than the loss of an index or a table.
      const isUrgent = usedBytes > bytesMax * this.#limitShare(grown);
      const entriesMax = isUrgent ? Number.POSITIVE_INFINITY : entriesPerSearch + entriesPerRecord * recordCount;
      const bytesBefore = holder.bytes;
      if (holder.forget(bytes, entriesMax)) mayDropMore = true;
      if (holder.bytes === bytesBefore) continue;
      usedBytes = bytesOf(counted);
      heldBytes = sumOfBytes(holders);
    }
    return mayDropMore;
  }

  /** Returns the tombstones of these stores, those that take most memory first. */
  #tombstonesOf(stores: readonly Counted[]): Forgettable[] {
    return stores.flatMap((store) => this.tombstones.get(store) ?? []).sort((a, b) => b.bytes - a.bytes);
  }

  /** Returns a clause on the memory that the tombstones of these stores take, or undefined if that is little. */
  #aboutTombstones(stores = this.#servedStores): string | undefined {
    const all = this.#tombstonesOf(stores);
    if (sumOfBytes(all) < this.bytesMax * namedShare) return undefined;
    const why = all[0]!.whyKept;
    const stay = why === undefined ? '' : `, which stay for the topic's delete.retention.ms, because ${why}`;
    return `about ${mebibytes(sumOfBytes(all))} of that are tombstones of deleted and expired keys${stay}`;
  }

  /** Gives up indexes of the `holders`, the largest first, until the `counted` stores take at most `bytesMax`. */
  #giveUpIndexes(holders: readonly Counted[], counted: readonly Counted[], bytesMax: number): void {
    while (bytesOf(counted) > bytesMax) {
      const indexes = holders.flatMap((store) => this.#indexesOf(store) ?? []).filter(({ bytes }) => bytes > 0);
      if (indexes.length === 0) return;
      indexes.reduce((a, b) => (b.bytes > a.bytes ? b : a)).giveUpLargest();
    }
  }

  /** Returns the room that the stores leave below 90% of the budget. Caches may be using it. */
  get roomBytes(): number {
    return this.bytesMax * writableShare - this.#estimateUsedBytes();
  }

  hasRoom(bytes: number): boolean {
    return bytes <= this.roomBytes;
  }

  /**
   * Returns whether an index of this size on these rows fits. Tables of records are not counted, because they drop
   * their oldest rows to make room for an index.
   */
  hasRoomForIndex(rows: object, bytes = 0): boolean {
    return bytesOf(this.#countedFor(this.#storeOf(rows))) + bytes <= this.bytesMax * writableShare;
  }

  /** Drops some tombstones for the sake of an index on these rows. Returns whether a further call may drop more. */
  makeRoomForIndex(rows: object): boolean {
    const store = this.#storeOf(rows);
    return store !== undefined && this.forgetTombstones(store);
  }

  /**
   * Throws `memory_full` if a value of this size would not fit beside the rows of the served tables. Caches, indexes,
   * guests and tables of records are not counted, because the budget can free their memory.
   */
  requireRoom(valueBytes: number): void {
    if (this.hasRoom(valueBytes)) return;
    const usedBytes = this.#rowBytes();
    const bytesMax = Math.floor(this.bytesMax * writableShare);
    if (usedBytes + valueBytes <= bytesMax) return;
    this.#refusedBytes = valueBytes;
    const tombstones = this.#aboutTombstones();
    const used = `Keys and values take ${mebibytes(usedBytes)}${tombstones === undefined ? '' : ` (${tombstones})`}`;
    const cure = tombstones === undefined ? 'Delete some, or raise MEMORY_MAX.' : cureOfTombstones;
    const detail = `${used}, and new values are taken up to ${mebibytes(bytesMax)}, which is 90% of MEMORY_MAX. ${cure}`;
    throw new BitacoraError('memory_full', detail);
  }

  /**
   * Memory counts as full before the last byte is taken: as soon as it is low and a value has been refused that still
   * does not fit.
   */
  get troubles(): Trouble[] {
    const { bytesMax } = this;
    const usedBytes = this.#rowBytes();
    if (usedBytes < bytesMax * lowShare) return [];
    const tombstones = this.#aboutTombstones();
    const used = `keys and values take ${Math.floor((100 * usedBytes) / bytesMax)}% of MEMORY_MAX (${mebibytes(bytesMax)}${tombstones === undefined ? '' : `; ${tombstones}`})`;
    const advice = tombstones && cureOfTombstones;
    return usedBytes + this.#refusedBytes >= Math.floor(bytesMax * writableShare)
      ? [trouble('memory_full', `${used}, so the node refuses new values`, advice)]
      : [trouble('memory_low', `${used}. From 90% on, the node refuses new values`, advice)];
  }

  /**
   * Warns if memory would become low once all values of a table pack as badly as its latest ones. `threatenedBytes` is
   * how much the table would then grow.
   */
  packingTroubles(threatenedBytes: number): Trouble[] {
    if (threatenedBytes === 0 || this.#rowBytes() + threatenedBytes < this.bytesMax * lowShare) return [];
    const growth = `it needs ${mebibytes(threatenedBytes)} more once all its values are like that`;
    return [trouble('packing_lost', `the table's latest values shrink less than its others, and ${growth}`)];
  }

  /**
   * Call this when the store has grown. Returns true if the store does not fit into the budget, so that the node has to
   * stop serving its table. Otherwise it frees memory as needed.
   */
  isExceededBy(store: Counted): boolean {
    if (this.makeRoom?.(store) === false) return true;
    if (this.#isRoomy(store)) {
      this.shed();
      this.#recordStores.get(store)?.();
      this.#updateFreeShare();
      return false;
    }
    // Check this before freeing any memory: the caller will drop the store's content, so other tables can keep their
    // indexes.
    if (!this.#recordStores.has(store) && this.#firmBytes(store) > this.bytesMax * this.#limitShare(store)) return true;
    this.takeBack();
    return false;
  }

  /**
   * Returns a message that says how much memory the node needs. It extrapolates from `readPart`, the fraction of the
   * store's topic that has been read.
   */
  excess(store: Counted, readPart: number): string {
    const usedBytes = this.#firmBytes(store);
    const bytesMax = this.bytesMax;
    // Count the growth of packed values that may yet be unpacked, as after a restore with `pack: false`.
    const growth = this.#countedFor(store).reduce((sum, { threatenedBytes = 0 }) => sum + threatenedBytes, 0);
    const wholeBytes = (usedBytes + growth + this.#rowBytes([store]) * (1 / readPart - 1)) / this.#limitShare(store);
    const needs = readPart > 0 ? `about ${mebibytes(wholeBytes)}` : `more than ${mebibytes(usedBytes)}`;
    const beside = this.#guests.has(store) ? ' beside those that the node serves' : '';
    const tombstones = this.#aboutTombstones([...new Set([store, ...this.#servedStores])]);
    const held = tombstones === undefined ? '' : `. It holds ${mebibytes(usedBytes)}, and ${tombstones}`;
    return `the topic does not fit into memory${beside}: the node needs ${needs}, and MEMORY_MAX allows ${mebibytes(bytesMax)}${held}`;
  }
}

function sumOfBytes(all: readonly Forgettable[]): number {
  return all.reduce((sum, { bytes }) => sum + bytes, 0);
}

function mebibytes(bytes: number): string {
  return `${withCommas(inMiB(bytes, Math.ceil))} MiB`;
}

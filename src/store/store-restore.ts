import { granuleBytes } from './chunk-arena.ts';
import type { Drops } from './drops.ts';
import type { Entries } from './entries.ts';
import { isBeatenAt, readExpiry, readId } from './entry-layout.ts';
import type { ExpiryTimes } from './expiry-times.ts';
import { IdSet } from './id-set.ts';
import type { KeyTable } from './key-table.ts';
import type { PartitionSizes } from './partition-sizes.ts';
import { slotBytes } from './store-dump.ts';

/**
 * A restore fails if more keys than this share a hash. Random hashes never collide this often. In a damaged file they
 * might, and each entry would then cost a search through all the others.
 */
const keysOfHashMax = 1_024;
const idsPerStep = 131_072;

/** The total counts and sizes of the entries in a snapshot that is being restored. */
export interface DumpTotals {
  readonly drops?: Drops | undefined;
  readonly entries: number;
  readonly tombstones: number;
  /** The number of beaten copies, as `CopyCount` counts them. */
  readonly beaten: number;
  readonly splitKeys: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly savedBytes?: number | undefined;
  /**
   * All row ids in the snapshot are below this. It is undefined if the store has no row ids. It is also undefined if
   * the snapshot simply numbers its entries 0, 1, 2 and so on, in the order of the file.
   */
  readonly idEnd?: number | undefined;
}

/** The memory in the store that is reserved for the entries of one block of a snapshot. */
export interface BlockPlace {
  readonly reference: number;
  readonly bytes: Buffer;
}

/**
 * Fills a store with the blocks of a dump, in their order, without reading any key. Nothing is visible before `finish`;
 * the store's `clear` discards an unfinished restore.
 */
export class StoreRestore {
  readonly #entries: Entries;
  readonly #table: KeyTable;
  readonly #expiries: ExpiryTimes;
  readonly #sizes: PartitionSizes | undefined;
  readonly #presizing: Generator<void, void>;
  readonly #onFinish: () => void;
  /**
   * The restore rejects a snapshot as damaged if more stored records than this have the same key hash. The limit is
   * raised by the number of beaten copies, because all beaten copies of one key share a hash.
   */
  readonly #entriesOfHashMax: number;
  readonly #idEnd: number | undefined;
  readonly #winners: IdSet;
  readonly #beaten = new IdSet();
  #lastHash = 0;
  #entriesOfHash = 0;

  constructor(
    entries: Entries,
    table: KeyTable,
    expiries: ExpiryTimes,
    sizes: PartitionSizes | undefined,
    totals: DumpTotals,
    onFinish: () => void,
  ) {
    this.#entries = entries;
    this.#table = table;
    this.#expiries = expiries;
    this.#sizes = sizes;
    this.#presizing = table.presize(totals.entries);
    this.#onFinish = onFinish;
    this.#entriesOfHashMax = keysOfHashMax + totals.beaten;
    this.#idEnd = entries.hasIds ? totals.idEnd : undefined;
    this.#winners = new IdSet(this.#idEnd);
  }

  /**
   * Does one step of allocating the id table and the hash table. Call it until it returns true, before adding the first
   * block.
   */
  prepare(): boolean {
    const entries = this.#entries;
    if (entries.idEnd >= (this.#idEnd ?? 0)) return this.#presizing.next().done === true;
    entries.extendIds(Math.min(this.#idEnd!, entries.idEnd + idsPerStep));
    return false;
  }

  /**
   * Reserves memory in the store for one block of the snapshot, which has `count` entries in `entryBytes` bytes.
   * Returns undefined if that size is misaligned, or if the block has several entries and is larger than one of the
   * store's chunks.
   */
  reserve(count: number, entryBytes: number): BlockPlace | undefined {
    const { arena } = this.#entries;
    if (entryBytes % granuleBytes !== 0 || (count > 1 && entryBytes > arena.chunkBytes)) return undefined;
    const reference = arena.reserve(entryBytes);
    const position = arena.positionOf(reference);
    return { reference, bytes: arena.chunkOf(reference).bytes.subarray(position, position + entryBytes) };
  }

  /**
   * Adds the entries of one snapshot block to the hash table. The caller must already have read them into the memory
   * that `reserve` returned. `slots` is the block's saved list of each entry's key hash and start. Returns false if
   * that list or an entry's id is invalid.
   */
  add({ reference, bytes }: BlockPlace, slots: Buffer): boolean {
    const isNumbered = this.#entries.hasIds && this.#idEnd === undefined;
    const granules = bytes.length / granuleBytes;
    const view = new DataView(slots.buffer, slots.byteOffset, slots.length);
    let last = -1;
    for (let at = 0; at < slots.length; at += slotBytes) {
      const granule = view.getUint32(at + 4, true);
      if (granule <= last || granule >= granules || (at === 0 && granule !== 0)) return false;
      last = granule;
      if (!this.#isNextHash(view.getUint32(at, true))) return false;
      this.#table.add(view.getInt32(at, true), reference + granule);
      const aging = this.#entries.maxAgeMs === undefined ? undefined : this.#entries.read(reference + granule);
      const endMs = aging?.droppableAtMs ?? readExpiry(bytes, granule * granuleBytes, this.#entries.hasIds);
      if (!aging?.isTombstone) this.#expiries.add(reference + granule, endMs);
      this.#sizes?.count(this.#entries.read(reference + granule), 1);
      // The dump has numbered its entries from 0, in order. `addId` counts in the same way, so it gives each entry the
      // id that it has in the dump.
      if (isNumbered) this.#entries.addId(reference + granule, true);
    }
    return this.#idEnd === undefined || this.#addIds(reference, bytes, view, this.#idEnd);
  }

  /**
   * Registers the ids of a block, and returns false if one is invalid. Each id causes a cache miss, so this is a
   * separate loop in which the misses can overlap.
   */
  #addIds(reference: number, bytes: Buffer, slots: DataView, idEnd: number): boolean {
    for (let at = 0; at < slots.byteLength; at += slotBytes) {
      const granule = slots.getUint32(at + 4, true);
      const id = readId(bytes, granule * granuleBytes);
      if (id < 0 || id >= idEnd || this.#winners.has(id) || this.#beaten.has(id)) return false;
      (isBeatenAt(bytes, granule * granuleBytes) ? this.#beaten : this.#winners).add(id);
      this.#entries.moveId(id, reference + granule);
    }
    return true;
  }

  /** Frees the ids that no entry has, in steps. Run it after the last block. */
  *freeIds(): Generator<void, void> {
    for (let id = 0; id < (this.#idEnd ?? 0); id += 1) {
      if (this.#entries.referenceOf(id) === 0) this.#entries.removeId(id);
      if (id % idsPerStep === idsPerStep - 1) yield;
    }
  }

  /** Gives the store a saved order from `keyOrderPieces`, so that it need not sort its keys. */
  useKeyOrder(pieces: readonly Buffer[]): void {
    this.#entries.savedOrder = { pieces, ids: this.#winners };
  }

  /** Returns whether the hash may come next. The hashes of a dump are in order, and only a limited number are equal. */
  #isNextHash(hash: number): boolean {
    if (hash < this.#lastHash) return false;
    this.#entriesOfHash = hash === this.#lastHash ? this.#entriesOfHash + 1 : 1;
    this.#lastHash = hash;
    return this.#entriesOfHash <= this.#entriesOfHashMax;
  }

  finish(): void {
    this.#onFinish();
  }
}

import { copyBytes } from '../runtime/copy-bytes.ts';
import { Chunk, granuleBytes } from './chunk-arena.ts';
import { CopyCount } from './copies.ts';
import type { Drops } from './drops.ts';
import { type DumpPart, keyOrderName, keyOrderPieces } from './dump-parts.ts';
import type { Entries } from './entries.ts';
import { EntryCursor, writeId } from './entry-layout.ts';
import type { KeyTable } from './key-table.ts';
import type { OrderedIndex } from './ordered-index.ts';

/** The largest size of a block of entries in a snapshot. Only a block with a single entry may be larger. */
export const blockBytesMax = 1024 * 1024;
export const blockEntriesMax = 16_384;
/** A step with this many entries takes less than a millisecond. Each entry costs a cache miss and a copy. */
const entriesPerStep = 1_024;
export const slotBytes = 8;
/** This many bytes of each entry are loaded into the processor's cache in advance. */
const touchedBytes = 192;
const cacheLineBytes = 64;
/**
 * A dump renumbers the ids if more than this many, and more than half of all, are free. Each free id takes 8 bytes of
 * memory.
 */
const freeIdsMax = 1_000_000;

/**
 * The limit of slots in a segment. `hash * slotsMax + slot` combines a hash and a slot number into one number, which
 * sorts by hash.
 */
const slotsMax = 2 ** 21;

/**
 * A block of entries for a snapshot. It consists of two buffers:
 * - `entries` has the entries, sorted by key hash, in the same layout as in the store's memory.
 * - `slots` has two little-endian 32-bit numbers for each entry: its key hash, and its byte offset in `entries` divided
 *   by 8.
 */
export class EntryBlock {
  count = 0;
  /** The number of deleted keys in the block. */
  tombstones = 0;
  keyBytes = 0;
  valueBytes = 0;
  #chunk: Chunk;
  readonly #slots = Buffer.allocUnsafeSlow(blockEntriesMax * slotBytes);
  readonly #slotView = new DataView(this.#slots.buffer);

  constructor(bytesMax: number) {
    this.#chunk = new Chunk(new ArrayBuffer(bytesMax));
  }

  /**
   * The part of this snapshot block that lists each entry's key hash and start, in 8 bytes per entry. The buffer is
   * valid until the block is passed to `StoreDump.reuse`.
   */
  get slots(): Buffer {
    return this.#slots.subarray(0, this.count * slotBytes);
  }

  /**
   * The part of this snapshot block that holds the entries themselves. The buffer is valid until the block is passed to
   * `StoreDump.reuse`.
   */
  get entries(): Buffer {
    return this.#chunk.bytes.subarray(0, this.#chunk.end);
  }

  hasRoom(bytes: number): boolean {
    return this.count === 0 || (this.count < blockEntriesMax && this.#chunk.end + bytes <= this.#chunk.capacity);
  }

  /**
   * Copies the entry at `position` of its chunk into the block. The copy gets the `id`, or keeps its own if `id` is -1.
   */
  add(hash: number, entry: EntryCursor, position: number, id: number): void {
    if (entry.bytes > this.#chunk.capacity) this.#chunk = new Chunk(new ArrayBuffer(entry.bytes));
    const chunk = this.#chunk;
    const at = this.count * slotBytes;
    this.#slotView.setUint32(at, hash, true);
    this.#slotView.setUint32(at + 4, chunk.end / granuleBytes, true);
    copyBytes(chunk, chunk.end, entry.chunk.view, position, entry.bytes);
    if (id >= 0) writeId(chunk, chunk.end, id);
    chunk.end += entry.bytes;
    this.count += 1;
    this.keyBytes += entry.keyEnd - entry.keyStart;
    this.valueBytes += entry.valueBytes;
    if (entry.isTombstone && !entry.isBeaten) this.tombstones += 1;
  }

  empty(bytesMax: number): void {
    // Shrinks a block that grew for a large record.
    if (this.#chunk.capacity > bytesMax) this.#chunk = new Chunk(new ArrayBuffer(bytesMax));
    this.#chunk.end = 0;
    this.count = 0;
    this.tombstones = 0;
    this.keyBytes = 0;
    this.valueBytes = 0;
  }
}

/**
 * A pass over all entries of a store, in steps, while the store goes on changing.
 *
 * It goes through the hashes from 0 to 2^32. Each step takes the keys in a range of hashes as they are at that moment.
 * Keys never change their hash, so each is visited once even if its entry moves or its segment splits. The result is
 * not the store at one moment: changes behind the current hash are missing, changes ahead of it are included. Reading
 * the log again from where it was before the first step fixes that, because the store keeps the higher offset.
 *
 * If the store's keys are in order, entries keep their ids, and the order of the keys is written after them. Otherwise
 * they get new ids, without gaps.
 */
export class StoreDump {
  /** Counts the beaten copies among the entries taken so far. */
  readonly copies = new CopyCount();
  /** The bytes that packing has taken off the entries so far. */
  savedBytes = 0;
  /** The store's own object, which goes on changing during the dump. */
  readonly drops: Readonly<Drops>;
  readonly #entries: Entries;
  readonly #table: KeyTable;
  /**
   * The store's ordered index, which the dump saves as a list of row ids in key order. It is undefined if the dump
   * gives the rows new ids, because the index lists the old ones.
   */
  readonly #index: OrderedIndex | undefined;
  readonly #blockBytes: number;
  readonly #entry: EntryCursor;
  readonly #spare: EntryBlock[] = [];
  #block: EntryBlock;
  #order = new Float64Array(0);
  #nextHash = 0;
  #taken = 0;
  /**
   * The method `#touch` reads memory only to prefetch it. It stores a dummy result here, so that the compiler cannot
   * remove those reads.
   */
  readonly #touched = new Uint32Array(1);

  constructor(entries: Entries, table: KeyTable, index: OrderedIndex | undefined, drops: Drops) {
    this.drops = drops;
    this.#index = entries.freeIdCount > Math.max(freeIdsMax, entries.idEnd / 2) ? undefined : index;
    if (this.#index !== undefined) entries.idHolders += 1;
    entries.dumpCount += 1;
    this.#entries = entries;
    this.#table = table;
    // A block must fit into one chunk.
    this.#blockBytes = Math.min(blockBytesMax, entries.arena.chunkBytes);
    this.#entry = new EntryCursor(entries.hasIds);
    this.#block = new EntryBlock(this.#blockBytes);
  }

  get isDone(): boolean {
    return this.#nextHash === 2 ** 32;
  }

  /** All ids so far are below this. It is undefined if the dump renumbers the ids. */
  get idEnd(): number | undefined {
    return this.#index === undefined ? undefined : this.#entries.idEnd;
  }

  /**
   * The sections to write into the snapshot after all entries. The only such section here is the sorted order of the
   * keys, and it is left out if the dump renumbers the ids.
   */
  get parts(): readonly DumpPart[] {
    return this.#index === undefined ? [] : [{ ...keyOrderName, pieces: keyOrderPieces(this.#index, this.#entries) }];
  }

  /**
   * Ends the dump. While a dump that saves row ids is open, the store does not reuse the ids of dropped keys. Call this
   * exactly once, whether the dump is complete or not.
   */
  close(): void {
    if (this.#index !== undefined) this.#entries.idHolders -= 1;
    this.#entries.dumpCount -= 1;
  }

  /**
   * Copies the next range of keys into blocks, and returns the blocks that are full. The last step also returns the
   * partly filled block.
   */
  step(): readonly EntryBlock[] {
    if (this.isDone) return [];
    const { arena, hasIds } = this.#entries;
    const renumbers = hasIds && this.#index === undefined;
    const { slots, end } = this.#table.segmentAt(this.#nextHash);
    const complete: EntryBlock[] = [];
    let taken = 0;
    let bytes = 0;
    let lastPair = -1;
    const order = this.#inOrder(slots);
    this.#touch(order, slots);
    for (const code of order) {
      const hash = Math.floor(code / slotsMax);
      const pair = hash - (hash % 2);
      // A step must not end between the copies of one key, because the winning and a beaten copy may swap before the
      // next step. The hashes of a key's copies differ only in the last bit, so they have the same `pair`.
      if (pair !== lastPair && (taken >= entriesPerStep || bytes >= this.#blockBytes)) {
        this.#nextHash = pair;
        return complete;
      }
      lastPair = pair;
      const reference = slots[2 * (code % slotsMax) + 1]! >>> 0;
      const position = arena.positionOf(reference);
      this.#entry.read(arena.chunkOf(reference), position);
      if (!this.#block.hasRoom(this.#entry.bytes)) {
        complete.push(this.#block);
        this.#block = this.#spare.pop() ?? new EntryBlock(this.#blockBytes);
      }
      this.#block.add(hash, this.#entry, position, renumbers ? this.#taken : -1);
      if (this.#entry.isBeaten) this.copies.add(hash, this.#entry.keyText);
      this.savedBytes += this.#entry.savedBytes;
      this.#taken += 1;
      taken += 1;
      bytes += this.#entry.bytes;
    }
    this.#nextHash = end;
    if (this.isDone && this.#block.count > 0) complete.push(this.#block);
    return complete;
  }

  /** Takes back a block that the caller has finished with, so that its memory is reused. */
  reuse(block: EntryBlock): void {
    block.empty(this.#blockBytes);
    this.#spare.push(block);
  }

  /**
   * Prefetches the start of each entry of this step into the processor's cache. The reads are independent, so their
   * cache misses overlap. That saves two fifths of the time of a dump.
   */
  #touch(order: Float64Array, slots: Int32Array): void {
    const { arena } = this.#entries;
    const end = Math.min(order.length, entriesPerStep);
    let sum = 0;
    for (let i = 0; i < end; i += 1) {
      const reference = slots[2 * (order[i]! % slotsMax) + 1]! >>> 0;
      const { bytes } = arena.chunkOf(reference);
      const position = arena.positionOf(reference);
      for (let at = position; at < position + touchedBytes; at += cacheLineBytes) sum += bytes[at] ?? 0;
    }
    this.#touched[0] = sum;
  }

  /**
   * Lists the occupied slots of one segment of the hash table, sorted by hash. It leaves out slots whose entries are
   * already in the dump. Each item packs the hash and the slot's index into one number, `hash * slotsMax + slot`.
   */
  #inOrder(slots: Int32Array): Float64Array {
    const slotCount = slots.length / 2;
    if (slotCount > slotsMax) throw new Error(`a segment has ${slotCount} slots: all its keys have the same hash`);
    if (this.#order.length < slotCount) this.#order = new Float64Array(slotCount);
    const order = this.#order;
    let count = 0;
    for (let slot = 0; slot < slotCount; slot += 1) {
      if (slots[2 * slot + 1] === 0) continue;
      const hash = slots[2 * slot]! >>> 0;
      if (hash < this.#nextHash) continue;
      order[count] = hash * slotsMax + slot;
      count += 1;
    }
    return order.subarray(0, count).sort();
  }
}

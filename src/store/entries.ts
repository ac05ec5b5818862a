import { type Chunk, ChunkArena, granuleBytes } from './chunk-arena.ts';
import { EntryCursor } from './entry-layout.ts';
import type { IdSet } from './id-set.ts';
import { Models } from './packing/models.ts';
import { PagedUint32 } from './paged-uint32.ts';
import type { Share } from './share.ts';

const firstBit = 1 << 31;
/** `touchValues` does not prefetch entries that are less than this far apart on average. */
const neighborBytesMax = 1_024;

/**
 * The sorted order of the keys that was read from a snapshot. It spares the store from sorting all keys again after a
 * restore.
 */
export interface SavedOrder {
  /** The ids in the order of their keys, as `keyOrderPieces` wrote them. */
  readonly pieces: readonly Buffer[];
  /**
   * The row ids whose place in `pieces` is still valid. The set excludes ids that were freed since the snapshot was
   * restored, and the ids of beaten copies.
   */
  readonly ids: IdSet;
}

export interface KeysByReference {
  hasKey(reference: number, bytes: Buffer, start: number, end: number): boolean;
}

export interface KeysById {
  /**
   * Returns a negative number if the key of `id` sorts before `bytes[start, end)`, a positive one if it sorts after,
   * and 0 if they are equal.
   */
  compareKey(id: number, bytes: Buffer, start: number, end: number): number;

  /**
   * Compares the keys of two ids. Returns a negative number if `left` sorts first, a positive one if `right` does, and
   * 0 if the keys are equal.
   */
  compareIds(left: number, right: number): number;

  /**
   * Packs three bytes of the key, from offset `depth`, into a 32-bit word for sorting. The lowest two bits say how many
   * of the three bytes exist. Words sort in the same order as those bytes. They are signed, with the top bit flipped,
   * because V8 may allocate an object for an unsigned 32-bit number.
   */
  wordAt(id: number, depth: number): number;

  /**
   * Prefetches the keys of `ids[start, end)` into the processor's cache. Reading them in one tight loop lets the cache
   * misses overlap.
   */
  touch(ids: PagedUint32, start: number, end: number): void;

  /** The key as latin1. */
  textOf(id: number): string;
}

/**
 * Up to this length, a loop compares keys faster than `Buffer.compare`. For longer keys that begin alike, the call is
 * many times faster.
 */
const shortKeyBytes = 64;
/**
 * The distance in bytes from an entry's start to the end of a typical key. `touch` prefetches that place too, in case
 * the key spans two cache lines.
 */
const usualKeyEnd = 32;
const cacheLineBytes = 64;

/**
 * Gives access to the store's entries. An entry is found by its *reference*, which is its address in the arena, or in
 * an ordered store by its key's *id*. A key keeps its id for as long as it is in the store. The ordered index holds
 * ids, so it need not change when an entry is overwritten or moved. Each entry also stores its own id, which saves a
 * cache miss in each look-up.
 */
export class Entries implements KeysByReference, KeysById {
  readonly arena: ChunkArena;
  readonly hasIds: boolean;
  readonly models = new Models();
  /**
   * Each entry has a flag that says whether its record has headers, but entries restored from an old snapshot lack that
   * flag. For each partition, this is the first offset from which the flag can be trusted. All cursors share this
   * array.
   */
  readonly headersKnownFrom: number[] = [];
  /**
   * The sorted order of the keys that was restored from a snapshot. It is kept here until `buildIndex` starts to build
   * the ordered index from it.
   */
  savedOrder: SavedOrder | undefined;
  /**
   * The number of running dumps that refer to keys by their ids. While it is above 0, no freed id is reused, so an id
   * means one key throughout a dump.
   */
  idHolders = 0;
  /** The number of running dumps. While it is above 0, the store adds no model for packing values. */
  dumpCount = 0;
  /** The reference of each id's entry, or 0 if no key has the id. */
  readonly #references = new PagedUint32();
  readonly #freeIds = new PagedUint32();
  /**
   * The method `touch` reads memory only to load it into the processor's cache. It stores a dummy result in this array,
   * so that the compiler cannot optimize those reads away.
   */
  readonly #touched = new Int32Array(1);
  /** The most recently read entry. Every method that reads an entry overwrites it. */
  readonly cursor: EntryCursor;

  readonly maxAgeMs: number | undefined;

  constructor(chunkBytes: number, hasIds: boolean, share?: Share, maxAgeMs?: number) {
    this.maxAgeMs = maxAgeMs;
    this.arena = new ChunkArena(chunkBytes, share);
    this.hasIds = hasIds;
    this.cursor = this.newCursor();
  }

  newCursor(): EntryCursor {
    return new EntryCursor(this.hasIds, this.headersKnownFrom, this.models, this.maxAgeMs);
  }

  /**
   * Returns the expiry to store with a value. With `maxAge`, every value stores one, even if it is infinite. The fast
   * paths then leave the entry to a cursor, which applies `maxAge`.
   */
  expiryToStore(expiresAtMs: number | undefined): number | undefined {
    return this.maxAgeMs === undefined ? expiresAtMs : (expiresAtMs ?? Number.POSITIVE_INFINITY);
  }

  /** All ids are below this. */
  get idEnd(): number {
    return this.#references.length;
  }

  /** The number of ids below `idEnd` that no key has. */
  get freeIdCount(): number {
    return this.#freeIds.length;
  }

  /** Memory for finding entries by id. */
  get idBytes(): number {
    return this.#references.bytes + this.#freeIds.bytes;
  }

  /** Returns the reference of the id's entry, or 0 if no key has this id. */
  referenceOf(id: number): number {
    return this.#references.get(id);
  }

  /** Allocates an id for a new key. With `isFresh`, it does not reuse a freed id. */
  addId(reference: number, isFresh: boolean): number {
    if (this.#freeIds.length > 0 && !isFresh && this.idHolders === 0) {
      const id = this.#freeIds.pop();
      this.#references.set(id, reference);
      return id;
    }
    this.#references.push(reference);
    return this.#references.length - 1;
  }

  /**
   * Extends the range of ids up to `idEnd`, before a dump is restored. The caller must then assign each new id with
   * `moveId`, or free it with `removeId`.
   */
  extendIds(idEnd: number): void {
    this.#references.extend(idEnd);
  }

  moveId(id: number, reference: number): void {
    this.#references.set(id, reference);
  }

  removeId(id: number): void {
    this.#references.set(id, 0);
    this.#freeIds.push(id);
    this.savedOrder?.ids.delete(id);
  }

  clear(): void {
    this.arena.clear();
    this.headersKnownFrom.length = 0;
    this.#references.clear();
    this.#freeIds.clear();
    this.savedOrder = undefined;
  }

  /** Decodes the entry at `reference`. The result is valid until the next call of any method that reads an entry. */
  read(reference: number): EntryCursor {
    this.cursor.read(this.arena.chunkOf(reference), this.arena.positionOf(reference));
    return this.cursor;
  }

  hasKey(reference: number, bytes: Buffer, start: number, end: number): boolean {
    this.cursor.read(this.arena.chunkOf(reference), this.arena.positionOf(reference));
    return this.cursor.hasKey(bytes, start, end);
  }

  compareKey(id: number, bytes: Buffer, start: number, end: number): number {
    const { keyStart, keyEnd, chunk } = this.#readId(id);
    const own = chunk.bytes;
    const length = Math.min(keyEnd - keyStart, end - start);
    const shortLength = Math.min(length, shortKeyBytes);
    for (let i = 0; i < shortLength; i += 1) {
      const difference = own[keyStart + i]! - bytes[start + i]!;
      if (difference !== 0) return difference;
    }
    if (length > shortLength) return own.compare(bytes, start + shortLength, end, keyStart + shortLength, keyEnd);
    return keyEnd - keyStart - (end - start);
  }

  compareIds(left: number, right: number): number {
    const { keyStart, keyEnd, chunk } = this.#readId(right);
    return this.compareKey(left, chunk.bytes, keyStart, keyEnd);
  }

  wordAt(id: number, depth: number): number {
    const { keyStart, keyEnd, chunk } = this.#readId(id);
    const own = chunk.bytes;
    const at = keyStart + depth;
    const left = keyEnd - at;
    let word = firstBit | Math.max(0, Math.min(left, 3));
    if (left > 0) word ^= own[at]! << 24;
    if (left > 1) word |= own[at + 1]! << 16;
    if (left > 2) word |= own[at + 2]! << 8;
    return word;
  }

  touch(ids: PagedUint32, start: number, end: number): void {
    let sum = 0;
    // Looking up an id's reference causes a cache miss too, so prefetch all references first, in a separate loop.
    for (let i = start; i < end; i += 1) sum |= this.#references.get(ids.get(i));
    for (let i = start; i < end; i += 1) {
      const reference = this.#references.get(ids.get(i));
      const { bytes } = this.arena.chunkOf(reference);
      const position = this.arena.positionOf(reference);
      sum |= bytes[position]! | (bytes[position + usualKeyEnd] ?? 0);
    }
    this.#touched[0] = sum;
  }

  /** Prefetches the first three cache lines of each entry of `ids[start, end)`. It skips unused ids. */
  touchValues(ids: Int32Array, start: number, end: number): void {
    const { arena, idEnd } = this;
    const referenceAt = (i: number): number => (ids[i]! >>> 0 < idEnd ? this.#references.get(ids[i]!) : 0);
    const span = referenceAt(end - 1) - referenceAt(start);
    // Skip entries that follow each other in memory, as after a start from Kafka. The processor prefetches those.
    if (span > 0 && span * granuleBytes < (end - start) * neighborBytesMax) return;
    let sum = 0;
    for (let i = start; i < end; i += 1) {
      const reference = referenceAt(i);
      if (reference === 0) continue;
      const { bytes } = arena.chunkOf(reference);
      const at = arena.positionOf(reference);
      if (at + 2 * cacheLineBytes < bytes.length) {
        sum |= bytes[at]! | bytes[at + cacheLineBytes]! | bytes[at + 2 * cacheLineBytes]!;
      }
    }
    this.#touched[0] = sum;
  }

  textOf(id: number): string {
    const { keyStart, keyEnd, chunk } = this.#readId(id);
    return chunk.bytes.toString('latin1', keyStart, keyEnd);
  }

  #readId(id: number): EntryCursor {
    return this.read(this.#references.get(id));
  }
}

/** Iterates over the live entries of an arena. Entries may be added, dropped or moved between steps. */
export class EntryWalk {
  readonly entry: EntryCursor;
  readonly #arena: ChunkArena;
  #chunk: Chunk | undefined;
  #chunkNumber = 0;
  #next = 0;
  #reference = 0;

  constructor(entries: Entries) {
    this.#arena = entries.arena;
    this.entry = entries.newCursor();
  }

  /** The reference of the entry that `step` has read most recently. */
  get reference(): number {
    return this.#reference;
  }

  /** Reads the next live entry. Returns false at the end, and the next call starts over. */
  step(): boolean {
    for (;;) {
      const chunk = this.#chunk;
      // The chunk may have been freed since the last step. Ask the chunk object, not the arena, because a new chunk may
      // have the same number by now.
      if (chunk === undefined || chunk.isFree || this.#next >= chunk.end) {
        this.#chunkNumber += 1;
        this.#next = 0;
        if (this.#chunkNumber >= this.#arena.chunkNumberEnd) {
          this.restart();
          return false;
        }
        this.#chunk = this.#arena.chunkNumbered(this.#chunkNumber);
        continue;
      }
      this.entry.read(chunk, this.#next);
      this.#reference = this.#arena.referenceTo(this.#chunkNumber, this.#next);
      this.#next += this.entry.bytes;
      if (!this.entry.isDead) return true;
    }
  }

  restart(): void {
    this.#chunk = undefined;
    this.#chunkNumber = 0;
    this.#next = 0;
  }
}

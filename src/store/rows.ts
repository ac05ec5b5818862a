import type { Entries } from './entries.ts';
import { type ClosedEntry, type EntryCursor, findPlainValue, unpackUsualValue } from './entry-layout.ts';
import { IdSet } from './id-set.ts';
import type { Listeners } from './listeners.ts';
import type { OrderedIndex } from './ordered-index.ts';
import { batchBytesMax, places } from './packing/models.ts';
import type { ValueSpans } from './value-spans.ts';

const drawsMax = 1_000;
/** The entries of this many rows are prefetched together, because after a restore they lie all over the store. */
const touchedRows = 64;

/**
 * Gives access to the values of an ordered store by the ids of their keys, without copying those that are not packed. A
 * key keeps its id until the store drops it.
 */
export class Rows {
  readonly listeners: Listeners;
  readonly #entries: Entries;
  readonly #index: OrderedIndex;
  #cursor: EntryCursor;
  /** The cursor for `locate`. It is separate, because the caller may still be using a row that `#cursor` points at. */
  #locating: EntryCursor;
  /** The ids whose values do not count, because another spelling of their key has a later record. */
  #superseded = new IdSet(Buffer.alloc(0));

  constructor(entries: Entries, index: OrderedIndex, listeners: Listeners) {
    this.listeners = listeners;
    this.#entries = entries;
    this.#index = index;
    this.#cursor = entries.newCursor();
    this.#locating = entries.newCursor();
  }

  /** All ids are below this. */
  get idEnd(): number {
    return this.#entries.idEnd;
  }

  /** Whether values may be packed, which makes reading them one by one slower. */
  get arePacked(): boolean {
    return !this.#entries.models.isEmpty;
  }

  get bytes(): number {
    return this.#superseded.bits.length;
  }

  /**
   * Returns the entry with the key's value. Returns undefined if the key has no value, or is superseded by another
   * spelling with a later record. Use this method to answer reads. Indexes of fields, in contrast, also hold superseded
   * values.
   */
  currentOf(id: number): EntryCursor | undefined {
    return this.#superseded.has(id) ? undefined : this.valueOf(id);
  }

  /**
   * Fills `spans` with the values that `currentOf` gives for its first `spans.count` ids, except expired ones. It stops
   * once the values reach `bytesMax` in total, and lowers `spans.count` to match. Packed values are unpacked into
   * copies that are valid until the next call.
   */
  locate(spans: ValueSpans, nowMs: number, bytesMax: number): void {
    const entries = this.#entries;
    const { arena, idEnd, models } = entries;
    const { count, ids, buffers, valueStarts, valueLengths, contentTypes, expiriesMs } = spans;
    const superseded = this.bytes === 0 ? undefined : this.#superseded;
    let row = 0;
    for (let size = 0, unpacked = 0; row < count && size < bytesMax && unpacked < batchBytesMax; row += 1) {
      if (row % touchedRows === 0) entries.touchValues(ids, row, Math.min(count, row + touchedRows));
      const id = ids[row]!;
      const reference = id < 0 || id >= idEnd || superseded?.has(id) ? 0 : entries.referenceOf(id);
      valueLengths[row] = -1;
      if (reference === 0) continue;
      const chunk = arena.chunkOf(reference);
      const { bytes } = chunk;
      buffers[row] = bytes;
      contentTypes[row] = undefined;
      expiriesMs[row] = Number.POSITIVE_INFINITY;
      valueLengths[row] = findPlainValue(bytes, arena.positionOf(reference), valueStarts, row);
      if (valueLengths[row]! < 0) {
        valueLengths[row] = unpackUsualValue(chunk, arena.positionOf(reference), models, places.batch + unpacked);
        if (valueLengths[row]! >= 0) {
          buffers[row] = models.memory.bytes;
          valueStarts[row] = places.batch + unpacked;
          unpacked += valueLengths[row]!;
        }
      }
      if (valueLengths[row]! < 0) {
        const entry = this.#locating;
        entry.read(chunk, arena.positionOf(reference));
        if (entry.isBeaten || !entry.isLive(nowMs)) continue;
        spans.set(row, entry);
        if (entry.model !== 0) {
          valueStarts[row] = places.batch + unpacked;
          buffers[row] = entry.unpackTo(places.batch + unpacked).bytes;
          unpacked += entry.valueBytes;
        }
      }
      size += Math.max(0, valueLengths[row]!);
    }
    spans.count = row;
  }

  /**
   * Sets whether the key with this id is superseded, which means that another spelling of the key has a later record.
   * Returns whether the mark changed. This method notifies the listeners, so it must not be called between a
   * `rowChanging` event and its `rowChanged`. Only `KeyIndex` calls it.
   */
  setSuperseded(id: number, isSuperseded: boolean): boolean {
    if (this.#superseded.has(id) === isSuperseded) return false;
    this.changing(id);
    if (isSuperseded) this.#superseded.add(id);
    else this.#superseded.delete(id);
    this.changed(id, false);
    return true;
  }

  /** Clears all marks that say that a key is superseded by another spelling. No row is dropped. */
  forgetSuperseded(): void {
    if (this.bytes === 0) return;
    this.#superseded = new IdSet(Buffer.alloc(0));
    this.listeners.tell('invalidated');
  }

  changing(id: number): void {
    for (const listener of this.listeners.with.rowChanging) listener.rowChanging(id);
  }

  changed(id: number, isNew: boolean): void {
    for (const listener of this.listeners.with.rowChanged) listener.rowChanged(id, isNew);
  }

  /**
   * Returns the entry with the key's value, expired or not. It is valid until the next call, and so are its bytes.
   * Returns undefined if the key has no value, or no key has the id.
   */
  valueOf(id: number): EntryCursor | undefined {
    const entry = this.entryOf(id);
    return entry === undefined || entry.isTombstone || entry.isBeaten ? undefined : entry.open(places.row);
  }

  /**
   * Returns the id's entry, even if it is a tombstone or a beaten copy. The entry is valid until the next call. Returns
   * undefined if the id is unused.
   */
  entryOf(id: number): ClosedEntry | undefined {
    const entries = this.#entries;
    const reference = id < entries.idEnd ? entries.referenceOf(id) : 0;
    if (reference === 0) return undefined;
    this.#cursor.read(entries.arena.chunkOf(reference), entries.arena.positionOf(reference));
    return this.#cursor;
  }

  /** Yields the ids of all keys from `key` on, in order. The keys must be sorted, and must not change meanwhile. */
  idsFrom(key: Buffer): Generator<number, void> {
    return this.#index.from(key, 0, key.length);
  }

  /** Counts the keys with the prefix, including those of tombstones. The keys must be sorted. */
  countWithin(prefix: Buffer): number {
    const end = Buffer.from(prefix.subarray(0, prefix.findLastIndex((byte) => byte < 0xff) + 1));
    if (end.length > 0) end[end.length - 1]! += 1;
    return (end.length === 0 ? this.#index.count : this.#index.rankOf(end)) - this.#index.rankOf(prefix);
  }

  /**
   * Returns the id of the key at `rank`, counted from 0, among the keys with the prefix. `rank` must be below
   * `countWithin(prefix)`.
   */
  idWithin(prefix: Buffer, rank: number): number {
    return this.#index.idAt(this.#index.rankOf(prefix) + rank);
  }

  /**
   * Returns a uniformly random key that has a value. It tries up to `drawsMax` random ids, and returns undefined if
   * none of them has a value.
   */
  randomKey(nowMs: number): string | undefined {
    for (let draws = 0; draws < drawsMax; draws += 1) {
      const entry = this.valueOf(Math.floor(Math.random() * this.idEnd));
      if (entry?.isLive(nowMs)) return entry.keyText;
    }
    return undefined;
  }

  cleared(): void {
    this.#cursor = this.#entries.newCursor();
    this.#locating = this.#entries.newCursor();
  }
}

import type { Entries } from './entries.ts';
import { EntryCursor } from './entry-layout.ts';
import type { OrderedIndex } from './ordered-index.ts';

/** Hears of each change to what a key has. It may read the store's rows, but not change them. */
export interface RowObserver {
  /** The key with this id is about to change. `changed` follows at once. */
  changing(id: number): void;
  /** Also for a new key, without `changing`. */
  changed(id: number): void;
  /** Also before the store is filled from a dump, of whose keys it hears nothing. */
  cleared(): void;
  /** Its memory, which counts as the store's. */
  readonly bytes: number;
}

const drawsMax = 1_000;

/** The values of an ordered store by the ids of their keys, in place. A key keeps its id until the store drops it. */
export class Rows {
  observer: RowObserver | undefined;
  readonly #entries: Entries;
  readonly #index: OrderedIndex;
  #cursor: EntryCursor;

  constructor(entries: Entries, index: OrderedIndex) {
    this.#entries = entries;
    this.#index = index;
    this.#cursor = new EntryCursor(true, entries.headersKnownFrom);
  }

  /** All ids are below this. */
  get idEnd(): number {
    return this.#entries.idEnd;
  }

  /** The entry with the key's value, expired or not. It is valid until the next call. undefined: the key has none, or no key has the id. */
  valueOf(id: number): EntryCursor | undefined {
    const entry = this.entryOf(id);
    return entry === undefined || entry.isTombstone || entry.isBeaten ? undefined : entry;
  }

  /** The same, but also a tombstone. */
  entryOf(id: number): EntryCursor | undefined {
    const entries = this.#entries;
    const reference = id < entries.idEnd ? entries.referenceOf(id) : 0;
    if (reference === 0) return undefined;
    this.#cursor.read(entries.arena.chunkOf(reference), entries.arena.positionOf(reference));
    return this.#cursor;
  }

  /** The ids of all keys from this one on, in order. The keys must be sorted, and must not change meanwhile. */
  idsFrom(key: Buffer): Generator<number, void> {
    return this.#index.from(key, 0, key.length);
  }

  /** Counts the keys with the prefix, including those of tombstones. The keys must be sorted. */
  countWithin(prefix: Buffer): number {
    const end = Buffer.from(prefix.subarray(0, prefix.findLastIndex((byte) => byte < 0xff) + 1));
    if (end.length > 0) end[end.length - 1]! += 1;
    return (end.length === 0 ? this.#index.count : this.#index.rankOf(end)) - this.#index.rankOf(prefix);
  }

  /** Returns the id of a key with the prefix. `rank` must be below `countWithin(prefix)`. */
  idWithin(prefix: Buffer, rank: number): number {
    return this.#index.idAt(this.#index.rankOf(prefix) + rank);
  }

  /** undefined: the store does not have the key. The keys must be sorted. */
  idOf(key: Buffer): number | undefined {
    const [id] = this.idsFrom(key);
    return id !== undefined && this.entryOf(id)!.keyText === key.toString('latin1') ? id : undefined;
  }

  /** Each key with a value is as likely as any other. undefined: few ids have one, or none. */
  randomKey(nowMs: number): string | undefined {
    for (let draws = 0; draws < drawsMax; draws += 1) {
      const entry = this.valueOf(Math.floor(Math.random() * this.idEnd));
      if (entry?.isLive(nowMs)) return entry.keyText;
    }
    return undefined;
  }

  cleared(): void {
    this.#cursor = new EntryCursor(true, this.#entries.headersKnownFrom);
    this.observer?.cleared();
  }
}

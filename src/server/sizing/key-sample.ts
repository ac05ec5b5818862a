import { keyHash } from '../../store/key-hash.ts';
import { nodeRules } from '../../store/packing/pack-rules.ts';
import { type CopyTest, type Store, slotBytesFor } from '../../store/store.ts';
import { bytesOf } from '../../table/memory/memory-budget.ts';

export interface TableSize {
  readonly rows: number;
  readonly tombstones: number;
  /** The expected value of `bitacora_memory_used_bytes`. */
  readonly bytes: number;
  readonly bytesMin: number;
  readonly bytesMax: number;
  readonly recordsRead: number;
  /** The share of the keys that was measured. The counts are exact if it is 1. */
  readonly sampledShare: number;
}

interface SampledTable {
  readonly store: Store;
  readonly replica: { readonly partitions: number | undefined };
}

/**
 * The hash that chooses the sample's keys. Its fixed seed differs from the store's, because keys chosen by the store's
 * own hash would crowd one part of its hash table.
 */
const hash = keyHash([1, 2]);
/**
 * The share of keys that stays when the sample is thinned. Small steps leave few unused ids in the store, which would
 * count as memory.
 */
const keptShare = 7 / 8;
/** The store's size is checked whenever the sample has taken records of this many bytes. */
const thinEveryBytes = 256 * 1024;
/** Two nodes with the same rows differ in memory by up to this share, because each trains its own packing models. */
const nodesDiffer = 0.03;
/**
 * An estimate from a sample may be off by this further share, because its packing models and indexes see fewer rows.
 */
const samplesDiffer = 0.05;
/** A store rounds its size up by at most this much, which matters only for a small sample. */
const roundingBytes = 2 * nodeRules.grainBytes;
/**
 * A sample may grow to this size to get enough values for the store to pack them. If it still has too few, packing
 * would save little.
 */
const packingBytesMax = 256 * 2 ** 20;

/**
 * Chooses keys by their hashes, so that a table gets all records of a key or none. Overwrites and deletions then count
 * as they do in a node. The share of chosen keys shrinks as the topic is read.
 */
export class KeySample {
  #share = 1;
  #records = 0;
  #bytes = 0;
  #squaredBytes = 0;
  #takenBytes = 0;
  readonly #bytesMax: number;
  readonly #table: () => SampledTable;

  /** `table` returns the table that the sample fills. Keys are dropped to keep its store at about `bytesMax`. */
  constructor(bytesMax: number, table: () => SampledTable) {
    this.#bytesMax = bytesMax;
    this.#table = table;
  }

  /** Notes a record, and returns whether its key belongs to the sample. */
  readonly takes = (buffer: Buffer, keyStart: number, keyEnd: number, valueBytes: number): boolean => {
    const bytes = keyEnd - keyStart + Math.max(0, valueBytes);
    this.#records += 1;
    this.#bytes += bytes;
    this.#squaredBytes += bytes * bytes;
    if (this.#takenBytes >= thinEveryBytes) this.#thin(this.#table());
    const isTaken = this.#has(buffer, keyStart, keyEnd);
    if (isTaken) this.#takenBytes += bytes;
    return isTaken;
  };

  #has(buffer: Buffer, keyStart: number, keyEnd: number): boolean {
    return this.#share === 1 || hash(buffer, keyStart, keyEnd) >>> 0 < this.#share * 2 ** 32;
  }

  /** Drops keys from the store if it takes too much memory. */
  #thin({ store, replica }: SampledTable): void {
    this.#takenBytes = 0;
    // The sample keeps enough values to pack them as the whole table does.
    const packedShare = (1.5 * nodeRules.fromBytes) / Math.max(1, store.size.valueBytes);
    const bytes = bytesOf([store]);
    const fittingShare = Math.max(this.#bytesMax / bytes, Math.min(packedShare, packingBytesMax / bytes));
    if (fittingShare >= 1) return;
    this.#share *= fittingShare * keptShare;
    const ends = new Array<number>(replica.partitions!).fill(Number.POSITIVE_INFINITY);
    const isLeftOut: CopyTest = ({ chunk, keyStart, keyEnd }) => !this.#has(chunk.bytes, keyStart, keyEnd);
    for (const _ of store.dropBefore(ends, () => {}, isLeftOut));
  }

  /** Scales a figure of the sample to the whole table. */
  scaled(figure: number): number {
    return Math.round(figure / this.#share);
  }

  /** Returns the size of the whole table, given the store that holds the sample and its number of rows. */
  sizeOf(store: Store, rows: number): TableSize {
    const { values, tombstones, splitKeys } = store.size;
    const { tableBytes } = store.memory;
    const isWhole = this.#share === 1;
    const entries = values + tombstones + splitKeys;
    // `chance` is twice the relative standard error of the estimated size. The variation of sizes comes from all
    // records, not only the sample, so that rare large ones count.
    const variation = (this.#squaredBytes * this.#records) / this.#bytes ** 2;
    const chance = isWhole ? 0 : 2 * Math.sqrt(((1 - this.#share) * variation) / Math.max(1, entries));
    const error = chance + nodesDiffer + (isWhole ? 0 : samplesDiffer + roundingBytes / bytesOf([store]));
    // The hash table's size is computed from the number of keys. It cannot be scaled up from the sample, because all
    // its segments split at about the same number of keys.
    const bytesAt = (factor: number): number =>
      this.scaled(factor * (bytesOf([store]) - tableBytes)) +
      (isWhole ? tableBytes : slotBytesFor(this.scaled(factor * entries)));
    return {
      rows: this.scaled(rows),
      tombstones: this.scaled(tombstones),
      bytes: bytesAt(1),
      bytesMin: bytesAt(Math.max(0, 1 - error)),
      bytesMax: bytesAt(1 + error),
      recordsRead: this.#records,
      sampledShare: this.#share,
    };
  }
}

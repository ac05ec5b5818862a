import type { MessagePort } from 'node:worker_threads';
import type { HashSeed } from './key-hash.ts';
import type { Model } from './packing/model.ts';

/*
 * Other threads read a store without locks, using a sequence lock. The store increments a version before and after each
 * change, so the version is odd during a change. If a reader finds the version odd, or changed after its read, it
 * discards what it has read and retries.
 */

/**
 * The next four constants are indexes into `Share.control`, an array that all threads share.
 * - `versionAt` has the store's change counter.
 * - `newsAt` has the number of messages sent to readers.
 * - `openAt` has the number of calls of `Share.open`, or 0 while reads are forbidden.
 * - `waitingAt` has the number of sleeping readers. Readers write only this one, so it has its own cache line.
 */
export const versionAt = 0;
export const newsAt = 1;
export const openAt = 2;
export const waitingAt = 32;
const controlWords = 64;
/** The topic's id lies in these bytes of `Share.control`, followed by zeros. */
const topicIdStart = 16;
const topicIdBytesMax = 64;

export function topicIdBytesOf({ buffer }: Int32Array): Buffer {
  return Buffer.from(buffer, topicIdStart, topicIdBytesMax);
}

/**
 * A message that tells reader threads which memory the store uses. A thread is sent each piece of memory once, and then
 * sees its changes directly.
 */
export type News =
  /** A chunk was added, or was freed if `memory` is undefined. */
  | { readonly chunk: number; readonly memory: ArrayBufferLike | undefined }
  /**
   * Replaces the hash table's directory, which is the array that points to its segments. `places` is the new array's
   * length. The segments follow in later messages.
   */
  | { readonly places: number }
  /** The hash table's directory, the array that points to its segments, has doubled: each element is now repeated. */
  | { readonly isDoubled: true }
  /**
   * Segments of the hash table. The reader stores them in its directory, the array of all segments, starting at the
   * index `from`.
   */
  | { readonly from: number; readonly segments: readonly Int32Array[] }
  /** A model for packed values was added under this number, or was dropped if `model` is undefined. */
  | { readonly number: number; readonly model: Model | undefined }
  | { readonly seed: HashSeed };

/** Holds everything that another thread needs to read a store. */
export interface SharedStore {
  readonly control: Int32Array;
  /** The next offset to apply in each partition. */
  readonly positions: Float64Array;
  readonly staleAtMs: Float64Array;
  readonly chunkBytes: number;
  readonly hasIds: boolean;
  readonly maxAgeMs?: number | undefined;
  readonly news: NewsPort;
}

/** The port on which a reader thread is told which shared memory the store has allocated or freed. */
export type NewsPort = MessagePort;

/**
 * The store shares its position in each partition with the reader threads, but only for partitions numbered below this.
 * For any other partition, a reader thread knows only the offset of the record that it has found.
 */
const positionsMax = 4_096;

/**
 * The writing side of a store that other threads read. It increments a shared counter before and after each change, so
 * that readers can detect concurrent changes. It also sends them a message (`News`) whenever the store allocates or
 * frees shared memory.
 */
export class Share {
  readonly control = new Int32Array(new SharedArrayBuffer(controlWords * 4));
  readonly positions = new Float64Array(new SharedArrayBuffer(positionsMax * 8));
  /**
   * Holds one number: the time from which the store counts as stale, in milliseconds since the epoch. Answers from a
   * stale store must state their age.
   */
  readonly staleAtMs = new Float64Array(new SharedArrayBuffer(8));
  readonly #readers = new Set<NewsPort>();
  #changes = 0;
  #openings = 0;

  /** Begins a change. Readers see nothing of it before its `end`. Changes may be nested. */
  begin(): void {
    if (this.#changes === 0) {
      Atomics.add(this.control, versionAt, 1);
      // This load is a memory barrier. Without it, some ARM processors could show other threads the following writes
      // before the incremented counter.
      Atomics.load(this.control, versionAt);
    }
    this.#changes += 1;
  }

  end(): void {
    this.#changes -= 1;
    if (this.#changes > 0) return;
    Atomics.add(this.control, versionAt, 1);
    if (Atomics.load(this.control, waitingAt) > 0) Atomics.notify(this.control, versionAt);
  }

  /** Lets readers start to answer from the store. `positions` has the next offset to apply in each partition. */
  open(positions: readonly number[], topicId = ''): void {
    this.positions.fill(0).set(positions.slice(0, positionsMax));
    // The topic's id never changes while the store is open, so readers never see these bytes change.
    topicIdBytesOf(this.control).write(topicId.padEnd(topicIdBytesMax, '\0'), 'latin1');
    this.#openings += 1;
    Atomics.store(this.control, openAt, this.#openings);
  }

  close(): void {
    Atomics.store(this.control, openAt, 0);
  }

  /**
   * Sends a message about the store's memory to all threads that read the store. With `only`, it goes to that newly
   * attached thread alone.
   */
  tell(news: News, only?: NewsPort): void {
    if (this.#readers.size === 0) return;
    for (const reader of only === undefined ? this.#readers : [only]) reader.postMessage(news);
    Atomics.add(this.control, newsAt, 1);
  }

  add(reader: NewsPort): void {
    this.#readers.add(reader);
    reader.once('close', () => this.#readers.delete(reader));
    reader.unref();
  }
}

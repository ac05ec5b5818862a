import type { MessagePort } from 'node:worker_threads';
import type { HashSeed } from './key-hash.ts';

/*
 * Other threads read a store without locks, using a sequence lock. The store increments a version before and after each change, so the version is odd
 * during a change. If a reader finds the version odd, or changed after its read, it discards what it has read and retries.
 */

/** Indexes into `Share.control`. They are spaced so that different threads write to different cache lines. */
export const versionAt = 0;
export const newsAt = 1;
export const openAt = 2;
export const waitingAt = 32;
const controlWords = 64;

/** A message that tells readers which memory the store uses. A reader is sent each piece of memory once, and then sees its changes directly. */
export type News =
  /** A chunk was added, or was freed if `memory` is undefined. */
  | { readonly chunk: number; readonly memory: ArrayBufferLike | undefined }
  /** The hash table has a new directory with this many places. Their segments follow in later messages. */
  | { readonly places: number }
  /** The directory has doubled: each place has become two neighboring places with the same segment. */
  | { readonly isDoubled: true }
  /** These segments of the hash table fill the places of its directory, starting at `from`. */
  | { readonly from: number; readonly segments: readonly Int32Array[] }
  | { readonly seed: HashSeed };

/** Holds everything that another thread needs to read a store. */
export interface SharedStore {
  readonly control: Int32Array;
  /** The next offset to apply in each partition. */
  readonly positions: Float64Array;
  readonly chunkBytes: number;
  readonly hasIds: boolean;
  readonly news: NewsPort;
}

/** The port on which a reader receives `News`. */
export type NewsPort = MessagePort;

/** Positions are shared for up to this many partitions. For a higher partition, a reader knows only the offset of the record that it has found. */
const positionsMax = 4_096;

/** The writing side of a shared store. It keeps the version, and sends `News` to the readers in other threads. */
export class Share {
  readonly control = new Int32Array(new SharedArrayBuffer(controlWords * 4));
  readonly positions = new Float64Array(new SharedArrayBuffer(positionsMax * 8));
  readonly #readers = new Set<NewsPort>();
  #changes = 0;

  /** Begins a change. Readers see nothing of it before its `end`. Changes may be nested. */
  begin(): void {
    if (this.#changes === 0) {
      Atomics.add(this.control, versionAt, 1);
      // Without this load, some ARM processors could make the following writes visible before the new version.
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
  open(positions: readonly number[]): void {
    this.positions.fill(0).set(positions.slice(0, positionsMax));
    Atomics.store(this.control, openAt, 1);
  }

  close(): void {
    Atomics.store(this.control, openAt, 0);
  }

  /** Sends news to all readers, or to the new reader `only`. */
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

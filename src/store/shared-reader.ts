import { receiveMessageOnPort } from 'node:worker_threads';
import { copyBytes } from '../runtime/copy-bytes.ts';
import { Chunk, granuleBytes } from './chunk-arena.ts';
import { EntryCursor } from './entry-layout.ts';
import { type KeyHash, keyHash } from './key-hash.ts';
import { type EntryPlaces, type HashSlots, type KeyRun, keyStates } from './key-run.ts';
import { Models } from './packing/models.ts';
import { type News, newsAt, openAt, type SharedStore, topicIdBytesOf, versionAt, waitingAt } from './share.ts';

/**
 * After this many attempts on a store that keeps changing, the reader gives up, and the thread that owns the store has
 * to answer.
 */
const attemptsMax = 32;
/**
 * A reader that finds a change under way spins this many times before it sleeps. Spinning takes a few microseconds,
 * which is enough for most changes, and is cheaper than sleeping and being woken.
 */
const spinsBeforeWait = 2_000;
const waitMs = 1;
const nothing = new Chunk(new ArrayBuffer(0));

const copiesBytes = 256 * 1024;

/** Holds copies of the entries that this thread's latest `find` has found. A copy's reference is its position + 1. */
class EntryCopies implements EntryPlaces {
  readonly positions: number[] = [];
  readonly #usual = new Chunk(new ArrayBuffer(copiesBytes));
  #chunk = this.#usual;

  chunkOf(): Chunk {
    return this.#chunk;
  }

  positionOf(reference: number): number {
    return reference - 1;
  }

  /** Copies as many of the found entries as fit, but at least one. Returns the number of keys that it has handled. */
  take(run: KeyRun, places: EntryPlaces, positions: SharedStore['positions']): number {
    const { references, states } = run;
    this.#chunk = this.#usual;
    for (let i = 0, at = 0; i < run.count; i += 1) {
      if (references[i] === 0 || states[i] === keyStates.unusual) continue;
      const { chunk, bytes, partition, offset } = run.entry(i);
      if (at > 0 && at + bytes > this.#chunk.capacity) return i;
      if (bytes > copiesBytes) this.#chunk = new Chunk(new ArrayBuffer(Math.min(bytes, chunk.capacity)));
      copyBytes(this.#chunk, at, chunk.view, places.positionOf(references[i]!), bytes);
      // The main thread stores a record before it advances the partition's shared position. So that position may not
      // yet include the record just found.
      this.positions[i] = Math.max(positions[partition] ?? 0, offset + 1);
      references[i] = at + 1;
      at += bytes;
    }
    return run.count;
  }
}

const copies = new EntryCopies();

/** Reads a shared store from another thread, without locks. */
export class SharedReader implements EntryPlaces, HashSlots {
  /** The id of the topic from which the last `find` has read. */
  topicId = '';
  /** The value of `control[openAt]` when `topicId` was read. It changes each time that the store is opened. */
  #opening = 0;
  readonly #store: SharedStore;
  readonly #chunks: (Chunk | undefined)[] = [];
  readonly #models = new Models();
  readonly #entry: EntryCursor;
  readonly #chunkBits: number;
  #directory: Int32Array[] = [];
  #directoryBits = 0;
  #hash: KeyHash = () => 0;
  /**
   * How many messages about its shared memory the store had sent when this reader last emptied its message port. If the
   * store's counter differs, new messages are waiting.
   */
  #receivedNewsCount = -1;
  /**
   * A dummy variable that serves as a memory barrier. An atomic write to it makes the thread finish reading the store
   * before it checks whether the store has changed meanwhile.
   */
  readonly #fence = new Int32Array(new SharedArrayBuffer(4));

  constructor(store: SharedStore) {
    this.#store = store;
    this.#entry = new EntryCursor(store.hasIds, undefined, this.#models, store.maxAgeMs);
    this.#chunkBits = Math.log2(store.chunkBytes / granuleBytes);
    // Also handle messages between reads. Otherwise an idle reader would keep freed chunks in memory.
    store.news.on('message', (news: News) => this.#applyNews(news));
    store.news.unref();
  }

  /**
   * Looks up all keys of `run` at one moment, and copies their records, so that the store may change afterwards. A key
   * is marked `unusual` if only the thread that owns the store can answer it.
   */
  find(run: KeyRun, nowMs: () => number): void {
    const { control } = this.#store;
    // While the store is being filled, leave the read to the thread that owns the store. A read here has to retry after
    // each concurrent change, so it would hardly ever succeed.
    for (let attempt = 0; attempt < attemptsMax && Atomics.load(control, openAt) !== 0; attempt += 1) {
      const version = this.#steadyVersion();
      if (version === undefined) continue;
      const opening = Atomics.load(control, openAt);
      if (opening === 0) break;
      if (opening !== this.#opening) {
        this.#opening = opening;
        this.topicId = topicIdBytesOf(control).toString('latin1').replaceAll('\0', '');
      }
      try {
        if (Atomics.load(control, newsAt) !== this.#receivedNewsCount) this.#receiveNews();
        run.lookUp(this.#hash, this, this, this.#entry, nowMs);
        // Check for a concurrent change before the entries are copied, because it may have garbled their lengths.
        if (this.#hasChanged(version)) continue;
        const copied = copies.take(run, this, this.#store.positions);
        if (this.#hasChanged(version)) continue;
        run.states.fill(keyStates.unusual, copied, run.count);
        run.pointInto(copies, this.#entry);
        return;
      } catch (error) {
        if (!this.#hasChanged(version)) throw error;
      }
    }
    run.giveUp();
  }

  /** Returns the position that the store had reached in the partition of key i, at the moment of the last `find`. */
  positionAt(i: number): number {
    return copies.positions[i]!;
  }

  slotsOf(hash: number): Int32Array {
    return this.#directory[(hash >>> 1) >>> (31 - this.#directoryBits)]!;
  }

  chunkOf(reference: number): Chunk {
    return this.#chunks[reference >>> this.#chunkBits]!;
  }

  positionOf(reference: number): number {
    return (reference & ((1 << this.#chunkBits) - 1)) * granuleBytes;
  }

  /** Whether the store lags so much that an answer must state its age. Only the store's own thread knows that age. */
  isStale(nowMs: number): boolean {
    return nowMs >= this.#store.staleAtMs[0]!;
  }

  close(): void {
    this.#store.news.close();
  }

  /**
   * Waits until the writing thread is not changing the store, and returns the store's change counter. The counter is
   * odd during a change. If it stays odd for too long, this method sleeps briefly and returns undefined, and the caller
   * tries again.
   */
  #steadyVersion(): number | undefined {
    const { control } = this.#store;
    let version = Atomics.load(control, versionAt);
    for (let looks = 1; (version & 1) === 1 && looks < spinsBeforeWait; looks += 1) {
      version = Atomics.load(control, versionAt);
    }
    if ((version & 1) === 0) return version;
    Atomics.add(control, waitingAt, 1);
    Atomics.wait(control, versionAt, version, waitMs);
    Atomics.sub(control, waitingAt, 1);
    return undefined;
  }

  /**
   * Returns whether the store's change counter has moved on from `version`. If it has not, everything that was read
   * before the call is valid.
   */
  #hasChanged(version: number): boolean {
    Atomics.add(this.#fence, 0, 1);
    return Atomics.load(this.#store.control, versionAt) !== version;
  }

  #receiveNews(): void {
    const count = Atomics.load(this.#store.control, newsAt);
    for (;;) {
      const received = receiveMessageOnPort(this.#store.news);
      if (received === undefined) break;
      this.#applyNews(received.message as News);
    }
    this.#receivedNewsCount = count;
  }

  #applyNews(news: News): void {
    if ('chunk' in news) {
      this.#chunks[news.chunk] = news.memory && new Chunk(news.memory);
      // Reset the cursor, so that it does not keep a freed chunk in memory.
      this.#entry.chunk = nothing;
    } else if ('places' in news) {
      this.#directory = new Array(news.places);
      this.#directoryBits = Math.log2(news.places);
    } else if ('isDoubled' in news) {
      this.#directory = this.#directory.flatMap((segment) => [segment, segment]);
      this.#directoryBits += 1;
    } else if ('segments' in news) {
      for (const [i, segment] of news.segments.entries()) this.#directory[news.from + i] = segment;
    } else if ('model' in news) {
      this.#models.set(news.number, news.model);
    } else {
      this.#hash = keyHash(news.seed);
    }
  }
}

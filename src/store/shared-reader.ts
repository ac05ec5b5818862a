import { receiveMessageOnPort } from 'node:worker_threads';
import { Chunk, granuleBytes } from './chunk-arena.ts';
import { EntryCursor } from './entry-layout.ts';
import { type KeyHash, keyHash } from './key-hash.ts';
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

/** Reads a shared store from another thread, without locks. */
export class SharedReader {
  /**
   * Set by each `read` that finds a value: the position that the store had reached in the value's partition at that
   * moment.
   */
  position = 0;
  /** Set by each `read` that finds a value: the id of the topic that the value is from. */
  topicId = '';
  /** The opening of the store from which `topicId` was read. */
  #opening = 0;
  readonly #store: SharedStore;
  readonly #chunks: (Chunk | undefined)[] = [];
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
    this.#entry = new EntryCursor(store.hasIds);
    this.#chunkBits = Math.log2(store.chunkBytes / granuleBytes);
    // Also handle messages between reads. Otherwise an idle reader would keep freed chunks in memory.
    store.news.on('message', (news: News) => this.#applyNews(news));
    store.news.unref();
  }

  /**
   * Returns the result of `take` for the value of the key `bytes[start, end)`. `take` may be called several times,
   * because the value may change meanwhile, and only its last result counts. Returns undefined if the key has no value,
   * or if only the thread that owns the store can answer.
   */
  read<T>(bytes: Buffer, start: number, end: number, nowMs: () => number, take: (entry: EntryCursor) => T) {
    const { control, positions } = this.#store;
    // While the store is being filled, leave the read to the thread that owns the store. A read here has to retry after
    // each concurrent change, so it would hardly ever succeed.
    if (Atomics.load(control, openAt) === 0) return undefined;
    for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
      const version = this.#steadyVersion();
      if (version === undefined) continue;
      const opening = Atomics.load(control, openAt);
      if (opening === 0) return undefined;
      if (opening !== this.#opening) {
        this.#opening = opening;
        this.topicId = topicIdBytesOf(control).toString('latin1').replaceAll('\0', '');
      }
      try {
        if (Atomics.load(control, newsAt) !== this.#receivedNewsCount) this.#receiveNews();
        const entry = this.#find(bytes, start, end);
        // Check for a concurrent change before `take` copies the value, because such a change may have garbled the
        // value's length.
        if (this.#hasChanged(version)) continue;
        if (entry === undefined || entry.isTombstone) return undefined;
        if (entry.droppableAtMs !== Number.POSITIVE_INFINITY && !entry.isLive(nowMs())) return undefined;
        // The main thread stores a record before it advances the partition's shared position. So that position may not
        // yet include the record just found.
        this.position = Math.max(positions[entry.partition] ?? 0, entry.offset + 1);
        const taken = take(entry);
        if (!this.#hasChanged(version)) return taken;
      } catch (error) {
        if (!this.#hasChanged(version)) throw error;
      }
    }
    return undefined;
  }

  /** Whether the store is so old that an answer has to state its age, which only the store's own thread knows. */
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

  /**
   * Looks up the key's entry in the hash table. The number of probes is limited, because a concurrent change could
   * otherwise make the loop endless.
   */
  #find(bytes: Buffer, start: number, end: number): EntryCursor | undefined {
    const hash = this.#hash(bytes, start, end);
    const slots = this.#directory[(hash >>> 1) >>> (31 - this.#directoryBits)]!;
    const mask = slots.length - 1;
    for (let at = (hash << 1) & mask, left = slots.length; left > 0; at = (at + 2) & mask, left -= 2) {
      const reference = slots[at + 1]! >>> 0;
      if (reference === 0) return undefined;
      if (slots[at] === hash && this.#hasKey(reference, bytes, start, end)) return this.#entry;
    }
    return undefined;
  }

  #hasKey(reference: number, bytes: Buffer, start: number, end: number): boolean {
    const chunk = this.#chunks[reference >>> this.#chunkBits]!;
    const entry = this.#entry;
    entry.read(chunk, (reference & ((1 << this.#chunkBits) - 1)) * granuleBytes);
    if (entry.keyEnd - entry.keyStart !== end - start) return false;
    for (let i = entry.keyStart, j = start; j < end; i += 1, j += 1) if (chunk.bytes[i] !== bytes[j]) return false;
    return true;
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
    } else {
      this.#hash = keyHash(news.seed);
    }
  }
}

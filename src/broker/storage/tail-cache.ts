const chunkBytes = 128 * 1024;
const cacheBytesMax = 8 * chunkBytes;
/** After this many bytes were appended without a read, the cache assumes that it has no reader and clears itself. */
const unreadBytesMax = 4 * cacheBytesMax;

interface Chunk {
  readonly buffer: Buffer;
  length: number;
  readonly firstOffset: number;
  /** The last offset of each batch in the chunk. */
  readonly lastOffsets: number[];
  readonly ends: number[];
}

/** Limits the total memory of all tail caches. Above the limit, the least recently read caches are cleared. */
export class TailMemory {
  readonly #bytesMax: number;
  /** The size of each cache, least recently read first. */
  readonly #tails = new Map<TailCache, number>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  noteRead(tail: TailCache): void {
    const bytes = this.#tails.get(tail);
    if (bytes === undefined) return;
    this.#tails.delete(tail);
    this.#tails.set(tail, bytes);
  }

  /**
   * Records the size of a cache. If the total exceeds the limit, clears the least recently read caches, which may
   * include this one.
   */
  hold(tail: TailCache, bytes: number): void {
    this.#bytes += bytes - (this.#tails.get(tail) ?? 0);
    this.#tails.set(tail, bytes);
    for (const oldest of this.#tails.keys()) {
      if (this.#bytes <= this.#bytesMax) return;
      oldest.clear();
    }
  }

  release(tail: TailCache): void {
    this.#bytes -= this.#tails.get(tail) ?? 0;
    this.#tails.delete(tail);
  }
}

/** All partitions share one limit, since there may be thousands of them. */
export const tailMemory = new TailMemory(32 * 1024 * 1024);

/**
 * Caches the last batches of a log, about a megabyte, while a client reads at the end of the log. The buffers that
 * `read` returns never change, because a chunk is filled only once and never reused.
 */
export class TailCache {
  readonly #memory: TailMemory;
  #chunks: Chunk[] = [];
  #bytes = 0;
  #isWanted = false;
  #unreadBytes = 0;
  #wasReadSinceCheck = false;

  constructor(memory: TailMemory) {
    this.#memory = memory;
  }

  /** Notes that a reader has reached the end of the log, so that new batches are cached. */
  want(): void {
    this.#isWanted = true;
    this.#noteRead();
  }

  /** Copies an appended batch into the cache, if a client is reading at the end of the log. */
  append(batch: Buffer, baseOffset: number, lastOffset: number): void {
    if (!this.#isWanted) return;
    this.#unreadBytes += batch.length;
    if (this.#unreadBytes > unreadBytesMax) {
      this.clear();
      return;
    }
    const chunk = this.#chunkFor(batch.length, baseOffset);
    batch.copy(chunk.buffer, chunk.length);
    chunk.length += batch.length;
    chunk.lastOffsets.push(lastOffset);
    chunk.ends.push(chunk.length);
  }

  /**
   * Returns whole batches from `offset` up to, but not including, `endOffset`, limited by `maxBytes`. With
   * `minOneBatch`, the first batch may be larger. Returns undefined if the cache does not have all of these batches.
   */
  read(
    offset: number,
    endOffset: number,
    limits: { maxBytes: number; minOneBatch: boolean },
  ): { records: Buffer; nextOffset: number } | undefined {
    const first = this.#chunks.findLastIndex(({ firstOffset }) => firstOffset <= offset);
    if (first < 0) return undefined;
    this.#noteRead();
    const parts: Buffer[] = [];
    let bytes = 0;
    let nextOffset = offset;
    for (const chunk of this.#chunks.slice(first)) {
      const { lastOffsets, ends } = chunk;
      const from = lastOffsets.findIndex((last) => last >= offset);
      if (from < 0) return undefined;
      const start = from === 0 ? 0 : ends[from - 1]!;
      let end = start;
      let next = from;
      while (next < ends.length && lastOffsets[next]! < endOffset) {
        const isTooMuch = bytes + ends[next]! - start > limits.maxBytes;
        if (isTooMuch && !(limits.minOneBatch && bytes === 0 && next === from)) break;
        end = ends[next]!;
        nextOffset = lastOffsets[next]! + 1;
        next += 1;
      }
      if (end > start) parts.push(chunk.buffer.subarray(start, end));
      bytes += end - start;
      if (next < ends.length || bytes >= limits.maxBytes) break;
    }
    return { records: parts.length === 1 ? parts[0]! : Buffer.concat(parts), nextOffset };
  }

  /** Clears the cache if nobody has read from it since the last call. */
  check(): void {
    if (!this.#wasReadSinceCheck) this.clear();
    this.#wasReadSinceCheck = false;
  }

  clear(): void {
    this.#chunks = [];
    this.#bytes = 0;
    this.#isWanted = false;
    this.#unreadBytes = 0;
    this.#memory.release(this);
  }

  #noteRead(): void {
    this.#unreadBytes = 0;
    this.#wasReadSinceCheck = true;
    this.#memory.noteRead(this);
  }

  #chunkFor(bytes: number, baseOffset: number): Chunk {
    const last = this.#chunks.at(-1);
    if (last !== undefined && last.buffer.length - last.length >= bytes) return last;
    const chunk: Chunk = {
      buffer: Buffer.allocUnsafeSlow(Math.max(chunkBytes, bytes)),
      length: 0,
      firstOffset: baseOffset,
      lastOffsets: [],
      ends: [],
    };
    this.#chunks.push(chunk);
    this.#bytes += chunk.buffer.length;
    while (this.#bytes > cacheBytesMax && this.#chunks.length > 1) this.#bytes -= this.#chunks.shift()!.buffer.length;
    this.#memory.hold(this, this.#bytes);
    return chunk;
  }
}

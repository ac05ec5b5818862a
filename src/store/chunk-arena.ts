import type { Memory } from '../runtime/copy-bytes.ts';
import { FatalError } from '../runtime/errors.ts';
import type { NewsPort, Share } from './share.ts';

/** The size of a *granule*. Entries start at multiples of it, so 32-bit references can address 32 GiB. */
export const granuleBytes = 8;
const granuleBits = 3;
const firstChunkBytes = 64 * 1024;

/** A piece of memory that is filled front to back, and freed as a whole. */
export class Chunk implements Memory {
  readonly bytes: Buffer;
  readonly view: DataView;
  end = 0;
  deadBytes = 0;
  isFree = false;

  constructor(memory: ArrayBufferLike) {
    this.bytes = Buffer.from(memory);
    this.view = new DataView(memory);
  }

  get capacity(): number {
    return this.bytes.length;
  }
}

/** Rounds a size up to the next multiple of `granuleBytes`. */
export function wholeGranules(bytes: number): number {
  return (bytes + granuleBytes - 1) & -granuleBytes;
}

/**
 * Allocates the memory for the store's entries, in chunks that are filled one after the other. An entry is overwritten
 * only by one of the same size. `release` marks one as dead, and a chunk is freed when all its entries are dead.
 * The compactor empties chunks that are mostly dead.
 *
 * An entry's address is called a *reference*. It is `(chunkNumber * chunkBytes + offsetInChunk) / 8`, even for a chunk
 * that is smaller than `chunkBytes`. The reference 0 means no entry.
 */
export class ChunkArena {
  readonly chunkBytes: number;
  /** Called when all entries of a chunk are dead, and the chunk has been freed. */
  onFreed: ((chunk: Chunk) => void) | undefined;
  readonly #shift: number;
  readonly #mask: number;
  readonly #chunksMax: number;
  readonly #share: Share | undefined;
  /** The chunks by number. Number 0 is never used, so that the reference 0 can mean "none". */
  #chunks: (Chunk | undefined)[] = [undefined];
  #freeNumbers: number[] = [];
  /**
   * The memory of freed full-sized chunks, kept for reuse. Normally only one is kept, which is enough for writing and
   * compacting. An arena that is shared with other threads keeps them all, because V8 frees shared memory late, if
   * ever.
   */
  #spares: ArrayBufferLike[] = [];
  readonly #sparesMax: number;
  #current: Chunk | undefined;
  #currentNumber = 0;
  #capacityBytes = 0;
  /** The size that the next chunk aims at. It grows with each chunk, and `seal` sets it back. */
  #nextBytes = 0;
  #usedBytes = 0;
  #deadBytes = 0;

  /** `chunkBytes` is a power of two. */
  constructor(chunkBytes: number, share?: Share) {
    this.#share = share;
    this.#sparesMax = share === undefined ? 1 : Number.POSITIVE_INFINITY;
    this.chunkBytes = chunkBytes;
    this.#shift = Math.log2(chunkBytes) - granuleBits;
    this.#mask = chunkBytes / granuleBytes - 1;
    this.#chunksMax = 2 ** (32 - this.#shift);
  }

  /** The memory of all chunks, including the spare ones. */
  get capacityBytes(): number {
    return this.#capacityBytes + this.#spares.length * this.chunkBytes;
  }

  /** Memory of all entries, live or dead. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Memory of dead entries. */
  get deadBytes(): number {
    return this.#deadBytes;
  }

  chunkOf(reference: number): Chunk {
    return this.#chunks[reference >>> this.#shift]!;
  }

  positionOf(reference: number): number {
    return (reference & this.#mask) * granuleBytes;
  }

  /** Allocates `bytes` for an entry, and returns its reference. `bytes` must be a multiple of `granuleBytes`. */
  reserve(bytes: number): number {
    if (bytes > this.chunkBytes) return this.#reserveAlone(bytes);
    let chunk = this.#current;
    if (chunk === undefined || chunk.end + bytes > chunk.capacity) chunk = this.#open(bytes);
    const reference = this.#currentNumber * (this.#mask + 1) + chunk.end / granuleBytes;
    chunk.end += bytes;
    this.#usedBytes += bytes;
    return reference;
  }

  /** Marks the `bytes` at `reference` as dead. */
  release(reference: number, bytes: number): void {
    const number = reference >>> this.#shift;
    const chunk = this.#chunks[number]!;
    chunk.deadBytes += bytes;
    this.#deadBytes += bytes;
    if (chunk.deadBytes === chunk.end && number !== this.#currentNumber) this.#free(number, chunk);
  }

  /**
   * Returns the number of the full chunk with the largest share of dead bytes, or undefined if no full chunk has any.
   */
  mostlyDead(): number | undefined {
    let most: number | undefined;
    let mostPart = 0;
    for (let number = 1; number < this.#chunks.length; number += 1) {
      const chunk = this.#chunks[number];
      if (chunk === undefined || number === this.#currentNumber) continue;
      const part = chunk.deadBytes / chunk.end;
      if (part > mostPart) {
        most = number;
        mostPart = part;
      }
    }
    return most;
  }

  /**
   * Ends the current chunk, so that no new entry goes to any chunk that exists now. In a store that is smaller than a
   * full chunk, the next chunk gets an eighth of the usual size, because moving all entries would otherwise double its
   * memory. A larger store keeps to full chunks, because only those are reused.
   */
  seal(): void {
    if (this.#capacityBytes < this.chunkBytes) this.#nextBytes = this.#capacityBytes / 8;
    const [number, chunk] = [this.#currentNumber, this.#current];
    this.#current = undefined;
    this.#currentNumber = 0;
    if (chunk !== undefined && chunk.deadBytes === chunk.end) this.#free(number, chunk);
  }

  /** All chunk numbers are below this. */
  get chunkNumberEnd(): number {
    return this.#chunks.length;
  }

  /** Returns the chunk with this number, or undefined if there is none. */
  chunkNumbered(number: number): Chunk | undefined {
    return this.#chunks[number];
  }

  /**
   * Returns the reference (the address within the whole arena) of the byte offset `position` in the chunk with this
   * number.
   */
  referenceTo(number: number, position: number): number {
    return number * (this.#mask + 1) + position / granuleBytes;
  }

  #spare({ capacity, bytes }: Chunk): void {
    if (capacity === this.chunkBytes && this.#spares.length < this.#sparesMax) this.#spares.push(bytes.buffer);
  }

  /** Shares the memory of all existing chunks with a new reader in another thread. */
  tell(reader: NewsPort): void {
    for (const [number, chunk] of this.#chunks.entries()) {
      if (chunk !== undefined) this.#share?.tell({ chunk: number, memory: chunk.bytes.buffer }, reader);
    }
  }

  clear(): void {
    if (this.#share === undefined) this.#spares = [];
    for (const [number, chunk] of this.#chunks.entries()) {
      if (this.#share === undefined || chunk === undefined) continue;
      this.#share.tell({ chunk: number, memory: undefined });
      this.#spare(chunk);
    }
    this.#chunks = [undefined];
    this.#freeNumbers = [];
    this.#current = undefined;
    this.#currentNumber = 0;
    this.#capacityBytes = 0;
    this.#nextBytes = 0;
    this.#usedBytes = 0;
    this.#deadBytes = 0;
  }

  /**
   * Starts a new chunk. Each new chunk is about as large as all earlier ones together, up to `chunkBytes`, so a small
   * store takes little memory.
   */
  #open(bytes: number): Chunk {
    const fullNumber = this.#currentNumber;
    const full = this.#current;
    let capacity = Math.min(this.chunkBytes, firstChunkBytes);
    const wanted = Math.max(bytes, Math.min(this.#nextBytes, this.#capacityBytes));
    while (capacity < this.chunkBytes && capacity < wanted) capacity *= 2;
    this.#nextBytes += capacity;
    const chunk = new Chunk(this.#memory(capacity));
    this.#currentNumber = this.#add(chunk);
    this.#current = chunk;
    if (full !== undefined && full.deadBytes === full.end) this.#free(fullNumber, full);
    return chunk;
  }

  #memory(capacity: number): ArrayBufferLike {
    return (capacity === this.chunkBytes ? this.#spares.pop() : undefined) ?? this.#allocate(capacity);
  }

  #allocate(bytes: number): ArrayBufferLike {
    return this.#share === undefined ? new ArrayBuffer(bytes) : new SharedArrayBuffer(bytes);
  }

  /** Reserves a chunk of its own for an entry that is larger than a normal chunk. */
  #reserveAlone(bytes: number): number {
    const chunk = new Chunk(this.#allocate(bytes));
    chunk.end = bytes;
    const number = this.#add(chunk);
    this.#usedBytes += bytes;
    return number * (this.#mask + 1);
  }

  #add(chunk: Chunk): number {
    const number = this.#freeNumbers.pop() ?? this.#chunks.length;
    if (number >= this.#chunksMax) {
      throw new FatalError(
        `the topic does not fit: a node holds ${((this.#chunksMax - 1) * this.chunkBytes) / 2 ** 30} GiB`,
      );
    }
    this.#chunks[number] = chunk;
    this.#share?.tell({ chunk: number, memory: chunk.bytes.buffer });
    this.#capacityBytes += chunk.capacity;
    return number;
  }

  #free(number: number, chunk: Chunk): void {
    this.#capacityBytes -= chunk.capacity;
    this.#usedBytes -= chunk.end;
    this.#deadBytes -= chunk.deadBytes;
    this.#chunks[number] = undefined;
    this.#share?.tell({ chunk: number, memory: undefined });
    this.#freeNumbers.push(number);
    chunk.isFree = true;
    this.onFreed?.(chunk);
    this.#spare(chunk);
  }
}

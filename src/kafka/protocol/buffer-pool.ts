import type { Clock } from '../../runtime/clock.ts';

/** Buffers below this size are not pooled, because they are cheap to allocate. */
const pooledBytesMin = 64 * 1024;
const idleMs = 10_000;

/**
 * Large buffers that are used again: allocating each anew costs page faults, and brings the next garbage collection nearer. A buffer
 * that is never given back is collected like any other.
 */
export class BufferPool {
  readonly #idleBytesMax: number;
  readonly #clock: Clock;
  /** The idle buffers, oldest first. Their sizes are powers of two. */
  #idle: Buffer[] = [];
  #idleBytes = 0;
  /** The memory that this pool has allocated. Only that is reused, because Node.js cuts small buffers from a shared block. */
  readonly #own = new WeakSet<ArrayBufferLike>();
  #cancelClear: () => void = () => undefined;

  /** Keeps up to `idleBytesMax` bytes, for some seconds after the last buffer was given back. */
  constructor(idleBytesMax: number, clock: Clock) {
    this.#idleBytesMax = idleBytesMax;
    this.#clock = clock;
  }

  get idleBytes(): number {
    return this.#idleBytes;
  }

  /** Returns an idle buffer cut to `bytes`, or else a new one of `newBytes`. Its content is arbitrary. */
  take(bytes: number, newBytes = bytes): Buffer {
    const size = sizeFor(bytes);
    const index = this.#idle.findLastIndex((buffer) => buffer.length === size);
    if (index >= 0) {
      this.#idleBytes -= size;
      return this.#idle.splice(index, 1)[0]!.subarray(0, bytes);
    }
    if (newBytes < pooledBytesMin) return Buffer.allocUnsafe(newBytes);
    const buffer = Buffer.allocUnsafeSlow(sizeFor(newBytes));
    this.#own.add(buffer.buffer);
    return buffer.subarray(0, newBytes);
  }

  /** Takes back what `take` returned. Nobody may use the buffer afterwards. */
  give(buffer: Buffer): void {
    const size = buffer.buffer.byteLength;
    if (!this.#own.has(buffer.buffer) || size > this.#idleBytesMax) return;
    this.#idle.push(Buffer.from(buffer.buffer));
    this.#idleBytes += size;
    while (this.#idleBytes > this.#idleBytesMax) this.#idleBytes -= this.#idle.shift()!.length;
    this.#cancelClear();
    this.#cancelClear = this.#clock.after(idleMs, () => this.clear());
  }

  clear(): void {
    this.#cancelClear();
    this.#idle = [];
    this.#idleBytes = 0;
  }
}

const sizeFor = (bytes: number): number => 2 ** Math.ceil(Math.log2(bytes));

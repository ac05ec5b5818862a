import type { Clock } from '../../runtime/clock.ts';
import type { Holding, WorkingMemory } from '../../runtime/working-memory.ts';

/** Buffers below this size are not pooled, because they are cheap to allocate. */
const pooledBytesMin = 64 * 1024;
const idleMs = 10_000;

/**
 * A pool of large buffers. Reusing them avoids page faults and makes garbage collections rarer. A buffer that is never
 * given back is garbage-collected like any other.
 */
export class BufferPool {
  readonly #idleBytesMax: number;
  readonly #clock: Clock;
  readonly #held: Holding | undefined;
  /** The idle buffers, oldest first. Their sizes are powers of two. */
  #idle: Buffer[] = [];
  #idleBytes = 0;
  /**
   * The memory blocks that this pool has allocated. Other buffers are never pooled, because Node.js cuts small buffers
   * from a block that they share.
   */
  readonly #own = new WeakSet<ArrayBufferLike>();
  #cancelClear: () => void = () => undefined;

  /**
   * The pool keeps up to `idleBytesMax` bytes of idle buffers. It drops them all once no buffer has been given back for
   * `idleMs`, or when the account is full.
   */
  constructor(idleBytesMax: number, clock: Clock, account?: WorkingMemory) {
    this.#idleBytesMax = idleBytesMax;
    this.#clock = clock;
    this.#held = account?.open('idle_buffers', { giveWay: () => this.clear() });
  }

  get idleBytes(): number {
    return this.#idleBytes;
  }

  /**
   * Returns a buffer with arbitrary content. Its length is `bytes` if the pool has an idle buffer of a suitable size.
   * Otherwise, this method allocates a buffer of length `newBytes`, which may be less than `bytes`.
   */
  take(bytes: number, newBytes = bytes): Buffer {
    const size = sizeFor(bytes);
    const index = this.#idle.findLastIndex((buffer) => buffer.length === size);
    if (index >= 0) {
      this.#idleBytes -= size;
      this.#held?.resize(this.#idleBytes);
      return this.#idle.splice(index, 1)[0]!.subarray(0, bytes);
    }
    if (newBytes < pooledBytesMin) return Buffer.allocUnsafe(newBytes);
    const buffer = Buffer.allocUnsafeSlow(sizeFor(newBytes));
    this.#own.add(buffer.buffer);
    return buffer.subarray(0, newBytes);
  }

  /** Returns a buffer from `take` to the pool. Nobody may use the buffer afterwards. */
  give(buffer: Buffer): void {
    const size = buffer.buffer.byteLength;
    if (!this.#own.has(buffer.buffer) || size > this.#idleBytesMax) return;
    this.#idle.push(Buffer.from(buffer.buffer));
    this.#idleBytes += size;
    while (this.#idleBytes > this.#idleBytesMax) this.#idleBytes -= this.#idle.shift()!.length;
    this.#held?.resize(this.#idleBytes);
    this.#cancelClear();
    this.#cancelClear = this.#clock.after(idleMs, () => this.clear());
  }

  clear(): void {
    this.#cancelClear();
    this.#idle = [];
    this.#idleBytes = 0;
    this.#held?.release();
  }
}

const sizeFor = (bytes: number): number => 2 ** Math.ceil(Math.log2(bytes));

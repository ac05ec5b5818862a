const firstSlots = 1024;
const firstArenaBytes = 16 * 1024;
/**
 * The memory that a key takes besides its own bytes: 8 for its offset, 4 for its end, 4 for its hash, and about three
 * slots of 4 bytes.
 */
const keyOverheadBytes = 28;
const fnvPrime = 0x0100_0193;

/**
 * Maps each key to its last offset. The map stores whole keys, so it never confuses two keys. It uses open addressing:
 * a slot holds the index of an entry plus one. The keys lie one after the other in one buffer, the arena.
 */
export class OffsetMap {
  readonly #bytesMax: number;
  readonly #seed = Math.floor(Math.random() * 0x1_0000_0000);
  #slots = new Uint32Array(firstSlots);
  #count = 0;
  #offsets = new Float64Array(firstSlots / 2);
  /** The position at which each key ends in `#arena`, the buffer that holds all keys. The next key starts there. */
  #ends = new Uint32Array(firstSlots / 2);
  /**
   * The hash of each key. Storing it saves most key comparisons in a look-up, and saves hashing the keys again when the
   * table grows.
   */
  #hashes = new Int32Array(firstSlots / 2);
  #arena = Buffer.allocUnsafe(firstArenaBytes);

  /** The map counts as full when it takes `bytesMax` bytes of memory. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get size(): number {
    return this.#count;
  }

  get isFull(): boolean {
    return this.#arenaEnd + this.#count * keyOverheadBytes >= this.#bytesMax;
  }

  /** Sets the offset of the key that is in the `length` bytes of `buffer` from `start` on. */
  put(buffer: Buffer, start: number, length: number, offset: number): void {
    const hash = this.#hash(buffer, start, length);
    const slot = this.#slotOf(hash, buffer, start, length);
    const held = this.#slots[slot]!;
    if (held > 0) {
      this.#offsets[held - 1] = offset;
      return;
    }
    this.#ensureRoom(length);
    const at = this.#arenaEnd;
    buffer.copy(this.#arena, at, start, start + length);
    this.#ends[this.#count] = at + length;
    this.#offsets[this.#count] = offset;
    this.#hashes[this.#count] = hash;
    this.#count += 1;
    this.#slots[slot] = this.#count;
    if (this.#count * 2 > this.#slots.length) this.#growSlots();
  }

  /** Returns the key's offset, or -1 if the map does not have the key. */
  get(buffer: Buffer, start: number, length: number): number {
    const held = this.#slots[this.#slotOf(this.#hash(buffer, start, length), buffer, start, length)]!;
    return held > 0 ? this.#offsets[held - 1]! : -1;
  }

  get #arenaEnd(): number {
    return this.#count === 0 ? 0 : this.#ends[this.#count - 1]!;
  }

  /** Returns the slot that holds the key, or else the free slot in which to insert the key. */
  #slotOf(hash: number, buffer: Buffer, start: number, length: number): number {
    const mask = this.#slots.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const held = this.#slots[slot]!;
      if (held === 0) return slot;
      if (this.#hashes[held - 1] === hash && this.#hasKey(held - 1, buffer, start, length)) return slot;
    }
  }

  #hasKey(entry: number, buffer: Buffer, start: number, length: number): boolean {
    const end = this.#ends[entry]!;
    const from = entry === 0 ? 0 : this.#ends[entry - 1]!;
    return end - from === length && this.#arena.compare(buffer, start, start + length, from, end) === 0;
  }

  /** Hashes a key with FNV-1a, followed by the final mixing step of MurmurHash3. */
  #hash(buffer: Buffer, start: number, length: number): number {
    let hash = this.#seed;
    for (let at = start; at < start + length; at += 1) hash = Math.imul(hash ^ buffer[at]!, fnvPrime);
    hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
    return hash ^ (hash >>> 16);
  }

  #ensureRoom(keyBytes: number): void {
    const needed = this.#arenaEnd + keyBytes;
    if (needed > this.#arena.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, this.#arena.length * 2));
      this.#arena.copy(larger, 0, 0, this.#arenaEnd);
      this.#arena = larger;
    }
    if (this.#count < this.#offsets.length) return;
    const offsets = new Float64Array(this.#count * 2);
    offsets.set(this.#offsets);
    this.#offsets = offsets;
    const ends = new Uint32Array(this.#count * 2);
    ends.set(this.#ends);
    this.#ends = ends;
    const hashes = new Int32Array(this.#count * 2);
    hashes.set(this.#hashes);
    this.#hashes = hashes;
  }

  #growSlots(): void {
    this.#slots = new Uint32Array(this.#slots.length * 2);
    const mask = this.#slots.length - 1;
    for (let entry = 0; entry < this.#count; entry += 1) {
      let slot = this.#hashes[entry]! & mask;
      while (this.#slots[slot] !== 0) slot = (slot + 1) & mask;
      this.#slots[slot] = entry + 1;
    }
  }
}

import type { KeysByReference } from './entries.ts';
import type { NewsPort, Share } from './share.ts';

const firstSlots = 64;
/** The maximum load factor of each segment of the hash table, in tenths. */
const usedTenthsMax = 8;
const depthMax = 24;
/**
 * The hash table consists of segments, and a directory array points to them (extendible hashing). Splitting a full
 * segment may double the directory. The directory may have at most this many elements per segment. If a split would
 * exceed that, the full segment is enlarged instead.
 */
const placesPerSegmentMax = 8;
const segmentsPerYield = 64;
/**
 * The hash table sends its shared buffers to reader threads in messages of up to this many. Node.js compares each
 * shared buffer in a message with all the others, so one large message would take quadratic time.
 */
const placesPerNews = 128;

/**
 * One segment of the hash table. Slot i has a key's hash at index 2i, and the address (reference) of the key's entry at
 * 2i + 1. The address 0 marks an empty slot.
 */
class Segment {
  slots: Int32Array;
  used = 0;
  /** The number of leading bits that all hashes in this segment share. */
  depth: number;

  constructor(slots: Int32Array, depth: number) {
    this.slots = slots;
    this.depth = depth;
  }

  get slotCount(): number {
    return this.slots.length / 2;
  }
}

/**
 * A hash table that maps a key to the *reference* of its entry, which is the entry's address in the store's memory.
 *
 * It uses extendible hashing. The leading bits of a hash are an index into the directory, an array that points to
 * segments. The other bits select a slot in the segment, and collisions are resolved by open addressing. A full segment
 * is split in two by the next bit, so growing takes a fraction of a millisecond at any size. Slots contain whole
 * hashes, so splitting reads no keys, and a look-up almost never reads a wrong key.
 *
 * If many keys have nearly the same hash, splitting does not separate them. Their segment is then enlarged instead, and
 * look-ups in it are slow. Clients cannot cause this, since they do not know the seed of the hash.
 */
export class KeyTable {
  readonly #keys: KeysByReference;
  readonly #segmentSlots: number;
  #directory: Segment[] = [];
  #depth = 0;
  #segments = 0;
  #slotBytes = 0;
  /** Holds the old slots of a segment while it is split. The array never shrinks. */
  #scratch = new Int32Array(0);
  readonly #share: Share | undefined;
  /** Whether `show` has published this hash table to other threads, which must then be told of each new segment. */
  #isShown = false;

  /** `segmentSlots`, a power of two, is the size at which a segment is split. */
  constructor(keys: KeysByReference, segmentSlots: number, share?: Share) {
    this.#share = share;
    this.#keys = keys;
    this.#segmentSlots = segmentSlots;
    this.clear();
  }

  get bytes(): number {
    return this.#slotBytes + this.#scratch.byteLength + this.#directory.length * 8;
  }

  /** Returns the slots of the segment to which the hash belongs. */
  slotsOf(hash: number): Int32Array {
    return this.#segmentOf(hash).slots;
  }

  /** Returns the address of the entry for the key `bytes[start, end)`, or 0 if the hash table does not have the key. */
  find(hash: number, bytes: Buffer, start: number, end: number): number {
    const { slots } = this.#segmentOf(hash);
    const mask = slots.length - 1;
    for (let at = (hash << 1) & mask; ; at = (at + 2) & mask) {
      const reference = slots[at + 1]! >>> 0;
      if (reference === 0) return 0;
      if (slots[at] === hash && this.#keys.hasKey(reference, bytes, start, end)) return reference;
    }
  }

  /**
   * Returns the addresses of all entries for the key `bytes[start, end)` that are stored under `hash`. A split key can
   * have several, because all its beaten copies share one hash.
   */
  findAll(hash: number, bytes: Buffer, start: number, end: number): number[] {
    return this.withHash(hash).filter((reference) => this.#keys.hasKey(reference, bytes, start, end));
  }

  withHash(hash: number): number[] {
    const { slots } = this.#segmentOf(hash);
    const mask = slots.length - 1;
    const found: number[] = [];
    for (let at = (hash << 1) & mask; slots[at + 1] !== 0; at = (at + 2) & mask) {
      if (slots[at] === hash) found.push(slots[at + 1]! >>> 0);
    }
    return found;
  }

  /**
   * Inserts `reference`, the address of an entry, under `hash`. The caller must make sure that the hash table does not
   * contain that address yet.
   */
  add(hash: number, reference: number): void {
    let segment = this.#segmentOf(hash);
    while ((segment.used + 1) * 10 > segment.slotCount * usedTenthsMax) {
      this.#makeRoom(segment, hash);
      segment = this.#segmentOf(hash);
    }
    place(segment.slots, hash, reference);
    segment.used += 1;
  }

  /** Replaces the address `from` with `to`. Throws if `from` is not stored under `hash`. */
  move(hash: number, from: number, to: number): void {
    const { slots } = this.#segmentOf(hash);
    slots[slotOf(slots, hash, from) + 1] = to;
  }

  /** Removes the address of an entry. Throws if it is not stored under `hash`. */
  remove(hash: number, reference: number): void {
    const segment = this.#segmentOf(hash);
    const { slots } = segment;
    const mask = slots.length - 1;
    let hole = slotOf(slots, hash, reference);
    // Close the gap by moving later entries back into it. An entry stays if the move would put it before the slot at
    // which its probing starts.
    for (let at = (hole + 2) & mask; slots[at + 1] !== 0; at = (at + 2) & mask) {
      const first = (slots[at]! << 1) & mask;
      if (((at - first) & mask) < ((at - hole) & mask)) continue;
      slots[hole] = slots[at]!;
      slots[hole + 1] = slots[at + 1]!;
      hole = at;
    }
    slots[hole + 1] = 0;
    segment.used -= 1;
  }

  /**
   * Returns the slots of the segment that holds `hash`, and as `end` the first hash of the next segment. Both hashes
   * are unsigned.
   */
  segmentAt(hash: number): { readonly slots: Int32Array; readonly end: number } {
    const { slots, depth } = this.#segmentOf(hash);
    const span = 2 ** (32 - depth);
    return { slots, end: (Math.floor(hash / span) + 1) * span };
  }

  /** Gives an empty hash table about the size that `count` entries would grow it to, in steps. */
  *presize(count: number): Generator<void, void> {
    let depth = 0;
    while (depth < depthMax && count * 10 > 2 ** depth * this.#segmentSlots * usedTenthsMax) depth += 1;
    if (depth === 0) return;
    const segments: Segment[] = [];
    while (segments.length < 2 ** depth) {
      segments.push(new Segment(this.#slots(this.#segmentSlots), depth));
      if (segments.length % segmentsPerYield === 0) yield;
    }
    this.#directory = segments;
    this.#depth = depth;
    this.#segments = segments.length;
    this.#slotBytes = segments.length * segments[0]!.slots.byteLength;
  }

  /**
   * Publishes this hash table, and its later changes, to readers in other threads. With `only`, the present state goes
   * to that new reader alone.
   */
  show(only?: NewsPort): void {
    this.#isShown = true;
    this.#tellAll(only);
  }

  clear(): void {
    const segment = new Segment(this.#slots(Math.min(firstSlots, this.#segmentSlots)), 0);
    this.#directory = [segment];
    this.#depth = 0;
    this.#segments = 1;
    this.#slotBytes = segment.slots.byteLength;
    this.#tellAll();
  }

  #tellAll(only?: NewsPort): void {
    if (this.#share === undefined || !this.#isShown) return;
    const places = this.#directory.length;
    this.#share.tell({ places }, only);
    for (let from = 0; from < places; from += placesPerNews) {
      const segments = this.#directory.slice(from, from + placesPerNews).map(({ slots }) => slots);
      this.#share.tell({ from, segments }, only);
    }
  }

  #slots(count: number): Int32Array {
    return new Int32Array(this.#share === undefined ? new ArrayBuffer(8 * count) : new SharedArrayBuffer(8 * count));
  }

  #segmentOf(hash: number): Segment {
    // The shift is split in two, because JavaScript treats a shift by 32 as a shift by 0.
    return this.#directory[(hash >>> 1) >>> (31 - this.#depth)]!;
  }

  #makeRoom(segment: Segment, hash: number): void {
    if (segment.slotCount < this.#segmentSlots || !this.#canSplit(segment)) this.#double(segment);
    else this.#split(segment, hash);
  }

  #canSplit({ depth }: Segment): boolean {
    if (depth < this.#depth) return true;
    return depth < depthMax && this.#directory.length * 2 <= placesPerSegmentMax * (this.#segments + 1);
  }

  #double(segment: Segment): void {
    const old = segment.slots;
    segment.slots = this.#slots(old.length);
    this.#slotBytes += old.byteLength;
    for (let at = 0; at < old.length; at += 2) {
      if (old[at + 1] !== 0) place(segment.slots, old[at]!, old[at + 1]!);
    }
    this.#tellAll();
  }

  #split(segment: Segment, hash: number): void {
    if (segment.depth === this.#depth) {
      // Double the directory, by repeating each of its pointers to a segment. Use `push`, because V8 represents an
      // array that was created with a length differently, and would then compile all look-ups again.
      const doubled: Segment[] = [];
      for (const each of this.#directory) doubled.push(each, each);
      this.#directory = doubled;
      this.#depth += 1;
      if (this.#isShown) this.#share?.tell({ isDoubled: true });
    }
    const { slots, depth } = segment;
    if (this.#scratch.length < slots.length) this.#scratch = new Int32Array(slots.length);
    const old = this.#scratch.subarray(0, slots.length);
    old.set(slots);
    slots.fill(0);
    segment.depth += 1;
    segment.used = 0;
    const other = new Segment(this.#slots(segment.slotCount), segment.depth);
    this.#segments += 1;
    this.#slotBytes += other.slots.byteLength;
    const bit = 1 << (31 - depth);
    for (let at = 0; at < old.length; at += 2) {
      if (old[at + 1] === 0) continue;
      const half = (old[at]! & bit) === 0 ? segment : other;
      place(half.slots, old[at]!, old[at + 1]!);
      half.used += 1;
    }
    // A range of the directory's elements points to the old segment. Point the second half of that range to the new
    // segment.
    const places = 2 ** (this.#depth - segment.depth);
    const row = (((hash >>> 1) >>> (31 - this.#depth)) & ~(2 * places - 1)) + places;
    this.#directory.fill(other, row, row + places);
    if (this.#isShown) this.#share?.tell({ from: row, segments: new Array<Int32Array>(places).fill(other.slots) });
  }
}

/**
 * Returns the index of the slot that holds `reference`, the address of an entry. Throws if there is none. The address
 * is converted to a signed number for the comparison, because `slots` is an Int32Array.
 */
function slotOf(slots: Int32Array, hash: number, reference: number): number {
  const mask = slots.length - 1;
  const signed = reference | 0;
  let at = (hash << 1) & mask;
  while (slots[at + 1] !== signed) {
    // Without this check, the search for a missing reference would never end.
    if (slots[at + 1] === 0) throw new Error('an entry is not in the table under the hash of its key');
    at = (at + 2) & mask;
  }
  return at;
}

function place(slots: Int32Array, hash: number, reference: number): void {
  const mask = slots.length - 1;
  let at = (hash << 1) & mask;
  while (slots[at + 1] !== 0) at = (at + 2) & mask;
  slots[at] = hash;
  slots[at + 1] = reference;
}

/** Returns about the bytes that the slots of a `KeyTable` with this many entries take. */
export function slotBytesFor(count: number): number {
  return 8 * 2 ** Math.ceil(Math.log2(Math.max(1, (10 * count) / usedTenthsMax)));
}

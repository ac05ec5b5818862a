import { copyBytes, type Memory } from '../runtime/copy-bytes.ts';
import type { Chunk } from './chunk-arena.ts';
import type { ClosedEntry, EntryCursor } from './entry-layout.ts';
import type { KeyHash } from './key-hash.ts';

/** The possible results of looking up one key of a `KeyRun`. */
export const keyStates = {
  /** Memory has no record of the key. Other nodes may have one, so the caller must read it with `readMany`. */
  unknown: 0,
  /** The key has a value. `KeyRun.entry` returns its record. */
  found: 1,
  /** The key has no value. */
  absent: 2,
  /**
   * The key needs the slower read that can wait or fail, for example because the client may not be allowed to read it.
   */
  unusual: 3,
} as const;

const { unknown, found, absent, unusual } = keyStates;

/** The memory in which entries lie. A reference is the address of an entry. */
export interface EntryPlaces {
  chunkOf(reference: number): Chunk;
  positionOf(reference: number): number;
}

/** A hash table, in which slot i has a hash at index 2i and a reference at 2i + 1. */
export interface HashSlots {
  slotsOf(hash: number): Int32Array;
}

const firstCapacity = 256;
/** A look-up handles this many keys per step, so that their slots and entries stay in the processor's L1 cache. */
const stepKeys = 64;
const cacheLineBytes = 64;
/** Prefetching stores a dummy result here, so that the compiler cannot remove its reads. */
const touched = new Int32Array(1);
/** Scratch space for `prefetch`: the references whose hashes match. Their keys have not been compared. */
const likely = new Int32Array(256);
const probesMax = 32;
const nothing = Buffer.alloc(0);

/**
 * A *run* is a batch of keys in one buffer, with the result of looking up each in a store. A protocol's server fills
 * the run with the keys from one read of its socket, and reuses it, so nothing is allocated per key. The results are
 * valid until the store changes.
 */
export class KeyRun {
  /** Key i is `bytes[starts[i], ends[i])`. */
  bytes: Buffer = nothing;
  count = 0;
  starts = new Int32Array(firstCapacity);
  ends = new Int32Array(firstCapacity);
  /** Has one of `keyStates` for each key. */
  states = new Uint8Array(firstCapacity);
  /** Has the reference of each key's latest record, or 0 if the store has none. */
  references = new Int32Array(firstCapacity);
  /** Has the size of each value that was found. */
  valueLengths = new Int32Array(firstCapacity);
  /** Has 1 for each value that has a content type. */
  areTyped = new Uint8Array(firstCapacity);
  /** Has the distance from the start of each value's entry to the value, or -1 if the value is packed. */
  #valueOffsets = new Int32Array(firstCapacity);
  readonly #hashes = new Int32Array(stepKeys);
  #places: EntryPlaces | undefined;
  #cursor: EntryCursor | undefined;

  /** Begins a new run with these keys. If there are several, it copies them into one buffer. */
  beginWith(keys: readonly Buffer[]): void {
    this.begin(keys.length === 1 ? keys[0]! : Buffer.concat(keys));
    for (let i = 0, at = 0; i < keys.length; at += keys[i++]!.length) this.add(at, at + keys[i]!.length);
  }

  begin(bytes: Buffer): void {
    this.bytes = bytes;
    this.count = 0;
  }

  add(start: number, end: number): void {
    const i = this.count++;
    if (i === this.starts.length) this.#grow();
    this.starts[i] = start;
    this.ends[i] = end;
    this.states[i] = unknown;
    this.references[i] = 0;
  }

  /** Lets go of the input and the store. A run that is kept for reuse would otherwise keep them in memory. */
  end(): void {
    this.begin(nothing);
    this.#places = undefined;
    this.#cursor = undefined;
  }

  get isAscii(): boolean {
    const { bytes, starts, ends } = this;
    let all = 0;
    for (let i = 0; i < this.count; i += 1) for (let at = starts[i]!; at < ends[i]!; at += 1) all |= bytes[at]!;
    return all < 0x80;
  }

  keyAt(i: number): Buffer {
    return this.bytes.subarray(this.starts[i], this.ends[i]);
  }

  /** Returns the record of a key whose reference is not 0. The result is valid only until the next call. */
  entry(i: number): ClosedEntry {
    const reference = this.references[i]!;
    const cursor = this.#cursor!;
    cursor.read(this.#places!.chunkOf(reference), this.#places!.positionOf(reference));
    return cursor;
  }

  /** Copies the value of a key that was found. */
  copyValue(i: number, to: Memory, at: number): void {
    if (this.#valueOffsets[i]! < 0) {
      this.entry(i).copyValue(to, at);
      return;
    }
    const reference = this.references[i]!;
    const start = this.#places!.positionOf(reference) + this.#valueOffsets[i]!;
    copyBytes(to, at, this.#places!.chunkOf(reference).view, start, this.valueLengths[i]!);
  }

  /** Marks all keys as `unusual`, which leaves them to the slower read that can wait or fail. */
  giveUp(): void {
    this.states.fill(unusual, 0, this.count);
  }

  /** Marks the keys that begin with none of the prefixes as `unusual`. Call it before `lookUp`. */
  keepWithin(prefixes: readonly Buffer[]): void {
    const { bytes, starts, ends } = this;
    for (let i = 0; i < this.count; i += 1) {
      if (!hasSomePrefix(bytes, starts[i]!, ends[i]!, prefixes)) this.states[i] = unusual;
    }
  }

  /** Sets the memory that `references` point into, and the cursor that reads the entries there. */
  pointInto(places: EntryPlaces, cursor: EntryCursor): void {
    this.#places = places;
    this.#cursor = cursor;
  }

  /**
   * Finds the records of all keys that are not marked `unusual`. If another thread changes the store meanwhile, the
   * call still ends, but may throw or give wrong results. It calls `nowMs` at most once, and only if a value may
   * expire.
   */
  lookUp(hash: KeyHash, table: HashSlots, places: EntryPlaces, cursor: EntryCursor, nowMs: () => number): void {
    const { bytes, starts, ends, states, references, count } = this;
    const hashes = this.#hashes;
    let timeMs: number | undefined;
    this.pointInto(places, cursor);
    for (let from = 0; from < count; from += stepKeys) {
      const to = Math.min(count, from + stepKeys);
      for (let i = from; i < to; i += 1) hashes[i - from] = hash(bytes, starts[i]!, ends[i]!);
      if (to - from > 1) prefetch(table, places, hashes, to - from);
      for (let i = from; i < to; i += 1) {
        if (states[i] === unusual) continue;
        references[i] = this.#referenceOf(i, hashes[i - from]!, table);
        if (references[i] === 0) states[i] = unknown;
        else if (cursor.isTombstone) states[i] = absent;
        else {
          const mayExpire = cursor.droppableAtMs !== Number.POSITIVE_INFINITY;
          if (mayExpire) timeMs ??= nowMs();
          states[i] = !mayExpire || cursor.isLive(timeMs!) ? found : absent;
          this.valueLengths[i] = cursor.valueBytes;
          this.areTyped[i] = Number(cursor.hasContentType);
          this.#valueOffsets[i] = cursor.model !== 0 ? -1 : cursor.valueStart - places.positionOf(references[i]!);
        }
      }
    }
  }

  /** Returns the reference of key i, and leaves the cursor on its entry. Returns 0 if the table lacks the key. */
  #referenceOf(i: number, hash: number, table: HashSlots): number {
    const { bytes } = this;
    const start = this.starts[i]!;
    const end = this.ends[i]!;
    const cursor = this.#cursor!;
    const slots = table.slotsOf(hash);
    const mask = slots.length - 1;
    for (let at = (hash << 1) & mask, left = slots.length; left > 0; at = (at + 2) & mask, left -= 2) {
      const reference = slots[at + 1]!;
      if (reference === 0) return 0;
      if (slots[at] !== hash) continue;
      cursor.read(this.#places!.chunkOf(reference), this.#places!.positionOf(reference));
      if (cursor.hasKey(bytes, start, end)) return reference;
    }
    return 0;
  }

  #grow(): void {
    const grown = <T extends Int32Array | Uint8Array>(old: T, next: T): T => {
      next.set(old);
      return next;
    };
    const capacity = 2 * this.starts.length;
    this.starts = grown(this.starts, new Int32Array(capacity));
    this.ends = grown(this.ends, new Int32Array(capacity));
    this.references = grown(this.references, new Int32Array(capacity));
    this.valueLengths = new Int32Array(capacity);
    this.areTyped = new Uint8Array(capacity);
    this.#valueOffsets = new Int32Array(capacity);
    this.states = grown(this.states, new Uint8Array(capacity));
  }
}

/**
 * Loads the slots of the first `count` hashes into the processor's cache. The reads of one loop do not depend on each
 * other, so the processor waits for all of them together.
 */
export function prefetchSlots(table: HashSlots, hashes: Int32Array, count: number): void {
  let sum = 0;
  for (let i = 0; i < count; i += 1) {
    const slots = table.slotsOf(hashes[i]!);
    const mask = slots.length - 1;
    // Also load the third slot after it, because the search may go on into the next cache line.
    sum |= slots[(hashes[i]! << 1) & mask]! | slots[((hashes[i]! << 1) + 6) & mask]!;
  }
  touched[0] = sum;
}

/** Works like `prefetchSlots`, and then loads the entries too. */
export function prefetch(table: HashSlots, places: EntryPlaces, hashes: Int32Array, count: number): void {
  prefetchSlots(table, hashes, count);
  let sum = 0;
  let found = 0;
  for (let i = 0; i < count && found < likely.length; i += 1) {
    const hash = hashes[i]!;
    const slots = table.slotsOf(hash);
    const mask = slots.length - 1;
    let at = (hash << 1) & mask;
    for (let left = probesMax; left > 0 && slots[at] !== hash && slots[at + 1] !== 0; left -= 1) at = (at + 2) & mask;
    if (slots[at] === hash && slots[at + 1] !== 0) likely[found++] = slots[at + 1]!;
  }
  // Load the entries. This loop avoids unpredictable branches, which would keep the loads from overlapping.
  for (let i = 0; i < found; i += 1) {
    const { bytes } = places.chunkOf(likely[i]!);
    const position = places.positionOf(likely[i]!);
    if (position + 2 * cacheLineBytes >= bytes.length) continue;
    sum |= bytes[position]! | bytes[position + cacheLineBytes]! | bytes[position + 2 * cacheLineBytes]!;
  }
  touched[0] = sum;
}

export function hasSomePrefix(bytes: Buffer, start: number, end: number, prefixes: readonly Buffer[]): boolean {
  for (const prefix of prefixes) if (hasPrefixAt(bytes, start, end, prefix)) return true;
  return false;
}

export function hasPrefixAt(bytes: Buffer, start: number, end: number, prefix: Buffer): boolean {
  if (end - start < prefix.length) return false;
  for (let i = 0; i < prefix.length; i += 1) if (bytes[start + i] !== prefix[i]) return false;
  return true;
}

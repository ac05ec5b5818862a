import type { KeysById } from './entries.ts';
import { copyText, sharedLength, TextList } from './texts/text-list.ts';

/** The index remembers its highest key only up to this length. Copying a longer one costs more than a search. */
const highestBytesMax = 256;

/** Ids in the order of their keys. */
class Leaf {
  readonly ids: Uint32Array;
  count = 0;
  /**
   * The leaf's lower bound, as latin1: no key of this leaf sorts before it, and all keys of the previous leaf do. It is
   * unused in the first leaf. Comparing these strings saves the cache misses of reading keys.
   */
  readonly fence: string;

  constructor(capacity: number, fence: string) {
    this.ids = new Uint32Array(capacity);
    this.fence = fence;
  }
}

/**
 * Keeps row ids sorted by the bytes of their keys. The ids are stored in blocks, called leaves, which are split when
 * full and merged when sparse. The index does not copy the keys, so it needs only 4.5 to 6 bytes per key.
 *
 * All leaves are in one array, so a split shifts all later leaves. With a hundred million keys, that moves one megabyte
 * for every 512 new keys. A tree with more levels would cost more, by slowing each look-up.
 */
export class OrderedIndex {
  readonly #keys: KeysById;
  readonly #leafIds: number;
  #leaves: Leaf[] = [];
  #count = 0;
  /** `#seek` leaves its result here: the number of a leaf, and the place in it. */
  #leaf = 0;
  #at = 0;
  /**
   * Holds the last added key if that sorted after all others. Keys often arrive in order, so `add` then tries the end
   * before it searches.
   */
  readonly #highest = new TextList();

  /** `leafIds` is the capacity of a leaf, 4 or more. */
  constructor(keys: KeysById, leafIds: number) {
    this.#keys = keys;
    this.#leafIds = leafIds;
  }

  get count(): number {
    return this.#count;
  }

  /**
   * The bytes that the index's blocks of ids take. The one key that each block keeps as its lower bound is not counted.
   */
  get bytes(): number {
    return this.#leaves.length * (this.#leafIds * Uint32Array.BYTES_PER_ELEMENT + 8);
  }

  /** Appends ids to the end of the index. Their keys must be in order, and must sort after all keys in the index. */
  append(ids: Uint32Array): void {
    this.#highest.clear();
    // Leave some room in each leaf, or the next key that is inserted would split it.
    const countMax = Math.ceil((this.#leafIds * 7) / 8);
    for (let at = 0; at < ids.length; ) {
      let last = this.#leaves.at(-1);
      if (last === undefined || last.count >= countMax) {
        last = new Leaf(this.#leafIds, this.#keys.textOf(ids[at]!));
        this.#leaves.push(last);
      }
      const taken = ids.subarray(at, at + countMax - last.count);
      last.ids.set(taken, last.count);
      last.count += taken.length;
      at += taken.length;
    }
    this.#count += ids.length;
  }

  /** Inserts an id with the key `bytes[start, end)`. The key must not be in the index yet. */
  add(id: number, bytes: Buffer, start: number, end: number): void {
    if (this.#leaves.length === 0) this.#leaves.push(new Leaf(this.#leafIds, ''));
    if (!this.#seekEnd(bytes, start, end)) this.#seek(bytes, start, end);
    let leaf = this.#leaves[this.#leaf]!;
    const highest = this.#highest.clear();
    if (this.#at === leaf.count && this.#leaf === this.#leaves.length - 1 && end - start <= highestBytesMax) {
      highest.push(copyText(highest.reserve(end - start), 0, bytes, start, end));
    }
    if (leaf.count === this.#leafIds) {
      this.#split(this.#leaf);
      if (this.#at > leaf.count) {
        this.#at -= leaf.count;
        leaf = this.#leaves[this.#leaf + 1]!;
      }
    }
    if (this.#at < leaf.count) leaf.ids.copyWithin(this.#at + 1, this.#at, leaf.count);
    leaf.ids[this.#at] = id;
    leaf.count += 1;
    this.#count += 1;
  }

  /** Removes the key `bytes[start, end)`, which must be in the index. */
  remove(bytes: Buffer, start: number, end: number): void {
    this.#seek(bytes, start, end);
    if (this.#at === this.#leaves[this.#leaf]!.count) {
      this.#leaf += 1;
      this.#at = 0;
    }
    const leaf = this.#leaves[this.#leaf]!;
    leaf.ids.copyWithin(this.#at, this.#at + 1, leaf.count);
    leaf.count -= 1;
    this.#count -= 1;
    if (leaf.count * 2 <= this.#leafIds) this.#join(this.#leaf);
  }

  /** Yields the ids of all keys from `bytes[start, end)` on, in order. The index must not change meanwhile. */
  *from(bytes: Buffer, start: number, end: number): Generator<number, void> {
    if (this.#leaves.length === 0) return;
    this.#seek(bytes, start, end);
    let at = this.#at;
    for (let number = this.#leaf; number < this.#leaves.length; number += 1) {
      const { ids, count } = this.#leaves[number]!;
      for (; at < count; at += 1) yield ids[at]!;
      at = 0;
    }
  }

  /** Returns how many keys sort before this one. */
  rankOf(key: Buffer): number {
    if (this.#leaves.length === 0) return 0;
    this.#seek(key, 0, key.length);
    let rank = this.#at;
    for (let number = 0; number < this.#leaf; number += 1) rank += this.#leaves[number]!.count;
    return rank;
  }

  /** Returns the id of the key at this place in the order, counted from 0. `rank` must be below `count`. */
  idAt(rank: number): number {
    let number = 0;
    let at = rank;
    while (at >= this.#leaves[number]!.count) at -= this.#leaves[number++]!.count;
    return this.#leaves[number]!.ids[at]!;
  }

  /**
   * Fills `target` with the ids of the keys from `first` on, as little-endian numbers of four bytes. Returns how many
   * bytes they take.
   */
  copyFrom(first: Buffer, target: Buffer): number {
    if (this.#leaves.length === 0) return 0;
    this.#seek(first, 0, first.length);
    const view = new DataView(target.buffer, target.byteOffset, target.length);
    let at = this.#at;
    let end = 0;
    for (let number = this.#leaf; number < this.#leaves.length && end < target.length; number += 1) {
      const { ids, count } = this.#leaves[number]!;
      for (; at < count && end < target.length; at += 1, end += 4) view.setUint32(end, ids[at]!, true);
      at = 0;
    }
    return end;
  }

  clear(): void {
    this.#leaves = [];
    this.#count = 0;
    this.#highest.clear();
  }

  /**
   * Finds the first key that does not sort before `bytes[start, end)`, and stores its place in `#leaf` and `#at`. If
   * `#at` is the end of the leaf, that key is the first of the next leaf. Each new key runs this, so it has its own
   * loops instead of `firstIndexWhere`, and makes no object for its result.
   */
  #seek(bytes: Buffer, start: number, end: number): void {
    const leaves = this.#leaves;
    const text = bytes.toString('latin1', start, end);
    let low = 0;
    let high = leaves.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (leaves[middle]!.fence <= text) low = middle;
      else high = middle - 1;
    }
    const { ids, count } = leaves[low]!;
    let from = 0;
    let to = count;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#keys.compareKey(ids[middle]!, bytes, start, end) < 0) from = middle + 1;
      else to = middle;
    }
    this.#leaf = low;
    this.#at = from;
  }

  /**
   * Sets `#leaf` and `#at` to the end of the index. Returns whether the key belongs there, because it sorts after all
   * others.
   */
  #seekEnd(bytes: Buffer, start: number, end: number): boolean {
    const highest = this.#highest;
    if (highest.count === 0) return false;
    this.#leaf = this.#leaves.length - 1;
    this.#at = this.#leaves[this.#leaf]!.count;
    const same = sharedLength(highest.bytes, 0, bytes, start, Math.min(highest.end, end - start));
    return same < end - start && (same === highest.end || highest.bytes[same]! < bytes[start + same]!);
  }

  #split(number: number): void {
    const leaf = this.#leaves[number]!;
    const half = leaf.count >>> 1;
    const other = new Leaf(this.#leafIds, this.#keys.textOf(leaf.ids[half]!));
    other.ids.set(leaf.ids.subarray(half, leaf.count));
    other.count = leaf.count - half;
    leaf.count = half;
    this.#leaves.splice(number + 1, 0, other);
  }

  /** Merges the leaf with a neighbor if both fit with room to spare, and removes it if it is empty. */
  #join(number: number): void {
    const leaf = this.#leaves[number]!;
    if (leaf.count === 0) {
      this.#leaves.splice(number, 1);
      return;
    }
    const left = number > 0 ? number - 1 : number;
    const first = this.#leaves[left]!;
    const second = this.#leaves[left + 1];
    if (second === undefined || (first.count + second.count) * 4 > this.#leafIds * 3) return;
    first.ids.set(second.ids.subarray(0, second.count), first.count);
    first.count += second.count;
    this.#leaves.splice(left + 1, 1);
  }
}

import type { Room } from './compactor.ts';
import type { KeysById } from './entries.ts';
import { LeafHints } from './leaf-hints.ts';
import { copyText, sharedLength, TextList } from './texts/text-list.ts';

/** The index remembers its last added key only up to this length. Copying a longer one costs more than a search. */
const lastBytesMax = 256;
/**
 * The index keeps its `LeafHints` only while at least this share of the memory is free, and while they are used to add
 * at least `hintedKeysMin` keys in each `hintsLastMs`.
 */
const hintsFreeShareMin = 0.25;
const hintedKeysMin = 1_000;
const hintsLastMs = 10_000;

/** Ids in the order of their keys. */
class Leaf {
  readonly ids: Uint32Array;
  count = 0;
  /**
   * The leaf's lower bound, as latin1: no key of this leaf sorts before it, and all keys of the previous leaf do. It is
   * unused in the first leaf. Comparing these strings saves the cache misses of reading keys.
   */
  readonly fence: string;
  hints: LeafHints | undefined = undefined;
  /** How many keys the searches in this leaf have read since it last got hints. */
  reads = 0;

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
   * Holds the last added key, as long as `#leaf` and `#at` still point just after it. Keys often arrive in ascending
   * order, so `add` tries that place before it searches.
   */
  readonly #last = new TextList();
  /**
   * Whether the last key was added right after the one before it. If so, `add` first tries the slot after that key.
   * Otherwise it skips the try, which costs reading a key.
   */
  #isInRun = false;
  readonly #room: Room;
  #hintedLeaves = 0;
  /** The number of keys that were added with hints since `#countedSinceMs`. */
  #hintedKeys = 0;
  #countedSinceMs: number | undefined;

  /** `leafIds` is the capacity of a leaf, 4 or more. */
  constructor(keys: KeysById, leafIds: number, room: Room = { freeShare: 1 }) {
    this.#room = room;
    this.#keys = keys;
    this.#leafIds = leafIds;
  }

  get count(): number {
    return this.#count;
  }

  /**
   * The bytes that the index's blocks of ids and their hints take. The one key that each block keeps as its lower bound
   * is not counted.
   */
  get bytes(): number {
    return (this.#leaves.length + this.#hintedLeaves) * (this.#leafIds * Uint32Array.BYTES_PER_ELEMENT + 8);
  }

  /** Appends ids to the end of the index. Their keys must be in order, and must sort after all keys in the index. */
  append(ids: Uint32Array): void {
    this.#last.clear();
    // Leave some room in each leaf, or the next key that is inserted would split it.
    const countMax = Math.ceil((this.#leafIds * 7) / 8);
    for (let at = 0; at < ids.length; ) {
      let last = this.#leaves.at(-1);
      if (last === undefined || last.count >= countMax) {
        last = new Leaf(this.#leafIds, this.#keys.textOf(ids[at]!));
        this.#leaves.push(last);
      }
      this.#setHints(last, undefined);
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
    const lastLeaf = this.#leaf;
    const lastAt = this.#at;
    const text = this.#followsLast(bytes, start, end) ? undefined : this.#seek(bytes, start, end);
    this.#isInRun = this.#leaf === lastLeaf && this.#at === lastAt;
    let leaf = this.#leaves[this.#leaf]!;
    if (leaf.reads >= this.#leafIds / 4 || leaf.hints !== undefined) this.#reviewHints(leaf);
    const last = this.#last.clear();
    if (end - start <= lastBytesMax) last.push(copyText(last.reserve(end - start), 0, bytes, start, end));
    if (leaf.count === this.#leafIds) {
      this.#split(this.#leaf);
      if (this.#at > leaf.count) {
        this.#at -= leaf.count;
        this.#leaf += 1;
        leaf = this.#leaves[this.#leaf]!;
      }
    }
    if (this.#at < leaf.count) leaf.ids.copyWithin(this.#at + 1, this.#at, leaf.count);
    leaf.ids[this.#at] = id;
    if (leaf.hints !== undefined) this.#addHint(leaf, text ?? bytes.toString('latin1', start, end));
    leaf.count += 1;
    this.#count += 1;
    this.#at += 1;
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
    leaf.hints?.words.copyWithin(this.#at, this.#at + 1, leaf.count);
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

  /** Frees the hints if memory is short, or if few keys are added. */
  tend(nowMs: number): void {
    if (this.#countedSinceMs === undefined || this.#hintedKeys >= hintedKeysMin) {
      this.#countedSinceMs = nowMs;
      this.#hintedKeys = 0;
    }
    const isIdle = Math.abs(nowMs - this.#countedSinceMs) >= hintsLastMs;
    if (isIdle) this.#countedSinceMs = undefined;
    if (isIdle || this.#room.freeShare < hintsFreeShareMin) this.#dropHints();
  }

  clear(): void {
    this.#leaves = [];
    this.#hintedLeaves = 0;
    this.#count = 0;
    this.#last.clear();
  }

  /**
   * Finds the first key that does not sort before `bytes[start, end)`, and stores its place in `#leaf` and `#at`. If
   * `#at` is the end of the leaf, that key is the first of the next leaf. Each new key runs this, so it has its own
   * loops instead of `firstIndexWhere`, and makes no object for its result. Returns the key as latin1.
   */
  #seek(bytes: Buffer, start: number, end: number): string {
    const leaves = this.#leaves;
    this.#last.clear();
    const text = bytes.toString('latin1', start, end);
    let low = 0;
    let high = leaves.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (leaves[middle]!.fence <= text) low = middle;
      else high = middle - 1;
    }
    const leaf = leaves[low]!;
    const { ids, count, hints } = leaf;
    let from = 0;
    let to = count;
    if (hints !== undefined && text.startsWith(hints.prefix)) {
      const word = hints.wordOf(text);
      from = hints.firstFrom(word, 0, count);
      to = from < count && hints.words[from] === word ? hints.firstFrom(word + 1, from, count) : from;
    }
    while (from < to) {
      const middle = (from + to) >>> 1;
      leaf.reads = Math.min(leaf.reads + 1, this.#leafIds);
      if (this.#keys.compareKey(ids[middle]!, bytes, start, end) < 0) from = middle + 1;
      else to = middle;
    }
    this.#leaf = low;
    this.#at = from;
    return text;
  }

  /** Gives hints, or better ones, to a leaf whose searches have read many keys. */
  #reviewHints(leaf: Leaf): void {
    this.#hintedKeys += 1;
    if (this.#room.freeShare < hintsFreeShareMin) this.#dropHints();
    else if (leaf.reads >= this.#leafIds / 4 && leaf.count > 0) {
      leaf.reads = 0;
      this.#setHints(leaf, LeafHints.of(this.#keys, leaf.ids, leaf.count, leaf.hints));
    }
  }

  /**
   * Inserts a new key into the leaf's hints at `#at`. The hints are kept even if the key lacks their prefix. Dropping
   * them would shrink the index's memory, which would tell the key's writer how the other keys begin.
   */
  #addHint(leaf: Leaf, text: string): void {
    const hints = leaf.hints!;
    hints.widenFor(text, leaf.count);
    hints.words.copyWithin(this.#at + 1, this.#at, leaf.count)[this.#at] = hints.wordOf(text);
  }

  #setHints(leaf: Leaf, hints: LeafHints | undefined): void {
    this.#hintedLeaves += Number(hints !== undefined) - Number(leaf.hints !== undefined);
    leaf.hints = hints;
  }

  #dropHints(): void {
    if (this.#hintedLeaves === 0) return;
    for (const leaf of this.#leaves) this.#setHints(leaf, undefined);
  }

  /** Returns whether the key belongs right behind the last added one. */
  #followsLast(bytes: Buffer, start: number, end: number): boolean {
    const last = this.#last;
    if (last.count === 0) return false;
    const same = sharedLength(last.bytes, 0, bytes, start, Math.min(last.end, end - start));
    if (same === end - start || (same < last.end && last.bytes[same]! > bytes[start + same]!)) return false;
    const { ids, count } = this.#leaves[this.#leaf]!;
    if (this.#at === count) return this.#leaf === this.#leaves.length - 1;
    return this.#isInRun && this.#keys.compareKey(ids[this.#at]!, bytes, start, end) > 0;
  }

  #split(number: number): void {
    const leaf = this.#leaves[number]!;
    const half = leaf.count >>> 1;
    const other = new Leaf(this.#leafIds, this.#keys.textOf(leaf.ids[half]!));
    other.ids.set(leaf.ids.subarray(half, leaf.count));
    other.count = leaf.count - half;
    this.#setHints(other, leaf.hints?.slice(half, leaf.count));
    leaf.count = half;
    this.#leaves.splice(number + 1, 0, other);
  }

  /** Merges the leaf with a neighbor if both fit with room to spare, and removes it if it is empty. */
  #join(number: number): void {
    const leaf = this.#leaves[number]!;
    if (leaf.count === 0) {
      this.#setHints(leaf, undefined);
      this.#leaves.splice(number, 1);
      return;
    }
    const left = number > 0 ? number - 1 : number;
    const first = this.#leaves[left]!;
    const second = this.#leaves[left + 1];
    if (second === undefined || (first.count + second.count) * 4 > this.#leafIds * 3) return;
    for (const each of [first, second]) this.#setHints(each, undefined);
    first.ids.set(second.ids.subarray(0, second.count), first.count);
    first.count += second.count;
    this.#leaves.splice(left + 1, 1);
  }
}

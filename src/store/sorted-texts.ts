import type { IdSet } from './id-set.ts';

export { IdSet } from './id-set.ts';

const leafBytesMax = 1_024;
/** The object of a leaf, its buffer and its fence. */
const leafOverheadBytes = 200;
/** A length below this takes one byte, and any other one five. */
const longLength = 0xff;
/** Writing or loading a piece takes a millisecond or two. */
const pieceBytes = 256 * 1024;

/** Texts in order. Each is stored as the length that it shares with the one before, the length of the rest, and the rest. */
class Leaf {
  bytes: Buffer;
  end = 0;
  /** No text of this leaf sorts before it, and all of the previous leaf do. Unused in the first leaf. */
  readonly fence: string;

  constructor(fence: Buffer, capacity: number) {
    this.fence = fence.toString('latin1');
    this.bytes = Buffer.allocUnsafeSlow(capacity);
  }
}

/**
 * A sorted set of texts with one byte for each character, outside of V8's heap. Neighbors share their common beginning, so a number takes
 * a few bytes. As in `OrderedIndex`, all leaves are in one array.
 */
export class SortedTexts {
  /** No other text shares a longer beginning than this with the one that was added last. */
  sharedMax = 0;
  readonly #leafBytes: number;
  #leaves: Leaf[] = [];
  /** For each leaf, `headOf` its fence. A search reads these side by side, where each fence would be a cache miss. */
  readonly #heads: number[] = [];
  #capacity = 0;
  /** The text that was added last, and where its entry ends. The leaf is -1 if the entry may have moved. */
  #added = '';
  #addedLeaf = -1;
  #addedEnd = 0;
  /** The result of `#seek`: the leaf, the place in it, and what the sought text shares with the texts before and at that place. */
  #leaf = 0;
  #at = 0;
  #sharedBefore = 0;
  #sharedAt = 0;
  /** The result of `#read`. */
  #shared = 0;
  #restStart = 0;
  #restEnd = 0;
  #text = Buffer.alloc(0);

  /** Tests use small leaves. */
  constructor(leafBytes = leafBytesMax) {
    this.#leafBytes = leafBytes;
  }

  get bytes(): number {
    return this.#capacity + this.#leaves.length * leafOverheadBytes;
  }

  /** Returns false if the set has the text already. */
  add(text: string): boolean {
    if (this.#leaves.length === 0) this.#replace(0, 0, [['', []]]);
    if (this.#seek(text)) return false;
    const leaf = this.#leaves[this.#leaf]!;
    const isInside = this.#at > 0 && this.#at < leaf.end;
    const isLast = this.#at > 0 && this.#at === leaf.end && this.#leaf === this.#leaves.length - 1;
    this.sharedMax = isInside
      ? Math.max(this.#sharedBefore, this.#sharedAt)
      : isLast
        ? this.#sharedBefore
        : text.length;
    let [stored, end] = [entryOf(this.#sharedBefore, text.slice(this.#sharedBefore)), this.#at];
    this.#addedLeaf = this.#leaf;
    this.#addedEnd = this.#at + stored.length;
    if (end < leaf.end) {
      // The next text shares more with the new one.
      end = this.#restStart + this.#sharedAt - this.#shared;
      stored += lengthOf(this.#sharedAt) + lengthOf(this.#restEnd - end);
    }
    if (leaf.end + stored.length - (end - this.#at) <= leaf.bytes.length) splice(leaf, this.#at, end, stored);
    else this.#split(text);
    this.#added = text;
    return true;
  }

  /** Returns false if the set does not have the text. */
  delete(text: string): boolean {
    if (this.#leaves.length === 0 || !this.#seek(text)) return false;
    const leaf = this.#leaves[this.#leaf]!;
    const shared = this.#shared;
    this.#addedLeaf = -1;
    let [stored, end] = ['', this.#restEnd];
    if (end < leaf.end) {
      this.#read(leaf.bytes, end);
      const taken = text.slice(shared, this.#shared);
      end = this.#restStart;
      stored = lengthOf(Math.min(shared, this.#shared)) + lengthOf(taken.length + this.#restEnd - end) + taken;
    }
    if (leaf.end + stored.length - (end - this.#at) <= leaf.bytes.length) splice(leaf, this.#at, end, stored);
    else this.#replace(this.#leaf, 1, [[leaf.fence, this.#textsOf(leaf).filter((each) => each !== text)]]);
    this.#join(this.#leaf);
    return true;
  }

  /** All texts from `first` on, in order. The set must not change meanwhile. */
  *from(first: string): Generator<string, void> {
    if (this.#leaves.length === 0) return;
    this.#seek(first);
    let [text, at] = [first, this.#at];
    for (let number = this.#leaf; number < this.#leaves.length; number += 1) {
      const { bytes, end } = this.#leaves[number]!;
      while (at < end) {
        this.#read(bytes, at);
        text = text.slice(0, this.#shared) + bytes.toString('latin1', this.#restStart, this.#restEnd);
        at = this.#restEnd;
        yield text;
      }
      at = 0;
    }
  }

  /** All texts before `last`, from the highest down. The set must not change meanwhile. */
  *before(last: string): Generator<string, void> {
    if (this.#leaves.length === 0) return;
    this.#seek(last);
    const [first, firstEnd] = [this.#leaf, this.#at];
    for (let number = first; number >= 0; number -= 1) {
      const { bytes, end: leafEnd } = this.#leaves[number]!;
      const end = number === first ? firstEnd : leafEnd;
      const all = bytes.toString('latin1', 0, end);
      const starts: number[] = [];
      for (let at = 0; at < end; at = this.#restEnd) {
        this.#read(bytes, at);
        starts.push(at);
      }
      // A text takes its beginning from the one after it, and the rest from its own entry and those before.
      let beginning = '';
      for (let i = starts.length - 1; i >= 0; i -= 1) {
        this.#read(bytes, starts[i]!);
        const shared = this.#shared;
        let rest = all.slice(this.#restStart + Math.max(0, beginning.length - shared), this.#restEnd);
        for (let j = i - 1, lacking = shared; lacking > beginning.length; j -= 1) {
          this.#read(bytes, starts[j]!);
          if (this.#shared >= lacking) continue;
          const from = Math.max(this.#shared, beginning.length);
          rest = all.slice(this.#restStart + from - this.#shared, this.#restStart + lacking - this.#shared) + rest;
          lacking = from;
        }
        const text = beginning + rest;
        yield text;
        beginning = text.slice(0, shared);
      }
    }
  }

  /** About how many bytes the texts from `from` on and before `to` take. */
  bytesBetween(from: string, to: string): number {
    if (this.#leaves.length === 0) return 0;
    this.#seek(from);
    const [leaf, at] = [this.#leaf, this.#at];
    this.#seek(to);
    if (this.#leaf <= leaf) return Math.max(0, this.#at - at);
    return this.#leaves[leaf]!.end - at + 0.75 * this.#leafBytes * (this.#leaf - leaf - 1) + this.#at;
  }

  /**
   * The leaves for a snapshot, each after its length in four bytes. The set may change between two pieces. They have each text that it has from
   * the first piece to the last, and may have others, all in order.
   */
  *pieces(): Generator<Buffer, void> {
    for (let next: string | undefined = ''; next !== undefined && this.#leaves.length > 0; ) {
      const first: string = next;
      this.#seek(first);
      // The leaf may have been merged with one of the previous piece.
      const rest = this.#textsOf(this.#leaves[this.#leaf]!).filter((text) => text >= first);
      const stored = Buffer.from(storedOf(rest), 'latin1');
      let [end, size] = [this.#leaf + 1, 4 + stored.length];
      for (; end < this.#leaves.length && size < pieceBytes; end += 1) size += 4 + this.#leaves[end]!.end;
      const piece = Buffer.allocUnsafeSlow(size);
      let at = 0;
      for (const leaf of [{ bytes: stored, end: stored.length }, ...this.#leaves.slice(this.#leaf + 1, end)]) {
        at = piece.writeUInt32LE(leaf.end, at);
        at += leaf.bytes.copy(piece, at, 0, leaf.end);
      }
      next = this.#leaves[end]?.fence;
      yield piece;
    }
  }

  /**
   * Adds the next of `pieces`, without the texts whose last four bytes are an id in `omitted`. Between two calls, texts may be deleted but not
   * added. Throws if the piece is malformed.
   */
  appendPiece(piece: Buffer, omitted: IdSet): void {
    for (let at = 0; at < piece.length; ) {
      const start = at + 4;
      at = start + piece.readUInt32LE(at);
      if (at > piece.length) throw new Error('a leaf is longer than its piece');
      const whole = piece.subarray(start, at);
      const stored = omitted.bits.length > 0 && this.#hasAny(whole, omitted) ? this.#without(whole, omitted) : whole;
      if (stored.length === 0) continue;
      this.#read(stored, 0);
      const leaf = new Leaf(stored.subarray(this.#restStart, this.#restEnd), Math.max(this.#leafBytes, stored.length));
      if (leaf.fence < (this.#leaves.at(-1)?.fence ?? '')) throw new Error('the leaves are out of order');
      leaf.bytes.set(stored);
      leaf.end = stored.length;
      this.#leaves.push(leaf);
      this.#heads.push(headOf(leaf.fence));
      this.#capacity += leaf.bytes.length;
    }
  }

  #hasAny(stored: Buffer, ids: IdSet): boolean {
    for (let at = 0; at < stored.length; at = this.#restEnd) if (ids.has(this.#readId(stored, at))) return true;
    return false;
  }

  #without(stored: Buffer, ids: IdSet): Buffer {
    // A text takes over what it shared with an omitted one, which never takes more than that one and two long lengths.
    const kept = Buffer.allocUnsafe(5 * stored.length);
    let [end, shared] = [0, 0];
    for (let at = 0; at < stored.length; at = this.#restEnd) {
      const id = this.#readId(stored, at);
      shared = Math.min(shared, this.#shared);
      if (ids.has(id)) continue;
      const length = this.#shared + this.#restEnd - this.#restStart;
      end = writeLength(kept, writeLength(kept, end, shared), length - shared);
      for (let i = shared; i < length; i += 1) kept[end++] = this.#text[i]!;
      shared = length;
    }
    return kept.subarray(0, end);
  }

  /** Reads the entry after the one in `#text` into it, and returns its last four bytes. */
  #readId(stored: Buffer, at: number): number {
    this.#read(stored, at);
    let length = this.#shared;
    if (!(this.#restEnd <= stored.length && length <= this.#text.length)) throw new Error('a text is cut short');
    if (length + stored.length > this.#text.length)
      this.#text = Buffer.concat([this.#text], 2 * (length + stored.length));
    const text = this.#text;
    for (let i = this.#restStart; i < this.#restEnd; i += 1) text[length++] = stored[i]!;
    return (text[length - 4]! << 24) | (text[length - 3]! << 16) | (text[length - 2]! << 8) | text[length - 1]!;
  }

  clear(): void {
    this.#replace(0, this.#leaves.length, []);
  }

  /** Finds the place of the first text that does not sort before `text`, and reads the entry there. Returns whether it is `text`. */
  #seek(text: string): boolean {
    const leaves = this.#leaves;
    const heads = this.#heads;
    const head = headOf(text);
    let low = 0;
    let high = leaves.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (heads[middle]! < head || (heads[middle] === head && leaves[middle]!.fence <= text)) low = middle;
      else high = middle - 1;
    }
    this.#leaf = low;
    const { bytes, end } = leaves[low]!;
    const isAfterAdded = low === this.#addedLeaf && text > this.#added;
    let matched = isAfterAdded ? sharedLength(this.#added, text) : 0;
    let at = isAfterAdded ? this.#addedEnd : 0;
    let isFound = false;
    for (; at < end; at = this.#restEnd) {
      // Passes texts that equal the one before them up to and beyond the point at which that one was lower.
      while (at < end && bytes[at]! > matched && bytes[at] !== longLength && bytes[at + 1] !== longLength)
        at += 2 + bytes[at + 1]!;
      if (at === end) break;
      this.#read(bytes, at);
      if (this.#shared > matched) continue;
      let same = this.#shared;
      let i = this.#restStart;
      for (; i < this.#restEnd && same < text.length && bytes[i] === text.charCodeAt(same); i += 1) same += 1;
      const isLower = same < text.length && (i === this.#restEnd || bytes[i]! < text.charCodeAt(same));
      if (isLower) {
        matched = same;
        continue;
      }
      this.#sharedAt = same;
      isFound = i === this.#restEnd;
      break;
    }
    this.#at = at;
    this.#sharedBefore = matched;
    return isFound;
  }

  #read(bytes: Buffer, start: number): void {
    const shared = bytes[start]!;
    const at = start + (shared === longLength ? 5 : 1);
    const rest = bytes[at]!;
    this.#shared = shared === longLength ? bytes.readUInt32BE(start + 1) : shared;
    this.#restStart = at + (rest === longLength ? 5 : 1);
    this.#restEnd = this.#restStart + (rest === longLength ? bytes.readUInt32BE(at + 1) : rest);
  }

  /** Adds a text that does not fit into the leaf that `#seek` has found. */
  #split(text: string): void {
    const number = this.#leaf;
    const leaf = this.#leaves[number]!;
    const texts = this.#textsOf(leaf);
    const place = texts.findLastIndex((each) => each < text) + 1;
    texts.splice(place, 0, text);
    const half = texts.length >>> 1;
    // Keys often arrive in order, and would leave all leaves half empty.
    if (place > half && texts[place - 1] === this.#added) {
      leaf.end = this.#at;
      this.#replace(number + 1, 0, [[text.slice(0, this.#sharedBefore + 1), texts.slice(place)]]);
      return;
    }
    if (half === 0) {
      this.#replace(number, 1, [[leaf.fence, texts]]);
      return;
    }
    const fence = texts[half]!.slice(0, sharedLength(texts[half - 1]!, texts[half]!) + 1);
    this.#replace(number, 1, [
      [leaf.fence, texts.slice(0, half)],
      [fence, texts.slice(half)],
    ]);
  }

  /** Merges the leaf with a neighbor if both fit with room to spare, and removes it if it is empty. */
  #join(number: number): void {
    if (this.#leaves[number]!.end === 0) {
      this.#replace(number, 1, []);
      return;
    }
    const left = Math.max(0, number - 1);
    const [first, second] = [this.#leaves[left]!, this.#leaves[left + 1]];
    if (second === undefined || (first.end + second.end) * 4 > this.#leafBytes * 3) return;
    this.#replace(left, 2, [[first.fence, [...this.#textsOf(first), ...this.#textsOf(second)]]]);
  }

  #textsOf({ bytes, end }: Leaf): string[] {
    const all = bytes.toString('latin1', 0, end);
    const texts: string[] = [];
    for (let at = 0; at < end; at = this.#restEnd) {
      this.#read(bytes, at);
      texts.push((texts.at(-1) ?? '').slice(0, this.#shared) + all.slice(this.#restStart, this.#restEnd));
    }
    return texts;
  }

  /** Puts leaves with these texts in the place of `count` others. */
  #replace(number: number, count: number, parts: readonly (readonly [fence: string, texts: string[]])[]): void {
    const leaves = parts.map(([fence, texts]) => {
      const stored = storedOf(texts);
      // The fence is copied, since a slice would keep the whole text alive.
      const leaf = new Leaf(Buffer.from(fence, 'latin1'), Math.max(this.#leafBytes, stored.length));
      splice(leaf, 0, 0, stored);
      this.#capacity += leaf.bytes.length;
      return leaf;
    });
    this.#addedLeaf = -1;
    this.#heads.splice(number, count, ...parts.map(([fence]) => headOf(fence)));
    for (const { bytes } of this.#leaves.splice(number, count, ...leaves)) this.#capacity -= bytes.length;
  }
}

function splice(leaf: Leaf, start: number, end: number, stored: string): void {
  const { bytes } = leaf;
  if (end < leaf.end) bytes.copyWithin(start + stored.length, end, leaf.end);
  for (let i = 0; i < stored.length; i += 1) bytes[start + i] = stored.charCodeAt(i);
  leaf.end += stored.length - (end - start);
}

/** The first six characters as a number. Of two texts with different heads, the one with the lower head sorts first. */
function headOf(text: string): number {
  let head = 0;
  for (let i = 0; i < 6; i += 1) head = head * 256 + (i < text.length ? text.charCodeAt(i) : 0);
  return head;
}

function storedOf(texts: readonly string[]): string {
  const entries = texts.map((text, i) => {
    const shared = sharedLength(texts[i - 1] ?? '', text);
    return entryOf(shared, text.slice(shared));
  });
  return entries.join('');
}

/** Writes what `lengthOf` returns. */
function writeLength(bytes: Buffer, at: number, length: number): number {
  bytes[at] = Math.min(length, longLength);
  return length < longLength ? at + 1 : bytes.writeUInt32BE(length, at + 1);
}

function entryOf(shared: number, rest: string): string {
  return lengthOf(shared) + lengthOf(rest.length) + rest;
}

function lengthOf(length: number): string {
  return length < longLength ? String.fromCharCode(length) : `\xff${uint32Text(length)}`;
}

/** Four characters that sort as the numbers do. */
export function uint32Text(number: number): string {
  return String.fromCharCode(number >>> 24, (number >>> 16) & 0xff, (number >>> 8) & 0xff, number & 0xff);
}

function sharedLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a.charCodeAt(length) === b.charCodeAt(length)) length += 1;
  return length;
}

const leafBytesMax = 1_024;
/** The object of a leaf, its buffer and its fence. */
const leafOverheadBytes = 200;
/** A length below this takes one byte, and any other one five. */
const longLength = 0xff;

/** Texts in order. Each is stored as the length that it shares with the one before, the length of the rest, and the rest. */
class Leaf {
  bytes: Buffer;
  end = 0;
  /** No text of this leaf sorts before it, and all of the previous leaf do. Unused in the first leaf. */
  readonly fence: string;

  constructor(fence: string, capacity: number) {
    // A slice would keep the whole text alive.
    this.fence = Buffer.from(fence, 'latin1').toString('latin1');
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
    const first = this.#leaf;
    for (let number = first; number >= 0; number -= 1) {
      const texts = this.#textsOf(this.#leaves[number]!);
      for (let i = texts.length - 1; i >= 0; i -= 1) if (number < first || texts[i]! < last) yield texts[i]!;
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
      const entries = texts.map((text, i) => {
        const shared = sharedLength(texts[i - 1] ?? '', text);
        return entryOf(shared, text.slice(shared));
      });
      const stored = entries.join('');
      const leaf = new Leaf(fence, Math.max(this.#leafBytes, stored.length));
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

import type { IdSet } from './id-set.ts';
import { Fences } from './texts/fences.ts';
import { entryBytes, headBytes, LeafReader, longLength, writeEntry, writeHead } from './texts/leaf-format.ts';
import { copyText, sharedLength, TextList } from './texts/text-list.ts';

export { IdSet } from './id-set.ts';
export { copyText, TextList } from './texts/text-list.ts';
export { TextSorter } from './texts/text-sorter.ts';

const leafBytesMax = 1_024;
/**
 * The memory overhead of a leaf, which is one block of sorted texts. It covers the leaf's object, its Buffer object,
 * and the lower bound by which searches find the leaf.
 */
const leafOverheadBytes = 230;
/** The set is saved to a snapshot in pieces of about this size. Writing or loading one takes a millisecond or two. */
const pieceBytes = 256 * 1024;

const unknown = 0;
const absent = 1;
const seen = 2;

/** A block of sorted texts, encoded in the first `end` bytes as texts/leaf-format.ts describes. */
interface Leaf {
  bytes: Buffer;
  end: number;
}

/** The text that a walk passes to its visitor. It is valid until the visitor returns. */
export type Visited = Readonly<Pick<LeafReader, 'text' | 'length' | 'id'>>;

/**
 * A sorted set of byte strings, called texts, stored outside V8's heap. Methods that use JavaScript strings have one
 * character for each byte. The texts are stored in one array of blocks, called leaves. Each text omits the prefix that
 * it shares with the previous one, so a text such as a number takes only a few bytes.
 */
export class SortedTexts {
  /** Set by `add`: the added text shares a prefix of at most this many bytes with any other text in the set. */
  sharedMax = 0;
  /**
   * The size to which leaves are filled when they are built or merged. Fuller leaves would split as soon as their texts
   * change, and then be half empty.
   */
  readonly usualLeafBytes: number;
  readonly #leafBytes: number;
  #leaves: Leaf[] = [];
  #fences = new Fences();
  #capacity = 0;
  /**
   * Caches for each byte value whether a text begins with it: `unknown`, `absent` or `seen`. Deleting a text does not
   * reset `seen`.
   */
  readonly #initials = new Uint8Array(256);
  /**
   * The text that was added last, its leaf, and where its entry ends. `#addedLeaf` is -1 if the entry may have moved.
   */
  readonly #added = new TextList();
  #addedLeaf = -1;
  #addedEnd = 0;
  /**
   * `#seek` leaves its result here: the leaf, the place in it, and how many bytes the sought text shares with the texts
   * before and at that place.
   */
  #leaf = 0;
  #at = 0;
  #sharedBefore = 0;
  #sharedAt = 0;
  readonly #reader = new LeafReader();
  readonly #walker = new LeafReader();
  readonly #given = new TextList();

  /** Only tests pass `leafBytes`, to get small leaves. */
  constructor(leafBytes = leafBytesMax) {
    this.#leafBytes = leafBytes;
    this.usualLeafBytes = Math.floor(0.75 * leafBytes);
  }

  get bytes(): number {
    return this.#capacity + this.#leaves.length * leafOverheadBytes;
  }

  has(text: string): boolean {
    return this.#leaves.length > 0 && this.#seek(this.#bytesOf(text), 0, text.length);
  }

  /** Adds the text. Returns false if the set has it already. */
  add(text: string): boolean {
    return this.#add(this.#bytesOf(text), 0, text.length);
  }

  addAll({ bytes, starts, count }: TextList): void {
    for (let i = 0; i < count; i += 1) this.#add(bytes, starts[i]!, starts[i + 1]!);
  }

  /** Removes the text. Returns false if the set does not have it. */
  delete(text: string): boolean {
    return this.#delete(this.#bytesOf(text), 0, text.length);
  }

  deleteAll({ bytes, starts, count }: TextList): void {
    for (let i = 0; i < count; i += 1) this.#delete(bytes, starts[i]!, starts[i + 1]!);
  }

  /** Yields all texts from `first` on, in order. The set must not change meanwhile. */
  *from(first: string): Generator<string, void> {
    if (this.#leaves.length === 0) return;
    this.#seekString(first);
    const reader = this.#reader;
    let text = first;
    let at = this.#at;
    for (let number = this.#leaf; number < this.#leaves.length; number += 1) {
      const { bytes, end } = this.#leaves[number]!;
      while (at < end) {
        reader.readHead(bytes, at);
        text = text.slice(0, reader.shared) + bytes.toString('latin1', reader.restStart, reader.restEnd);
        at = reader.restEnd;
        yield text;
      }
      at = 0;
    }
  }

  /**
   * Visits the texts from `first` on, in order, until the visitor returns false. A visitor that changes the set or
   * starts another walk must return false.
   */
  walkUp(first: string, visit: (text: Visited) => boolean): void {
    if (this.#leaves.length === 0) return;
    this.#seekString(first);
    const walker = this.#walker;
    walker.reserve(first.length);
    copyText(walker.text, 0, this.#given.bytes, 0, first.length);
    for (let number = this.#leaf, at = this.#at; number < this.#leaves.length; number += 1, at = 0) {
      for (const { bytes, end } = this.#leaves[number]!; at < end; at = walker.restEnd) {
        walker.readText(bytes, at);
        if (!visit(walker)) return;
      }
    }
  }

  /**
   * Visits the texts before `last` in descending order, until the visitor returns false. A visitor that changes the set
   * or starts another walk must return false.
   */
  walkDown(last: string, visit: (text: Visited) => boolean): void {
    if (this.#leaves.length === 0) return;
    this.#seekString(last);
    const walker = this.#walker;
    const first = this.#leaf;
    for (let number = first; number >= 0; number -= 1) {
      const { bytes, end: leafEnd } = this.#leaves[number]!;
      const starts: number[] = [];
      for (let at = 0, end = number === first ? this.#at : leafEnd; at < end; at = walker.restEnd) {
        walker.readHead(bytes, at);
        starts.push(at);
      }
      for (let i = starts.length - 1, known = 0; i >= 0; i -= 1, known = walker.shared) {
        walker.readBackwards(bytes, starts, i, known);
        if (!visit(walker)) return;
      }
    }
  }

  /** Returns false if no text begins with this byte. The answer is cached, so most calls need no search. */
  mayBeginWith(byte: number): boolean {
    if (this.#initials[byte] === unknown) {
      const [first] = this.from(String.fromCharCode(byte));
      this.#initials[byte] = first?.charCodeAt(0) === byte ? seen : absent;
    }
    return this.#initials[byte] === seen;
  }

  /** Makes `mayBeginWith` search again, so that it notices deleted texts. */
  forgetInitials(): void {
    this.#initials.fill(unknown);
  }

  /** Estimates how many bytes the texts in the range `[from, to)` take. */
  bytesBetween(from: string, to: string): number {
    if (this.#leaves.length === 0) return 0;
    this.#seekString(from);
    const leaf = this.#leaf;
    const at = this.#at;
    this.#seekString(to);
    if (this.#leaf <= leaf) return Math.max(0, this.#at - at);
    return this.#leaves[leaf]!.end - at + this.usualLeafBytes * (this.#leaf - leaf - 1) + this.#at;
  }

  /**
   * Yields the leaves in pieces, for a snapshot. Each leaf is preceded by its length in four bytes. The set may change
   * between pieces. The pieces contain, in order, every text that is in the set the whole time. Texts that are added or
   * deleted meanwhile may or may not appear.
   */
  *pieces(): Generator<Buffer, void> {
    for (let next: string | undefined = ''; next !== undefined && this.#leaves.length > 0; ) {
      this.#seekString(next);
      // The set is saved in pieces, and may change between two of them. Resume exactly where the previous piece ended,
      // even in the middle of a leaf (a block of texts). Leaves may have merged meanwhile, so copying the whole leaf
      // could repeat texts.
      const rest = this.#tailOf(this.#leaves[this.#leaf]!, this.#at);
      let end = this.#leaf + 1;
      let size = 4 + rest.length;
      for (; end < this.#leaves.length && size < pieceBytes; end += 1) size += 4 + this.#leaves[end]!.end;
      const piece = Buffer.allocUnsafeSlow(size);
      let at = 0;
      for (const leaf of [{ bytes: rest, end: rest.length }, ...this.#leaves.slice(this.#leaf + 1, end)]) {
        at = piece.writeUInt32LE(leaf.end, at);
        at += leaf.bytes.copy(piece, at, 0, leaf.end);
      }
      next = this.#fences.texts[end];
      yield piece;
    }
  }

  /**
   * Calls `appendLeaf` for each leaf in a piece from `pieces`. Pieces must come in their order. Throws if the piece is
   * malformed.
   */
  appendPiece(piece: Buffer, omitted: IdSet): void {
    for (let at = 0; at < piece.length; ) {
      const start = at + 4;
      at = start + piece.readUInt32LE(at);
      if (at > piece.length) throw new Error('a leaf is longer than its piece');
      this.appendLeaf(piece.subarray(start, at), omitted);
    }
  }

  /**
   * Appends an encoded block of sorted texts (a leaf), to load an index in bulk. The block's texts must sort after all
   * texts in the set. Each must end in a row id of four bytes, and is skipped if that id is in `omitted`. Until the
   * last block is appended, the caller may delete texts, but must not add any.
   */
  appendLeaf(whole: Buffer, omitted: IdSet): void {
    const stored = omitted.bits.length > 0 && this.#hasAny(whole, omitted) ? this.#without(whole, omitted) : whole;
    if (stored.length === 0) return;
    const reader = this.#reader;
    reader.readHead(stored, 0);
    const fence = stored.toString('latin1', reader.restStart, reader.restEnd);
    if (fence < (this.#fences.texts.at(-1) ?? '')) throw new Error('the leaves are out of order');
    this.#initials.fill(unknown);
    this.#insertLeaf(this.#leaves.length, fence, stored, stored.length);
  }

  clear(): void {
    this.#leaves = [];
    this.#fences = new Fences();
    this.#capacity = 0;
    this.#addedLeaf = -1;
  }

  #hasAny(stored: Buffer, ids: IdSet): boolean {
    const reader = this.#reader;
    for (let at = 0; at < stored.length; at = reader.restEnd) {
      reader.readText(stored, at);
      if (ids.has(reader.id)) return true;
    }
    return false;
  }

  #without(stored: Buffer, ids: IdSet): Buffer {
    const reader = this.#reader;
    // Removing texts can enlarge a prefix-compressed leaf. A remaining text takes over the bytes that it shared with a
    // removed one, which adds nothing overall. But its two length fields may each grow from 1 to 5 bytes. So an entry
    // of at least 2 bytes grows by at most 8, which gives the factor 5.
    const kept = Buffer.allocUnsafe(5 * stored.length);
    let end = 0;
    for (let at = 0, shared = 0; at < stored.length; at = reader.restEnd) {
      reader.readText(stored, at);
      shared = Math.min(shared, reader.shared);
      if (ids.has(reader.id)) continue;
      end = writeEntry(kept, end, shared, reader.text, 0, reader.length);
      shared = reader.length;
    }
    return kept.subarray(0, end);
  }

  #add(text: Buffer, start: number, end: number): boolean {
    if (this.#leaves.length === 0) this.#insertLeaf(0, '', Buffer.alloc(0), this.#leafBytes);
    if (this.#seek(text, start, end)) return false;
    if (start < end) this.#initials[text[start]!] = seen;
    const number = this.#leaf;
    const leaf = this.#leaves[number]!;
    const at = this.#at;
    const size = entryBytes(this.#sharedBefore, end - start);
    this.sharedMax = end - start;
    if (at < leaf.end) {
      // The next text may share a longer prefix with the new text than with its old predecessor, so it is encoded
      // again.
      const { shared, restStart, restEnd } = this.#reader;
      const kept = restStart + this.#sharedAt - shared;
      this.#resize(leaf, at, kept, size + headBytes(this.#sharedAt, restEnd - kept));
      writeHead(leaf.bytes, at + size, this.#sharedAt, restEnd - kept);
      if (at > 0) this.sharedMax = Math.max(this.#sharedBefore, this.#sharedAt);
    } else {
      this.#resize(leaf, at, at, size);
      if (at > 0 && number === this.#leaves.length - 1) this.sharedMax = this.#sharedBefore;
    }
    writeEntry(leaf.bytes, at, this.#sharedBefore, text, start, end);
    // Detect texts that arrive in ascending order, as keys often do. If the leaf overflows, it is then split at the new
    // text, because splitting in the middle would leave all leaves half empty.
    const isInOrder = number === this.#addedLeaf && at === this.#addedEnd;
    this.#added.push(copyText(this.#added.clear().reserve(end - start), 0, text, start, end));
    this.#addedLeaf = number;
    this.#addedEnd = at + size;
    if (leaf.end > this.#leafBytes) this.#split(number, isInOrder ? at : 0);
    return true;
  }

  #delete(text: Buffer, start: number, end: number): boolean {
    if (this.#leaves.length === 0 || !this.#seek(text, start, end)) return false;
    const leaf = this.#leaves[this.#leaf]!;
    const reader = this.#reader;
    const { shared, restEnd } = reader;
    this.#addedLeaf = -1;
    if (restEnd < leaf.end) {
      // Texts are prefix-compressed, so the next text must now store the bytes that it shared only with the deleted
      // text.
      reader.readHead(leaf.bytes, restEnd);
      const left = Math.min(shared, reader.shared);
      const taken = reader.shared - left;
      const rest = taken + reader.restEnd - reader.restStart;
      this.#resize(leaf, this.#at, reader.restStart, headBytes(left, rest) + taken);
      copyText(leaf.bytes, writeHead(leaf.bytes, this.#at, left, rest), text, start + left, start + left + taken);
    } else leaf.end = this.#at;
    this.#join(this.#leaf);
    return true;
  }

  #bytesOf(text: string): Buffer {
    return this.#given.clear().pushString(text).bytes;
  }

  #seekString(text: string): void {
    this.#seek(this.#bytesOf(text), 0, text.length);
  }

  /**
   * Finds the first stored text that does not sort before `text[start, textEnd)`, and returns whether the two are
   * equal. It leaves that text's location in `#leaf` and `#at`, and the lengths of its shared prefix and its remaining
   * bytes in `#reader`.
   */
  #seek(text: Buffer, start: number, textEnd: number): boolean {
    const length = textEnd - start;
    const reader = this.#reader;
    this.#leaf = this.#fences.leafOf(text, start, length);
    const { bytes, end } = this.#leaves[this.#leaf]!;
    let matched = 0;
    let at = 0;
    if (this.#leaf === this.#addedLeaf) {
      const added = this.#added;
      const same = sharedLength(added.bytes, 0, text, start, Math.min(added.end, length));
      if (same < length && (same === added.end || added.bytes[same]! < text[start + same]!)) {
        matched = same;
        at = this.#addedEnd;
      }
    }
    let isFound = false;
    for (; at < end; at = reader.restEnd) {
      // Skip texts without comparing them. The previous text matches the first `matched` bytes of the sought one, and
      // its next byte is lower. A text that shares more than `matched` bytes with it has that lower byte too, and so
      // also sorts before the sought one. `bytes[at]` is that shared length.
      while (at < end && bytes[at]! > matched && bytes[at] !== longLength && bytes[at + 1] !== longLength) {
        at += 2 + bytes[at + 1]!;
      }
      if (at === end) break;
      reader.readHead(bytes, at);
      const { shared, restEnd } = reader;
      if (shared > matched) continue;
      let same = shared;
      let i = reader.restStart;
      for (; i < restEnd && same < length && bytes[i] === text[start + same]; i += 1) same += 1;
      if (same < length && (i === restEnd || bytes[i]! < text[start + same]!)) {
        matched = same;
        continue;
      }
      this.#sharedAt = same;
      isFound = i === restEnd;
      break;
    }
    this.#at = at;
    this.#sharedBefore = matched;
    return isFound;
  }

  /**
   * Resizes the leaf's range `[start, end)` to `size` bytes, and shifts the bytes after it. The caller fills the range.
   */
  #resize(leaf: Leaf, start: number, end: number, size: number): void {
    const newEnd = leaf.end + size - (end - start);
    if (newEnd > leaf.bytes.length) this.#reallocate(leaf, newEnd);
    if (end < leaf.end) leaf.bytes.copyWithin(start + size, end, leaf.end);
    leaf.end = newEnd;
  }

  #reallocate(leaf: Leaf, size: number): void {
    const bytes = Buffer.allocUnsafeSlow(Math.max(this.#leafBytes, size));
    leaf.bytes.copy(bytes, 0, 0, leaf.end);
    this.#capacity += bytes.length - leaf.bytes.length;
    leaf.bytes = bytes;
  }

  /** Splits a leaf in the middle, or at the byte offset `atLeast` if that is later. */
  #split(number: number, atLeast: number): void {
    const leaf = this.#leaves[number]!;
    const reader = this.#reader;
    reader.readHead(leaf.bytes, 0);
    let at = reader.restEnd;
    // Do not split a leaf (a block of prefix-compressed texts) that is large only because of its first text. The other
    // texts may be small only because they share a long prefix with that text. A new leaf would have to store that
    // prefix in full, and be just as large.
    if (leaf.end - at <= this.#leafBytes / 4) return;
    const wanted = Math.max(atLeast, (at + leaf.end) >>> 1);
    for (reader.readHead(leaf.bytes, at); reader.restEnd <= wanted; reader.readHead(leaf.bytes, at)) {
      at = reader.restEnd;
    }
    const tail = this.#tailOf(leaf, at);
    this.#insertLeaf(number + 1, reader.text.toString('latin1', 0, reader.shared + 1), tail, this.#leafBytes);
    leaf.end = at;
    this.#reallocate(leaf, at);
  }

  /** Returns the entries from `start` on as a leaf of their own. It leaves the first of them in `#reader`. */
  #tailOf({ bytes, end }: Leaf, start: number): Buffer {
    if (start === end) return Buffer.alloc(0);
    const reader = this.#reader;
    for (let at = 0; at <= start; at = reader.restEnd) reader.readText(bytes, at);
    const tail = Buffer.allocUnsafe(entryBytes(0, reader.length) + end - reader.restEnd);
    bytes.copy(tail, writeEntry(tail, 0, 0, reader.text, 0, reader.length), reader.restEnd, end);
    return tail;
  }

  /** Merges the leaf with a neighbor if both fit with room to spare, and removes it if it is empty. */
  #join(number: number): void {
    if (this.#leaves[number]!.end === 0) {
      this.#removeLeaf(number);
      return;
    }
    const left = Math.max(0, number - 1);
    const first = this.#leaves[left]!;
    const second = this.#leaves[left + 1];
    if (second === undefined || first.end + second.end > this.usualLeafBytes) return;
    const reader = this.#reader;
    const { end } = first;
    for (let at = 0; at < end; at = reader.restEnd) reader.readText(first.bytes, at);
    reader.readHead(second.bytes, 0);
    const { text, length, restStart, restEnd } = reader;
    const shared = sharedLength(text, 0, second.bytes, restStart, Math.min(length, restEnd - restStart));
    this.#resize(first, end, end, entryBytes(shared, restEnd - restStart) + second.end - restEnd);
    const at = writeEntry(first.bytes, end, shared, second.bytes, restStart, restEnd);
    second.bytes.copy(first.bytes, at, restEnd, second.end);
    this.#removeLeaf(left + 1);
  }

  #insertLeaf(number: number, fence: string, stored: Buffer, capacity: number): void {
    const bytes = Buffer.allocUnsafeSlow(Math.max(capacity, stored.length));
    bytes.set(stored);
    this.#leaves.splice(number, 0, { bytes, end: stored.length });
    this.#fences.insert(number, fence);
    this.#capacity += bytes.length;
    this.#addedLeaf = -1;
  }

  #removeLeaf(number: number): void {
    this.#capacity -= this.#leaves.splice(number, 1)[0]!.bytes.length;
    this.#fences.remove(number);
  }
}

/** Encodes a number as four characters that sort as the numbers do. */
export function uint32Text(number: number): string {
  return String.fromCharCode(number >>> 24, (number >>> 16) & 0xff, (number >>> 8) & 0xff, number & 0xff);
}

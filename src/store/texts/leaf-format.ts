import { copyText } from './text-list.ts';

/*
 * A leaf stores sorted texts with prefix compression. Each entry has three parts: the length of the prefix shared with
 * the previous text, the length of the rest, and the rest. The first text shares nothing. `IndexKeeper` saves leaves in
 * snapshots in this same format.
 */

/** A length below this value is stored in one byte. Any other length is stored as this marker and four more bytes. */
export const longLength = 0xff;

export function headBytes(shared: number, rest: number): number {
  return (shared < longLength ? 1 : 5) + (rest < longLength ? 1 : 5);
}

/**
 * Returns the encoded size of a text of `length` bytes. Its first `shared` bytes equal those of the previous text, and
 * are not stored.
 */
export function entryBytes(shared: number, length: number): number {
  return headBytes(shared, length - shared) + length - shared;
}

/**
 * Writes the header of a prefix-compressed text. `shared` is the length of the prefix that it has in common with the
 * previous text, and `rest` is the number of bytes after that prefix. Returns the position at which those bytes go.
 */
export function writeHead(to: Buffer, at: number, shared: number, rest: number): number {
  return writeLength(to, writeLength(to, at, shared), rest);
}

/**
 * Encodes `text[start, end)` without its first `shared` bytes, which it has in common with the previous text. Returns
 * the position after the written bytes.
 */
export function writeEntry(to: Buffer, at: number, shared: number, text: Buffer, start: number, end: number): number {
  return copyText(to, writeHead(to, at, shared, end - start - shared), text, start + shared, end);
}

function writeLength(to: Buffer, at: number, length: number): number {
  to[at] = length < longLength ? length : longLength;
  return length < longLength ? at + 1 : to.writeUInt32BE(length, at + 1);
}

/** Decodes the prefix-compressed texts of a leaf, one at a time. */
export class LeafReader {
  shared = 0;
  restStart = 0;
  /** The next entry begins here. */
  restEnd = 0;
  /** After `readText`, the text is in the first `length` bytes. */
  text: Buffer = Buffer.alloc(0);
  length = 0;

  /** The id that the last four bytes of the text encode. */
  get id(): number {
    const { text, length } = this;
    return (text[length - 4]! << 24) | (text[length - 3]! << 16) | (text[length - 2]! << 8) | text[length - 1]!;
  }

  readHead(leaf: Buffer, start: number): void {
    const shared = leaf[start]!;
    const at = start + (shared === longLength ? 5 : 1);
    const rest = leaf[at]!;
    this.shared = shared === longLength ? leaf.readUInt32BE(start + 1) : shared;
    this.restStart = at + (rest === longLength ? 5 : 1);
    this.restEnd = this.restStart + (rest === longLength ? leaf.readUInt32BE(at + 1) : rest);
  }

  /**
   * Decodes the text at `start` into `this.text`. A text is stored without the prefix that it has in common with the
   * previous one, so `this.text` must already begin with that prefix. Throws if the encoded text runs past the end of
   * `leaf`.
   */
  readText(leaf: Buffer, start: number): void {
    this.readHead(leaf, start);
    if (!(this.restEnd <= leaf.length && this.shared <= this.text.length)) throw new Error('a text is cut short');
    this.reserve(this.shared + this.restEnd - this.restStart);
    this.length = copyText(this.text, this.shared, leaf, this.restStart, this.restEnd);
  }

  /**
   * Decodes the prefix-compressed text at `starts[i]` into `this.text`, when iterating backwards. `this.text` still
   * holds the text that was decoded last, and `known` is the length of the prefix that the two share. The other bytes
   * are collected from the entry at `starts[i]` and the entries before it.
   */
  readBackwards(leaf: Buffer, starts: readonly number[], i: number, known: number): void {
    this.readHead(leaf, starts[i]!);
    const { shared } = this;
    this.length = shared + this.restEnd - this.restStart;
    this.reserve(this.length);
    for (let j = i, lacking = this.length; lacking > known; j -= 1) {
      this.readHead(leaf, starts[j]!);
      if (this.shared >= lacking) continue;
      copyText(this.text, this.shared, leaf, this.restStart, this.restStart + lacking - this.shared);
      lacking = this.shared;
    }
    this.shared = shared;
  }

  reserve(length: number): void {
    if (length > this.text.length) this.text = Buffer.concat([this.text], 2 * length);
  }
}

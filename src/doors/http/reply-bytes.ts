import { isUtf8 } from 'node:buffer';
import { copyBytes, type Memory } from '../../runtime/copy-bytes.ts';
import { getOrAdd } from '../../runtime/maps.ts';

/** A constant text, stored as four-byte words so that `ReplyBytes.piece` can copy it fast. The last word is padded. */
export interface Piece {
  readonly words: Int32Array;
  readonly length: number;
}

export function pieceOf(text: string): Piece {
  const length = Buffer.byteLength(text);
  const bytes = Buffer.from(`${text}\0\0\0`);
  return { words: Int32Array.from({ length: Math.ceil(length / 4) }, (_, i) => bytes.readInt32LE(4 * i)), length };
}

const piecesMax = 1_000;

/**
 * Returns a function that gives the `Piece` for `textOf(key)`, and caches it. Use it for texts that many responses
 * share, such as a header field with a topic's name.
 */
export function piecesBy<Key>(textOf: (key: Key) => string): (key: Key) => Piece {
  const pieces = new Map<Key, Piece>();
  let lastKey: Key | undefined;
  let last: Piece | undefined;
  return (key) => {
    if (last !== undefined && key === lastKey) return last;
    if (pieces.size === piecesMax) pieces.clear();
    last = getOrAdd(pieces, key, () => pieceOf(textOf(key)));
    lastKey = key;
    return last;
  };
}

/** The JSON escape sequence of each control character. */
const escapes = Array.from({ length: 0x20 }, (_, byte) =>
  pieceOf(JSON.stringify(String.fromCharCode(byte)).slice(1, -1)),
);
/** The length of the longest JSON escape sequence, such as `\u0000`. */
const escapeBytesMax = 6;
const numberBytesMax = 32;
const wordBytes = 4;
const groupUnit = 10_000;
/** The four ASCII digits of each number below `groupUnit`, as a word with the first digit in its lowest byte. */
const groups = new Int32Array(groupUnit).map((_, n) => {
  const digit = (unit: number): number => ((n / unit) | 0) % 10;
  return 0x30303030 + digit(1_000) + (digit(100) << 8) + (digit(10) << 16) + (digit(1) << 24);
});
const firstBytes = 4 * 1024;
const keptBytesMax = 2 * 1024 * 1024;

/**
 * A reusable buffer in which a response, or a part of one, is built. Its methods allocate nothing unless the buffer has
 * to grow.
 */
export class ReplyBytes implements Memory {
  bytes = Buffer.allocUnsafeSlow(firstBytes);
  view = new DataView(this.bytes.buffer);
  length = 0;

  /** Returns the contents without copying them. The result is valid only until this buffer is written again. */
  get whole(): Buffer {
    return this.bytes.subarray(0, this.length);
  }

  /** Empties the buffer, and frees its memory if a long response has made it very large. */
  clear(): void {
    this.length = 0;
    if (this.bytes.length > keptBytesMax) this.#grow(firstBytes);
  }

  piece({ words, length }: Piece): void {
    this.#reserve(length);
    const { view, length: at } = this;
    for (let i = 0; i < words.length; i += 1) view.setInt32(at + wordBytes * i, words[i]!, true);
    this.length = at + length;
  }

  text(text: string, encoding: 'utf8' | 'latin1' = 'utf8'): void {
    if (text === '') return;
    this.#reserve(3 * text.length);
    this.length += this.bytes.write(text, this.length, encoding);
  }

  copy(from: Memory, start: number, end: number): void {
    this.#reserve(end - start);
    copyBytes(this, this.length, from.view, start, end - start);
    this.length += end - start;
  }

  /** Appends the number as `String(number)` would write it. */
  number(number: number): void {
    this.#reserve(numberBytesMax);
    if ((number | 0) === number && number >= 0) this.#digits(number | 0);
    else if (number > 0 && Number.isSafeInteger(number)) {
      // The operator % is slow for doubles, so divide, and correct a quotient that was rounded up.
      let high = Math.floor(number / 1e8);
      if (high * 1e8 > number) high -= 1;
      const low = (number - high * 1e8) | 0;
      const middle = (low / groupUnit) | 0;
      this.#digits(high | 0);
      this.#group(middle);
      this.#group(low - middle * groupUnit);
    } else this.text(String(number));
  }

  /** Appends bytes as the contents of a JSON string, as `JSON.stringify` would. Returns false if they are not UTF-8. */
  escaped(from: Memory, start: number, end: number): boolean {
    this.#reserve(escapeBytesMax * (end - start));
    const { bytes, view } = this;
    const { bytes: source, view: sourceView } = from;
    let at = this.length;
    let all = 0;
    let i = start;
    for (; i + wordBytes <= end; i += wordBytes, at += wordBytes) {
      const word = sourceView.getInt32(i, true);
      // Test four bytes at once. Some byte of `marks` has its top bit set if the word has a byte that is not ASCII, a
      // control character, `"` or `\`.
      const marks =
        word | (word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101);
      if ((marks & 0x80808080) !== 0) break;
      view.setInt32(at, word, true);
    }
    for (; i < end; i += 1) {
      const byte = source[i]!;
      all |= byte;
      if (byte === 0x22 || byte === 0x5c) bytes[at++] = 0x5c;
      if (byte >= 0x20) bytes[at++] = byte;
      else {
        this.length = at;
        this.piece(escapes[byte]!);
        at = this.length;
      }
    }
    this.length = at;
    return all < 0x80 || isUtf8(source.subarray(start, end));
  }

  /** Appends the digits of a number below 2^31. */
  #digits(number: number): void {
    if (number < groupUnit) {
      const zeros = number < 10 ? 3 : number < 100 ? 2 : number < 1_000 ? 1 : 0;
      this.view.setInt32(this.length, groups[number]! >> (8 * zeros), true);
      this.length += wordBytes - zeros;
      return;
    }
    const higher = (number / groupUnit) | 0;
    this.#digits(higher);
    this.#group(number - higher * groupUnit);
  }

  /** Appends a number below 10,000 as four digits. */
  #group(number: number): void {
    this.view.setInt32(this.length, groups[number]!, true);
    this.length += wordBytes;
  }

  /** Makes room for `count` more bytes, and for the padding of a piece. */
  #reserve(count: number): void {
    if (this.length + count + wordBytes > this.bytes.length) this.#grow(count);
  }

  #grow(count: number): void {
    const { whole } = this;
    this.bytes = Buffer.allocUnsafeSlow(2 * (this.length + count + wordBytes));
    this.view = new DataView(this.bytes.buffer);
    this.bytes.set(whole);
  }
}

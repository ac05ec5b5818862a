import { isBoundary } from '../../formats/documents/fold.ts';
import { foldedAt } from '../../formats/documents/string-at.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/documents/value-text.ts';
import type { Dictionary } from './dictionary.ts';

/**
 * The result of testing a value of a column's dictionary against a filter condition. `unknown` means that the value has
 * not been tested yet.
 */
export const verdicts = { unknown: 0, fails: 1, passes: 2 } as const;

/**
 * The texts of one chunk of a column's dictionary in *folded* form, which means normalized for searching: in lower case
 * and without accents.
 */
interface Part {
  /** The texts in UTF-8, normalized for searching (lower case, no accents), with the byte `separator` after each. */
  readonly bytes: Buffer;
  /** For each value of the chunk, the position in `bytes` at which the next value begins. */
  readonly ends: Uint32Array;
  /**
   * For each value of the chunk, its result for `$contains` if the text search finds nothing in it. That is `fails` for
   * a string. The search skips all other values, so they are `unknown` and are tested later, since an array may contain
   * a matching string.
   */
  readonly unfound: Uint8Array;
}

/** This byte separates texts, because it never occurs in UTF-8. */
const separator = 0xff;

/**
 * Speeds up text searches in a column's dictionary, by searching a whole chunk of texts as one string. It normalizes
 * (folds) a chunk's texts at their first search, and caches them. It does not cover the last chunk, which is still
 * growing.
 */
export class FoldedTexts {
  bytes = 0;
  /** Whether a query has asked to search the column. */
  isWanted = false;
  readonly #dictionary: Dictionary;
  readonly #parts: Part[] = [];

  constructor(dictionary: Dictionary) {
    this.#dictionary = dictionary;
  }

  /**
   * Searches a full chunk of the dictionary for `sought`, which must already be normalized for searching. Writes each
   * value's result (see `verdicts`) into `byCode`, at the value's dictionary code.
   */
  search(chunk: number, sought: string, byCode: Uint8Array): void {
    this.#parts[chunk] ??= this.#fold(chunk);
    const { bytes, ends, unfound } = this.#parts[chunk];
    const { firstCode } = this.#dictionary.chunks[chunk]!;
    byCode.set(unfound, firstCode);
    // Convert the bytes to a string once. `indexOf` is called for each match, and has less overhead per call on a
    // string than on a Buffer.
    const texts = bytes.toString('latin1');
    const needle = utf8Of(sought);
    let entry = 0;
    for (let at = texts.indexOf(needle); at >= 0 && at < texts.length; ) {
      while (ends[entry]! <= at) entry += 1;
      const end = at + needle.length;
      const isMatch =
        bytes[end]! < 0x80 ||
        bytes[end] === separator ||
        isBoundary(sought + bytes.toString('utf8', end, end + 4), sought.length);
      if (isMatch && unfound[entry] === verdicts.fails) byCode[firstCode + entry] = verdicts.passes;
      at = texts.indexOf(needle, isMatch ? ends[entry] : at + 1);
    }
  }

  /**
   * Normalizes the texts of one more chunk of the column's dictionary (lower case, no accents), so that a later
   * `$contains` need not. Returns false if no full chunk is left, or no query has searched this column.
   */
  foldSome(): boolean {
    const chunk = this.#parts.length;
    if (!this.isWanted || chunk >= this.#dictionary.chunks.length - 1) return false;
    this.#parts[chunk] = this.#fold(chunk);
    return true;
  }

  #fold(chunk: number): Part {
    const dictionary = this.#dictionary;
    const { firstCode } = dictionary.chunks[chunk]!;
    const count = dictionary.chunks[chunk + 1]!.firstCode - firstCode;
    const ends = new Uint32Array(count);
    const unfound = new Uint8Array(count);
    // Size the buffer for the lowercased copies of the texts in this chunk of the dictionary. The chunk's own size is
    // enough for all ASCII texts: lowercasing keeps their length, and each copy needs one separator byte, whereas the
    // original has a header of three.
    const roomBytes = dictionary.chunks[chunk]!.bytes.length;
    let texts = Buffer.allocUnsafe(2 * roomBytes);
    let end = 0;
    for (let entry = 0; entry < count; entry += 1) {
      const { document, at } = dictionary.read(firstCode + entry);
      if (kindAt(document, at) === kinds.string && timeMarkAt(document, at) === 0) {
        const after = copyLowercase(document.bytes, at + 1, texts, end);
        if (after >= 0) end = after;
        else {
          const text = foldedAt(document, at);
          const bytesMax = end + 3 * text.length + roomBytes;
          if (bytesMax > texts.length) texts = Buffer.concat([texts], 2 * bytesMax);
          end += texts.write(text, end);
        }
        unfound[entry] = verdicts.fails;
      }
      texts[end++] = separator;
      ends[entry] = end;
    }
    this.bytes += end + ends.byteLength + unfound.byteLength;
    return { bytes: Buffer.from(texts.subarray(0, end)), ends, unfound };
  }
}

/**
 * Copies a string up to its closing quote in small letters, and returns the end of the copy. Returns -1 at an escape or
 * a byte beyond ASCII.
 */
function copyLowercase(from: Buffer, start: number, to: Buffer, first: number): number {
  let end = first;
  for (let at = start; from[at] !== 0x22; at += 1) {
    const byte = from[at]!;
    if (!(byte < 0x80) || byte === 0x5c) return -1;
    to[end++] = byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte;
  }
  return end;
}

/** Returns the UTF-8 of a text, as a string with one character for each byte. */
function utf8Of(text: string): string {
  return /[^\0-\x7f]/.test(text) ? Buffer.from(text).toString('latin1') : text;
}

import { foldedAt, isBoundary } from '../../formats/query/fold.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/query/value-text.ts';
import type { Dictionary } from './dictionary.ts';

/** Says whether the value with a certain code passes a test. */
export const verdicts = { unknown: 0, fails: 1, passes: 2 } as const;

/** The texts of one dictionary chunk in *folded* form: normalized for searching, for example to lower case. */
interface Part {
  /** The UTF-8 of the folded texts, with `separator` after each. */
  readonly bytes: Buffer;
  /** For each entry, the position in `bytes` at which the next entry begins. */
  readonly ends: Uint32Array;
  /** For each entry, its result if the search finds nothing in it: `fails` for a text, and `unknown` for any other value, since an array may still match. */
  readonly unfound: Uint8Array;
}

/** This byte separates texts, because it never occurs in UTF-8. */
const separator = 0xff;

/**
 * Speeds up text searches in a column's dictionary, by searching a whole chunk of texts as one string. It normalizes (folds) a chunk's texts at their first
 * search, and caches them. It does not cover the last chunk, which is still growing.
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

  /** Searches a full chunk for the folded text `sought`, and writes the verdict on each entry into `byCode`. */
  search(chunk: number, sought: string, byCode: Uint8Array): void {
    this.#parts[chunk] ??= this.#fold(chunk);
    const { bytes, ends, unfound } = this.#parts[chunk];
    const { firstCode } = this.#dictionary.chunks[chunk]!;
    byCode.set(unfound, firstCode);
    // A search in a string costs less for each match than one in a buffer.
    const [texts, needle] = [bytes.toString('latin1'), utf8Of(sought)];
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

  /** Prepares one more chunk for the next search. Returns false if none is left, or no query has asked for a search. */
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
    const [ends, unfound] = [new Uint32Array(count), new Uint8Array(count)];
    // An ASCII text keeps its length when it is folded, and each entry's header leaves room for its separator.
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

/** Copies a string up to its closing quote in small letters, and returns the end of the copy. Returns -1 at an escape or a byte beyond ASCII. */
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

import { backslash } from '../json/bytes.ts';
import { folded } from './fold.ts';
import { hexIdOf } from './hex-id.ts';

/**
 * The pre-filter for text searches looks only for the last 30 characters of a longer search text. It needs one bit for
 * each character, and 30 bits fit into one of V8's small integers.
 */
const bitsMax = 30;
/** In a search for an id in hex, this many of those bits look for the id's base64. */
const base64Bits = 8;
/** A search finds only ids of at least this size in base64. A shorter text would slow the pre-filter down. */
const idBytesMin = 8;
const escapes: ReadonlyMap<number, number> = new Map(
  [...'"\\/bfnrt'].map((letter) => [letter.charCodeAt(0), (JSON.parse(`"\\${letter}"`) as string).charCodeAt(0)]),
);
/** Caches the result of `folded`, which normalizes case and accents, for each character below U+10000. */
let foldedByCode: (string | undefined)[] | undefined;

// The next two functions are declared with `const` for speed. With `function`, V8 would check in each iteration of a
// loop that they were not reassigned.

/**
 * Tests four bytes in one step. Returns 0 if all are ASCII and none is a backslash. The XOR and subtraction set the top
 * bit of a backslash's byte.
 */
const unusualBits = (word: number): number => (word | ((word ^ 0x5c5c5c5c) - 0x01010101)) & 0x80808080;
/**
 * Hashes the first 1 to 4 bytes of a 32-bit word to 14 bits, ignoring letter case. The multiplier `factor` determines
 * how many bytes count: for each zero byte at its low end, one more byte at the end of the word is ignored.
 */
const gramSlot = (word: number, factor: number): number => Math.imul(word | 0x20202020, factor) >>> 18;

/**
 * Returns a position up to which the bytes are ASCII without a backslash. It is `end` if all are, unless they are fewer
 * than four.
 */
function plainEndOf(view: DataView, start: number, end: number): number {
  let at = start;
  for (const last = (end - 16) | 0; at <= last; at = (at + 16) | 0) {
    const first = unusualBits(view.getInt32(at, true)) | unusualBits(view.getInt32((at + 4) | 0, true));
    const second = unusualBits(view.getInt32((at + 8) | 0, true)) | unusualBits(view.getInt32((at + 12) | 0, true));
    if ((first | second) !== 0) return at;
  }
  for (; at + 4 <= end; at += 4) if (unusualBits(view.getInt32(at, true)) !== 0) return at;
  return end - start >= 4 && unusualBits(view.getInt32(end - 4, true)) === 0 ? end : at;
}

/** Gives access to one buffer both byte by byte and in words of four bytes. */
export interface WordBytes {
  readonly bytes: Buffer;
  readonly view: DataView;
}

/**
 * The text that a `$search` or `$contains` looks for, with case and accents normalized. Its methods quickly rule out
 * bytes that cannot contain it.
 */
export class Sought {
  readonly text: string;
  /**
   * True for `$contains`, which searches one field of the row's value, and false for `$search`, which searches the
   * whole row. If true, the pre-filter ignores the key and headers. It also lets through any row with an escaped
   * backslash, because the field may lie in JSON that is nested in a string.
   */
  readonly isInField: boolean;
  /**
   * If a `$search` is for an id in hex, these are the id's bytes and their base64. The search then also finds a value
   * that is exactly that base64, and the pre-filters look for both texts in the same pass.
   */
  readonly id: { readonly bytes: Buffer; readonly base64: string } | undefined;
  /** The folded texts that the pre-filters look for. */
  readonly #texts: readonly string[];
  /**
   * The mask table for a bit-parallel (Shift-And) search. The pattern is the last `bitsMax` characters of the search
   * text. The entry for a character, at index `slotOf(code)`, has bit `n` set if that character is at index `n` of the
   * pattern. The pattern of an id's base64 has the bits after those of the text.
   */
  readonly #places = new Int32Array(256);
  /** The bits of the first character of each pattern. */
  readonly #firstPlace: number;
  /** The bits of the last character of each pattern. */
  readonly #lastPlace: number;
  /**
   * The length of a *gram*, from 1 to 4. Grams are short substrings of the search text: "kafka" has "kaf", "afk" and
   * "fka". The pre-filter `mayBeInWords` looks for a gram at only every `#stride`-th offset of a row, because any real
   * match has a gram at one of those offsets.
   */
  readonly #gramLength: number;
  readonly #stride: number;
  readonly #factor: number;
  /**
   * A pre-filter for the search: a table that has 1 at the hash of each short substring (*gram*) of the search text. If
   * a row's bytes hash to an entry with 0, they are not such a substring. The table is built at its first use.
   */
  #grams: Uint8Array | undefined;

  constructor(text: string, isInField = false) {
    this.text = text;
    this.isInField = isInField;
    const bytes = isInField ? undefined : hexIdOf(text);
    this.id =
      bytes !== undefined && bytes.length >= idBytesMin ? { bytes, base64: bytes.toString('base64') } : undefined;
    const base64 = this.id?.base64.toLowerCase();
    this.#texts = base64 === undefined ? [text] : [text, base64];
    const lengthMin = Math.min(...this.#texts.map(({ length }) => length));
    this.#gramLength = Math.min(4, (lengthMin >> 1) + 1);
    this.#stride = lengthMin - this.#gramLength + 1;
    this.#factor = 0x1e3779b1 << (32 - 8 * this.#gramLength);
    const patterns = base64 === undefined ? [text.slice(-bitsMax)] : [idPattern(text), base64.slice(-base64Bits)];
    const pattern = patterns.join('');
    const { length: split } = patterns[0]!;
    this.#firstPlace = base64 === undefined ? 1 : 1 | (1 << split);
    this.#lastPlace = (1 << (split - 1)) | (1 << (pattern.length - 1));
    for (let place = 0; place < pattern.length; place += 1) {
      const code = pattern.charCodeAt(place);
      this.#places[slotOf(code)]! |= 1 << place;
      if (code < 0x80) this.#places[pattern[place]!.toUpperCase().charCodeAt(0)]! |= 1 << place;
    }
  }

  /**
   * Returns false if the bytes, which hold JSON or plain text, surely lack the sought text. It makes one pass without
   * parsing. Invalid UTF-8 counts as a possible match.
   */
  mayBeIn(bytes: Buffer, start: number, end: number): boolean {
    if (this.text === '') return true;
    const places = this.#places;
    // `| 0` tells V8 that the masks are integers, which saves checks in the loop.
    const firstPlace = this.#firstPlace | 0;
    const lastPlace = this.#lastPlace | 0;
    for (let at = start, matched = 0; at < end; at += 1) {
      const byte = bytes[at]!;
      if (byte > 0x7f || byte === backslash) return this.#mayBeInRest(bytes, at, end, matched);
      matched = ((matched << 1) | firstPlace) & places[byte]!;
      if ((matched & lastPlace) !== 0) return true;
    }
    return false;
  }

  /**
   * Returns false if no text within binary data, such as Avro, can contain the sought text. Unlike `mayBeIn`, it takes
   * invalid UTF-8 for a byte between texts.
   */
  mayBeInBinary(bytes: Buffer, start: number, end: number): boolean {
    if (this.text === '') return true;
    const places = this.#places;
    const firstPlace = this.#firstPlace | 0;
    const lastPlace = this.#lastPlace | 0;
    for (let at = start, matched = 0; at < end; at += 1) {
      const byte = bytes[at]!;
      if (byte < 0x80) {
        if (byte === backslash && (escapes.has(bytes[at + 1]!) || bytes[at + 1] === 0x75)) {
          return this.#mayBeInRest(bytes, at, end, matched);
        }
        matched = ((matched << 1) | firstPlace) & places[byte]!;
      } else {
        const size = byte < 0xc2 ? 0 : characterBytesAt(bytes, at, end);
        matched = size === 0 ? 0 : this.#stateAfter(matched, codeAt(bytes, at, end));
        at += Math.max(0, size - 1);
      }
      if ((matched & lastPlace) !== 0) return true;
    }
    return false;
  }

  /** Whether binary data, such as Avro, has the bytes of the sought id, which a field of bytes stores as they are. */
  hasIdIn(bytes: Buffer, start: number, end: number): boolean {
    const id = this.id!.bytes;
    const { length } = id;
    const last = id[length - 1]!;
    for (let at = start + length - 1; at < end; at += 1) {
      if (bytes[at] !== last) continue;
      let same = 1;
      while (same < length && bytes[at - same] === id[length - 1 - same]) same += 1;
      if (same === length) return true;
    }
    return false;
  }

  /**
   * Returns false if the bytes surely lack the sought text. It is faster than `mayBeIn`, because it reads ASCII without
   * escapes four bytes at a time.
   */
  mayBeInWords({ bytes, view }: WordBytes, start: number, end: number): boolean {
    const { length } = this.text;
    if (length === 0) return true;
    this.#grams ??= this.#allGrams();
    const grams = this.#grams;
    const stride = this.#stride;
    const factor = this.#factor;
    const plainEnd = plainEndOf(view, start | 0, end | 0);
    const last = (plainEnd - 4) | 0;
    let at = (start + stride - 1) | 0;
    for (; at <= last; at = (at + stride) | 0) {
      // This inner loop only skips ahead to the next possible match. It halves the time, because it makes no calls and
      // reads two words in each round.
      for (const lastPair = (last - 2 * stride) | 0; at <= lastPair; at = (at + 2 * stride) | 0) {
        const a = view.getInt32(at, true);
        const b = view.getInt32((at + stride) | 0, true);
        if ((grams[gramSlot(a, factor)]! | grams[gramSlot(b, factor)]!) !== 0) break;
      }
      if (grams[gramSlot(view.getInt32(at, true), factor)] === 0) continue;
      if (this.mayBeIn(bytes, Math.max(start, at - stride + 1), Math.min(plainEnd, at + length))) return true;
    }
    const isDone = plainEnd === end && at + this.#gramLength > end;
    return !isDone && this.mayBeIn(bytes, Math.max(start, Math.min(at, plainEnd) - length), end);
  }

  #allGrams(): Uint8Array {
    const grams = new Uint8Array(2 ** 14);
    for (const text of this.#texts) {
      const bytes = Buffer.from(`${text}   `, 'latin1');
      for (let at = 0; at + this.#gramLength <= text.length; at += 1) {
        grams[gramSlot(bytes.readInt32LE(at), this.#factor)] = 1;
      }
    }
    return grams;
  }

  /**
   * The slow path of `mayBeIn`, from the first backslash or non-ASCII byte on. A backslash begins an escape in JSON but
   * not in plain text, so it searches the bytes both ways.
   */
  #mayBeInRest(bytes: Buffer, start: number, end: number, matched: number): boolean {
    let asText = matched;
    let asJson = matched;
    for (let at = start, escapeEnd = 0; at < end; ) {
      const code = codeAt(bytes, at, end);
      asText = this.#stateAfter(asText, code);
      if (at >= escapeEnd && code === backslash) {
        const isLong = bytes[at + 1] === 0x75;
        escapeEnd = at + (isLong ? 6 : 2);
        const meant = isLong ? Number(`0x${bytes.toString('latin1', at + 2, escapeEnd)}`) : escapes.get(bytes[at + 1]!);
        // An escaped backslash may begin an escape in JSON that is nested in a string. Nested JSON is not decoded here,
        // so report a possible match.
        if (meant === backslash && this.isInField) return true;
        asJson = this.#stateAfter(asJson, meant ?? Number.NaN);
      } else if (at >= escapeEnd) asJson = this.#stateAfter(asJson, code);
      if (((asText | asJson) & this.#lastPlace) !== 0) return true;
      at += code < 0x80 ? 1 : code < 0x800 ? 2 : 3;
    }
    return false;
  }

  /**
   * Advances the pre-filter's search by one character, and returns the new bit mask of partial matches. It reports a
   * full match for a character that is invalid, or that cannot be normalized without its neighbor. A false match does
   * no harm, because each row that passes the pre-filter is then searched exactly.
   */
  #stateAfter(matched: number, code: number): number {
    if (code < 0x80) return ((matched << 1) | this.#firstPlace) & this.#places[code]!;
    if (Number.isNaN(code) || code === 0x306 || code === 0x308 || (code & 0xf800) === 0xd800) return this.#lastPlace;
    foldedByCode ??= new Array(0x10000);
    foldedByCode[code] ??= folded(String.fromCharCode(code));
    const text = foldedByCode[code];
    let state = matched;
    for (let i = 0; i < text.length && (state & this.#lastPlace) === 0; i += 1) {
      state = ((state << 1) | this.#firstPlace) & this.#places[slotOf(text.charCodeAt(i))]!;
    }
    return state;
  }
}

/**
 * Returns the part of an id's text that the pre-filter looks for. That is its end, but the UUIDs of version 1 from one
 * machine all end alike.
 */
function idPattern(text: string): string {
  const length = bitsMax - base64Bits;
  return /^.{13}-1/.test(text) ? text.slice(0, length) : text.slice(-length);
}

/**
 * Returns a character's index in the 256-entry mask table of the search's pre-filter. Characters beyond ASCII share
 * entries. That may let a row pass the pre-filter needlessly, but never loses a match.
 */
function slotOf(code: number): number {
  return code < 0x80 ? code : 0x80 | (code & 0x7f);
}

/** Returns the size of the character that begins with the lead byte at `at`, or 0 if its other bytes do not follow. */
function characterBytesAt(bytes: Buffer, at: number, end: number): number {
  const first = bytes[at]!;
  const size = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  if (first > 0xf4 || at + size > end) return 0;
  for (let i = at + 1; i < at + size; i += 1) if ((bytes[i]! & 0xc0) !== 0x80) return 0;
  return size;
}

/**
 * Decodes the UTF-8 character at `at`, and returns its code. Returns NaN if the character is invalid or has more than
 * three bytes.
 */
function codeAt(bytes: Buffer, at: number, end: number): number {
  const first = bytes[at]!;
  if (first < 0x80) return first;
  const size = first < 0xe0 ? 2 : 3;
  if (first < 0xc2 || first > 0xef || at + size > end) return Number.NaN;
  let code = first & (size === 2 ? 0x1f : 0x0f);
  for (let i = at + 1; i < at + size; i += 1) {
    if ((bytes[i]! & 0xc0) !== 0x80) return Number.NaN;
    code = (code << 6) | (bytes[i]! & 0x3f);
  }
  return size === 3 && code < 0x800 ? Number.NaN : code;
}

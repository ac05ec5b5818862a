import { randomInt } from 'node:crypto';
import type { Reached } from '../../formats/documents/path.ts';
import { type Document, documentOf, missing, skipValue } from '../../formats/json/bytes.ts';
import { timeForms } from '../../formats/times/time.ts';
import { copyBytes } from '../../runtime/copy-bytes.ts';
import { PagedUint32 } from '../../store/paged-uint32.ts';

/** The reserved codes, which do not stand for entries of the dictionary. */
export const codes = {
  /** The code of a row whose value is stored as a double in `Cells.numbers`, and not in the dictionary. */
  number: 0,
  missing: 1,
  /** The value could not be stored in the dictionary, so a query has to read the row itself. */
  unfit: 2,
  /** The value is the time of a record, which is stored only in `Cells.moments`. */
  time: 3,
} as const;

const firstCode = 4;
const chunkBits = 16;
export const chunkBytes = 1 << chunkBits;
const valueBytesMax = 4_096;
/**
 * The size of the header before each value in the dictionary. Two bytes hold the value's length. The third holds a flag
 * for values that were decoded with a schema (`typedBit`), and the value's depth in the field's path. The depth is
 * needed because a path such as `items.sku` stops at the first array, and the whole array is stored.
 */
const headBytes = 3;
const typedBit = 0x80;
/**
 * Only entries with codes below this limit go into the hash table, so that resizing it stays fast. Later values get a
 * new entry for each row.
 */
const sharedCodesMax = 1 << 17;
const probesMax = 16;
/** `codeOf` copies its value here, so that it can be read four bytes at a time. */
const copied = new Uint8Array(valueBytesMax);
const copiedView = new DataView(copied.buffer);

let lastId = 0;

/** Whether many cells may have this code, and all of them the same value, so that a result can be cached under it. */
export function isShared(code: number): boolean {
  return code >= firstCode ? code < sharedCodesMax : code === codes.missing;
}

/** A buffer that holds consecutive entries, starting with the one for `firstCode`. */
export interface Chunk {
  readonly bytes: Buffer;
  readonly view: DataView;
  readonly firstCode: number;
}

/**
 * Holds the values of a column other than doubles, as JSON outside of the heap. Each entry has a numeric *code*.
 * Entries are never removed.
 */
export class Dictionary {
  readonly id = ++lastId;
  readonly chunks: Chunk[] = [];
  chunksMax = 4_096;
  /** Whether a value has found no room. */
  isFull = false;
  /** Counts the values that `codeOf` did not find in the hash table. */
  misses = 0;
  /** Whether any value of the column is a time, or contains one. */
  hasTimes = false;
  /** The length in bytes of the value that was last passed to `codeOf`. */
  lastLength = 0;
  /**
   * Says where each value's bytes are stored. The array is indexed by `code - firstCode`. Each element has the index of
   * a chunk in its upper bits, and the position in that chunk in its lower 16 bits.
   */
  readonly #places = new PagedUint32();
  /** The hash table. Each slot is a hash followed by a code. */
  #slots = new Int32Array(128);
  #used = chunkBytes;
  readonly #seed = randomInt(2 ** 30);
  readonly #reached: Reached = { document: documentOf(''), at: missing, depth: 0 };

  /** All codes are below this number. */
  get end(): number {
    return firstCode + this.#places.length;
  }

  get bytes(): number {
    return this.chunks.length * chunkBytes + this.#places.bytes + this.#slots.byteLength;
  }

  /** Returns the code of a value, and adds the value if it is new. */
  codeOf({ document, at, depth }: Reached): number {
    if (at === missing) return codes.missing;
    const { bytes } = document;
    const end =
      at === document.start ? document.end : skipValue(bytes, at, Math.min(document.end, at + valueBytesMax + 1));
    this.lastLength = end - at;
    if (end - at > valueBytesMax) return codes.unfit;
    // Remember the table's setting `types` for reading values back from the dictionary. That setting converts a field,
    // for example to a time. A single value is converted before it is stored here, but the items of an array are
    // converted only when they are read.
    this.#reached.document.types ??= document.types;
    const markMax = timeForms.length;
    for (let i = at, to = copied; i < end; i += 1) {
      const byte = bytes[i]!;
      to[i - at] = byte;
      if (byte <= markMax) this.hasTimes = true;
    }
    return this.codeAt(copiedView, 0, end - at, depth, document.isTyped);
  }

  /** A fast path of `codeOf` for the JSON in `view[at, end)`, which must have no time, and need no conversion. */
  codeAt(view: DataView, at: number, end: number, depth: number, isTyped: boolean): number {
    if (end - at > valueBytesMax) return codes.unfit;
    const head = isTyped ? depth | typedBit : depth;
    const hash = hashOf(this.#seed ^ head, view, at, end);
    const slots = this.#slots;
    for (let probe = 0; probe < probesMax; probe += 1) {
      const slot = (2 * (hash + probe)) & (slots.length - 1);
      const code = slots[slot + 1]!;
      if (code === 0) break;
      if (slots[slot] === hash && this.#isEqual(code, head, view, at, end)) return code;
    }
    this.misses += 1;
    const code = this.#add(head, view, at, end);
    if (code !== codes.unfit && code < sharedCodesMax) this.#remember(hash, code);
    return code;
  }

  /**
   * Returns the value for a code, which must be `codes.missing` or that of an entry. The result is valid until the next
   * call.
   */
  read(code: number): Reached {
    const reached = this.#reached;
    if (code < firstCode) {
      reached.at = missing;
      return reached;
    }
    const place = this.#places.get(code - firstCode);
    const { bytes } = this.chunks[place >>> chunkBits]!;
    const start = place & (chunkBytes - 1);
    const document: Document = reached.document;
    document.bytes = bytes;
    document.start = start + headBytes;
    document.end = document.start + (bytes[start]! | (bytes[start + 1]! << 8));
    document.isTyped = bytes[start + 2]! >= typedBit;
    reached.at = document.start;
    reached.depth = bytes[start + 2]! & ~typedBit;
    return reached;
  }

  #isEqual(code: number, head: number, view: DataView, start: number, end: number): boolean {
    const place = this.#places.get(code - firstCode);
    const own = this.chunks[place >>> chunkBits]!.view;
    const at = (place & (chunkBytes - 1)) + headBytes;
    const length = end - start;
    if (own.getUint8(at - 1) !== head || own.getUint16(at - headBytes, true) !== length) return false;
    for (let i = 0; i + 4 < length; i += 4) {
      if (view.getInt32(start + i, true) !== own.getInt32(at + i, true)) return false;
    }
    return lastWordOf(view, start, end) === lastWordOf(own, at, at + length);
  }

  #add(head: number, view: DataView, start: number, end: number): number {
    const length = end - start;
    if (this.#used + headBytes + length > chunkBytes) {
      this.isFull = this.chunks.length >= this.chunksMax;
      if (this.isFull) return codes.unfit;
      const memory = new ArrayBuffer(chunkBytes);
      this.chunks.push({ bytes: Buffer.from(memory), view: new DataView(memory), firstCode: this.end });
      this.#used = 0;
    }
    const own = this.chunks[this.chunks.length - 1]!;
    const at = this.#used;
    this.#places.push(((this.chunks.length - 1) << chunkBits) | at);
    own.view.setUint16(at, length, true);
    own.bytes[at + 2] = head;
    copyBytes(own, at + headBytes, view, start, length);
    this.#used = at + headBytes + length;
    return this.end - 1;
  }

  #remember(hash: number, code: number): void {
    const old = this.#slots;
    if (4 * code > old.length) {
      this.#slots = new Int32Array(2 * old.length);
      for (let slot = 0; slot < old.length; slot += 2) if (old[slot + 1] !== 0) this.#place(old[slot]!, old[slot + 1]!);
    }
    this.#place(hash, code);
  }

  #place(hash: number, code: number): void {
    const slots = this.#slots;
    for (let probe = 0; probe < probesMax; probe += 1) {
      const slot = (2 * (hash + probe)) & (slots.length - 1);
      if (slots[slot + 1] !== 0) continue;
      slots[slot] = hash;
      slots[slot + 1] = code;
      return;
    }
  }
}

function hashOf(seed: number, view: DataView, start: number, end: number): number {
  let hash = seed + end - start;
  for (let at = start; at + 4 < end; at += 4) hash = mixed(hash ^ view.getInt32(at, true));
  return mixed(mixed(hash ^ lastWordOf(view, start, end)));
}

function mixed(word: number): number {
  const product = Math.imul(word, 0x2c1b3c6d);
  return product ^ (product >>> 15);
}

/** Returns the last four bytes of a value as one number, or all its bytes if it has fewer. */
function lastWordOf(view: DataView, start: number, end: number): number {
  if (end - start >= 4) return view.getInt32(end - 4, true);
  let word = 0;
  for (let at = start; at < end; at += 1) word = (word << 8) | view.getUint8(at);
  return word;
}

import { isUtf8 } from 'node:buffer';

/*
 * Text as editors, spreadsheets and shells save it: UTF-8 or UTF-16, with or without a byte order mark (BOM).
 */

/** The bytes are not text. The message is a clause that names the line: `line 3 is not UTF-8: ...`. */
export class TextError extends Error {}

export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

const marks: ReadonlyArray<readonly [Encoding, Buffer]> = [
  ['utf-8', Buffer.from([0xef, 0xbb, 0xbf])],
  ['utf-16le', Buffer.from([0xff, 0xfe])],
  ['utf-16be', Buffer.from([0xfe, 0xff])],
];
const lineFeed = 0x0a;
const ctrlZ = 0x1a;
const loneSurrogate = /\p{Surrogate}/u;

/** The encoding of a text that begins with these bytes, and the length of its BOM. */
export function encodingOf(start: Buffer): { readonly encoding: Encoding; readonly markBytes: number } {
  const marked = marks.find(([, mark]) => mark.every((byte, at) => start[at] === byte));
  if (marked !== undefined) return { encoding: marked[0], markBytes: marked[1].length };
  // Text has no NUL, so a zero byte in the first character is half of a UTF-16 unit.
  const isWide = start.length >= 2 && (start[0] === 0) !== (start[1] === 0);
  return { encoding: !isWide ? 'utf-8' : start[0] === 0 ? 'utf-16be' : 'utf-16le', markBytes: 0 };
}

/** Decodes the bytes, and removes the BOM. Line ends stay as they are. Throws a `TextError`. */
export function decodeText(bytes: Buffer): string {
  return toUtf8(bytes).toString('utf8');
}

/**
 * Like `decodeText`, but a byte that is not text becomes U+FFFD. Use it for files whose comments may be in any
 * encoding.
 */
export function decodeLoosely(bytes: Buffer): string {
  return new TextDecoder(encodingOf(bytes).encoding).decode(bytes);
}

/**
 * Like `toUtf8`, but also removes the Ctrl-Z with which Windows ends a file that `copy` has joined. That command
 * appends a single byte, also to UTF-16.
 */
export function scriptInUtf8(bytes: Buffer): Buffer {
  const text = toUtf8(bytes.length % 2 === 1 && bytes.at(-1) === ctrlZ ? bytes.subarray(0, -1) : bytes);
  // A pipe of PowerShell adds a line end.
  let last = text.length - 1;
  while (last > text.length - 3 && (text[last] === lineFeed || text[last] === 0x0d)) last -= 1;
  return text[last] === ctrlZ ? text.subarray(0, last) : text;
}

/** The bytes of a text, without a BOM, to append to a file in that encoding. */
export function encodeText(text: string, encoding: Encoding): Buffer {
  if (encoding === 'utf-8') return Buffer.from(text);
  const units = Buffer.from(text, 'utf16le');
  return encoding === 'utf-16be' ? units.swap16() : units;
}

/** Like `decodeText`, but returns UTF-8. Bytes that are UTF-8 already are not copied. */
export function toUtf8(bytes: Buffer): Buffer {
  const { encoding, markBytes } = encodingOf(bytes);
  const body = markBytes === 0 ? bytes : bytes.subarray(markBytes);
  if (encoding !== 'utf-8') return fromUtf16(body, encoding, 1);
  checkUtf8(body);
  return body;
}

function checkUtf8(bytes: Buffer): void {
  if (isUtf8(bytes)) return;
  let line = 1;
  let start = 0;
  for (let end = bytes.indexOf(lineFeed); end >= 0; end = bytes.indexOf(lineFeed, start)) {
    if (!isUtf8(bytes.subarray(start, end))) break;
    start = end + 1;
    line += 1;
  }
  throw new TextError(`line ${line} is not UTF-8 (it may be Windows-1252 or Latin-1): save the text as UTF-8`);
}

/**
 * Converts UTF-16 to UTF-8, or throws a `TextError` that names the invalid line. `firstLine` is the number of the line
 * at which the bytes begin.
 */
function fromUtf16(bytes: Buffer, encoding: Encoding, firstLine: number): Buffer {
  const units = bytes.subarray(0, bytes.length - (bytes.length % 2));
  const text = (encoding === 'utf-16be' ? Buffer.from(units).swap16() : units).toString('utf16le');
  const faultAt = text.search(loneSurrogate);
  if (faultAt < 0 && units.length === bytes.length) return Buffer.from(text);
  const line = firstLine + lineFeedsIn(Buffer.from(faultAt < 0 ? text : text.slice(0, faultAt)));
  throw new TextError(`line ${line} is not valid UTF-16, although the text begins like it: save the text as UTF-8`);
}

function lineFeedsIn(bytes: Buffer): number {
  let count = 0;
  for (let at = bytes.indexOf(lineFeed); at >= 0; at = bytes.indexOf(lineFeed, at + 1)) count += 1;
  return count;
}

/**
 * Converts a stream to UTF-8 as it arrives. UTF-16 is validated and converted, and any other bytes pass unchecked. A
 * leading BOM is always removed, also that of UTF-8.
 */
export class Utf8Converter {
  readonly #mayBeBinary: boolean;
  #encoding: Encoding | undefined;
  /**
   * The bytes that are held back: the start of the stream until the encoding is known, and later an incomplete
   * character.
   */
  #held: Buffer = Buffer.alloc(0);
  #line = 1;

  /**
   * Set `mayBeBinary` if the stream may not be text. It is then treated as UTF-16 only if it begins with a BOM, and not
   * because of zero bytes.
   */
  constructor({ mayBeBinary }: { readonly mayBeBinary: boolean }) {
    this.#mayBeBinary = mayBeBinary;
  }

  /** Converts the next chunk. Throws a `TextError` if it is invalid UTF-16. */
  push(chunk: Buffer, isLast = false): Buffer {
    if (this.#encoding === 'utf-8') return chunk;
    let bytes = Buffer.concat([this.#held, chunk]);
    if (this.#encoding === undefined) {
      this.#held = bytes;
      if (!isLast && this.#isTooShort(bytes)) return Buffer.alloc(0);
      const { encoding, markBytes } = encodingOf(bytes);
      this.#encoding = markBytes === 0 && this.#mayBeBinary ? 'utf-8' : encoding;
      bytes = bytes.subarray(markBytes);
      if (this.#encoding === 'utf-8') return bytes;
    }
    const end = isLast ? bytes.length : wholeCharacterBytes(bytes, this.#encoding);
    this.#held = bytes.subarray(end);
    const converted = fromUtf16(bytes.subarray(0, end), this.#encoding, this.#line);
    this.#line += lineFeedsIn(converted);
    return converted;
  }

  /**
   * Whether more bytes are needed to detect the encoding. It needs as few as possible, so that a line typed at a
   * terminal is not held back until the next.
   */
  #isTooShort(start: Buffer): boolean {
    if (!this.#mayBeBinary && start.length < 2) return true;
    return marks.some(([, mark]) => start.length < mark.length && start.equals(mark.subarray(0, start.length)));
  }
}

/**
 * Returns how many of these UTF-16 bytes form whole characters. It excludes half a code unit, or half a surrogate pair,
 * at the end.
 */
function wholeCharacterBytes(bytes: Buffer, encoding: Encoding): number {
  const end = bytes.length - (bytes.length % 2);
  const highByte = bytes[encoding === 'utf-16be' ? end - 2 : end - 1] ?? 0;
  return highByte >= 0xd8 && highByte <= 0xdb ? end - 2 : end;
}

/**
 * Removes a trailing CR and a leading BOM from a line of UTF-8. A BOM can occur on any line if files were concatenated.
 */
export function bareLine(line: Buffer): Buffer {
  const start = line[0] === 0xef && line[1] === 0xbb && line[2] === 0xbf ? 3 : 0;
  const end = line.at(-1) === 0x0d ? line.length - 1 : line.length;
  return end - start === line.length ? line : line.subarray(start, end);
}

export function isBlank(line: Buffer): boolean {
  return line.every((byte) => byte === 0x20 || byte === 0x09 || byte === 0x0d);
}

import { isAscii, isUtf8 } from 'node:buffer';
import { encodingOf } from '../../../runtime/text-file.ts';
import type { ByteSource } from './byte-source.ts';
import { lineFeedsIn, RowError, rowCharactersMax } from './row.ts';

const startCharacters = 256 * 1024;
/**
 * The characters of the bytes 0x80 to 0x9f in Windows-1252. Some releases of Node.js decode it as Latin-1, which has
 * control characters there.
 */
const windows1252 = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ';
/**
 * The kinds of files that are not text. Each has a pattern for its first bytes in hexadecimal, and a description for
 * the error.
 */
const otherFiles: ReadonlyArray<readonly [RegExp, string]> = [
  [/^504b0304/, 'a ZIP archive or a workbook such as .xlsx: unpack it, or save the sheet as CSV'],
  [/^d0cf11e0/, 'an Excel workbook: save the sheet as CSV'],
  [/^5041523115/, 'Parquet: convert it to CSV or JSON lines'],
  [/^(28b52ffd|fd377a585a|425a683.314159)/, 'compressed, but not with gzip: unpack it into a pipe'],
];

/**
 * Decodes the next chunk of a file, or returns its bytes if they are UTF-8. Throws a `NotTextError` if the bytes do not
 * fit the encoding.
 */
type Decode = (chunk: Buffer, isLast: boolean) => string | Buffer;

class NotTextError extends Error {
  /** How many lines of the chunk come before the fault. */
  readonly lines: number;

  constructor(message: string, lines: number) {
    super(message);
    this.lines = lines;
  }
}

/** The text of a file, without a BOM, and with a line feed for every line end. */
export class FileText {
  readonly #bytes: ByteSource;
  readonly #encoding: string | undefined;
  #isWindows1252 = false;

  constructor(bytes: ByteSource, encoding: string | undefined) {
    this.#bytes = bytes;
    this.#encoding = encoding;
  }

  /**
   * Whether the text so far was read as Windows-1252. That is a guess, because nothing in a file can prove this
   * encoding.
   */
  get isWindows1252(): boolean {
    return this.#isWindows1252;
  }

  /** Returns enough of the beginning of the text to find the format and the header. */
  async start(): Promise<string> {
    let start = '';
    for await (const text of this.pieces()) {
      start += text;
      if (start.length >= startCharacters) break;
    }
    return start;
  }

  /** Yields the whole text in pieces, and adds a line feed at the end. */
  pieces(): AsyncIterable<string> {
    return this.#pieces(false) as AsyncIterable<string>;
  }

  /**
   * Yields the same text as `pieces`, but as UTF-8 bytes. It decodes only the pieces that have to change. Its errors
   * are not meant for the user, because it does not count lines.
   */
  async *utf8Pieces(): AsyncIterable<Buffer> {
    for await (const piece of this.#pieces(true)) yield typeof piece === 'string' ? Buffer.from(piece) : piece;
  }

  async *#pieces(keepsBytes: boolean): AsyncIterable<string | Buffer> {
    let decode: Decode | undefined;
    let line = 1;
    let endsInReturn = false;
    const textOf = (chunk: Buffer, isLast: boolean): string | Buffer => {
      const isFirst = decode === undefined;
      decode ??= this.#decoderFor(chunk);
      let text: string | Buffer;
      try {
        text = decode(chunk, isLast);
      } catch (error) {
        throw error instanceof NotTextError ? new RowError(`line ${line + error.lines} ${error.message}`) : error;
      }
      if (typeof text !== 'string') {
        if (keepsBytes && !isFirst && !endsInReturn && !text.includes(0x0d)) return text;
        text = text.toString(isAscii(text) ? 'latin1' : 'utf8');
      }
      if (isFirst && text.slice(0, 200).includes('\0')) {
        throw new RowError('the file has NUL bytes, so it is not text: save it as CSV or JSON lines, in UTF-8');
      }
      if (isFirst ? text.startsWith('\ufeff') : endsInReturn && text.startsWith('\n')) text = text.slice(1);
      endsInReturn = text.endsWith('\r');
      if (text.includes('\r')) text = text.replace(/\r\n?/g, '\n');
      if (!keepsBytes) line += lineFeedsIn(text);
      return text;
    };
    for await (const chunk of this.#bytes.chunks()) yield textOf(chunk, false);
    yield `${textOf(Buffer.alloc(0), true)}\n`;
  }

  /**
   * Yields the text in blocks for a parser. The callback `unread` must return the incomplete row at the end of the
   * previous block, and the next block begins with that row. The longer the row is, the more new text is added, so that
   * a long row is not parsed again for each small piece.
   */
  async *blocks(unread: () => string): AsyncIterable<string> {
    let fresh = '';
    for await (const piece of this.pieces()) {
      fresh += piece;
      const { length } = unread();
      if (fresh.length < length / 4 && length + fresh.length <= rowCharactersMax) continue;
      yield unread() + fresh;
      fresh = '';
    }
    if (fresh !== '') yield unread() + fresh;
  }

  #decoderFor(start: Buffer): Decode {
    const other = otherFiles.find(([magic]) => magic.test(start.toString('hex', 0, 8)));
    if (other !== undefined) throw new RowError(`the file is ${other[1]}`);
    const { encoding, markBytes } = encodingOf(start);
    const name = markBytes > 0 ? encoding : (this.#encoding ?? encoding);
    if (name === 'windows-1252') return fromWindows1252;
    if (name !== 'utf-8') return namedDecoder(name);
    return utf8Decoder(markBytes > 0 || this.#encoding !== undefined, () => {
      this.#isWindows1252 = true;
    });
  }
}

function fromWindows1252(bytes: Buffer): string {
  return bytes.toString('latin1').replace(/[\x80-\x9f]/g, (unit) => windows1252[unit.charCodeAt(0) - 0x80]!);
}

function namedDecoder(name: string): Decode {
  const strict = new TextDecoder(name, { fatal: true });
  return (chunk, isLast) => {
    try {
      return strict.decode(chunk, { stream: !isLast });
    } catch {
      const [before = ''] = new TextDecoder(name).decode(chunk).split(/(?<!^)\ufffd/, 1);
      throw new NotTextError(`is not valid ${name}: save the file as UTF-8, or set --encoding`, lineFeedsIn(before));
    }
  };
}

/**
 * Returns a decoder for UTF-8. Unless `isCertain` is set, the first line that is not ASCII decides between UTF-8 and
 * Windows-1252. All later lines must have the same encoding.
 */
function utf8Decoder(isCertain: boolean, onWindows1252: () => void): Decode {
  let isUnicode = isCertain ? true : undefined;
  let held: Buffer = Buffer.alloc(0);
  return (chunk, isLast) => {
    const all = held.length === 0 ? chunk : Buffer.concat([held, chunk]);
    // Decode up to the last line feed. If there is none, stop before the last character, whose bytes may be incomplete.
    let end = isLast ? all.length : all.lastIndexOf(0x0a) + 1;
    if (end === 0 && !isLast) {
      end = all.length - 1;
      while (end > 0 && end > all.length - 4 && (all[end]! & 0xc0) === 0x80) end -= 1;
    }
    const bytes = all.subarray(0, end);
    held = all.subarray(end);
    if (isAscii(bytes)) return bytes;
    if (isUnicode !== false && isUtf8(bytes)) {
      isUnicode = true;
      return bytes;
    }
    for (let start = 0, lines = 0; start < bytes.length; lines += 1) {
      const line = bytes.subarray(start, bytes.indexOf(0x0a, start) + 1 || bytes.length);
      start += line.length;
      if (isAscii(line)) continue;
      isUnicode ??= isUtf8(line);
      if (isUnicode === isUtf8(line)) continue;
      const fault = isUnicode ? 'is not UTF-8, unlike the text before it' : 'is UTF-8, unlike the text before it';
      throw new NotTextError(`${fault}: save the whole file as UTF-8, or set --encoding`, lines);
    }
    onWindows1252();
    return fromWindows1252(bytes);
  };
}

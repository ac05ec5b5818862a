import { ByteWindow, UnusualFile } from './byte-window.ts';
import type { CsvRecord, Header } from './csv-records.ts';

/**
 * The bits of `CsvCursor.flags`. They say that a cell has a byte that JSON escapes, a byte beyond ASCII, or `""` for a
 * quote.
 */
export const hasEscapes = 1;
export const hasHighBytes = 2;
export const hasDoubledQuotes = 4;
const endsCell = 8;

/** Describes the rows below the header, so that `CsvCursor` finds the same rows as the parser of decoded text. */
export interface BodyRules {
  readonly header: Header;
  /** The byte offset of the header in the UTF-8 text, or of the first row if there is no header. */
  readonly startByte: number;
  readonly width: number;
  /** Returns whether a record is a row, and not blank or a header. Throws if it has too few or too many cells. */
  isRow(record: CsvRecord): boolean;
}

/** Whether `CsvCursor` can read a file with this header. */
export function isOrdinary({ delimiter, quotes, isSpaced }: Header): boolean {
  return delimiter.charCodeAt(0) < 0x80 && quotes !== 'backslash' && !isSpaced;
}

/** Finds the cells in the bytes of a CSV file, one row at a time. Throws an `UnusualFile` if it is unsure. */
export class CsvCursor {
  readonly window: ByteWindow;
  /** The line on which the current row begins. */
  line = 0;
  /** The place of each cell of the current row in the window, without the quotes around it. */
  readonly starts: Int32Array;
  readonly ends: Int32Array;
  readonly flags: Uint8Array;
  readonly #rules: BodyRules;
  readonly #delimiter: number;
  readonly #quote: number;
  readonly #byteFlags: Uint8Array;
  /** The second cell of the header. The cursor compares rows with it to notice a repeated header. */
  readonly #secondName: Buffer;
  #nextLine: number;

  constructor(rules: BodyRules) {
    const { header, startByte, width } = rules;
    this.window = new ByteWindow(startByte);
    // Leaves room for 64 extra cells, because a row may end with blank cells beyond the last column.
    const cellsMax = width + 64;
    this.starts = new Int32Array(cellsMax);
    this.ends = new Int32Array(cellsMax);
    this.flags = new Uint8Array(cellsMax);
    this.#rules = rules;
    this.#delimiter = header.delimiter.charCodeAt(0);
    this.#quote = header.quotes === 'none' ? -1 : 0x22;
    this.#byteFlags = new Uint8Array(256).fill(hasEscapes, 0, 0x20).fill(hasHighBytes, 0x80);
    for (const byte of [0x22, 0x5c]) this.#byteFlags[byte] = hasEscapes;
    for (const byte of [0x0a, this.#delimiter]) this.#byteFlags[byte]! |= endsCell;
    this.#secondName = Buffer.from(header.cells[1] ?? '');
    this.#nextLine = header.line;
  }

  /** Moves to the next row. Returns false if the window has no further complete row. */
  next(): boolean {
    const { width } = this.#rules;
    for (let count = this.#split(); count > 0; count = this.#split()) {
      if (count === width && this.#isSurelyRow()) return true;
      const cells = Array.from({ length: count }, (_, index) => this.cell(index));
      if (!this.#rules.isRow({ line: this.line, cells })) continue;
      for (const each of [this.starts, this.ends, this.flags]) each.fill(0, count, width);
      return true;
    }
    return false;
  }

  cell(index: number): string {
    const text = this.window.bytes.toString('utf8', this.starts[index], this.ends[index]);
    return this.flags[index]! & hasDoubledQuotes ? text.replaceAll('""', '"') : text;
  }

  /** Returns the current row with only these cells. */
  record(indexes: readonly number[]): CsvRecord {
    const cells: string[] = [];
    for (const index of indexes) cells[index] = this.cell(index);
    return { line: this.line, cells };
  }

  /** Whether the cell begins with a visible character of ASCII, which shows that it is not blank. */
  isFilled(index: number): boolean {
    const start = this.starts[index]!;
    const first = this.window.bytes[start]!;
    return start < this.ends[index]! && first > 0x20 && first < 0x80;
  }

  #isSurelyRow(): boolean {
    const { width, header } = this.#rules;
    let index = 0;
    while (index < width && !this.isFilled(index)) index += 1;
    if (index === width || this.line === header.line) return false;
    if (width === 1) return true;
    if (this.flags[1]! & hasDoubledQuotes) return false;
    const name = this.#secondName;
    const start = this.starts[1]!;
    if (this.ends[1]! - start !== name.length) return true;
    const { bytes } = this.window;
    for (let at = 0; at < name.length; at += 1) if (bytes[start + at] !== name[at]) return true;
    return false;
  }

  /** Finds the cells of the next record, and returns their number. Returns 0 if the record is incomplete. */
  #split(): number {
    const { window, starts, ends, flags } = this;
    const { bytes, view, end } = window;
    const delimiters = Math.imul(this.#delimiter, 0x01010101);
    const byteFlags = this.#byteFlags;
    const quote = this.#quote;
    let { at } = window;
    let lines = 1;
    if (at >= end) return 0;
    for (let count = 0; count < starts.length; count += 1) {
      let seen = 0;
      if (bytes[at] === quote) {
        starts[count] = ++at;
        for (; ; at += 1) {
          if (at >= end) return 0;
          const byte = bytes[at]!;
          if (byte === 0x22) {
            if (bytes[at + 1] !== 0x22) break;
            seen |= hasDoubledQuotes;
            at += 1;
          } else if (byte === 0x0a) lines += 1;
          seen |= byteFlags[byte]!;
        }
        ends[count] = at++;
        // Gives up if text follows the closing quote, or if a TSV cell spans lines: its quotes may be plain characters.
        if (!(byteFlags[bytes[at]!]! & endsCell) || (lines > 1 && this.#delimiter === 0x09)) throw new UnusualFile();
      } else {
        starts[count] = at;
        // This loop needs no bound, because the window ends with a line feed.
        for (; ; at += 1) {
          at = nextFlagged(view, at, delimiters);
          const own = byteFlags[bytes[at]!]!;
          if (own & endsCell) break;
          seen |= own;
        }
        ends[count] = at;
      }
      flags[count] = seen & ~endsCell;
      if (bytes[at++] !== 0x0a) continue;
      window.at = at;
      this.line = this.#nextLine;
      this.#nextLine += lines;
      return count + 1;
    }
    throw new UnusualFile();
  }
}

/**
 * Returns the position of the next byte that has a flag: a control character, a byte beyond ASCII, a quote, a backslash
 * or the delimiter. It tests four bytes at a time. `delimiters` has the delimiter in each of its bytes.
 */
function nextFlagged(view: DataView, start: number, delimiters: number): number {
  for (let at = start; ; at += 4) {
    const word = view.getInt32(at, true);
    // The subtractions set the top bit of each control character, quote, backslash and delimiter. A borrow may set it
    // in later bytes too, so only the first marked byte counts.
    const low = (word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101);
    const marks = (word | low | ((word ^ delimiters) - 0x01010101)) & 0x80808080;
    if (marks !== 0) return at + ((31 - Math.clz32(marks & -marks)) >>> 3);
  }
}

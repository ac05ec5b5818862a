import type { Document } from '../../formats/json/bytes.ts';
import { doubleAt } from '../../formats/query/constant.ts';
import { Path, type Reached } from '../../formats/query/path.ts';
import { isDateAt, momentAt } from '../../formats/query/time-value.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/query/value-text.ts';
import { codes, Dictionary } from './dictionary.ts';
import { FoldedTexts } from './folded-texts.ts';

export const pageBits = 12;
/** A page holds the rows of this many consecutive ids. A row's place in its page is its *offset*. */
export const pageRows = 1 << pageBits;

const noNumbers = new Float64Array(pageRows);
/** The codes of a page that has only doubles. */
export const noCodes = new Uint32Array(pageRows);

/** One page of a column. A cell holds a code of the dictionary. If the code is `codes.number`, the cell's value is the double in `numbers`. */
export class Cells {
  numbers = noNumbers;
  codes = noCodes;
  /**
   * For each cell that holds a time, that time as a number, so that ranges can be tested quickly. The cell has a dictionary code too. The number is NaN for
   * other values. It is also NaN for dates, since many rows share a date's code.
   */
  moments: Float64Array | undefined;
  /** Whether every value that was ever written to the page has a number in `moments`. */
  hasOnlyMoments = true;
  /** The length in bytes of the longest value that was written to the page. */
  longest = 8;
}

/** Holds the decoded values of one field, indexed by row id. `RowPages` tracks which cells are valid. */
export class Column {
  readonly path: Path;
  /** The bit that stands for this column in sets of columns, such as those that have a cell for a row. */
  readonly bit: number;
  readonly pages: (Cells | undefined)[] = [];
  readonly dictionary = new Dictionary();
  readonly texts = new FoldedTexts(this.dictionary);
  /** The `Document.isTyped` of all doubles in the column. It is undefined until the column has one. */
  areNumbersTyped: boolean | undefined;
  /** Whether any time in `Cells.moments` was parsed from a plain string. Most filters compare such strings as text, and then cannot use `moments`. */
  hasTimeTexts = false;
  /** Whether a scan has gone through all rows, and so has filled the column. */
  isBuilt = false;
  isDropped = false;
  /** The time at which a query last used the column, on the monotonic clock. */
  usedMs = 0;
  #pageBytes = 0;

  constructor(field: string, bit: number) {
    this.path = Path.of(field);
    this.bit = bit;
  }

  get bytes(): number {
    return this.#pageBytes + this.dictionary.bytes + this.texts.bytes;
  }

  /**
   * Writes a value, which must be valid JSON, into a cell. Returns false and marks the cell `unfit` if the dictionary has no room for the value, or if
   * `isUnknown` says that the row cannot be decoded.
   */
  put(cells: Cells, offset: number, reached: Reached, isUnknown = false): boolean {
    const { document, at } = reached;
    const isNumber = kindAt(document, at) === kinds.number;
    if (isNumber && this.putNumber(cells, offset, doubleAt(document, at), document.isTyped)) return true;
    this.#putMoment(cells, offset, document, at);
    const code = isUnknown ? codes.unfit : this.dictionary.codeOf(reached);
    if (cells.codes === noCodes) cells.codes = this.#counted(new Uint32Array(pageRows));
    cells.codes[offset] = code;
    if (code > codes.unfit) cells.longest = Math.max(cells.longest, this.dictionary.lastLength);
    return code !== codes.unfit;
  }

  /** Writes a double into a cell. Returns false for NaN, and for a number that `put` has to add to the dictionary. */
  putNumber(cells: Cells, offset: number, number: number, isTyped: boolean): boolean {
    if (Number.isNaN(number)) return false;
    this.areNumbersTyped ??= isTyped;
    if (this.areNumbersTyped !== isTyped) return false;
    if (cells.numbers === noNumbers) cells.numbers = this.#counted(new Float64Array(pageRows));
    cells.numbers[offset] = number;
    if (cells.codes !== noCodes) cells.codes[offset] = codes.number;
    putNoMoment(cells, offset);
    return true;
  }

  #putMoment(cells: Cells, offset: number, document: Document, at: number): void {
    const moment = momentAt(document, at);
    if (Number.isNaN(moment) || isDateAt(document, at)) {
      putNoMoment(cells, offset);
      return;
    }
    cells.moments ??= this.#counted(new Float64Array(pageRows).fill(Number.NaN));
    cells.moments[offset] = moment;
    this.hasTimeTexts ||= timeMarkAt(document, at) === 0;
  }

  #counted<T extends Float64Array | Uint32Array>(array: T): T {
    this.#pageBytes += array.byteLength;
    return array;
  }
}

function putNoMoment(cells: Cells, offset: number): void {
  cells.hasOnlyMoments = false;
  if (cells.moments !== undefined) cells.moments[offset] = Number.NaN;
}

import { doubleAt } from '../../formats/documents/constant.ts';
import { Path, type Reached } from '../../formats/documents/path.ts';
import { isDateAt, momentAt } from '../../formats/documents/time-value.ts';
import { writeTime } from '../../formats/documents/types/time-bytes.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/documents/value-text.ts';
import { type Document, documentOf } from '../../formats/json/bytes.ts';
import { timeForms } from '../../formats/times/time.ts';
import { codes, Dictionary } from './dictionary.ts';
import { FoldedTexts } from './folded-texts.ts';

export const pageBits = 12;
/**
 * Columns store their values in *pages*, each for this many consecutive row ids. A row's index within its page is
 * called its *offset*, which is unrelated to Kafka's offsets.
 */
export const pageRows = 1 << pageBits;

export const everyOffset = Uint16Array.from({ length: pageRows }, (_, offset) => offset);

const zonedMark = timeForms.indexOf('zoned') + 1;
/** Holds the JSON of the last cell with `codes.time` that was read. */
const printedTime: Reached = { document: documentOf(Buffer.alloc(40), true), at: 0, depth: 0 };
const printed = { seconds: Number.NaN };
const noNumbers = new Float64Array(pageRows);
/**
 * A shared, all-zero placeholder for `Cells.codes`. The code 0 means that a row's value is a double, so a page with
 * only doubles needs no array of its own.
 */
export const noCodes = new Uint32Array(pageRows);

/**
 * One page of a column: the values of one field for `pageRows` consecutive row ids. A row's value, called its *cell*,
 * is stored as a code of the column's dictionary. If the code is `codes.number`, the value is the double in `numbers`
 * instead.
 */
export class Cells {
  numbers = noNumbers;
  codes = noCodes;
  /**
   * For each row whose value is a time, that time as a number, so that filters can test ranges quickly. Other rows have
   * NaN. So do dates without a time of day: many rows share a date, so testing each distinct date once is fast enough.
   */
  moments: Float64Array | undefined;
  /**
   * Whether every value that was ever written to this part of the column was a time, and was stored as a number in the
   * array `moments`.
   */
  hasOnlyMoments = true;
  /**
   * The size in bytes of the largest value that was ever stored in this part of the column. It starts at 8, the size of
   * a double, because storing a double does not update it.
   */
  longest = 8;

  /** Returns a number that only cells with the same value share, or NaN. The cell must not be a double. */
  identityOf(offset: number): number {
    const code = this.codes[offset]!;
    if (code === codes.time) return -this.moments![offset]!;
    return code === codes.unfit ? Number.NaN : code;
  }
}

/** Holds the decoded values of one field, indexed by row id. `RowPages` tracks which of these values are up to date. */
export class Column {
  readonly path: Path;
  /**
   * The bit that stands for this column in bit masks of columns, such as the mask of those that have a row's current
   * value.
   */
  readonly bit: number;
  readonly pages: (Cells | undefined)[] = [];
  readonly dictionary = new Dictionary();
  readonly texts = new FoldedTexts(this.dictionary);
  /**
   * Whether the doubles in this column were decoded with a schema (true) or read from plain JSON (false). Filters treat
   * the two differently, because responses may show a schema's numbers as strings. A bare double cannot record its
   * origin, so all doubles of a column must have the same one. The first double decides it, and until then this is
   * undefined.
   */
  areNumbersTyped: boolean | undefined;
  /**
   * Whether any time in `Cells.moments` was parsed from a plain string. Most filters compare such strings as text, and
   * then cannot use `moments`.
   */
  hasTimeTexts = false;
  /** The lowest `Path.dottedDepth` that a value of the column may have. A named view may hide such a value. */
  dottedDepth = Number.POSITIVE_INFINITY;
  /** Whether a scan has gone through all rows, and so has filled the column. */
  isBuilt = false;
  isDropped = false;
  /** Counts the values that were stored as `codes.unfit`. */
  unfitCount = 0;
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
   * Stores a row's value at the index `offset` of `cells`. `reached` points to the value inside the row's JSON, which
   * must be valid. If the column's dictionary has no room for the value, or `isUnknown` says that the row cannot be
   * decoded, it stores `codes.unfit` and returns false. Queries then have to read the row itself.
   */
  put(cells: Cells, offset: number, reached: Reached, isUnknown = false): boolean {
    const { document, at, depth, dottedDepth = Number.POSITIVE_INFINITY } = reached;
    // If the walk has stopped at an array, queries follow the rest of the path in its items, which may have any names.
    const hasRest = depth < this.path.parts.length && kindAt(document, at) === kinds.array;
    this.dottedDepth = Math.min(this.dottedDepth, dottedDepth, hasRest ? depth : dottedDepth);
    const isNumber = kindAt(document, at) === kinds.number;
    if (isNumber && this.putNumber(cells, offset, doubleAt(document, at), document.isTyped)) return true;
    const isTime = this.#putMoment(cells, offset, document, at);
    const code = isUnknown ? codes.unfit : this.codeOf(reached, isTime);
    this.#setCode(cells, offset, code);
    if (code === codes.unfit) this.unfitCount += 1;
    if (code > codes.unfit) cells.longest = Math.max(cells.longest, this.dictionary.lastLength);
    return code !== codes.unfit;
  }

  /**
   * A fast path that stores a row's value as a double, at the index `offset` of `cells`. `isTyped` says whether the
   * number was decoded with a schema. Returns false if the number is NaN, or if `isTyped` differs from that of the
   * column's earlier doubles. The caller must then use `put`.
   */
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

  /**
   * Returns the array into which the caller may write doubles itself, because the page has some, and has no times.
   * Returns undefined if each has to go through `putNumber`. The caller must also clear the rows' codes, if any.
   */
  numbersFor(cells: Cells, isTyped: boolean): Float64Array | undefined {
    const isReady = this.areNumbersTyped === isTyped && cells.numbers !== noNumbers && cells.moments === undefined;
    return isReady ? cells.numbers : undefined;
  }

  /** Stores the time of a record, which must pass `isShownTime`. */
  putTime(cells: Cells, offset: number, timeMs: number): void {
    this.#setMoment(cells, offset, timeMs);
    this.#setCode(cells, offset, codes.time);
    this.dictionary.hasTimes = true;
  }

  /** Whether a time with a time of day needs nothing but its item in `Cells.moments`, and the code `unfit`. */
  get keepsOnlyMoments(): boolean {
    return false;
  }

  /** Returns the value of a cell that is no double. The result is valid until any column is read again. */
  read(cells: Cells, offset: number): Reached {
    const code = cells.codes[offset]!;
    if (code !== codes.time) return this.dictionary.read(code);
    printTime(cells.moments![offset]!);
    printedTime.depth = this.path.parts.length;
    return printedTime;
  }

  protected codeOf(reached: Reached, _isTime: boolean): number {
    return this.dictionary.codeOf(reached);
  }

  /** Returns whether the value is a time for `Cells.moments`. */
  #putMoment(cells: Cells, offset: number, document: Document, at: number): boolean {
    const moment = momentAt(document, at);
    if (Number.isNaN(moment) || isDateAt(document, at)) {
      putNoMoment(cells, offset);
      return false;
    }
    this.#setMoment(cells, offset, moment);
    this.hasTimeTexts ||= timeMarkAt(document, at) === 0;
    return true;
  }

  #setMoment(cells: Cells, offset: number, moment: number): void {
    cells.moments ??= this.#counted(new Float64Array(pageRows).fill(Number.NaN));
    cells.moments[offset] = moment;
  }

  #setCode(cells: Cells, offset: number, code: number): void {
    if (cells.codes === noCodes) cells.codes = this.#counted(new Uint32Array(pageRows));
    cells.codes[offset] = code;
  }

  #counted<T extends Float64Array | Uint32Array>(array: T): T {
    this.#pageBytes += array.byteLength;
    return array;
  }
}

/** Writes a time into `printedTime`. Consecutive records mostly differ only in their milliseconds. */
function printTime(timeMs: number): void {
  const { document } = printedTime;
  const seconds = Math.floor(timeMs / 1_000);
  if (seconds !== printed.seconds) document.end = writeTime(zonedMark, seconds, 0, document.bytes, 0);
  printed.seconds = seconds;
  const start = document.end - '000000000Z"'.length;
  for (let at = start + 2, rest = (timeMs - 1_000 * seconds) | 0; at >= start; at -= 1, rest = (rest / 10) | 0) {
    document.bytes[at] = 0x30 + (rest % 10);
  }
}

function putNoMoment(cells: Cells, offset: number): void {
  cells.hasOnlyMoments = false;
  if (cells.moments !== undefined) cells.moments[offset] = Number.NaN;
}

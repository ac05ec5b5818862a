import { fitsFloat, plainNumber } from '../../../formats/numbers.ts';

export type Decimal = 'point' | 'comma';

/** Matches an integer that every JSON parser reads exactly. */
const smallInteger = /^(?:0|-?[1-9]\d{0,14})$/;
/**
 * A quick test for cells that are short fractions such as 12.5, which every JSON parser reads exactly. A cell with
 * three decimals does not match, because the point in 1.234 may be a thousands separator.
 */
const smallFraction = /^-?(?:0|[1-9]\d{0,8})\.(?:\d{1,2}|\d{4,6})$/;
const unsigned = /^\d+(?:\.\d+)?$/;
const jsonNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?$/;
const numerals: Readonly<Record<Decimal, RegExp>> = {
  point: /^([-+]?)([1-9]\d{0,2}(?:[,'’\u00a0\u202f]\d{3})+|\d*)(?:\.(\d+))?([eE][-+]?\d+)?$/,
  comma: /^([-+]?)([1-9]\d{0,2}(?:[.'’\u00a0\u202f]\d{3})+|\d*)(?:,(\d+))?([eE][-+]?\d+)?$/,
};
/** Matches cells such as `+34600123456`, `007`, `.5` and `12E3`, which are more often codes than numbers. */
const likeCode = /^\+|^-?0\d|^-?[.,]|[eE]\d/;
/**
 * Matches cells such as `.097` and `1.5e10`. They also match `likeCode`, the pattern for identifiers, but are common as
 * numbers in measured data.
 */
const pointedNumber = /^-?(?:0|[1-9]\d*)?\.\d+(?:[eE][-+]?\d+)?$/;
/** A cheap first test for numbers. Every number matches it, and most text fails at its first characters. */
const likeNumber = /^[\s+\u2212-]*[\d.,][\d.,'’\s]*(?:[eE][-+\u2212]?\d+\s*)?$/;
/**
 * Matches cells whose comma must be a decimal mark. A cell such as `3,5` does not match, because it may be a list of
 * two integers. `3,05` matches, because an integer has no leading zero. `1.234,5` matches, because it has a thousands
 * separator.
 */
const unlikeList = /\d\D\d{3},|,0\d|^[-\u2212]|[eE]/;

/** Matches an amount as a spreadsheet shows it, such as `$12.50`, `(3)` or `15 %`. */
const likeAmount = /^[\p{Sc}(\s-]*\p{Nd}[\p{Nd}.,．\s]*[\p{Sc}%)\s-]*$/u;

/**
 * Converts a number as people write it to JSON, and keeps all its digits. Returns undefined if the cell is not a
 * number.
 */
export function numberOf(cell: string, decimal: Decimal): string | undefined {
  if (decimal === 'point' && jsonNumber.test(cell)) return cell;
  const [, sign, whole = '', fraction, exponent = ''] =
    numerals[decimal].exec(cell.trim().replace('\u2212', '-')) ?? [];
  if (whole === '' && fraction === undefined) return undefined;
  const digits = whole.replace(/\D/g, '').replace(/^0+/, '') || '0';
  return `${sign === '-' ? '-' : ''}${digits}${fraction === undefined ? '' : `.${fraction}`}${exponent}`;
}

export function isJsonNumber(cell: string): boolean {
  return jsonNumber.test(cell);
}

export function booleanOf(cell: string): string | undefined {
  const word = cell.trim().toLowerCase();
  return word === 'true' || word === 'false' ? word : undefined;
}

/** Returns whether the number stays the same when a program reads it as a double. */
function survivesDouble(json: string): boolean {
  if (json.length <= 15 && !/e/i.test(json)) return true;
  const number = Number(json);
  if (/^-?\d+$/.test(json)) return Number.isSafeInteger(number);
  return Number.isFinite(number) && plainNumber(String(number)) === plainNumber(json);
}

/**
 * Has a 1 for each byte that can be part of neither a number nor white space. Beyond ASCII, it has a 1 for the first
 * bytes of most letters.
 */
const wordBytes = new Uint8Array(256).fill(1, 0x21, 0x7f).fill(1, 0xc3, 0xe1).fill(1, 0xe4, 0xef).fill(1, 0xf0);
for (const byte of Buffer.from("0123456789+-.,'eE")) wordBytes[byte] = 0;

/** Whether the character that begins with this byte may be white space. */
function mayBeSpace(byte: number): boolean {
  return byte <= 0x20 || (byte >= 0x80 && wordBytes[byte] === 0);
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}

/** A quick test on a cell's bytes that shows, for most cells, that the cell is not a marker for null. */
export class MarkerSieve {
  readonly #isFirstByte = new Uint8Array(256);
  readonly #bytesMax: number;

  constructor(markers: ReadonlySet<string>) {
    const all = [...markers].map((marker) => Buffer.from(marker));
    for (const marker of all) this.#isFirstByte[marker[0]!] = 1;
    this.#bytesMax = Math.max(0, ...all.map(({ length }) => length));
  }

  /** Whether a cell that is not empty may be a marker once it is trimmed. */
  passes(bytes: Buffer, start: number, end: number): boolean {
    const first = bytes[start]!;
    if (mayBeSpace(first)) return true;
    return this.#isFirstByte[first] === 1 && (end - start <= this.#bytesMax || mayBeSpace(bytes[end - 1]!));
  }
}

export interface Example {
  readonly cell: string;
  readonly line: number;
}

/**
 * Selects which cells count as numbers. `exact` accepts only numbers that a double holds unchanged. It is for keys and
 * dumps, whose types must never change. `ordinary` also accepts fractions that a double rounds. `declared` is for a
 * column that the user has declared as numbers, so only the decimal mark has to be detected.
 */
export type NumberRules = 'exact' | 'ordinary' | 'declared';

type Kind = 'empty' | 'number' | 'boolean' | 'text';

/** Infers the type of a CSV column from its cells. Blank cells and null markers, such as NA, fit every type. */
export class ColumnEvidence {
  readonly rules: NumberRules;
  /** For each decimal mark, the first cell that is a number only with that mark. */
  readonly only: { point?: Example; comma?: Example } = {};
  /**
   * The first ambiguous cell. For example, the point in 1.234 may be a decimal mark or a thousands separator, and
   * 10.100.200.250 may be an address.
   */
  doubt: Example | undefined;
  /** The first cell that cannot be parsed as a number with either decimal mark. */
  word: Example | undefined;
  /**
   * The first cell that parses as a number but is probably an identifier, such as 007. The column's `rules` treat such
   * a cell as text.
   */
  code: Example | undefined;
  /** The first fraction that has more digits than a double. */
  rounded: Example | undefined;
  /** The first cell with each null marker, such as NA, by the marker's text. */
  readonly markers = new Map<string, Example>();
  markerCount = 0;
  /**
   * Whether all cells so far are integers of up to 15 digits in JSON's syntax. Blank cells and null markers are
   * ignored.
   */
  isPlain = true;
  readonly #markerTexts: ReadonlySet<string>;
  /** The length of the longest null marker. Most cells are longer, and so need no look-up among the markers. */
  readonly #markerLengthMax: number;
  readonly #markerSieve: MarkerSieve;
  #kind: Kind = 'empty';
  #numberCount = 0;
  #wordCount = 0;
  #beginsWithNumber = false;
  #hasInexact = false;
  #hasUnlikeList = false;
  #hasOnlyCents = true;
  #hasTenths = false;
  #trailingZero: Example | undefined;

  constructor(rules: NumberRules = 'exact', markers: ReadonlySet<string> = new Set()) {
    this.rules = rules;
    this.#markerTexts = markers;
    this.#markerSieve = new MarkerSieve(markers);
    this.#markerLengthMax = Math.max(0, ...[...markers].map(({ length }) => length));
  }

  get kind(): Kind {
    return this.#kind;
  }

  /** Whether the user may expect the column to have numbers, although its type is text. */
  get looksLikeNumbers(): boolean {
    const isMostly = this.#numberCount > 0 && this.#numberCount >= this.#wordCount;
    return isMostly || this.#beginsWithNumber || this.hasAmount;
  }

  /** Whether the first non-numeric cell is a formatted amount, such as `$12.50` or `15 %`. */
  get hasAmount(): boolean {
    return this.word !== undefined && this.word.cell.length < 40 && likeAmount.test(this.word.cell);
  }

  /**
   * Whether the column counts as numeric only because the lenient `ordinary` rules allow cells such as NA or .5. The
   * `exact` rules would make it text.
   */
  get needsTolerance(): boolean {
    return this.rules === 'ordinary' && (this.#hasInexact || this.markers.size > 0);
  }

  /**
   * Whether some cell proves that the column's commas are decimal marks, and do not separate the integers of a list.
   * For example, 3,05 is no list, because an integer has no leading zero.
   */
  get rulesOutLists(): boolean {
    return this.#hasUnlikeList;
  }

  /**
   * Whether the column's commas are probably decimal marks, and do not separate the integers of a list. That is so if
   * all cells have two digits after the comma. It is also so if some cell cannot be a list, such as 3,05, because an
   * integer has no leading zero.
   */
  get showsDecimalCommas(): boolean {
    return this.only.comma !== undefined && (this.#hasUnlikeList || this.#hasOnlyCents);
  }

  /**
   * A cell which suggests that the column holds version numbers, or undefined if there is none. Such a cell has a
   * trailing zero, as in 1.10, while another cell has only one decimal, as in 1.9. Quantities are not written like
   * that: programs use either a fixed number of decimals or no trailing zeros.
   */
  get version(): Example | undefined {
    return this.#hasTenths ? this.#trailingZero : undefined;
  }

  add(untrimmed: string, line: number): void {
    const cell = untrimmed.trim();
    if (cell === '') return;
    if (cell.length <= this.#markerLengthMax && this.#markerTexts.has(cell)) {
      this.markerCount += 1;
      if (!this.markers.has(cell)) this.markers.set(cell, { cell, line });
      return;
    }
    let kind: Kind = 'number';
    if (smallInteger.test(untrimmed)) {
      this.#numberCount += 1;
      this.#hasOnlyCents = false;
    } else kind = this.#kindOf(cell, line);
    if (kind === this.#kind) return;
    if (this.#kind === 'empty') this.#beginsWithNumber = kind === 'number';
    this.#kind = this.#kind === 'empty' ? kind : 'text';
  }

  /**
   * Counts a cell that is like earlier ones, so that `add` would learn nothing else from it. Returns false for any
   * other cell, which the caller must then pass to `add`.
   */
  addUsual(bytes: Buffer, start: number, end: number): boolean {
    if (start === end) return true;
    if (this.#markerSieve.passes(bytes, start, end)) return false;
    if (this.#kind === 'number') {
      if (!this.#isUsualNumber(bytes, start, end)) return false;
      this.#numberCount += 1;
      return true;
    }
    if (this.#kind !== 'text' || this.word === undefined) return false;
    for (let at = start; at < end; at += 1) {
      const byte = bytes[at]!;
      // A minus after a digit also counts as text, because dates have one and numbers do not.
      if (wordBytes[byte] === 0 && !(byte === 0x2d && at > start && isDigit(bytes[at - 1]!))) continue;
      this.#wordCount += 1;
      return true;
    }
    return false;
  }

  /** Whether the cell is a short number in JSON's syntax, of a form that the column is known to have. */
  #isUsualNumber(bytes: Buffer, start: number, end: number): boolean {
    const first = bytes[start] === 0x2d ? start + 1 : start;
    let point = first;
    while (point < end && isDigit(bytes[point]!)) point += 1;
    const isZero = bytes[first] === 0x30;
    if (point === first || end - start > 15 || (isZero && point > first + 1) || this.#hasOnlyCents) return false;
    if (point === end) return !isZero || first === start;
    if (bytes[point] !== 0x2e || this.only.point === undefined) return false;
    for (let at = point + 1; at < end; at += 1) if (!isDigit(bytes[at]!)) return false;
    const decimals = end - point - 1;
    if (decimals < 2) return decimals === 1 && this.#hasTenths;
    if (decimals === 3 && this.doubt === undefined && !isZero && point - first <= 3) return false;
    const mayBeVersion = decimals <= 3 && bytes[end - 1] === 0x30 && bytes[point + 1] !== 0x30 && first === start;
    return !mayBeVersion || this.#trailingZero !== undefined;
  }

  #kindOf(cell: string, line: number): Kind {
    this.isPlain = false;
    if (this.only.point !== undefined && smallFraction.test(cell)) {
      this.#numberCount += 1;
      this.#addFraction(cell, line);
      return 'number';
    }
    if (this.#kind === 'text' && unsigned.test(cell)) {
      this.#numberCount += 1;
      return 'text';
    }
    const isCandidate = likeNumber.test(cell);
    const point = isCandidate ? numberOf(cell, 'point') : undefined;
    const comma = isCandidate ? numberOf(cell, 'comma') : undefined;
    const json = point ?? comma;
    if (json === undefined) {
      this.#wordCount += 1;
      this.word ??= { cell, line };
      return this.#kind === 'text' || booleanOf(cell) === undefined ? 'text' : 'boolean';
    }
    this.#numberCount += 1;
    if (this.#kind === 'text') return 'text';
    if (!this.#accepts(cell, json, line)) {
      this.code = { cell, line };
      return 'text';
    }
    this.#addFraction(cell, line);
    if (!/,\d\d$/.test(cell)) this.#hasOnlyCents = false;
    if (point === comma) return 'number';
    if (comma === undefined) this.only.point ??= { cell, line };
    else if (point === undefined && cell.includes(',')) {
      this.only.comma ??= { cell, line };
      this.#hasUnlikeList ||= unlikeList.test(cell);
    } else if (this.doubt === undefined || (point === undefined && numberOf(this.doubt.cell, 'point') !== undefined)) {
      this.doubt = { cell, line };
    }
    return 'number';
  }

  #accepts(cell: string, json: string, line: number): boolean {
    if (this.rules === 'declared') return true;
    const isCode = likeCode.test(cell);
    if (!isCode && survivesDouble(json)) return true;
    if (this.rules === 'exact' || !json.includes('.') || (isCode && !pointedNumber.test(cell))) return false;
    if (!Number.isFinite(Number(json))) return false;
    this.#hasInexact = true;
    if (this.rounded === undefined && !fitsFloat(json, 64)) this.rounded = { cell, line };
    return true;
  }

  #addFraction(cell: string, line: number): void {
    if (cell[cell.length - 2] === '.') this.#hasTenths = true;
    else if (this.#trailingZero === undefined && cell.endsWith('0') && /^\d+\.[1-9]\d?0$/.test(cell)) {
      this.#trailingZero = { cell, line };
    }
  }
}

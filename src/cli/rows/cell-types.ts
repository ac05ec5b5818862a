import { plainNumber } from '../../formats/numbers.ts';
import { RowError, shown } from './row.ts';

export type Decimal = 'point' | 'comma';

/** An integer that every JSON parser keeps. */
const smallInteger = /^(?:0|-?[1-9]\d{0,14})$/;
/** The same with a decimal point that cannot be a thousands separator. */
const smallFraction = /^-?(?:0|[1-9]\d{0,8})\.(?:\d{1,2}|\d{4,6})$/;
const jsonNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?$/;
const numerals: Readonly<Record<Decimal, RegExp>> = {
  point: /^([-+]?)([1-9]\d{0,2}(?:[,'’\u00a0\u202f]\d{3})+|\d*)(?:\.(\d+))?([eE][-+]?\d+)?$/,
  comma: /^([-+]?)([1-9]\d{0,2}(?:[.'’\u00a0\u202f]\d{3})+|\d*)(?:,(\d+))?([eE][-+]?\d+)?$/,
};
/** `+34600123456`, `007`, `.5` and `12E3` are more often codes than numbers. */
const likeCode = /^\+|^-?0\d|^-?[.,]|[eE]\d/;

/** An amount as a spreadsheet shows it, such as `$12.50`, `(3)` or `15 %`. */
const likeAmount = /^[\p{Sc}(\s-]*\p{Nd}[\p{Nd}.,．\s]*[\p{Sc}%)\s-]*$/u;

/** The JSON of a number as people write it, with all its digits. */
export function numberOf(cell: string, decimal: Decimal): string | undefined {
  if (decimal === 'point' && jsonNumber.test(cell)) return cell;
  const [, sign, whole = '', fraction, exponent = ''] =
    numerals[decimal].exec(cell.trim().replace('\u2212', '-')) ?? [];
  if (whole === '' && fraction === undefined) return undefined;
  const digits = whole.replace(/\D/g, '').replace(/^0+/, '') || '0';
  return `${sign === '-' ? '-' : ''}${digits}${fraction === undefined ? '' : `.${fraction}`}${exponent}`;
}

export function booleanOf(cell: string): string | undefined {
  const word = cell.trim().toLowerCase();
  return word === 'true' || word === 'false' ? word : undefined;
}

/** Whether a program that reads numbers as doubles gets this one back. */
function survives(json: string): boolean {
  if (json.length <= 15 && !/e/i.test(json)) return true;
  const number = Number(json);
  if (/^-?\d+$/.test(json)) return Number.isSafeInteger(number);
  return Number.isFinite(number) && plainNumber(String(number)) === plainNumber(json);
}

interface Example {
  readonly cell: string;
  readonly line: number;
}

/** Finds the type of a column from its cells. Blank cells fit every type. */
export class ColumnEvidence {
  /** The user has said that the column has numbers, so only the decimal mark is open. */
  readonly #isDeclared: boolean;
  #kind: 'empty' | 'number' | 'boolean' | 'text' = 'empty';
  /** The first cell that is a number with only this decimal mark. */
  readonly only: { point?: Example; comma?: Example } = {};
  /** The first cell that is another number with each mark, such as 1.234, or may be none, such as 10.100.200.250. */
  doubt: Example | undefined;
  /** The cell that made the column text, if the user may have expected numbers. */
  spoiler: Example | undefined;
  /** Whether all cells are integers as JSON writes them. */
  isPlain = true;

  constructor(isDeclared = false) {
    this.#isDeclared = isDeclared;
  }

  get kind(): 'empty' | 'number' | 'boolean' | 'text' {
    return this.#kind;
  }

  add(cell: string, line: number): void {
    if (this.#kind === 'text' || cell === '') return;
    const kind = smallInteger.test(cell) ? 'number' : this.#kindOf(cell, line);
    if (kind === 'empty' || kind === this.#kind) return;
    const isAmount = kind === 'text' && cell.length < 40 && likeAmount.test(cell);
    if (this.#kind === 'number' || isAmount) this.spoiler = { cell, line };
    this.#kind = this.#kind === 'empty' ? kind : 'text';
  }

  #kindOf(untrimmed: string, line: number): ColumnEvidence['kind'] {
    this.isPlain = false;
    if (this.only.point !== undefined && smallFraction.test(untrimmed)) return 'number';
    const cell = untrimmed.trim();
    if (cell === '') return 'empty';
    if (booleanOf(cell) !== undefined) return 'boolean';
    const [point, comma] = [numberOf(cell, 'point'), numberOf(cell, 'comma')];
    const json = point ?? comma;
    if (json === undefined || (!this.#isDeclared && (likeCode.test(cell) || !survives(json)))) return 'text';
    if (point === comma) return 'number';
    if (comma === undefined) this.only.point ??= { cell, line };
    else if (point === undefined && cell.includes(',')) this.only.comma ??= { cell, line };
    else if (this.doubt === undefined || (point === undefined && numberOf(this.doubt.cell, 'point') !== undefined)) {
      this.doubt = { cell, line };
    }
    return 'number';
  }
}

export interface NumberContext {
  /** From `--decimal`. */
  readonly decimal: Decimal | undefined;
  readonly delimiter: string;
  /** The file's columns of numbers. */
  readonly columns: readonly ColumnEvidence[];
}

/** The decimal mark of a column of numbers; undefined if its cells are not all numbers with one mark. Throws if that is ambiguous. */
export function decimalOf(name: string, { only, doubt }: ColumnEvidence, context: NumberContext): Decimal | undefined {
  const fitting = (decimal: Decimal): Decimal | undefined => {
    const hasOther = only[decimal === 'point' ? 'comma' : 'point'] !== undefined;
    return hasOther || (doubt !== undefined && numberOf(doubt.cell, decimal) === undefined) ? undefined : decimal;
  };
  const asText = `--type ${/^[\w.-]+$/.test(name) ? `${name}=text` : JSON.stringify(`${name}=text`)}`;
  if (only.point !== undefined && only.comma !== undefined) {
    const [point, comma] = [only.point, only.comma].map(({ cell, line }) => `${shown(cell)} on line ${line}`);
    throw new RowError(`the column ${shown(name)} has ${point} and ${comma}: use one decimal mark, or add ${asText}`);
  }
  const own = context.decimal ?? (only.point && 'point') ?? (only.comma && 'comma');
  if (own !== undefined || doubt === undefined) return fitting(own ?? 'point');

  const hasPoints = context.columns.some((column) => column.only.point !== undefined);
  const hasCommas = context.columns.some((column) => column.only.comma !== undefined);
  // Programs that write decimal commas separate cells with semicolons. In other files, "1,2" may be a list.
  const isSemicolons = context.delimiter === ';';
  if (hasCommas && !hasPoints && isSemicolons) return 'comma';
  if (!hasCommas && (hasPoints || (!isSemicolons && jsonNumber.test(doubt.cell)))) return fitting('point');
  throw new RowError(
    `the column ${shown(name)} is ambiguous: ${shown(doubt.cell)} on line ${doubt.line} may have a decimal mark or a thousands ` +
      `separator. Add --decimal point, --decimal comma or ${asText}`,
  );
}

import { typedFlag } from '../../../runtime/shell-words.ts';
import { withCommas } from '../../../runtime/with-commas.ts';
import { type ColumnEvidence, type Decimal, type Example, isJsonNumber, numberOf } from './cell-types.ts';
import type { Heading } from './dump-cells.ts';
import { type ColumnType, RowError, shown } from './row.ts';
import type { RowOptions } from './row-flags.ts';

/** The null markers that exporting programs usually write for a missing number. */
const usualMarkers: ReadonlySet<string> = new Set('NA N/A n/a #N/A <NA> NULL null \\N NaN nan None'.split(' '));
/** The null markers that databases write. They are hardly ever meant as text. */
const databaseMarkers = ['\\N', 'NULL'];
export const noMarkers: ReadonlySet<string> = new Set();

/** A CSV column whose cells have been scanned, but whose type is not decided yet. */
export interface SurveyedColumn extends Heading {
  readonly index: number;
  readonly isKey: boolean;
  /**
   * The cell texts that may mean null, such as NA. They are loaded as null if the column turns out to be numeric, or if
   * --null-value names them. Otherwise they stay text.
   */
  readonly markers: ReadonlySet<string>;
  /**
   * The facts that the cells reveal about the column's type. It is undefined if the column has a declared type other
   * than number.
   */
  readonly evidence: ColumnEvidence | undefined;
}

export interface TypedColumn extends SurveyedColumn {
  readonly type: ColumnType;
  readonly decimal: Decimal;
  /** The cell texts that are loaded as null. */
  readonly nulls: ReadonlySet<string>;
  readonly notes: readonly string[];
}

/**
 * The decimal marks that the file's numeric columns use. A mark counts only if some cell is a number with that mark and
 * not with the other.
 */
interface Marks {
  readonly hasPoints: boolean;
  readonly hasCommas: boolean;
}

interface FileFacts {
  readonly options: RowOptions;
  readonly delimiter: string;
  readonly marks: Marks;
  /**
   * The decimal marks of those numeric columns that have only ordinary numbers. It leaves out the columns that count as
   * numeric only because cells such as NA or .5 are tolerated.
   */
  readonly exactMarks: Marks;
  /** The null markers in use: those of --null-value, or else those that were found in numeric columns. */
  readonly nulls: readonly string[];
}

/**
 * The decision whether a column is numeric. `decimal` is its decimal mark, and is absent for a column that is not
 * numeric. `note` tells the user of any doubt.
 */
interface NumberVerdict {
  readonly decimal?: Decimal;
  readonly note?: string;
}

/**
 * Returns the cell texts, such as NA, that may mean null in a column with this declared type. Do not use it for key
 * columns, which cannot be null. Do not use it for files from `bitacora dump` either, which have their own notation for
 * null.
 */
export function markersOf(declared: ColumnType | undefined, { nullValues }: RowOptions): ReadonlySet<string> {
  if (declared === 'text') return noMarkers;
  if (nullValues !== undefined) return new Set(nullValues.map((marker) => marker.trim()).filter(Boolean));
  return declared === undefined || declared === 'number' ? usualMarkers : noMarkers;
}

/**
 * Decides the type of each column, and adds a note where the user may have expected another type. Throws if numbers are
 * ambiguous.
 */
export function typedColumns(
  columns: readonly SurveyedColumn[],
  delimiter: string,
  options: RowOptions,
): TypedColumn[] {
  const numbers = columns.flatMap(({ evidence }) => (evidence?.kind === 'number' ? evidence : []));
  const hasPoints = numbers.some(({ only }) => only.point !== undefined);
  // Decide whether a cell such as 3,5 may be a list of integers in this file, instead of a number with a decimal comma.
  // Lists are likely if other numbers in the file have a decimal point. They are also likely if the delimiter is a
  // comma, and no column clearly has decimal commas.
  const mayHaveLists =
    options.decimal === undefined &&
    delimiter !== ';' &&
    (hasPoints || (delimiter === ',' && !numbers.some((column) => column.showsDecimalCommas)));
  const isList = ({ rules, only, rulesOutLists }: ColumnEvidence): boolean =>
    mayHaveLists && rules === 'ordinary' && !rulesOutLists && only.comma !== undefined && only.point === undefined;
  const marksOf = (some: readonly ColumnEvidence[]): Marks => ({
    hasPoints: some.some(({ only }) => only.point !== undefined),
    hasCommas: some.some((column) => column.only.comma !== undefined && !isList(column)),
  });
  const exactMarks = marksOf(numbers.filter((column) => !column.needsTolerance));
  const nulls = options.nullValues?.filter(Boolean) ?? [
    ...new Set(numbers.flatMap(({ markers }) => [...markers.keys()])),
  ];
  const file: FileFacts = { options, delimiter, marks: marksOf(numbers), exactMarks, nulls };

  return columns.map((column) => {
    const { name, type: declared, evidence } = column;
    let verdict: NumberVerdict = {};
    if (evidence?.kind === 'number') {
      // Choose the flag to suggest. If other columns have decimal points, suggest --type, because --decimal comma would
      // turn those columns into text.
      const cure = hasPoints ? typedFlag('type', `${name}=number`) : '--decimal comma';
      verdict = isList(evidence)
        ? { note: `${isText(name, evidence.only.comma!)} That may be a list. If it is a number, add ${cure}.` }
        : numberVerdict(name, evidence, file);
    }
    const { decimal, note } = verdict;
    const takesMarkers = options.nullValues !== undefined || decimal !== undefined || declared === 'number';
    const isBoolean = evidence?.kind === 'boolean' && (takesMarkers || evidence.markers.size === 0);
    const type = declared ?? (decimal !== undefined ? 'number' : isBoolean ? 'boolean' : 'text');
    const notes = [
      note ?? (type === 'text' ? textNote(column, file) : lossNote(column, decimal, file)),
      options.nullValues === undefined ? markerNote(column, type, file) : undefined,
    ];
    const isMarked = takesMarkers && (evidence === undefined || evidence.markers.size > 0);
    // The members are listed one by one, because objects made by spreading get several hidden classes, which slows the
    // loop over all cells.
    const { index, isKey, isOptional, markers } = column;
    return {
      name,
      index,
      isKey,
      isOptional,
      markers,
      evidence,
      type,
      decimal: decimal ?? 'point',
      nulls: isMarked ? column.markers : noMarkers,
      notes: notes.filter((each) => each !== undefined),
    };
  });
}

function numberVerdict(name: string, evidence: ColumnEvidence, file: FileFacts): NumberVerdict {
  const { only, doubt } = evidence;
  const fitting = (decimal: Decimal): NumberVerdict => {
    const other = decimal === 'point' ? 'comma' : 'point';
    const misfit = only[other] ?? (doubt && numberOf(doubt.cell, decimal) === undefined ? doubt : undefined);
    if (misfit === undefined) return { decimal };
    if (evidence.rules === 'declared') {
      throw new RowError(`the numbers in the column ${shown(name)} have several decimal marks: use one`);
    }
    return { note: `${isText(name, misfit)} That is a number only with --decimal ${other}.` };
  };
  const ambiguous = (problem: string): NumberVerdict => {
    // A column with cells such as NA or .5 stays text and gets a note, not an error. Earlier releases loaded it as
    // text, and scripts rely on that.
    if (evidence.needsTolerance) return { note: `The column ${shown(name)} is text, because it ${problem}.` };
    throw new RowError(`the column ${shown(name)} ${problem}`);
  };
  if (only.point !== undefined && only.comma !== undefined) {
    return ambiguous(
      `has ${placed(only.point)} and ${placed(only.comma)}: use one decimal mark, or add ${asText(name)}`,
    );
  }
  const own = file.options.decimal ?? (only.point && 'point') ?? (only.comma && 'comma');
  if (own !== undefined || doubt === undefined) return fitting(own ?? 'point');

  const isSemicolons = file.delimiter === ';';
  // The column's own cells do not reveal its decimal mark, so infer it from the file's other numeric columns. A column
  // without cells such as NA or .5 tries `exactMarks` first, to get the same mark as in earlier releases. Another mark
  // would turn 1.234 into a different number, and so could change the keys of rows that were loaded before.
  for (const { hasPoints, hasCommas } of evidence.needsTolerance ? [file.marks] : [file.exactMarks, file.marks]) {
    if (hasCommas && !hasPoints && isSemicolons) return { decimal: 'comma' };
    if (!hasCommas && (hasPoints || (!isSemicolons && isJsonNumber(doubt.cell)))) return fitting('point');
  }
  return ambiguous(
    `is ambiguous: ${placed(doubt)} may have a decimal mark or a thousands separator. ` +
      `Add --decimal point, --decimal comma or ${asText(name)}`,
  );
}

/**
 * Returns a note that says why a column is text although it looks like numbers. Returns undefined for other columns.
 */
function textNote({ name, isKey, evidence }: SurveyedColumn, file: FileFacts): string | undefined {
  if (evidence?.kind !== 'text' || !evidence.looksLikeNumbers) return undefined;
  const { word, code } = evidence;
  if (word === undefined) {
    return `${isText(name, code!)} If it has numbers and not codes, add ${typedFlag('type', `${name}=number`)}.`;
  }
  // Do not suggest --null-value for a key column, a formatted amount or a long text, because the flag would not help
  // there.
  if (isKey || evidence.hasAmount || word.cell.length > 40) return isText(name, word);
  const flags = nullFlags(file, [...evidence.markers.keys(), word.cell.trim()]);
  return `${isText(name, word)} Add ${flags} if that stands for no value.`;
}

/** Returns a note if reading a column as numbers may lose information, as when the version 1.10 becomes 1.1. */
function lossNote(
  { name, evidence }: SurveyedColumn,
  decimal: Decimal | undefined,
  file: FileFacts,
): string | undefined {
  if (evidence === undefined || evidence.rules === 'declared' || decimal === undefined) return undefined;
  const { only, version, rounded } = evidence;
  const start = `The column ${shown(name)} has numbers`;
  const cure = `add ${asText(name)}.`;
  const isGuess = file.options.decimal === undefined && file.delimiter !== ';';
  if (only.comma !== undefined && isGuess) {
    return `${start}, so ${placed(only.comma)} is ${numberOf(only.comma.cell, 'comma')}. If it is a list, ${cure}`;
  }
  if (version !== undefined && decimal === 'point') {
    return `${start}, so ${placed(version)} equals ${Number(version.cell)}. If it is a code or a version, ${cure}`;
  }
  return rounded && `${start}, and programs that read doubles round ${placed(rounded)}. If that matters, ${cure}`;
}

/** Returns a note on whether the usual null markers in a column became null or stayed text. */
function markerNote({ name, evidence }: SurveyedColumn, type: ColumnType, file: FileFacts): string | undefined {
  if (evidence === undefined || evidence.markers.size === 0) return undefined;
  const found = [...evidence.markers.values()];
  if (type === 'number') {
    const { markerCount } = evidence;
    const cells = markerCount === 1 ? 'one cell is' : `${withCommas(markerCount)} cells are`;
    const examples = `${markerCount > found.length ? 'such as ' : ''}${found.map(placed).join(', ')}`;
    return `In the column ${shown(name)}, ${cells} null: ${examples}. To keep the text, add ${asText(name)}.`;
  }
  const hasNoOtherText = evidence.kind === 'boolean' || evidence.kind === 'empty';
  const marker = found.find(
    ({ cell }) => hasNoOtherText || databaseMarkers.includes(cell) || file.nulls.includes(cell),
  );
  if (marker === undefined) return undefined;
  const cure = `Add ${nullFlags(file, [marker.cell])} if it stands for no value.`;
  return `In the column ${shown(name)}, ${placed(marker)} stays text. ${cure}`;
}

/**
 * Returns the --null-value flags to suggest for `markers`. That flag turns off the default null markers, so the result
 * also lists those already in use.
 */
function nullFlags(file: FileFacts, markers: readonly string[]): string {
  return [...new Set([...file.nulls, ...markers])].map((marker) => typedFlag('null-value', marker)).join(' ');
}

function isText(name: string, { cell, line }: Example): string {
  return `The column ${shown(name)} is text, because line ${line} has ${shown(cell)}.`;
}

function asText(name: string): string {
  return typedFlag('type', `${name}=text`);
}

function placed({ cell, line }: Example): string {
  return `${shown(cell)} on line ${line}`;
}

import { numeric } from '../../formats/csv.ts';
import { compact } from '../../formats/json/text.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { entryColumns, memberCells, type PrintedCells } from './cells.ts';
import type { EntryJson } from './entry-text.ts';
import { escaped } from './escapes.ts';

/**
 * The most fields that get a column. A limit is needed because values that are maps may have different field names in
 * each row.
 */
export const columnsMax = 100;
/**
 * The widest that a cell may be on a terminal. Longer cells are truncated, except numbers. In a pipe or a file, nothing
 * is truncated. There, a cell of more than twice this width sticks out of its column instead of widening it.
 */
const cellWidthMax = 40;
const missing = '-';
const ascii = /^[ -~]*$/;
const wide =
  /^[\p{Emoji_Presentation}\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\uff01-\uff60\u{20000}-\u{3fffd}]|\ufe0f/u;

export interface RowTableOptions {
  /** The paths of the columns. An empty list means every field that any value has. */
  readonly fields: readonly string[];
  readonly isTerminal: boolean;
}

export interface RowTable {
  readonly lines: readonly string[];
  /** The number of fields that got no column. */
  readonly fieldsLeftOut: number;
}

/**
 * Formats entries of the HTTP API as a table, with a column for the key and one for each field. Values that are not
 * objects share one column.
 */
export function rowTable(entries: readonly string[], { fields, isTerminal }: RowTableOptions): RowTable {
  const { names, hasOthers, fieldsLeftOut, cellsOf } = entryColumns(entries, fields, columnsMax);
  const headings = [...names, ...(hasOthers ? ['VALUE'] : [])];
  const columns = [['KEY', ...entries.map(keyOf)], ...columnsOf(headings, entries.map(cellsOf))];
  return { lines: linesOf(columns, isTerminal), fieldsLeftOut };
}

/** Formats groups of the HTTP API as a table, with a column for each of the names. */
export function groupTable(groups: readonly string[], names: readonly string[], isTerminal: boolean): string[] {
  const rows = groups.map((group) => memberCells(group, names));
  return cellTable(names, rows, isTerminal);
}

/** Formats rows of JSON cells as a table. Returns a line with the headings, and a line for each row. */
export function cellTable(headings: readonly string[], rows: readonly PrintedCells[], isTerminal: boolean): string[] {
  return headings.length === 0 ? [] : linesOf(columnsOf(headings, rows), isTerminal);
}

function columnsOf(headings: readonly string[], rows: readonly PrintedCells[]): string[][] {
  return headings.map((heading, at) => {
    const jsons = rows.map((row) => row[at]);
    const others = new Set(jsons.filter((json) => !json?.startsWith('"')));
    return [printable(heading), ...jsons.map((json) => cellOf(json, others))];
  });
}

function linesOf(texts: readonly (readonly string[])[], isTerminal: boolean): string[] {
  const shortened = (cell: string): string => (numeric.test(cell) ? cell : cut(cell, cellWidthMax));
  const columns = texts.map((cells) => aligned(isTerminal ? cells.map(shortened) : cells));
  return columns[0]!.map((_, row) =>
    columns
      .map((cells) => cells[row])
      .join('  ')
      .trimEnd(),
  );
}

export function keyOf(entry: string): string {
  const { key, keyEncoding } = JSON.parse(entry) as EntryJson;
  return escaped(Buffer.from(key, keyEncoding), 'terminal').toString();
}

/**
 * Returns the text of a cell. A string is printed without quotes unless that is ambiguous: if it is blank, is a dash,
 * or equals one of `others`, the non-strings in its column. For example, the string "1" keeps its quotes if the column
 * also has the number 1.
 */
function cellOf(json: string | undefined, others: ReadonlySet<string | undefined>): string {
  if (json === undefined) return missing;
  if (!json.startsWith('"')) return printable(compact(json));
  const text = JSON.parse(json) as string;
  return text.trim() === '' || text === missing || others.has(text) ? printable(json) : printable(text);
}

/**
 * Pads the cells of a column to one width. The first cell is the heading. A column of numbers is aligned to the right.
 */
function aligned(cells: readonly string[]): string[] {
  const widths = cells.map(widthOf);
  const width = widths.reduce((most, each) => (each > 2 * cellWidthMax ? most : Math.max(most, each)), 0);
  const present = cells.slice(1).filter((cell) => cell !== missing && cell !== 'null');
  const isNumeric = present.length > 0 && present.every((cell) => numeric.test(cell));
  return cells.map((cell, row) => {
    const padding = ' '.repeat(Math.max(0, width - widths[row]!));
    return isNumeric ? padding + cell : cell + padding;
  });
}

/** Cuts the text to `width` columns of a terminal. A text that was cut ends with an ellipsis. */
export function cut(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  let kept = '';
  let keptWidth = 0;
  for (const character of charactersOf(text)) {
    keptWidth += wide.test(character) ? 2 : 1;
    if (keptWidth >= width) break;
    kept += character;
  }
  return `${kept}…`;
}

/**
 * Returns how many terminal columns the text takes. Very long text is measured only in part, which still shows that it
 * is too wide for a cell.
 */
export function widthOf(text: string): number {
  if (ascii.test(text)) return text.length;
  return charactersOf(text).reduce((sum, character) => sum + (wide.test(character) ? 2 : 1), 0);
}

let segmenter: Intl.Segmenter | undefined;

/**
 * Splits the first few hundred characters of the text into graphemes. The rest is ignored, because the time of
 * `Intl.Segmenter` grows with the square of the length.
 */
function charactersOf(text: string): string[] {
  segmenter ??= new Intl.Segmenter();
  return Array.from(segmenter.segment(text.slice(0, 10 * cellWidthMax)), ({ segment }) => segment);
}

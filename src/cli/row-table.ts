import { compact, itemsOf, membersOf } from '../formats/json/text.ts';
import { printable } from '../runtime/terminal-text.ts';
import { type EntryJson, memberOf } from './entry-text.ts';
import { escaped } from './escapes.ts';

/** Values that are maps may have other names in each row. */
export const columnsMax = 100;
/** Wider cells are cut on a terminal. Elsewhere they are whole, but other rows are not padded to their width. */
const cellWidthMax = 40;
const missing = '-';
/** Also matches decimals and longs, which a schema shows as text. */
const numeric = /^-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?$/;
const ascii = /^[ -~]*$/;
const wide =
  /^[\p{Emoji_Presentation}\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\uff01-\uff60\u{20000}-\u{3fffd}]|\ufe0f/u;

export interface RowTableOptions {
  /** The paths of the columns. Empty: every field that a value has. */
  readonly fields: readonly string[];
  readonly isTerminal: boolean;
}

export interface RowTable {
  readonly lines: readonly string[];
  /** The number of fields that got no column. */
  readonly fieldsLeftOut: number;
}

/** Entries of the HTTP API as a table: the key, and a column for each field. Values that are not objects get one column. */
export function rowTable(entries: readonly string[], { fields, isTerminal }: RowTableOptions): RowTable {
  const values = entries.map((entry) => memberOf(entry, 'value'));
  const rows = values.map((value) => new Map(value.startsWith('{') ? membersOf(value) : []));
  const names = fields.length > 0 ? fields : [...new Set(rows.flatMap((row) => [...row.keys()]))];
  const shown = fields.length > 0 ? names : names.slice(0, columnsMax);
  const cellsOf = (name: string): string[] =>
    fields.length > 0
      ? values.map((value) => cellOf(valueAt(value, name.split('.'))))
      : rows.map((row) => cellOf(row.get(name)));
  const others = values.map((value) => (value.startsWith('{') ? undefined : value));
  const hasOthers = fields.length === 0 && others.some((value) => value !== undefined);
  const columns = [
    ['KEY', ...entries.map(keyOf)],
    ...shown.map((name) => [printable(name), ...cellsOf(name)]),
    ...(hasOthers ? [['VALUE', ...others.map(cellOf)]] : []),
  ].map((cells) => aligned(isTerminal ? cells.map(cut) : cells));
  const lines = columns[0]!.map((_, row) =>
    columns
      .map((cells) => cells[row])
      .join('  ')
      .trimEnd(),
  );
  return { lines, fieldsLeftOut: names.length - shown.length };
}

function keyOf(entry: string): string {
  const { key, keyEncoding } = JSON.parse(entry) as EntryJson;
  return escaped(Buffer.from(key, keyEncoding), 'terminal').toString();
}

/** A path that leads through an array gives an array of what its items have there. */
function valueAt(json: string | undefined, path: readonly string[]): string | undefined {
  if (json === undefined || path.length === 0) return json;
  if (json.startsWith('{')) return valueAt(new Map(membersOf(json)).get(path[0]!), path.slice(1));
  if (!json.startsWith('[')) return undefined;
  return `[${itemsOf(json).flatMap((item) => valueAt(item, path) ?? [])}]`;
}

function cellOf(json: string | undefined): string {
  if (json === undefined) return missing;
  if (!json.startsWith('"')) return printable(compact(json));
  const text = JSON.parse(json) as string;
  return text.trim() === '' || text === missing ? printable(json) : printable(text);
}

/** The first cell is the heading. A column of numbers is aligned to the right. */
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

function cut(cell: string): string {
  if (numeric.test(cell) || widthOf(cell) <= cellWidthMax) return cell;
  let kept = '';
  for (const character of charactersOf(cell)) {
    if (widthOf(kept + character) >= cellWidthMax) break;
    kept += character;
  }
  return `${kept}…`;
}

/** The columns that the text takes on a terminal. The result for a very long text is too low, but beyond every limit here. */
function widthOf(text: string): number {
  if (ascii.test(text)) return text.length;
  return charactersOf(text).reduce((sum, character) => sum + (wide.test(character) ? 2 : 1), 0);
}

let segmenter: Intl.Segmenter | undefined;

/** Only the start of the text, because the time of a segmenter grows with the square of the length. */
function charactersOf(text: string): string[] {
  segmenter ??= new Intl.Segmenter();
  return Array.from(segmenter.segment(text.slice(0, 10 * cellWidthMax)), ({ segment }) => segment);
}

import type { ParseResult } from 'papaparse';
import { headingOf, keyColumn } from './dump-cells.ts';
import type { FileText } from './file-text.ts';
import { indexOfColumn, lineFeedsIn, RowError, rowCharactersMax, shown, shownList, tooLong } from './row.ts';
import type { RowOptions } from './row-flags.ts';

const delimiters = [',', ';', '\t', '|'];
const titleLinesMax = 50;

export interface CsvRecord {
  readonly line: number;
  readonly cells: string[];
}

export interface Header {
  readonly delimiter: string;
  /** Without empty ones at the end. */
  readonly cells: readonly string[];
  /** The place in the text where the header begins, or the rows if the file has no header. */
  readonly offset: number;
  readonly line: number;
}

/** Returns the complete records of a text, or only the first `preview`. */
type Parse = (text: string, delimiter: string, preview?: number) => ParseResult<string[]>;

let library: Promise<{ readonly default: typeof import('papaparse') }> | undefined;

/** Every start of the program loads this module, and few need the library. */
async function loadParser(): Promise<Parse> {
  library ??= import('papaparse');
  const { Parser } = (await library).default;
  return (text, delimiter, preview = 0) =>
    new Parser({ delimiter, newline: '\n', preview, fastMode: false }).parse(text, 0, true);
}

export function isBlankCell(cell: string): boolean {
  return cell.trim() === '';
}

function filledCount(cells: readonly string[]): number {
  return cells.filter((cell) => !isBlankCell(cell)).length;
}

export function isDumpHeader(cells: readonly string[]): boolean {
  return cells[0] === keyColumn;
}

export function isKeyValueHeader(cells: readonly string[]): boolean {
  return cells.length === 2 && indexOfColumn(cells, 'key') === 0 && indexOfColumn(cells, 'value') === 1;
}

/** The header is the first line that names the key columns. That also tells the delimiter. */
export async function findHeader(start: string, options: RowOptions): Promise<Header> {
  const parse = await loadParser();
  const candidates =
    options.delimiter === undefined ? (options.format === 'tsv' ? ['\t'] : delimiters) : [options.delimiter];
  const lines: Header[][] = [];
  for (let offset = 0; lines.length <= titleLinesMax && offset < start.length; ) {
    const line = lines.length + 1;
    const readings = candidates.map((delimiter): Header => {
      const { data, errors } = parse(start.slice(offset), delimiter, 1);
      const cells = errors.length > 0 ? [] : (data[0] ?? []);
      while (cells.length > 0 && isBlankCell(cells.at(-1)!)) cells.pop();
      return { delimiter, cells, offset, line };
    });
    lines.push(readings.sort((a, b) => filledCount(b.cells) - filledCount(a.cells)));
    offset = start.indexOf('\n', offset) + 1 || start.length;
  }
  const { columns, keys } = options;
  if (columns !== undefined) {
    const fitting = lines.flat().find(({ cells }) => cells.length === columns.length);
    return { delimiter: fitting?.delimiter ?? candidates[0]!, cells: columns, offset: 0, line: 1 };
  }
  const matches = lines.flat().filter(({ cells }) => {
    if (keys.length === 0) return isDumpHeader(cells) || isKeyValueHeader(cells);
    const names = isDumpHeader(cells) ? cells.map((cell) => headingOf(cell).name) : cells;
    return keys.every((key) => indexOfColumn(names, key) >= 0);
  });
  // A title may be the name of the key column alone.
  const header = matches.find(({ cells }) => cells.length > 1 || isDumpHeader(cells)) ?? matches[0];
  if (header !== undefined) {
    // Below two lines that are as wide, a row of data has the column's name by chance.
    const above = lines.slice(0, header.line - 1).slice(-2);
    const isWide = (readings: readonly Header[]): boolean =>
      readings.some(({ delimiter, cells }) => delimiter === header.delimiter && cells.length >= header.cells.length);
    if (above.length < 2 || header.cells.length === 1 || !above.every(isWide)) return header;
  }
  const widest = lines.slice(0, 10).flat();
  const { cells, line } = widest.reduce((a, b) => (filledCount(b.cells) > filledCount(a.cells) ? b : a));
  throw missingKey(keys, cells, line);
}

export function missingKey(keys: readonly string[], names: readonly string[], line?: number): RowError {
  const missing = keys.find((key) => indexOfColumn(names, key) < 0) ?? keys[0];
  const fault =
    missing === undefined
      ? 'add --key with the column that has the keys'
      : `--key names ${shown(missing)}, but the header has no such column`;
  if (line === undefined) return new RowError(`${fault}. --columns has ${shownList(names)}`);
  const advice = 'If the file has no header, name its columns, as in --columns key,value';
  return new RowError(`${fault}. Line ${line} has ${shownList(names)}. ${advice}`);
}

/** The records from the header on, without blank ones. */
export async function* csvRecords(text: FileText, header: Header): AsyncIterable<CsvRecord[]> {
  const parse = await loadParser();
  let toSkip = header.offset;
  let rest = '';
  let { line } = header;
  for await (const whole of text.blocks(() => rest)) {
    const block = whole.slice(toSkip);
    toSkip = Math.max(0, toSkip - whole.length);
    // The parser would take a quote at the end of an incomplete line for a fault.
    const { data, errors, meta } = parse(block.slice(0, block.lastIndexOf('\n') + 1), header.delimiter);
    const [fault] = errors;
    const hasInnerLines = lineFeedsIn(block.slice(0, meta.cursor)) > data.length;
    const records: CsvRecord[] = [];
    for (const cells of fault === undefined ? data : data.slice(0, fault.row)) {
      if (!cells.every(isBlankCell)) records.push({ line, cells });
      line += hasInnerLines ? 1 + lineFeedsIn(cells.join('')) : 1;
    }
    yield records;
    if (fault !== undefined) {
      throw new RowError(`line ${line} has text after a closing quote: write a quote inside a quoted cell twice ("")`);
    }
    rest = block.slice(meta.cursor);
    if (rest.length > rowCharactersMax) throw tooLong(line);
  }
  if (rest !== '') throw new RowError(`line ${line} opens a quote that is never closed: the file may be cut off`);
}

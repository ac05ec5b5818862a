import { parserFor, type QuoteStyle } from './csv-parsers.ts';
import { headingOf, keyColumn } from './dump-cells.ts';
import type { FileText } from './file-text.ts';
import {
  columnSuggestion,
  indexOfColumn,
  lineFeedsIn,
  RowError,
  rowCharactersMax,
  ShapeError,
  shown,
  shownList,
  tooLong,
} from './row.ts';
import type { RowOptions } from './row-flags.ts';

const delimiters = [',', ';', '\t', '|'];
const titleLinesMax = 50;

export interface CsvRecord {
  readonly line: number;
  readonly cells: string[];
}

export interface Header {
  readonly delimiter: string;
  readonly quotes: QuoteStyle;
  /** Whether each delimiter is followed by a space that is not part of the cell. */
  readonly isSpaced?: boolean;
  /**
   * Whether a quote after a space counts as an ordinary character, so that `a, ", ", b` has four cells. This is needed
   * for cells that hold only a ditto mark (").
   */
  readonly splitsSpacedQuotes?: boolean;
  /** The cells of the header, without the empty ones at the end. */
  readonly cells: readonly string[];
  /** The number of cells, including the empty ones at the end. */
  readonly width: number;
  /** The index in the text at which the header begins. If the file has no header, it is the index of the first row. */
  readonly offset: number;
  readonly line: number;
}

export function isBlankCell(cell: string): boolean {
  return cell.trim() === '';
}

/**
 * Returns the cell without surrounding space, and without the quotes that the parser keeps if a cell begins with a
 * space or a BOM.
 */
export function bare(cell: string): string {
  return /^\s+"(.*)"\s*$/s.exec(cell)?.[1]?.replaceAll('""', '"') ?? cell.trim();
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

/**
 * Finds the header, which is normally the first line that names the key columns. It also detects the delimiter, by
 * trying each candidate on that line.
 */
export async function findHeader(start: string, options: RowOptions): Promise<Header> {
  const { quotes = 'double' } = options;
  const parse = await parserFor(quotes);
  const parseSpaced = await parserFor(quotes, true);
  const candidates =
    options.delimiter === undefined ? (options.format === 'tsv' ? ['\t'] : delimiters) : [options.delimiter];
  const nameOf = (cell: string): string => (quotes === 'none' ? cell.trim() : bare(cell));
  const lines: Header[][] = [];
  for (let offset = 0; lines.length <= titleLinesMax && offset < start.length; ) {
    const line = lines.length + 1;
    const readings = candidates.map((delimiter): Header => {
      const [spaced = []] = parseSpaced(start.slice(offset), delimiter, 1).records;
      const later = withoutBlankEnd(spaced).slice(1);
      // `isShown` says whether spaces after this line's delimiters can be taken for padding. In a header, they can.
      // With --columns, the file has no header, so the spaces may be part of the data. They then count as padding only
      // if some cell has a space before its opening quote.
      const isShown =
        options.columns === undefined || (quotes !== 'none' && later.some((cell) => /^ +".*" *$/.test(cell)));
      const isSpaced = isShown && later.length > 0 && later.every((cell) => cell.startsWith(' '));
      const [cells = []] = isSpaced ? [spaced.map(nameOf)] : parse(start.slice(offset), delimiter, 1).records;
      return { delimiter, quotes, isSpaced, cells: withoutBlankEnd(cells), width: cells.length, offset, line };
    });
    lines.push(readings.sort((a, b) => filledCount(b.cells) - filledCount(a.cells)));
    offset = start.indexOf('\n', offset) + 1 || start.length;
  }
  const { columns, keys } = options;
  if (columns !== undefined) {
    const fitting = lines.flat().find(({ cells }) => cells.length === columns.length);
    const delimiter = fitting?.delimiter ?? candidates[0]!;
    const isSpaced = fitting?.isSpaced ?? false;
    return { delimiter, quotes, isSpaced, cells: columns, width: columns.length, offset: 0, line: 1 };
  }
  if (options.rowNumbers) return headerByShape(lines);
  const matches = lines.flat().filter(({ cells }) => {
    if (keys.length === 0) return isDumpHeader(cells) || isKeyValueHeader(cells);
    const names = isDumpHeader(cells) ? cells.map((cell) => headingOf(cell).name) : cells;
    return keys.every((key) => indexOfColumn(names, key) >= 0);
  });
  // If several lines name the key columns, prefer one with several cells. A line with only the key column's name may be
  // a caption above the header.
  const header = matches.find(({ cells }) => cells.length > 1 || isDumpHeader(cells)) ?? matches[0];
  if (header !== undefined) {
    // Captions above a header have fewer cells than the header. So if both lines above `header` have at least as many,
    // reject it: it is a row of data that contains the key columns' names by chance.
    const above = lines.slice(0, header.line - 1).slice(-2);
    const isWide = (readings: readonly Header[]): boolean =>
      readings.some(({ delimiter, cells }) => delimiter === header.delimiter && cells.length >= header.cells.length);
    if (above.length < 2 || header.cells.length === 1 || !above.every(isWide)) return header;
  }
  const { cells, line } = likelyHeader(lines, keys);
  throw missingKey(keys, cells, line);
}

/** Finds the line that an error shows as the header, when no line names the key columns. */
function likelyHeader(lines: readonly (readonly Header[])[], keys: readonly string[]): Header {
  const uncommented = lines.filter(([best]) => best!.cells.length > 0 && !/^(#|\/\/)/.test(best!.cells[0]!));
  const usual = headerByShape(uncommented.length > 0 ? uncommented : lines);
  // Lines that look like comments are candidates too, because a header such as `#id,name` looks like one.
  const isNear = ({ line, delimiter, width, cells }: Header): boolean =>
    line <= usual.line &&
    delimiter === usual.delimiter &&
    width === usual.width &&
    keys.some((key) => columnSuggestion(key, cells) !== '');
  return lines.flat().findLast(isNear) ?? usual;
}

function withoutBlankEnd(cells: readonly string[]): readonly string[] {
  return cells.slice(0, cells.findLastIndex((cell) => !isBlankCell(cell)) + 1);
}

/**
 * Finds the header when there is no key column to look for. It takes the first line that is about as wide as most
 * lines.
 */
function headerByShape(lines: readonly (readonly Header[])[]): Header {
  const filled = lines.filter(([best]) => best!.cells.length > 0);
  if (filled.length === 0) throw new RowError('the file has no header: name its columns, as in --columns name,price');
  const shapes = new Map<string, Header[]>();
  for (const reading of filled.flat().filter(({ width }) => width > 1)) {
    const shape = reading.delimiter + reading.width;
    shapes.set(shape, [...(shapes.get(shape) ?? []), reading]);
  }
  const [usual = []] = [...shapes.values()].sort((a, b) => b.length - a.length || b[0]!.width - a[0]!.width);
  const first = filled[0]![0]!;
  if (usual.length < 2 || usual.length * 3 < filled.length) return first;
  const used = Math.max(...usual.map(({ cells }) => cells.length));
  // Recognize a line as the header even if it has one cell fewer than the rows, so that a later check reports the
  // missing cell to the user. Otherwise the line would be silently skipped, like a caption above the header.
  const isHeader = ({ delimiter, cells, width }: Header): boolean =>
    delimiter === usual[0]!.delimiter && cells.length > 1 && width >= used - 1 && filledCount(cells) * 2 >= used;
  return filled.flat().find(isHeader) ?? first;
}

export function missingKey(keys: readonly string[], names: readonly string[], line?: number): RowError {
  const missing = keys.find((key) => indexOfColumn(names, key) < 0) ?? keys[0];
  const near = missing === undefined || names.includes(missing) ? '' : columnSuggestion(missing, names);
  const fault =
    missing === undefined
      ? 'add --key with the column that has the keys, or --row-numbers.'
      : `--key names ${shown(missing)}, but the header has no such column${near || '.'}`;
  if (line === undefined) return new RowError(`${fault} --columns has ${shownList(names)}`);
  const advice = 'If the file has no header, name its columns, as in --columns key,value';
  return new RowError(`${fault} Line ${line} has ${shownList(names)}. ${advice}`);
}

/** Yields the records from the header on, and leaves out blank ones. */
export async function* csvRecords(text: FileText, header: Header): AsyncIterable<CsvRecord[]> {
  const parse = await parserFor(header.quotes, header.isSpaced && !header.splitsSpacedQuotes);
  let toSkip = header.offset;
  let rest = '';
  let { line } = header;
  for await (const whole of text.blocks(() => rest)) {
    const block = whole.slice(toSkip);
    toSkip = Math.max(0, toSkip - whole.length);
    // Parse only complete lines, because the parser would report a quote at the end of an incomplete line as a fault.
    const { records: data, end, hasFault } = parse(block.slice(0, block.lastIndexOf('\n') + 1), header.delimiter);
    const hasInnerLines = hasFault || lineFeedsIn(block.slice(0, end)) > data.length;
    const records: CsvRecord[] = [];
    for (const cells of data) {
      if (!cells.every(isBlankCell)) records.push({ line, cells });
      line += hasInnerLines ? 1 + lineFeedsIn(cells.join('')) : 1;
    }
    yield records;
    if (hasFault) {
      const advice = 'write a quote inside a quoted cell twice (""). If no cell is quoted, add --quotes none';
      throw new ShapeError(line, `line ${line} has text after a closing quote: ${advice}`);
    }
    rest = block.slice(end);
    if (rest.length > rowCharactersMax) throw tooLong(line);
  }
  if (rest !== '') {
    throw new ShapeError(line, `line ${line} opens a quote that is never closed: the file may be cut off`);
  }
}

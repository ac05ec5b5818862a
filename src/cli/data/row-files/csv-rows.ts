import { compact } from '../../../formats/json/text.ts';
import { unlessUnusual } from './byte-window.ts';
import { booleanOf, ColumnEvidence, type Decimal, numberOf } from './cell-types.ts';
import type { CheckedRows } from './checked-rows.ts';
import { csvBlocks, type RowRules } from './csv-blocks.ts';
import { markersOf, noMarkers, type SurveyedColumn, type TypedColumn, typedColumns } from './csv-columns.ts';
import { type BodyRules, CsvCursor, hasDoubledQuotes, isOrdinary } from './csv-cursor.ts';
import type { QuoteStyle } from './csv-parsers.ts';
import {
  bare,
  type CsvRecord,
  csvRecords,
  findHeader,
  type Header,
  isBlankCell,
  isDumpHeader,
  isKeyValueHeader,
  missingKey,
} from './csv-records.ts';
import { factsCell, type Heading, headingOf, unguarded, valueColumn } from './dump-cells.ts';
import type { FileText } from './file-text.ts';
import { KeySet } from './key-set.ts';
import {
  columnsMax,
  indexOfColumn,
  type Row,
  RowError,
  type RowFacts,
  rowWithoutKey,
  ShapeError,
  shown,
  shownList,
} from './row.ts';
import { rowsOfBlocks } from './row-block.ts';
import { parseFacts } from './row-facts.ts';
import type { RowOptions } from './row-flags.ts';
import { leavesRowsOut, RowSieve } from './row-sieve.ts';

/** The columns of a file, as its header and the flags describe them. */
interface Layout {
  readonly header: Header;
  readonly hasHeader: boolean;
  readonly headings: readonly Heading[];
  /** The indexes of the key columns. The list is empty if the keys are the numbers of the rows. */
  readonly keyIndexes: readonly number[];
  readonly isDump: boolean;
  /** The index of a dump's column with expiry and content type, or -1. */
  readonly factsIndex: number;
  /**
   * Whether the file has only a key column and a value column. The second column is then the whole value, and not one
   * of its fields.
   */
  readonly isKeyValue: boolean;
}

interface Reading {
  readonly rows: CheckedRows;
  /** In TSV, the line of the first row in which a quoted cell spans several lines. */
  readonly joinedLine: number | undefined;
}

/**
 * Validates a CSV or TSV file, and detects its style of quotes and the types of its columns. `start` is the beginning
 * of the file's text.
 */
export async function checkCsv(text: FileText, start: string, options: RowOptions): Promise<CheckedRows> {
  const layout = layoutOf(await findHeader(start, options), options);
  const needsText = layout.isDump || layout.isKeyValue || options.isReadAsText || leavesRowsOut(options);
  if (isOrdinary(layout.header) && !needsText) {
    const ordinary = await unlessUnusual(read(text, start, layout, options, bodyRulesOf(start, layout)));
    if (ordinary !== undefined) return ordinary.rows;
  }
  const usual = await read(text, start, layout, options).catch(shapeFault);
  const isFault = usual instanceof ShapeError;
  if (isFault && layout.header.isSpaced && layout.header.quotes === 'double') {
    const split = { ...layout, header: { ...layout.header, splitsSpacedQuotes: true } };
    if ((await readThrough(bodyOf(text, split)).catch(shapeFault)) === undefined) {
      const { rows } = await read(text, start, split, options);
      const note = `Quotes after a space do not hold a cell together, because of line ${usual.line}. If that is wrong, complete that row.`;
      return { ...rows, notes: [note, ...rows.notes] };
    }
  }
  if (options.quotes !== undefined || layout.isDump) {
    if (isFault) throw usual;
    return usual.rows;
  }
  const line = isFault ? usual.line : usual.joinedLine;
  // List the other styles of quotes to try. For TSV, these include `none`: databases write TSV without quoting, so a
  // quote in the data may have been taken for the start of a cell that spans several rows.
  const others: QuoteStyle[] = isFault ? ['backslash'] : [];
  if (line !== undefined && layout.header.delimiter === '\t') others.push('none');
  let outcome = usual;
  for (const quotes of others) {
    if (quotes === 'none' && hasQuotedHeader(start, layout)) continue;
    const other = { ...layout, header: { ...layout.header, quotes } };
    const fault = await readThrough(bodyOf(text, other)).catch(shapeFault);
    if (fault === undefined) {
      const { rows } = await read(text, start, other, options);
      const meaning = quotes === 'none' ? 'Quotes are read as ordinary characters' : '\\" is read as a quote';
      const note = `${meaning}, because of line ${line}. If that is wrong, add --quotes double.`;
      return { ...rows, notes: [note, ...rows.notes] };
    }
    // The style of quotes that reads furthest without a fault is most likely the one that the file uses.
    if (outcome instanceof ShapeError && fault.line > outcome.line) {
      outcome = new ShapeError(fault.line, `${outcome.message}. With --quotes ${quotes}, ${fault.message}`);
    }
  }
  if (outcome instanceof ShapeError) throw outcome;
  return outcome.rows;
}

function shapeFault(error: unknown): ShapeError {
  if (error instanceof ShapeError) return error;
  throw error;
}

function hasQuotedHeader(start: string, { header, hasHeader }: Layout): boolean {
  return hasHeader && /(?:^|\t)"/.test(start.slice(header.offset, start.indexOf('\n', header.offset)));
}

async function readThrough(batches: AsyncIterable<unknown>): Promise<undefined> {
  for await (const _ of batches);
}

/** Checks all rows. With `inBytes`, it reads the file as bytes, and makes strings only of unusual cells. */
async function read(
  text: FileText,
  start: string,
  layout: Layout,
  options: RowOptions,
  inBytes?: BodyRules,
): Promise<Reading> {
  const { header, headings, keyIndexes, isDump } = layout;
  const surveyed = headings.map(({ name, type, isOptional }, index): SurveyedColumn => {
    const isKey = keyIndexes.includes(index);
    const markers = isKey || isDump ? noMarkers : markersOf(type, options);
    const rules = type === 'number' ? 'declared' : isKey || isDump ? 'exact' : 'ordinary';
    const evidence = type === undefined || type === 'number' ? new ColumnEvidence(rules, markers) : undefined;
    return { name, type, isOptional, index, isKey, markers, evidence };
  });
  const survey = new Survey(layout, surveyed, options.decimal);
  let body = (): AsyncIterable<CsvRecord[]> => bodyOf(text, layout);
  let sieve: RowSieve | undefined;
  // Rows are left out before the survey, so that they do not decide the types of columns.
  if (leavesRowsOut(options)) {
    sieve = new RowSieve(options, false);
    body = await sieve.sift(body, (record) => {
      survey.noteJoinedLines(record);
      const { cells } = record;
      return blankKeyIndex(cells, layout) === undefined
        ? JSON.stringify(keyIndexes.map((index) => textOf(cells[index]!, isDump)))
        : undefined;
    });
  }
  if (inBytes === undefined) {
    for await (const records of body()) {
      for (const record of records) survey.add(record);
      options.onProgress?.(survey.count);
    }
  } else {
    const cursor = new CsvCursor(inBytes);
    for await (const _ of cursor.window.moves(text, false)) {
      survey.addAll(cursor);
      options.onProgress?.(survey.count);
    }
  }
  const { lengthMax, joinedLine } = survey;
  const isComposite = keyIndexes.length > 1;
  let { keys } = survey;

  const columns = typedColumns(surveyed, header.delimiter, options);
  const keyColumns = keyIndexes.map((index) => columns[index]!);
  const valueColumns = columns.filter(({ index, evidence }) => {
    if (index === layout.factsIndex || (index === 0 && (isDump || layout.isKeyValue))) return false;
    return isDump || !isBlankCell(header.cells[index] ?? '') || evidence?.kind !== 'empty' || evidence.markerCount > 0;
  });
  const keyOf = keyColumns.length === 0 ? undefined : keyWriter(keyColumns, isDump);
  const valueIndex = layout.factsIndex === 1 ? 2 : 1;
  const jsonOf = layout.isKeyValue
    ? ({ cells, line }: CsvRecord): string => cellJson(columns[valueIndex]!, cells[valueIndex]!, line, isDump)
    : objectWriter(valueColumns, isDump);
  // Read the file again to collect its keys, if they are composite or are numbers other than plain integers. The text
  // of such keys depends on the column types, which were not known during the first reading.
  if (keyOf !== undefined && (isComposite || (keyColumns[0]!.type === 'number' && !keyColumns[0]!.evidence!.isPlain))) {
    keys = new KeySet(isComposite);
    if (options.repeatedKeys !== undefined) {
      sieve = new RowSieve(options, isComposite, sieve?.leftOut);
      body = await sieve.sift(body, keyOf);
    }
    if (inBytes === undefined) {
      for await (const records of body()) {
        for (const record of records) keys.add(keyOf(record), record.line);
      }
    } else {
      const cursor = new CsvCursor(inBytes);
      for await (const _ of cursor.window.moves(text, true)) {
        while (cursor.next()) keys.add(keyOf(cursor.record(keyIndexes)), cursor.line);
      }
    }
  }
  const hasTitle = /[^\s,;]/.test(start.slice(0, header.offset));
  const notes = hasTitle ? [`The header is on line ${header.line}. The lines above it are left out.`] : [];
  // With --row-numbers there is no key column to look for, so a number in the header is the only sign that the file may
  // have no header.
  const numeral = header.cells.find((cell) => numberOf(cell, 'point') !== undefined);
  if (options.rowNumbers && layout.hasHeader && numeral !== undefined) {
    const cure = 'If it is a row, name the columns, as in --columns name,price.';
    notes.push(`Line ${header.line} is read as the header, although it has the number ${shown(numeral)}. ${cure}`);
  }
  for (const column of isDump ? [] : valueColumns) {
    // Tell the user about a column that has cells but no name. Such cells may come from a value that contains the
    // delimiter and was not quoted.
    if (column.index >= header.cells.length) {
      notes.push(`Column ${column.index + 1} has cells but no name, so it is called ${shown(column.name)}.`);
    }
    notes.push(...column.notes);
  }
  const rows: CheckedRows = {
    columns: valueColumns.map(({ name, type }) => ({ name, type })),
    keyColumns: keyColumns.map(({ name }) => name),
    notes,
    // In JSON, an escaped character takes at most six bytes. The `+ 2` covers the quotes and punctuation of each
    // member.
    bytesMax: 6 * headings.reduce((sum, { name }) => sum + name.length + 2, lengthMax),
    keys,
    leftOut: sieve?.leftOut,
    async *rows(): AsyncIterable<readonly Row[]> {
      let number = 0;
      for await (const records of body()) {
        if (records.length === 0) continue;
        yield records.map((record) => ({
          line: record.line,
          key: keyOf?.(record) ?? String(++number),
          json: jsonOf(record),
          ...factsOf(record, layout),
        }));
      }
    },
  };
  if (inBytes === undefined) return { rows, joinedLine };
  const rules: RowRules = {
    keyColumns,
    valueColumns,
    keyOf: (cursor, number) => keyOf?.(cursor.record(keyIndexes)) ?? String(number),
    jsonOf: (column, cell, line) => cellJson(column, cell, line, false),
  };
  const blocks = () => csvBlocks(text, new CsvCursor(inBytes), rules);
  return { rows: { ...rows, blocks, rows: () => rowsOfBlocks(blocks()) }, joinedLine };
}

/** The first reading of a file. It checks keys and declared types, and collects evidence for the other types. */
class Survey {
  readonly keys: KeySet;
  count = 0;
  /** An upper bound on the characters in a row. It is Infinity if a key has a zero byte. */
  lengthMax = 0;
  joinedLine: number | undefined;
  readonly #layout: Layout;
  readonly #columns: readonly SurveyedColumn[];
  readonly #toVerify: readonly SurveyedColumn[];
  readonly #decimal: Decimal | undefined;

  constructor(layout: Layout, columns: readonly SurveyedColumn[], decimal: Decimal | undefined) {
    this.keys = new KeySet(layout.keyIndexes.length > 1);
    this.#layout = layout;
    this.#columns = columns;
    this.#toVerify = columns.filter(({ type }) => type !== undefined && type !== 'text');
    this.#decimal = decimal;
  }

  add(record: CsvRecord): void {
    const { line, cells } = record;
    const columns = this.#columns;
    this.count += 1;
    this.#addKey(record);
    factsOf(record, this.#layout);
    let length = 0;
    for (let index = 0; index < columns.length; index += 1) {
      columns[index]!.evidence?.add(cells[index]!, line);
      length += cells[index]!.length;
    }
    if (length > this.lengthMax) this.lengthMax = length;
    for (const column of this.#toVerify) verify(column, cells[column.index]!, line, this.#decimal);
    this.noteJoinedLines(record);
  }

  noteJoinedLines({ line, cells }: CsvRecord): void {
    if (this.#layout.header.delimiter === '\t' && cells.some((cell) => cell.includes('\n'))) this.joinedLine ??= line;
  }

  /** Adds the rows of the cursor's window. */
  addAll(cursor: CsvCursor): void {
    const { starts, ends, flags } = cursor;
    const { bytes } = cursor.window;
    const columns = this.#columns;
    const { keyIndexes } = this.#layout;
    const key = keyIndexes.length === 1 ? keyIndexes[0]! : -1;
    while (cursor.next()) {
      const { line } = cursor;
      this.count += 1;
      if (key >= 0 && flags[key] === 0 && cursor.isFilled(key)) {
        this.keys.addAscii(bytes, starts[key]!, ends[key]!, line);
      } else this.#addKey(cursor.record(keyIndexes));
      let length = 0;
      for (let index = 0; index < columns.length; index += 1) {
        const { evidence } = columns[index]!;
        const start = starts[index]!;
        const end = ends[index]!;
        length += end - start;
        if (evidence === undefined) continue;
        if (flags[index]! & hasDoubledQuotes || !evidence.addUsual(bytes, start, end)) {
          evidence.add(cursor.cell(index), line);
        }
      }
      if (length > this.lengthMax) this.lengthMax = length;
      for (const column of this.#toVerify) verify(column, cursor.cell(column.index), line, this.#decimal);
    }
    this.keys.settle();
  }

  #addKey({ line, cells }: CsvRecord): void {
    const { keyIndexes, headings, isDump } = this.#layout;
    const blank = blankKeyIndex(cells, this.#layout);
    if (blank !== undefined) throw rowWithoutKey(line, headings[blank]!.name);
    const key = keyIndexes.length === 0 ? String(this.count) : textOf(cells[keyIndexes[0]!]!, isDump);
    if (keyIndexes.length <= 1) this.keys.add(key, line);
    if (key.includes('\0')) this.lengthMax = Number.POSITIVE_INFINITY;
  }
}

function factsOf({ cells, line }: CsvRecord, { factsIndex }: Layout): RowFacts | undefined {
  return factsIndex < 0 || isBlankCell(cells[factsIndex]!) ? undefined : parseFacts(cells[factsIndex]!, line);
}

/** Returns the index of the first key column that is empty in a row. */
function blankKeyIndex(cells: readonly string[], { keyIndexes, isDump }: Layout): number | undefined {
  return keyIndexes.find((index) => isBlankCell(cells[index]!) || (isDump && cells[index] === "'"));
}

function layoutOf(header: Header, options: RowOptions): Layout {
  const { cells } = header;
  if (cells.length > columnsMax) throw new RowError(`the header has more than ${columnsMax} columns: remove some`);
  const hasHeader = options.columns === undefined;
  const isDump = hasHeader && isDumpHeader(cells);
  const headings = cells.map(
    (cell, index): Heading =>
      isDump ? headingOf(cell) : { name: cell.trim() || `column${index + 1}`, type: undefined, isOptional: false },
  );
  const names = headings.map(({ name }) => name);
  const factsIndex = isDump ? cells.indexOf(factsCell) : -1;
  // `parseFacts` checks these cells, and has a better message than the check of a JSON column.
  if (factsIndex >= 0) headings[factsIndex] = { ...headings[factsIndex]!, type: 'text' };
  const repeated = names.find((name, index) => names.indexOf(name) < index && index !== factsIndex);
  if (repeated !== undefined) {
    throw new RowError(`the header on line ${header.line} has the column ${shown(repeated)} twice: rename one`);
  }
  const { rowNumbers, nullValues } = options;
  if (isDump && (rowNumbers || nullValues !== undefined)) {
    const flag = rowNumbers ? '--row-numbers' : '--null-value';
    throw new RowError(`the file is a dump, which has its own keys and nulls: leave out ${flag}`);
  }
  const isPairs = options.keys.length === 0 && !rowNumbers && isKeyValueHeader(cells);
  while (!isDump && !isPairs && names.length < Math.min(header.width, columnsMax)) {
    let name = `column${names.length + 1}`;
    while (names.includes(name)) name += '_';
    names.push(name);
    headings.push({ name, type: undefined, isOptional: false });
  }
  const keyIndexes =
    options.keys.length === 0 && (isDump || isPairs) ? [0] : options.keys.map((key) => indexOfColumn(names, key));
  if ((keyIndexes.length === 0 && !rowNumbers) || keyIndexes.includes(-1)) throw missingKey(options.keys, names);
  if (new Set(keyIndexes).size < keyIndexes.length) throw new RowError('--key names a column twice: remove one');
  if (isDump || isPairs) headings[0] = { ...headings[0]!, type: 'text' };
  for (const [name, type] of options.types ?? []) {
    const index = indexOfColumn(names, name);
    if (index < 0) throw new RowError(`--type names ${shown(name)}, but the columns are ${shownList(names)}`);
    headings[index] = { ...headings[index]!, type };
  }
  const width = factsIndex < 0 ? names.length : names.length - 1;
  const isKeyValue = isPairs || (isDump && width === 2 && names.includes(valueColumn));
  return { header, hasHeader, headings, keyIndexes, isDump, factsIndex, isKeyValue };
}

/** Yields the records below the header, each with a cell for every column. */
async function* bodyOf(text: FileText, layout: Layout): AsyncIterable<CsvRecord[]> {
  const isRow = rowTestOf(layout);
  for await (const records of csvRecords(text, layout.header)) yield records.filter(isRow);
}

function bodyRulesOf(start: string, layout: Layout): BodyRules {
  const { header, headings } = layout;
  const isRow = rowTestOf(layout);
  return {
    header,
    startByte: Buffer.byteLength(start.slice(0, header.offset)),
    width: headings.length,
    isRow: (record) => !record.cells.every(isBlankCell) && isRow(record),
  };
}

/**
 * Returns a function that says whether a record is a row, and not a header. It gives a row a cell for every column, and
 * throws if the row has too few or too many.
 */
function rowTestOf(layout: Layout): (record: CsvRecord) => boolean {
  const { header, hasHeader, isDump } = layout;
  const { isSpaced } = header;
  const width = layout.headings.length;
  // `header.cells` ends with the last named column. A row must have all of those cells, but may leave out the unnamed
  // columns after them.
  const widthMin = header.cells.length;
  const names = header.cells.map((cell) => bare(header.quotes === 'none' && isSpaced ? ` ${cell}` : cell));
  // A concatenation of several files repeats the header, which may begin with a BOM.
  const isHeader = ({ line, cells }: CsvRecord): boolean =>
    line === header.line ||
    (!isDump && widthMin > 1 && names.every((name, index) => bare(cells[index] ?? '') === name));
  const mayBeHeader = ({ line, cells: [, second] }: CsvRecord): boolean =>
    line === header.line || (isSpaced ? bare(second ?? '') === names[1] : second === header.cells[1]);
  return (record) => {
    if (hasHeader && mayBeHeader(record) && isHeader(record)) return false;
    const { line, cells } = record;
    if (cells.length !== width && (cells.length < widthMin || !cells.slice(width).every(isBlankCell))) {
      const advice =
        cells.length < width
          ? 'complete or remove the row'
          : `put cells that have ${shown(header.delimiter)} in quotes`;
      const count = cells.length === 1 ? 'one cell' : `${cells.length} cells`;
      throw new ShapeError(line, `line ${line} has ${count}, but the file has ${width} columns: ${advice}`);
    }
    while (cells.length < width) cells.push('');
    if (isSpaced) for (let index = 0; index < width; index += 1) cells[index] = bare(cells[index]!);
    return true;
  };
}

/** Throws a `RowError` unless the cell is valid for its column's declared type. */
function verify({ name, type, markers }: SurveyedColumn, cell: string, line: number, given: Decimal | undefined): void {
  const decimal = given ?? (numberOf(cell, 'point') === undefined ? 'comma' : 'point');
  cellJson({ name, type: type!, decimal, nulls: markers }, cell, line, false);
}

function textOf(cell: string, isDump: boolean): string {
  return isDump ? unguarded(cell) : cell;
}

function cellJson(
  { name, type, decimal, nulls }: Pick<TypedColumn, 'name' | 'type' | 'decimal' | 'nulls'>,
  cell: string,
  line: number,
  isDump: boolean,
): string {
  if (cell === '' || (nulls.size > 0 && nulls.has(cell.trim()))) return 'null';
  if (type === 'text') return JSON.stringify(textOf(cell, isDump));
  const json = type === 'number' ? numberOf(cell, decimal) : type === 'boolean' ? booleanOf(cell) : validJson(cell);
  if (json !== undefined) return json;
  if (isBlankCell(cell)) return 'null';
  const fault = `line ${line} has ${shown(cell)} in the column ${shown(name)}, whose type is ${type}`;
  throw new RowError(`${fault}: correct the cell, name it with --null-value, or set another type with --type`);
}

function validJson(cell: string): string | undefined {
  try {
    JSON.parse(cell);
  } catch {
    return undefined;
  }
  return compact(cell);
}

function objectWriter(columns: readonly TypedColumn[], isDump: boolean): (record: CsvRecord) => string {
  const labels = columns.map(({ name }) => `${JSON.stringify(name)}:`);
  const laterLabels = labels.map((label) => `,${label}`);
  return ({ cells, line }) => {
    let members = '';
    for (let at = 0; at < columns.length; at += 1) {
      const column = columns[at]!;
      const cell = cells[column.index]!;
      if (cell === '' && column.isOptional) continue;
      members += (members === '' ? labels : laterLabels)[at]! + cellJson(column, cell, line, isDump);
    }
    return `{${members}}`;
  };
}

function keyWriter(columns: readonly TypedColumn[], isDump: boolean): (record: CsvRecord) => string {
  if (columns.length > 1) return objectWriter(columns, isDump);
  const { index, type, decimal } = columns[0]!;
  return ({ cells }) => (type === 'number' ? numberOf(cells[index]!, decimal)! : textOf(cells[index]!, isDump));
}

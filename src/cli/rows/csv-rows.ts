import { compact } from '../../formats/json/text.ts';
import { booleanOf, ColumnEvidence, type Decimal, decimalOf, numberOf } from './cell-types.ts';
import type { CheckedRows } from './checked-rows.ts';
import {
  type CsvRecord,
  csvRecords,
  findHeader,
  type Header,
  isBlankCell,
  isDumpHeader,
  isKeyValueHeader,
  missingKey,
} from './csv-records.ts';
import { type Heading, headingOf, unguarded, valueColumn } from './dump-cells.ts';
import type { FileText } from './file-text.ts';
import { KeySet } from './key-set.ts';
import { type ColumnType, columnsMax, indexOfColumn, type Row, RowError, shown, shownList } from './row.ts';
import type { RowOptions } from './row-flags.ts';

/** What the header and the flags say about the columns. */
interface Layout {
  readonly header: Header;
  readonly hasHeader: boolean;
  readonly headings: readonly Heading[];
  readonly keyIndexes: readonly number[];
  readonly isDump: boolean;
  /** The second column has the whole value. */
  readonly isKeyValue: boolean;
  /** A space follows each delimiter, and is not part of the cell. */
  readonly isSpaced: boolean;
}

interface TypedColumn extends Heading {
  readonly index: number;
  readonly type: ColumnType;
  readonly decimal: Decimal;
}

/** Checks CSV or TSV, and finds the types of its columns. */
export async function checkCsv(text: FileText, start: string, options: RowOptions): Promise<CheckedRows> {
  const layout = layoutOf(await findHeader(start, options), options);
  const { header, headings, keyIndexes, isDump } = layout;
  const evidence = headings.map(({ type }) =>
    type === undefined || type === 'number' ? new ColumnEvidence(type === 'number') : undefined,
  );
  const toVerify = headings.flatMap(({ type }, index) => (type === undefined || type === 'text' ? [] : index));
  const isComposite = keyIndexes.length > 1;
  let keys = new KeySet(isComposite);
  let count = 0;
  let lengthMax = 0;
  for await (const records of bodyOf(text, layout)) {
    for (const { line, cells } of records) {
      for (const index of keyIndexes) {
        if (!isBlankCell(cells[index]!) && !(isDump && cells[index] === "'")) continue;
        throw new RowError(`line ${line} has no key: fill in its ${shown(headings[index]!.name)}, or remove the row`);
      }
      if (!isComposite) keys.add(textOf(cells[keyIndexes[0]!]!, isDump), line);
      let length = cells[keyIndexes[0]!]!.includes('\0') ? Number.POSITIVE_INFINITY : 0;
      for (let index = 0; index < evidence.length; index += 1) {
        evidence[index]?.add(cells[index]!, line);
        length += cells[index]!.length;
      }
      if (length > lengthMax) lengthMax = length;
      for (const index of toVerify) verify(headings[index]!, cells[index]!, line, options.decimal);
    }
    count += records.length;
    options.onProgress?.(count);
  }

  const columns = typedColumns(layout, evidence, options.decimal);
  const keyColumns = keyIndexes.map((index) => columns[index]!);
  const valueColumns = columns.filter(({ index }) => {
    if (index === 0 && (isDump || layout.isKeyValue)) return false;
    return isDump || !isBlankCell(header.cells[index]!) || evidence[index]?.kind !== 'empty';
  });
  const keyOf = keyWriter(keyColumns, isDump);
  const jsonOf = layout.isKeyValue
    ? ({ cells, line }: CsvRecord): string => cellJson(columns[1]!, cells[1]!, line, isDump)
    : objectWriter(valueColumns, isDump);
  // These keys depend on types, which are only known now.
  if (isComposite || (keyColumns[0]!.type === 'number' && !evidence[keyIndexes[0]!]!.isPlain)) {
    keys = new KeySet(isComposite);
    for await (const records of bodyOf(text, layout)) {
      for (const record of records) keys.add(keyOf(record), record.line);
    }
  }
  const hasTitle = /[^\s,;]/.test(start.slice(0, header.offset));
  const notes = hasTitle ? [`The header is on line ${header.line}. The lines above it are left out.`] : [];
  for (const { name, index, type } of isDump ? [] : valueColumns) {
    const spoiler = type === 'text' ? evidence[index]?.spoiler : undefined;
    if (spoiler === undefined) continue;
    notes.push(`The column ${shown(name)} is text, because line ${spoiler.line} has ${shown(spoiler.cell)}.`);
  }
  return {
    columns: valueColumns.map(({ name, type }) => ({ name, type })),
    keyColumns: keyColumns.map(({ name }) => name),
    notes,
    // An escape has six bytes, and so have the quotes and marks around a member.
    bytesMax: 6 * headings.reduce((sum, { name }) => sum + name.length + 2, lengthMax),
    keys,
    async *rows(): AsyncIterable<readonly Row[]> {
      for await (const records of bodyOf(text, layout)) {
        if (records.length === 0) continue;
        yield records.map((record) => ({ line: record.line, key: keyOf(record), json: jsonOf(record) }));
      }
    },
  };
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
  const repeated = names.find((name, index) => names.indexOf(name) < index);
  if (repeated !== undefined) {
    throw new RowError(`the header on line ${header.line} has the column ${shown(repeated)} twice: rename one`);
  }
  const isPairs = options.keys.length === 0 && isKeyValueHeader(cells);
  const keyIndexes =
    options.keys.length === 0 && (isDump || isPairs) ? [0] : options.keys.map((key) => indexOfColumn(names, key));
  if (keyIndexes.length === 0 || keyIndexes.includes(-1)) throw missingKey(options.keys, names);
  if (new Set(keyIndexes).size < keyIndexes.length) throw new RowError('--key names a column twice: remove one');
  if (isDump || isPairs) headings[0] = { ...headings[0]!, type: 'text' };
  for (const [name, type] of options.types ?? []) {
    const index = indexOfColumn(names, name);
    if (index < 0) throw new RowError(`--type names ${shown(name)}, but the columns are ${shownList(names)}`);
    headings[index] = { ...headings[index]!, type };
  }
  const isKeyValue = isPairs || (isDump && names.length === 2 && names[1] === valueColumn);
  const isSpaced = hasHeader && cells.length > 1 && cells.slice(1).every((cell) => cell.startsWith(' '));
  return { header, hasHeader, headings, keyIndexes, isDump, isKeyValue, isSpaced };
}

/** The records below the header, each with a cell for every column. */
async function* bodyOf(text: FileText, { header, hasHeader, isDump, isSpaced }: Layout): AsyncIterable<CsvRecord[]> {
  const width = header.cells.length;
  // Files that were joined repeat their header, and its BOM.
  const isHeader = ({ line, cells }: CsvRecord): boolean =>
    line === header.line ||
    (!isDump && width > 1 && header.cells.every((name, index) => bare(cells[index] ?? '') === bare(name)));
  const second = header.cells[1];
  for await (const all of csvRecords(text, header)) {
    const records = all.filter(
      (record) => !(hasHeader && (record.line === header.line || record.cells[1] === second) && isHeader(record)),
    );
    for (const { line, cells } of records) {
      if (cells.length !== width && (cells.length < width || !cells.slice(width).every(isBlankCell))) {
        const advice =
          cells.length < width
            ? 'complete or remove the row'
            : `put cells that have ${shown(header.delimiter)} in quotes`;
        const count = cells.length === 1 ? 'one cell' : `${cells.length} cells`;
        throw new RowError(`line ${line} has ${count}, but the file has ${width} columns: ${advice}`);
      }
      if (isSpaced) for (let index = 0; index < width; index += 1) cells[index] = bare(cells[index]!);
    }
    yield records;
  }
}

/** The parser keeps the quotes of a cell that begins with a space or a BOM. */
function bare(cell: string): string {
  return /^\s+"(.*)"\s*$/s.exec(cell)?.[1]?.replaceAll('""', '"') ?? cell.trim();
}

function typedColumns(
  { header, headings }: Layout,
  evidence: ReadonlyArray<ColumnEvidence | undefined>,
  given: Decimal | undefined,
): TypedColumn[] {
  const numbers = evidence.filter((column): column is ColumnEvidence => column?.kind === 'number');
  const context = { decimal: given, delimiter: header.delimiter, columns: numbers };
  return headings.map(({ name, type: declared, isOptional }, index) => {
    const column = evidence[index];
    const decimal = column?.kind === 'number' ? decimalOf(name, column, context) : undefined;
    if (declared === 'number' && column?.kind === 'number' && decimal === undefined) {
      throw new RowError(`the numbers in the column ${shown(name)} have several decimal marks: use one`);
    }
    const found = decimal !== undefined ? 'number' : column?.kind === 'boolean' ? 'boolean' : 'text';
    return { name, index, isOptional, type: declared ?? found, decimal: decimal ?? 'point' };
  });
}

/** Throws unless the cell fits the type that was declared. */
function verify({ name, type }: Heading, cell: string, line: number, given: Decimal | undefined): void {
  const decimal = given ?? (numberOf(cell, 'point') === undefined ? 'comma' : 'point');
  cellJson({ name, type: type!, decimal }, cell, line, false);
}

function textOf(cell: string, isDump: boolean): string {
  return isDump ? unguarded(cell) : cell;
}

function cellJson(
  { name, type, decimal }: Pick<TypedColumn, 'name' | 'type' | 'decimal'>,
  cell: string,
  line: number,
  isDump: boolean,
): string {
  if (cell === '') return 'null';
  if (type === 'text') return JSON.stringify(textOf(cell, isDump));
  const json = type === 'number' ? numberOf(cell, decimal) : type === 'boolean' ? booleanOf(cell) : validJson(cell);
  if (json !== undefined) return json;
  if (isBlankCell(cell)) return 'null';
  const fault = `line ${line} has ${shown(cell)} in the column ${shown(name)}, whose type is ${type}`;
  throw new RowError(`${fault}: correct the cell, or set another type with --type`);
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

import { guarded, resultLine, textCell } from '../../../formats/csv.ts';
import { compact } from '../../../formats/json/text.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { entryColumns, memberCells, type PrintedCells } from '../../print/cells.ts';
import type { EntryJson } from '../../print/entry-text.ts';
import { escaped } from '../../print/escapes.ts';
import type { Output } from '../../print/output.ts';
import { columnsMax, groupTable, keyOf, rowTable } from '../../print/row-table.ts';
import { misfitWarner } from '../key-flags.ts';
import { keyColumn, valueColumn } from '../row-files/dump-cells.ts';
import { columnsMax as csvColumnsMax } from '../row-files/row.ts';
import type { Question } from './question.ts';

/** A result as text for people: its lines, and the notes about it. */
export interface Shown {
  readonly lines: readonly string[];
  readonly notes: readonly string[];
}

/** The columns of CSV that come before those of the fields. */
export interface LeadingColumns {
  namesBeside(fields: readonly string[]): readonly string[];
  cellsOf(entry: string): readonly string[];
}

const linesPerWrite = 1_000;
const keyColumns: LeadingColumns = {
  namesBeside: () => [keyColumn],
  cellsOf(entry) {
    const { key, keyEncoding } = JSON.parse(entry) as EntryJson;
    return [textCell(keyEncoding === undefined ? key : keyOf(entry))];
  },
};

export function tableOf({ kind, columns }: Question, items: readonly string[], isTerminal: boolean): Shown {
  if (kind === 'count') return { lines: items, notes: [] };
  if (kind === 'groups') return { lines: groupTable(items, columns, isTerminal), notes: [] };
  const { lines, fieldsLeftOut } = rowTable(items, { fields: columns, isTerminal });
  const advice = `The table has only the first ${columnsMax} fields. Choose others with --fields, or use --json.`;
  const notes = fieldsLeftOut > 0 ? [advice] : [];
  const warnOfMisfit = misfitWarner((note) => notes.push(note));
  for (const item of items) warnOfMisfit(JSON.parse(item) as EntryJson);
  return { lines, notes };
}

/**
 * Returns the header and the rows as lines of CSV, each with its line feed. Throws a `FatalError` if there are too many
 * columns.
 */
export function csvOf({ kind, columns }: Question, items: readonly string[]): string[] {
  if (kind === 'count') return [resultLine(columns), ...items.map((count) => resultLine([count]))];
  if (kind === 'groups') {
    return [
      resultLine(columns.map(guarded)),
      ...items.map((group) => resultLine(textsOf(memberCells(group, columns)))),
    ];
  }
  const { header, lineOf } = entryCsv(items, columns);
  return [header, ...items.map(lineOf)];
}

/** Chooses the columns of CSV for entries such as these. Throws a `FatalError` if there are too many. */
export function entryCsv(
  entries: readonly string[],
  fields: readonly string[],
  leading = keyColumns,
): { readonly header: string; lineOf(entry: string): string } {
  const { names, hasOthers, fieldsLeftOut, cellsOf } = entryColumns(entries, fields, csvColumnsMax);
  if (fieldsLeftOut > 0) throw tooManyFields();
  return {
    header: resultLine([...leading.namesBeside(names), ...names.map(guarded), ...(hasOthers ? [valueColumn] : [])]),
    lineOf: (entry) => resultLine([...leading.cellsOf(entry), ...textsOf(cellsOf(entry))]),
  };
}

export function tooManyFields(): FatalError {
  return new FatalError(`the values have more than ${csvColumnsMax} fields: choose some with --fields, or use --json`);
}

/** Prints lines of CSV. Without a BOM, Excel does not read a file as UTF-8. */
export async function printCsv(
  lines: readonly string[],
  output: Output,
  needsBom = lines.some((line) => Buffer.byteLength(line) > line.length),
): Promise<void> {
  if (!output.isTerminal && needsBom) await output.write('\ufeff');
  for (let at = 0; at < lines.length; at += linesPerWrite) {
    const text = lines.slice(at, at + linesPerWrite).join('');
    await output.write(output.isTerminal ? escaped(Buffer.from(text), 'terminal', '\n\t') : text);
  }
}

export function textsOf(cells: PrintedCells): string[] {
  return cells.map((json = 'null') => {
    if (json.startsWith('"')) return textCell(JSON.parse(json) as string);
    return json === 'null' ? '' : compact(json);
  });
}

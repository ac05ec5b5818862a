import { guarded, resultLine, textCell } from '../../../formats/csv.ts';
import { compact } from '../../../formats/json/text.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { type Cells, entryColumns, memberCells } from '../../print/cells.ts';
import type { EntryJson } from '../../print/entry-text.ts';
import { columnsMax, groupTable, keyOf, rowTable } from '../../print/row-table.ts';
import { keyColumn, valueColumn } from '../row-files/dump-cells.ts';
import { columnsMax as csvColumnsMax } from '../row-files/row.ts';
import type { Question } from './question.ts';

/** A result as text for people: its lines, and the notes about it. */
export interface Shown {
  readonly lines: readonly string[];
  readonly notes: readonly string[];
}

export function tableOf({ kind, columns }: Question, items: readonly string[], isTerminal: boolean): Shown {
  if (kind === 'count') return { lines: items, notes: [] };
  if (kind === 'groups') return { lines: groupTable(items, columns, isTerminal), notes: [] };
  const { lines, fieldsLeftOut } = rowTable(items, { fields: columns, isTerminal });
  const advice = `The table has only the first ${columnsMax} fields. Choose others with --fields, or use --json.`;
  return { lines, notes: fieldsLeftOut > 0 ? [advice] : [] };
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
  const { names, hasOthers, fieldsLeftOut, cellsOf } = entryColumns(items, columns, csvColumnsMax);
  if (fieldsLeftOut > 0) {
    throw new FatalError(`the values have more than ${csvColumnsMax} fields: choose some with --fields, or use --json`);
  }
  const rows = items.map((entry) => {
    const { key, keyEncoding } = JSON.parse(entry) as EntryJson;
    return resultLine([textCell(keyEncoding === undefined ? key : keyOf(entry)), ...textsOf(cellsOf(entry))]);
  });
  return [resultLine([keyColumn, ...names.map(guarded), ...(hasOthers ? [valueColumn] : [])]), ...rows];
}

export function textsOf(cells: Cells): string[] {
  return cells.map((json = 'null') => {
    if (json.startsWith('"')) return textCell(JSON.parse(json) as string);
    return json === 'null' ? '' : compact(json);
  });
}

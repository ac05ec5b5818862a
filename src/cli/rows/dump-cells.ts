import { guarded } from '../../formats/csv.ts';
import type { ColumnType } from './row.ts';

/*
 * A CSV file whose first column is `_key` is a dump. Only there does a header name types, and an apostrophe protect text.
 */

export const keyColumn = '_key';
/** Has the whole value, if it is the only column beside the key. */
export const valueColumn = '_value';

export interface Heading {
  readonly name: string;
  /** undefined: the cells show it. */
  readonly type: ColumnType | undefined;
  /** An empty cell stands for a member that is missing, and not for null. */
  readonly isOptional: boolean;
}

const typedName = /^(.*):(text|number|boolean|json)(\?)?$/s;

export function headingOf(cell: string): Heading {
  const [, name = cell, type, mark] = typedName.exec(cell) ?? [];
  return { name: unguarded(name), type: type as ColumnType | undefined, isOptional: mark !== undefined };
}

export function headingCell(name: string, type: ColumnType, isOptional: boolean, isEvident: boolean): string {
  const isBare = isEvident && !isOptional && !typedName.test(name);
  return isBare ? guarded(name) : `${guarded(name)}:${type}${isOptional ? '?' : ''}`;
}

export function unguarded(cell: string): string {
  return /^'(?:[=+\-@'\s]|$)/.test(cell) ? cell.slice(1) : cell;
}

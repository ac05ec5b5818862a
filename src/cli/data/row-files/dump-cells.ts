import { guarded } from '../../../formats/csv.ts';
import type { ColumnType } from './row.ts';

/**
 * The name of the first column in CSV that `bitacora dump` writes. Any CSV file that begins with this column is read as
 * a dump. Only in a dump can the header declare types, and only there is a leading apostrophe an escape.
 */

export const keyColumn = '_key';
/**
 * The name of the column that holds the whole value. It has this meaning only if the dump has no other column besides
 * `_key`.
 */
export const valueColumn = '_value';

/**
 * The header cell of the column with the rows' expiry and content type. No member can have it, because it repeats the
 * name of the key column, and a member named `_key:json` gets a type appended.
 */
export const factsCell = `${keyColumn}:json`;

export interface Heading {
  readonly name: string;
  /** The declared type, or undefined if the type has to be found from the cells. */
  readonly type: ColumnType | undefined;
  /** Whether an empty cell stands for a missing member, and not for null. */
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

import { randomBytes } from 'node:crypto';
import type { TypeList } from '../../formats/documents/types/types.ts';
import type { ColumnPath, StoredPath } from '../paths/path.ts';
import { SqlError } from '../sql-error.ts';
import type { ColumnType } from '../types/column-type.ts';
import type { Looks } from './looks.ts';
import type { TableTyping } from './typing.ts';

export type { ColumnType };

/** Describes the columns of a table, as the catalogue shows them. */
export interface TableShape {
  readonly name: string;
  readonly columns: readonly { readonly name: string; readonly type: ColumnType }[];
  /** Lists the columns that are `json` or `text` because their values fit no narrower type. */
  readonly widened?: readonly WidenedColumn[];
  readonly contents?: Contents;
  /** Returns undefined while the table is being read, and if some of its rows cannot be decoded. */
  readonly typing?: () => TableTyping | undefined;
}

/** The facts about a table's rows and settings from which hints and notices are made. */
export interface Contents {
  /** The table's full name, or undefined for a named view, which has no settings of its own. */
  readonly table: string | undefined;
  readonly types: TypeList;
  /** The paths that rows of an older schema lack, and that the setting `newestSchema` would fill. */
  readonly unfilledFields: readonly string[];
  readonly looks: Looks;
  /** Returns the facts about a column that holds a field, and undefined for any other, such as `_key`. */
  fieldIn(column: string): FieldFacts | undefined;
}

export interface FieldFacts {
  readonly field: string;
  /** Whether the column has a type of integers only because no row has a fraction. */
  readonly isInferredInteger: boolean;
  /** Whether the column is `double precision` only because some numbers look like floats. */
  readonly isInferredFloat: boolean;
  /** Whether the column has a slow, exact type because of stray numbers among its amounts. */
  readonly isSlowedByStrays: boolean;
  /** Whether filters may see other values than SQL does, although no row was reported as unfit. */
  readonly differsFromFilters: boolean;
  /** Whether some values in or below the field are NULL because they do not fit their type. */
  readonly hasUnfit: boolean;
  /** Whether some of the values that do not fit are arrays. */
  readonly hasUnfitArrays: boolean;
}

export interface WidenedColumn {
  readonly name: string;
  readonly type: ColumnType;
  readonly why: string;
  /** Most values are of this kind. A `numeral` is a number that may be written as a text. */
  readonly usual: 'number' | 'numeral' | 'boolean' | 'string' | 'oddText' | 'uuid' | 'time' | 'duration';
  /**
   * Returns the key of one row whose value in this column is of an unusual kind, such as a text among numbers. Error
   * messages show it as an example. Returns undefined if no such row is known, either because there is none or because
   * there are too many to track.
   */
  oddKey(): string | undefined;
}

/** A table with rows in DuckDB. Its `relation` and `storedNames` need no quotes. */
export interface CopiedTable extends TableShape {
  readonly relation: string;
  /** The names of `columns` in DuckDB. A column that has not been copied has the name `absentName`. */
  readonly storedNames: readonly string[];
  /** The paths that have columns in DuckDB. It is undefined for a table whose rows are yet to be read. */
  readonly paths?: readonly StoredPath[] | undefined;
}

/** The name is random, so that no constant of a statement looks like it. */
export const absentName = `uncopied_column_${randomBytes(8).toString('hex')}`;

/** Says that a statement reads a column which its text does not name. It is then run again with all columns. */
export class LacksColumns extends SqlError {
  constructor() {
    super({ state: 'XX000', message: 'The copy of a table lacks a column that the statement reads.' });
  }
}

/** Says which part of its tables a statement reads, as far as its text tells. */
export interface Part {
  /** The statement names no other columns. Without this member, it reads all of them. */
  readonly columns?: ReadonlySet<string> | undefined;
  /** The statement reads these paths. Their columns are among `columns` only if it also reads the whole values. */
  readonly paths?: readonly ColumnPath[] | undefined;
  /** The statement has one table, and reads only the rows with this `_key`. */
  readonly key?: string | undefined;
  /** The statement has one table, and is content with any rows if there are this many. */
  readonly rowCount?: number | undefined;
}

/** Returns the type in which DuckDB holds a column. JSON and a `numeric` without a size are held as texts. */
export function storedType(type: ColumnType): string {
  return type === 'json' || type === 'numeric' ? 'text' : type;
}

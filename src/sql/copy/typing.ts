// These types hold a `RowReader`'s state as plain data. The SQL process sends that state to the node, which infers the
// types of later writes from it, and so notices by itself when a write changes a column.

import type { DeclaredFields } from '../../formats/declared.ts';
import type { ColumnSummary } from '../types/column-type.ts';
import type { Looks } from './looks.ts';

export interface ColumnTyping {
  readonly summary: ColumnSummary;
  readonly schema: DeclaredFields | undefined;
  readonly rowCount: number;
  readonly commonKinds: number;
  readonly rareCounts: ReadonlyMap<number, number>;
}

export interface TableTyping {
  readonly fields: readonly (readonly [field: string, typing: ColumnTyping])[];
  readonly members: readonly (readonly [member: string, typing: ColumnTyping])[];
  readonly unfitPaths: ReadonlySet<string>;
  /** Lists the rows that have a rare kind of value. A column is named by its place among `fields` and `members`. */
  readonly rareKinds: readonly (readonly [id: number, column: number, kind: number])[];
  readonly looks: Looks['typing'];
  /** If this is set, no further field gets a column. */
  readonly ignoresOtherFields?: true;
}

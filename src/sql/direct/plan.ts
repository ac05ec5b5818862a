// The plans by which the node answers simple statements without a SQL process. They are plain data, because the
// process makes them. See docs/adr/0055-what-a-statement-needs.md.

import type { FeedFacts } from '../../table/api/table-api.ts';
import type { Use } from '../advice/column-uses.ts';
import type { TableTyping } from '../copy/typing.ts';
import type { TimeRange } from '../log/coverage.ts';
import type { Ordering, Sign } from '../needs/needs.ts';
import type { SqlFault } from '../sql-error.ts';
import type { NamedColumn, NamedDescription } from '../statement.ts';

/** A value, or an array of values, that a statement compares a column with, or that limits its rows. */
export interface Operand {
  readonly typeOid: number;
  /** The value's place among the *inputs* of a run, which are the parameters and then the literals of the text. */
  readonly input?: number;
  /** The constant's text in PostgreSQL's form, unless the run supplies the value. */
  readonly text?: string | null;
}

/** A condition with SQL's meaning. `<>` must hold for all of the values, and any other sign for one of them. */
export type Test<Values = readonly Operand[]> =
  | { readonly kind: 'and' | 'or'; readonly parts: readonly Test<Values>[] }
  | { readonly kind: Sign; readonly column: number; readonly values: Values }
  | { readonly kind: 'null' | 'notNull'; readonly column: number };

/** Says how to answer a statement from one table. Columns are named by their places in the table. */
export interface Selection {
  readonly kind: 'selection';
  readonly table: string;
  readonly description: NamedDescription;
  /** Each output is a column's place, or the text of a constant. */
  readonly outputs: readonly (number | string | null)[];
  /** If this is set, the result only says how many rows are selected, or whether any is. */
  readonly summary: 'count' | 'exists' | undefined;
  /** Lists all columns that the statement reads. */
  readonly columns: readonly number[];
  /** A row must pass all of these tests. */
  readonly tests: readonly Test[];
  readonly order: readonly Ordering[];
  readonly limit: Operand | undefined;
  readonly offset: Operand | undefined;
  /** The uses of columns that may cause a notice. They number the inputs from 1, as if all were parameters. */
  readonly uses: readonly Use[];
  /** The places of the literals that are no operands. The plan serves only texts in which these stay the same. */
  readonly fixedLiterals: readonly number[];
  /**
   * Set if the plan knows only the declared columns, and no row was read to make it. The plan holds only while
   * these fields are *clean*, which means that they have no unfit value and no replaced character.
   */
  readonly cleanFields?: readonly string[];
  /** Set if the statement reads a time, and the session's zone is not UTC. */
  readonly zoneOffsets: ZoneOffsets | undefined;
}

/** Has all that the node knows of a table without reading its rows. */
export interface PlanFacts extends FeedFacts {
  /** Whether the plan may have any `cleanFields`. The node checks them. */
  readonly mayAssumeClean: boolean;
}

export interface Constant {
  readonly kind: 'constant';
  readonly description: NamedDescription;
  readonly row: readonly (string | null)[];
}

/** Says that a statement has a simple form, and which names of columns could lead to an index. */
export interface Outline {
  readonly kind: 'outline';
  readonly table: string;
  readonly names: readonly string[];
}

export interface Refusal {
  readonly kind: 'refusal';
  /** A sentence that says why the node does not answer the statement itself. */
  readonly why: string;
}

export type Plan = Selection | Constant | Outline | Refusal;

/** Lists a zone's offsets from UTC in the order of time, each with the time since 1970 from which it holds. */
export type ZoneOffsets = readonly (readonly [startSeconds: number, offsetSeconds: number])[];

/** The reply of the SQL process. A `Selection` comes with the columns for which it was made. */
export interface Planned {
  readonly plan: Plan;
  readonly typing?: TableTyping;
}

/** The SQL process replies to an EXPLAIN with this analysis of its query. */
export interface Explained {
  /** The query, with spaces in place of the words before it. */
  readonly text: string;
  readonly parameterTypes: readonly number[];
  /** The lines that say what the query needs of its tables. There are none if it has no table. */
  readonly needs: readonly string[];
  /** Has an item for each of the query's tables, if the statement has a `RecordsMode`. */
  readonly reaches: readonly Reach[];
  /** Set if the query does not fit the columns of memory. Older records may have those that it needs. */
  readonly misfit?: SqlFault;
}

/** Says how far back in time a query needs the rows of a table. */
export interface Reach {
  readonly table: string;
  /** The query's bounds on `_timestamp`. They are undefined if they are not known. */
  readonly range: TimeRange | undefined;
  /** Whether the query wants only the newest matches. */
  readonly isNewestFirst: boolean;
}

export const explainColumns: readonly NamedColumn[] = [
  { name: 'QUERY PLAN', typeOid: 25, typeSize: -1, typeModifier: -1, typeName: 'text' },
];

/** Hands a statement to the SQL process. The message is a sentence that says why. No client gets it as an error. */
export class Declined extends Error {}

export function decline(why: string): never {
  throw new Declined(why);
}

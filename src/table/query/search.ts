import type { Format, TableFormat } from '../../formats/format.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { Rows } from '../../store/rows.ts';
import type { ColumnScan } from '../columns/column-scan.ts';
import type { Columns } from '../columns/columns.ts';
import type { FieldIndexes } from '../index/field-indexes.ts';
import type { Walk } from '../index/walk.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Allowance } from '../memory/allowance.ts';
import type { View, ViewedQuery } from '../view.ts';
import type { PagingIndex } from './paths/paging-index.ts';
import type { Best } from './sinks/best.ts';

export interface QueryParts {
  readonly rows: Rows;
  readonly indexes: FieldIndexes;
  /** Without them, the query reads rows. */
  readonly columns?: Columns | undefined;
  readonly paging?: PagingIndex | undefined;
  readonly format: Format;
  /** How reads show keys. By default, a key is its bytes. */
  readonly keyFormat?: Pick<TableFormat, 'names' | 'key'>;
  /** Absent if a key has only one spelling. */
  readonly keys?: Pick<KeyFinder, 'haveSpellings' | 'isWhole' | 'ready'> | undefined;
  readonly allowance: Allowance;
  /** By partition, the next offset to apply. */
  positions(): readonly number[];
  readonly clock: Clock;
}

/** A running query, as the planner and its paths see it. */
export interface Search {
  readonly parts: QueryParts;
  /** Every match meets all of `query.filter.conditions`. */
  readonly query: ViewedQuery;
  /** The page so far. Counts and groups have none, because they need every match. */
  readonly best: Best | undefined;
  /** How many rows of the view the walks have come to. */
  readonly examined: number;
  /** How many keys had the view's prefixes when the query first asked. */
  readonly keyCount: number;
  /** Whether the query uses columns, and they have all rows. */
  readonly hasColumns: boolean;
  /** Begins to use columns. Returns undefined if the query has to do without. */
  useColumns(): ColumnScan | undefined;
  /** Walks all rows of the view, and gives the sink their cells where it can. */
  walkCells(scan: ColumnScan): Walk;
  /** Counts work on so many bytes, and returns whether the slice goes on. */
  goesOn(bytes: number): boolean;
}

/**
 * A way to the rows of a query. It returns undefined if it does not serve the query, and may do so if it cannot go below `costToBeat`. With a
 * private view, the rows of others must change neither its offer nor which rows of the view it comes to.
 * planner.ts lists all paths. A query that an index answers within one slice asks no other.
 */
export type AccessPath = (search: Search, costToBeat: number) => Offer | undefined;

export interface Offer {
  /** Estimates the work, in the unit of `costs`. */
  cost(): number;
  /** The walk must come to every match, but may come to any other id too: the run applies the view and the filter. */
  open(): Walk;
  /** The result's member `index`. With it, the run expects that most ids match. */
  readonly index?: string | undefined;
  /** Set if the cost is only that of a try. Estimates how many rows the walk needs, once it has examined so many. */
  readonly expectedRows?: ((examined: number) => number) | undefined;
  /** Returns false once the walk has lost what it goes through. The query then begins again with all rows. */
  isIntact?(): boolean;
}

/** The unit is one row in columns. A walk that may end early offers `triedRows * jump`, and a pass over all rows at least `fewRows * jump`. */
export const costs = {
  /** A row that an index or the order of keys leads to, which lies anywhere in memory. */
  jump: 16,
  /** A walk that may end early gets this many rows before the planner judges it. */
  triedRows: 4_096,
  /** An index with up to this many entries is always used, so that a small query makes no columns. */
  fewRows: 20_000,
} as const;

/** Returns the entry of the id, or undefined if it is no current row of the view. */
export function rowOf(rows: Rows, view: View, id: number, nowMs: number): EntryCursor | undefined {
  const entry = rows.currentOf(id);
  return entry?.isLive(nowMs) && (view.hasAllRows || view.sees(entry)) ? entry : undefined;
}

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
  /** The table's columns. Without them, the query reads rows. */
  readonly columns?: Columns | undefined;
  readonly paging?: PagingIndex | undefined;
  readonly format: Format;
  /** How reads show keys. By default, a key is its bytes. */
  readonly keyFormat?: Pick<TableFormat, 'names' | 'key'>;
  /** The index of keys, which knows the current spelling of each key. It is absent if every key has only one spelling. */
  readonly keys?: Pick<KeyFinder, 'haveSpellings' | 'isWhole' | 'ready'> | undefined;
  readonly allowance: Allowance;
  /** Returns the next offset to apply in each partition. */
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
  /** The number of the view's rows that the query has examined so far. */
  readonly examined: number;
  /** The number of keys within the view's prefixes. They are counted once, when this is first read. */
  readonly keyCount: number;
  /** Whether the query uses columns, and all of them are fully built. */
  readonly hasColumns: boolean;
  /** Makes the query read field values from columns from now on, and returns the scan that does so. Returns undefined if the query cannot use columns. */
  useColumns(): ColumnScan | undefined;
  /** Returns an iteration over all rows of the view that works on the values cached in columns. It reads a row itself only if those values are not enough. */
  walkCells(scan: ColumnScan): Walk;
  /** Charges the cost of reading this many bytes to the current slice. Returns false if the walk must pause. */
  goesOn(bytes: number): boolean;
}

/**
 * A strategy for finding a query's rows, such as an index or a full scan. It returns a plan with its cost (an `Offer`), or undefined if it cannot serve the
 * query. It may also return undefined if its cost would not be below `costToBeat`. For a private view, other clients' rows must affect neither the plan nor
 * which of the view's rows it visits. planner.ts lists all strategies. If an index answers a query without a pause, no other strategy is asked.
 */
export type AccessPath = (search: Search, costToBeat: number) => Offer | undefined;

export interface Offer {
  /** Estimates the work, in the unit of `costs`. */
  cost(): number;
  /** Starts the walk. It must visit every match, and may visit any other id too, because the run applies the view and the filter. */
  open(): Walk;
  /** The name of the index, as the result reports it. If it is set, the run expects that most visited ids match. */
  readonly index?: string | undefined;
  /**
   * Estimates the walk's total number of rows from the number examined so far. An offer has this function if its `cost` covers only the walk's first
   * rows.
   */
  readonly expectedRows?: ((examined: number) => number) | undefined;
  /** Returns false once the index that the walk uses has been dropped. The query then begins again with a pass over all rows. */
  isIntact?(): boolean;
}

/**
 * The constants with which the planner compares plans. A cost of 1 is reading one row from columns. A plan that may stop early is priced at
 * `triedRows * jump`, and a scan of all rows at no less than `fewRows * jump`.
 */
export const costs = {
  /** The cost of reading a row found by an index or by key order. Such a row may lie anywhere in memory. */
  jump: 16,
  /** A walk that may end early examines this many rows before the planner checks whether another plan is cheaper. */
  triedRows: 4_096,
  /** If the index ranges of a query have at most this many entries, the planner prefers them to a full scan. A small query thus builds no columns. */
  fewRows: 20_000,
} as const;

/** Returns the entry of the id, or undefined if it is no current row of the view. */
export function rowOf(rows: Rows, view: View, id: number, nowMs: number): EntryCursor | undefined {
  const entry = rows.currentOf(id);
  return entry?.isLive(nowMs) && (view.hasAllRows || view.sees(entry)) ? entry : undefined;
}

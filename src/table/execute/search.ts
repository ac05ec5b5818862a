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
  /**
   * The index of keys. If a key is stored under several spellings, this index knows which of them has the row's current
   * value. It is absent if every key has only one spelling.
   */
  readonly keys?: Pick<KeyFinder, 'lacksKeys' | 'isWhole' | 'ready'> | undefined;
  readonly allowance: Allowance;
  /** Returns the next offset to apply in each partition. */
  positions(): readonly number[];
  readonly clock: Clock;
}

/** A running query, as the planner and its paths see it. */
export interface Search {
  readonly parts: QueryParts;
  /**
   * The query, with its view. The items of `query.filter.conditions` are joined by AND, so a plan may use any one of
   * them to narrow down the rows.
   */
  readonly query: ViewedQuery;
  /** The page so far. Counts and groups have none, because they need every match. */
  readonly best: Best | undefined;
  /** The number of the view's rows that the query has examined so far. */
  readonly examined: number;
  /** The number of keys within the view's prefixes. They are counted once, when this is first read. */
  readonly keyCount: number;
  /** Whether the query uses columns, and all of them are fully built. */
  readonly hasColumns: boolean;
  /**
   * Makes the query read field values from columns from now on, and returns the scan that does so. Returns undefined if
   * the query cannot use columns.
   */
  useColumns(): ColumnScan | undefined;
  /**
   * Returns an iteration over all rows of the view. The iteration tests the field values that are cached in columns,
   * and reads a stored row only if those values are not enough.
   */
  walkCells(scan: ColumnScan): Walk;
  /**
   * Counts the work of reading this many bytes against the time for which the query may run before it yields to the
   * event loop. Returns false if the query must pause.
   */
  goesOn(bytes: number): boolean;
}

/**
 * A strategy for finding a query's rows, such as an index or a full scan. planner.ts lists all strategies. A strategy
 * returns a plan with its cost (an `Offer`), or undefined if it cannot serve the query. It may also return undefined if
 * its cost would not be below `costToBeat`.
 *
 * If the client may see only some rows, the hidden rows must not affect which plan is chosen, or which visible rows are
 * visited. The response would reveal both.
 *
 * `runAtOnce` bypasses the planner, and tries only `probe` and the strategy that uses the table's indexes.
 */
export type AccessPath = (search: Search, costToBeat: number) => Offer | undefined;

export interface Offer {
  /** Estimates the work, in the unit of `costs`. */
  cost(): number;
  /**
   * Starts the plan's iteration over row ids. It must visit every match. It may visit other ids too, because the caller
   * applies the view and the filter.
   */
  open(): Walk;
  /**
   * The name of the index that this plan reads, as the response reports it. If it is set, the query skips the
   * pre-filter `Sieve`, because most rows that an index finds match anyway.
   */
  readonly index?: string | undefined;
  /**
   * Estimates how many rows this plan will examine in all, given how many it has examined so far. A plan has this
   * function if its `cost` covers only its first rows. The planner uses the estimate to decide whether to switch to a
   * full scan.
   */
  readonly expectedRows?: ((examined: number) => number) | undefined;
  /**
   * Returns false once the index that this plan reads has been dropped. The query then begins again with a full scan.
   */
  isIntact?(): boolean;
}

/**
 * The constants with which the planner compares plans. A cost of 1 stands for reading one row from columns in a full
 * scan.
 */
export const costs = {
  /** The cost of reading a row found by an index or by key order. Such a row may lie anywhere in memory. */
  jump: 16,
  /**
   * A plan that stops as soon as the page is full has no known cost in advance. Its estimated cost is based on this
   * number of rows. Once it has examined that many, the planner begins to check whether a full scan would be cheaper.
   */
  triedRows: 4_096,
  /**
   * The planner adds the cost of reading this many rows through an index to the estimated cost of every full scan. It
   * therefore chooses an index over a full scan if the index ranges have fewer entries. That keeps small queries from
   * building columns, as a full scan would.
   */
  fewRows: 20_000,
} as const;

/** Returns the entry of the id, or undefined if it is no current row of the view. */
export function rowOf(rows: Rows, view: View, id: number, nowMs: number): EntryCursor | undefined {
  const entry = rows.currentOf(id);
  return entry?.isLive(nowMs) && (view.hasAllRows || view.sees(entry)) ? entry : undefined;
}

import type { Place } from '../../query/order.ts';
import type { StoredValue } from '../../store/store.ts';

export type QueryEntry = readonly [key: Buffer, value: StoredValue, place: Place];

export interface QueryResult {
  /** The entries of the page, in the order of the query. A count and a query with groups have none. */
  readonly entries: readonly QueryEntry[];
  /** The position in the sort order after which the next page begins. It is undefined on the last page. */
  readonly after: Place | undefined;
  /**
   * A position in the sort order beyond which a changed row cannot affect the page or `after`. If it is undefined, a
   * change to any row may affect them.
   */
  readonly horizon?: Place | undefined;
  /**
   * Fetches the rest of a page that has ended before its limit. A divided table sets this function for a query with
   * `pinned`, because it cannot pin the rows of other nodes.
   */
  readonly more?: (() => Promise<QueryResult>) | undefined;
  /** The number of matches, if the query is a count. */
  readonly count: number | undefined;
  /** The JSON of each group, if the query has `group`. */
  readonly groups?: readonly string[] | undefined;
  /** The sum of the row counts of all groups. */
  readonly groupedRows?: number | undefined;
  /** The fields of the grouping for which no row had a usable value. They may be misspelled. */
  readonly idleFields?: readonly string[];
  /**
   * For hints: the kinds of values that the grouping could not use and ignored. There is one set for each member of the
   * query's `group.values`, followed by one for each field of `group.by`.
   */
  readonly passedOver?: readonly ReadonlySet<string>[];
  /**
   * Names the index that was used, if any, by its fields. Commas separate the fields, and ` or ` separates several
   * indexes.
   */
  readonly index: string | undefined;
  readonly examined: number;
  /** How many of the examined values were found not to be JSON. */
  readonly notJson: number;
  /**
   * In a table of records, this is set if a record that might match could not be decoded. It names a field that the
   * query needed, or `$search`.
   */
  readonly undecodedField?: string | undefined;
  readonly positions: readonly number[];
}

/** Every result has these members, which describe how it was made. */
export type QueryFacts = Pick<QueryResult, 'index' | 'examined' | 'notJson' | 'undecodedField' | 'positions'>;

/** A page ends once its keys and values reach this many bytes. Its last entry may exceed the limit. */
export const pageBytesMax = 1024 * 1024;

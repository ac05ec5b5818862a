import type { Place } from '../../formats/query/order.ts';
import type { StoredValue } from '../../store/store.ts';

export interface QueryResult {
  /** In the order of the query; none for a count or groups. */
  readonly entries: readonly (readonly [key: Buffer, value: StoredValue, place: Place])[];
  /** The next page begins after this place. The last page has none. */
  readonly after: Place | undefined;
  /** A change to a row after this place cannot alter the page or `after`. Without a horizon, any change can. */
  readonly horizon?: Place | undefined;
  /** Only for a count. */
  readonly count: number | undefined;
  /** Only with `group`: the JSON of each. */
  readonly groups?: readonly string[] | undefined;
  /** The rows of all groups together. */
  readonly groupedRows?: number | undefined;
  /** See `Groups.idleFields`. */
  readonly idleFields?: readonly string[];
  /** See `Groups.passedOver`. */
  readonly passedOver?: readonly ReadonlySet<string>[];
  /** Names the index that was used, if any, by its fields. Commas separate the fields, and ` or ` separates several indexes. */
  readonly index: string | undefined;
  readonly examined: number;
  /** How many of the examined values were found not to be JSON. */
  readonly notJson: number;
  /** In a table of records: a field that the query needs, if an examined record that may match could not be decoded. */
  readonly undecodedField?: string | undefined;
  readonly positions: readonly number[];
}

/** Every result has these members, which describe how it was made. */
export type QueryFacts = Pick<QueryResult, 'index' | 'examined' | 'notJson' | 'undecodedField' | 'positions'>;

/** Keys and values of one page, unless it has only one entry. */
export const pageBytesMax = 1024 * 1024;

import type { Place } from '../../formats/query/order.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { StoredValue } from '../../store/store.ts';

export interface QueryResult {
  /** In the order of the query; none for a count or groups. */
  readonly entries: readonly (readonly [key: Buffer, value: StoredValue, place: Place])[];
  /** Where the next page begins; undefined: this is the last one. */
  readonly after: Place | undefined;
  /** No change to a row after this place alters the page, or `after`. undefined: any may. */
  readonly horizon?: Place | undefined;
  /** Only for a count. */
  readonly count: number | undefined;
  /** Only with `group`: the JSON of each. */
  readonly groups?: readonly string[] | undefined;
  /** The rows of all groups together. */
  readonly groupedRows?: number | undefined;
  /** See `Groups.idleFields`. */
  readonly idleFields?: readonly string[];
  /** The fields of the index, separated by commas; of several, by ` or `. undefined: none was used. */
  readonly index: string | undefined;
  readonly examined: number;
  /** How many of the examined values were found not to be JSON. */
  readonly notJson: number;
  readonly positions: readonly number[];
}

/** What every result says of the work. */
export type QueryFacts = Pick<QueryResult, 'index' | 'examined' | 'notJson' | 'positions'>;

/** Keys and values of one page, unless it has only one entry. */
export const pageBytesMax = 1024 * 1024;

export function missingSchema(): BitacoraError {
  return new BitacoraError('schema_unavailable', 'The registry has not returned the schema of a value that may match.');
}

import { shown } from '../../formats/documents/path.ts';
import type { Query } from '../query.ts';
import type { Hint } from './field-check.ts';
import { comparedPaths, leadsThrough } from './used-fields.ts';

export const unfilledAdvice =
  'To give them its default, or its value under an earlier name, set "newestSchema: true" for the table (--newest-schema true). If it has that setting, give the login for the schema registry the right to read the subject.';

/** Whether the query filters, sorts or groups by any field. */
export function namesFields({ filter, grouping, order }: Query): boolean {
  return filter.fields.length + (grouping?.paths ?? order.fields).length > 0;
}

/**
 * Returns a hint for each field that the query filters, sorts or groups by, and that records of an older schema lack.
 * `unfilled` has the paths of such fields, without the numbers of items.
 */
export function unfilledHints(query: Query, unfilled: readonly string[]): Hint[] {
  if (unfilled.length === 0) return [];
  const paths = comparedPaths(query);
  return unfilled
    .filter((field) => paths.some((path) => leadsThrough(path, field)))
    .map((field) => ({
      code: 'field_unfilled',
      field,
      message: `Records of an older schema lack ${shown(field)}, and count as if it were missing. ${unfilledAdvice}`,
    }));
}

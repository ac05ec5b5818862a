import { shown } from '../../formats/documents/path.ts';
import type { Query } from '../query.ts';
import type { Hint } from './field-check.ts';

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
export function unfilledHints({ filter, grouping, order }: Query, unfilled: readonly string[]): Hint[] {
  if (unfilled.length === 0) return [];
  const paths = [
    ...filter.fields.map(({ path }) => path),
    ...(grouping?.paths ?? order.fields.map(({ path }) => path)),
  ];
  const names = paths.flatMap(({ name }) => [`${name}.`, `${name.replace(/\.\d+(?=\.|$)/g, '')}.`]);
  return unfilled
    .filter((field) => names.some((name) => name.startsWith(`${field}.`)))
    .map((field) => ({
      code: 'field_unfilled',
      field,
      message: `Records of an older schema lack ${shown(field)}, and count as if it were missing. ${unfilledAdvice}`,
    }));
}

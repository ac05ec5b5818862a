import { checkKept, type Keep } from '../formats/kept/kept-fields.ts';
import type { Query } from './query.ts';

/** Throws `parameter_invalid` if a query names a field that is not kept. */
export function checkKeptQuery(
  keep: Keep | undefined,
  query: { readonly [Name in keyof Query]?: Query[Name] | undefined },
): void {
  const kept = keep?.fields;
  if (kept === undefined) return;
  const { filter, grouping, order, fields } = query;
  const paths = [
    ...(filter?.fields.map(({ path }) => path) ?? []),
    ...(grouping?.paths ?? order?.fields.map(({ path }) => path) ?? []),
  ];
  // Collect the selected fields that must be in `keepFields`. The parent of a kept field is exempt: a query may select
  // `a` even if `keepFields` has only `a.b`.
  const shownNames = fields?.names.filter((name) => !kept.some((field) => field.startsWith(`${name}.`))) ?? [];
  checkKept(keep, [...paths.map(({ name }) => name), ...shownNames]);
}

import { documentOf } from '../../formats/json/bytes.ts';
import { isWithin } from '../../formats/kept/kept-fields.ts';
import { holds, neededBy } from '../../query/expr.ts';
import type { Filter } from '../../query/filter.ts';
import type { PlannedInclude } from '../../query/include-plan.ts';
import type { NamedView } from '../../query/named-view.ts';

/**
 * Returns a problem if a filter of the view or of its relations lets a row in for lacking a field, and `mayLack` does
 * not say so. A misspelt or renamed field would then show all the rows that the filter is meant to hide.
 */
export function absenceProblemOf(view: NamedView, plan: readonly PlannedInclude<unknown>[]): string | undefined {
  const { mayLack = [] } = view.settings;
  const within = (includes: typeof plan): string[] =>
    includes.flatMap(({ name, where, include }) =>
      [...(where ? passedByAbsence(where) : []), ...within(include)].map((field) => `${name}.${field}`),
    );
  const passed = [...passedByAbsence(view.where.example), ...within(plan)];
  const unsaid = passed.find((field) => !isWithin(mayLack, field));
  if (unsaid !== undefined) {
    return `A row without "${unsaid}" passes the condition on it, so a misspelt or renamed field would show the hidden rows. Add "$exists: true" to that condition, or name the allowed values. If such rows belong to the view, check the spelling, and add the field to the view's "mayLack".`;
  }
  const idle = mayLack.find((name) => !passed.some((field) => isWithin([name], field)));
  return idle && `"mayLack" has "${idle}", but no condition lets a row pass without that field. Correct or remove it.`;
}

/** Lists the fields whose absence can make a row match the filter. */
export function passedByAbsence({ expr, fields }: Filter): string[] {
  const empty = documentOf('{}');
  // Every row has a key.
  const required = [
    '$record.key',
    ...neededBy(expr).flatMap((test) => (test.op === 'test' && !holds(test, empty) ? test.path.name : [])),
  ];
  return fields
    .filter((field) => !required.includes(field.path.name) && holds(field.expr, empty) !== field.isNegated)
    .filter(({ json }) => json !== '{"$isKey":true}')
    .map(({ path }) => path.name);
}

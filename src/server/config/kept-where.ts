import { Filter } from '../../query/filter.ts';
import { BitacoraError, orError } from '../../runtime/errors.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';
import { jsonOf } from './relation-settings.ts';
import { passedByAbsence } from './view-absence.ts';

/** Converts a table's `keepWhere` from YAML to JSON. Throws a `FatalError` if it is invalid. */
export function readKeptWhere(entry: YamlValue): string | undefined {
  const json = jsonOf(entry, true, 1);
  const filter = orError(() => Filter.parse(json).fixedFor('A table'));
  if (filter instanceof BitacoraError) throw entry.fault(`${entry.name}: ${filter.detail}`);
  if (filter.hasSearch || filter.fields.some(({ path }) => path.name.startsWith('$record'))) {
    throw entry.fault(
      `${entry.name} tests only the fields of a value: name such a field in place of $search or $record`,
    );
  }
  const asksForAbsence = (name: string): boolean =>
    filter.fields.some((field) => field.path.name === name && /(^|[:[,])null\b|"\$exists":false/.test(field.json));
  const unsaid = passedByAbsence(filter).find((name) => !asksForAbsence(name));
  if (unsaid === undefined) return json;
  throw entry.fault(
    `${entry.name} keeps each row without "${unsaid}", so a misspelt or renamed field would keep all rows: add "$exists: true" to that condition, or put "${unsaid}: null" beside it in an $or`,
  );
}

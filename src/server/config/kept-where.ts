import { Filter } from '../../query/filter.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';
import { jsonOf } from './relation-settings.ts';

/** Converts a table's `keepWhere` from YAML to JSON. Throws a `FatalError` if it is invalid. */
export function readKeptWhere(entry: YamlValue): string | undefined {
  const json = jsonOf(entry, true, 1);
  try {
    const filter = Filter.parse(json).fixedFor('A table');
    if (!filter.hasSearch && !filter.fields.some(({ path }) => path.name.startsWith('$record'))) return json;
  } catch (error) {
    throw error instanceof BitacoraError ? entry.fault(`${entry.name}: ${error.detail}`) : error;
  }
  throw entry.fault(`${entry.name} tests only the fields of a value: name such a field in place of $search or $record`);
}

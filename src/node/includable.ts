import { parseIncludes } from '../query/include.ts';
import { type Includable, type PlannedInclude, planIncludes, Relations } from '../query/include-plan.ts';
import type { ViewSettings } from '../query/named-view.ts';
import { BitacoraError, FatalError } from '../runtime/errors.ts';
import { nameSuggestion } from '../runtime/options/file-options.ts';
import type { TableSettings } from './table-settings.ts';

export function includableOf(settings: TableSettings, relations: Relations): Includable {
  const { name, keep, keepFields, rows, indexes } = settings;
  return {
    name,
    relations,
    keep: keep === 'rows' ? { fields: keepFields } : undefined,
    hasRecords: rows === 'records',
    indexes: () => indexes,
  };
}

/** Plans all relations that a view of this table lists. Throws a `BitacoraError` for one that cannot be used. */
export function includesOf(
  { relations }: ViewSettings,
  table: string,
  byName: ReadonlyMap<string, TableSettings>,
): readonly PlannedInclude<Includable>[] {
  if (relations.length === 0) return [];
  const find = (name: string): Includable =>
    includableOf(byName.get(name)!, new Relations(byName.get(name)!.relations));
  return planIncludes(parseIncludes(JSON.stringify(relations)), find(table), find);
}

/**
 * Validates the tables' relations. Throws a `FatalError` if one could never be used in `include`, for example because
 * its table is unknown.
 */
export function checkRelations(tables: readonly TableSettings[]): void {
  const all = tables.map((each) => includableOf(each, new Relations(each.relations)));
  const find = (name: string): Includable => {
    const found = all.find((table) => table.name === name);
    if (found !== undefined) return found;
    const hint =
      nameSuggestion(
        name,
        tables.map((table) => table.name),
      ) || ': add it, or remove the relation';
    throw new BitacoraError('table_unknown', `There is no table ${JSON.stringify(name)}${hint}`);
  };
  for (const table of all) {
    for (const relation of table.relations.all) {
      try {
        planIncludes([relation], table, find);
      } catch (error) {
        if (!(error instanceof BitacoraError)) throw error;
        throw new FatalError(`table "${table.name}" cannot have its relation "${relation.name}". ${error.detail}`);
      }
    }
  }
}

// The binary form of COPY does not name its types. A client such as DuckDB takes them from the catalogue, and keeps
// them. If a column has widened since, or if its type came from a sample, that client would read wrong values without
// an error.
import type { TableShape } from '../copy/shape.ts';
import { quoted } from '../routing/names.ts';
import { SqlError } from '../sql-error.ts';
import type { ListedTypes } from '../statement.ts';

export function listedTypesOf(shapes: readonly TableShape[]): ListedTypes {
  return new Map(shapes.map(({ name, columns }) => [name, new Map(columns.map((each) => [each.name, each.type]))]));
}

/** Throws if a column that the statement's `words` may mean has another type than the catalogue has listed. */
export function checkListedTypes(listed: ListedTypes | undefined, table: TableShape, words: ReadonlySet<string>): void {
  const types = listed?.get(table.name);
  for (const { name, type } of types === undefined ? [] : table.columns) {
    const former = types!.get(name) ?? type;
    if (former === type || type.startsWith(`${former}(`) || !(words.has(name) || words.has('*'))) continue;
    throw new SqlError({
      state: '0A000',
      message: `The column ${quoted(name)} of "${table.name}" has the type ${type}, but had ${former} when this connection listed it.`,
      hint: 'List the columns again. In DuckDB, run CALL pg_clear_cache().',
    });
  }
}

import { itemsOf, membersOf } from '../../formats/json/text.ts';
import { memberOf } from './entry-text.ts';

// This file splits entries and groups into columns, for tables and CSV.

/** The JSON in each column of a row. A cell is undefined if the row has nothing in that column. */
export type PrintedCells = readonly (string | undefined)[];

export interface EntryColumns {
  readonly names: readonly string[];
  /** Whether an extra column follows those in `names`. It holds the values that are not JSON objects. */
  readonly hasOthers: boolean;
  /** The number of fields that got no column. */
  readonly fieldsLeftOut: number;
  cellsOf(entry: string): PrintedCells;
}

/**
 * The flag --include joins related rows of other tables to a result. Such a row may have further rows joined to it,
 * which are in its JSON member of this name.
 */
const nested = '$included';

/**
 * Chooses the columns for printing entries as a table or CSV: one for each path in `fields`. If `fields` is empty, each
 * field that occurs in the values gets a column, up to `most` of them. The fields of the rows that --include adds get
 * up to `most` further columns.
 */
export function entryColumns(entries: readonly string[], fields: readonly string[], most: number): EntryColumns {
  const own = valueColumns(entries, fields, most);
  const all = includedPaths(entries);
  if (all.length === 0) return own;
  const paths = all.slice(0, most);
  const names = new Set<string>(own.names);
  const added = paths.map((path) => {
    const steps = JSON.parse(path) as string[];
    // Name the column after its path. If a row is joined to another joined row, its path has `$included` as the second
    // element, which is left out of the name.
    let name = (steps.length > 2 ? steps.toSpliced(1, 1) : steps).join('.');
    // Make the column name unique, because a relation in --include may have the same name as a field, such as its
    // foreign key.
    while (names.has(name)) name += '_';
    names.add(name);
    return name;
  });
  const cellsOf = (entry: string): PrintedCells => {
    const included = new Map(includedCells(memberOf(entry, 'included')).map(([path, json]) => [path, json]));
    return own.cellsOf(entry).toSpliced(own.names.length, 0, ...paths.map((path) => included.get(path)));
  };
  const fieldsLeftOut = own.fieldsLeftOut + all.length - paths.length;
  return { names: [...own.names, ...added], hasOthers: own.hasOthers, fieldsLeftOut, cellsOf };
}

/**
 * Returns the paths of the fields that --include has joined to the entries and that need a column, grouped by relation.
 * Each path is a JSON array of names, such as `["customer","name"]`.
 */
function includedPaths(entries: readonly string[]): string[] {
  const byInclude = new Map<string, Set<string>>();
  const filled = new Set<string>();
  for (const entry of entries) {
    for (const [path, json, include] of includedCells(memberOf(entry, 'included'))) {
      byInclude.set(include, (byInclude.get(include) ?? new Set<string>()).add(path));
      if (json !== 'null') filled.add(path);
    }
  }
  const paths = [...byInclude.values()].flatMap((each) => [...each]);
  const above = (steps: string[]): string[] => steps.map((_, end) => JSON.stringify(steps.slice(0, end)));
  const parents = new Set(paths.flatMap((path) => above(JSON.parse(path))));
  // A joined row is null in the entries that have no related row. If its fields have columns, add no column for the
  // null. The fields' columns just stay empty for these entries.
  return paths.filter((path) => filled.has(path) || !parents.has(path));
}

/**
 * Flattens an entry's `included` object into cells. That object holds the related rows that --include has joined to the
 * entry, by the name of each relation. A single related row gives one cell for each of its fields, and a list of rows
 * gives one cell in all. Each cell has its path as a JSON array of names, its JSON value, and the relation's name with
 * which the path begins.
 */
function includedCells(
  included: string,
  above: readonly string[] = [],
): [path: string, json: string, include: string][] {
  return membersOf(included).flatMap(([name, row]) => {
    const cell = (json: string, ...steps: string[]): [string, string, string] => [
      JSON.stringify([...above, name, ...steps]),
      json,
      above[0] ?? name,
    ];
    const fields = row.startsWith('{') ? membersOf(row) : [];
    if (fields.length === 0) return [cell(row)];
    return fields.flatMap(([field, json]) =>
      field === nested && above.length === 0 && json.startsWith('{')
        ? includedCells(json, [name, nested])
        : [cell(json, field)],
    );
  });
}

function valueColumns(entries: readonly string[], fields: readonly string[], most: number): EntryColumns {
  if (fields.length > 0) {
    const cellsOf = (entry: string): PrintedCells => {
      const value = memberOf(entry, 'value');
      return fields.map((name) => valueAt(value, name.split('.')));
    };
    return { names: fields, hasOthers: false, fieldsLeftOut: 0, cellsOf };
  }
  const all = new Set<string>();
  let hasOthers = false;
  for (const entry of entries) {
    const value = memberOf(entry, 'value');
    if (value.startsWith('{')) for (const [name] of membersOf(value)) all.add(name);
    else hasOthers = true;
  }
  const names = [...all].slice(0, most);
  const cellsOf = (entry: string): PrintedCells => {
    const value = memberOf(entry, 'value');
    const isObject = value.startsWith('{');
    const cells = memberCells(isObject ? value : '{}', names);
    return hasOthers ? [...cells, isObject ? undefined : value] : cells;
  };
  return { names, hasOthers, fieldsLeftOut: all.size - names.length, cellsOf };
}

/** Returns the JSON of the named members of an object, in the order of `names`. */
export function memberCells(json: string, names: readonly string[]): PrintedCells {
  const members = new Map(membersOf(json));
  return names.map((name) => members.get(name));
}

/**
 * Returns the JSON at a path. If the path crosses an array, the rest of the path is applied to each item, and the
 * result is an array. A member's name may contain dots, as in a filter.
 */
function valueAt(json: string | undefined, path: readonly string[], showsEmpty = true): string | undefined {
  if (json === undefined || path.length === 0) return json;
  if (json.startsWith('{')) {
    // A member's name may contain dots. So for the path `a.b.c`, try the members named `a`, `a.b.c` and `a.b`, in the
    // same order as a query's filter does.
    const ends = [1, ...path.slice(1).map((_, cut) => path.length - cut)];
    const members = memberCells(
      json,
      ends.map((end) => path.slice(0, end).join('.')),
    );
    const values = (withEmpty: boolean) => ends.map((end, i) => valueAt(members[i], path.slice(end), withEmpty));
    const found = values(false);
    const shown = showsEmpty ? values(true) : found;
    return shown[found.findIndex(Boolean)] ?? shown.find(Boolean);
  }
  if (!json.startsWith('[')) return undefined;
  const values = itemsOf(json).flatMap((item) => valueAt(item, path, showsEmpty) ?? []);
  return values.length === 0 && !showsEmpty ? undefined : `[${values}]`;
}

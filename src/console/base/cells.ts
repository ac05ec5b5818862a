// Splits a row into cells: its fields and nested fields, named as in a filter.

import { itemsOf } from '../../formats/json/text.ts';
import type { Cell } from './fields.ts';
import { changedNames, type Fields, membersOf, type Row } from './fields.ts';

const depthMax = 4;
/** An object with more members stays one cell, because it would push the other columns out. */
const membersMax = 24;
/** An object with a longer path stays one cell, because the name of each member would repeat that path. */
const pathLengthMax = 200;
export const recordTime = '$record.time';
export const recordKey = '$record.key';

export function cellsOf(row: Row) {
  row.cells ??= addCells(new Map(), row.fields ?? new Map(), []);
  return row.cells;
}

/** Whether a record is a tombstone or has the value `null`. A row does not show which. */
export function hasNullValue(row: Row) {
  return cellsOf(row).get('$record.value')?.json === 'null';
}

function addCells(cells: Map<string, Cell>, fields: Fields, above: string[]) {
  for (const [member, json] of fields) {
    const path = [...above, member];
    const name = path.join('.');
    const inner = json.startsWith('{"') && path.length < depthMax && name !== recordKey ? membersOf(json) : undefined;
    // Do not split MongoDB's {"$oid":…}, which is one value, or an object with an empty name, which no filter can
    // address.
    const isParent =
      inner !== undefined &&
      inner.size <= membersMax &&
      name.length <= pathLengthMax &&
      ![member, ...inner.keys()].includes('') &&
      !json.startsWith('{"$');
    // As in a filter, the nested field a.b wins over a field named "a.b".
    if (path.length > (cells.get(name)?.path.length ?? 0)) cells.set(name, { json, path, isParent });
    if (isParent) addCells(cells, inner, path);
  }
  return cells;
}

/**
 * Returns the path of each column of these rows. Columns keep the order of `before`, and siblings stay together.
 * @param needed a column to have even if no row has the field
 */
export function columnsOf(rows: Row[], before: Map<string, string[]>, needed: string | undefined) {
  const cells = rows.flatMap((row) => [...cellsOf(row)]);
  const parents = new Set(cells.filter(([, { isParent }]) => isParent).map(([name]) => name));
  const leaves = cells.filter(
    ([name, { json, isParent }]) => !isParent && !(parents.has(name) && /^(null|{})$/.test(json)),
  );
  const paths = new Map(leaves.map(([name, { path }]) => [name, path]));
  if (needed !== undefined && !paths.has(needed)) paths.set(needed, before.get(needed) ?? needed.split('.'));
  const names = new Set([...before.keys(), ...paths.keys()].filter((name) => paths.has(name)));
  const families: Map<string | undefined, [string, string[]][]> = new Map();
  for (const name of names) {
    const path = paths.get(name) ?? [];
    if (!families.has(path[0])) families.set(path[0], []);
    families.get(path[0])?.push([name, path]);
  }
  return new Map([...families.values()].flat());
}

/**
 * Returns the field names of objects in arrays, such as `lines.price`. Filters can use them, but they have no column.
 */
export function namesInLists(row: Row) {
  return [...cellsOf(row)].flatMap(([name, { json }]) =>
    json.startsWith('[{"') ? [...membersOf(itemsOf(json)[0] ?? '{}').keys()].map((member) => `${name}.${member}`) : [],
  );
}

/** The names of the cells that differ between two versions of a row. */
export function changedCells(before: Row | undefined, after: Row) {
  const texts = (row: Row) => new Map([...cellsOf(row)].map(([name, { json }]) => [name, json]));
  return before === undefined ? [] : changedNames(texts(before), texts(after));
}

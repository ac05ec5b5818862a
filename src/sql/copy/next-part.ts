// Chooses the columns and paths of a new copy, from what a statement reads and what the last copy had.

import { type ColumnPath, isSamePath, pathsMax } from '../paths/path.ts';
import type { Part } from './shape.ts';

export interface FormerCopy {
  /** Says for each of the table's columns whether the copy had it. */
  readonly columns: ReadonlyMap<string, boolean>;
  readonly paths: readonly ColumnPath[];
  /** Whether all columns would easily fit into memory. */
  readonly isSmall: boolean;
}

/**
 * A new copy keeps what the former one had. If a small one lacked a column, it takes all but those that are only read
 * by paths. Once there are too many paths, it takes their columns whole, and a whole column replaces its paths.
 */
export function nextPart({ columns: named, paths: added = [] }: Part, former: FormerCopy | undefined): Part {
  const paths = [...(former?.paths ?? [])];
  const columns = new Set(named);
  for (const path of added) {
    if (paths.some((other) => isSamePath(path, other))) continue;
    if (paths.length < pathsMax) paths.push(path);
    else columns.add(path.column);
  }
  const takesAll = former?.isSmall && [...columns].some((name) => former.columns.get(name) === false);
  if (named === undefined || (takesAll && paths.length === 0)) return {};
  for (const [name, wasStored] of former?.columns ?? []) {
    if (wasStored || (takesAll && !paths.some(({ column }) => column === name))) columns.add(name);
  }
  return { columns, paths: paths.filter(({ column }) => !columns.has(column)) };
}

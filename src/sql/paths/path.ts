// Describes constant paths into JSON, such as `data->'user'->>'id'`. See docs/adr/0067-paths-are-columns.md.

import { createHash } from 'node:crypto';

/** The right side of one operator: a name or an index for `->`, or a list for `#>`. */
export type Hop = string | number | readonly string[];

export interface JsonPath {
  readonly hops: readonly Hop[];
  /** Whether the last operator gives text, as `->>` and `#>>` do. */
  readonly isText: boolean;
}

/** A path into the column that has this name in SQL. */
export interface ColumnPath extends JsonPath {
  readonly column: string;
}

/** A path whose values DuckDB holds in a column of their own. */
export interface StoredPath extends ColumnPath {
  readonly storedName: string;
}

/** A table in DuckDB has at most this many columns for paths. Further paths are read from the whole value. */
export const pathsMax = 64;

export const pathOperators: readonly string[] = ['->', '->>', '#>', '#>>'];

/** Returns a text that only equal paths share. */
export function pathKey({ hops, isText }: JsonPath): string {
  return JSON.stringify({ hops, isText });
}

export function isSamePath(a: ColumnPath, b: ColumnPath): boolean {
  return a.column === b.column && pathKey(a) === pathKey(b);
}

/** Returns DuckDB's name for a path into the column that it calls `storedName`. */
export function storedNameOf(storedName: string, path: JsonPath): string {
  return `${storedName}_${createHash('sha256').update(pathKey(path)).digest('hex').slice(0, 32)}`;
}

/**
 * Returns the path whose vector serves a path into a field. It ends before the first step that may be an index. It is
 * the whole field if a type converts a value on, above or below the path, as it does for `typedPaths`.
 */
export function vectorPathOf(field: string, { hops }: JsonPath, typedPaths: readonly string[] = []): string[] {
  const names = [field];
  for (const step of hops.flat()) {
    if (typeof step === 'number' || /^\d+$/.test(step)) break;
    names.push(step);
  }
  const own = `${names.join('.')}.`;
  return typedPaths.some((typed) => own.startsWith(`${typed}.`) || typed.startsWith(own)) ? [field] : names;
}

/**
 * Returns the list of `#>` as a hop, or undefined if only PostgreSQL can follow it. PostgreSQL accepts signs and spaces
 * in an index there, and may count a negative one from the end of another array than the one on the path.
 */
export function listHop(items: readonly (string | null)[]): Hop | undefined {
  const isPlain = (item: string | null): item is string => item !== null && !/^[-+\s]+\d+$/.test(item);
  return items.length > 0 && items.every(isPlain) ? items : undefined;
}

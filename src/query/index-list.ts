import { Path } from '../formats/documents/path.ts';
import { BitacoraError, orError } from '../runtime/errors.ts';

export const indexesMax = 16;
export const indexFieldsMax = 8;
export const columnsMax = 32;

/** Returns why a table cannot have these indexes, or undefined if it can. */
export function indexesProblem(list: readonly (readonly string[])[]): string | undefined {
  if (list.length > indexesMax) return `a table may have up to ${indexesMax} indexes`;
  if (new Set(list.map((fields) => JSON.stringify(fields))).size < list.length) return 'an index is there twice';
  for (const fields of list) {
    if (fields.length === 0) return 'an index needs a field';
    if (fields.length > indexFieldsMax) return `an index may have up to ${indexFieldsMax} fields`;
    if (new Set(fields).size < fields.length) return 'an index has a field twice';
    if (fields.some((name) => name.startsWith('-'))) return 'an index serves both directions, so leave the - out';
  }
  return fieldsProblem(list.flat());
}

/** Returns why a table cannot have these columns, or undefined if it can. */
export function columnsProblem(list: readonly string[]): string | undefined {
  if (list.length > columnsMax) return `a table may have up to ${columnsMax} columns`;
  return new Set(list).size < list.length ? 'a column is there twice' : fieldsProblem(list);
}

function fieldsProblem(names: readonly string[]): string | undefined {
  const paths = orError(() => names.map(Path.of));
  return paths instanceof BitacoraError ? paths.detail : undefined;
}

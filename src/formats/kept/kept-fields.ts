import { BitacoraError } from '../../runtime/errors.ts';
import { invalid, Path, shown } from '../query/path.ts';

export const keptFieldsMax = 200;

/** The setting `keep: rows`. */
export interface Keep {
  /** The setting `keepFields`. undefined: rows are kept whole. */
  readonly fields?: readonly string[] | undefined;
}

/** Why `keepFields` cannot be this list; undefined: it can. */
export function keptFieldsProblem(list: readonly string[]): string | undefined {
  if (list.length === 0) return 'name at least one field';
  if (list.length > keptFieldsMax) return `a table may keep up to ${keptFieldsMax} fields by name`;
  if (new Set(list).size < list.length) return 'a field is there twice';
  try {
    const item = list.find((name) => new Path(name).indexes.some((index, depth) => depth > 0 && index >= 0));
    return item && `${shown(item)} may mean an item of an array: keep the field that has the number in it`;
  } catch (error) {
    if (error instanceof BitacoraError) return error.detail;
    throw error;
  }
}

/** The first of the names whose value is not kept whole. */
export function unkeptField(kept: readonly string[] | undefined, names: Iterable<string>): string | undefined {
  if (kept === undefined) return undefined;
  for (const name of names) {
    if (!kept.some((field) => name === field || name.startsWith(`${field}.`))) return name;
  }
  return undefined;
}

/** Throws `parameter_invalid` for a field that is not kept, since it would seem to be missing from every row. */
export function checkKept(keep: Keep | undefined, names: Iterable<string>): void {
  const name = unkeptField(keep?.fields, names);
  if (name === undefined) return;
  const kept = keep!.fields!.slice(0, 20).map(shown).join(', ');
  const more = keep!.fields!.length > 20 ? ' and others' : '';
  throw invalid(`The table does not keep the field ${shown(name)}, only ${kept}${more}. Add it to keepFields.`);
}

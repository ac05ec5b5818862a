import { BitacoraError } from '../../runtime/errors.ts';
import { invalid, Path, shown } from '../documents/path.ts';
import { Projection } from '../documents/projection.ts';
import type { Keep } from '../format.ts';

export type { Keep };

export const keptFieldsMax = 200;

/**
 * The version of the rules that turn a record into a stored row. Increase it whenever they change. Snapshots and peers
 * with another version are not used.
 */
const rulesVersion = 1;
/**
 * The version of the rules for nested paths in `keepFields`, such as `a.b`. Increase it whenever they change. A node
 * does not load a snapshot that has another version. Unlike `rulesVersion`, this version is not compared between peers.
 */
const pathsVersion = 3;
const keepsRows = 'KEEP=rows';

/** Returns a readable summary of the settings that decide what a table with `keep: rows` stores. */
export function keptSettings(valueFormat: string, { fields, where }: Keep): string {
  const some = fields === undefined ? '' : `, KEEP_FIELDS=${JSON.stringify(fields.toSorted())}`;
  return `${keepsRows} (of ${valueFormat}, rules ${rulesVersion})${some}${where === undefined ? '' : `, keepWhere=${where}`}`;
}

/**
 * Returns the text by which a snapshot records the settings of a table with `keep: rows`. If a kept field is nested,
 * such as `a.b`, the text includes the version of the rules for such paths. That keeps a node from loading a snapshot
 * that was made under other rules.
 */
export function snapshotSettings({ settings, fields }: Keep & { readonly settings: string }): string {
  return fields?.some((field) => field.includes('.')) ? `${settings} (paths ${pathsVersion})` : settings;
}

/** Whether a snapshot's settings say that its table had `keep: rows`. */
export function hasOnlyRows(settings: string | undefined): boolean {
  return settings?.includes(keepsRows) ?? false;
}

/** Removes from rows all fields that are not in the setting `keepFields`. */
export class KeptFields {
  readonly #projection: Projection | undefined;

  constructor(fields: Keep['fields']) {
    this.#projection = fields && new Projection(fields, { isQueried: true });
  }

  /**
   * Says how much of the row's member of this name is kept: `all`, `part`, or undefined for nothing. For example, `a.b`
   * keeps a part of `a`.
   */
  of(name: string): 'all' | 'part' | undefined {
    const fields = this.#projection?.names;
    if (fields === undefined || fields.includes(name)) return 'all';
    return fields.some((field) => field.startsWith(`${name}.`)) ? 'part' : undefined;
  }

  /** Returns the row's JSON with only the kept fields. `isTyped` says that the JSON was decoded with a schema. */
  cut(json: string, isTyped: boolean): string {
    return this.#projection?.of(json, isTyped) ?? json;
  }
}

/** Returns the reason why the list is not valid as `keepFields`, or undefined if it is valid. */
export function keptFieldsProblem(list: readonly string[]): string | undefined {
  if (list.length === 0) return 'name at least one field';
  if (list.length > keptFieldsMax) return `a table may keep up to ${keptFieldsMax} fields by name`;
  if (new Set(list).size < list.length) return 'a field is there twice';
  try {
    const item = list.find((name) => Path.of(name).indexes.some((index, depth) => depth > 0 && index >= 0));
    return item && `${shown(item)} may mean an item of an array: keep the field that has the number in it`;
  } catch (error) {
    if (error instanceof BitacoraError) return error.detail;
    throw error;
  }
}

/**
 * Returns the first of the field paths in `names` that the table does not store completely, or undefined if it stores
 * them all. `kept` is the setting `keepFields`, which lists the only fields to store. Without that setting, all fields
 * are stored. The key is always stored.
 */
export function unkeptField(kept: readonly string[] | undefined, names: Iterable<string>): string | undefined {
  if (kept === undefined) return undefined;
  for (const name of names) {
    if (!isWithin(kept, name) && !isWithin(['$record.key'], name)) return name;
  }
  return undefined;
}

/** Whether the path `name` is one of the fields, or lies inside one. */
export function isWithin(fields: readonly string[], name: string): boolean {
  return fields.some((field) => name === field || name.startsWith(`${field}.`));
}

/** Throws `parameter_invalid` for a field that is not kept, since it would seem to be missing from every row. */
export function checkKept(keep: Keep | undefined, names: Iterable<string>): void {
  const name = unkeptField(keep?.fields, names);
  if (name === undefined) return;
  const kept = keep!.fields!.slice(0, 20).map(shown).join(', ');
  const more = keep!.fields!.length > 20 ? ' and others' : '';
  throw invalid(`The table does not keep the field ${shown(name)}, only ${kept}${more}. Add it to keepFields.`);
}

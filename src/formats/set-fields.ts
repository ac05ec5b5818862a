import { BitacoraError } from '../runtime/errors.ts';
import { getOrAdd } from '../runtime/maps.ts';
import { DocumentReader, shownJson } from './documents/documents.ts';
import { edited } from './edit.ts';
import type { Bytes, Format } from './format.ts';
import { isSameJson } from './json/same-json.ts';
import { membersOf } from './json/text.ts';
import { type FieldSetting, withMembers } from './merge-patch.ts';

export type { FieldSetting };

export interface FoundField {
  /** The names of the members that lead to the field. */
  readonly path: readonly string[];
  readonly json: string;
}

/** Returns the JSON that reads show of a value, or undefined if that is no object. Fetch its schema first. */
export function shownObject(format: Format, value: Bytes): string | undefined {
  if (typeof new DocumentReader(format).of(value) === 'string') return undefined;
  const json = shownJson(format, value, undefined).trim();
  return json.startsWith('{') ? json : undefined;
}

/** Finds fields in the JSON of an object. It parses each nested object once, however many fields are asked for. */
export class ObjectFields {
  readonly #members: ReadonlyMap<string, string>;
  readonly #inner = new Map<string, ObjectFields>();

  constructor(object = '{}') {
    this.#members = new Map(membersOf(object));
  }

  /**
   * Finds a field by a name such as `tax.rate`. As in queries, a member's own name may have dots, and the shorter name
   * goes first. An array is one value, so no name leads into it.
   */
  find(name: string): FoundField | undefined {
    for (let dot = name.indexOf('.'); dot >= 0; dot = name.indexOf('.', dot + 1)) {
      const outer = name.slice(0, dot);
      const inner = this.#objectAt(outer)?.find(name.slice(dot + 1));
      if (inner !== undefined) return { path: [outer, ...inner.path], json: inner.json };
    }
    const json = this.#members.get(name);
    return json === undefined ? undefined : { path: [name], json };
  }

  /** Returns the JSON of the field to which these members lead. */
  at([name, ...rest]: readonly string[]): string | undefined {
    return rest.length === 0 ? this.#members.get(name!) : this.#objectAt(name!)?.at(rest);
  }

  #objectAt(name: string): ObjectFields | undefined {
    const json = this.#members.get(name);
    return json?.startsWith('{') ? getOrAdd(this.#inner, name, () => new ObjectFields(json)) : undefined;
  }
}

/**
 * Sets some fields of a stored value, and returns the new bytes in the same schema. Throws `value_mismatch` unless a
 * read would show exactly these fields, and all others as they were. A schema may round a number, or fill in a default.
 */
export function withFields(format: Format, stored: Bytes, settings: readonly FieldSetting[]): Buffer {
  const shown = shownObject(format, stored);
  if (shown === undefined) throw mismatch('The present value has no fields. Undo the whole row.');
  const present = new ObjectFields(shown);
  for (const { path } of settings) checkParents(present, path);
  const value = edited(format, stored, (json) => withMembers(json, settings));
  const result = shownObject(format, { latin1: value.toString('latin1'), contentType: stored.contentType }) ?? '{}';
  const written = new ObjectFields(result);
  const taken = settings.map(({ path }) => ({ path, json: written.at(path) }));
  // A schema that has widened a number may show it in quotes.
  const unfit = taken.find(({ json }, i) => !isSameJson(json, settings[i]!.json) && json !== `"${settings[i]!.json}"`);
  if (unfit !== undefined) {
    throw mismatch(
      `The row's present schema would change the old value of "${unfit.path.join('.')}". Set it with PATCH.`,
    );
  }
  if (isSameJson(result, withMembers(shown, taken))) return value;
  throw mismatch("The row's present schema would change other fields too. Name those as well, or their object.");
}

/** Throws if the field could be set only by replacing another value with an object. */
function checkParents(object: ObjectFields, path: readonly string[]): void {
  for (let depth = 1; depth < path.length; depth += 1) {
    const json = object.at(path.slice(0, depth));
    if (json === undefined || json.startsWith('{')) continue;
    throw mismatch(`"${path.slice(0, depth).join('.')}" is no object now. Name that field instead.`);
  }
}

function mismatch(detail: string): BitacoraError {
  return new BitacoraError('value_mismatch', detail);
}

import { BitacoraError } from '../runtime/errors.ts';
import { DocumentReader, shownJson } from './documents/documents.ts';
import { edited } from './edit.ts';
import type { Bytes, Format } from './format.ts';
import { isSameJson } from './json/same-json.ts';
import { membersOf } from './json/text.ts';
import { withMember } from './merge-patch.ts';

export interface FoundField {
  /** The names of the members that lead to the field. */
  readonly path: readonly string[];
  readonly json: string;
}

/** A new value for a field. Without `json`, the field is removed. */
export interface FieldSetting {
  readonly path: readonly string[];
  readonly json?: string | undefined;
}

/** Returns the JSON that reads show of a value, or undefined if that is no object. Fetch its schema first. */
export function shownObject(format: Format, value: Bytes): string | undefined {
  if (typeof new DocumentReader(format).of(value) === 'string') return undefined;
  const json = shownJson(format, value, undefined).trim();
  return json.startsWith('{') ? json : undefined;
}

/**
 * Finds a field by a name such as `tax.rate`. As in queries, a member's own name may have dots, and the shorter name
 * goes first. An array is one value, so no name leads into it.
 */
export function findField(object: string, name: string): FoundField | undefined {
  const members = new Map(membersOf(object));
  for (let dot = name.indexOf('.'); dot >= 0; dot = name.indexOf('.', dot + 1)) {
    const outer = name.slice(0, dot);
    const json = members.get(outer);
    const inner = json?.startsWith('{') ? findField(json, name.slice(dot + 1)) : undefined;
    if (inner !== undefined) return { path: [outer, ...inner.path], json: inner.json };
  }
  const json = members.get(name);
  return json === undefined ? undefined : { path: [name], json };
}

/**
 * Sets some fields of a stored value, and returns the new bytes in the same schema. Throws `value_mismatch` unless a
 * read would show exactly these fields, and all others as they were. A schema may round a number, or fill in a default.
 */
export function withFields(format: Format, stored: Bytes, settings: readonly FieldSetting[]): Buffer {
  const shown = shownObject(format, stored);
  if (shown === undefined) throw mismatch('The present value has no fields. Undo the whole row.');
  for (const { path } of settings) checkParents(shown, path);
  const value = edited(format, stored, (json) => settings.reduce(withSetting, json));
  const result = shownObject(format, { latin1: value.toString('latin1'), contentType: stored.contentType }) ?? '{}';
  const taken = settings.map(({ path }) => ({ path, json: path.reduce(memberOf, result) }));
  // A schema that has widened a number may show it in quotes.
  const unfit = taken.find(({ json }, i) => !isSameJson(json, settings[i]!.json) && json !== `"${settings[i]!.json}"`);
  if (unfit !== undefined) {
    throw mismatch(
      `The row's present schema would change the old value of "${unfit.path.join('.')}". Set it with PATCH.`,
    );
  }
  if (isSameJson(result, taken.reduce(withSetting, shown))) return value;
  throw mismatch("The row's present schema would change other fields too. Name those as well, or their object.");
}

function withSetting(object: string, { path, json }: FieldSetting): string {
  return withMember(object, path, json);
}

function memberOf(json: string | undefined, name: string): string | undefined {
  return json?.startsWith('{') ? new Map(membersOf(json)).get(name) : undefined;
}

/** Throws if the field could be set only by replacing another value with an object. */
function checkParents(object: string, path: readonly string[]): void {
  let json: string | undefined = object;
  for (const [depth, name] of path.slice(0, -1).entries()) {
    json = memberOf(json, name);
    if (json === undefined || json.startsWith('{')) continue;
    throw mismatch(`"${path.slice(0, depth + 1).join('.')}" is no object now. Name that field instead.`);
  }
}

function mismatch(detail: string): BitacoraError {
  return new BitacoraError('value_mismatch', detail);
}

// The fields of values that are JSON objects. They stay JSON text, because the browser would round their numbers.

import { isJson, membersOf as memberListOf, withoutSpace } from '../../formats/json/text.ts';
import type { Entry } from './api.ts';

/** The compact JSON of each field, by its name. */
export type Fields = Map<string, string>;

/** `isParent` marks an object whose members have their own cells. */
export interface Cell {
  json: string;
  path: string[];
  isParent: boolean;
}

/** `cellsOf` fills in `cells`. */
export interface Row extends Entry {
  fields?: Fields | undefined;
  cells?: Map<string, Cell>;
}

/**
 * Splits an entry's value into fields. Returns undefined unless it is an object with at least one field.
 * @param format of the table's values
 */
export function fieldsOf(
  { value = '', valueJson, schema, encoding }: Pick<Entry, 'value' | 'valueJson' | 'schema' | 'encoding'>,
  format: string | undefined,
) {
  // The formats `auto` and `string` return stored JSON as a string.
  const isJsonText =
    (format === 'auto' || format === 'string') && !schema && !encoding && /^\s*\{/.test(value) && isJson(value);
  const json = withoutSpace(valueJson ?? (isJsonText ? value : ''));
  return json.startsWith('{"') ? membersOf(json) : undefined;
}

/** Returns the members of a compact object by name. If a name occurs twice, its last value counts. */
export function membersOf(json: string): Fields {
  return new Map(memberListOf(json));
}

export function namesOf(rows: Row[]) {
  return [...new Set(rows.flatMap(({ fields }) => [...(fields?.keys() ?? [])]))];
}

export function changedNames(before: Fields | undefined, after: Fields | undefined) {
  if (before === undefined || after === undefined) return [];
  return [...new Set([...after.keys(), ...before.keys()])].filter((name) => before.get(name) !== after.get(name));
}

// The fields of values that are JSON objects. They stay JSON text, because the browser would round their numbers.

/**
 * @typedef {Map<string, string>} Fields the compact JSON of each field, by its name
 * @typedef {import('./api.ts').Entry & { fields?: Fields | undefined, cells?: Map<string, import('./cells.ts').Cell> }} Row `cellsOf` fills in `cells`
 */

import { compact } from './value.ts';
import { parses } from '../rows/filter/where.ts';

/**
 * Splits an entry's value into fields. Returns undefined unless it is an object with at least one field.
 * @param {import('./api.ts').Entry} entry
 * @param {string | undefined} format of the table's values
 */
export function fieldsOf({ value, valueJson, schema, encoding }, format) {
  // The formats `auto` and `string` return stored JSON as a string.
  const isJsonText =
    (format === 'auto' || format === 'string') && !schema && !encoding && /^\s*\{/.test(value) && parses(value);
  const json = compact(valueJson ?? (isJsonText ? value : ''));
  return json.startsWith('{"') ? membersOf(json) : undefined;
}

/** @param {string} json a compact object @returns {Fields} */
export function membersOf(json) {
  return new Map(
    itemsOf(json).map((member) => {
      const [name = ''] = /^".*?(?<!\\)(?:\\\\)*"/s.exec(member) ?? [];
      return [JSON.parse(name), member.slice(name.length + 1)];
    }),
  );
}

/** Splits a compact array or object into its items. @param {string} json */
export function itemsOf(json) {
  const items = [];
  let [depth, start] = [0, 1];
  for (const { 0: token, index } of json.matchAll(/".*?(?<!\\)(?:\\\\)*"|[[\]{},]/gs)) {
    if (token === '{' || token === '[') depth += 1;
    else if (token === '}' || token === ']') depth -= 1;
    if ((depth === 1 && token === ',') || (depth === 0 && index > start)) {
      items.push(json.slice(start, index));
      start = index + 1;
    }
  }
  return items;
}

/** @param {Row[]} rows */
export function namesOf(rows) {
  return [...new Set(rows.flatMap(({ fields }) => [...(fields?.keys() ?? [])]))];
}

/** @param {Fields | undefined} before @param {Fields | undefined} after */
export function changedNames(before, after) {
  if (before === undefined || after === undefined) return [];
  return [...new Set([...after.keys(), ...before.keys()])].filter((name) => before.get(name) !== after.get(name));
}

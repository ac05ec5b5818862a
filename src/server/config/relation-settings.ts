import { includeLimits } from '../../query/include.ts';
import { Relations } from '../../query/include-plan.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';

const depthMax = 50;
const names = { type: 'array', items: { type: 'string' } };
const pairs = { type: 'object', additionalProperties: { type: 'string' } };

export const relationsSchema: object = {
  type: 'object',
  maxProperties: includeLimits.count,
  additionalProperties: {
    type: 'object',
    required: ['table'],
    additionalProperties: false,
    properties: {
      table: { type: ['string', 'number'] },
      key: { anyOf: [{ type: 'string' }, pairs] },
      on: pairs,
      where: { type: 'object' },
      fields: names,
      sort: names,
      limit: { type: 'integer', minimum: 1, maximum: includeLimits.limit },
      include: { anyOf: [names, { type: 'object' }] },
    },
  },
};

/** Converts a table's `relations` from YAML to JSON. Throws a `FatalError` if they are invalid. */
export function readRelations(entry: YamlValue): string | undefined {
  const json = `{${entry.entries().map((each) => memberOf(each, false, 1))}}`;
  try {
    return new Relations(json).json;
  } catch (error) {
    throw error instanceof BitacoraError ? entry.fault(`${entry.name}: ${error.detail}`) : error;
  }
}

/**
 * Converts a YAML value to JSON. If `hasConstants` is true, as in a filter, unquoted numbers and booleans keep their
 * type. Otherwise they become strings, because a value such as `2024` is then the name of a field or a table.
 */
export function jsonOf(value: YamlValue, hasConstants: boolean, depth: number): string {
  if (depth > depthMax) throw value.fault(`${value.name} is nested too deeply`);
  if (value.kind === 'nothing') return 'null';
  if (value.kind === 'list') return `[${value.items().map((item) => jsonOf(item, hasConstants, depth + 1))}]`;
  if (value.kind === 'map') return `{${value.entries().map((each) => memberOf(each, hasConstants, depth + 1))}}`;
  const text = value.text();
  const isLiteral = hasConstants && !value.isQuoted && /^(true|false|-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?)$/i.test(text);
  return isLiteral ? text.toLowerCase() : JSON.stringify(text);
}

function memberOf(entry: YamlValue, hasConstants: boolean, depth: number): string {
  // Keep numbers and booleans as such only under the settings `where` and `limit`. Elsewhere, a value such as 2024 is
  // the name of a table or field, and must become a string. Settings are at even depths, and the names that users give
  // to relations are at odd depths: in `{ orders: { limit: 5 } }`, `orders` has depth 1 and `limit` depth 2. So a
  // relation that is named "limit" does not count.
  const isTyped = hasConstants || (depth % 2 === 0 && (entry.name === 'where' || entry.name === 'limit'));
  return `${JSON.stringify(entry.name)}:${jsonOf(entry, isTyped, depth)}`;
}

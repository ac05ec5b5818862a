import { includeLimits } from '../formats/query/include.ts';
import { type Includable, planIncludes, Relations } from '../formats/query/include-plan.ts';
import { BitacoraError, FatalError } from '../runtime/errors.ts';
import { nameSuggestion } from '../runtime/options/file-options.ts';
import type { YamlValue } from '../runtime/options/yaml-file.ts';
import type { TableSettings } from './table-settings.ts';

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

/** Returns the JSON of the relations. Throws a `FatalError`. */
export function readRelations(entry: YamlValue): string | undefined {
  const json = `{${entry.entries().map((each) => memberOf(each, false, 1))}}`;
  try {
    return new Relations(json).json;
  } catch (error) {
    throw error instanceof BitacoraError ? entry.fault(`${entry.name}: ${error.detail}`) : error;
  }
}

/** `hasConstants`: the value is part of a filter. Elsewhere, `2024` is the name of a field or a table. */
function jsonOf(value: YamlValue, hasConstants: boolean, depth: number): string {
  if (depth > depthMax) throw value.fault(`${value.name} is nested too deeply`);
  if (value.kind === 'nothing') return 'null';
  if (value.kind === 'list') return `[${value.items().map((item) => jsonOf(item, hasConstants, depth + 1))}]`;
  if (value.kind === 'map') return `{${value.entries().map((each) => memberOf(each, hasConstants, depth + 1))}}`;
  const text = value.text();
  const isLiteral = hasConstants && !value.isQuoted && /^(true|false|-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?)$/i.test(text);
  return isLiteral ? text.toLowerCase() : JSON.stringify(text);
}

function memberOf(entry: YamlValue, hasConstants: boolean, depth: number): string {
  // The settings of a relation are at depth 2, and those of a nested include at depth 4.
  const isTyped = hasConstants || (depth % 2 === 0 && (entry.name === 'where' || entry.name === 'limit'));
  return `${JSON.stringify(entry.name)}:${jsonOf(entry, isTyped, depth)}`;
}

export function includableOf(settings: TableSettings, relations: Relations, isSharded: boolean): Includable {
  const { name, keep, keepFields, rows, indexes } = settings;
  return {
    name,
    relations,
    keep: keep === 'rows' ? { fields: keepFields } : undefined,
    hasRecords: rows === 'records',
    isSharded,
    indexes: () => indexes,
  };
}

/** Throws a `FatalError` for a relation that every request would be refused for. */
export function checkRelations(tables: readonly TableSettings[], isSharded: boolean): void {
  const all = tables.map((each) => includableOf(each, new Relations(each.relations), isSharded));
  const find = (name: string): Includable => {
    const found = all.find((table) => table.name === name);
    if (found !== undefined) return found;
    const hint =
      nameSuggestion(
        name,
        tables.map((table) => table.name),
      ) || ': add it, or remove the relation';
    throw new BitacoraError('table_unknown', `There is no table ${JSON.stringify(name)}${hint}`);
  };
  for (const table of all) {
    for (const relation of table.relations.all) {
      try {
        planIncludes([relation], table, find);
      } catch (error) {
        if (!(error instanceof BitacoraError)) throw error;
        throw new FatalError(`table "${table.name}" cannot have its relation "${relation.name}". ${error.detail}`);
      }
    }
  }
}

import { Path } from '../formats/query/path.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { listOf, type OptionType } from '../runtime/options/option-types.ts';
import type { YamlValue } from '../runtime/options/yaml-file.ts';
import type { IndexList } from '../table/table.ts';

const indexesMax = 16;
const fieldsMax = 8;

/** One entry of INDEXES. */
export interface IndexEntry {
  /** undefined: every table. */
  readonly table: string | undefined;
  readonly fields: readonly string[];
}

export const indexEntries: OptionType<readonly IndexEntry[]> = {
  label: 'fields, several separated by commas; FIELD+FIELD for one index on both; for single tables TABLE:FIELD',
  placeholder: '[TABLE:]FIELD[+FIELD],...',
  parse: (text) =>
    listOf(text, (entry) => {
      const [, table, names] = /^(?:([\w.-]+):)?([^:[\]]+)$/.exec(entry) ?? [];
      const fields = names?.split('+').map((name) => name.trim());
      return fields === undefined || problemOf([fields]) !== undefined ? undefined : { table, fields };
    }),
};

const field = { type: 'string', minLength: 1 };

export const indexListSchema: object = {
  type: 'array',
  maxItems: indexesMax,
  items: { anyOf: [field, { type: 'array', items: field, minItems: 1, maxItems: fieldsMax }] },
};

/** Reads `[ean, [category, price]]`. Throws a `FatalError`. */
export function readIndexList(entry: YamlValue): IndexList {
  const list = entry.items().map((item) => (item.kind === 'list' ? item.items() : [item]).map((each) => each.text()));
  const joined = list.find(([name, other]) => other === undefined && name!.includes('+'));
  const problem = joined
    ? `write [${joined[0]!.split('+').join(', ')}] for one index on several fields`
    : problemOf(list);
  if (problem !== undefined) throw entry.fault(`${entry.name}: ${problem}`);
  return list;
}

/** Why a table cannot have these indexes; undefined: it can. */
export function problemOf(list: IndexList): string | undefined {
  if (list.length > indexesMax) return `a table may have up to ${indexesMax} indexes`;
  if (new Set(list.map((fields) => JSON.stringify(fields))).size < list.length) return 'an index is there twice';
  for (const fields of list) {
    if (fields.length > fieldsMax) return `an index may have up to ${fieldsMax} fields`;
    if (new Set(fields).size < fields.length) return 'an index has a field twice';
    if (fields.some((name) => name.startsWith('-'))) return 'an index serves both directions, so leave the - out';
    try {
      for (const name of fields) new Path(name);
    } catch (error) {
      if (error instanceof BitacoraError) return error.detail;
      throw error;
    }
  }
  return undefined;
}

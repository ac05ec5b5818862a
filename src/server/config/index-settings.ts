import { keptFieldsMax, keptFieldsProblem } from '../../formats/kept/kept-fields.ts';
import { columnsMax, columnsProblem, indexesMax, indexesProblem, indexFieldsMax } from '../../query/index-list.ts';
import { listOf, type OptionType } from '../../runtime/options/option-types.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';
import type { IndexList } from '../../table/table.ts';

/** One entry of INDEXES. */
export interface IndexEntry {
  /** The table that gets the index, or undefined if every table gets it. */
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
      return fields === undefined || indexesProblem([fields]) !== undefined ? undefined : { table, fields };
    }),
};

export const keptFieldEntries: OptionType<readonly string[]> = {
  label: `up to ${keptFieldsMax} different fields, separated by commas`,
  placeholder: 'FIELD,...',
  parse: (text) => {
    const list = listOf(text, (entry) => entry);
    return list !== undefined && keptFieldsProblem(list) === undefined ? list : undefined;
  },
};

const field = { type: 'string', minLength: 1 };

export const indexListSchema: object = {
  type: 'array',
  maxItems: indexesMax,
  items: { anyOf: [field, { type: 'array', items: field, minItems: 1, maxItems: indexFieldsMax }] },
};

export const columnListSchema: object = { type: 'array', maxItems: columnsMax, items: field };

export const keptFieldListSchema: object = { type: 'array', minItems: 1, maxItems: keptFieldsMax, items: field };

export const readColumnList = (entry: YamlValue): readonly string[] => readFieldList(entry, columnsProblem);

export const readKeptFields = (entry: YamlValue): readonly string[] | undefined =>
  readFieldList(entry, keptFieldsProblem);

/** Reads a list of fields, such as `[category, price]`. Throws a `FatalError` if the list is invalid. */
function readFieldList(
  entry: YamlValue,
  problemOf: (list: readonly string[]) => string | undefined,
): readonly string[] {
  const list = entry.items().map((item) => item.text());
  const problem = problemOf(list);
  if (problem !== undefined) throw entry.fault(`${entry.name}: ${problem}`);
  return list;
}

/** Reads a list of indexes, such as `[ean, [category, price]]`. Throws a `FatalError` if the list is invalid. */
export function readIndexList(entry: YamlValue): IndexList {
  const list = entry.items().map((item) => (item.kind === 'list' ? item.items() : [item]).map((each) => each.text()));
  const joined = list.find(([name, other]) => other === undefined && name!.includes('+'));
  const problem = joined
    ? `write [${joined[0]!.split('+').join(', ')}] for one index on several fields`
    : indexesProblem(list);
  if (problem !== undefined) throw entry.fault(`${entry.name}: ${problem}`);
  return list;
}

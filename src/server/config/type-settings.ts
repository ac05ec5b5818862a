import { type TypeName, typeNames } from '../../formats/documents/types/field-type.ts';
import { type TypeList, typesMax, typesProblem } from '../../formats/documents/types/types.ts';
import { listOf, type OptionType } from '../../runtime/options/option-types.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';

/** One entry of BITACORA_TYPES. Without a table, it is for every table. */
export interface TypeEntry {
  readonly table: string | undefined;
  readonly field: string;
  readonly type: TypeName;
}

export const typeEntries: OptionType<readonly TypeEntry[]> = {
  label: `FIELD=TYPE, several separated by commas; for single tables TABLE:FIELD=TYPE. The types are ${typeNames.join(', ')}`,
  placeholder: '[TABLE:]FIELD=TYPE,...',
  parse(text) {
    const entries = listOf(text, (entry) => {
      const [, table, field = '', type] = /^(?:([\w.-]+):\s*)?(.+?)\s*=\s*(\w+)$/.exec(entry) ?? [];
      return typesProblem({ [field]: type }) === undefined ? { table, field, type: type as TypeName } : undefined;
    });
    const names = new Set(entries?.map(({ table, field }) => JSON.stringify([table, field])));
    return names.size === entries?.length ? entries : undefined;
  },
};

export const typeListSchema: object = {
  type: 'object',
  maxProperties: typesMax,
  additionalProperties: { enum: typeNames },
};

/** Returns the types for the table `name`. An entry that names this table overrides one that applies to every table. */
export function typesFor(entries: readonly TypeEntry[], name: string): TypeList {
  const own = [undefined, name].flatMap((each) => entries.filter(({ table }) => table === each));
  return Object.fromEntries(own.map(({ field, type }) => [field, type]));
}

/** Reads a map of types, such as `{ ts: time, price: number }`. Throws a `FatalError` if it is invalid. */
export function readTypeList(entry: YamlValue): TypeList {
  const list = Object.fromEntries(entry.entries().map((each) => [each.name, each.text()]));
  const problem = typesProblem(list);
  if (problem !== undefined) throw entry.fault(`${entry.name}: ${problem}`);
  return list as TypeList;
}

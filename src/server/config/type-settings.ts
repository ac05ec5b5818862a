import { sizedDecimal, type TypeName, typeChoices, typeNames } from '../../formats/documents/types/field-type.ts';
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
  label: `FIELD=TYPE, several separated by commas; for single tables TABLE:FIELD=TYPE. The types are ${typeChoices}`,
  placeholder: '[TABLE:]FIELD=TYPE,...',
  parse(text) {
    // The comma of `decimal(p,s)` separates no entries.
    const entries = listOf(text.replace(/(=\s*decimal\(\d+),\s*/g, '$1;'), (entry) => {
      const [, table, field = '', written] = /^(?:([\w.-]+):\s*)?(.+?)\s*=\s*([\w(;)]+)$/.exec(entry) ?? [];
      const type = written?.replace(';', ',');
      return typesProblem({ [field]: type }) === undefined ? { table, field, type: type as TypeName } : undefined;
    });
    const names = new Set(entries?.map(({ table, field }) => JSON.stringify([table, field])));
    return names.size === entries?.length ? entries : undefined;
  },
};

export const typeListSchema: object = {
  type: 'object',
  maxProperties: typesMax,
  additionalProperties: { anyOf: [{ enum: typeNames }, { type: 'string', pattern: sizedDecimal.source }] },
};

/** Returns the types for the table `name`. An entry that names this table overrides one that applies to every table. */
export function typesFor(entries: readonly TypeEntry[], name: string): TypeList {
  const own = [undefined, name].flatMap((each) => entries.filter(({ table }) => table === each));
  return Object.fromEntries(own.map(({ field, type }) => [field, type]));
}

/** Reads a map of types, such as `{ ts: time, price: number }`. Throws a `FatalError` if it is invalid. */
export function readTypeList(entry: YamlValue): TypeList {
  // Between braces, YAML splits `decimal(12,2)` at its comma. The first half gets the error that explains this.
  const entries = entry
    .entries()
    .filter(({ name }, i, all) => !(/^\d+\)$/.test(name) && all[i - 1]?.text().match(/\(\d+$/)));
  const list = Object.fromEntries(entries.map((each) => [each.name, each.text()]));
  const problem = typesProblem(list);
  if (problem !== undefined) throw entry.fault(`${entry.name}: ${problem}`);
  return list as TypeList;
}

import { typesProblem } from '../../formats/documents/types/types.ts';
import { embedsSchemas, hasVersions } from '../../formats/formats.ts';
import { unkeptField } from '../../formats/kept/kept-fields.ts';
import { checkRelations } from '../../node/includable.ts';
import { type TableList, type TableSettings, takesWrites } from '../../node/table-settings.ts';
import { indexesProblem } from '../../query/index-list.ts';
import { FatalError } from '../../runtime/errors.ts';
import { nameSuggestion } from '../../runtime/options/file-options.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import type { ConfigFile, FileTable } from './config-file.ts';
import { options } from './options.ts';
import { tableOptions } from './table-options.ts';

type Values = ValuesOf<typeof options>;

const formatOptions = ['valueFormat', 'keyFormat'] as const;

/**
 * Builds and validates the settings of all tables: those `listed` in CONFIG_FILE, or else one for each topic of
 * KAFKA_TOPIC. The node's options are the defaults, and the default table comes first. Throws a `FatalError` for
 * invalid settings.
 */
export function tableList(values: Values, file: ConfigFile | undefined, listed = file?.tables): TableList {
  if (listed !== undefined && file?.overridden.has(options.kafkaTopic.env)) {
    throw new FatalError(
      `KAFKA_TOPIC (or --kafka-topic) and the tables in ${file.path} both say what to serve: remove one`,
    );
  }
  const tables =
    listed?.map((table) => settingsOf(values, table.name, ownSettings(values, file!, table))) ??
    values.kafkaTopic.map((topic) => settingsOf(values, topic));
  const names = tables.map(({ name }) => name);
  const list = listed === undefined ? 'KAFKA_TOPIC' : `"tables" in ${file!.path}`;
  for (const option of formatOptions) {
    const { env } = options[option];
    const stranger = [...values[option].keys()].find((name) => name !== '' && !names.includes(name));
    if (stranger !== undefined) {
      throw new FatalError(`${env} has a format for "${stranger}", which ${list} does not name: correct one of them`);
    }
    if (values.schemaRegistryUrl !== undefined) continue;
    if ([...values[option].values()].includes('registry')) {
      throw new FatalError(`${env} names the format "registry": set SCHEMA_REGISTRY_URL too`);
    }
    const place = listed?.find((_, at) => tables[at]![option] === 'registry')?.places[option];
    if (place !== undefined) throw new FatalError(`${place}: ${option} is "registry": set SCHEMA_REGISTRY_URL too`);
  }
  const stranger = values.indexes?.find(({ table }) => table !== undefined && !names.includes(table))?.table;
  if (stranger !== undefined) {
    throw new FatalError(`INDEXES has an index for "${stranger}", which ${list} does not name: correct one of them`);
  }
  const untyped = values.types?.find(({ table }) => table !== undefined && !names.includes(table))?.table;
  if (untyped !== undefined) {
    throw new FatalError(
      `BITACORA_TYPES has a type for "${untyped}", which ${list} does not name: correct one of them`,
    );
  }
  for (const { name, types } of tables) {
    const problem = typesProblem(types);
    if (problem !== undefined) throw new FatalError(`table "${name}" cannot have its types: ${problem}`);
  }
  if (values.since !== undefined && tables.every(({ rows }) => rows === 'keys')) {
    throw new FatalError('SINCE is only for tables of records: set ROWS=records too, or unset it');
  }
  for (const [at, { name, rows, orderedIndex, whole }] of tables.entries()) {
    const { own, places } = listed?.[at] ?? {};
    const idle = (['since', 'memoryMax'] as const).find((setting) => rows === 'keys' && own?.[setting] !== undefined);
    if (idle !== undefined) {
      throw new FatalError(`${places![idle]}: ${idle} needs "rows: records": add that, or remove it`);
    }
    if (rows === 'keys') continue;
    const refusal = `table "${name}" has records as rows, and so`;
    if (values.shard !== undefined && !whole) {
      throw new FatalError(`${refusal} cannot be split: give it "whole: true", or serve it on a node without SHARD`);
    }
    const ofAge = (['maxAge', 'keepAgedKeys'] as const).find((setting) => own?.[setting]);
    if (ofAge !== undefined) throw new FatalError(`${refusal} cannot have ${ofAge}: use "since"`);
    if (orderedIndex === 'off') throw new FatalError(`${refusal} needs ORDERED_INDEX=on`);
    if (own?.readOnly === false) throw new FatalError(`${refusal} takes no writes: remove "readOnly: false"`);
  }
  for (const { name, indexes, columns, orderedIndex } of tables) {
    if (columns.length > 0 && orderedIndex === 'off') {
      throw new FatalError(`table "${name}" cannot have its columns: queries need ORDERED_INDEX=on`);
    }
    const isUseless = indexes.length > 0 && orderedIndex === 'off';
    const problem = isUseless ? 'queries need ORDERED_INDEX=on' : indexesProblem(indexes);
    if (problem !== undefined) throw new FatalError(`table "${name}" cannot have its indexes: ${problem}`);
  }
  if (values.keepFields !== undefined && tables.every(({ keep }) => keep === 'all')) {
    throw new FatalError('KEEP_FIELDS is only for tables that keep rows: set KEEP=rows too, or unset it');
  }
  const uncut = values.keepFields && tables.find(({ keep }, at) => keep === 'all' && !listed?.[at]?.own.keep);
  if (uncut) {
    throw new FatalError(
      `KEEP_FIELDS is set, but table "${uncut.name}" would serve all its fields: give it "keep: rows", or "keep: all" if it should`,
    );
  }
  for (const [at, table] of tables.entries()) checkKeep(table, listed?.[at]);
  for (const [at, table] of tables.entries()) checkSizeMax(table, listed?.[at]);
  checkNewestSchema(values, tables, listed);
  checkKeepPast(values, tables, listed);
  checkRelations(tables);
  const { defaultTable = names[0]! } = values;
  const first = tables.find(({ name }) => name === defaultTable);
  if (first === undefined) {
    const hint = nameSuggestion(defaultTable, names) || ': add that table, or choose another default';
    throw new FatalError(`DEFAULT_TABLE is "${defaultTable}", which ${list} does not name${hint}`);
  }
  return [first, ...tables.filter((table) => table !== first)];
}

function hasSchemaVersions({ schemaRegistryUrl }: Values, { valueFormat }: TableSettings): boolean {
  return hasVersions(valueFormat, schemaRegistryUrl !== undefined);
}

/** Whether the table's schemas are in its records, of which this node reads only a part. */
function missesSchemas({ shard }: Values, { valueFormat, whole }: TableSettings): boolean {
  return shard !== undefined && !whole && embedsSchemas(valueFormat);
}

function checkNewestSchema(
  values: Values,
  tables: readonly TableSettings[],
  listed: readonly FileTable[] | undefined,
): void {
  const canUse = (table: TableSettings): boolean => hasSchemaVersions(values, table);
  const need = 'needs the value format registry, connect or debezium, or auto with SCHEMA_REGISTRY_URL';
  if (values.newestSchema && !tables.some(canUse)) {
    throw new FatalError(`BITACORA_NEWEST_SCHEMA ${need}: set one of these, or unset it`);
  }
  for (const [at, table] of tables.entries()) {
    if (listed?.[at]?.own.newestSchema && !canUse(table)) {
      throw new FatalError(`${listed[at].places.newestSchema}: newestSchema ${need}: set one of these, or remove it`);
    }
    if (table.newestSchema && missesSchemas(values, table)) {
      throw new FatalError(
        `table "${table.name}" cannot have newestSchema with SHARD, because the format ${table.valueFormat} finds the newest schema among all records, and this node reads only a part: set "newestSchema: false" or "whole: true" for the table`,
      );
    }
  }
}

function checkKeepPast(
  values: Values,
  tables: readonly TableSettings[],
  listed: readonly FileTable[] | undefined,
): void {
  const refusal = 'is only for tables of keys, because a table of records has no undo and creates no topic';
  const entry = listed?.find(({ own }, at) => own.keepPast && tables[at]!.rows === 'records');
  if (entry !== undefined) throw new FatalError(`${entry.places.keepPast}: keepPast ${refusal}: remove it`);
  if (values.keepPast && tables.every(({ rows }) => rows === 'records')) {
    throw new FatalError(`KEEP_PAST ${refusal}: unset it`);
  }
}

function checkSizeMax(table: TableSettings, entry: FileTable | undefined): void {
  if (table.sizeMax === undefined) return;
  const refusal = `${entry!.places.sizeMax}: table "${table.name}" cannot have sizeMax`;
  // `readOnly` is no obstacle, because users switch it on for a while.
  if (!takesWrites({ ...table, readOnly: false })) {
    const cure = table.rows === 'records' ? 'use memoryMax for a table of records' : 'remove the setting';
    throw new FatalError(`${refusal}, which limits writes, because it takes none: ${cure}`);
  }
}

function checkKeep(table: TableSettings, entry: FileTable | undefined): void {
  const { name, keep, keepFields, rows, valueFormat, indexes, columns } = table;
  if (table.keepAgedKeys && (table.maxAge === undefined || keep === 'rows')) {
    throw new FatalError(
      `${entry!.places.keepAgedKeys}: keepAgedKeys needs "maxAge" and "keep: all": set those, or remove it`,
    );
  }
  if (keep === 'all') {
    const idle = (['keepFields', 'keepWhere'] as const).find((setting) => entry?.own[setting] !== undefined);
    if (idle === undefined) return;
    throw new FatalError(`${entry!.places[idle]}: ${idle} needs "keep: rows": add that, or remove it`);
  }
  if (rows === 'records') {
    throw new FatalError(`table "${name}" has records as rows, and so cannot have "keep: rows": set "keep: all"`);
  }
  const refusal = `table "${name}" keeps only rows, and so`;
  if (['bytes', 'string', 'int', 'long', 'float', 'double', 'uuid'].includes(valueFormat)) {
    throw new FatalError(`${refusal} cannot have values of the format ${valueFormat}: set "keep: all"`);
  }
  if (entry?.own.readOnly === false) throw new FatalError(`${refusal} takes no writes: remove "readOnly: false"`);
  for (const [what, fields] of [
    ['an index', indexes.flat()],
    ['a column', columns],
    ['a type', Object.keys(entry?.own.types ?? {})],
  ] as const) {
    const field = unkeptField(keepFields, fields);
    if (field === undefined) continue;
    throw new FatalError(`table "${name}" has ${what} on "${field}", which it does not keep: add it to keepFields`);
  }
}

function settingsOf(values: Values, name: string, own: FileTable['own'] = {}): TableSettings {
  const settings = Object.entries(tableOptions).map(([setting, { fallback }]) => [setting, fallback(values, name)]);
  const fieldsFor = (table: string | undefined): string[] =>
    values.types?.flatMap((entry) => (entry.table === table ? entry.field : [])) ?? [];
  const optionalFields = own.types ? [] : fieldsFor(undefined).filter((field) => !fieldsFor(name).includes(field));
  const table: TableSettings = {
    name,
    ...Object.fromEntries(settings),
    ...(optionalFields.length > 0 && { optionalFields }),
    ...own,
  };
  const canFill = hasSchemaVersions(values, table) && !missesSchemas(values, table);
  return { ...table, newestSchema: own.newestSchema ?? values.newestSchema ?? canFill };
}

/**
 * Returns the settings from a table's entry in CONFIG_FILE that take effect. A key or value format is left out if a
 * flag or a variable sets it for this table by name, because that overrides the file.
 */
export function ownSettings(
  values: Values,
  file: ConfigFile,
  { name, own, places }: FileTable,
): Partial<TableSettings> {
  if (values.readOnly && own.readOnly === false) {
    throw new FatalError(
      `${places.readOnly}: table "${name}" cannot be writable, because READ_ONLY is true for the node: remove one of the two`,
    );
  }
  const overridden: string[] = formatOptions.filter(
    (option) => file.overridden.has(options[option].env) && values[option].has(name),
  );
  return Object.fromEntries(Object.entries(own).filter(([setting]) => !overridden.includes(setting)));
}

import type { FormatName } from '../../formats/formats.ts';
import type { TableSettings } from '../../node/table-settings.ts';
import { valueIn } from '../../runtime/options/file-options.ts';
import { type OptionType, topicName } from '../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import type { YamlValue } from '../../runtime/options/yaml-file.ts';
import type { IndexList } from '../../table/table.ts';
import { keyFormatType, valueFormatType } from './format-options.ts';
import {
  columnListSchema,
  indexListSchema,
  keptFieldListSchema,
  readColumnList,
  readIndexList,
  readKeptFields,
} from './index-settings.ts';
import { readKeptWhere } from './kept-where.ts';
import { options } from './options.ts';
import { readRelations, relationsSchema } from './relation-settings.ts';
import { readTypeList, typeListSchema, typesFor } from './type-settings.ts';

type Values = ValuesOf<typeof options>;

/** A setting in which one table may differ from the others. */
export interface TableOption<T = unknown> {
  readonly help: string;
  /** Describes the value in the manual and in the JSON Schema. */
  readonly type: OptionType<unknown>;
  /** The JSON Schema of the value, if `type` is too simple to describe it. */
  readonly schema?: object;
  /** Parses the setting from the file. Throws a `FatalError` if it is invalid. */
  read(entry: YamlValue): T;
  /** Returns the default value, for a table whose entry lacks the setting. */
  fallback(values: Values, table: string): T;
}

/**
 * The settings that an entry of `tables` in CONFIG_FILE may have. The manual and the JSON Schema are generated from
 * this object.
 */
export const tableOptions = {
  topic: single(topicName, (_, table) => table, 'Topic of the table. Default: the name of the table.'),
  acceptLossOf: single<string | undefined>(
    topicName,
    () => undefined,
    'Former topic whose rows and writes a swap may lose. Default: such a swap is held back.',
  ),
  keyFormat: single<FormatName>(
    keyFormatType,
    (values, table) => formatOf(values.keyFormat, table),
    'How keys are written.',
  ),
  valueFormat: single<FormatName>(
    valueFormatType,
    (values, table) => formatOf(values.valueFormat, table),
    'How values are written.',
  ),
  rows: likeNode('rows', 'What a row is: the last value of a key, or one record.'),
  since: likeNode('since', 'How far back a table of records reaches, such as 24h.'),
  memoryMax: single<number | undefined>(
    options.memoryMax.type,
    () => undefined,
    'Memory for a table of records. Default: an equal part of half of MEMORY_MAX.',
  ),
  sizeMax: single<number | undefined>(
    options.memoryMax.type,
    () => undefined,
    'Size beyond which writes may not grow a table of keys, such as 100MiB. No row is evicted. Default: no limit.',
  ),
  whole: single(options.readOnly.type, () => false, 'Keep all of this table on the node, although SHARD is set.'),
  keep: likeNode('keep', 'What the node keeps of a value: all of it, or only its row. Rows take no writes.'),
  keepFields: {
    type: { label: 'a list of fields', placeholder: 'FIELD', parse: (text) => text },
    schema: keptFieldListSchema,
    help: 'With "keep: rows", the only fields to keep, such as [id, name, address.city].',
    read: readKeptFields,
    fallback: ({ keepFields }) => keepFields,
  },
  keepWhere: {
    type: { label: 'a filter', placeholder: 'FILTER', parse: (text) => text },
    schema: { type: 'object' },
    help: 'With "keep: rows", the only rows to keep, such as { country: PT }.',
    read: readKeptWhere,
    fallback: (): string | undefined => undefined,
  },
  maxAge: single<number | undefined>(
    options.since.type,
    () => undefined,
    'Age of its record from which a row is absent, such as 1h. Nothing is written for that. Default: no limit.',
  ),
  keepAgedKeys: single<boolean>(
    options.readOnly.type,
    () => false,
    'With maxAge, keep the keys of aged rows that a deletion could miss otherwise. They take memory. Default: false.',
  ),
  readOnly: likeNode('readOnly', 'Refuse all writes to the table. A table cannot lift READ_ONLY=true.'),
  createTopic: likeNode('createTopic', 'Create the topic if it does not exist.'),
  allowRetention: likeNode('allowRetention', 'Serve the topic although Kafka deletes old records from it.'),
  kafkaPartitions: likeNode('kafkaPartitions', 'Number of partitions if this node creates the topic.'),
  keepPast: likeNode('keepPast', 'How long Kafka should keep old values for an undo, such as 7d. 0 asks for nothing.'),
  partitioner: likeNode('partitioner', 'How this node chooses the partition to write a key to.'),
  orderedIndex: likeNode('orderedIndex', 'Keep keys in order, which scans need.'),
  pack: likeNode('pack', 'Pack the values of a large table, which saves memory and costs some speed.'),
  types: {
    type: { label: 'types by their fields', placeholder: 'FIELD', parse: (text) => text },
    schema: typeListSchema,
    help: 'Types for fields that have no schema, such as { ts: time, created: epoch_ms, price: number }. They replace those of BITACORA_TYPES.',
    read: readTypeList,
    fallback: ({ types = [] }, name) => typesFor(types, name),
  },
  newestSchema: single(
    options.newestSchema.type,
    ({ newestSchema = false }) => newestSchema,
    'Give rows of older schemas the defaults and alias names of the newest one.',
  ),
  indexes: {
    type: { label: 'a list of fields, or of lists of fields', placeholder: 'FIELD', parse: (text) => text },
    schema: indexListSchema,
    help: 'Indexes for queries, such as [ean, [category, price]]. They replace those of INDEXES.',
    read: readIndexList,
    fallback: ({ indexes = [] }, name): IndexList =>
      indexes.filter(({ table = name }) => table === name).map(({ fields }) => fields),
  },
  columns: {
    type: { label: 'a list of fields', placeholder: 'FIELD', parse: (text) => text },
    schema: columnListSchema,
    help: 'Fields whose columns are built before the node is ready, such as [category, price]. Others are built at their first use.',
    read: readColumnList,
    fallback: (): readonly string[] => [],
  },
  relations: {
    type: { label: 'includes by their names', placeholder: 'NAME', parse: (text) => text },
    schema: relationsSchema,
    help: 'Includes that requests can name, such as { customer: { table: customers, key: customer_id } }. See docs/INCLUDES.md.',
    read: readRelations,
    fallback: (): string | undefined => undefined,
  },
} as const satisfies {
  [Name in Exclude<keyof TableSettings, 'name' | 'views' | 'sinceTimeMs' | 'optionalFields'>]: TableOption<
    TableSettings[Name]
  >;
};

function single<T>(type: OptionType<T>, fallback: TableOption<T>['fallback'], help: string): TableOption<T> {
  return { type, help, fallback, read: (entry) => valueIn(entry, type) };
}

/** Defines a table setting whose default is the node's option of the same name. */
function likeNode<Name extends keyof Values>(name: Name, help: string): TableOption<Values[Name]> {
  return single(options[name].type as OptionType<Values[Name]>, (values) => values[name], help);
}

/**
 * Returns a table's format from the parsed KEY_FORMAT or VALUE_FORMAT. The entry with the empty name applies to tables
 * without their own entry.
 */
export function formatOf(formats: ReadonlyMap<string, FormatName>, table: string): FormatName {
  return formats.get(table) ?? formats.get('') ?? 'auto';
}

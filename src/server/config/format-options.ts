import {
  type FormatName,
  formatNames,
  isFileFormatName,
  SchemaFiles,
  valueFormatNames,
} from '../../formats/formats.ts';
import { filePath, type OptionType, oneOf } from '../../runtime/options/option-types.ts';
import type { Options, ValuesOf } from '../../runtime/options/read-options.ts';

function formatType(names: readonly FormatName[]): OptionType<FormatName> {
  const { choices, parse } = oneOf(...names);
  return {
    label: `${names.join(', ')}, avro/NAME or protobuf/NAME`,
    placeholder: 'FORMAT',
    choices,
    parse: (text) => (isFileFormatName(text) ? text : parse(text)),
  };
}

export const keyFormatType = formatType(formatNames);
export const valueFormatType = formatType(valueFormatNames);

export const schemaPathOption = {
  schemaPath: {
    env: 'BITACORA_SCHEMA_PATH',
    type: { ...filePath, label: 'path of a folder or file', placeholder: 'PATH' },
    help: 'Folder with schemas, or one of them: .avsc files, .proto files and descriptor sets. The formats avro/NAME and protobuf/NAME name their types.',
  },
} as const satisfies Options;

/** Reads the schema files of BITACORA_SCHEMA_PATH, if it is set. Throws a `FatalError` if they cannot be used. */
export function schemaFilesOf({ schemaPath }: ValuesOf<typeof schemaPathOption>): SchemaFiles | undefined {
  return schemaPath === undefined ? undefined : new SchemaFiles(schemaPath);
}

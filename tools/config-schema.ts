import { issuersSchema } from '../src/runtime/logins/settings.ts';
import { takesList, takesPairs } from '../src/runtime/options/file-options.ts';
import { type OptionType, topicPattern } from '../src/runtime/options/option-types.ts';
import { fileOptions } from '../src/server/config/config-file.ts';
import { type TableOption, tableOptions } from '../src/server/config/table-options.ts';
import { viewsSchema } from '../src/server/config/view-settings.ts';

/** Editors see `007` as a number, although the program takes it as text. */
const scalar = ['string', 'number', 'boolean'];

/** The JSON Schema of CONFIG_FILE. */
export function configSchema(): object {
  const properties = [...fileOptions].map(([name, { type, help, defaultNote, default: fallback = defaultNote }]) => [
    name,
    {
      description: `${help} Value: ${type.label}.${fallback === undefined ? '' : ` Default: ${fallback}.`}`,
      ...schemaOf(type, scalar),
    },
  ]);
  return {
    $schema: 'http://json-schema.org/draft-07/schema#',
    title: 'CONFIG_FILE of bitacora',
    type: 'object',
    additionalProperties: false,
    properties: {
      $schema: { type: 'string' },
      tables: { ...tablesSchema(['object', 'null'], scalar), minProperties: 1 },
      issuers: issuersSchema,
      views: viewsSchema,
      ...Object.fromEntries(properties),
    },
  };
}

/** The arguments are the JSON types that a table and a text may have. */
export function tablesSchema(tableTypes: readonly string[], textTypes: readonly string[]): object {
  const properties = Object.entries<TableOption>(tableOptions).map(([name, { type, help, schema }]) => [
    name,
    { description: help, ...(schema ?? schemaOf(type, textTypes)) },
  ]);
  return {
    description: 'The tables by their names. A node follows changes without a restart.',
    type: 'object',
    propertyNames: { pattern: topicPattern },
    additionalProperties: {
      type: tableTypes,
      additionalProperties: false,
      properties: { ...Object.fromEntries(properties), strictColumns: { const: true } },
    },
  };
}

function schemaOf(type: OptionType<unknown>, textTypes: readonly string[]): object {
  const { choices, placeholder } = type;
  if (takesList(type)) {
    return {
      type: [...textTypes, 'array', ...(takesPairs(type) ? ['object'] : [])],
      items: { type: textTypes },
      minItems: 1,
      ...(choices && { examples: choices }),
    };
  }
  if (placeholder === 'FORMAT') {
    return { anyOf: [{ enum: choices }, { type: 'string', pattern: '^(avro|protobuf)/.' }] };
  }
  if (choices !== undefined) return { enum: type.parse('true') === undefined ? choices : [true, false, 'on', 'off'] };
  return { type: placeholder === 'N' ? 'integer' : textTypes };
}

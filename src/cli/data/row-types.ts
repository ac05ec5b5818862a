import { getOrAdd } from '../../runtime/maps.ts';

/** The part of JSON Schema that describes rows. A schema without `type` allows any value. */
export interface RowSchema {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly properties?: Readonly<Record<string, RowSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: RowSchema;
  readonly items?: RowSchema;
}

/** A nested object is typed as a map if it has more than this many different member names across all rows. */
const namesMax = 100;
const depthMax = 32;
const jsonTypes = ['string', 'number', 'boolean', 'array', 'object', 'null'];

/**
 * Maps a type that a schema declares to the JSON types that its values can have. A type that is not listed is a string.
 * An empty list means any type.
 */
const shownAs: Readonly<Record<string, readonly string[]>> = {
  boolean: ['boolean'],
  int: ['number'],
  number: ['number'],
  nested: ['array', 'object'],
  jsonText: [],
  any: [],
  long: ['number', 'string'],
  double: ['number', 'string'],
  decimal: ['number', 'string'],
};

/**
 * Infers a JSON Schema that fits all `values`. `declared` has the top-level fields that the table's own schemas
 * declare, with their types. These fields are included even if no value has them.
 */
export function schemaOf(
  values: readonly unknown[],
  declared: ReadonlyMap<string, readonly string[]> = new Map(),
  depth = 0,
): RowSchema {
  const types = new Set(values.map(jsonTypeOf));
  if (declared.size > 0) types.add('object');
  // Allow any value if the nesting is too deep, or if the field is always null, which says nothing about its type.
  if (depth > depthMax || [...types].every((type) => type === 'null')) return {};
  const objects = values.filter((value) => jsonTypeOf(value) === 'object') as object[];
  return {
    type: types.size === 1 ? [...types][0]! : jsonTypes.filter((type) => types.has(type)),
    ...(types.has('array') && { items: schemaOf(values.filter(Array.isArray).flat(), undefined, depth + 1) }),
    ...(types.has('object') && membersOf(objects, declared, depth)),
  };
}

function jsonTypeOf(value: unknown): string {
  return value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;
}

function membersOf(
  objects: readonly object[],
  declared: ReadonlyMap<string, readonly string[]>,
  depth: number,
): RowSchema {
  const fields = new Map<string, unknown[]>([...declared.keys()].map((name) => [name, []]));
  for (const object of objects) {
    for (const [name, value] of Object.entries(object)) getOrAdd(fields, name, () => []).push(value);
  }
  if (fields.size === 0 || (depth > 0 && fields.size > namesMax)) {
    return { additionalProperties: schemaOf([...fields.values()].flat(), undefined, depth + 1) };
  }
  const properties = [...fields].map(([name, values]) => {
    const seen = schemaOf(values, undefined, depth + 1);
    const types = declared.get(name);
    if (types === undefined) return [name, seen];
    return [name, { ...(seen.type ? seen : declaredSchema(types)), description: `Declared as ${types.join(' or ')}.` }];
  });
  const required = [...fields].filter(([, { length }]) => length > 0 && length === objects.length);
  return { properties: Object.fromEntries(properties), required: required.map(([name]) => name) };
}

/** Returns the schema of a declared field that has no value in the sample. */
function declaredSchema(types: readonly string[]): RowSchema {
  const shown = types.map((type) => shownAs[type] ?? ['string']);
  return shown.some(({ length }) => length === 0) ? {} : { type: [...new Set(shown.flat()), 'null'] };
}

export function typeScriptOf(schema: RowSchema, indent = ''): string {
  const { type = 'unknown', items = {}, properties, required = [], additionalProperties = {} } = schema;
  const alternatives = [type].flat().map((each) => {
    if (each === 'array') return `Array<${typeScriptOf(items, indent)}>`;
    if (each !== 'object') return each;
    if (properties === undefined) return `Record<string, ${typeScriptOf(additionalProperties, indent)}>`;
    const inner = `${indent}  `;
    const lines = Object.entries(properties).map(([name, field]) => {
      const comment = field.description === undefined ? '' : `${inner}/** ${field.description} */\n`;
      const shown = /^[A-Za-z_$][\w$]*$/.test(name) ? name : JSON.stringify(name);
      return `${comment}${inner}${shown}${required.includes(name) ? '' : '?'}: ${typeScriptOf(field, inner)};\n`;
    });
    return `{\n${lines.join('')}${indent}}`;
  });
  return alternatives.join(' | ');
}

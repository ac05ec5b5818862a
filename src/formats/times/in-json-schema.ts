import { convertTimeText, isNoText, type JsonType } from '../connect/typed-fields.ts';
import { connectNameOf } from '../connect/types.ts';
import { isNested } from '../json/bytes.ts';
import { itemsOf, membersOf } from '../json/text.ts';
import { isTimeText } from './numbered.ts';
import { timeTextJson } from './time.ts';

type Schema = Readonly<Record<string, unknown>>;

/** Returns the schema that the given schema's `$ref` names. */
export type Resolve = (schema: Schema) => unknown;

/**
 * A callback that returns the new JSON for a string that holds a time. `isZoned` says that the schema requires a date
 * and a zone.
 */
export type ConvertTime = (json: string, isZoned: boolean) => string;

/** Converts each string in valid JSON that one of the given JSON Schemas declares as a time. */
export function withTimes(json: string, given: readonly unknown[], resolve: Resolve, convert: ConvertTime): string {
  if (given.length === 0 || !/^["[{]/.test(json)) return json;
  const schemas = expanded(given, resolve);
  if (json.startsWith('"')) {
    const time = schemas.find(isTime);
    if (time === undefined) return json;
    const takesOtherTexts = schemas.some(({ type, format }) => type === 'string' && format !== 'date-time');
    return convert(json, time.format === 'date-time' && !takesOtherTexts);
  }
  if (json.startsWith('[')) {
    const inner = schemas.flatMap(({ items }) => (isSchema(items) ? [items] : []));
    return `[${itemsOf(json).map((item) => withTimes(item, inner, resolve, convert))}]`;
  }
  const members = membersOf(json).map(
    ([name, value]) => `${JSON.stringify(name)}:${withTimes(value, memberSchemas(schemas, name), resolve, convert)}`,
  );
  return `{${members}}`;
}

/**
 * Returns a `JsonType` that converts the strings which these JSON Schemas declare as times. It leaves all other values
 * unchanged.
 */
export function typeWithTimes(given: readonly unknown[], resolve: Resolve): JsonType {
  const schemas = expanded(given, resolve);
  const takesTime = schemas.some(isTime);
  return {
    show: (json, view) => withTimes(json, given, resolve, (time) => timeTextJson(time, view)),
    convert: (field) =>
      isNoText(field) ? !isNested(field.json, field.json.start) : !takesTime || convertTimeText(field),
    member: (name) => typeWithTimes(memberSchemas(schemas, name), resolve),
  };
}

function isTime(schema: Schema): boolean {
  return /^(date|time|date-time)$/.test(String(schema.format)) || isTimeText(connectNameOf(schema));
}

function memberSchemas(schemas: readonly Schema[], name: string): Schema[] {
  const inner = schemas.map(({ properties, additionalProperties }) =>
    isSchema(properties) && Object.hasOwn(properties, name) ? properties[name] : additionalProperties,
  );
  return inner.filter(isSchema);
}

/** Returns the schemas, and all that they include through `$ref`, `allOf`, `anyOf` and `oneOf`. */
function expanded(given: readonly unknown[], resolve: Resolve): Schema[] {
  const all = new Set(given.filter(isSchema));
  for (const schema of all) {
    const others = [resolve(schema), schema.allOf, schema.anyOf, schema.oneOf].flat();
    for (const other of others.filter(isSchema)) all.add(other);
  }
  return [...all];
}

function isSchema(value: unknown): value is Schema {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

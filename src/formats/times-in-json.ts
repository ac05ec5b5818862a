import { comparableTime } from './avro/logical.ts';
import { isTimeText } from './connect/types.ts';
import { itemsOf, membersOf } from './json/text.ts';

type Schema = Readonly<Record<string, unknown>>;

/** The schema that the `$ref` of this one names. */
export type Resolve = (schema: Schema) => unknown;

/** Valid JSON with `comparableTime` in place of each text that one of its JSON Schemas calls a time. */
export function withComparableTimes(json: string, given: readonly unknown[], resolve: Resolve): string {
  if (given.length === 0 || !/^["[{]/.test(json)) return json;
  const schemas = expanded(given, resolve);
  if (json.startsWith('"'))
    return schemas.some(({ format, title }) => format === 'date-time' || isTimeText(title))
      ? comparableTime(json)
      : json;
  if (json.startsWith('[')) {
    const inner = schemas.flatMap(({ items }) => (isSchema(items) ? [items] : []));
    return `[${itemsOf(json).map((item) => withComparableTimes(item, inner, resolve))}]`;
  }
  const members = membersOf(json).map(([name, value]) => {
    const inner = schemas.map(({ properties, additionalProperties }) =>
      isSchema(properties) && Object.hasOwn(properties, name) ? properties[name] : additionalProperties,
    );
    return `${JSON.stringify(name)}:${withComparableTimes(value, inner.filter(isSchema), resolve)}`;
  });
  return `{${members}}`;
}

/** The schemas, and all others that describe the same value. */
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

import { getOrAdd } from '../runtime/maps.ts';
import { onDemand } from '../runtime/on-demand.ts';
import { isObject, type Json } from './avro/type.ts';
import { defaultJson } from './connect/types.ts';
import type { Fallback, RecordShape, Shape } from './versions/shape.ts';

/** An array may refer to itself, so only this many levels of arrays and maps are followed within one field. */
const levelsMax = 3;

/**
 * Returns the shape of a JSON Schema. `resolve` follows a `$ref`, and `fallbackOf` converts the JSON of a default. A
 * place that may hold several kinds of objects has no record, because nothing tells which of them a value is.
 */
export function jsonSchemaShape(
  root: unknown,
  resolve: (schema: Json) => unknown,
  fallbackOf: (json: string, schema: Json) => Fallback,
): Shape {
  const known = new Map<Json, RecordShape>();
  /** Returns the schema together with all that it refers to, is made of, or offers as choices. */
  const partsOf = (schema: unknown, keywords = ['allOf', 'oneOf', 'anyOf']): Json[] => {
    const parts = new Set([schema].filter(isObject));
    // The loop also visits the parts that it adds to the set.
    for (const part of parts) {
      const more = [part.$ref === undefined ? [] : resolve(part), keywords.map((keyword) => part[keyword])];
      for (const each of more.flat(2).filter(isObject)) parts.add(each);
    }
    return [...parts];
  };
  const recordOf = (first: Json, parts: readonly Json[]): RecordShape =>
    getOrAdd(known, first, () => ({
      ids: [''],
      fields: onDemand(() =>
        [...new Map(parts.flatMap(({ properties }) => Object.entries(properties as Json)))].map(([name, schema]) => ({
          name,
          ids: [name],
          shape: shapeOf(schema, 0),
          fallback: () => {
            const given = partsOf(schema, ['allOf']).find((part) => part.default !== undefined);
            return given && fallbackOf(defaultJson(given) ?? 'null', schema as Json);
          },
        })),
      ),
    }));
  const shapeOf = (schema: unknown, level: number): Shape => {
    const parts = partsOf(schema);
    const having = (keyword: string, among = parts): Json[] => among.filter((part) => isObject(part[keyword]));
    const inner = (keyword: string): Shape | undefined => {
      const [only, other] = having(keyword);
      return only && other === undefined && level < levelsMax ? shapeOf(only[keyword], level + 1) : undefined;
    };
    const objects = having('properties');
    if (objects.length === 0) return { items: inner('items'), values: inner('additionalProperties') };
    const isOne = objects.length === 1 || objects.length === having('properties', partsOf(schema, ['allOf'])).length;
    const record = isOne ? recordOf(objects.length === 1 ? objects[0]! : (schema as Json), objects) : undefined;
    return { records: record && [record], items: inner('items') };
  };
  return shapeOf(root, 0);
}

import { depthMax } from '../json/depth.ts';
import { itemsOf, membersOf } from '../json/text.ts';
import { connectTimes } from '../times/numbered.ts';
import type { JsonType } from './typed-fields.ts';
import { type ConnectType, connectNameOf, connectType, decimalName, variableDecimalName } from './types.ts';

// This file converts the values of Connect's logical types, such as decimals and times, between their stored JSON and
// the JSON that clients and queries see. It handles values that have a JSON Schema, where Confluent's
// `JsonSchemaConverter` puts the logical type's name in `title`, and AWS's converter in `connect.name`.

type Schema = Readonly<Record<string, unknown>>;

/** A callback that converts one value of a logical type, and returns its new JSON. */
export type Convert = (type: ConnectType, json: string, path: string) => string;
/**
 * Walks valid JSON, and replaces each value of a logical type with the result of `convert`. All other values stay
 * unchanged.
 */
export interface Converter {
  (json: string, convert: Convert, path: string): string;
  /** The logical type of the whole value, if it has one. */
  type?: ConnectType;
  /** The converters of an object's members. */
  fields?: ReadonlyMap<string, Converter | undefined>;
}

/** Returns a `JsonType` that shows values by applying the converter. */
export function typeOfConverter(converter: Converter | undefined): JsonType | undefined {
  if (converter === undefined || converter.type !== undefined) return converter?.type;
  return {
    show: (json, view) => converter(json, (type, each) => type.show(each, view), ''),
    member: (name) => typeOfConverter(converter.fields?.get(name)),
  };
}

/**
 * Returns the converter for a JSON Schema, or undefined if the schema has no logical types. It does not follow `$ref`.
 */
export function converterOf(given: unknown, depth = 0): Converter | undefined {
  if (typeof given !== 'object' || given === null || depth > depthMax) return undefined;
  const name = connectNameOf(given as Schema);
  const { oneOf, items, properties, 'connect.parameters': parameters } = given as Schema;
  if (name === decimalName || name === variableDecimalName || Object.hasOwn(connectTimes, name)) {
    const base = Object.hasOwn(connectTimes, name) ? ((given as Schema)['connect.type'] ?? 'int64') : 'bytes';
    const type = connectType({ type: base, name, parameters });
    const whole: Converter = (json, convert, path) => (json === 'null' ? json : convert(type, json, path));
    return Object.assign(whole, { type });
  }
  if (Array.isArray(oneOf)) {
    // Only a union of null and one type is converted. In any other union, the JSON does not say which type a value has.
    const present = oneOf.filter((each) => each?.type !== 'null');
    return present.length === 1 ? converterOf(present[0], depth + 1) : undefined;
  }
  const item = converterOf(items, depth + 1);
  if (item !== undefined) {
    return (json, convert, path) =>
      json.startsWith('[') ? `[${itemsOf(json).map((each, i) => item(each, convert, `${path}[${i}]`))}]` : json;
  }
  const fields = new Map(Object.entries(properties ?? {}).map(([name, each]) => [name, converterOf(each, depth + 1)]));
  if (![...fields.values()].some((each) => each !== undefined)) return undefined;
  const byMembers: Converter = (json, convert, path) => {
    if (!json.startsWith('{')) return json;
    const texts = membersOf(json).map(([name, value]) => {
      const converted = fields.get(name)?.(value, convert, path === '' ? name : `${path}.${name}`);
      return `${JSON.stringify(name)}:${converted ?? value}`;
    });
    return `{${texts.join()}}`;
  };
  return Object.assign(byMembers, { fields });
}

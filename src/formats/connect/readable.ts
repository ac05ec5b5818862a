import { isObject } from '../avro/type.ts';
import { MismatchError } from '../codec.ts';

// Finds the payloads that make Connect's `JsonConverter` throw, which stops a sink connector. Mismatches that the
// converter tolerates are allowed.

type Schema = Readonly<Record<string, unknown>>;

interface Fields {
  readonly byName: ReadonlyMap<string, Schema>;
  readonly required: readonly string[];
}

/**
 * Caches the fields of each struct schema by name, with a list of the required ones. Checking an object then visits
 * only its own members and the required fields. Walking all fields for each object would be too slow, because a request
 * may bring its own huge schema.
 */
const knownFields = new WeakMap<Schema, Fields>();
const logical = 'org.apache.kafka.connect.data.';
const dayMs = 86_400_000;
const plainTypes: readonly unknown[] = ['boolean', 'int8', 'int16', 'int32', 'int64', 'float', 'double'];

/** Throws a `MismatchError` if Connect's `JsonConverter` could not read `value` with the Connect schema `given`. */
export function checkReadable(given: unknown, value: unknown, path = ''): void {
  if (!isObject(given)) return;
  const need = (holds: boolean, what: string): void => {
    if (holds) return;
    const place = path === '' ? 'the value' : JSON.stringify(path.slice(0, 80));
    throw new MismatchError(`${place} must be ${what}, or Kafka Connect cannot read it`);
  };
  const { type, name } = given;
  if (value === null || value === undefined) {
    need(mayBeNull(given), 'there');
  } else if (name === `${logical}Decimal`) {
    need(typeof value === 'number' || isBase64(value), 'a decimal number');
  } else if (name === `${logical}Date`) {
    need(value === (Number(value) | 0), 'a date');
  } else if (name === `${logical}Timestamp`) {
    need(Number.isInteger(value), 'a date with a time');
  } else if (name === `${logical}Time`) {
    need(Number.isInteger(value) && Number(value) >= 0 && Number(value) <= dayMs, 'a time of day');
  } else if (type === 'string') {
    need(typeof value === 'string' || given.optional === true, 'text');
  } else if (type === 'bytes') {
    need(typeof value === 'string' ? isBase64(value) : given.optional === true, 'text in base64');
  } else if (type === 'array') {
    for (const [i, item] of (typeof value === 'object' ? Object.values(value) : []).entries()) {
      checkReadable(given.items, item, `${path}[${i}]`);
    }
  } else if (type === 'struct') {
    need(isObject(value), 'an object');
    const { byName, required } = fieldsOf(given);
    for (const member of new Set([...required, ...Object.keys(value)])) {
      const inner = Object.hasOwn(value as Schema, member) ? (value as Schema)[member] : undefined;
      checkReadable(byName.get(member), inner, path === '' ? member : `${path}.${member}`);
    }
  } else if (type === 'map') {
    const hasTextKeys = (given.keys as Schema | undefined)?.type === 'string';
    if (hasTextKeys) need(isObject(value), 'an object');
    else need(Array.isArray(value) && value.every(isPair), 'an array of pairs such as [[1,"a"]]');
    for (const [key, item] of hasTextKeys ? Object.entries(value) : (value as unknown[][])) {
      checkReadable(given.keys, key, path);
      checkReadable(given.values, item, path);
    }
  } else {
    need(plainTypes.includes(type), 'of a type that Connect has');
  }
}

function mayBeNull(schema: Schema): boolean {
  return schema.optional === true || schema.default !== undefined;
}

function fieldsOf(struct: Schema): Fields {
  let fields = knownFields.get(struct);
  if (fields === undefined) {
    const all = Array.isArray(struct.fields) ? struct.fields.filter(isObject) : [];
    const byName = new Map(all.map((field) => [String(field.field), field]));
    fields = { byName, required: [...byName].flatMap(([name, field]) => (mayBeNull(field) ? [] : name)) };
    knownFields.set(struct, fields);
  }
  return fields;
}

function isPair(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2;
}

function isBase64(value: unknown): boolean {
  const text = typeof value === 'string' ? value.replace(/\s+/g, '') : undefined;
  return text !== undefined && text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
}

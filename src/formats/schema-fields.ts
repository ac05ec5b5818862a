import { isObject } from './avro/type.ts';
import { decimalName, variableDecimalName } from './connect/types.ts';
import { anyDecimal, type DeclaredFields, type DeclaredType } from './declared.ts';
import { columnSchemas, defined, holdsJson } from './kept/json-columns.ts';
import { avroTimes, connectTimes, isTimeText } from './times/numbered.ts';

type Schema = Readonly<Record<string, unknown>>;

/** Maps the type names of Avro, Kafka Connect and JSON Schema to declared types. */
const plainTypes: ReadonlyMap<unknown, DeclaredType> = new Map([
  ...['int', 'int8', 'int16', 'int32'].map((name) => [name, 'int'] as const),
  ...['long', 'int64', 'integer'].map((name) => [name, 'long'] as const),
  ...['float', 'double', 'float32', 'float64'].map((name) => [name, 'double'] as const),
  ...['string', 'enum'].map((name) => [name, 'text'] as const),
  ...['bytes', 'fixed'].map((name) => [name, 'bytes'] as const),
  ...['record', 'error', 'struct', 'object', 'array', 'map'].map((name) => [name, 'nested'] as const),
  ['boolean', 'boolean'],
  ['number', 'number'],
]);

const textFormats: ReadonlyMap<unknown, DeclaredType> = new Map([
  ['date', 'date'],
  ['time', 'clock'],
  ['date-time', 'zoned'],
  ['uuid', 'uuid'],
]);

/**
 * Returns a function that lists the field types of an Avro schema, a Kafka Connect schema or a JSON Schema. `others`
 * returns the schemas that `schema` refers to. With `hasEvents`, the function lists the fields of a change event's row.
 */
export function declaring(
  schema: unknown,
  others: () => readonly unknown[],
  isConnect: boolean,
): (hasEvents: boolean) => DeclaredFields {
  const known: DeclaredFields[] = [];
  const fieldsOf = (hasEvents: boolean): DeclaredFields => {
    const named = [...others()];
    const fields = new Map<string, DeclaredType | undefined>();
    for (const [name, given] of columnSchemas(schema, named, hasEvents)) {
      const type = defined(given, named);
      // Avro defines a named type in the first field that has it. Later fields refer to it by name.
      if (isObject(type) && type.name !== undefined) named.push(type);
      fields.set(name, isObject(type) ? typeOf(type, isConnect) : plainTypes.get(onlyName(given)));
    }
    return fields;
  };
  return (hasEvents) => (known[Number(hasEvents)] ??= fieldsOf(hasEvents));
}

/** Returns the one type of a list such as `["null","string"]`. */
function onlyName(type: unknown): unknown {
  const names = [type].flat().filter((each) => each !== 'null');
  return names.length === 1 ? names[0] : undefined;
}

function typeOf(schema: Schema, isConnect: boolean): DeclaredType | undefined {
  const type = onlyName(schema.type);
  const { logicalType } = schema;
  const name = isConnect ? String(schema['connect.name'] ?? schema.title ?? schema.name) : '';
  if (name === decimalName || (logicalType === 'decimal' && (type === 'bytes' || type === 'fixed'))) {
    const parameters = (schema['connect.parameters'] ?? schema.parameters) as Schema | undefined;
    const count = (number: unknown): number => Math.max(0, Math.trunc(Number(number)) || 0);
    return {
      precision: count(parameters === undefined ? schema.precision : parameters['connect.decimal.precision']),
      scale: count(parameters?.scale ?? schema.scale),
    };
  }
  if (name === variableDecimalName) return anyDecimal;
  if (Object.hasOwn(connectTimes, name)) return connectTimes[name]!.form;
  if (isTimeText(name)) return name.endsWith('Date') ? 'date' : name.endsWith('Time') ? 'clock' : 'zoned';
  if (isConnect && holdsJson(schema)) return 'jsonText';
  if (type === 'string' && (logicalType === 'uuid' || name === 'io.debezium.data.Uuid')) return 'uuid';
  const special = type === 'string' ? textFormats.get(schema.format) : avroTimes[`${type} ${logicalType}`]?.form;
  return special ?? plainTypes.get(schema['connect.type'] ?? type);
}

import avro from 'avsc';
import protobuf from 'protobufjs';
import { registered, scriptedRegistry } from '../../test/support/fakes/scripted-registry.ts';
import type { Stage } from '../stage.ts';

/** Gives each field one of Avro's primitive types, a list of such a type, or fields of its own. */
export interface Fields {
  readonly [name: string]: string | [item: string] | Fields;
}

export type Encode = (row: object) => Buffer;

export interface Encodings {
  readonly registryUrl: string;
  readonly Avro: Encode;
  readonly Protobuf: Encode;
}

export const binaryFormats = ['Avro', 'Protobuf'] as const;
export const asJson: Encode = (row) => Buffer.from(JSON.stringify(row));

const avroFrame = Buffer.from([0, 0, 0, 0, 1]);
const protobufFrame = Buffer.from([0, 0, 0, 0, 2, 0]);
const protobufTypes: Readonly<Record<string, string>> = { int: 'int32', long: 'int64' };

/** Starts a registry with both schemas of the fields, and returns encoders that frame rows as Confluent's do. */
export async function startEncodings(stage: Stage, fields: Fields): Promise<Encodings> {
  const schema = avroSchemaOf('Row', fields);
  const proto = `syntax = "proto3"; ${messageOf('Row', fields)}`;
  const registry = await scriptedRegistry({
    'schemas/ids/1': registered(schema),
    'schemas/ids/2': registered(proto, { schemaType: 'PROTOBUF' }),
  });
  stage.defer(registry.stop);
  const record = avro.Type.forSchema(schema as avro.Schema);
  const message = protobuf.parse(proto).root.lookupType('Row');
  return {
    registryUrl: registry.url,
    Avro: (row) => Buffer.concat([avroFrame, record.toBuffer(row)]),
    Protobuf: (row) => Buffer.concat([protobufFrame, message.encode(row).finish()]),
  };
}

function avroSchemaOf(name: string, type: Fields[string]): unknown {
  if (typeof type === 'string') return type;
  if (Array.isArray(type)) return { type: 'array', items: type[0] };
  const fields = Object.entries(type).map(([field, inner]) => ({ name: field, type: avroSchemaOf(field, inner) }));
  return { type: 'record', name, fields };
}

function messageOf(name: string, fields: Fields): string {
  const typeOf = (field: string, type: Fields[string]): string => {
    if (typeof type === 'string') return protobufTypes[type] ?? type;
    return Array.isArray(type) ? `repeated ${typeOf(field, type[0])}` : `${messageOf(`Of_${field}`, type)} Of_${field}`;
  };
  const lines = Object.entries(fields).map(([field, type], i) => `${typeOf(field, type)} ${field} = ${i + 1};`);
  return `message ${name} { ${lines.join(' ')} }`;
}

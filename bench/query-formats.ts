import avro from 'avsc';
import protobuf from 'protobufjs';
import { registered } from '../test/support/fakes/scripted-registry.ts';
import type { Product } from './query-documents.ts';
import { envelopeOf } from './rows-records.ts';

const fieldsOf = (types: Readonly<Record<string, unknown>>) =>
  Object.entries(types).map(([name, type]) => ({ name, type }));

const avroSchema = {
  type: 'record',
  name: 'Product',
  fields: fieldsOf({
    sku: 'string',
    ean: 'long',
    name: 'string',
    category: 'string',
    price: 'double',
    tags: { type: 'array', items: 'string' },
    brand: 'string',
    stock: 'int',
    size: { type: 'record', name: 'Size', fields: fieldsOf({ width: 'int', height: 'int' }) },
    description: 'string',
  }),
};

const protobufSchema = `syntax = "proto3";
message Product {
  string sku = 1; int64 ean = 2; string name = 3; string category = 4; double price = 5; repeated string tags = 6;
  string brand = 7; int32 stock = 8; Size size = 9; string description = 10;
  message Size { int32 width = 1; int32 height = 2; }
}`;

/** The answers of a registry for the formats that need one. */
export const productSchemas = {
  'schemas/ids/1': registered(avroSchema),
  'schemas/ids/2': registered(protobufSchema, { schemaType: 'PROTOBUF' }),
};

const avroType = avro.Type.forSchema(avroSchema as avro.Schema);
const avroFrame = Buffer.from([0, 0, 0, 0, 1]);
const protobufType = protobuf.parse(protobufSchema).root.lookupType('Product');
/** The last byte selects the schema's first message. */
const protobufFrame = Buffer.from([0, 0, 0, 0, 2, 0]);

const connectFields = (types: Readonly<Record<string, string | object>>): object[] =>
  Object.entries(types).map(([field, type]) => ({
    ...(typeof type === 'string' ? { type } : type),
    optional: false,
    field,
  }));
const keySchema = JSON.stringify({
  type: 'struct',
  fields: connectFields({ sku: 'string' }),
  optional: false,
  name: 'shop.public.products.Key',
});
const [beforeRow, afterRow] = envelopeOf(
  'products',
  connectFields({
    sku: 'string',
    ean: 'int64',
    name: 'string',
    category: 'string',
    price: 'double',
    tags: { type: 'array', items: { type: 'string', optional: true } },
    brand: 'string',
    stock: 'int32',
    size: { type: 'struct', fields: connectFields({ width: 'int32', height: 'int32' }) },
    description: 'string',
  }),
);

/** What follows the row in an event of PostgreSQL's connector. */
const eventEnd =
  ',"source":{"version":"3.6.1.Final","connector":"postgresql","name":"shop","ts_ms":1798236411376,"snapshot":"true","db":"postgres",' +
  '"sequence":"[null,\\"22293728\\"]","ts_us":1798236411376977,"ts_ns":1798236411376977000,"schema":"public","table":"products","txId":736,' +
  '"lsn":22293728,"xmin":null},"transaction":null,"op":"r","ts_ms":1798236418177,"ts_us":1798236418177233,"ts_ns":1798236418177233396}';

interface ProductFormat {
  readonly environment: Readonly<Record<string, string>>;
  recordOf(product: Product): [key: Buffer, value: Buffer];
}

export const productFormats = {
  JSON: {
    environment: {},
    recordOf: (product) => [Buffer.from(product.sku), Buffer.from(JSON.stringify(product))],
  },
  Avro: {
    environment: { VALUE_FORMAT: 'registry' },
    recordOf: (product) => [Buffer.from(product.sku), Buffer.concat([avroFrame, avroType.toBuffer(product)])],
  },
  Protobuf: {
    environment: { VALUE_FORMAT: 'registry' },
    recordOf: (product) => [
      Buffer.from(product.sku),
      Buffer.concat([protobufFrame, protobufType.encode(product).finish()]),
    ],
  },
  Debezium: {
    environment: { KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium' },
    recordOf: (product) => [
      Buffer.from(`{"sku":"${product.sku}"}`),
      Buffer.from(`{"before":null,"after":${JSON.stringify(product)}${eventEnd}`),
    ],
  },
  'Debezium with schemas': {
    environment: { KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium' },
    recordOf: (product) => [
      Buffer.from(`{"schema":${keySchema},"payload":{"sku":"${product.sku}"}}`),
      Buffer.from(beforeRow + JSON.stringify(product) + afterRow),
    ],
  },
} as const satisfies Readonly<Record<string, ProductFormat>>;

export type FormatName = keyof typeof productFormats;

import avro from 'avsc';
import { registered } from '../../test/support/fakes/scripted-registry.ts';
import type { Product } from './products.ts';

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

/** The responses of a registry that has the schema for Avro, by their paths. */
export const productSchemas = {
  'schemas/ids/1': registered(avroSchema),
};

const avroType = avro.Type.forSchema(avroSchema as avro.Schema);
const avroFrame = Buffer.from([0, 0, 0, 0, 1]);

/** This text follows the row in an event of PostgreSQL's connector. */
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
  "Debezium's JSON": {
    environment: { KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium' },
    recordOf: (product) => [
      Buffer.from(`{"sku":"${product.sku}"}`),
      Buffer.from(`{"before":null,"after":${JSON.stringify(product)}${eventEnd}`),
    ],
  },
} as const satisfies Readonly<Record<string, ProductFormat>>;

import type { Stage } from '../stage.ts';
import { asJson, type Encode, type Fields, startEncodings } from './encodings.ts';
import type { Product } from './products.ts';

const fields: Fields = {
  sku: 'string',
  ean: 'long',
  name: 'string',
  category: 'string',
  price: 'double',
  tags: ['string'],
  brand: 'string',
  stock: 'int',
  size: { width: 'int', height: 'int' },
  description: 'string',
};

/** This text follows the row in an event of PostgreSQL's connector. */
const eventEnd =
  ',"source":{"version":"3.6.1.Final","connector":"postgresql","name":"shop","ts_ms":1798236411376,"snapshot":"true","db":"postgres",' +
  '"sequence":"[null,\\"22293728\\"]","ts_us":1798236411376977,"ts_ns":1798236411376977000,"schema":"public","table":"products","txId":736,' +
  '"lsn":22293728,"xmin":null},"transaction":null,"op":"r","ts_ms":1798236418177,"ts_us":1798236418177233,"ts_ns":1798236418177233396}';

export interface ProductFormat {
  readonly environment: Readonly<Record<string, string>>;
  recordOf(product: Product): [key: Buffer, value: Buffer];
}

function formatOf(encode: Encode, environment = {}): ProductFormat {
  return { environment, recordOf: (product) => [Buffer.from(product.sku), encode(product)] };
}

export const jsonProducts = formatOf(asJson);

const debezium: ProductFormat = {
  environment: { KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium' },
  recordOf: (product) => [
    Buffer.from(`{"sku":"${product.sku}"}`),
    Buffer.from(`{"before":null,"after":${JSON.stringify(product)}${eventEnd}`),
  ],
};

/** Returns the formats, and starts the registry that two of them need. */
export async function startProductFormats(stage: Stage) {
  const { registryUrl, Avro, Protobuf } = await startEncodings(stage, fields);
  const withRegistry = { VALUE_FORMAT: 'registry', SCHEMA_REGISTRY_URL: registryUrl };
  return {
    json: jsonProducts,
    Avro: formatOf(Avro, withRegistry),
    Protobuf: formatOf(Protobuf, withRegistry),
    debezium,
  };
}

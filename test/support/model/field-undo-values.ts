import avro from 'avsc';
import protobuf from 'protobufjs';
import { registered } from '../fakes/scripted-registry.ts';

/** A decoded value. A text such as `#5.0` stands for a number of JSON with exactly these digits. */
export type Product = { readonly [field: string]: unknown };

/** Encodes and decodes products without the product's code. Only the schema 1 has the field `note`. */
export interface Codec {
  readonly format: string;
  /** Maps each field to the values that writers choose from. Undefined leaves the field out. */
  readonly choices: Readonly<Record<string, readonly unknown[]>>;
  encode(product: Product, schema: number): Buffer;
  decode(bytes: Buffer): { product: Product; schema: number };
}

const firstIds = { avro: 100, protobuf: 110 } as const;
const longs = ['9007199254740992', '9007199254740993', '-9223372036854775807'];
const tags = [['a'], ['a', 'b'], ['b', 'a']];
const taxes = [1, 2].flatMap((rate) => ['north', 'south'].map((zone) => ({ rate, zone })));

const taxFields = [
  { name: 'rate', type: ['null', 'int'], default: null },
  { name: 'zone', type: 'string', default: '' },
];
const avroSchemas = [[], [{ name: 'note', type: ['null', 'string'], default: null }]].map((more) => ({
  type: 'record',
  name: 'Product',
  fields: [
    { name: 'price', type: ['null', 'double'] },
    { name: 'stock', type: 'int' },
    { name: 'serial', type: 'long' },
    { name: 'tags', type: { type: 'array', items: 'string' } },
    { name: 'tax', type: ['null', { type: 'record', name: 'Tax', fields: taxFields }] },
    ...more,
  ],
}));
const long = avro.types.LongType.__with({
  fromBuffer: (bytes: Buffer) => String(bytes.readBigInt64LE()),
  toBuffer: (digits: string) => Buffer.from(BigInt64Array.of(BigInt(digits)).buffer),
  fromJSON: String,
  toJSON: Number,
  isValid: (digits: unknown) => typeof digits === 'string',
  compare: () => 0,
});
const avroTypes = avroSchemas.map((schema) => avro.Type.forSchema(schema as avro.Schema, { registry: { long } }));

const protoFiles = ['', 'optional string note = 6;'].map(
  (more) => `syntax = "proto3";
    message Product { double price = 1; int32 stock = 2; int64 serial = 3; repeated string tags = 4; Tax tax = 5; ${more} }
    message Tax { int32 rate = 1; string zone = 2; }`,
);
const protoTypes = protoFiles.map((file) => protobuf.parse(file).root.lookupType('Product'));

export const registryAnswers = Object.fromEntries([
  ...avroSchemas.map((schema, i) => [`schemas/ids/${firstIds.avro + i}`, registered(schema)]),
  ...protoFiles.map((file, i) => [
    `schemas/ids/${firstIds.protobuf + i}`,
    registered(file, { schemaType: 'PROTOBUF' }),
  ]),
]);

export const codecs = {
  json: {
    format: 'json',
    choices: {
      price: [5, '#5.0', '#7.250', '5', 0, null, undefined],
      serial: [...longs.map((digits) => `#${digits}`), '#0.10000000000000000001'],
      tags: [...tags, [], [null, { a: null }], undefined],
      tax: [...taxes, { zone: 'north', rate: 1 }, { rate: null }, {}, null, 'none', [{ rate: 1 }], undefined],
      note: ['', 'año "✓"', 'null', null, { a: null }, undefined],
    },
    // Without schemas, producers differ in their white space.
    encode: (product, schema) => Buffer.from(JSON.stringify(product, null, schema).replace(/"#([^"]+)"/g, '$1')),
    decode: (bytes) => ({ product: JSON.parse(String(bytes).replace(/-?(\d+\.\d+|\d{16,})/g, '"#$&"')), schema: 0 }),
  },
  avro: {
    format: 'registry',
    choices: {
      price: [5, 0.1 + 0.2, 0, null],
      serial: longs,
      tags: [...tags, []],
      tax: [...taxes, { rate: null, zone: '' }, null],
      note: ['', 'año "✓"', null],
    },
    encode: (product, schema) =>
      Buffer.concat([Buffer.of(0, 0, 0, 0, firstIds.avro + schema), avroTypes[schema]!.toBuffer(product)]),
    decode(bytes) {
      const schema = bytes[4]! - firstIds.avro;
      return { product: structuredClone(avroTypes[schema]!.fromBuffer(bytes.subarray(5))), schema };
    },
  },
  protobuf: {
    format: 'registry',
    choices: {
      price: [5, 0.1 + 0.2, 7, undefined],
      serial: [...longs, undefined],
      tags: [...tags, undefined],
      tax: [...taxes, { zone: 'north' }, {}, undefined],
      note: ['', 'año "✓"', undefined],
    },
    encode(product, schema) {
      const type = protoTypes[schema]!;
      const frame = Buffer.of(0, 0, 0, 0, firstIds.protobuf + schema, 0);
      return Buffer.concat([frame, type.encode(type.fromObject(product)).finish()]);
    },
    decode(bytes) {
      const schema = bytes[4]! - firstIds.protobuf;
      const type = protoTypes[schema]!;
      return { product: type.toObject(type.decode(bytes.subarray(6)), { longs: String }), schema };
    },
  },
} as const satisfies Record<string, Codec>;

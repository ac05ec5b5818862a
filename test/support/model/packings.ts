import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync, gzipSync } from 'node:zlib';
import * as msgpack from '@msgpack/msgpack';
import avro from 'avsc';
import * as cbor from 'cborg';
import protobuf from 'protobufjs';
import { type FormatOf, formatNamed } from '../../../src/embed/embed.ts';

/** Encodes and decodes JSON objects in one format, without the product's code. */
export interface Packing {
  /** Returns the bytes in each style of producers. */
  spell(json: object): Buffer[];
  decode(bytes: Buffer): unknown;
}

/** The folder with the types of the formats `avro/NAME` and `protobuf/NAME`. */
export const schemaPath = fileURLToPath(new URL('schema-files', import.meta.url));

const messages = protobuf.loadSync(join(schemaPath, 'model.proto'));

export function inLibrary<T>(format: Parameters<typeof formatNamed>[0]): FormatOf<T> {
  return formatNamed<T>(format, { schemaPath });
}

function inAvro(file: string): Packing {
  const type = avro.Type.forSchema(JSON.parse(readFileSync(join(schemaPath, file), 'utf8')));
  return { spell: (json) => [type.toBuffer(json)], decode: (bytes) => type.fromBuffer(bytes) };
}

function inProtobuf(type: protobuf.Type): Packing {
  return {
    spell(json) {
      const fields = Object.entries(json).map(([name, value]) => type.encode({ [name]: value }).finish());
      return [Buffer.concat(fields), Buffer.concat(fields.toReversed())];
    },
    decode: (bytes) => type.toObject(type.decode(bytes)),
  };
}

const protobufKeys = inProtobuf(messages.lookupType('Key'));

export const packings = {
  msgpack: {
    spell: (json) =>
      [false, true].map((forceIntegerToFloat) => Buffer.from(msgpack.encode(json, { forceIntegerToFloat }))),
    decode: (bytes) => msgpack.decode(bytes),
  },
  cbor: {
    spell(json) {
      const map = Buffer.from(cbor.encode(json, { mapSorter: () => 0 }));
      // The second map does not state its length, as Jackson writes it.
      return [map, Buffer.from([0xbf, ...map.subarray(1), 0xff])];
    },
    decode: (bytes) => cbor.decode(bytes),
  },
  'padded-json': {
    spell: (json) => [`\ufeff${JSON.stringify(json)}`, `${JSON.stringify(json)}\0`].map((text) => Buffer.from(text)),
    decode: (bytes) => JSON.parse(String(bytes).replace('\ufeff', '').replace('\0', '')),
  },
  gzip: {
    spell: (json) => [gzipSync(JSON.stringify(json)), Buffer.from(JSON.stringify(json))],
    decode: (bytes) => JSON.parse(String(bytes[0] === 0x1f ? gunzipSync(bytes) : bytes)),
  },
  'avro/model.Key': inAvro('Key.avsc'),
  'avro/model.Value': inAvro('Value.avsc'),
  'protobuf/model.Key': protobufKeys,
  'protobuf/model.Value': inProtobuf(messages.lookupType('Value')),
  protobuf: {
    // Without its schema, a key whose fields are in another order is only bytes.
    spell: (json) => protobufKeys.spell({ shop: Reflect.get(json, 1), item: Reflect.get(json, 2) }).slice(0, 1),
    decode(bytes) {
      const { shop, item } = protobufKeys.decode(bytes) as Record<string, unknown>;
      return { 1: shop, 2: item };
    },
  },
} as const satisfies Readonly<Record<string, Packing>>;

export type PackingName = keyof typeof packings;

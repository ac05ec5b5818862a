import { writeFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { type FormatName, SchemaFiles } from '../../../../src/formats/formats.ts';
import { withSchemaId } from '../../../../src/formats/schema-id.ts';
import { registered, type ScriptedRegistry } from '../../fakes/scripted-registry.ts';
import { avroEvent, avroRow } from './avro.ts';
import type { Drawn, Draws } from './draws.ts';
import { jsonEvent, jsonRow, withSchema } from './json.ts';
import { protobufRow } from './protobuf.ts';

type Dialect = 'connect' | 'debezium' | undefined;
type Language = keyof typeof languages;

export interface DrawnValue {
  readonly bytes: string;
  /** The first bytes say nothing about the row. They name its schema, or contain it. */
  readonly headLength: number;
  readonly contentType?: string | undefined;
}

/** The values of a topic, which may have several schemas. */
export interface DrawnTopic {
  readonly format: FormatName;
  readonly paths: readonly string[];
  readonly registryUrl?: string;
  readonly schemaFiles?: SchemaFiles;
  value(draws: Draws): DrawnValue;
}

/** A source draws the schemas of a topic, and puts them into the registry or the folder. The topic's name is `t`. */
export type Source = (
  draws: Draws,
  places: { readonly registry: ScriptedRegistry; readonly folder: string },
) => DrawnTopic;

const jsonOf = (draws: Draws, dialect: Dialect) => (dialect === 'debezium' ? jsonEvent : jsonRow)(draws);
const withText = (drawn: Drawn<unknown>, schema = drawn.schema): Drawn<string> => ({
  ...drawn,
  schema: JSON.stringify(schema),
});
const languages = {
  AVRO: (draws: Draws, dialect: Dialect) => withText((dialect === 'debezium' ? avroEvent : avroRow)(draws)),
  PROTOBUF: protobufRow,
  JSON(draws: Draws, dialect: Dialect) {
    const row = jsonOf(draws, dialect);
    return withText(row, row.jsonSchema);
  },
};

const some = <T>(draws: Draws, make: () => T): T[] => [make(), ...draws.upTo(draws.either([0, 1, 2], [6]), make)];
const idBytes = (id: number, length: number): string => String.fromCharCode(id).padStart(length, '\0');
const headersOf = (headers: Readonly<Record<string, string>>): string | undefined =>
  withSchemaId(undefined, new Map(Object.entries(headers).map(([name, text]) => [name, Buffer.from(text, 'latin1')])));

/** Each returns the bytes before the data, and the content type. `indexes` and `name` select a Protobuf message. */
const framings = {
  id: (id: number, indexes: string) => [`\0${idBytes(id, 4)}${indexes}`],
  guid: (id: number, indexes: string) => [`\x01${idBytes(id, 16)}${indexes}`],
  header: (id: number, indexes: string) => ['', headersOf({ __value_schema_id: `\x01${idBytes(id, 16)}${indexes}` })],
  latest: () => [''],
  apicurio: (id: number, _: string, name: string) => [`\0${idBytes(id, 8)}${name && `\x05\x0a\x03${name}`}`],
  apicurioHeader: (id: number, _: string, name: string) => [
    '',
    headersOf({
      'apicurio.value.globalId': idBytes(id, 8),
      'apicurio.value.encoding': 'BINARY',
      'apicurio.protobuf.type': name,
    }),
  ],
} satisfies Record<string, (id: number, indexes: string, name: string) => (string | undefined)[]>;

type Framing = keyof typeof framings;

function inRegistry(language: Language, dialect: Dialect, usual: readonly Framing[]): Source {
  return (draws, { registry }) => {
    const framing = draws.pick(usual);
    const types = some(draws, () => (draws.isOdd() ? draws.pick(Object.keys(languages) as Language[]) : language));
    const schemas = types.map((type) => languages[type](draws, dialect));
    const isApicurio = framing.startsWith('apicurio');
    const base = isApicurio ? 'apis/ccompat/v7/' : '';
    for (const path in registry.answers) delete registry.answers[path];
    for (const [i, { schema }] of schemas.entries()) {
      const id = i + 1;
      const own = `apis/registry/v2/ids/globalIds/${i + 1}`;
      const answer = registered(schema, { id, schemaType: types[i] });
      const paths = [`schemas/ids/${id}`, `schemas/guids/00000000-0000-0000-0000-00000000000${id}`];
      for (const path of i === 0 ? [...paths, 'subjects/t-value/versions/latest'] : paths) {
        registry.answers[base + path] = answer;
      }
      registry.answers[own] = (response: ServerResponse) => void response.end(schema);
      registry.answers[`${own}/references`] = [];
    }
    return {
      format: dialect ?? (framing === 'latest' || draws.oneIn(2) ? 'registry' : 'auto'),
      paths: schemas.flatMap(({ paths }) => paths),
      registryUrl: `${registry.url}/${base}`.replace(/\/$/, ''),
      value(draws) {
        const own = draws.either([framing], Object.keys(framings) as Framing[]);
        const i = own === 'latest' ? 0 : draws.below(schemas.length);
        // Odd indexes have the long form, or name another message.
        const indexes = types[i] === 'PROTOBUF' ? draws.either(['\0'], ['\x02\0', '\x02\x02', '\x04\0\0']) : '';
        const [head, contentType] = framings[own](i + 1, indexes, indexes && 'Row') as [string, string?];
        return { bytes: head + schemas[i]!.bytes(draws), headLength: head.length, contentType };
      },
    };
  };
}

function inFile(language: 'AVRO' | 'PROTOBUF'): Source {
  return (draws, { folder }) => {
    const { schema, paths, bytes } = languages[language](draws, undefined);
    const path = join(folder, language === 'AVRO' ? 'row.avsc' : 'row.proto');
    writeFileSync(path, schema);
    const ofAvro = schema.startsWith('{"type":"record"') ? 'avro/Row' : 'avro/row.avsc';
    const format = language === 'AVRO' ? ofAvro : 'protobuf/drawn.Row';
    return {
      format,
      paths,
      schemaFiles: new SchemaFiles(path),
      value: (draws) => ({ bytes: bytes(draws), headLength: 0 }),
    };
  };
}

function asJson(dialect: Dialect, hasSchemas: boolean): Source {
  return (draws, { registry }) => {
    const schemas = some(draws, () => {
      const row = jsonOf(draws, dialect);
      return hasSchemas !== draws.isOdd() ? withSchema(row) : row;
    });
    return {
      format: dialect ?? draws.either(['json', 'auto'], ['string', 'bytes']),
      paths: schemas.flatMap(({ paths }) => paths),
      ...(draws.oneIn(2) && { registryUrl: registry.url }),
      value(draws) {
        const bytes = draws.pick(schemas).bytes(draws);
        return { bytes, headLength: Math.max(0, bytes.lastIndexOf(',"payload":')) };
      },
    };
  };
}

const confluent: readonly Framing[] = ['id', 'id', 'guid', 'header'];
const apicurio: readonly Framing[] = ['apicurio', 'apicurioHeader'];

export const sources: Readonly<Record<string, Source>> = {
  JSON: asJson(undefined, false),
  "Connect's JSON": asJson('connect', false),
  "Connect's JSON with schemas": asJson('connect', true),
  "Debezium's JSON": asJson('debezium', false),
  "Debezium's JSON with schemas": asJson('debezium', true),
  ...Object.fromEntries(
    Object.entries({ Avro: 'AVRO', Protobuf: 'PROTOBUF', 'JSON Schema': 'JSON' } as const).flatMap(
      ([name, language]) => [
        [`${name} of a registry`, inRegistry(language, undefined, [...confluent, 'latest'])],
        [`${name} of Apicurio`, inRegistry(language, undefined, apicurio)],
        [`${name} of Connect`, inRegistry(language, 'connect', confluent)],
        [`${name} of Debezium`, inRegistry(language, 'debezium', confluent)],
      ],
    ),
  ),
  'Avro of a file': inFile('AVRO'),
  'Protobuf of a file': inFile('PROTOBUF'),
};

import { isUtf8 } from 'node:buffer';
import { avroCodec } from '../formats/avro/codec.ts';
import { attempt } from '../formats/codec.ts';
import { jsonMember, plain, type Format as StoredFormat, type TableFormat } from '../formats/format.ts';
import {
  type EncodingName,
  encodingNames,
  type FileFormatName,
  fileTypeOf,
  isEncodingName,
  isFileFormatName,
  SchemaFiles,
  tableFormat,
} from '../formats/formats.ts';
import { faultOf, type RegistryConnection, SchemaRegistry } from '../formats/registry.ts';
import { systemClock } from '../runtime/clock.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import { checkFixed } from '../runtime/options/fixed-settings.ts';
import type { Write } from '../table/api/table-api.ts';
import { decodedJson } from './decoded-json.ts';
import { type NumberOptions, parse, stringify } from './json-numbers.ts';

/** How values, or keys, of the type `T` are written as bytes. */
export interface Format<T> {
  /** Throws or rejects if the value cannot be encoded. */
  encode(value: T): Uint8Array | Promise<Uint8Array>;
  /** Throws if the bytes are not in this format. `contentType` is the record's content type. */
  decode(bytes: Buffer, contentType?: string): T;
  /**
   * Fetches anything that `decode` needs for these bytes, such as a schema. It is called for each record before
   * `decode`, and may be called again.
   */
  prepare?(bytes: Buffer, contentType?: string): Promise<unknown> | undefined;
}

/** Lets a table look up keys by their decoded values instead of their bytes, so that all spellings of a key match. */
export interface KeysByValue<T> {
  readonly format: TableFormat;
  textOf(key: T): Buffer;
}

const byValue = new WeakMap<object, () => KeysByValue<never>>();

/** Returns how to find keys of this format by value, or undefined if they are compared by their bytes. */
export function keysByValue<T>(format: Format<T>): KeysByValue<T> | undefined {
  return byValue.get(format)?.() as KeysByValue<T> | undefined;
}

const encodedByTable = new WeakSet<object>();

/**
 * Encodes a value for a write. With a schema registry, it returns JSON for the table to encode, because the table
 * chooses the record's type and headers from its existing values.
 */
export async function givenValue<T>(format: Format<T>, value: T): Promise<Write['value']> {
  if (encodedByTable.has(format)) return { text: Buffer.from(stringify(value)), form: 'json' };
  return asBuffer(await format.encode(value));
}

const queried = new WeakMap<object, StoredFormat>();

/**
 * Returns the format with which queries read a table's values. `buildsAtStart` says that the table has `indexes` or
 * `columns`. In that case, it throws `parameter_invalid` for a user's own format that has the method `prepare`. Indexes
 * and columns could be built before that method has fetched what decoding needs, and would then miss values.
 */
export function queriedAs<T>(format: Format<T>, buildsAtStart: boolean): StoredFormat {
  const known = queried.get(format);
  if (known !== undefined) return known;
  if (buildsAtStart && format.prepare !== undefined) {
    throw new BitacoraError(
      'parameter_invalid',
      'A format of your own that has `prepare` cannot have indexes or columns. Leave them out: queries work without them.',
    );
  }
  return decodedBy((buffer, view, contentType) => decodedJson(format.decode(buffer, contentType), view));
}

/**
 * Builds a stored format from a decoder. `read` returns a value's JSON, either for responses (`shown`) or for queries
 * (`queried`). It may throw.
 */
function decodedBy(
  read: (buffer: Buffer, view: 'shown' | 'queried', contentType: string | undefined) => string | undefined,
): StoredFormat {
  const reader = (view: 'shown' | 'queried') => (latin1: string, contentType: string | undefined) =>
    attempt(() => read(Buffer.from(latin1, 'latin1'), view, contentType));
  return {
    ...plain.value,
    documents: { isAsStored: () => false, shown: reader('shown'), comparable: reader('queried') },
  };
}

/**
 * Returns the key format for a table that looks up keys by their bytes. With it, `$search` sees each key as `format`
 * decodes it.
 */
export function searchedAs<T>(format: Format<T>): StoredFormat {
  if (format === bytes || format === string) return plain.key;
  const members = (latin1: string): string => {
    const json = attempt(() => decodedJson(format.decode(Buffer.from(latin1, 'latin1')), 'shown'));
    return json === undefined ? plain.key.members(latin1) : jsonMember('key', json);
  };
  return { ...plain.key, members };
}

/** A function that creates a format for the keys or the values of a certain topic. */
export type FormatOf<T> = (place: FormatPlace) => Format<T>;

export interface FormatPlace {
  readonly topic: string;
  readonly part: 'key' | 'value';
  readonly logger: Logger;
}

export function formatOf<T>(format: Format<T> | FormatOf<T>, place: FormatPlace): Format<T> {
  return typeof format === 'function' ? format(place) : format;
}

/** Any bytes, as they are. */
export const bytes: Format<Buffer> = {
  encode: (value) => {
    if (ArrayBuffer.isView(value)) return value;
    throw new TypeError(
      `the format \`bytes\` takes a Buffer or Uint8Array, not ${kindOf(value)}. Pass Buffer.from(...), or name another format, such as \`value: string\` or \`value: json()\``,
    );
  },
  decode: (buffer) => buffer,
};

/** Text in UTF-8. */
export const string: Format<string> = {
  encode: (value) => {
    if (typeof value !== 'string' && !((value as unknown) instanceof Uint8Array)) {
      throw new TypeError(`the format \`string\` takes a string, not ${kindOf(value)}`);
    }
    if (typeof value === 'string' && /\p{Surrogate}/u.test(value)) {
      throw new TypeError('the string has half of a surrogate pair, which UTF-8 cannot hold');
    }
    return Buffer.from(value);
  },
  decode: (buffer) => {
    if (!isUtf8(buffer)) throw new Error('it is not UTF-8');
    return buffer.toString('utf8');
  },
};

queried.set(bytes, plain.value).set(string, plain.value);

/** Returns the JSON format. It does not check that a value is a `T`. */
export function json<T>(options: NumberOptions = {}): Format<T> {
  checkFixed(options);
  const encode = (value: T): Buffer => Buffer.from(stringify(value));
  const format: Format<T> = { encode, decode: (buffer) => parse(string.decode(buffer)) as T };
  byValue.set(format, () => ({
    format: tableFormat({ topic: '', key: 'json', value: 'auto', registry: undefined }),
    textOf: encode,
  }));
  queried.set(format, plain.value);
  return format;
}

/**
 * Avro's binary encoding, without a registry: every value was written with this schema. docs/FORMATS.md says how its
 * types look in JSON.
 */
export function avro<T>(schema: object | string): Format<T> {
  const codec = avroCodec(typeof schema === 'string' ? schema : JSON.stringify(schema), []);
  const format: Format<T> = {
    encode: (value) => codec.write(stringify(value)),
    decode: (buffer) => JSON.parse(codec.read(buffer)) as T,
  };
  queried.set(
    format,
    decodedBy((buffer, view) => (view === 'shown' ? codec.read(buffer) : codec.queried!(buffer))),
  );
  return format;
}

type Members = Partial<Record<FormatPlace['part'], unknown>> & { readonly decodeError?: string };

export type RegistryOptions = RegistryConnection & NumberOptions;

/**
 * Avro, Protobuf or JSON with schemas of a schema registry. docs/FORMATS.md says with which schema a value is written.
 */
export function registry<T>(connection: RegistryOptions): FormatOf<T> {
  const fault = faultOf(connection, (setting) => `\`${setting}\``);
  if (fault !== undefined) throw new TypeError(`registry(): ${fault}`);
  checkFixed(connection);
  return ({ topic, part, logger }) => {
    const schemas = new SchemaRegistry(connection, { clock: systemClock, logger });
    const table = tableFormat({ topic, key: 'auto', value: 'auto', [part]: 'registry', registry: schemas });
    const format = table[part];
    const typed: Format<T> = {
      encode: (value) => format.bytesOf(Buffer.from(stringify(value)), 'json'),
      prepare: (buffer, contentType) => format.prepare!(buffer.toString('latin1'), contentType),
      decode: (buffer, contentType) => {
        const latin1 = buffer.toString('latin1');
        const members = parse(`{${format.members(latin1, contentType)}}`) as Members;
        const { decodeError } = members;
        if (decodeError !== undefined && format.lacksSchema?.(latin1, contentType)) {
          throw new BitacoraError('schema_unavailable', decodeError);
        }
        if (decodeError !== undefined) throw new Error(decodeError);
        return members[part] as T;
      },
    };
    encodedByTable.add(typed);
    byValue.set(typed, () => ({ format: table, textOf: keyText }));
    queried.set(typed, format);
    return typed;
  };
}

/**
 * Returns a format by its name in docs/FORMATS.md, such as `msgpack`. These formats need no registry. Values are given
 * and returned in their JSON form, and keys as text. `avro/NAME` and `protobuf/NAME` name a type in the file or folder
 * `schemaPath`.
 */
export function formatNamed<T>(
  name: EncodingName | FileFormatName,
  options: { readonly schemaPath?: string } & NumberOptions = {},
): FormatOf<T> {
  const { schemaPath } = options;
  checkFixed(options);
  if (isFileFormatName(name) ? typeof schemaPath !== 'string' : !isEncodingName(name)) {
    const names = `${encodingNames.join(', ')}, or avro/NAME or protobuf/NAME with { schemaPath }`;
    throw new TypeError(`formatNamed(): the name must be one of ${names}`);
  }
  const schemaFiles = isFileFormatName(name) ? new SchemaFiles(schemaPath!) : undefined;
  if (isFileFormatName(name)) fileTypeOf(name, schemaFiles);
  return ({ topic, part }) => {
    const table = tableFormat({ topic, key: 'auto', value: 'auto', [part]: name, registry: undefined, schemaFiles });
    const format = table[part];
    const typed: Format<T> = {
      encode: (value) =>
        part === 'key' ? format.bytesOf(keyText(value), 'text') : format.bytesOf(Buffer.from(stringify(value)), 'json'),
      decode: (buffer) => {
        const members = parse(`{${format.members(buffer.toString('latin1'))}}`) as Members;
        if ('keyEncoding' in members) throw new Error(`it is not a key of the format ${name}`);
        if (members.decodeError !== undefined) throw new Error(members.decodeError);
        return members[part] as T;
      },
    };
    byValue.set(typed, () => ({ format: table, textOf: keyText }));
    queried.set(typed, format);
    return typed;
  };
}

/** Converts a key to the text that an HTTP client would send: a string as it is, and anything else as JSON. */
function keyText(key: unknown): Buffer {
  return asBuffer(string.encode(typeof key === 'string' ? key : stringify(key)) as Buffer);
}

/**
 * Turns the result of a format's `encode` into a `Buffer`. It checks the type, because users write formats of their
 * own.
 */
export function asBuffer(bytes: Uint8Array): Buffer {
  if (Buffer.isBuffer(bytes)) return bytes;
  if (!ArrayBuffer.isView(bytes)) {
    throw new TypeError(`\`encode\` of a format must return a Buffer or Uint8Array, not ${kindOf(bytes)}`);
  }
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function kindOf(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  return Array.isArray(value) ? 'an array' : typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

import { isUtf8 } from 'node:buffer';
import { toUtf8 } from '../runtime/text-file.ts';
import { MalformedError } from './avro/bounds.ts';
import { attempt, integerJson, integerOf, jsonText, MismatchError, type Part, parseJson, utf8Of } from './codec.ts';
import { ConnectFormat } from './connect/connect-format.ts';
import { type TypeList, withTypes } from './documents/types/types.ts';
import { editWith } from './edit.ts';
import { encodedFormat } from './encodings/encoded-format.ts';
import { encodingNames, isEncodingName } from './encodings/encodings.ts';
import { inflatedBytes, isGzipped } from './encodings/gzip.ts';
import {
  asItIs,
  asUtf8,
  base64Member,
  type Form,
  type Format,
  jsonMember,
  type Misfit,
  plain,
  refusal,
  misfit as shownAsBytes,
  type TableFormat,
} from './format.ts';
import { glueFramingBytes, isCompressedByGlue } from './glue.ts';
import { withLastNames } from './json/repeated-names.ts';
import { isJson } from './json/text.ts';
import { jsonSpelling } from './json-spelling.ts';
import type { Keep } from './kept/kept-fields.ts';
import { keepingRows } from './kept/row-keeper.ts';
import { KeyValues } from './key-values.ts';
import type { SchemaRegistry } from './registry.ts';
import { RegistryFormat, type RegistryFormatOptions } from './registry-format.ts';
import { fileFormat } from './schema-files/file-format.ts';
import { type FileFormatName, fileTypeOf, isFileFormatName, type SchemaFiles } from './schema-files/schema-files.ts';
import { FieldOrders, keySortText, sortedValue } from './sort-text.ts';
import type { Spelling, Spellings } from './spelling.ts';
import { alwaysVerbatim, anySchemaMayMakeUp } from './verbatim.ts';
import { SeenSchemas } from './versions/seen-schemas.ts';
import { UnfilledFields } from './versions/unfilled-fields.ts';

export { betterFormats, envelopeRatio, schemalessNotes } from './connect/advice.ts';

export { type EncodingName, encodingNames, isEncodingName } from './encodings/encodings.ts';

export { typeBytesMax } from './registry-format.ts';

export { type FileFormatName, fileTypeOf, isFileFormatName, SchemaFiles } from './schema-files/schema-files.ts';

export const formatNames = [
  'auto',
  'bytes',
  'string',
  'json',
  'int',
  'long',
  'registry',
  'connect',
  ...encodingNames,
] as const;
export const valueFormatNames = [...formatNames, 'debezium', 'json-last'] as const;
export type FormatName = (typeof valueFormatNames)[number] | FileFormatName;

/**
 * Converts between bytes and JSON text for a format without a schema. Its methods throw a `MalformedError` or a
 * `MismatchError`.
 */
interface Fixed {
  read(bytes: Buffer): string;
  write(text: Buffer, form: Form): Buffer;
  readonly spellings?: Spellings;
  /**
   * Whether the bytes are a binary integer. Patches and queries must then call `read`, because the stored bytes are not
   * JSON.
   */
  readonly isInteger?: boolean;
}

const fixedFormats: Readonly<Record<'string' | 'json' | 'int' | 'long', Fixed>> = {
  string: {
    read: (bytes) => {
      if (!isUtf8(bytes)) throw new MalformedError('it is not UTF-8');
      return JSON.stringify(bytes.toString('utf8'));
    },
    write: (text, form) => {
      const value = form === 'json' ? parseJson(toUtf8(text).toString('utf8')) : text;
      if (typeof value === 'string') return utf8Of(value);
      if (value !== text || !isUtf8(text)) throw new MismatchError('it must be text');
      return text;
    },
  },
  json: {
    read: jsonText,
    write: (text) => {
      const bytes = toUtf8(text);
      jsonText(bytes);
      return bytes;
    },
  },
  int: integer(32),
  long: integer(64),
};

/** The format `json` for keys. A string keeps its quotes, so `"42"` and `42` are two different keys. */
const jsonKey: Fixed = {
  ...fixedFormats.json,
  read: (bytes) => JSON.stringify(jsonText(bytes)),
  spellings: { of: () => jsonSpelling, quotesStrings: true },
};

const noOrders = new FieldOrders();

/**
 * Returns a normalized text that is the same for all spellings of a JSON key, such as `1` and `1.0`. Any other key is
 * returned unchanged.
 */
export function jsonKeyValue(json: string): string {
  if (!isJson(json)) return json;
  return attempt(() => keySortText(sortedValue(json, noOrders, false))) ?? json;
}

/** Returns the format of big-endian integers, as Java's IntegerSerializer and LongSerializer write them. */
function integer(bits: 32 | 64): Fixed {
  const size = bits / 8;
  const fixed: Fixed = {
    read: (bytes) => {
      if (bytes.length !== size) throw new MalformedError(`it has ${bytes.length} bytes, not ${size}`);
      return integerJson(bits === 32 ? BigInt(bytes.readInt32BE()) : bytes.readBigInt64BE());
    },
    write: (text, form) => {
      const value = integerOf(parseJson(asUtf8(text, form).toString('utf8')), bits);
      if (value === undefined) throw new MismatchError(`it must be a whole number of ${bits} bits`);
      const bytes = Buffer.alloc(8);
      bytes.writeBigInt64BE(value);
      return bytes.subarray(8 - size);
    },
  };
  const spelling: Spelling = {
    read: (key) => fixed.read(key).replaceAll('"', ''),
    write: (json) => fixed.write(Buffer.from(json), 'json'),
  };
  const spellings: Spellings = { of: (key) => (key.length === size ? spelling : undefined), areUnique: true };
  return { ...fixed, spellings, isInteger: true };
}

/** Returns the methods that let patches and queries treat a binary integer as JSON. */
function asJson({ read, write }: Fixed): Pick<Format, 'edit' | 'documents'> {
  const jsonOf = (latin1: string): string => read(Buffer.from(latin1, 'latin1'));
  const bytesOf = (json: string): Buffer => write(Buffer.from(json), 'json');
  return {
    edit: ({ latin1 }, change) => editWith(() => jsonOf(latin1), change, bytesOf),
    documents: {
      isAsStored: () => false,
      shown: (latin1) => attempt(() => jsonOf(latin1)),
      comparable: (latin1) => attempt(() => jsonOf(latin1).replaceAll('"', '')),
    },
  };
}

function fixedFormat(part: Part, { read, write, spellings, isInteger }: Fixed, misfit: Misfit): Format {
  return {
    spellings,
    ...(isInteger && asJson({ read, write })),
    members: (latin1) => {
      try {
        return jsonMember(part, read(Buffer.from(latin1, 'latin1')));
      } catch (error) {
        return misfit(part, latin1, (error as Error).message);
      }
    },
    bytesOf: (text, form) => {
      try {
        return write(text, form);
      } catch (error) {
        throw refusal(part, error);
      }
    },
  };
}

/** Returns the format `json-last`. It drops all but the last of equal names before any reader sees a value. */
function jsonLastFormat(misfit: Misfit): Format {
  const read = (bytes: Buffer): string => withLastNames(jsonText(bytes).trim());
  const jsonOf = (latin1: string): string | undefined => attempt(() => read(Buffer.from(latin1, 'latin1')));
  return {
    ...fixedFormat('value', { ...fixedFormats.json, read }, misfit),
    edit: ({ latin1 }, change) => editWith(() => read(Buffer.from(latin1, 'latin1')), change, Buffer.from),
    documents: {
      isAsStored: () => false,
      shown: jsonOf,
      comparable: jsonOf,
      verbatimTest: ({ text }) => (anySchemaMayMakeUp(text) ? undefined : alwaysVerbatim),
    },
  };
}

/** Returns the size of a value after decompression, for a table whose format `inflates`. */
export function contentBytes(bytes: Buffer, format: string): number {
  if (format === 'gzip') return isGzipped(bytes) ? inflatedBytes(bytes, 'gzip') : bytes.length;
  return isCompressedByGlue(bytes) ? inflatedBytes(bytes.subarray(glueFramingBytes), 'zlib') : bytes.length;
}

export interface TableFormatOptions {
  readonly topic: string;
  readonly key: FormatName;
  readonly value: FormatName;
  readonly registry: SchemaRegistry | undefined;
  readonly schemaFiles?: SchemaFiles | undefined;
  /**
   * Set to `key` if the value format is used to decode the topic's keys, as in a table of records. Schemas then come
   * from the subject `TOPIC-key`.
   */
  readonly valuesAre?: Part;
  readonly keep?: Keep | undefined;
  readonly types?: TypeList | undefined;
  /** Whether rows of older schemas get the defaults and alias names of their type's newest schema. */
  readonly newestSchema?: boolean | undefined;
  /** The schemas that another format of the same topic has seen. By default, the format collects its own. */
  readonly seen?: SeenSchemas | undefined;
}

/** Whether the values of this format may carry their schemas with them, as the JSON of Kafka Connect does. */
export function embedsSchemas(format: string): boolean {
  return format === 'connect' || format === 'debezium';
}

/** Whether each value of this format may name or carry its own schema, so that a topic may have several versions. */
export function hasVersions(format: FormatName, hasRegistry: boolean): boolean {
  return embedsSchemas(format) || format === 'registry' || (format === 'auto' && hasRegistry);
}

function seenSchemasOf({
  value,
  registry,
  valuesAre,
  newestSchema,
  seen,
}: TableFormatOptions): SeenSchemas | undefined {
  if (valuesAre === 'key' || !hasVersions(value, registry !== undefined)) return undefined;
  return seen ?? new SeenSchemas(!embedsSchemas(value) ? 'none' : newestSchema ? 'all' : 'usual', registry?.isGlue);
}

/** Builds a table's format. Throws a `FatalError` if a format names a type that the `schemaFiles` do not have. */
export function tableFormat(options: TableFormatOptions): TableFormat {
  const { topic, key, value, registry, schemaFiles, valuesAre, keep } = options;
  const counts = { undecodable: 0 };
  const misfit: Misfit = (...what) => {
    counts.undecodable += 1;
    return shownAsBytes(...what);
  };
  const seen = seenSchemasOf(options);
  /** The format that reads the values which name a schema of the registry. */
  let framedValues: RegistryFormat | undefined;
  const formatOf = (part: Part, name: FormatName, fills = false): Format => {
    if (name === 'bytes') {
      return { members: (latin1) => base64Member(part, Buffer.from(latin1, 'latin1')), bytesOf: asItIs };
    }
    if (name === 'json-last') return jsonLastFormat(misfit);
    if (isEncodingName(name)) return encodedFormat(part, name, misfit);
    if (isFileFormatName(name)) return fileFormat(part, fileTypeOf(name, schemaFiles), misfit);
    const subject = `${topic}-${valuesAre ?? part}`;
    const framedBy = (own: Pick<RegistryFormatOptions, 'isAuto' | 'dialect' | 'hasKeys'>) => {
      const format = registry && new RegistryFormat({ ...own, part, subject, registry, fills, misfit });
      if (part === 'value') framedValues = format;
      return format;
    };
    if (name === 'connect' || name === 'debezium') {
      const framed = framedBy({ isAuto: true, dialect: name });
      const newest = fills ? seen : undefined;
      return new ConnectFormat({ part, isDebezium: name === 'debezium', framed, newest, misfit });
    }
    if (name !== 'auto' && name !== 'registry') {
      return fixedFormat(part, part === 'key' && name === 'json' ? jsonKey : fixedFormats[name], misfit);
    }
    // Only `auto` gets here without a registry, because the configuration refuses the format `registry` then.
    return framedBy({ isAuto: name === 'auto', hasKeys: (valuesAre ?? part) === 'key' }) ?? plain[part];
  };
  const keyFormat = formatOf('key', key);
  const fills = seen !== undefined && options.newestSchema === true;
  const valueFormat = formatOf('value', value, fills);
  const isDebezium = value === 'debezium';
  const unfilled = seen && new UnfilledFields({ seen, fills, hasEvents: isDebezium, registry, framed: framedValues });
  const asWritten = fills && keep === undefined ? formatOf('value', value) : undefined;
  // Deletions do not depend on the newest schema, so a newer one must not make the table read its topic again.
  const events = asWritten ?? valueFormat;
  const keyValues = keyFormat.spellings && new KeyValues(keyFormat, keyFormat.spellings, isDebezium);
  const inflates = (name: FormatName): boolean =>
    name === 'gzip' || (registry?.isGlue === true && hasVersions(name, true));
  const format: TableFormat = {
    names: { key, value },
    key: keyValues === undefined ? keyFormat : shownBy(keyValues, keyFormat),
    keyValues,
    counts,
    inflates: { key: inflates(key), value: inflates(value) },
    deletions:
      events instanceof ConnectFormat && isDebezium
        ? { format: events, kindOf: events.kindOf.bind(events), mayBeBareEvent: events.mayBeBareEvent.bind(events) }
        : undefined,
    versions: seen && { fills, seen, asWritten, unfilled: unfilled! },
    value: valueFormat,
    isPlain: keyFormat === plain.key && valueFormat === plain.value,
  };
  let stored = keep === undefined ? format : keepingRows(format, keep, misfit);
  if (valuesAre === undefined && keyFormat !== plain.key) {
    const rowKeys = tableFormat({ topic, registry, schemaFiles, key: 'bytes', value: key, valuesAre: 'key' });
    // The table follows only the schemas of `keyFormat`. A change matters to queries once they have decoded a key.
    const { schemas } = rowKeys.value;
    keyFormat.schemas?.onChange(() => {
      if (schemas?.isEmpty === false) schemas.tellChange();
    });
    // All tables share `plain.value`, so it must not change.
    const own = stored.value === plain.value ? { ...plain.value } : stored.value;
    stored = { ...stored, value: Object.assign(own, { rowKeys }) };
  }
  return { ...stored, value: withTypes(stored.value, options.types) };
}

function shownBy(values: KeyValues, format: Format): Format {
  return {
    members: (latin1) => values.members(latin1),
    bytesOf: format.bytesOf.bind(format),
    schemas: format.schemas,
    ...(format.keyHeaders && { keyHeaders: format.keyHeaders.bind(format) }),
    ...(format.prepare && { prepare: format.prepare.bind(format) }),
    ...(format.lacksSchema && { lacksSchema: format.lacksSchema.bind(format) }),
  };
}

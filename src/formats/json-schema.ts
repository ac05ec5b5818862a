import { dereference, format, type Schema, type SchemaDraft, Validator } from '@cfworker/json-schema';
import { onDemand } from '../runtime/on-demand.ts';
import { attempt, type Codec, isUnsafeInteger, type JsonForm, jsonText, MismatchError } from './codec.ts';
import { type Convert, type Converter, converterOf, typeOfConverter } from './connect/in-json-schema.ts';
import { conversionOf, type JsonType } from './connect/typed-fields.ts';
import type { Field, FieldReader } from './fields/field.ts';
import { jsonReader } from './fields/json-fields.ts';
import { isJson, parseNumbersAsText } from './json/text.ts';
import { jsonSchemaShape } from './json-schema-shape.ts';
import { declaring } from './schema-fields.ts';
import { type ConvertTime, type Resolve, typeWithTimes, withTimes } from './times/in-json-schema.ts';
import { timeTextJson, zonedKeyJson } from './times/time.ts';
import type { Fallback, RowType } from './versions/shape.ts';

// JSON Schema does not define the format `url`, and the library's regular expression for it can hang on forty
// characters.
format.url = format.uri!;

/**
 * Limits arrays for `uniqueItems`. The library compares all pairs of items, so a value of one megabyte would block the
 * node for many minutes.
 */
const uniqueItemsMax = 1_000;
/**
 * Matches a schema that has a decimal with a scale of three or more digits. Such decimals can make a row's JSON so long
 * that the plain decoder refuses the row. A field reader must never accept such a row, so these schemas get no field
 * reader.
 */
const unusualScale = /"scale"\s*:(?!\s*(\{|"?-?\d\d?["\s,}]))/;

export interface Reference {
  /** The name by which the referring schema knows this one. */
  readonly name: string;
  readonly schema: string;
}

/**
 * Returns the codec for a JSON Schema. Only writes are validated against the schema. Reads accept any JSON, as
 * Confluent's own deserializer does. Throws if the schema is invalid.
 */
export function jsonSchemaCodec(schema: string, references: readonly Reference[]): Codec {
  const parsed = JSON.parse(schema) as Schema | boolean;
  const validator = new Validator(parsed as Schema, draftOf(parsed), false);
  for (const { name, schema: referenced } of references) validator.addSchema(JSON.parse(referenced) as Schema, name);
  const comparesItems = [schema, ...references.map((each) => each.schema)].some((text) => text.includes('uniqueItems'));
  const { root, resolve } = schemaWithTimes(schema, references) ?? {};
  const times: Times = (json, convert) => (resolve === undefined ? json : withTimes(json, [root], resolve, convert));
  const timesType = resolve && typeWithTimes([root], resolve);
  const viewed = (json: string, view: JsonForm): string => times(json, (time) => timeTextJson(time, view));
  const declared = (isConnect: boolean): Pick<Codec, 'fieldsOf' | 'rowTypes'> => {
    const fields = declaring(parsed, () => [], isConnect);
    const rowTypes = () => rowTypesOf(codec.names![0]!, dereferenced(schema, references), fields, isConnect);
    return { fieldsOf: (_, hasEvents) => fields(hasEvents), rowTypes: onDemand(rowTypes) };
  };
  const connectCodec = (converter: Converter | undefined): Codec => ({
    ...withConnectTypes(codec, converter, viewed),
    ...declared(true),
    fieldReader: (fields) =>
      unusualScale.test(schema) ? undefined : readerOf(fields, timesType, typeOfConverter(converter)),
  });
  let forConnect: Codec | undefined;
  const codec: Codec = {
    ...declared(false),
    forConnect: () => (forConnect ??= connectCodec(converterOf(parsed))),
    fieldReader: (fields) => readerOf(fields, timesType),
    mayMakeUp: () => false,
    read: jsonText,
    comparable: (bytes) => viewed(jsonText(bytes).trim(), 'comparable'),
    queried: (bytes) => viewed(jsonText(bytes).trim(), 'queried'),
    names: [typeof parsed === 'object' && typeof parsed.title === 'string' ? parsed.title : ''],
    write(json, { key } = {}) {
      const respelled: ConvertTime = (time, isZoned) => (isZoned ? zonedKeyJson(time, key) : time);
      const bytes = Buffer.from(key === undefined || !isJson(json) ? json : withKeyTimes(json, times, respelled));
      const value: unknown = JSON.parse(jsonText(bytes));
      if (comparesItems && hasLongArray(value)) {
        throw new MismatchError(`an array has more than ${uniqueItemsMax} items, too many to check for "uniqueItems"`);
      }
      const { valid, errors } = validator.validate(value);
      if (valid) return bytes;
      // The last error is about the innermost value.
      const { instanceLocation, error } = errors.at(-1)!;
      throw new MismatchError(`${instanceLocation}: ${error}`);
    },
  };
  return codec;
}

/** Returns the schema's object as a type of rows. Two versions are one type unless they have different titles. */
function rowTypesOf(
  name: string,
  { root, resolve }: Dereferenced,
  declared: RowType['declared'],
  isConnect: boolean,
): RowType[] {
  const fallbackOf = (json: string, property: unknown): Fallback => {
    const converter = isConnect ? converterOf(property) : undefined;
    const show = (text: string, view: JsonForm): string =>
      converter?.(text, (type, each) => type.show(each, view), '') ?? text;
    const withTimeMarks = withTimes(json, [property], resolve, (time) => timeTextJson(time, 'queried'));
    return { shown: show(json, 'shown'), queried: show(withTimeMarks, 'queried') };
  };
  const { records = [] } = jsonSchemaShape(root, resolve, fallbackOf);
  return records.map((record) => ({ name, record, declared, answersTo: (other) => name === '' || other === '' }));
}

function readerOf(root: Field, times: JsonType | undefined, connectTypes?: JsonType): FieldReader {
  const read = jsonReader(root);
  const convertTimes = conversionOf(root, times);
  const convertOthers = conversionOf(root, connectTypes);
  return (bytes, start, end, contentType) => read(bytes, start, end, contentType) && convertTimes() && convertOthers();
}

/** A parsed schema, and a function that resolves its `$ref`s. */
interface Dereferenced {
  readonly root: Schema;
  readonly resolve: Resolve;
}

type Times = (json: string, convert: ConvertTime) => string;

/** Converts the times in a key's JSON. If no time changes, the original text is returned, including its white space. */
function withKeyTimes(json: string, times: Times, convert: ConvertTime): string {
  const text = jsonText(Buffer.from(json)).trim();
  const converted = times(text, convert);
  return converted === times(text, (time) => time) ? json : converted;
}

/**
 * Returns the parsed schema and a function that resolves its `$ref`s. Returns undefined if neither the schema nor a
 * referenced one has a time type.
 */
function schemaWithTimes(schema: string, references: readonly Reference[]): Dereferenced | undefined {
  const texts = [schema, ...references.map((each) => each.schema)];
  if (!texts.some((text) => /"format"\s*:\s*"(date|time)|io\.debezium\.time/.test(text))) return undefined;
  return dereferenced(schema, references);
}

function dereferenced(schema: string, references: readonly Reference[]): Dereferenced {
  // A default may have more digits than a JavaScript number can hold.
  const parse = (text: string): Schema => parseNumbersAsText(text, isUnsafeInteger) as Schema;
  const root = parse(schema);
  const byUri = dereference(root);
  for (const { name, schema: text } of references) dereference({ ...parse(text), $id: name }, byUri);
  return { root, resolve: (each) => byUri[String(each.__absolute_ref__ ?? each.$ref)] };
}

/**
 * Wraps a codec so that it converts Connect's logical types, such as decimals and dates. It writes decimals in the form
 * that the schema declares. If the value being replaced has them in base64, it writes base64 instead.
 */
function withConnectTypes(
  codec: Codec,
  converter: Converter | undefined,
  viewed: (json: string, view: JsonForm) => string,
): Codec {
  if (converter === undefined) return codec;
  const reader = (view: JsonForm) => (bytes: Buffer) => {
    const text = jsonText(bytes).trim();
    return converter(view === 'shown' ? text : viewed(text, view), (type, json) => type.show(json, view), '');
  };
  const hasBase64 = (bytes: Buffer): boolean => {
    let found = false;
    const look: Convert = (type, json) => {
      found ||= type.isNumeric?.(json) === false;
      return json;
    };
    converter(jsonText(bytes).trim(), look, '');
    return found;
  };
  return {
    names: codec.names!,
    mayMakeUp: () => false,
    read: reader('shown'),
    comparable: reader('comparable'),
    queried: reader('queried'),
    write(json, { like, key } = {}) {
      const text = jsonText(Buffer.from(json)).trim();
      const stored = (isNumeric: boolean): string =>
        converter(text, (type, each, path) => type.store(each, path, { isNumeric, key }), '');
      // Validate the value with its decimals in base64, and if that fails, with its decimals as numbers. Older
      // converters declare decimals as base64 in the schema. Newer converters declare them as numbers, even if their
      // records have base64.
      const checked = attempt(() => codec.write(stored(false), { key })) ?? codec.write(stored(true), { key });
      return like !== undefined && attempt(() => hasBase64(like.bytes)) ? Buffer.from(stored(false)) : checked;
    },
  };
}

function hasLongArray(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return (Array.isArray(value) && value.length > uniqueItemsMax) || Object.values(value).some(hasLongArray);
}

function draftOf(schema: Schema | boolean): SchemaDraft {
  const name = typeof schema === 'object' ? schema.$schema : undefined;
  const [draft] = /draft-04|2019-09|2020-12/.exec(name ?? '') ?? [];
  return draft === 'draft-04' ? '4' : ((draft ?? '7') as SchemaDraft);
}

import { Field, type FieldReader, holds } from '../fields/field.ts';
import { jsonReader } from '../fields/json-fields.ts';
import { scratch } from '../fields/scratch.ts';
import { type Recipe, withRecipe } from '../programs/recipe.ts';
import { filledReader } from '../versions/filled-fields.ts';
import type { SeenSchemas } from '../versions/seen-schemas.ts';
import type { Envelope, Envelopes } from './envelopes.ts';
import { conversionOf, isNoText, type JsonType } from './typed-fields.ts';

/** The head is long enough to tell most events from values that begin with a schema. */
const bareEvents: Recipe = { language: 'jsonEvent', headLength: 4, root: { op: 'record' } };

/**
 * Returns a field reader for the output of Connect's `JsonConverter`. A row whose schema is not cached is left to the
 * slower plain decoder, which caches the schema for later rows. With `isForRows`, so is a value whose schema is that
 * of change events.
 */
export function converterReader(
  root: Field,
  envelopes: Envelopes,
  newest?: SeenSchemas,
  isForRows = false,
): FieldReader {
  const readBare = bareReader(root);
  const readers = new WeakMap<object, FieldReader | undefined>();
  let envelope: Envelope | undefined;
  const reader: FieldReader = (bytes, start, end, contentType) => {
    envelope = envelopes.recognize(bytes, start, end);
    if (envelope === undefined) return readBare(bytes, start, end, contentType);
    // An envelope gets another fill when another schema becomes the newest.
    const fill = newest?.fillOf(envelope);
    const version = fill ?? envelope;
    if (!readers.has(version)) {
      const { type, isOfEvents } = envelope;
      const readerOf = (field: Field): FieldReader => payloadReader(field, type);
      readers.set(version, isForRows && isOfEvents ? undefined : filledReader(fill, root, readerOf));
    }
    scratch.framing = version;
    return readers.get(version)?.(bytes, start + envelope.opening.length, end - 1, contentType) ?? false;
  };
  return withRecipe(reader, () => (envelope === undefined ? bareEvents : undefined));
}

function payloadReader(root: Field, type: JsonType): FieldReader {
  const read = jsonReader(root);
  const convert = conversionOf(root, type);
  return (bytes, start, end, contentType) => read(bytes, start, end, contentType) && convert();
}

/**
 * Returns a field reader for JSON without Connect's `schema` and `payload` envelope. A value that might have one is
 * left to the plain decoder.
 */
function bareReader(root: Field): FieldReader {
  const schema = root.child('schema') ?? new Field('schema', []);
  const value = root.alias(root.children && [...new Set([...root.children, schema])]);
  const read = jsonReader(value);
  return (bytes, start, end, contentType) => {
    schema.holds = holds.nothing;
    if (!read(bytes, start, end, contentType)) return false;
    if (value.holds === holds.members) {
      root.holds = holds.members;
      return schema.holds === holds.nothing || (schema.holds === holds.json && !isNoText(schema));
    }
    root.setJson(bytes, value.json.start, value.json.end);
    return !bytes.subarray(start, end).includes('"payload"');
  };
}

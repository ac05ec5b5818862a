import { Field, type FieldReader, holds } from '../fields/field.ts';
import { jsonReader } from '../fields/json-fields.ts';
import { scratch } from '../fields/scratch.ts';
import type { SeenSchemas } from '../versions/seen-schemas.ts';
import type { Envelope, Envelopes } from './envelopes.ts';
import { conversionOf, isNoText } from './typed-fields.ts';

/**
 * Returns a field reader for the output of Connect's `JsonConverter`. A row whose schema is not cached is left to the
 * slower plain decoder, which caches the schema for later rows. So is a row whose wanted fields `newest` would fill.
 * With `isForRows`, so is a value whose schema is that of change events.
 */
export function converterReader(
  root: Field,
  envelopes: Envelopes,
  newest?: SeenSchemas,
  isForRows = false,
): FieldReader {
  const readPayload = jsonReader(root);
  const readBare = bareReader(root);
  const conversions = new WeakMap<Envelope, (() => boolean) | undefined>();
  return (bytes, start, end, contentType) => {
    const envelope = envelopes.recognize(bytes, start, end);
    if (envelope === undefined) return readBare(bytes, start, end, contentType);
    if (!conversions.has(envelope)) {
      const declines = newest?.fillOf(envelope)?.changes(root) || (isForRows && envelope.isOfEvents);
      conversions.set(envelope, declines ? undefined : conversionOf(root, envelope.type));
    }
    scratch.framing = envelope;
    const convert = conversions.get(envelope);
    return (
      convert !== undefined && readPayload(bytes, start + envelope.opening.length, end - 1, contentType) && convert()
    );
  };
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

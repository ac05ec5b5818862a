import { isUtf8 } from 'node:buffer';
import { BitacoraError } from '../runtime/errors.ts';
import { attempt, type Codec, MismatchError, type Part, type WriteAs } from './codec.ts';
import { asUtf8, type Encoded, type Form, refusal } from './format.ts';
import type { IdHeaders } from './id-headers.ts';
import { isJson } from './json/text.ts';

/** A schema to try for a write, with the framing that identifies the schema in the written bytes. */
export interface Target extends WriteAs {
  readonly codec: Codec;
  readonly framing: Buffer;
  /**
   * The record headers that name the schema. They are set only if the schema's id is to be written in headers instead
   * of in front of the data.
   */
  readonly headers?: IdHeaders | undefined;
}

/** The schemas to try for writing one record type, the preferred one first. */
export type Choice = readonly Target[];

/**
 * Encodes the text with the first schema in `choice` that it fits. If none fits, throws `value_mismatch` or
 * `parameter_invalid` with the first one's reason.
 */
export function written(choice: Choice, text: Buffer, form: Form, part: Part): Encoded {
  let failure: unknown;
  for (const target of choice) {
    try {
      const bytes = part === 'value' ? asUtf8(text, form) : text;
      if (!isUtf8(bytes)) throw new MismatchError('it is not UTF-8');
      const string = bytes.toString('utf8');
      const data = form === 'json' ? target.codec.write(string, target) : encodeText(target, string, part);
      const whole = Buffer.concat([target.framing, data]);
      return target.headers === undefined ? whole : { bytes: whole, headers: target.headers };
    } catch (error) {
      failure ??= error;
    }
  }
  throw refusal(part, failure);
}

/**
 * Encodes a value if it fits exactly one of the record types in `choices`. Returns undefined if it fits none. Throws
 * `value_mismatch` if it fits several.
 */
export function writtenAsOne(choices: readonly Choice[], text: Buffer, form: Form): Encoded | undefined {
  const fitting = choices.flatMap((choice) => {
    const bytes = attempt(() => written(choice, text, form, 'value'));
    return bytes === undefined ? [] : [{ bytes, name: choice[0]!.name }];
  });
  if (fitting.length < 2) return fitting[0]?.bytes;
  const names = fitting.map(({ name }) => name).sort();
  const detail = `The value fits several types of this table: ${names.join(', ')}. Name one with the parameter "recordName".`;
  throw new BitacoraError('value_mismatch', detail);
}

/**
 * Encodes a client's text with a schema. The text may be a bare string or JSON, so both readings are tried. For a
 * value, JSON comes first. For a key, the bare string comes first, so that `"abc"` and `abc` do not name the same key.
 * Throws the codec's error if nothing fits.
 */
function encodeText(target: Target, text: string, part: Part): Buffer {
  const string = JSON.stringify(text);
  const as = part === 'key' ? { ...target, key: 'loose' as const } : target;
  for (const json of part === 'key' ? [string, text] : [text, string]) {
    const bytes = attempt(() => target.codec.write(json, as));
    if (bytes !== undefined) return bytes;
  }
  const { onlyField } = target.codec;
  const json = isJson(text) ? text : string;
  // If the key's schema is a record with one field, the client may give just that field's value.
  for (const each of part === 'key' && onlyField !== undefined && !json.startsWith('{') ? [json, string] : []) {
    const bytes = attempt(() => target.codec.write(`{${JSON.stringify(onlyField)}:${each}}`, as));
    if (bytes !== undefined) return bytes;
  }
  return target.codec.write(json, as);
}

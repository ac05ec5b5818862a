import { BitacoraError } from '../runtime/errors.ts';
import { jsonText } from './codec.ts';
import { asUtf8, type Bytes, type Format, refusal } from './format.ts';
import { mergePatch } from './merge-patch.ts';

/** Makes the JSON of a new value from that of the present one. */
export type Change = (json: string) => string;

/** The bytes of a stored value after a merge patch. Throws a `BitacoraError`. */
export function patched(format: Format, stored: Bytes, patch: Buffer): Buffer {
  const text = patchText(patch);
  const change: Change = (json) => mergePatch(json, text);
  return format.edit === undefined ? editJson(stored, change) : format.edit(stored, change);
}

/** Throws `request_malformed`. */
export function patchText(patch: Buffer): string {
  try {
    return jsonText(asUtf8(patch, 'json'));
  } catch (error) {
    throw new BitacoraError('request_malformed', `The patch is not valid: ${(error as Error).message}.`);
  }
}

/** `Format.edit` for a value that is stored as JSON. */
export function editJson({ latin1 }: Bytes, change: Change): Buffer {
  return editWith(() => jsonText(Buffer.from(latin1, 'latin1')), change, Buffer.from);
}

/** `Format.edit` from its two halves, which throw errors with a reason. */
export function editWith(read: () => string, change: Change, write: (json: string) => Buffer): Buffer {
  let json: string;
  try {
    json = read();
  } catch (error) {
    throw notJson(`It cannot be read: ${(error as Error).message}.`);
  }
  try {
    return write(change(json));
  } catch (error) {
    throw refusal('value', error);
  }
}

export function notJson(reason: string): BitacoraError {
  const detail = `A patch needs the stored value as JSON. ${reason} Nothing was written. To replace the value, use PUT.`;
  return new BitacoraError('value_not_json', detail);
}

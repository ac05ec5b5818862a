import { isUtf8 } from 'node:buffer';
import { gunzipSync, gzipSync } from 'node:zlib';
import { MalformedError } from '../avro/bounds.ts';
import { attempt, jsonText, MismatchError, utf8Of } from '../codec.ts';
import { type Encoding, encodedBytesMax } from './encoding.ts';

/** A JSON object or array, or else text, that is gzipped. Some producers compress only large values, so it reads plain ones too. */
export const gzip: Encoding = {
  takesText: true,
  read: (bytes) => {
    const content = isGzipped(bytes) ? inflated(bytes) : bytes;
    if (!isUtf8(content)) throw new MalformedError('its content is not UTF-8');
    const text = content.toString();
    const json = text.startsWith('\ufeff') ? content.subarray(3) : content;
    return (/^\s*[[{]/.test(text) && attempt(() => jsonText(json).trim())) || JSON.stringify(text);
  },
  write: (json) => {
    if (!/^["[{]/.test(json)) throw new MismatchError('it must be an object, an array or text');
    return gzipSync(json.startsWith('"') ? utf8Of(JSON.parse(json)) : json);
  },
};

export function isGzipped(bytes: Buffer): boolean {
  return bytes[0] === 0x1f && bytes[1] === 0x8b;
}

function inflated(bytes: Buffer): Buffer {
  try {
    return gunzipSync(bytes, { maxOutputLength: encodedBytesMax });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw new MalformedError(
      code === 'ERR_BUFFER_TOO_LARGE' ? 'it inflates to more than 1 MiB' : `its gzip is damaged: ${message}`,
    );
  }
}

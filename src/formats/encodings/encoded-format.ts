import { isUtf8 } from 'node:buffer';
import { BitacoraError } from '../../runtime/errors.ts';
import { MalformedError } from '../avro/bounds.ts';
import { attempt, type JsonForm, jsonText, MismatchError, type Part } from '../codec.ts';
import { editWith } from '../edit.ts';
import { asUtf8, type Form, type Format, jsonMember, type Misfit, refusal } from '../format.ts';
import { isJson } from '../json/text.ts';
import { jsonSpelling } from '../json-spelling.ts';
import type { Spelling, Spellings } from '../spelling.ts';
import { type Encoding, encodedBytesMax } from './encoding.ts';
import { type EncodingName, encodings } from './encodings.ts';

/** Decodes the bytes to JSON. Throws an error with a reason for users. */
export function decode(encoding: Encoding, bytes: Buffer, view: JsonForm): string {
  if (bytes.length > encodedBytesMax) throw new MalformedError('it is larger than 1 MiB');
  return encoding.read(bytes, view);
}

/** Returns the format for keys, or values, in one of the `encodings`. */
export function encodedFormat(part: Part, name: EncodingName, misfit: Misfit): Format {
  const encoding: Encoding = encodings[name];
  const shownView = part === 'key' ? 'comparable' : 'shown';
  const read = (latin1: string, view: JsonForm): string => decode(encoding, Buffer.from(latin1, 'latin1'), view);
  const write = (json: string): Buffer => {
    const bytes = encoding.write(json);
    // Decode the result as a check. This throws if the value could not be read back, so that it is never stored.
    decode(encoding, bytes, shownView);
    return bytes;
  };
  const checkWritable = (): void => {
    if (part === 'key' || !encoding.writesOnlyKeys) return;
    const remedy = 'Encode the value yourself and write its bytes, over HTTP as application/octet-stream.';
    throw new BitacoraError('read_only', `The format "${name}" only reads values. ${remedy}`);
  };
  return {
    members: (latin1) => {
      try {
        return jsonMember(part, read(latin1, shownView));
      } catch (error) {
        return misfit(part, latin1, (error as Error).message);
      }
    },
    bytesOf: (text, form) => {
      checkWritable();
      try {
        return write(jsonOf(part === 'key' ? text : asUtf8(text, form), form, encoding));
      } catch (error) {
        throw refusal(part, error);
      }
    },
    edit: ({ latin1 }, change) => {
      checkWritable();
      return editWith(() => read(latin1, 'shown'), change, write);
    },
    checkWritable,
    documents: {
      isAsStored: () => false,
      shown: (latin1) => attempt(() => read(latin1, 'shown')),
      comparable: (latin1) => attempt(() => read(latin1, 'queried')),
    },
    spellings: spellingsOf(encoding, write),
  };
}

/** Returns the JSON that the text of a request stands for. Text that is not JSON counts as a string. */
function jsonOf(bytes: Buffer, form: Form, { takesText }: Encoding): string {
  if (!isUtf8(bytes)) throw new MismatchError('it is not UTF-8');
  const text = bytes.toString();
  return form === 'text' && (takesText || !isJson(text)) ? JSON.stringify(text) : jsonText(bytes).trim();
}

function spellingsOf(encoding: Encoding, write: (json: string) => Buffer): Spellings {
  const read = (key: Buffer): string => decode(encoding, key, 'comparable');
  if (encoding.isUnique) {
    const spelling: Spelling = { read, write: (json) => write(json.trim()) };
    return { of: () => spelling, areUnique: true, shapes: encoding.shapes };
  }
  const spelling: Spelling = {
    takesAnything: true,
    read,
    write: (json, like, isStrict) => {
      // If `isStrict` is given, whether true or false, the new key copies the field order of the stored key `like`, so
      // decode `like` first. Callers omit `isStrict` when the order of fields does not matter to them.
      const example = isStrict === undefined ? undefined : attempt(() => Buffer.from(read(like)));
      return write(
        jsonSpelling
          .write(json, example ?? Buffer.alloc(0), isStrict)
          .toString()
          .trim(),
      );
    },
  };
  return { of: () => spelling };
}

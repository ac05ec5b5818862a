import { MalformedError } from '../avro/bounds.ts';
import { MismatchError, parseJson } from '../codec.ts';
import type { Encoding } from './encoding.ts';

/** The encoding of a UUID as its 16 bytes, in the order of RFC 9562. */
export const uuid: Encoding = {
  isUnique: true,
  read: (bytes) => {
    if (bytes.length !== 16) throw new MalformedError(`it has ${bytes.length} bytes, not 16`);
    return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '"$1-$2-$3-$4-$5"');
  },
  write: (json) => {
    const text = parseJson(json);
    if (typeof text !== 'string' || !/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text)) {
      throw new MismatchError('it must be a UUID, such as 123e4567-e89b-12d3-a456-426614174000');
    }
    return Buffer.from(text.replaceAll('-', ''), 'hex');
  },
};

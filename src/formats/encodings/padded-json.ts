import { toUtf8 } from '../../runtime/text-file.ts';
import { MalformedError } from '../avro/bounds.ts';
import { attempt, jsonText } from '../codec.ts';
import type { Encoding } from './encoding.ts';

/** JSON that may follow a byte order mark, as .NET writes it, and may end in NULs, as C writes it. */
export const paddedJson: Encoding = {
  // Values are read-only, because a write could not tell which byte order mark or trailing NULs the topic's consumers
  // expect. Keys can still be written, as JSON without either.
  writesOnlyKeys: true,
  read: (bytes) => {
    const text = attempt(() => toUtf8(bytes)) ?? bytes;
    let end = text.length;
    while (text[end - 1] === 0) end -= 1;
    if (end === 0) throw new MalformedError('it is not JSON');
    return jsonText(text.subarray(0, end)).trim();
  },
  write: (json) => Buffer.from(json),
};

import { oneOf } from '../../runtime/options/option-types.ts';

/** The flag --key-encoding of the commands that name keys. */
export const keyEncoding = {
  type: oneOf('text', 'base64'),
  help: 'base64: keys and prefixes in the command are stored bytes in base64, as --json shows a binary key. Default: text.',
} as const;

const printedEscape = /(\\u[\da-f]{4}|\\x[\da-f]{2}|\\[nrt])/;

/**
 * Prints a note if a key looks as `scan` prints a binary one, with escapes such as `\u0000`. Commands take such
 * escapes as text, so the note gives the same key in base64. A key in JSON needs none, because its escapes are decoded.
 */
export function warnOfEscapes(
  key: string,
  flags: { readonly keyEncoding?: string | undefined },
  note: (text: string) => void,
): void {
  if (flags.keyEncoding !== undefined || /^["{[]/.test(key) || !/\\(u00|x)[\da-f]{2}/.test(key)) return;
  const bytes = key.split(printedEscape).map((part, i) => {
    if (i % 2 === 0) return Buffer.from(part);
    return part[1] === 'x' ? Buffer.from(part.slice(2), 'hex') : Buffer.from(JSON.parse(`"${part}"`) as string);
  });
  const base64 = Buffer.concat(bytes).toString('base64');
  note(
    `bitacora: the key's backslashes are taken as text. If they are escapes that "scan" has printed, name the key as ${base64} --key-encoding base64`,
  );
}

import { isUtf8 } from 'node:buffer';
import { isJson } from '../../formats/json/text.ts';
import { oneOf } from '../../runtime/options/option-types.ts';
import { printable } from '../../runtime/terminal-text.ts';
import type { EntryJson } from '../print/entry-text.ts';

/** The flag --key-encoding of the commands that name keys. */
export const keyEncoding = {
  type: oneOf('text', 'base64'),
  help: 'base64: keys and prefixes in the command are stored bytes in base64, as --json shows a binary key. Default: text.',
} as const;

const printedEscape = /(\\u[\da-f]{4}|\\x[\da-f]{2}|\\[nrt])/;

/**
 * Prints a note if a key seems copied from the output of `scan` and so names other bytes than the user means. Commands
 * take escapes such as `\u0000` as text, and Node.js replaces an argument's bytes that are not UTF-8 with U+FFFD.
 */
export function warnOfEscapes(
  key: string,
  flags: { readonly keyEncoding?: string | undefined },
  note: (text: string) => void,
): void {
  if (flags.keyEncoding !== undefined) return;
  if (key.includes('\ufffd')) {
    note(
      'bitacora: the key has U+FFFD. If that stands for bytes that are no text, this command names another key: take the base64 from "scan --json", and add --key-encoding base64',
    );
  } else if (printedEscape.test(key) && !isJson(key)) {
    // JSON gets no note, because a table with a key format decodes its escapes.
    note(
      `bitacora: this command takes the key's backslashes as text. If each begins an escape that "scan" has printed, you mean another key: ${unescaped(key).toString('base64')} --key-encoding base64`,
    );
  }
}

/**
 * Returns a function that prints a note for the first entry whose key is readable text, but not in the table's key
 * format. Its line looks like any other, and a command that takes the text may mean another key.
 */
export function misfitWarner(note: (text: string) => void): (entry: EntryJson) => void {
  let hasWarned = false;
  return ({ key, keyEncoding }) => {
    if (hasWarned || keyEncoding === undefined || key === '') return;
    const bytes = Buffer.from(key, keyEncoding);
    if (!isUtf8(bytes) || /\p{Cc}/u.test(bytes.toString())) return;
    hasWarned = true;
    note(
      `The table's key format does not decode the key ${printable(bytes.toString())}. Name it as ${printable(key)} --key-encoding base64. With --json, all such keys are marked.`,
    );
  };
}

function unescaped(printed: string): Buffer {
  const bytes = printed.split(printedEscape).map((part, i) => {
    if (i % 2 === 0) return Buffer.from(part);
    return part[1] === 'x' ? Buffer.from(part.slice(2), 'hex') : Buffer.from(JSON.parse(`"${part}"`) as string);
  });
  return Buffer.concat(bytes);
}

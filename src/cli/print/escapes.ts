import { isUtf8 } from 'node:buffer';
import { printable } from '../../runtime/terminal-text.ts';

/**
 * Where the bytes of a key or value are printed, which decides how they are escaped. With `raw`, nothing is escaped.
 */
export type Destination = 'terminal' | 'pipe' | 'raw';

/**
 * Escapes all control characters that are not in `kept`, so that the bytes can neither end a line nor control a
 * terminal. A terminal also gets escapes for marks of text direction, and escapes such as `\xff` for bytes that are not
 * UTF-8. A pipe gets these marks and bytes unchanged, because programs need them.
 */
export function escaped(bytes: Buffer, destination: Destination, kept = ''): Buffer {
  if (destination === 'raw') return bytes;
  const escapeOf = (character: string): string => (kept.includes(character) ? character : printable(character));
  if (isUtf8(bytes)) {
    const suspects = destination === 'terminal' ? /[\p{C}\p{Zl}\p{Zp}]/gu : /\p{Cc}/gu;
    return Buffer.from(bytes.toString('utf8').replace(suspects, escapeOf));
  }
  const text = bytes.toString('latin1').replace(/[^ -~]/g, (byte) => {
    if (byte < '\x80') return escapeOf(byte);
    return destination === 'terminal' ? `\\x${byte.charCodeAt(0).toString(16)}` : byte;
  });
  return Buffer.from(text, 'latin1');
}

/**
 * Returns the JSON as one printable line. Tabs and line breaks become spaces, which is safe because JSON has them only
 * between tokens.
 */
export function printableJson(json: string): string {
  return printable(json.replace(/[\t\r\n]/g, ' '));
}

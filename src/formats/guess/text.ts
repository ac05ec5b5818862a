// biome-ignore-all lint/suspicious/noControlCharactersInRegex: Control characters tell text from other bytes.
import { isUtf8 } from 'node:buffer';

/**
 * Matches the control characters that do not occur in text. That is all of them except white space and ESC, which
 * begins color codes.
 */
const controls = /[\x00-\x08\x0e-\x1a\x1c-\x1f]/;
/**
 * Matches control characters that never separate fields. FIX, HL7, Hive and the like use a few of the others as
 * separators.
 */
const nonSeparators = /[\x00\x04-\x08\x0e-\x1a]/;

/** Patterns for the first bytes of data that no format can read, each with a message for users. */
const signatures: readonly (readonly [RegExp, string])[] = [
  [/^\xac\xed\x00\x05/, "It seems to be an object of Java's ObjectOutputStream, which only Java can read."],
  [/^Obj\x01/, 'It seems to be a whole file of Avro with its header, which no format reads.'],
  [/^\xc3\x01/, "It seems to have Avro's single-object encoding, which no format reads."],
  [/^\x28\xb5\x2f\xfd/, 'It seems to be compressed with Zstandard, which no format reads.'],
  [/^\x04\x22\x4d\x18/, 'It seems to be compressed with LZ4, which no format reads.'],
  [/^(\xff\xfe|\xfe\xff|\x00)?([ -~]\x00){4}/, 'It seems to be text in UTF-16, and the format "string" needs UTF-8.'],
  [
    /^([\t\n\r -~]|[\xa0-\xff](?![\xa0-\xff]{2})){12,}$/,
    'It seems to be text in Latin-1 or a similar encoding, and the format "string" needs UTF-8.',
  ],
];
const signatureBytesMax = 1_024;

export function isText(latin1: string): boolean {
  const isSeparated = latin1.length > 8 && /^[ -~]/.test(latin1) && !nonSeparators.test(latin1);
  return (isSeparated || !controls.test(latin1)) && isUtf8(Buffer.from(latin1, 'latin1'));
}

/** Returns a sentence that tells users what these binary bytes seem to be, or undefined if they match no signature. */
export function resemblanceOf(latin1: string): string | undefined {
  const start = latin1.slice(0, signatureBytesMax);
  return signatures.find(([signature]) => signature.test(start))?.[1];
}

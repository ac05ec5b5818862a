import type { TableFormat } from '../format.ts';
import { type Document, documentOf, isValid, openBrace, skipSpace } from '../json/bytes.ts';

export type DecodedForm = 'shown' | 'comparable';

/**
 * The result of decoding a key or value: its JSON, `lacking` if its schema has not been fetched, or undefined if it
 * cannot be read as JSON.
 */
type Decoded = Document | 'lacking' | undefined;

/** The depth of `$record.value` within a row. */
const levelsAbove = 2;

/** Decodes a key or value as a member of `$record`. */
export function decode(
  { names, value: format }: TableFormat,
  bytes: Buffer,
  start: number,
  end: number,
  contentType: string | undefined,
  view: DecodedForm,
  isKey: boolean,
): Decoded {
  const { documents } = format;
  if (documents !== undefined && !documents.isAsStored(start < end ? bytes[start]! : -1, contentType)) {
    const latin1 = bytes.toString('latin1', start, end);
    const json = documents[view](latin1, contentType);
    if (json !== undefined) return documentOf(json, true);
    return format.lacksSchema?.(latin1, contentType) ? 'lacking' : undefined;
  }
  // Do not parse the bytes as JSON if their format is `bytes` or `string`. Parse a key only if its format is `json`.
  // Here, `names.value` names the format of whichever part is being decoded, even the key.
  if (names.value === 'bytes' || names.value === 'string' || (isKey && names.value !== 'json')) return undefined;
  const document = { bytes, start: skipSpace(bytes, start, end), end, isTyped: true, types: undefined };
  const mayBeJson = document.start < end && (names.value === 'json' || (bytes[document.start]! | 0x20) === openBrace);
  return mayBeJson && isValid(document, levelsAbove) ? document : undefined;
}

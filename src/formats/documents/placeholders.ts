import type { Document } from '../json/bytes.ts';
import { membersOf, withoutSpace } from '../json/text.ts';

// PostgreSQL omits from an update the large columns that the update leaves unchanged. Debezium writes a placeholder for
// each of them.

export const unavailableAdvice =
  'Debezium sends a placeholder for a large column that an update has left unchanged. ' +
  'In PostgreSQL, run "ALTER TABLE ... REPLICA IDENTITY FULL", and then update the rows again.';

const text = '__debezium_unavailable_value';
const codes = [...Buffer.from(text)];

export { text as placeholderText };

/**
 * Debezium's placeholder for an unavailable value in a column of type `uuid[]`. Debezium derives this UUID from the
 * placeholder's text.
 */
const uuid = 'b68a35a7-17ad-35b3-af2a-ae46edb4545a';
/**
 * The forms of Debezium's placeholder for an unavailable value in string columns. A text or JSON column holds the
 * placeholder as it is. A `bytea` column holds it in Base64 or hex, depending on `binary.handling.mode`.
 */
const texts = [text, Buffer.from(text).toString('base64'), Buffer.from(text).toString('hex')];
const hstore = { [text]: text };

/**
 * Debezium writes a placeholder for a large column that an update has left unchanged. This set has the placeholder's
 * JSON for every type of column. In an array of integers, the placeholder is written as one number for each byte of its
 * text. With Protobuf, 64-bit numbers appear as strings.
 */
const placeholders: ReadonlySet<string> = new Set(
  [...texts, ...texts.map((each) => [each]), [uuid], codes, codes.map(String), hstore, JSON.stringify(hstore)].map(
    (each) => JSON.stringify(each),
  ),
);

/**
 * Matches any JSON or raw record that contains Debezium's placeholder `__debezium_unavailable_value` in some form. The
 * last two alternatives match its first three bytes (95, 95, 100) as an array of integers, in JSON and in Avro.
 */
const signs = new RegExp([...texts, uuid, '95"?\\s*,\\s*"?95"?\\s*,\\s*"?100', '\xbe\x01\xbe\x01\xc8\x01'].join('|'));

/**
 * Returns false if a row or record surely lacks Debezium's placeholder for an unavailable value. This quick check rules
 * out most rows.
 */
export function mayHavePlaceholder(text: string): boolean {
  return signs.test(text);
}

/** Returns the names of the columns in which Debezium has written its placeholder for an unavailable value. */
export function unavailableColumns(row: string): string[] {
  if (!mayHavePlaceholder(row) || !row.startsWith('{')) return [];
  return membersOf(row).flatMap(([name, json]) => (isPlaceholder(json) ? name : []));
}

/**
 * Returns the row as queries see it: each column that holds Debezium's placeholder for an unavailable value becomes
 * null.
 */
export function withoutPlaceholders(row: string): string {
  if (unavailableColumns(row).length === 0) return row;
  return `{${membersOf(row).map(([name, json]) => `${JSON.stringify(name)}:${isPlaceholder(json) ? 'null' : json}`)}}`;
}

/**
 * Returns `,"unavailable":{...}` for a response, which lists the columns that hold Debezium's placeholder. Returns ""
 * if there are none. `members` is the result of `Format.members`.
 */
export function unavailableMember(members: string): string {
  const row = mayHavePlaceholder(members) ? new Map(membersOf(`{${members}}`)).get('value') : undefined;
  const fields = row === undefined ? [] : unavailableColumns(row);
  return fields.length === 0 ? '' : `,"unavailable":${JSON.stringify({ fields, advice: unavailableAdvice })}`;
}

/**
 * A table by byte value, with 1 for JSON punctuation that can open a value: quotes, opening brackets and braces,
 * backslashes and white space. These bytes are skipped when looking for Debezium's placeholder text, which may be
 * wrapped in an array, an object or an escaped string.
 */
const punctuation = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(byte <= 0x22 || byte === 0x5c || (byte | 0x20) === 0x7b),
);
const beginnings = new Set([...placeholders].map((json) => beginningOf(Buffer.from(json), 0, json.length)));

/**
 * Whether the JSON value is Debezium's placeholder for an unavailable value. The JSON must have no space around it.
 * Most other values are ruled out without making a string.
 */
export function holdsPlaceholder({ bytes, start, end }: Document): boolean {
  const mayBe = end - start > text.length && beginnings.has(beginningOf(bytes, start, end));
  return mayBe && isPlaceholder(bytes.toString('latin1', start, end));
}

/**
 * Returns the first two bytes of a JSON value after its leading quotes and brackets, as one number. Comparing this
 * number quickly rules out most values that are not Debezium's placeholder for an unavailable value.
 */
function beginningOf(bytes: Buffer, start: number, end: number): number {
  let at = start;
  while (at < end - 2 && punctuation[bytes[at]!] === 1) at += 1;
  return (bytes[at]! << 8) | bytes[at + 1]!;
}

function isPlaceholder(json: string): boolean {
  return json.length < 1_000 && placeholders.has(withoutSpace(json));
}

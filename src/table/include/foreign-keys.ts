import type { Path } from '../../formats/documents/path.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/documents/value-text.ts';
import { type Document, missing, openBracket, skipValue } from '../../formats/json/bytes.ts';
import { plainNumber } from '../../formats/numbers.ts';
import { readableText, timeForms, withoutTimeMarks } from '../../formats/times/time.ts';
import type { Link } from '../../query/include.ts';
import { keyBytesMax } from '../key-limits.ts';

/**
 * Returns the foreign key of `parent`, the row to which an include joins related rows, as one JSON text for each field.
 * Returns undefined if a field is missing, null, an array or too long, because no row can match then.
 */
export function foreignValues(
  { parentFields, childFields }: Link,
  parent: Document | undefined,
  childTypes: FieldTypes | undefined,
): string[] | undefined {
  if (parent === undefined) return undefined;
  const values: string[] = [];
  for (const [i, path] of parentFields.entries()) {
    // Decide whether to read this foreign-key field as it is stored, without the conversion that the setting `types`
    // prescribes, for example to a time. The stored value is needed if the join compares it with a key of the joined
    // table, or with a field that has no such conversion there.
    const isStored = path.typeIn(parent.types) !== undefined && childFields[i]?.typeIn(childTypes) === undefined;
    const value = jsonIn(path, isStored ? { ...parent, types: undefined } : parent);
    if (value === undefined) return undefined;
    values.push(value);
  }
  return values;
}

function jsonIn(path: Path, parent: Document): string | undefined {
  const { document, at } = path.throughItems(path.reach(parent));
  const { bytes } = document;
  if (at === missing || bytes[at] === openBracket || kindAt(document, at) === kinds.null) return undefined;
  const end = skipValue(bytes, at, document.end);
  if (end - at > keyBytesMax) return undefined;
  const mark = timeMarkAt(document, at);
  if (mark > 0) return `"${readableText(bytes.toString('latin1', at + 2, end - 1), timeForms[mark - 1]!)}"`;
  const json = bytes.toString('utf8', at, end);
  return json.startsWith('{') ? withoutTimeMarks(json) : json;
}

/**
 * Builds the key of a joined row from `values`, the JSON of the foreign-key fields that refer to it. The result is the
 * key as a client would write it in a request. Returns undefined if the values make no valid key. Set `quotesStrings`
 * if the joined table's keys are JSON.
 */
export function keyTextOf({ names }: Link, values: readonly string[], quotesStrings: boolean): Buffer | undefined {
  let text = values[0]!;
  if (names.length > 0) text = `{${names.map((name, i) => `${JSON.stringify(name)}:${values[i]}`).join()}}`;
  else if (/^[-\d]/.test(text)) text = /^[1-9]\d*$/.test(text) ? text : plainNumber(text);
  else if (text.startsWith('"') && !quotesStrings) text = JSON.parse(text) as string;
  // Half of a surrogate pair has no bytes in UTF-8.
  if (text === '' || /\p{Surrogate}/u.test(text)) return undefined;
  const bytes = Buffer.from(text);
  return bytes.length > keyBytesMax ? undefined : bytes;
}

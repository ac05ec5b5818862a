import { type Document, missing, openBracket, skipValue } from '../../formats/json/bytes.ts';
import { plainNumber } from '../../formats/numbers.ts';
import type { Link } from '../../formats/query/include.ts';
import type { Path } from '../../formats/query/path.ts';
import type { FieldTypes } from '../../formats/query/types/types.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/query/value-text.ts';
import { readableText, timeForms, withoutTimeMarks } from '../../formats/times/time.ts';
import { keyBytesMax } from '../key-limits.ts';

/**
 * Returns the foreign key of `parent`, the row to which an include joins related rows, as one JSON text for each field. Returns undefined if a field is
 * missing, null, an array or too long, because no row can match then.
 */
export function foreignValues(
  { parentFields, childFields }: Link,
  parent: Document | undefined,
  childTypes: FieldTypes | undefined,
): string[] | undefined {
  if (parent === undefined) return undefined;
  const values: string[] = [];
  for (const [i, path] of parentFields.entries()) {
    // The setting `types` may convert this foreign-key field, for example to a time. But the other table's keys and untyped fields are compared as they are
    // stored. To match one of those, use the field's stored value too.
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

/** Returns the text that `?key=` would need for these values, or undefined if they make no valid key. `quotesStrings` says that the table's keys are JSON. */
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

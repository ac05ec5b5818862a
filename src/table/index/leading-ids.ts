import { nullText, successor, textAt } from '../../formats/documents/value-text.ts';
import { documentOf } from '../../formats/json/bytes.ts';
import type { Visited } from '../../store/sorted-texts.ts';
import { type FieldIndex, idBytes, sections, textBytesMax } from './field-index.ts';
import { compare } from './walk.ts';

/** Asks for the first rows, in the order of one field, among those that have one value in each of some other fields. */
export interface Leading {
  /** Maps fields to the JSON of a text, a number or a boolean. No value is converted to its field's type. */
  readonly equal: ReadonlyMap<string, string>;
  readonly sortedBy: string;
  readonly isDescending: boolean;
  readonly limit: number;
}

const otherSections = [sections.several, sections.unindexed].map((section) => section.charCodeAt(0));
const lastValue = new Uint8Array(textBytesMax);

export function isIndexFor({ fields, isBuilt, texts }: FieldIndex, { equal, sortedBy }: Leading): boolean {
  return (
    isBuilt &&
    fields.length === equal.size + 1 &&
    fields.every((field, i) => (i < equal.size ? equal.has(field) : field === sortedBy)) &&
    !otherSections.some((section) => texts.mayBeginWith(section))
  );
}

/**
 * Reads the ids of the rows straight from an index that `isIndexFor` has accepted, and one more if there is one.
 * Returns undefined if the index alone does not give their order: two of them tie, or a match lacks the sort field.
 */
export function leadingIds(
  { fields, texts }: FieldIndex,
  { equal, isDescending, limit }: Leading,
): number[] | undefined {
  let start: string = sections.single;
  for (let i = 0; i < equal.size; i += 1) start += textAt(documentOf(equal.get(fields[i]!)!), 0, textBytesMax);
  if (start.length >= textBytesMax) return undefined;
  let isInOrder = true;
  texts.walkUp(start, (entry) => {
    isInOrder = !beginsWith(entry, start + nullText);
    return false;
  });
  const ids: number[] = [];
  const visit = (entry: Visited): boolean => {
    if (!isInOrder || !beginsWith(entry, start)) return false;
    isInOrder = replaceLastValue(entry, start.length) || ids.length === 0;
    return ids.push(entry.id) <= limit;
  };
  if (isDescending) texts.walkDown(successor(start), visit);
  else texts.walkUp(start, visit);
  return isInOrder ? ids : undefined;
}

function beginsWith({ text, length }: Visited, start: string): boolean {
  return compare(text, 0, Math.min(length, start.length), start) === 0;
}

/** Returns whether the entry's value differs from the last one. No value's text is the beginning of another's. */
function replaceLastValue({ text, length }: Visited, start: number): boolean {
  let differs = false;
  for (let at = start; at < length - idBytes; at += 1) {
    differs ||= lastValue[at - start] !== text[at];
    lastValue[at - start] = text[at]!;
  }
  return differs;
}

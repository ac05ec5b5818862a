import { closed, numberText, plainNumberText, tags } from '../sort-text.ts';
import {
  backslash,
  type Document,
  depthMax,
  firstItem,
  missing,
  nextItem,
  openBrace,
  openBracket,
  quote,
  skipString,
  skipValue,
  unescaped,
  valueAfter,
} from './scanner.ts';

// The sort texts of queries. They differ from those of keys in objects, whose fields compare in their written order, as in MongoDB.

/** Values compare only with those of their kind. The sort texts of a kind are those from `from` on, and before `to`. */
export interface Kind {
  readonly from: string;
  readonly to: string;
}

export const kinds = {
  null: { from: tags.null, to: tags.below },
  number: { from: tags.below, to: tags.string },
  string: { from: tags.string, to: tags.object },
  object: { from: tags.object, to: tags.array },
  array: { from: tags.array, to: '\x08' },
  boolean: { from: '\x08', to: '\x0a' },
} as const satisfies Record<string, Kind>;

export const nullText = tags.null;

/** A field that is missing counts as null. */
export function kindAt({ bytes }: Document, at: number): Kind {
  const first = at === missing ? 0x6e : bytes[at]!;
  if (first === quote) return kinds.string;
  if (first <= 0x39) return kinds.number;
  if (first === openBrace) return kinds.object;
  if (first === openBracket) return kinds.array;
  return first === 0x6e ? kinds.null : kinds.boolean;
}

export function textAt(document: Document, at: number, depth = 0): string {
  const { bytes, end } = document;
  const kind = depth > depthMax ? kinds.null : kindAt(document, at);
  if (kind === kinds.string) return tags.string + stringText(bytes, at, skipString(bytes, at, end));
  if (kind === kinds.number) {
    const after = skipValue(bytes, at, end);
    return plainNumberText(bytes, at, after) ?? anyNumberText(bytes.toString('latin1', at, after));
  }
  if (kind === kinds.null) return nullText;
  if (kind === kinds.boolean) return bytes[at] === 0x66 ? '\x08' : '\x09';
  let text = kind.from;
  for (let item = firstItem(bytes, at, end); item !== missing; item = nextItem(bytes, item, end)) {
    if (kind === kinds.object) {
      const [name, nameEnd] = [item, skipString(bytes, item, end)];
      item = valueAfter(bytes, nameEnd, end);
      if (item === missing) break;
      // The kind of the value counts before the name.
      text += kindAt(document, item).from + stringText(bytes, name, nameEnd);
    }
    text += textAt(document, item, depth + 1);
  }
  return `${text}\x00`;
}

function stringText(bytes: Buffer, start: number, end: number): string {
  for (let at = start; at < end; at += 1) {
    if (bytes[at] === backslash) return closed(unescaped(bytes, start, end).toString('latin1'));
  }
  return `${bytes.toString('latin1', start + 1, end - 1)}\x00\x01`;
}

/** Numbers whose exponent has more than four digits are beyond all that a filter may have, and equal among themselves. */
function anyNumberText(number: string): string {
  try {
    return numberText(number);
  } catch {
    return numberText(`${number.startsWith('-') ? '-' : ''}1e${/e-/i.test(number) ? '-' : ''}32000`);
  }
}

/** The lowest text after all that begin with this one. */
export function successor(text: string): string {
  let last = text.length - 1;
  while (last > 0 && text.charCodeAt(last) === 0xff) last -= 1;
  return text.slice(0, last) + String.fromCharCode(text.charCodeAt(last) + 1);
}

import { backslash, type Document, skipString, unescaped } from '../json/bytes.ts';
import { folded } from './fold.ts';

/** Returns the text at `at`, without its quotes and escapes. */
export function stringAt({ bytes, end }: Document, at: number): string {
  const after = skipString(bytes, at, end);
  for (let i = at + 1; i < after; i += 1) if (bytes[i] === backslash) return unescaped(bytes, at, after).toString();
  return bytes.toString('utf8', at + 1, after - 1);
}

/** Returns the JSON string at `at`, with case and accents normalized for search. */
export function foldedAt(document: Document, at: number): string {
  const { bytes } = document;
  const end = skipString(bytes, at, document.end);
  for (let i = at + 1; i < end; i += 1) {
    if (bytes[i]! > 0x7f || bytes[i] === backslash) return folded(stringAt(document, at));
  }
  return bytes.toString('latin1', at + 1, end - 1).toLowerCase();
}

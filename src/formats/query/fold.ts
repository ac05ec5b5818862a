import { backslash, type Document, skipString, unescaped } from '../json/bytes.ts';
import { timeMarkAt } from './value-text.ts';

// Search compares *folded* texts: in small letters, and without accents.

/** Also the optional vowel marks of Hebrew and Arabic, and the selectors of an emoji's style. The vowel signs of Indic scripts are letters. */
const accents = /[\u0300-\u036f]|[\u1ab0-\u1aff]|[\u1dc0-\u1dff]|[\u0591-\u05bd]|[\u064b-\u065f]|[\ufe00-\ufe0f]/g;
/** Unicode does not take these apart. */
const plainLetters: Readonly<Record<string, string>> = {
  ...{ æ: 'ae', œ: 'oe', ß: 'ss', ø: 'o', ł: 'l', đ: 'd', ð: 'd', ħ: 'h', ŧ: 't', þ: 'th', ς: 'σ' },
  ...{ '‘': "'", '’': "'" },
};
/** One Arabic ligature stands for 18 characters. */
const expansionMax = 4;
const knownMax = 65_536;
const known = new Map<string, string>();

/** Each character is folded by itself, so a part of a text folds to a part of the folded text. */
export function folded(text: string): string {
  return text.replace(/[^\0-\x7f]/gu, foldedCharacter).toLowerCase();
}

function foldedCharacter(character: string): string {
  let result = known.get(character);
  if (result !== undefined) return result;
  const parts = character.normalize('NFKD');
  const small = (parts.length > expansionMax ? character : parts).replace(accents, '').toUpperCase().toLowerCase();
  result = small.replace(/./gsu, (each) => plainLetters[each] ?? each);
  if (known.size < knownMax) known.set(character, result);
  return result;
}

/** The value at `at` must be text. */
export function foldedAt(document: Document, at: number): string {
  const { bytes } = document;
  const end = skipString(bytes, at, document.end);
  for (let i = at + 1; i < end; i += 1)
    if (bytes[i]! > 0x7f || bytes[i] === backslash) return folded(unescaped(bytes, at, end).toString());
  return bytes.toString('latin1', timeMarkAt(document, at) > 0 ? at + 2 : at + 1, end - 1).toLowerCase();
}

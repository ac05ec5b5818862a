// Search compares *folded* texts. Folding converts to lowercase, removes accents, and unifies variants of a character,
// such as curly and straight quotes.

/**
 * The maximum length of a sought text. With a longer text, V8's search may take as many steps as the product of both
 * texts' lengths.
 */
export const soughtLengthMax = 250;

/**
 * The characters that are dropped when a text is normalized for search. The vowel signs of Indic scripts and the voiced
 * marks of Japanese stay, since they make another letter.
 */
const optional = new RegExp(
  [
    // Accents.
    String.raw`[\u0300-\u036f\u0483-\u0489\u1ab0-\u1aff\u1dc0-\u1dff\u20d0-\u20ff\ufe20-\ufe2f]`,
    // The vowel marks of Hebrew and Arabic, and the tatweel, which only stretches a word.
    String.raw`(?=\p{M})[\u0591-\u06ff]|\u0640`,
    // The nukta of Indic scripts.
    String.raw`[\u093c\u09bc\u0a3c\u0abc\u0b3c\u0c3c\u0cbc]`,
    // Soft hyphens, joiners, marks of direction, and the selectors of an emoji's style.
    String.raw`\p{Default_Ignorable_Code_Point}`,
  ].join('|'),
  'gu',
);
/**
 * Matches letters that must not undergo Unicode decomposition when a text is normalized for search. Cyrillic й, ї and ў
 * would lose their marks and become different letters. A standalone Korean letter would turn into its combining form,
 * and so become part of the syllable before it.
 */
const whole = /[йїў\u3131-\u318e\uffa1-\uffdc]/i;
/**
 * Maps a plain spelling to the characters that fold to it, such as `ss` to `ß`. Unicode normalization does not cover
 * these characters.
 */
const spellings: Readonly<Record<string, string>> = {
  ae: 'æ',
  oe: 'œ',
  ss: 'ß',
  o: 'ø',
  l: 'ł',
  d: 'đð',
  h: 'ħ',
  t: 'ŧ',
  th: 'þ',
  σ: 'ς',
  "'": '‘’\u02bb\u02bc\u05f3',
  '"': '“”„\u05f4',
  '-': '\u2010\u2012\u2013\u2014\u2015\u2212\u05be',
  // These are the variants of Arabic alef, kaf, yeh and heh that occur on Persian and Urdu keyboards and at the ends of
  // words.
  '\u0627': '\u0671',
  '\u0643': '\u06a9',
  '\u064a': '\u06cc\u0649',
  '\u0647': '\u0629\u06c1\u06d5',
  // The final letters of Hebrew.
  '\u05db': '\u05da',
  '\u05de': '\u05dd',
  '\u05e0': '\u05df',
  '\u05e4': '\u05e3',
  '\u05e6': '\u05e5',
  // The digits of Arabic and Persian.
  ...Object.fromEntries([...'0123456789'].map((digit, i) => [digit, String.fromCharCode(0x660 + i, 0x6f0 + i)])),
};
const plainSpellings: ReadonlyMap<string, string> = new Map(
  Object.entries(spellings).flatMap(([plain, others]) => [...others].map((other) => [other, plain] as const)),
);
/**
 * Matches the characters that need more than lowercasing for search: all those beyond ASCII. If й, ї or ў is written as
 * a base letter and a combining mark, both are matched together. Otherwise the mark would be dropped as an accent,
 * which would give a different letter.
 */
const foldable = /[иИуУ]\u0306|[іІ]\u0308|[^\0-\x7f]/gu;
/**
 * Matches an accent, a voiced mark of Japanese, or a vowel or last consonant of a Korean syllable. These belong to the
 * character before them.
 */
const continuation = /[\u0300\u3099\u309a\u1160-\u11ff]/y;
const mark = /\p{M}/uy;
/** A character that decomposes into more characters than this stays whole. One Arabic ligature would expand to 18. */
const expansionMax = 4;
const knownMax = 65_536;
const known = new Map<string, string>();

/**
 * Normalizes a text for search: converts it to lowercase, removes accents, and unifies variants of a character. Each
 * character is converted independently, so a substring of a text is still a substring after both are converted.
 */
export function folded(text: string): string {
  return text.replace(foldable, foldedCharacter).toLowerCase();
}

function foldedCharacter(given: string): string {
  let result = known.get(given);
  if (result !== undefined) return result;
  const character = given.normalize('NFC');
  const parts = whole.test(character) ? character : character.normalize('NFKD');
  const small = (parts.length > expansionMax ? character : parts).replace(optional, '').toUpperCase().toLowerCase();
  result = small.replace(/./gsu, (each) => plainSpellings.get(each) ?? each);
  if (known.size < knownMax) known.set(given, result);
  return result;
}

/**
 * Whether a search match is allowed to end exactly at index `at` of a normalized text. Normalizing splits some
 * characters into parts, such as a Korean syllable into its letters, and a match must not end between those parts.
 */
export function isBoundary(text: string, at: number): boolean {
  continuation.lastIndex = at;
  if (continuation.test(text)) return false;
  // Allow a search match to end before a Unicode combining mark, because an Indic vowel sign can begin a word's suffix.
  // But refuse if the mark and the preceding character compose into a single character.
  mark.lastIndex = at;
  return !mark.test(text) || text.slice(at - 1, at + 1).normalize('NFC').length !== 1;
}

/** Whether `text` contains `sought`. Both must have been normalized with `folded`. */
export function hasPart(text: string, sought: string): boolean {
  if (sought === '') return true;
  for (let at = text.indexOf(sought); at >= 0; at = text.indexOf(sought, at + 1)) {
    if (isBoundary(text, at + sought.length)) return true;
  }
  return false;
}

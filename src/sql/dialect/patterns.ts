// Translates PostgreSQL's regular expressions for DuckDB, which uses RE2. The parser accepts only constructs that are
// known to mean the same in both, and never one that PostgreSQL would refuse.

export interface Pattern {
  /** The pattern in RE2's syntax. */
  readonly source: string;
  readonly groupCount: number;
  readonly mayMatchNothing: boolean;
  /** Whether the translation is right only for ASCII texts, because the pattern asks what a letter is. */
  readonly needsAscii: boolean;
  /**
   * Whether both engines also agree on where the match and its groups end. PostgreSQL takes the longest match, and RE2
   * the first that it finds. These are the same if only single characters are repeated, and greedily. Alternatives must
   * come before any repetition, and be plain words of which none begins with another.
   */
  readonly hasSameMatch: boolean;
}

interface Piece {
  readonly source: string;
  /** The fewest characters that the piece matches. */
  readonly shortest: number;
  /** The piece's length once its repetitions are written out. */
  readonly size: number;
  readonly isCharacter?: boolean;
  /** The only text that the piece matches, without its case. It is unset if the piece is more than plain characters. */
  readonly word?: string | undefined;
}

/** RE2 refuses more repetitions than this. The length of a pattern has the same limit. */
const sizeMax = 1000;
/** PostgreSQL refuses a larger number in a bound such as `{2,5}`. */
const boundMax = 255;
const anchors: Readonly<Record<string, string>> = { '^': '^', $: '$', '\\A': '^', '\\Z': '$', '\\y': '\\b' };
const controls: Readonly<Record<string, string>> = { '\\n': '\n', '\\r': '\r', '\\t': '\t' };
const spaces = String.raw`\t-\r \x85\xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}`;
/** The members of each class. Those with letters list only their members in ASCII. */
const classes: Readonly<Record<string, string>> = {
  d: '0-9',
  s: spaces,
  w: 'a-zA-Z0-9_',
  digit: '0-9',
  space: spaces,
  alpha: 'a-zA-Z',
  alnum: 'a-zA-Z0-9',
};
/** Matches an escape that stands for one character. */
const escapedCharacter = /^\\[nrt -/:-@[-`{-~]/;
/** Matches the usual Latin, Greek and Cyrillic characters, whose cases are the same in recent versions of Unicode. */
const hasSettledCases = /^[ -\u017f\u0386-\u03ce\u0400-\u045f\t\n\r]$/;

const escaped = (character: string) => `\\x{${character.codePointAt(0)!.toString(16)}}`;
const single = (source: string, word?: string): Piece => ({ source, shortest: 1, size: 1, isCharacter: true, word });
const total = (numbers: readonly number[]) => numbers.reduce((sum, number) => sum + number, 0);

/**
 * Returns RE2's syntax for a set of characters. The set gets the character NUL, which no text has. RE2 would otherwise
 * read `[kK]` as a letter without case, and might then also match the Kelvin sign.
 */
function setOf(members: string, isNegated = false): string {
  return `[${isNegated ? '^' : ''}\\x00${members}]`;
}

class Parser {
  #rest: string;
  readonly #ignoresCase: boolean;
  #isKnown = true;
  #groupCount = 0;
  #needsAscii = false;
  #hasSameMatch = true;
  #hasRepetition = false;

  constructor(text: string, ignoresCase: boolean) {
    this.#rest = text;
    this.#ignoresCase = this.#take(/^\(\?i\)/) !== undefined || ignoresCase;
  }

  parse(): Pattern | undefined {
    const { source, shortest, size } = this.#alternatives();
    if (!this.#isKnown || this.#rest !== '' || size > sizeMax) return undefined;
    return {
      source: `(?s)${source}`,
      groupCount: this.#groupCount,
      mayMatchNothing: shortest === 0,
      needsAscii: this.#needsAscii,
      hasSameMatch: this.#hasSameMatch,
    };
  }

  #take(token: RegExp): string | undefined {
    const [text] = token.exec(this.#rest) ?? [];
    this.#rest = this.#rest.slice(text?.length ?? 0);
    return text;
  }

  /** Leaves the pattern to PostgreSQL, and ends the parsing. */
  #giveUp(): string {
    this.#isKnown = false;
    this.#rest = '';
    return '';
  }

  #alternatives(): Piece {
    const followsRepetition = this.#hasRepetition;
    const branches = [this.#sequence()];
    while (this.#take(/^\|/)) branches.push(this.#sequence());
    const isDistinct = (branch: Piece) =>
      branch.word !== undefined && branches.every((other) => other === branch || !other.word?.startsWith(branch.word!));
    if (branches.length > 1 && (followsRepetition || !branches.every(isDistinct))) this.#hasSameMatch = false;
    return {
      source: branches.map(({ source }) => source).join('|'),
      shortest: Math.min(...branches.map(({ shortest }) => shortest)),
      size: total(branches.map(({ size }) => size)),
    };
  }

  #sequence(): Piece {
    const pieces: Piece[] = [];
    while (/^[^|)]/.test(this.#rest)) pieces.push(this.#repeated(this.#atom()));
    return {
      source: pieces.map(({ source }) => source).join(''),
      shortest: total(pieces.map(({ shortest }) => shortest)),
      size: total(pieces.map(({ size }) => size)),
      word: pieces.every(({ word }) => word) ? pieces.map(({ word }) => word).join('') : undefined,
    };
  }

  #repeated(atom: Piece): Piece {
    const quantifier = this.#take(/^([*+?]|\{(0|[1-9]\d*)(,|,[1-9]\d*)?\})/);
    if (quantifier === undefined) return atom;
    const [least = Number(quantifier === '+'), most = least] = quantifier.match(/\d+/g)?.map(Number) ?? [];
    if (atom.shortest === 0 || least > most || most > boundMax) this.#giveUp();
    if (this.#take(/^\?/) || !atom.isCharacter) this.#hasSameMatch = false;
    this.#hasRepetition = true;
    return { source: atom.source + quantifier, shortest: atom.shortest * least, size: atom.size * Math.max(most, 1) };
  }

  #atom(): Piece {
    const anchor = this.#take(/^([$^]|\\[AZy])/);
    if (anchor) {
      this.#needsAscii ||= anchor === '\\y';
      return { source: anchors[anchor]!, shortest: 0, size: 1 };
    }
    const opening = this.#take(/^\((\?:)?/);
    if (opening) {
      if (opening === '(') this.#groupCount += 1;
      const { source, shortest, size } = this.#alternatives();
      return { source: opening + source + (this.#take(/^\)/) ?? this.#giveUp()), shortest, size };
    }
    if (this.#take(/^\./)) return single('.');
    if (this.#take(/^\[/)) return single(this.#bracket());
    const letter = this.#take(/^\\[dswDSW]/)?.[1];
    if (letter) return single(setOf(this.#class(letter.toLowerCase()), letter < 'a'));
    const character = this.#character(/^[^\\*+?{]/u);
    if (character === undefined) return single(this.#giveUp());
    const members = this.#range(character, character);
    return single(this.#ignoresCase ? setOf(members) : escaped(character), character.toUpperCase());
  }

  /** Takes a character that matches `plain`, or an escape that stands for one character. */
  #character(plain: RegExp): string | undefined {
    const text = this.#take(escapedCharacter);
    return text ? (controls[text] ?? text[1]) : this.#take(plain);
  }

  #class(name: string): string {
    this.#needsAscii ||= classes[name]!.startsWith('a-z');
    return classes[name]!;
  }

  /** Returns the members of a range of characters, with their other cases if the pattern ignores case. */
  #range(first: string, last: string): string {
    const from = first.codePointAt(0)!;
    const to = last.codePointAt(0)!;
    if (from > to) return this.#giveUp();
    let members = `${escaped(first)}-${escaped(last)}`;
    for (let code = from; this.#ignoresCase && code <= to; code += 1) {
      const character = String.fromCodePoint(code);
      const cases = [character.toLowerCase(), character.toUpperCase()];
      if (!hasSettledCases.test(character) || cases.join('').length > 2) return this.#giveUp();
      members += cases.map(escaped).join('');
    }
    return members;
  }

  /** Parses the rest of an expression such as `[^a-z_]`. A hyphen stands for itself only at either end. */
  #bracket(): string {
    const isNegated = this.#take(/^\^/) !== undefined;
    const plain = /^[^-[\\\]]/u;
    let members = this.#take(/^-/) ? '\\-' : '';
    while (this.#isKnown && !(members && this.#take(/^\]/))) {
      const name = this.#take(/^(\\[dsw]|\[:(digit|space|alpha|alnum):\])/);
      if (name) members += this.#class(name.replace(/\W/g, ''));
      else if (this.#take(/^-(?=\])/)) members += '\\-';
      else {
        const first = this.#character(plain);
        const last = this.#take(/^-(?!\])/) ? this.#character(plain) : first;
        members += first && last ? this.#range(first, last) : this.#giveUp();
      }
    }
    return setOf(members, isNegated);
  }
}

/** Returns undefined unless DuckDB is known to find a match in the same texts as PostgreSQL. */
export function translatePattern(text: string, ignoresCase: boolean): Pattern | undefined {
  return text.length > sizeMax ? undefined : new Parser(text, ignoresCase).parse();
}

/** One statement of a SQL script, including the indentation of its first line. */
export interface Piece {
  readonly text: string;
  /** The line of the script on which the statement begins. */
  readonly line: number;
}

/**
 * Matches a token as PostgreSQL reads it, so that a semicolon in quotes or in a comment ends no statement. An unclosed
 * quote reaches to the end.
 */
const token =
  /--[^\r\n]*|\/\*|\ufeff|[eE]'(?:[^'\\]+|\\.|'')*'?|'[^']*'?|"[^"]*"?|(\$(?:[a-zA-Z_\P{ASCII}][\w\P{ASCII}]*)?\$).*?(?:\1|$)|[\w\P{ASCII}][\w$\P{ASCII}]*|\S/gsu;

/**
 * Yields the tokens of a text, without comments and without the byte order marks of files that were joined. A comment
 * that is not closed is a token.
 */
function* tokensOf(text: string): Generator<{ readonly word: string; readonly at: number }> {
  const pattern = new RegExp(token);
  for (let found = pattern.exec(text); found !== null; found = pattern.exec(text)) {
    const { 0: word, index: at } = found;
    let depth = word === '/*' ? 1 : 0;
    // Find the end of a block comment by counting, because such comments nest in PostgreSQL.
    for (const mark of depth === 0 ? [] : text.slice(at + 2).matchAll(/\/\*|\*\//g)) {
      depth += mark[0] === '/*' ? 1 : -1;
      pattern.lastIndex = at + mark.index + 4;
      if (depth === 0) break;
    }
    if (depth > 0) return yield { word: text.slice(at), at };
    if (!/^(--|\/\*|\ufeff)/.test(word)) yield { word, at };
  }
}

/**
 * Splits a script into statements. `whole` has those that end with a semicolon. `rest` is the unfinished statement
 * after them, if there is one.
 */
export function splitStatements(script: string): { readonly whole: Piece[]; readonly rest: Piece | undefined } {
  const whole: Piece[] = [];
  let counted = 0;
  let line = 1;
  let start: number | undefined;
  const piece = (from: number, to: number): Piece => {
    const before = script.slice(counted, from).split('\n');
    counted = from;
    line = line + before.length - 1;
    return { text: /[ \t]*$/.exec(before.at(-1)!.slice(-200))![0] + script.slice(from, to), line };
  };
  for (const { word, at } of tokensOf(script)) {
    if (word !== ';') start ??= at;
    else if (start !== undefined) {
      whole.push(piece(start, at));
      start = undefined;
    }
  }
  return { whole, rest: start === undefined ? undefined : piece(start, script.length) };
}

/**
 * Joins SQL text into one line, and removes its comments. Returns undefined if a quoted string or name contains a line
 * break.
 */
export function onOneLine(text: string): string | undefined {
  let line = '';
  let end = 0;
  for (const { word, at } of tokensOf(text)) {
    line += at > end && line !== '' ? ` ${word}` : word;
    end = at + word.length;
  }
  return line.includes('\n') ? undefined : line;
}

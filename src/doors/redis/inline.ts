const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

/**
 * Splits an inline command into words, with quoting as in redis-cli. Returns undefined if a closing quote is missing or
 * is not followed by white space.
 */
export function wordsOf(line: string): string[] | undefined {
  const word = /[ \t\r]*(?:$|([^ \t\r"']*)(?:"((?:[^"\\]|\\.)*)"|'((?:\\'|[^'])*)')?(?![^ \t\r]))/sy;
  const words: string[] = [];
  for (;;) {
    const [, plain, double, single] = word.exec(line) ?? [undefined, null];
    if (plain === undefined) return words;
    if (plain === null || (plain === '' && double === undefined && single === undefined)) return undefined;
    const unescaped = double?.replace(/\\(x[0-9a-fA-F]{2}|.)/gs, (_, code: string) =>
      code.length > 1 ? String.fromCharCode(Number.parseInt(code.slice(1), 16)) : (escapes[code] ?? code),
    );
    words.push(plain + (unescaped ?? single?.replaceAll("\\'", "'") ?? ''));
  }
}

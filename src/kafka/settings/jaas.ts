/** The value of `sasl.jaas.config`. */
export interface Jaas {
  /** The class without its package, such as `PlainLoginModule`. */
  readonly module: string;
  readonly options: ReadonlyMap<string, string>;
}

const escapes: Readonly<Record<string, string>> = { a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' };
const start = /^(?:[\w$]+\.)*([\w$]+)\s+(?:required|requisite|sufficient|optional)\b/i;
const option = /\s*([\w.$-]+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s"';]+))/gy;

/**
 * Parses `CLASS required name="value" ...;`. Returns undefined for any other text. Like Kafka's clients, it does not
 * accept several login modules.
 */
export function parseJaas(text: string): Jaas | undefined {
  const [head, module] = start.exec(text) ?? [];
  if (head === undefined || module === undefined) return undefined;
  const options = new Map<string, string>();
  let end = head.length;
  for (const [whole, name, double, single, bare] of text.slice(end).matchAll(option)) {
    options.set(name!, bare ?? unescaped(double ?? single!));
    end += whole.length;
  }
  // Require the final semicolon, because its absence may mean that the file was cut off.
  return text.slice(end).trim() === ';' ? { module, options } : undefined;
}

/** Resolves the escapes in quoted text as `java.io.StreamTokenizer` does. */
function unescaped(text: string): string {
  return text.replaceAll(/\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))/g, (_, octal: string | undefined, letter: string) =>
    octal === undefined ? (escapes[letter] ?? letter) : String.fromCharCode(Number.parseInt(octal, 8)),
  );
}

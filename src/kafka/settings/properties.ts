/** One setting of a properties file. */
export interface Property {
  readonly name: string;
  readonly value: string;
  /** The number of the line on which the property begins, counted from 1. */
  readonly line: number;
  /**
   * Whether `=` or `:` follows the name. It is false for a line such as `name value` or `name`, which Java accepts too.
   */
  readonly hasSeparator: boolean;
}

const escapes: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

/**
 * Reads the format of `java.util.Properties`, and trims values as Kafka does. In the files of librdkafka's programs,
 * such as kcat, a backslash is an ordinary character: read those with `hasEscapes: false`.
 */
export function parseProperties(text: string, { hasEscapes }: { readonly hasEscapes: boolean }): Property[] {
  const lines = text.split(/\r\n?|\n/).map((line) => line.trimStart());
  const decode = hasEscapes ? unescaped : (part: string) => part;
  const properties: Property[] = [];
  for (let at = 0; at < lines.length; at += 1) {
    if (/^([#!]|$)/.test(lines[at]!)) continue;
    const line = at + 1;
    let whole = '';
    for (; hasEscapes && isContinued(lines[at] ?? ''); at += 1) whole += lines[at]!.slice(0, -1);
    whole += lines[at] ?? '';
    const [, name = '', separator, value = ''] = /^((?:\\.|[^\s=:])*)\s*([=:])?(.*)$/s.exec(whole)!;
    properties.push({ name: decode(name), value: decode(value).trim(), line, hasSeparator: separator !== undefined });
  }
  return properties;
}

function isContinued(line: string): boolean {
  return line.replaceAll('\\\\', '').endsWith('\\');
}

function unescaped(text: string): string {
  return text.replaceAll(/\\(?:u([0-9a-fA-F]{4})|(.))/gs, (_, code: string | undefined, letter: string) =>
    code === undefined ? (escapes[letter] ?? letter) : String.fromCharCode(Number.parseInt(code, 16)),
  );
}

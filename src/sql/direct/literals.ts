/** A statement's text, taken apart into its literals and the rest. */
export interface Scanned {
  /**
   * The text with a mark in place of each literal. The mark tells texts from numbers, and numbers of different types
   * and signs from each other.
   */
  readonly template: string;
  /** The value of each literal, without quotes. */
  readonly literals: readonly string[];
  /** The index in the text at which each literal begins. */
  readonly starts: readonly number[];
}

/** The node keeps nothing about a longer text. */
export const keptLengthMax = 16 * 1024;

/** Matches a text literal, a number, something whose digits and quotes begin no literal, or a character in doubt. */
const tokens =
  /('(?:[^']|'')*')|(-?\d+(?:\.\d+)?)|[a-z_\x80-\uffff][\w$\x80-\uffff]*|"[^"]*"|\$\d+|--[^\n\r]*|\/\*(?:(?!\/\*)[\s\S])*?\*\/|(['"$]|\/\*)/gi;
/** After one of these characters, a quote or a digit may be part of a longer token, as in `E'a'` or `.5`. */
const joining = /[\w$&.\x80-\uffff]/;
/** PostgreSQL joins two text literals that have only a line break and comments between them. */
const continuation = /\s*(?:'|--)/y;

const recentMax = 128;
const recent = new Map<string, Scanned>();

/**
 * Finds the plain numbers and texts of a statement. If it has a rarer form, such as `E'\n'`, `$$a$$` or `1e3`, it
 * counts as having no literals. Returns undefined for a text that is too long to keep, or that could pass for a
 * template.
 */
export function scan(text: string): Scanned | undefined {
  if (text.length > keptLengthMax || text.includes('\0')) return undefined;
  // Each run of a prepared statement has the same text, and a new text is scanned for its split and for its run.
  let scanned = recent.get(text);
  if (scanned === undefined) {
    scanned = scanAnew(text);
    if (recent.size === recentMax) recent.clear();
    recent.set(text, scanned);
  }
  return scanned;
}

function scanAnew(text: string): Scanned {
  const literals: string[] = [];
  const starts: number[] = [];
  let template = '';
  let copied = 0;
  tokens.lastIndex = 0;
  for (let match = tokens.exec(text); match !== null; match = tokens.exec(text)) {
    const { 1: quoted, 2: number, 3: doubtful, index: start } = match;
    if ((quoted ?? number ?? doubtful) === undefined) continue;
    const end = tokens.lastIndex;
    continuation.lastIndex = end;
    const isJoined =
      joining.test(text[start - 1] ?? '') || (quoted ? continuation.test(text) : joining.test(text[end] ?? ''));
    if (doubtful !== undefined || isJoined) return { template: text, literals: [], starts: [] };
    template += `${text.slice(copied, start)}\0${number === undefined ? 't' : markOf(number)}`;
    copied = end;
    literals.push(number ?? quoted!.slice(1, -1).replaceAll("''", "'"));
    starts.push(start);
  }
  return { template: template + text.slice(copied), literals, starts };
}

/** PostgreSQL gives a number the first of the types integer, bigint and numeric that holds it. */
function markOf(number: string): string {
  const sign = number[0] === '-' ? '-' : '';
  if (number.includes('.')) return `${sign}n`;
  return sign + (fitsBits(number, 32) ? 'i' : fitsBits(number, 64) ? 'b' : 'n');
}

/** Whether a signed integer with this many bits, at least 16, holds the whole number. */
export function fitsBits(number: string, bits: number): boolean {
  return number.length < (bits < 32 ? 5 : 10) || BigInt.asIntN(bits, BigInt(number)) === BigInt(number);
}

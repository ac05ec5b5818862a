export const quoteStyles = ['double', 'backslash', 'none'] as const;
/**
 * How a quote is escaped inside a quoted cell: as `""` (`double`) or as `\"` (`backslash`). With `none`, a quote is an
 * ordinary character.
 */
export type QuoteStyle = (typeof quoteStyles)[number];

export interface Parsed {
  /** The complete records before the first fault. */
  readonly records: string[][];
  /** The index in the text after the last record. It is meaningless if `hasFault` is true. */
  readonly end: number;
  /** Whether the next record is faulty, because it has text after a closing quote. */
  readonly hasFault: boolean;
}

export type Parse = (text: string, delimiter: string, recordsMax?: number) => Parsed;

let library: Promise<{ readonly default: typeof import('papaparse') }> | undefined;

/**
 * Returns the parser for a style of quotes. `isSpaced` says that a space follows each delimiter, so spaces may come
 * before an opening quote.
 */
export async function parserFor(quotes: QuoteStyle, isSpaced = false): Promise<Parse> {
  if (quotes === 'double' && isSpaced) return parseSpaced;
  if (quotes !== 'double') return quotes === 'none' ? parseUnquoted : parseBackslashes;
  // Papa Parse is imported on first use, because every start of the program loads this module, and few need the
  // library.
  library ??= import('papaparse');
  const { Parser } = (await library).default;
  return (text, delimiter, preview = 0) => {
    const { data, errors, meta } = new Parser({ delimiter, newline: '\n', preview, fastMode: false }).parse(
      text,
      0,
      true,
    );
    const [fault] = errors;
    return { records: fault ? data.slice(0, fault.row) : data, end: meta.cursor, hasFault: fault !== undefined };
  };
}

function parseUnquoted(text: string, delimiter: string, recordsMax = Number.POSITIVE_INFINITY): Parsed {
  const records: string[][] = [];
  let end = 0;
  for (let at = text.indexOf('\n'); at >= 0 && records.length < recordsMax; at = text.indexOf('\n', end)) {
    records.push(text.slice(end, at).split(delimiter));
    end = at + 1;
  }
  return { records, end, hasFault: false };
}

/** Parses CSV with backslash escapes. Papa Parse cannot, because it takes the end of `"C:\\"` for an escaped quote. */
const parseBackslashes: Parse = (...given) => parseCells(true, ...given);

/**
 * Parses CSV that has spaces before opening quotes, as in `a, "b, c"`. Papa Parse cannot, because it takes a quote
 * after a space for an ordinary character. This parser finds the end of such a cell, but returns the cell with its
 * spaces and quotes.
 */
const parseSpaced: Parse = (...given) => parseCells(false, ...given);

function parseCells(
  hasBackslashes: boolean,
  text: string,
  delimiter: string,
  recordsMax = Number.POSITIVE_INFINITY,
): Parsed {
  const endsCell = (at: number): boolean => text[at] === delimiter || text[at] === '\n';
  const escapes = hasBackslashes ? /\\["\\\n]|""/g : /""/g;
  const records: string[][] = [];
  let cells: string[] = [];
  let end = 0;
  for (let at = 0; at < text.length && records.length < recordsMax; at += 1) {
    const start = at;
    if (text[at] === '"') {
      const closing = closingQuote(text, at, hasBackslashes);
      at = closing + 1;
      while (!hasBackslashes && !endsCell(at) && /\s/.test(text[at] ?? '')) at += 1;
      if (at >= text.length) break;
      if (!endsCell(at)) return { records, end, hasFault: true };
      // Unescape the cell. A backslash that is not part of an escape stays, as in \N.
      cells.push(text.slice(start + 1, closing).replace(escapes, (pair) => pair[1]!));
    } else {
      const afterQuotes = hasBackslashes ? at : passSpacedQuotes(text, at);
      if (endsCell(afterQuotes)) at = afterQuotes;
      while (at < text.length && !endsCell(at)) at += 1;
      cells.push(text.slice(start, at));
    }
    if (text[at] !== '\n') continue;
    records.push(cells);
    cells = [];
    end = at + 1;
  }
  return { records, end, hasFault: false };
}

/**
 * Skips a quoted text with the spaces around it, and returns the index after them. Returns `start` if there is no
 * quoted text, or if it spans lines.
 */
function passSpacedQuotes(text: string, start: number): number {
  let opening = start;
  while (text[opening] === ' ') opening += 1;
  if (text[opening] !== '"') return start;
  let at = closingQuote(text, opening, false) + 1;
  if (text.slice(opening, at).includes('\n')) return start;
  while (text[at] === ' ') at += 1;
  return at;
}

/** Returns the index of the closing quote, or an index beyond the text if the quote is not closed. */
function closingQuote(text: string, opening: number, hasBackslashes: boolean): number {
  let at = opening + 1;
  while (at < text.length && (text[at] !== '"' || text[at + 1] === '"')) {
    at += text[at] === '"' || (hasBackslashes && text[at] === '\\') ? 2 : 1;
  }
  return at;
}

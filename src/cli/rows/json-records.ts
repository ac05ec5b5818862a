import type { FileText } from './file-text.ts';
import { RowError, rowCharactersMax, shown, tooLong } from './row.ts';

/** The text of one row. It may be invalid JSON. */
export interface JsonRecord {
  readonly line: number;
  readonly text: string;
}

export async function* jsonLines(file: FileText): AsyncIterable<JsonRecord[]> {
  let rest = '';
  let line = 1;
  for await (const piece of file.pieces()) {
    const lines = piece.split('\n');
    lines[0] = rest + lines[0]!;
    rest = lines.pop()!;
    const records: JsonRecord[] = [];
    for (const untrimmed of lines) {
      // This also removes the BOM where two files were joined.
      const text = untrimmed.trim();
      if (text !== '') records.push({ line, text });
      line += 1;
    }
    yield records;
    if (rest.length > rowCharactersMax) throw tooLong(line);
  }
}

/** What may come between the objects, and the state after it. `{` stands for a whole object. */
const grammar: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  outside: { '[': 'beforeItem', '{': 'outside' },
  beforeItem: { '{': 'afterItem', ']': 'outside' },
  afterItem: { ',': 'beforeItem', ']': 'outside' },
};

/** The objects of an array, or objects that follow each other, on any number of lines. */
export async function* jsonObjects(file: FileText): AsyncIterable<JsonRecord[]> {
  let state = 'outside';
  let line = 1;
  let firstLine = 1;
  let depth = 0;
  let isInString = false;
  let isEscaped = false;
  let held = '';
  const split = (piece: string): JsonRecord[] => {
    const records: JsonRecord[] = [];
    let start = 0;
    for (let at = 0; at < piece.length; at += 1) {
      const unit = piece.charCodeAt(at);
      if (unit === 0x0a) {
        if (isInString) throw new RowError(`line ${line} ends inside a string: close its quote, or write \\n`);
        line += 1;
      } else if (isInString) {
        isInString = isEscaped || unit !== 0x22;
        isEscaped = !isEscaped && unit === 0x5c;
      } else if (depth > 0) {
        if (unit === 0x22) isInString = true;
        else if (unit === 0x7b) depth += 1;
        else if (unit === 0x7d && --depth === 0) {
          records.push({ line: firstLine, text: held + piece.slice(start, at + 1) });
          held = '';
        }
      } else if (unit !== 0x20 && unit !== 0x09 && unit !== 0xfeff) {
        const next = grammar[state]![piece[at]!];
        if (next === undefined) {
          const [found = ''] = piece.slice(at, at + 20).split('\n');
          throw new RowError(`line ${line} has ${shown(found)}: the file must be an array of objects, or JSON lines`);
        }
        state = next;
        if (unit === 0x7b) [depth, start, firstLine] = [1, at, line];
      }
    }
    if (depth > 0) held += piece.slice(start);
    if (held.length > rowCharactersMax) throw tooLong(firstLine);
    return records;
  };
  for await (const piece of file.pieces()) yield split(piece);
  if (depth > 0 || state !== 'outside') {
    throw new RowError(`the JSON is not closed after line ${firstLine}: the file may be cut off`);
  }
}

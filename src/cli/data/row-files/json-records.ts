import { tokenEnd } from '../../../formats/json/text.ts';
import type { FileText } from './file-text.ts';
import { lineFeedsIn, RowError, rowCharactersMax, shown, tooLong } from './row.ts';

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
      // Trimming also removes the BOM at the place where two files were concatenated.
      const text = untrimmed.trim();
      if (text !== '') records.push({ line, text });
      line += 1;
    }
    yield records;
    if (rest.length > rowCharactersMax) throw tooLong(line);
  }
}

/**
 * The state machine for the text between objects. It maps a state and the next character to the new state. `{` stands
 * for a whole object.
 */
const grammar: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  outside: { '[': 'beforeItem', '{': 'outside' },
  beforeItem: { '{': 'afterItem', ']': 'outside' },
  afterItem: { ',': 'beforeItem', ']': 'outside' },
};

/** Yields the objects of an array, or objects that simply follow each other. An object may span any number of lines. */
export async function* jsonObjects(file: FileText): AsyncIterable<JsonRecord[]> {
  let state = 'outside';
  let line = 1;
  let firstLine = 1;
  let rest = '';
  for await (const block of file.blocks(() => rest)) {
    const records: JsonRecord[] = [];
    let at = 0;
    for (; at < block.length; at += 1) {
      const character = block[at]!;
      if (character === '\n') line += 1;
      if ('\n \t\ufeff'.includes(character)) continue;
      const next = grammar[state]![character];
      if (next === undefined) {
        const [found = ''] = block.slice(at, at + 20).split('\n');
        throw new RowError(`line ${line} has ${shown(found)}: the file must be an array of objects, or JSON lines`);
      }
      if (character === '{') {
        firstLine = line;
        const text = objectAt(block, at, line);
        if (text === undefined) break;
        records.push({ line, text });
        line += lineFeedsIn(text);
        at += text.length - 1;
      }
      state = next;
    }
    rest = block.slice(at);
    if (rest.length > rowCharactersMax) throw tooLong(line);
    yield records;
  }
  if (rest !== '' || state !== 'outside') {
    throw new RowError(`the JSON is not closed after line ${firstLine}: the file may be cut off`);
  }
}

/**
 * Returns the text of the object that begins at `start`, or undefined if the block ends first. `line` is the object's
 * first line, for errors.
 */
function objectAt(block: string, start: number, line: number): string | undefined {
  for (let at = start, end = start, depth = 0; at < block.length; at = end) {
    end = tokenEnd(block, at);
    if (block[at] === '{') depth += 1;
    else if (block[at] === '}' && --depth === 0) return block.slice(start, end);
    else if (block[at] === '"' && block.slice(at, end).includes('\n')) {
      const inner = line + lineFeedsIn(block.slice(start, at));
      throw new RowError(`line ${inner} ends inside a string: close its quote, or write \\n`);
    }
  }
  return undefined;
}

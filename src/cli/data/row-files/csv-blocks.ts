import { afterNumber } from '../../../formats/json/bytes.ts';
import { MarkerSieve } from './cell-types.ts';
import type { TypedColumn } from './csv-columns.ts';
import { type CsvCursor, hasDoubledQuotes, hasEscapes } from './csv-cursor.ts';
import type { FileText } from './file-text.ts';
import { BlockWriter, copyWords, overrunBytes, type RowBlock, viewOf } from './row-block.ts';

/** The rules for converting a row's decoded text. `csvBlocks` uses them for each cell that it cannot simply copy. */
export interface RowRules {
  readonly keyColumns: readonly TypedColumn[];
  readonly valueColumns: readonly TypedColumn[];
  /** Returns the key of the cursor's current row. `number` is that row's number in the file. */
  keyOf(cursor: CsvCursor, number: number): string;
  jsonOf(column: TypedColumn, cell: string, line: number): string;
}

interface Member {
  readonly column: TypedColumn;
  readonly index: number;
  /** The bytes before the member's value, such as `,"name":`. */
  readonly label: DataView;
  readonly labelBytes: number;
  readonly isText: boolean;
  /** Whether a cell that is a number in JSON's syntax stays as it is. */
  readonly copiesNumbers: boolean;
  readonly nulls: MarkerSieve | undefined;
}

/** Maps each byte up to the backslash to its JSON escape, or to undefined if the byte needs none. */
const escapes = Array.from({ length: 0x5d }, (_, byte) => {
  const json = JSON.stringify(String.fromCharCode(byte)).slice(1, -1);
  return json.length > 1 ? Buffer.from(json) : undefined;
});
const escapeBytesMax = 6;
const nullWord = Buffer.from('null').readInt32LE();

/** Yields the rows of a checked CSV file, and makes no string for an ordinary cell. */
export async function* csvBlocks(text: FileText, cursor: CsvCursor, rules: RowRules): AsyncIterable<RowBlock> {
  const writer = new RowWriter(cursor, rules);
  for await (const _ of cursor.window.moves(text, true)) {
    for (let block = writer.nextBlock(); block !== undefined; block = writer.nextBlock()) yield block;
  }
  const last = writer.out.take();
  if (last !== undefined) yield last;
}

class RowWriter {
  readonly out = new BlockWriter();
  readonly #cursor: CsvCursor;
  readonly #rules: RowRules;
  readonly #members: readonly Member[];
  /** The index of the column whose cells are the keys as they stand, or -1. */
  readonly #keyIndex: number;
  #count = 0;

  constructor(cursor: CsvCursor, rules: RowRules) {
    this.#cursor = cursor;
    this.#rules = rules;
    this.#members = rules.valueColumns.map((column, at) => {
      const { name, index, type, decimal, nulls } = column;
      const label = Buffer.from(`${at === 0 ? '{' : ','}${JSON.stringify(name)}:${' '.repeat(overrunBytes)}`);
      return {
        column,
        index,
        label: viewOf(label),
        labelBytes: label.length - overrunBytes,
        isText: type === 'text',
        copiesNumbers: type === 'number' && decimal === 'point',
        nulls: nulls.size === 0 ? undefined : new MarkerSieve(nulls),
      };
    });
    const [key, second] = rules.keyColumns;
    const isCopied = key !== undefined && second === undefined && (key.type !== 'number' || key.evidence!.isPlain);
    this.#keyIndex = isCopied ? key.index : -1;
  }

  /** Converts the rows of the cursor's window. Returns a block as soon as it is full. */
  nextBlock(): RowBlock | undefined {
    const { out } = this;
    const cursor = this.#cursor;
    const index = this.#keyIndex;
    while (cursor.next()) {
      this.#count += 1;
      out.beginKey();
      if (index < 0 || cursor.flags[index]! & hasDoubledQuotes) out.write(this.#rules.keyOf(cursor, this.#count));
      else out.copy(cursor.window.view, cursor.starts[index]!, cursor.ends[index]!);
      out.beginValue();
      this.#writeValue();
      const block = out.endRow(cursor.line);
      if (block !== undefined) return block;
    }
    return undefined;
  }

  #writeValue(): void {
    const { out } = this;
    const cursor = this.#cursor;
    const { starts, ends, flags } = cursor;
    const { bytes, view } = cursor.window;
    const members = this.#members;
    for (let i = 0; i < members.length; i += 1) {
      const member = members[i]!;
      const { index } = member;
      const start = starts[index]!;
      const end = ends[index]!;
      const own = flags[index]!;
      out.reserve(member.labelBytes + escapeBytesMax * (end - start + 1));
      const target = out.view;
      let at = copyWords(member.label, 0, member.labelBytes, target, out.at);
      const mayBeNull =
        member.nulls !== undefined && (own & hasDoubledQuotes || member.nulls.passes(bytes, start, end));
      if (start === end) {
        target.setInt32(at, nullWord, true);
        out.at = at + 4;
      } else if (member.isText && !mayBeNull) {
        target.setUint8(at, 0x22);
        if (own & hasEscapes) at = copyEscaped(bytes, start, end, (own & hasDoubledQuotes) !== 0, out.bytes, at + 1);
        else at = copyWords(view, start, end, target, at + 1);
        target.setUint8(at, 0x22);
        out.at = at + 1;
      } else if (member.copiesNumbers && !mayBeNull && afterNumber(bytes, start, end) === end) {
        out.at = copyWords(view, start, end, target, at);
      } else {
        out.at = at;
        out.write(this.#rules.jsonOf(member.column, cursor.cell(index), cursor.line));
      }
    }
    if (members.length === 0) out.write('{');
    out.bytes[out.at++] = 0x7d;
  }
}

/** Copies a cell as the content of a JSON string, and returns the end of the copy. */
function copyEscaped(
  bytes: Buffer,
  start: number,
  end: number,
  isDoubled: boolean,
  target: Buffer,
  to: number,
): number {
  let at = to;
  for (let from = start; from < end; from += 1) {
    const byte = bytes[from]!;
    const escaped = byte <= 0x5c ? escapes[byte] : undefined;
    if (escaped === undefined) target[at++] = byte;
    else for (let i = 0; i < escaped.length; i += 1) target[at++] = escaped[i]!;
    if (byte === 0x22 && isDoubled) from += 1;
  }
  return at;
}

// The rows of a result travel from DuckDB to the node as DataRow messages of PostgreSQL's protocol. The SQL port can
// send those on as they are, so no process makes a string of each value.

import { backslash, quote, skipString } from '../formats/json/bytes.ts';
import { binaryForms } from './binary-forms.ts';
import type { Cell, ResultColumn } from './statement.ts';

/** Holds `length` DataRow messages, one behind the other. */
export interface EncodedRows {
  readonly length: number;
  readonly bytes: Uint8Array;
}

/** Encoded rows in a `RowList` have all values in text form. */
export type RowList = Cell[][] | EncodedRows;

/** A message begins with its kind, its length and the number of its cells. Each cell begins with its length. */
export const rowHeadBytes = 7;
const cellHeadBytes = 4;
const dataRow = 0x44;
const comma = 0x2c;

/** Converts rows that each are a JSON array of texts and nulls, without spaces, and followed by a comma. */
export function encodedFromJson(json: Buffer, rowCount: number, columnCount: number): Buffer {
  const to = Buffer.allocUnsafe(json.length + rowCount * (rowHeadBytes + columnCount));
  let end = 0;
  for (let row = 0, at = 0; row < rowCount; row += 1) {
    const start = end;
    end += rowHeadBytes;
    at += 1;
    for (let column = 0; column < columnCount; column += 1) {
      const first = end + cellHeadBytes;
      let next = first;
      let length = -1;
      if (json[at] === quote) {
        let from = at + 1;
        for (let byte = json[from]!; byte !== 0x22 && byte !== 0x5c; byte = json[++from]!) to[next++] = byte;
        if (json[from] === backslash) {
          from = skipString(json, at, json.length) - 1;
          next = first + to.write(JSON.parse(json.toString('utf8', at, from + 1)) as string, first);
        }
        length = next - first;
        at = from + 1;
      } else at += 'null'.length;
      putLength(length, to, end);
      end = next;
      if (json[at] === comma) at += 1;
    }
    at += '],'.length;
    to[start] = dataRow;
    putLength(end - start - 1, to, start + 1);
    to[start + 5] = columnCount >> 8;
    to[start + 6] = columnCount;
  }
  return to.subarray(0, end);
}

/** `Buffer.writeInt32BE` checks its arguments, and takes several times as long. */
function putLength(length: number, to: Buffer, at: number): void {
  to[at] = length >> 24;
  to[at + 1] = length >> 16;
  to[at + 2] = length >> 8;
  to[at + 3] = length;
}

/** Returns where the message that begins at `start` ends. */
export function messageEnd(bytes: Buffer, start: number): number {
  return start + 1 + bytes.readInt32BE(start + 1);
}

/** Returns the cells of the DataRow message that begins at `start`. A single item of `binary` applies to all cells. */
export function cellsAt(bytes: Buffer, start: number, binary: readonly boolean[] = []): Cell[] {
  const cells: Cell[] = [];
  for (let at = start + rowHeadBytes, end = messageEnd(bytes, start); at < end; ) {
    const length = bytes.readInt32BE(at);
    const from = at + cellHeadBytes;
    at = from + Math.max(length, 0);
    if (length < 0) cells.push(null);
    else cells.push((binary[cells.length] ?? binary[0]) ? bytes.subarray(from, at) : bytes.toString('utf8', from, at));
  }
  return cells;
}

export function cellsOf(rows: RowList, binary?: readonly boolean[]): Cell[][] {
  if (Array.isArray(rows)) return rows;
  const bytes = Buffer.from(rows.bytes.buffer, rows.bytes.byteOffset, rows.bytes.length);
  const all: Cell[][] = [];
  for (let at = 0; at < bytes.length; at = messageEnd(bytes, at)) all.push(cellsAt(bytes, at, binary));
  return all;
}

const shortLength = 48;

/**
 * Encodes a DataRow message for each row, or with the kind `d` a row of a binary COPY, which has the same body. Text
 * cells that the client wants in binary form are converted in place.
 */
export function dataRows(
  rows: Cell[][],
  columns: readonly ResultColumn[],
  formats: readonly boolean[],
  kind: 'D' | 'd' = 'D',
): Buffer {
  for (const [index, { typeOid }] of columns.entries()) {
    const convert = (formats[index] ?? formats[0]) && binaryForms.get(typeOid);
    if (convert) for (const row of rows) if (typeof row[index] === 'string') row[index] = convert(row[index]);
  }
  let size = 0;
  for (const row of rows) {
    size += rowHeadBytes + cellHeadBytes * row.length;
    // Measuring a short text would cost more than the room for its longest UTF-8.
    for (const cell of row) {
      if (cell !== null) size += cell.length <= shortLength ? 3 * cell.length : Buffer.byteLength(cell);
    }
  }
  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const row of rows) {
    const start = at;
    bytes[start] = kind.charCodeAt(0);
    at = bytes.writeUInt16BE(row.length, start + 5);
    for (const cell of row) {
      if (cell instanceof Uint8Array) bytes.set(cell, at + 4);
      const length = typeof cell === 'string' ? writeText(cell, bytes, at + 4) : (cell?.length ?? -1);
      putLength(length, bytes, at);
      at += cellHeadBytes + Math.max(length, 0);
    }
    putLength(at - start - 1, bytes, start + 1);
  }
  return bytes.subarray(0, at);
}

/**
 * Writes a text as UTF-8, and returns its bytes. For short ASCII, a loop is several times faster than `Buffer.write`.
 */
function writeText(text: string, to: Buffer, start: number): number {
  if (text.length > shortLength) return to.write(text, start);
  for (let i = 0; i < text.length; i += 1) {
    const code = text.charCodeAt(i);
    if (code > 0x7f) return to.write(text, start);
    to[start + i] = code;
  }
  return text.length;
}

import { faultMark } from '../paths/path-reader.ts';
import { type CellValues, hasText } from './cells.ts';

/** A condition that a column or a path equals a text. Testing it costs less than handing a row to DuckDB. */
export interface RequiredText {
  readonly storedName: string;
  readonly text: string;
}

const markByte = faultMark.charCodeAt(0);

/** Returns the rows that may have the text, and overwrites `rows`. Only DuckDB can judge a cell that has a mark. */
export function rowsWithText(rows: Int32Array, { forms, starts, ends, bytes }: CellValues, text: string): Int32Array {
  const wanted = Buffer.from(text);
  let count = 0;
  for (let i = 0; i < rows.length; i += 1) {
    const row = rows[i]!;
    if (forms[row] !== hasText) continue;
    const start = starts[row]!;
    const length = ends[row]! - start;
    let same = 0;
    while (same < length && length === wanted.length && bytes[start + same] === wanted[same]) same += 1;
    if (same === Math.max(length, wanted.length) || (length > 0 && bytes[start] === markByte)) rows[count++] = row;
  }
  return rows.subarray(0, count);
}

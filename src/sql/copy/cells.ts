import { type ColumnType, storedType } from './shape.ts';

/**
 * Says how a column's values are written as text for DuckDB. `epochMs` is a `timestamptz` written as milliseconds
 * since 1970. Other times with a zone are written in UTC, an `interval` in microseconds, and bytes in
 * base64.
 */
export type CellType = ColumnType | 'epochMs';

/** A cell with only this byte is NULL. A text that begins with this byte is escaped by doubling the byte. */
const nullMark = 1;
const noBytes = Buffer.alloc(0);

/**
 * Buffers the values of one column for DuckDB. A *cell* is the text of one row's value. All cells are joined into one
 * text, which DuckDB later splits and casts, because calling DuckDB for each value would take much longer. Each cell
 * ends with a NUL, which no SQL value contains.
 */
export class Cells {
  /** Whether the column's values are wanted. Otherwise the methods that set a cell do nothing. */
  isWanted = true;
  #bytes = noBytes;
  #end = 0;
  #count = 0;

  /** Sets the cell of a row. Rows must come in ascending order, and skipped rows are NULL. */
  put(row: number, from: Buffer, start: number, end: number): void {
    if (!this.isWanted) return;
    let at = this.#begin(row, end - start + 1);
    const bytes = this.#bytes;
    if (start < end && from[start] === nullMark) bytes[at++] = nullMark;
    // Copy short values in a loop, because a call of `Buffer.copy` costs as much as looping over a few dozen bytes.
    if (end - start > 64) at += from.copy(bytes, at, start, end);
    else for (let i = start; i < end; i += 1) bytes[at++] = from[i]!;
    this.#finish(at);
  }

  putText(row: number, text: string): void {
    if (!this.isWanted) return;
    let at = this.#begin(row, Buffer.byteLength(text) + 1);
    if (text.charCodeAt(0) === nullMark) this.#bytes[at++] = nullMark;
    this.#finish(at + this.#bytes.write(text, at));
  }

  /**
   * Sets a cell to one number, or to two joined by a hyphen. The numbers must be safe integers that are not negative.
   */
  putIntegers(row: number, first: number, second?: number): void {
    if (!this.isWanted) return;
    const start = this.#begin(row, 33);
    const end = writeDigits(first, this.#bytes, start);
    this.#bytes[end] = 0x2d;
    this.#finish(second === undefined ? end : writeDigits(second, this.#bytes, end + 1));
  }

  /** Returns the cells of `rows` rows as a blob for `cellsSql`, and clears them. */
  take(rows: number): Buffer {
    const end = this.#begin(rows, 0);
    const taken = this.#bytes.subarray(0, Math.max(0, end - 1));
    this.clear();
    return taken;
  }

  clear(): void {
    this.#bytes = noBytes;
    this.#end = 0;
    this.#count = 0;
  }

  /**
   * Fills skipped rows with NULL, reserves `length` bytes for the cell of `row`, and returns the offset at which that
   * cell begins.
   */
  #begin(row: number, length: number): number {
    const needed = this.#end + 2 * (row - this.#count) + length + 1;
    if (needed > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, 2 * this.#bytes.length, 64));
      this.#bytes.copy(larger, 0, 0, this.#end);
      this.#bytes = larger;
    }
    while (this.#count < row) {
      this.#bytes[this.#end] = nullMark;
      this.#finish(this.#end + 1);
    }
    return this.#end;
  }

  #finish(end: number): void {
    this.#bytes[end] = 0;
    this.#end = end + 1;
    this.#count += 1;
  }
}

/** Writes the number in decimal digits, and returns where they end. */
function writeDigits(number: number, to: Buffer, start: number): number {
  let end = start + 1;
  for (let limit = 10; limit <= number; limit *= 10) end += 1;
  for (let at = end - 1, rest = number; at >= start; at -= 1) {
    const higher = Math.floor(rest / 10);
    to[at] = 0x30 + (rest - 10 * higher);
    rest = higher;
  }
  return end;
}

/** Returns SQL that splits a blob from `Cells.take` into one row per cell. */
export function cellsSql(blob: string): string {
  return `unnest(string_split(decode(${blob}), chr(0)))`;
}

/**
 * Returns a query with these columns, whose parameters are the results of `Cells.take`. It may be followed by a WHERE
 * on the cells' texts.
 */
export function rowsSql(columns: readonly { storedName: string; type: ColumnType; cellType?: CellType }[]): string {
  const names = columns.map(({ storedName }) => storedName);
  const blobs = `select ${names.map((name, i) => `$${i + 1}::blob ${name}`)}`;
  const cells = `select ${names.map((name) => `${cellsSql(name)} ${name}`)} from (${blobs})`;
  return `select ${columns.map(({ storedName, type, cellType = type }) => valueSql(storedName, cellType))} from (${cells})`;
}

/** Returns SQL that converts a cell's text to a value of `type`. `cell` is the SQL expression for that text. */
export function valueSql(cell: string, type: CellType): string {
  const mark = `chr(${nullMark})`;
  if (type === 'text') return `case when starts_with(${cell}, ${mark}) then nullif(${cell}[2:], '') else ${cell} end`;
  const value = castSql(`nullif(${cell}, ${mark})`, type);
  return type === 'timestamptz'
    ? `case when ends_with(${cell}, 'infinity') then ${cell}::${type} else ${value} end`
    : value;
}

/**
 * Returns the cells from `take` as SQL literals. For a few rows, DuckDB plans literals much faster than the SQL of
 * `valueSql`.
 */
export function literalsSql(cells: Buffer, type: CellType): string[] {
  return textsOf(cells).map((text) => {
    if (type === 'timestamptz' && text?.endsWith('infinity')) return `'${text}'::${type}`;
    return castSql(text === null ? 'null' : `'${text.replaceAll("'", "''")}'`, type);
  });
}

/** Returns the text of each cell from `take`, or null for NULL. */
export function textsOf(cells: Buffer): (string | null)[] {
  const all = cells.toString();
  const texts = all.includes('\0') ? all.split('\0') : [all];
  return texts.map((cell) => (cell.charCodeAt(0) === nullMark ? cell.slice(1) || null : cell));
}

function castSql(text: string, type: CellType): string {
  if (type === 'epochMs') return `make_timestamptz(1000 * ${text}::bigint)`;
  if (type === 'interval') return `to_microseconds(${text}::bigint)`;
  // Convert through microseconds. A direct cast to `timestamptz` is slow, and would use the time zone of the DuckDB
  // instance.
  if (type === 'timestamptz') return `make_timestamptz(epoch_us(${text}::timestamp))`;
  return type === 'bytea' ? `from_base64(${text}::text)` : `${text}::${storedType(type)}`;
}

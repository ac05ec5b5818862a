// Writes cells into the vectors of a DuckDB data chunk, in the layouts of DuckDB's C interface.

import { isUtf8 } from 'node:buffer';
import { createRequire } from 'node:module';
import type { DuckDBDataChunk, DuckDBType } from '@duckdb/node-api';
import { readIsoTime } from '../../formats/documents/types/time-bytes.ts';
import { parseTime } from '../../formats/times/time.ts';
import {
  BIGINT,
  BLOB,
  BOOLEAN,
  DATE,
  DECIMAL,
  DOUBLE,
  INTEGER,
  INTERVAL,
  TIMESTAMP,
  TIMESTAMPTZ,
  VARCHAR,
} from '../duckdb.ts';
import { isExact } from '../types/column-type.ts';
import { doubleDigits } from '../types/numbers.ts';
import { type CellType, type CellValues, fitsDoubles, hasNumber, textOf } from './cells.ts';
import { microsOf } from './vector-cells.ts';

type DuckVector = object;
type CopyBytes = (to: DuckVector, toStart: number, from: ArrayBuffer, start: number, length: number) => void;

/** The functions of @duckdb/node-bindings that this file uses. `checkPackages` allows only the tested version. */
interface Bindings {
  vector_size(): number;
  data_chunk_get_vector(chunk: DuckDBDataChunk['chunk'], column: number): DuckVector;
  vector_get_data(vector: DuckVector, length: number): Uint8Array;
  vector_assign_string_element_len(vector: DuckVector, index: number, bytes: Uint8Array): void;
  vector_ensure_validity_writable(vector: DuckVector): void;
  readonly copy_data_to_vector: CopyBytes;
  readonly copy_data_to_vector_validity: CopyBytes;
}

// The bindings are a dependency of DuckDB's package, so a strict package manager finds them only from there.
const api = createRequire(import.meta.url).resolve('@duckdb/node-api');
const bindings = createRequire(api)('@duckdb/node-bindings') as Bindings;

/** Says how cells travel in a chunk. DuckDB casts `type` to the type of the column. */
export interface Layout {
  readonly type: DuckDBType;
  /** Writes the rows' cells to `data`, and returns the bytes of an item, or 0 if it has set the vector itself. */
  write(cells: CellValues, rows: Int32Array, vector: DuckVector): number;
}

export const chunkRowsMax = bindings.vector_size();
const data = new Uint8Array(16 * chunkRowsMax);
const words = new Int32Array(data.buffer);
const doubles = new Float64Array(data.buffer);
const longs = new BigInt64Array(data.buffer);
const validity = new Uint8Array(chunkRowsMax / 8);
const word = 2 ** 32;
const dayMicros = 86_400_000_000;
/** A text of up to this many bytes lies in its item. A longer one has its first four bytes there, and its address. */
const inlineBytesMax = 12;

const asTexts: Layout = { type: VARCHAR, write: writeTexts };
const layouts: Partial<Record<CellType, Layout>> = {
  boolean: { type: BOOLEAN, write: writeBooleans },
  'double precision': { type: DOUBLE, write: writeDoubles },
  bytea: { type: BLOB, write: writeBytes },
  date: { type: DATE, write: writeDates },
  timestamp: { type: TIMESTAMP, write: writeTimestamps },
  timestamptz: { type: TIMESTAMPTZ, write: writeTimestamps },
  epochMs: { type: TIMESTAMPTZ, write: writeEpochs },
  interval: { type: INTERVAL, write: writeIntervals },
};

/** Returns the layout for these cells. Long numbers, UUIDs and times of day travel as texts. */
export function layoutOf(type: CellType, cells: CellValues): Layout {
  if (type === 'epochMs' || !isExact(type)) return layouts[type] ?? asTexts;
  const [precision = 0, scale = 0] = type.match(/\d+/g)?.map(Number) ?? [];
  if (!fitsDoubles(type) && (scale > doubleDigits || hasLongNumber(cells, scale))) return asTexts;
  if (type === 'integer') return { type: INTEGER, write: (_, rows) => writeScaled(cells, rows, 1, 4) };
  // DuckDB keeps a decimal of 5 to 9 digits in four bytes, and one of up to 18 digits in eight.
  const digits = Math.max(5, Math.min(precision || 18, 18));
  return {
    type: type === 'bigint' ? BIGINT : DECIMAL(digits, scale),
    write: (_, rows) => writeScaled(cells, rows, 10 ** scale, digits <= 9 ? 4 : 8),
  };
}

/** Fills a column of a chunk that has been reset. There may be up to `chunkRowsMax` rows, in ascending order. */
export function fillVector(
  chunk: DuckDBDataChunk,
  column: number,
  layout: Layout,
  cells: CellValues,
  rows: Int32Array,
) {
  const vector = bindings.data_chunk_get_vector(chunk.chunk, column);
  const { forms } = cells;
  data.fill(0, 0, 16 * rows.length);
  const itemBytes = layout.write(cells, rows, vector);
  bindings.copy_data_to_vector(vector, 0, data.buffer, 0, itemBytes * rows.length);
  if (!forms.subarray(rows[0], rows.at(-1)! + 1).includes(0)) return;
  validity.fill(0xff);
  for (let i = 0; i < rows.length; i += 1) {
    if (forms[rows[i]!] !== 0) continue;
    validity[i >> 3]! ^= 1 << (i & 7);
  }
  bindings.vector_ensure_validity_writable(vector);
  bindings.copy_data_to_vector_validity(vector, 0, validity.buffer, 0, Math.ceil(rows.length / 8));
}

/** Returns the values of a chunk's column, which has the type `integer` and no NULL. */
export function integersOf({ chunk, rowCount }: DuckDBDataChunk, column: number): Int32Array {
  const { buffer, byteOffset } = bindings.vector_get_data(bindings.data_chunk_get_vector(chunk, column), 4 * rowCount);
  return new Int32Array(buffer, byteOffset, rowCount);
}

/** Whether the text of a number has more digits than a double keeps at this scale, or would have to be rounded. */
function hasLongNumber({ forms, starts, ends, bytes }: CellValues, scale: number): boolean {
  for (let row = 0; row < starts.length; row += 1) {
    if (forms[row] === 0) continue;
    let point = starts[row]!;
    while (point < ends[row]! && bytes[point] !== 0x2e) point += 1;
    if (point - starts[row]! + scale > doubleDigits || ends[row]! - point - 1 > scale) return true;
  }
  return false;
}

function setLong(i: number, integer: number): void {
  words[2 * i] = integer;
  words[2 * i + 1] = Math.floor(integer / word);
}

/** Returns the double that is nearest to a cell's number, or 0 for NULL. */
function doubleOf(cells: CellValues, row: number): number {
  const form = cells.forms[row]!;
  return form & hasNumber ? cells.numbers[row]! : form === 0 ? 0 : parseDouble(cells, row);
}

function parseDouble(cells: CellValues, row: number): number {
  const { bytes } = cells;
  const start = cells.starts[row]!;
  const end = cells.ends[row]!;
  const isNegative = bytes[start] === 0x2d;
  let digits = 0;
  let divisor = 0;
  for (let at = start + Number(isNegative); at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte > 0x39 || end - start > doubleDigits) return Number(textOf(cells, row));
    if (byte !== 0x2e) digits = 10 * digits + (byte - 0x30);
    divisor = byte === 0x2e ? 1 : 10 * divisor;
  }
  return (isNegative ? -digits : digits) / (divisor || 1);
}

function writeScaled(cells: CellValues, rows: Int32Array, factor: number, itemBytes: 4 | 8): number {
  for (let i = 0; i < rows.length; i += 1) {
    const number = doubleOf(cells, rows[i]!);
    const scaled = factor === 1 ? number : Math.floor(number * factor + 0.5);
    if (itemBytes === 4) words[i] = scaled;
    else setLong(i, scaled);
  }
  return itemBytes;
}

function writeDoubles(cells: CellValues, rows: Int32Array): number {
  for (let i = 0; i < rows.length; i += 1) doubles[i] = doubleOf(cells, rows[i]!);
  return 8;
}

function writeBooleans({ forms, starts, bytes }: CellValues, rows: Int32Array): number {
  for (let i = 0; i < rows.length; i += 1) data[i] = Number(forms[rows[i]!] !== 0 && bytes[starts[rows[i]!]!] === 0x74);
  return 1;
}

function writeEpochs(cells: CellValues, rows: Int32Array): number {
  for (let i = 0; i < rows.length; i += 1) {
    const ms = doubleOf(cells, rows[i]!);
    if (Number.isSafeInteger(1_000 * ms)) setLong(i, 1_000 * ms);
    else longs[i] = 1_000n * BigInt(Math.floor(ms));
  }
  return 8;
}

/** Returns the microseconds of a date or timestamp, or NaN if it is far from now. */
function nearMicrosOf({ forms, numbers, starts, ends, bytes }: CellValues, row: number): number {
  if (forms[row] === 0) return 0;
  return forms[row]! & hasNumber ? numbers[row]! : microsOf(readIsoTime(bytes, starts[row]!, ends[row]!));
}

/** Counts the units since 1970. DuckDB takes the largest integer for infinity. */
function farTimeOf(text: string, unitMicros: number, bits: bigint): bigint {
  if (text.endsWith('infinity')) return (text.startsWith('-') ? -1n : 1n) * (2n ** (bits - 1n) - 1n);
  return parseTime(text)!.nanos / BigInt(1_000 * unitMicros);
}

function writeTimestamps(cells: CellValues, rows: Int32Array): number {
  for (let i = 0; i < rows.length; i += 1) {
    const micros = nearMicrosOf(cells, rows[i]!);
    if (Number.isNaN(micros)) longs[i] = farTimeOf(textOf(cells, rows[i]!), 1, 64n);
    else setLong(i, micros);
  }
  return 8;
}

function writeDates(cells: CellValues, rows: Int32Array): number {
  for (let i = 0; i < rows.length; i += 1) {
    const micros = nearMicrosOf(cells, rows[i]!);
    words[i] = Number.isNaN(micros) ? Number(farTimeOf(textOf(cells, rows[i]!), dayMicros, 32n)) : micros / dayMicros;
  }
  return 4;
}

function writeIntervals(cells: CellValues, rows: Int32Array): number {
  for (const [i, row] of rows.entries()) if (cells.forms[row] !== 0) longs[2 * i + 1] = BigInt(textOf(cells, row));
  return 16;
}

function writeBytes(cells: CellValues, rows: Int32Array, vector: DuckVector): number {
  for (const [i, row] of rows.entries()) {
    const base64 = cells.forms[row] === 0 ? '' : textOf(cells, row);
    bindings.vector_assign_string_element_len(vector, i, Buffer.from(base64, 'base64'));
  }
  return 0;
}

/**
 * Gives the vector all texts as one long string, and then makes each item point to its part. The vector owns that
 * string until the chunk is reset, so no item points into memory that JavaScript may move or free.
 */
function writeTexts({ forms, starts, ends, bytes }: CellValues, rows: Int32Array, vector: DuckVector): number {
  let first = bytes.length;
  let last = 0;
  for (let i = 0; i < rows.length; i += 1) {
    if (forms[rows[i]!] === 0) continue;
    first = Math.min(first, starts[rows[i]!]!);
    last = Math.max(last, ends[rows[i]!]!);
  }
  const all = bytes.subarray(first, last);
  if (!(last <= bytes.length && isUtf8(all))) throw new Error('the texts of a column are not UTF-8');
  const [low, high] = all.length > inlineBytesMax ? addressOfCopy(all, vector) : [0, 0];
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const lastWordAt = bytes.length - 4;
  const items = words;
  for (let i = 0; i < rows.length; i += 1) {
    const row = rows[i]!;
    if (forms[row] === 0) continue;
    const start = starts[row]!;
    const length = Math.max(0, ends[row]! - start);
    const end = start + (length > inlineBytesMax ? 4 : length);
    items[4 * i] = length;
    for (let at = start, to = 4 * i + 1; at < end; at += 4, to += 1) {
      const next = at <= lastWordAt ? view.getInt32(at, true) : bytes.readUIntLE(at, end - at);
      items[to] = next & (-1 >>> (32 - 8 * Math.min(4, end - at)));
    }
    if (length <= inlineBytesMax) continue;
    items[4 * i + 2] = low + start - first;
    items[4 * i + 3] = high + Number(low + start - first >= word);
  }
  return 16;
}

function addressOfCopy(text: Buffer, vector: DuckVector): [low: number, high: number] {
  // DuckDB leaves the item as it is if it refuses the string, so the item must not have an earlier address.
  bindings.copy_data_to_vector(vector, 0, new ArrayBuffer(16), 0, 16);
  bindings.vector_assign_string_element_len(vector, 0, text);
  const item = Buffer.from(bindings.vector_get_data(vector, 16));
  if (item.readUInt32LE(0) !== text.length) throw new Error('DuckDB could not allocate the texts of a column');
  return [item.readUInt32LE(8), item.readUInt32LE(12)];
}

import type { Readable } from 'node:stream';
import { UsageError } from '../../../runtime/options/read-options.ts';
import { openBytes } from './byte-source.ts';
import { unlessUnusual } from './byte-window.ts';
import type { CheckedRows } from './checked-rows.ts';
import { checkCsv } from './csv-rows.ts';
import { FileText } from './file-text.ts';
import { checkJsonBytes } from './json-bytes.ts';
import { jsonLines, jsonObjects } from './json-records.ts';
import { checkJson } from './json-rows.ts';
import { RowError } from './row.ts';
import type { RowOptions } from './row-flags.ts';
import { leavesRowsOut } from './row-sieve.ts';

export { type ColumnType, type FileColumn, type Row, RowError } from './row.ts';
export { type RowOptions, rowFlags, rowOptionsOf } from './row-flags.ts';

/**
 * Detects a JSON file by its start. It also matches JSON after a comment or a code fence. That is not valid JSON, but
 * the JSON reader explains the fault better than the CSV reader would.
 */
const likeJson = /^\s*(?:(?:\/\/|#|```).*\n)*(?:\{\s*["}]|\[\s*[{[\]"])/;

/** A file whose rows have all been checked. */
export interface RowFile extends Omit<CheckedRows, 'keys'> {
  readonly count: number;
  /** Whether a row has this key. The fields of a composite key may be in any order. */
  hasKey(text: string): boolean;
  close(): Promise<void>;
}

/**
 * Reads and validates all rows of a file, which is given as a path or a stream. Throws a `RowError` about the first
 * fault.
 */
export async function checkRowFile(source: string | Readable, options: RowOptions): Promise<RowFile> {
  const bytes = await openBytes(source);
  try {
    const text = new FileText(bytes, options.encoding);
    const { columns, keyColumns, notes, bytesMax, keys, leftOut, rows, blocks } = await check(text, options);
    const encodingNote = 'The file is not UTF-8, and is read as Windows-1252. If letters look wrong, set --encoding.';
    return {
      columns,
      keyColumns,
      notes: text.isWindows1252 ? [...notes, encodingNote] : notes,
      bytesMax,
      count: keys.size,
      leftOut,
      hasKey: (key) => keys.has(key),
      rows,
      blocks,
      close: bytes.close,
    };
  } catch (error) {
    await bytes.close();
    throw error;
  }
}

async function check(text: FileText, options: RowOptions): Promise<CheckedRows> {
  const start = await text.start();
  const isEmpty = start.trim() === '';
  // Refuse an empty file, because it is more likely a failed download than an empty table. The user can allow an empty
  // file with --format jsonl.
  if (isEmpty && options.format !== 'jsonl') {
    throw new RowError('the file is empty. If that is right, add --format jsonl');
  }
  const { format = likeJson.test(start) ? 'json' : 'csv' } = options;
  if (format === 'csv' || format === 'tsv') return checkCsv(text, start, options);
  const { types, nullValues, delimiter, quotes, decimal, columns } = options;
  const csvOnly = Object.entries({
    type: types?.size || undefined,
    'null-value': nullValues,
    delimiter,
    quotes,
    decimal,
    columns,
  });
  const [flag] = csvOnly.find(([, value]) => value !== undefined) ?? [];
  if (flag !== undefined) throw new UsageError(`--${flag} is for CSV, and the file is JSON: leave it out`);
  const isLines = /^\s*\{.*\}[ \t]*\n/.test(start);
  const mayStayInBytes = isLines && options.keys.length <= 1 && !options.isReadAsText && !leavesRowsOut(options);
  const ordinary = mayStayInBytes ? await unlessUnusual(checkJsonBytes(text, options)) : undefined;
  return ordinary ?? checkJson(() => (isLines ? jsonLines(text) : jsonObjects(text)), options);
}

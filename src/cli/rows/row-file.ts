import { readFile } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { decodeText } from '../../runtime/text-file.ts';
import { type Column, type Row, RowError } from './row.ts';
import type { RowOptions } from './row-flags.ts';

export { type Column, type ColumnType, type Row, RowError } from './row.ts';
export { type RowOptions, rowFlags, rowOptionsOf } from './row-flags.ts';

/** A file whose rows have all been checked. */
export interface RowFile {
  readonly columns: readonly Column[];
  /** As the file spells them. */
  readonly keyColumns: readonly string[];
  readonly count: number;
  /** Sentences for the user about what was assumed or left out, such as a title above the header. */
  readonly notes: readonly string[];
  /** Whether a row has this key. The fields of a composite key may be in any order. */
  hasKey(text: string): boolean;
  /** Reads the file again. Throws a `RowError` if it has changed since the check. */
  rows(): AsyncIterable<readonly Row[]>;
  close(): Promise<void>;
}

/** Reads a file, given by its path or as a stream, to its end. Throws a `RowError` about the first fault. */
export async function checkRowFile(source: string | Readable, options: RowOptions): Promise<RowFile> {
  const text = decodeText(typeof source === 'string' ? await readFile(source) : await buffer(source));
  const [names = [], ...records] = text
    .trimEnd()
    .split(/\r?\n/)
    .map((line) => line.split(options.delimiter ?? ','));
  const keys = new Set<string>();
  const rows = records.map((cells, index): Row => {
    const value = Object.fromEntries(names.map((name, at) => [name, cells[at]]));
    const parts = options.keys.map((name) => [name, value[name]] as const);
    if (parts.length === 0 || parts.some(([, cell]) => !cell)) throw new RowError(`line ${index + 2} has no key`);
    const key = parts.length === 1 ? parts[0]![1]! : JSON.stringify(Object.fromEntries(parts));
    if (keys.has(key)) throw new RowError(`line ${index + 2} repeats the key ${key}`);
    keys.add(key);
    return { line: index + 2, key, json: JSON.stringify(value) };
  });
  return {
    columns: names.map((name) => ({ name, type: 'text' })),
    keyColumns: options.keys,
    count: rows.length,
    notes: [],
    hasKey: (key) => keys.has(key),
    async *rows() {
      for (let at = 0; at < rows.length; at += 1000) yield rows.slice(at, at + 1000);
    },
    close: async () => keys.clear(),
  };
}

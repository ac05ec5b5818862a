import { DocumentReader, isJson } from '../../../src/formats/documents/documents.ts';
import type { Reached } from '../../../src/formats/documents/path.ts';
import { numberJson } from '../../../src/formats/fields/binary.ts';
import type { Format } from '../../../src/formats/format.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { CellDecoder } from '../../../src/table/columns/cell-decoder.ts';
import { Cells, Column } from '../../../src/table/columns/column.ts';
import { codes } from '../../../src/table/columns/dictionary.ts';
import { StoredBatch } from '../../../src/table/columns/stored-batch.ts';

const batch = new StoredBatch();

/** Returns the value of a cell in the column's first page. */
export function cellValue(column: Column, offset: number): Reached {
  const cells = column.pages[0]!;
  if (cells.codes[offset] !== codes.number) return column.read(cells, offset);
  const document = documentOf(numberJson(cells.numbers[offset]!), column.areNumbersTyped);
  return { document, at: 0, depth: column.path.parts.length };
}

/**
 * Returns a function that fills cells from the value in `bytes[start, end)`, and tells whether that needed no plain
 * decoder. It fails if a cell then has another meaning than the plain decoder's value.
 */
export function cellChecker(format: Format, names: readonly string[], meaningOf: (reached: Reached) => unknown) {
  const columns = names.map((name, i) => new Column(name, 1 << i));
  for (const { pages } of columns) pages.push(new Cells());
  const decoder = new CellDecoder(format);
  const reader = new DocumentReader(format);
  reader.parts = columns.reduce((parts, { path }) => parts | path.rowParts, 0);
  return (bytes: Buffer, start: number, end: number, contentType?: string): boolean => {
    const { spans } = batch;
    const known = new Int32Array(1);
    batch.clear();
    spans.count = 1;
    spans.buffers[0] = bytes;
    spans.valueStarts[0] = start;
    spans.valueLengths[0] = end - start;
    spans.contentTypes[0] = contentType;
    batch.prepare(known, format, Number.POSITIVE_INFINITY);
    decoder.decode(batch, columns, 0, known);
    if (batch.declined[0] === 1) return false;
    const row = Buffer.from(bytes.subarray(start, end));
    const document = reader.read(row, 0, row.length, contentType);
    if (typeof document === 'string' || !isJson(document)) throw new Error(`it has taken ${row}`);
    for (const column of columns.filter(({ bit }) => known[0]! & bit)) {
      const found = JSON.stringify(meaningOf(cellValue(column, 0)));
      const expected = JSON.stringify(meaningOf(column.path.reach(document)));
      if (found !== expected) throw new Error(`${column.path.name} is ${found}, and not ${expected}, in ${row}`);
    }
    return true;
  };
}

import type { RowBatch, Run, VectorBatch } from '../../table/api/table-api.ts';
import type { RowReader } from './row-reader.ts';

/** Yields the rows of a batch in their order: the index of each whole row, and each run of rows in vectors. */
export function* partsOf(rows: RowBatch, vectors: VectorBatch | undefined): Generator<number | Run> {
  let whole = 0;
  for (const run of vectors?.runs ?? []) {
    while (whole < run.wholeRows) yield whole++;
    yield run;
  }
  while (whole < rows.ids.length) yield whole++;
}

/** Estimates the memory of the cells of one row in vectors. Even a NULL takes some, in each wanted column. */
export function cellBytesOf(vectors: VectorBatch | undefined, reader: RowReader): number {
  if (vectors === undefined) return 0;
  return Math.ceil(vectors.bytes / vectors.count) + 4 * reader.columns.filter(({ cells }) => cells.isWanted).length;
}

import type { RowBatch, Run, VectorBatch } from '../../table/api/table-api.ts';

/** Yields the rows of a batch in their order: the index of each whole row, and each run of rows in vectors. */
export function* partsOf(rows: RowBatch, vectors: VectorBatch | undefined): Generator<number | Run> {
  let whole = 0;
  for (const run of vectors?.runs ?? []) {
    while (whole < run.wholeRows) yield whole++;
    yield run;
  }
  while (whole < rows.ids.length) yield whole++;
}

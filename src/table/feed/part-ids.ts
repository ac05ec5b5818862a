import { BitacoraError } from '../../runtime/errors.ts';
import type { RowBatch } from './row-batch.ts';
import type { VectorBatch } from './vector-batch.ts';

const idEndMax = 2 ** 31;

/**
 * Maps the row ids of one part of a divided table to ids that are unique among all parts. This is needed because each
 * node numbers its rows from 0.
 */
export class PartIds {
  readonly #part: number;
  readonly #parts: number;

  constructor(part: number, parts: number) {
    this.#part = part;
    this.#parts = parts;
  }

  readonly joined = (id: number): number => {
    const joined = id * this.#parts + this.#part;
    if (joined < idEndMax) return joined;
    throw new BitacoraError(
      'parameter_invalid',
      'The table has too many rows for one SQL process. Use a query with groups.',
    );
  };

  readonly own = (joined: number): number => Math.floor(joined / this.#parts);

  inBatch<T extends { readonly rows: RowBatch; readonly vectors?: VectorBatch | undefined }>(batch: T): T {
    const { rows, vectors } = batch;
    return {
      ...batch,
      rows: { ...rows, ids: rows.ids.map(this.joined) },
      ...(vectors && { vectors: { ...vectors, ids: vectors.ids.map(this.joined) } }),
    };
  }
}

export function joinedRows(batches: readonly RowBatch[]): RowBatch {
  let end = 0;
  const starts = batches.map(({ bytes }) => {
    end += bytes.length;
    return end - bytes.length;
  });
  return {
    ids: batches.flatMap(({ ids }) => ids),
    forms: batches.flatMap(({ forms }) => forms),
    schemas: batches.flatMap(({ schemas }) => schemas),
    partitions: batches.flatMap(({ partitions }) => partitions),
    offsets: batches.flatMap(({ offsets }) => offsets),
    timestampsMs: batches.flatMap(({ timestampsMs }) => timestampsMs),
    expiriesMs: batches.flatMap(({ expiriesMs }) => expiriesMs),
    keyEnds: batches.flatMap(({ keyEnds }, i) => keyEnds.map((at) => starts[i]! + at)),
    valueEnds: batches.flatMap(({ valueEnds }, i) => valueEnds.map((at) => starts[i]! + at)),
    bytes: Buffer.concat(batches.map(({ bytes }) => bytes)),
  };
}

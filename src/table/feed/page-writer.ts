import { BatchWriter, type RowBatch, type RowWriter } from './row-batch.ts';
import type { DecodedRow, Lacking, RowDecoder, StoredRow } from './row-decoder.ts';

/** Copies what a reader needs out of a row, or returns undefined if the reader needs the row in a batch. */
export type RowCutter<Row> = (id: number, decoded: DecodedRow) => Row | undefined;

export interface PageRows<Row> {
  readonly cut: Row[];
  /** Holds the first row that was not cut, and all rows after it. */
  readonly rest: RowBatch | undefined;
  readonly byteLength: number;
}

/** A cut value may keep the text of its whole row alive, so the rows beyond this size go into the batch. */
const cutBytesMax = 32 * 1024;

/** Hands rows to a reader in the node while they lie in the store. It makes a batch only if the reader needs one. */
export class PageWriter<Row> implements RowWriter {
  byteLength = 0;
  readonly #decoder: RowDecoder;
  readonly #cutter: RowCutter<Row>;
  readonly #cut: Row[] = [];
  #rest: BatchWriter | undefined;

  constructor(decoder: RowDecoder, cutter: RowCutter<Row>) {
    this.#decoder = decoder;
    this.#cutter = cutter;
  }

  get rows(): PageRows<Row> {
    this.#decoder.release();
    return { cut: this.#cut, rest: this.#rest?.batch, byteLength: this.byteLength };
  }

  add(id: number, row: StoredRow, contentType: string | undefined): Lacking | boolean {
    const decoded = this.#decoder.decode(row, contentType);
    if (decoded === false || !('form' in decoded)) return decoded;
    const { key, document } = decoded;
    this.byteLength += Buffer.byteLength(key) + (document === undefined ? 0 : document.end - document.start);
    const cut = this.#rest === undefined && this.byteLength <= cutBytesMax ? this.#cutter(id, decoded) : undefined;
    if (cut === undefined) {
      this.#rest ??= new BatchWriter(this.#decoder);
      this.#rest.addDecoded(id, decoded);
    } else this.#cut.push(cut);
    return true;
  }
}

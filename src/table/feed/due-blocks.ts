import type { TableFormat } from '../../formats/format.ts';
import type { IdSet } from '../../store/id-set.ts';
import { blockIdsMax, type FeedRows, StoredBlock } from './stored-block.ts';
import type { VectorWriter } from './vector-writer.ts';

/** A pass begins to decode blocks after this many rows, which would travel whole anyway. Most passes are shorter. */
const plainRows = 64;

/**
 * Decodes the rows that a pass over a store has yet to send, a block at a time. A block outlasts a turn. That is safe
 * because a row that changes leaves the due ids, and the feed sends its saved state whole before any further row.
 */
export class DueBlocks {
  readonly writer: VectorWriter;
  readonly #format: TableFormat;
  readonly #due: IdSet;
  readonly #rows: FeedRows;
  #block: StoredBlock | undefined;
  /** The ids of the block's rows. */
  #ids = new Int32Array(0);
  /** The block's first row that has not been passed. */
  #row = 0;
  #plainCount = 0;
  #lastId = -1;

  constructor(writer: VectorWriter, format: TableFormat, due: IdSet, rows: FeedRows) {
    this.writer = writer;
    this.#format = format;
    this.#due = due;
    this.#rows = rows;
  }

  /** Adds the row of the lowest due id to the writer. Returns false if it has no row, or one that travels whole. */
  add(id: number): boolean {
    // A refused row may be offered again, and must not count twice.
    if (id === this.#lastId) return false;
    this.#lastId = id;
    while (this.#row < this.#ids.length && this.#ids[this.#row]! < id) this.#row += 1;
    if (this.#row === this.#ids.length) {
      const staysPlain = this.#rows.rowOf(id) === undefined || ++this.#plainCount <= plainRows;
      if (staysPlain || this.writer.plan === undefined) return false;
      this.#decodeFrom(id);
    }
    return this.#ids[this.#row] === id && this.#block!.add(this.#row);
  }

  #decodeFrom(first: number): void {
    // The first blocks are small, because their rows travel whole if the plan still lacks one of their fields.
    const ids = new Int32Array(Math.min(blockIdsMax, Math.max(plainRows, 2 * this.#ids.length)));
    let count = 0;
    for (let id = first; count < ids.length && Number.isFinite(id); id = this.#due.firstFrom(id + 1)) ids[count++] = id;
    this.#block ??= new StoredBlock(this.writer, this.#format, this.#rows);
    this.#ids = ids.subarray(0, this.#block.decode(ids.subarray(0, count)));
    this.#row = 0;
  }
}

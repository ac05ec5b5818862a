import { withCommas } from '../../runtime/with-commas.ts';
import type { Batch } from '../link.ts';
import { SqlError } from '../sql-error.ts';
import type { Cell } from '../statement.ts';

/**
 * A batch ends once it reaches this size. The node handles a whole batch in one turn of its event loop, so a larger one
 * would delay other requests.
 */
const batchSizeMax = 256 * 1024;
const rowSizeMax = 8 * 1024 * 1024;
/**
 * Each cell adds this much to a batch's size, because a cell costs the node about as much time as this many characters.
 */
const cellSize = 16;

/** Regroups the chunks of a result into batches of limited size, which are sent to the node. */
export class Batches {
  readonly #nextChunk: () => Promise<Cell[][] | undefined>;
  #chunk: Cell[][] | undefined = [];
  #taken = 0;

  constructor(nextChunk: () => Promise<Cell[][] | undefined>) {
    this.#nextChunk = nextChunk;
  }

  /** Returns the next batch. It reads ahead to set `isLast`, so that a short result needs no second call. */
  async next(): Promise<Batch> {
    const rows: Cell[][] = [];
    for (let size = 0; this.#chunk !== undefined; ) {
      const row = this.#chunk[this.#taken];
      if (row === undefined) {
        this.#chunk = await this.#nextChunk();
        this.#taken = 0;
        continue;
      }
      if (size >= batchSizeMax) break;
      const rowSize = row.reduce((sum, cell) => sum + cellSize + (cell?.length ?? 0), cellSize);
      if (rowSize > rowSizeMax) {
        const message = `A row of a result may have about ${withCommas(rowSizeMax)} characters.`;
        throw new SqlError({ state: '54000', message, hint: 'Select fewer or shorter values.' });
      }
      size += rowSize;
      rows.push(row);
      this.#taken += 1;
    }
    return { rows, isLast: this.#chunk === undefined };
  }
}

import { withCommas } from '../../runtime/with-commas.ts';
import { cellsAt, type EncodedRows, messageEnd, rowHeadBytes } from '../encoded-rows.ts';
import { SqlError } from '../sql-error.ts';

/**
 * A batch ends once it reaches this size. The node handles a whole batch in one turn of its event loop, so a larger one
 * would delay other requests.
 */
export const batchSizeMax = 256 * 1024;
const rowCharactersMax = 8 * 1024 * 1024;
/** Each cell adds this much to a size, because a cell costs the node about as much time as this many bytes. */
const cellSize = 12;

/** Regroups the chunks of a result, which are DataRow messages, into batches of limited size for the node. */
export class Batches {
  readonly #nextChunk: () => Promise<Buffer | undefined>;
  #chunk: Buffer | undefined = Buffer.alloc(0);

  constructor(nextChunk: () => Promise<Buffer | undefined>) {
    this.#nextChunk = nextChunk;
  }

  /** Returns the next batch. It reads ahead to set `isLast`, so that a short result needs no second call. */
  async next(): Promise<{ readonly rows: EncodedRows; readonly isLast: boolean }> {
    const parts: Buffer[] = [];
    let length = 0;
    for (let size = 0; this.#chunk !== undefined; ) {
      const chunk: Buffer = this.#chunk;
      if (chunk.length === 0) {
        this.#chunk = await this.#nextChunk();
        continue;
      }
      if (size >= batchSizeMax) break;
      let at = 0;
      for (; at < chunk.length && size < batchSizeMax; length += 1) {
        const end = messageEnd(chunk, at);
        if (end - at > rowCharactersMax) checkCharacters(chunk, at);
        size += end - at + cellSize * chunk.readUInt16BE(at + rowHeadBytes - 2);
        at = end;
      }
      parts.push(chunk.subarray(0, at));
      this.#chunk = chunk.subarray(at);
    }
    return { rows: { length, bytes: Buffer.concat(parts) }, isLast: this.#chunk === undefined };
  }
}

function checkCharacters(chunk: Buffer, start: number): void {
  if (cellsAt(chunk, start).reduce((sum, cell) => sum + (cell?.length ?? 0), 0) <= rowCharactersMax) return;
  const message = `A row of a result may have about ${withCommas(rowCharactersMax)} characters.`;
  throw new SqlError({ state: '54000', message, hint: 'Select fewer or shorter values.' });
}

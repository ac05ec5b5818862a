import { cellsOf, type RowList } from '../../sql/encoded-rows.ts';
import { SqlError } from '../../sql/sql-error.ts';
import type { Cell, ResultColumn } from '../../sql/statement.ts';

export interface RowSource {
  readonly columns: readonly ResultColumn[];
  /**
   * Returns the next batch of rows. At the end of the result, it returns undefined or an empty batch. Without this
   * method, the first batch has all rows.
   */
  next?(signal: AbortSignal): Promise<RowList | undefined>;
  /** Throws if the client may no longer see the rows that `next` has returned. */
  checkRights?(): void;
  close?(): void;
}

/** Hands out the rows of a result in portions of any size. */
export class RowPortions {
  readonly columns: readonly ResultColumn[];
  /** The cursor's position in the result: how many rows have been handed out or skipped so far. */
  position = 0;
  readonly #source: RowSource;
  #batch: RowList;
  #batchBytes: number | undefined;

  constructor(source: RowSource, first: RowList = []) {
    this.#source = source;
    this.#batch = first;
    this.columns = source.columns;
  }

  get heldBytes(): number {
    if (this.#batch.length === 0) return 0;
    if (!Array.isArray(this.#batch)) return this.#batch.bytes.length;
    this.#batchBytes ??= this.#batch.reduce((sum, row) => sum + sizeOf(row), 0);
    return this.#batchBytes;
  }

  /** Returns up to `count` rows. It returns none only at the end, or if `count` is 0. */
  async take(count: number, signal: AbortSignal): Promise<Cell[][]> {
    return cellsOf(await this.takeAsIs(count, signal));
  }

  /** Works like `take`, but does not decode a batch that it returns whole. */
  async takeAsIs(count: number, signal: AbortSignal): Promise<RowList> {
    signal.throwIfAborted();
    if (this.#batch.length > 0) this.checkRights();
    else if (count > 0) {
      this.#batch = (await this.#source.next?.(signal)) ?? [];
      this.#batchBytes = undefined;
    }
    let rows = this.#batch;
    if (count >= rows.length) this.#batch = [];
    else {
      this.#batch = cellsOf(rows);
      rows = this.#batch.splice(0, count);
    }
    this.position += rows.length;
    return rows;
  }

  /** Returns all rows that are left, or undefined if some may have to be fetched. */
  takeRest(signal: AbortSignal): RowList | undefined {
    if (this.#source.next !== undefined) return undefined;
    signal.throwIfAborted();
    const rows = this.#batch;
    if (rows.length > 0) this.checkRights();
    this.#batch = [];
    this.position += rows.length;
    return rows;
  }

  /** Skips up to `count` rows, and returns how many it has skipped. */
  async skip(count: number, signal: AbortSignal): Promise<number> {
    const start = this.position;
    while ((await this.takeAsIs(start + count - this.position, signal)).length > 0);
    return this.position - start;
  }

  checkRights(): void {
    this.#source.checkRights?.();
  }

  close(): void {
    this.#source.close?.();
  }
}

export function sizeOf(cells: readonly Cell[]): number {
  return cells.reduce((sum, cell) => sum + 32 + (cell?.length ?? 0), 0);
}

/**
 * Adds `offset` to the position of a `SqlError`. The position then refers to the whole query text, not to one statement
 * in it. Without an offset, the client has not written the statement, and the position is dropped.
 */
export function shifted(error: unknown, offset: number | undefined): unknown {
  if (!(error instanceof SqlError) || error.fault.position === undefined) return error;
  return new SqlError({ ...error.fault, position: offset === undefined ? offset : error.fault.position + offset });
}

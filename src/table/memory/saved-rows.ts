import type { Holding, User, WorkingMemory } from '../../runtime/working-memory.ts';

/** The memory of a saved row besides its key and value. */
const rowBytes = 256;

/**
 * A stack of the old states of rows that have changed before a reader came to them. They count in working memory. If
 * that runs short, the stack may be emptied, and `onLost` is called. The reader must call `clear` when it ends.
 */
export class SavedRows<Row> {
  readonly #holding: Holding;
  #saved: ({ readonly row: Row; readonly bytes: number } | undefined)[] = [];

  constructor(account: WorkingMemory, onLost: () => void, user?: User) {
    const giveWay = (): void => {
      this.clear();
      onLost();
    };
    this.#holding = account.open('saved_rows', { user: () => user, giveWay });
  }

  get bytes(): number {
    return this.#holding.bytes;
  }

  get last(): Row | undefined {
    return this.#saved.at(-1)?.row;
  }

  /** Saves a row whose key and value have `length` bytes, and returns its index. */
  push(row: Row, length: number): number {
    this.#holding.add(rowBytes + length);
    return this.#saved.push({ row, bytes: rowBytes + length }) - 1;
  }

  /** Removes and returns the row at an index, by default the last. The other rows keep their indexes. */
  take(index = this.#saved.length - 1): Row | undefined {
    const saved = this.#saved[index];
    if (saved === undefined) return undefined;
    this.#saved[index] = undefined;
    while (this.#saved.length > 0 && this.#saved.at(-1) === undefined) this.#saved.pop();
    this.#holding.add(-saved.bytes);
    return saved.row;
  }

  clear(): void {
    this.#saved = [];
    this.#holding.release();
  }
}

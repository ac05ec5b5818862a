import type { Path } from '../../formats/documents/path.ts';
import { type Expr, hasSearch } from '../../query/expr.ts';
import type { InnerPath } from '../../query/named-view.ts';
import type { Walk } from '../index/walk.ts';
import type { View } from '../view.ts';
import { type Column, pageBits, pageRows } from './column.ts';

import { Block, type RowPages } from './row-pages.ts';
import { ColumnTest, type Selector, selectorFor } from './selection.ts';

/** Receives the rows that a scan of columns has found to match the query's filter. */
export interface Taker {
  /**
   * Consumes a block of matching rows, using only their values in the columns. Some rows may have to be read one by one
   * instead. It moves those to the front of `block.offsets`, and returns their number.
   */
  take(block: Block): number;
  /** Reports how many rows of a block were handled from the columns alone, without reading the rows. */
  passed(rows: number): void;
  /**
   * Charges units of work to the query's time budget for this turn of the event loop. Returns false if the budget is
   * used up, so that the scan must pause.
   */
  spend(units: number): boolean;
  nowMs(): number;
  /**
   * Rules out rows by their bytes, once the scan has stopped using columns. It examines the ids from `from` on, up to
   * `to` at most, and adds those that may match to `left`. Returns the first id that it has not examined.
   */
  readonly sift?: ((from: number, to: number, left: number[]) => number) | undefined;
}

/** The members of `Columns` that a scan uses. */
interface ColumnCache {
  readonly all: readonly Column[];
  has(rowPages: RowPages): boolean;
  grown(used: readonly Column[]): void;
}

/** A scan handles rows in blocks. The column values that it reads for one block may have this many bytes together. */
const blockBytesMax = 256 * 1024;
/**
 * At most this many text searches run on whole dictionary chunks, because each needs a byte per dictionary entry.
 * Further searches test entries one by one.
 */
const searchesMax = 16;
/** The cost of scanning one block of rows in the columns, in units of `WorkBudget`. */
const blockUnits = 8 * pageRows;
/** Reading one matching row without columns takes about as long as scanning this many rows with columns. */
const rowsPerMatch = 3;
/** A prime above any number of pages. Stepping by it, modulo the number of pages, visits each page once. */
const pageStep = 2_654_435_761;
const block = new Block();

/** One query's use of columns. If a column is dropped meanwhile, the query examines the remaining rows one by one. */
export class ColumnScan {
  /**
   * Whether the columns are far from complete: the scan has had to decode many rows, and has not finished filling them.
   */
  isBuilding = false;
  /**
   * How many more rows of plain JSON the scan may decode into columns. At 0, it stops using columns, because testing
   * the stored JSON directly is faster for a query with few matches. Columns pay off for matching rows, so each match
   * raises this budget.
   */
  storedRowsLeft = Number.POSITIVE_INFINITY;
  readonly used: readonly Column[];
  readonly #columns: ColumnCache;
  readonly #rowPages: RowPages;
  readonly #selector: Selector;
  /**
   * Whether the columns can evaluate only a part of the query's filter, because the filter has a `$search`. Each row
   * that passes that part must then still be read and tested in full.
   */
  readonly #isPartial: boolean;
  readonly #tests: ColumnTest[] = [];
  /**
   * The columns that the scan reads for each row, to estimate the bytes per row. A column appears once for each test or
   * result field that uses it.
   */
  readonly #read: readonly Column[];
  /** The columns whose paths lead inside a field of the query's named view. They must hold no value that it hides. */
  readonly #inner: readonly { readonly column: Column; readonly shownDepth: number }[];

  /**
   * `read` lists the fields that the query reads from each match. `used` must have a column for each of them, and for
   * each field of `where`.
   */
  constructor(
    columns: ColumnCache,
    rowPages: RowPages,
    used: readonly Column[],
    where: Expr,
    read: readonly Path[],
    inner: readonly InnerPath[],
  ) {
    this.used = used;
    this.#columns = columns;
    this.#rowPages = rowPages;
    this.#isPartial = hasSearch(where);
    this.#selector = selectorFor(where, (test) => {
      this.#tests.push(new ColumnTest(test, this.columnOf(test.path)));
      return this.#tests.at(-1)!;
    });
    this.#read = [...this.#tests.map(({ column }) => column), ...read.map((path) => this.columnOf(path))];
    this.#inner = inner.flatMap(({ path, shownDepth }) =>
      used.filter((column) => column.path.name === path.name).map((column) => ({ column, shownDepth })),
    );
  }

  get isUsable(): boolean {
    return (
      this.storedRowsLeft > 0 &&
      this.#columns.has(this.#rowPages) &&
      !this.#needsRows() &&
      !this.used.some(({ isDropped }) => isDropped)
    );
  }

  #needsRows(): boolean {
    return (
      this.#tests.some(({ needsRows }) => needsRows) ||
      this.#inner.some(({ column, shownDepth }) => column.dottedDepth < shownDepth)
    );
  }

  columnOf({ name }: Path): Column {
    return this.used.find(({ path }) => path.name === name)!;
  }

  /**
   * Tests one unexpired row against the filter, using only the columns. Returns a block that contains the row if it
   * matches, and an empty block if it does not. Returns undefined if the columns cannot tell, so that the caller has to
   * read the row.
   */
  one(id: number): Block | undefined {
    if (!this.#fill(id, id + 1, Number.NEGATIVE_INFINITY) || block.count === 0) return undefined;
    block.count = this.#selector.select(block.page, block.offsets, 1);
    return this.#isPartial && block.count > 0 ? undefined : block;
  }

  /**
   * Returns a resumable function that scans the view's rows with ids below `idEnd`. It filters blocks of rows by their
   * values in the columns, and gives the matches to `taker`. A row that the filter or `taker` cannot handle from the
   * columns alone goes to the function's callback, which reads the row itself.
   *
   * The scan visits rows in a shuffled order, because ids often rise with the field that a query sorts by. In id order,
   * a query for the top N rows would have to replace one of its N candidates at every row.
   */
  walk(idEnd: number, view: View, taker: Taker): Walk {
    const pages = Math.ceil(idEnd / pageRows);
    const searches = this.#tests.filter((test) => test.hasSearch).slice(0, searchesMax);
    let donePages = 0;
    let from = 0;
    let to = 0;
    let decoded = 0;
    let left: number[] = [];
    let hasSkipped = false;
    return (examine) => {
      do {
        while (left.length > 0) if (!examine(left.pop()!)) return false;
        if (this.isUsable && searches.some((test) => test.searchSome())) {
          this.#columns.grown(this.used);
          continue;
        }
        if (from === to) {
          if (donePages === pages) return this.#end(hasSkipped);
          from = ((donePages++ * pageStep) % pages) << pageBits;
          to = Math.min(idEnd, from + pageRows);
        }
        const decodedBefore = this.#rowPages.decoded;
        const end = Math.min(to, from + this.#rowsPerBlock(from >>> pageBits));
        const flags =
          view.hasAllRows || !this.isUsable ? undefined : this.#rowPages.hiddenRows.flagsOf(view, from, end);
        hasSkipped ||= flags !== undefined;
        if (this.#fill(from, end, taker.nowMs(), flags)) {
          left = this.#take(taker);
          from = block.end;
        } else if (taker.sift !== undefined) from = taker.sift(from, to, left);
        else {
          for (let id = to - 1; id >= from; id -= 1) left.push(id);
          from = to;
        }
        decoded += this.#rowPages.decoded - decodedBefore;
        const isFarBehind = decoded > 0 && this.used.some(({ isBuilt }) => !isBuilt || decoded > pageRows);
        this.isBuilding = this.storedRowsLeft <= 0 || (this.isUsable && isFarBehind);
      } while (taker.spend(blockUnits));
      return false;
    };
  }

  #end(hasSkipped: boolean): true {
    if (this.isUsable && !hasSkipped) for (const column of this.used) column.isBuilt = true;
    this.isBuilding = this.storedRowsLeft <= 0;
    this.#columns.grown(this.used);
    return true;
  }

  /**
   * Lists the rows with ids from `from` up to `to` in the shared variable `block`, and decodes those that the columns
   * lack. It does not apply the filter. Returns false if the scan can no longer use the columns, for example because
   * one was dropped.
   */
  #fill(from: number, to: number, nowMs: number, flags?: Buffer): boolean {
    if (!this.isUsable) return false;
    const rowPages = this.#rowPages;
    const { bytes, decoded, decoder } = rowPages;
    const { rowsAsStored } = decoder;
    rowPages.fill(block, from, to, this.used, this.#columns.all, nowMs, flags);
    this.storedRowsLeft -= decoder.rowsAsStored - rowsAsStored;
    if (to - from > 1 || rowPages.decoded !== decoded || rowPages.bytes !== bytes) this.#columns.grown(this.used);
    return !this.#needsRows();
  }

  #rowsPerBlock(page: number): number {
    let bytes = 1;
    for (const { pages } of this.#read) bytes += pages[page]?.longest ?? 0;
    return Math.ceil(blockBytesMax / bytes);
  }

  /**
   * Filters the current batch of rows (`block`) by their values in the columns, and gives the matches to `taker`.
   * Returns the ids of the rows that the query still has to read one by one, as a stack to pop. These are rows that the
   * columns lack, rows that still need a `$search`, and matches that `taker` could not handle.
   */
  #take(taker: Taker): number[] {
    const { page, offsets, count, others } = block;
    // Skip an empty block. Testing numbers needs `Column.areNumbersTyped`, which a column without rows may not know
    // yet.
    if (count > 0) block.count = this.#selector.select(page, offsets, count);
    if (!this.#isPartial && this.storedRowsLeft > 0) this.storedRowsLeft += rowsPerMatch * block.count;
    const leftCount = block.count === 0 || this.#isPartial ? block.count : taker.take(block);
    taker.passed(count - leftCount);
    const left: number[] = [];
    for (let i = 0, random = 1; i < leftCount; i += 1) {
      random = (random * 48_271) % 0x7fffffff;
      const id = (page << pageBits) + offsets[i]!;
      const other = random % (i + 1);
      left.push(other === i ? id : left[other]!);
      left[other] = id;
    }
    for (let i = others.length - 1; i >= 0; i -= 1) left.push(others[i]!);
    return left;
  }
}

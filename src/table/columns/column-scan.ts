import { type Expr, hasSearch } from '../../formats/query/expr.ts';
import type { Path } from '../../formats/query/path.ts';
import type { Walk } from '../index/walk.ts';
import type { View } from '../view.ts';
import { type Column, pageBits, pageRows } from './column.ts';

import { Block, type RowPages } from './row-pages.ts';
import { ColumnTest, type Selector, selectorFor } from './selection.ts';

/** What a walk does with the rows that match. */
export interface Taker {
  /** Returns how many rows it has left at the front of `block.offsets`, to be examined one by one. */
  take(block: Block): number;
  /** Is told how many rows of a block are done with. */
  passed(rows: number): void;
  /** See `WorkBudget`. */
  spend(units: number): boolean;
  nowMs(): number;
}

/** What a scan needs of `Columns`. */
interface ColumnCache {
  readonly all: readonly Column[];
  has(rowPages: RowPages): boolean;
  grown(used: readonly Column[]): void;
}

/** The values that the loops of one block read may have so many bytes. */
const blockBytesMax = 256 * 1024;
/** Each of these takes a byte for each entry of a dictionary. Further searches judge entries one by one. */
const searchesMax = 16;
/** The work on one block of cells. */
const blockUnits = 8 * pageRows;
/** Without columns, a match takes about as long as so many rows take with them. */
const rowsPerMatch = 3;
/** A prime above all numbers of pages. Its multiples come to each page once. */
const pageStep = 2_654_435_761;
const block = new Block();

/** One query's use of columns. If one is dropped meanwhile, the remaining rows are left to be examined. */
export class ColumnScan {
  /** Whether a walk has had to decode many rows, and has not come to the end of that. */
  isBuilding = false;
  /** It gives up once it has decoded so many rows that are stored as JSON. Each match allows `rowsPerMatch` more. */
  storedRowsLeft = Number.POSITIVE_INFINITY;
  readonly used: readonly Column[];
  readonly #columns: ColumnCache;
  readonly #rowPages: RowPages;
  readonly #selector: Selector;
  /** Whether the selector only narrows the rows, which then have to be examined. */
  readonly #isPartial: boolean;
  readonly #tests: ColumnTest[] = [];
  /** A column is here as often as a block may read it. */
  readonly #read: readonly Column[];

  /** `read`: the fields that are read of each match. `used` has a column for these, and for those of `where`. */
  constructor(columns: ColumnCache, rowPages: RowPages, used: readonly Column[], where: Expr, read: readonly Path[]) {
    this.used = used;
    this.#columns = columns;
    this.#rowPages = rowPages;
    this.#isPartial = hasSearch(where);
    this.#selector = selectorFor(where, (test) => {
      this.#tests.push(new ColumnTest(test, this.columnOf(test.path)));
      return this.#tests.at(-1)!;
    });
    this.#read = [...this.#tests.map(({ column }) => column), ...read.map((path) => this.columnOf(path))];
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
    return this.#tests.some(({ needsRows }) => needsRows);
  }

  columnOf({ name }: Path): Column {
    return this.used.find(({ path }) => path.name === name)!;
  }

  /** For a row that has not expired: a block that has it if it matches. undefined: the row has to be examined. */
  one(id: number): Block | undefined {
    if (!this.#fill(id, id + 1, Number.NEGATIVE_INFINITY) || block.count === 0) return undefined;
    block.count = this.#selector.select(block.page, block.offsets, 1);
    return this.#isPartial && block.count > 0 ? undefined : block;
  }

  /**
   * Goes through the view's ids below `idEnd` block by block, and examines only the rows that cells or the taker have left. Pages and rows come
   * in a mixed order, since ids often rise with a field, and each row would then displace another from the top of a sort.
   */
  walk(idEnd: number, view: View, taker: Taker): Walk {
    const pages = Math.ceil(idEnd / pageRows);
    const searches = this.#tests.filter((test) => test.hasSearch).slice(0, searchesMax);
    let [donePages, from, to, decoded] = [0, 0, 0, 0];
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
        } else {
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

  /** Returns false if the columns are gone, or cannot judge the filter. */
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
    const rows = Math.ceil(blockBytesMax / bytes);
    // Sets of ids are quicker with whole bytes.
    return rows < 8 ? rows : rows - (rows % 8);
  }

  /** Returns the ids to examine, from the last one on. */
  #take(taker: Taker): number[] {
    const { page, offsets, count, others } = block;
    // Without a row, a column may not know yet whether its numbers have a schema.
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

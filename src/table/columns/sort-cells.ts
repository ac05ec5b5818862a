import { missing, openBracket } from '../../formats/json/bytes.ts';
import { numberText } from '../../formats/sort-text.ts';
import { nearestOf } from '../../query/groups/value-texts.ts';
import type { Order, Place } from '../../query/order.ts';
import { sortTextAt } from '../../query/sort-values.ts';
import { withRoomFor } from '../../runtime/with-room.ts';
import { type Cells, type Column, noCodes } from './column.ts';
import type { ColumnScan } from './column-scan.ts';
import { codes, isShared } from './dictionary.ts';
import { between } from './loops.ts';
import type { Block } from './row-pages.ts';

/**
 * Computes where rows belong in a query's sort order. It uses the values cached in columns, so the rows need not be
 * decoded again.
 */
export class SortCells {
  readonly #order: Order;
  readonly #columns: readonly Column[];
  readonly #after: Place | undefined;
  #bound: Place | undefined;
  /**
   * The lowest and highest value that the first sort field can have on the result's page. These four fields hold each
   * bound twice: as an order-preserving string, and as a double. A string is undefined if its bound is not known.
   */
  #lowText: string | undefined;
  #highText: string | undefined;
  #low = 0;
  #high = 0;
  /**
   * Caches which of the column's distinct values are too low or too high for the page of results. `#isOutside[code]` is
   * 1 if the value with that dictionary code sorts before the request's cursor, or after the last row of an already
   * full page. These bounds only tighten, so the cache never becomes stale.
   */
  #isOutside = new Uint8Array(0);
  /** The latest time of a record that was found to be too low, and the earliest that was found to be too high. */
  #tooEarlyMs = Number.NEGATIVE_INFINITY;
  #tooLateMs = Number.POSITIVE_INFINITY;

  constructor(scan: ColumnScan, order: Order, after: Place | undefined) {
    this.#order = order;
    this.#columns = order.fields.map(({ path }) => scan.columnOf(path));
    this.#after = after;
    this.#narrow(undefined);
  }

  /**
   * Filters out rows that cannot be in the result, because they sort before its cursor or after `bound`. It checks only
   * the first sort field. It moves the remaining rows to the front of the block, and returns their number.
   */
  select({ page, offsets, count }: Block, bound: Place | undefined): number {
    if (this.#columns.length === 0 || (bound ?? this.#after) === undefined) return count;
    if (bound !== this.#bound) this.#narrow(bound);
    const cells = this.#columns[0]!.pages[page]!;
    const { numbers, codes: byOffset } = cells;
    const low = this.#low;
    const high = this.#high;
    if (byOffset === noCodes) return between(numbers, low, high, offsets, count);
    let kept = 0;
    for (let i = 0; i < count; i += 1) {
      const offset = offsets[i]!;
      const code = byOffset[offset]!;
      const isOutside =
        code === codes.number ? numbers[offset]! < low || numbers[offset]! > high : this.#excludes(cells, offset);
      if (!isOutside) offsets[kept++] = offset;
    }
    return kept;
  }

  /**
   * Returns the place of the block's first row in the query's sort order. `key` is the row's key, which breaks ties.
   * Returns undefined if a sort field holds an array; the caller then has to read the row.
   */
  placeOf({ page, offsets }: Block, key: string): Place | undefined {
    const texts: string[] = [];
    for (const column of this.#columns) {
      const text = textOf(column, column.pages[page]!, offsets[0]!);
      if (text === undefined) return undefined;
      texts.push(text);
    }
    return this.#order.placeOfTexts(texts, key);
  }

  #narrow(bound: Place | undefined): void {
    this.#bound = bound;
    const [low, high] = this.#order.fields[0]?.isDescending ? [bound, this.#after] : [this.#after, bound];
    this.#lowText = low?.first;
    this.#highText = high?.first;
    this.#low = (low && nearestOf(low.first)) ?? Number.NEGATIVE_INFINITY;
    this.#high = (high && nearestOf(high.first)) ?? Number.POSITIVE_INFINITY;
  }

  #excludes(cells: Cells, offset: number): boolean {
    const code = cells.codes[offset]!;
    if (code < this.#isOutside.length && this.#isOutside[code] === 1) return true;
    const timeMs = code === codes.time ? cells.moments![offset]! : Number.NaN;
    if (timeMs <= this.#tooEarlyMs || timeMs >= this.#tooLateMs) return true;
    const text = textOf(this.#columns[0]!, cells, offset);
    if (text === undefined || (text >= (this.#lowText ?? text) && text <= (this.#highText ?? text))) return false;
    if (code === codes.time && text < (this.#lowText ?? text)) this.#tooEarlyMs = timeMs;
    else if (code === codes.time) this.#tooLateMs = timeMs;
    if (!isShared(code)) return true;
    this.#isOutside = withRoomFor(code, this.#isOutside);
    this.#isOutside[code] = 1;
    return true;
  }
}

/** Returns a cell's value as an order-preserving string, or undefined if the value is an array. */
function textOf(column: Column, cells: Cells, offset: number): string | undefined {
  if (cells.codes[offset] === codes.number) return numberText(String(cells.numbers[offset]));
  const { document, at } = column.read(cells, offset);
  return at !== missing && document.bytes[at] === openBracket ? undefined : sortTextAt(document, at);
}

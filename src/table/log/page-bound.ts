import { kindAt, kinds } from '../../formats/documents/value-text.ts';
import { missing } from '../../formats/json/bytes.ts';
import type { SortField } from '../../query/order.ts';
import { sortTextAt } from '../../query/sort-values.ts';
import { codes } from '../columns/dictionary.ts';
import type { Best } from '../execute/sinks/best.ts';
import type { BlockColumn } from './block-column.ts';

/** Tells by the first field of a sort which matches come after a full page, so that their rows need not be made. */
export class PageBound {
  readonly field: SortField;
  readonly #best: Best;
  /**
   * The first number and the first timestamp that are known to come after the page, negated if the sort descends. The
   * page's end only moves forward, so all later ones come after it too.
   */
  readonly #known = new Float64Array(2).fill(Number.NaN);

  constructor(field: SortField, best: Best) {
    this.field = field;
    this.#best = best;
  }

  /** The row's cell must have been filled. */
  excludes(column: BlockColumn, row: number): boolean {
    const { bound } = this.#best;
    if (bound === undefined) return false;
    const { isDescending, path } = this.field;
    const { cells } = column;
    const code = cells.codes[row];
    const value = code === codes.number ? cells.numbers[row]! : code === codes.time ? cells.moments![row]! : Number.NaN;
    const rank = isDescending ? -value : value;
    const slot = Number(code === codes.time);
    if (rank >= this.#known[slot]!) return true;
    const { document, at, depth } = code === codes.number ? column.reach(row) : column.read(cells, row);
    if (at !== missing && (depth < path.parts.length || kindAt(document, at) === kinds.array)) return false;
    const text = sortTextAt(document, at);
    const isBeyond = isDescending ? text < bound.first : text > bound.first;
    if (isBeyond && !Number.isNaN(rank)) this.#known[slot] = rank;
    return isBeyond;
  }
}

import type { EntryCursor } from '../../../store/entry-layout.ts';
import type { Rows } from '../../../store/rows.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import type { Block } from '../../columns/row-pages.ts';
import { SortCells } from '../../columns/sort-cells.ts';
import type { FieldIndexes } from '../../index/field-indexes.ts';
import { compareKey } from '../../index/walk.ts';
import type { ViewedQuery } from '../../view.ts';
import { pageBytesMax, type QueryEntry, type QueryFacts, type QueryResult } from '../result.ts';
import { Ranking } from './ranking.ts';
import type { Keyed, Sink } from './sink.ts';

/** Gives the key, the value and the size of a match. */
type MatchReader = (id: number) => Pick<EntryCursor, 'copyKey' | 'copy' | 'bytes'>;

/** Makes a page of the first matches in a store, and spares the decoding of those that indexes or columns can rank. */
export class PageSink extends Ranking implements Sink<QueryResult> {
  readonly #query: ViewedQuery;
  readonly #read: MatchReader;
  readonly #rows: Rows | undefined;
  #sortCells: SortCells | undefined;

  /** Pass `rows` if the ids of the matches are those of the store. */
  constructor(query: ViewedQuery, read: MatchReader, rows?: Rows) {
    super(query, query.view.hidesRows);
    this.#query = query;
    this.#read = read;
    this.#rows = rows;
  }

  wants(entry: EntryCursor): boolean {
    const { after } = this.#query;
    const { bound } = this.best;
    if (this.paths.length > 0) return true;
    return (
      (bound === undefined || compareKey(entry, bound.text) <= 0) &&
      (after === undefined || compareKey(entry, after.text) > 0)
    );
  }

  addIndexed(id: number, row: EntryCursor, first: string, indexes: FieldIndexes): boolean {
    const place = this.#query.order.placeOfTexts(this.paths.length === 0 ? [] : [first], row.keyText);
    return !this.best.admits(place) || (indexes.isSurelyDocument(id, row) && this.addAt(id, place));
  }

  addCells(scan: ColumnScan, block: Block, only?: Keyed): number {
    this.#sortCells ??= new SortCells(scan, this.#query.order, this.#query.after);
    const count = this.#sortCells.select(block, this.best.bound);
    const place = only && count > 0 ? this.#sortCells.placeOf(block, only.keyText) : undefined;
    if (place === undefined) return count;
    if (this.best.admits(place)) this.addAt(block.start, place);
    return 0;
  }

  remove(id: number): void {
    this.best.remove(id);
  }

  /**
   * Builds the page by copying matches until they reach `pageBytesMax`. The query's `pinned`, if any, gets the rest.
   */
  result({ index, examined, notJson, undecodedField, positions }: QueryFacts): QueryResult {
    const { pinned } = this.#query;
    const entries: QueryEntry[] = [];
    const sorted = this.best.sorted();
    let after = this.best.bound;
    let bytes = 0;
    for (const [id, place] of sorted) {
      if (bytes >= pageBytesMax) {
        if (pinned === undefined || this.#rows === undefined) after = entries.at(-1)![2];
        else pinned.pin(this.#rows, sorted.slice(entries.length));
        break;
      }
      const entry = this.#read(id);
      entries.push([entry.copyKey(), entry.copy(), place]);
      bytes += entry.bytes;
    }
    const horizon = this.best.beyond;
    return { entries, after, horizon, count: undefined, index, examined, notJson, undecodedField, positions };
  }
}

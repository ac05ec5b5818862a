import { isJson } from '../../../formats/documents/documents.ts';
import type { Path } from '../../../formats/documents/path.ts';
import type { Document } from '../../../formats/json/bytes.ts';
import type { Place } from '../../../query/order.ts';
import type { EntryCursor } from '../../../store/entry-layout.ts';
import type { Rows } from '../../../store/rows.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import type { Block } from '../../columns/row-pages.ts';
import { SortCells } from '../../columns/sort-cells.ts';
import type { FieldIndexes } from '../../index/field-indexes.ts';
import { compareKey } from '../../index/walk.ts';
import type { ViewedQuery } from '../../view.ts';
import { pageBytesMax, type QueryEntry, type QueryFacts, type QueryResult } from '../result.ts';
import { Best } from './best.ts';
import type { Keyed, Sink } from './sink.ts';

/** The approximate memory that one match's place in the sort order (`Place`) takes, besides its text. */
const placeBytes = 120;

/** Gives the key, the value and the size of a match. */
type MatchReader = (id: number) => Pick<EntryCursor, 'copyKey' | 'copy' | 'bytes'>;

/** Finds the first matches in the order of the query. */
export class PageSink implements Sink<QueryResult> {
  readonly best: Best;
  readonly paths: readonly Path[];
  readonly #query: ViewedQuery;
  readonly #read: MatchReader;
  readonly #rows: Rows | undefined;
  #sortCells: SortCells | undefined;
  #textLengthMax = 0;

  /** Pass `rows` if the ids of the matches are those of the store. */
  constructor(query: ViewedQuery, read: MatchReader, rows?: Rows) {
    this.best = new Best(query.limit, query.after);
    this.paths = query.order.fields.map(({ path }) => path);
    this.#query = query;
    this.#read = read;
    this.#rows = rows;
  }

  get bytes(): number {
    return this.best.size * (placeBytes + 2 * this.#textLengthMax);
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

  add(id: number, document: Document, row: Keyed): boolean {
    const { order, view } = this.#query;
    const { bound } = this.best;
    const [field] = order.fields;
    const first = field?.textOf(document) ?? '';
    const isBeyond = bound !== undefined && (field?.isDescending ? first < bound.first : first > bound.first);
    const place = isBeyond ? undefined : order.placeOf(document, row.keyText, first);
    // Returning false counts the row in the result's `notJson`. A row that does not get onto the page normally skips
    // that check, so the count depends on the order in which rows are read. That order may depend on rows that are
    // hidden from the client. So always check the row if the client may see only some rows (`hidesRows`).
    if (place === undefined || !this.best.admits(place)) return !view.hidesRows || isJson(document);
    return isJson(document) && this.#add(id, place);
  }

  addIndexed(id: number, row: EntryCursor, first: string, indexes: FieldIndexes): boolean {
    const place = this.#query.order.placeOfTexts(this.paths.length === 0 ? [] : [first], row.keyText);
    return !this.best.admits(place) || (indexes.isSurelyDocument(id, row) && this.#add(id, place));
  }

  addCells(scan: ColumnScan, block: Block, only?: Keyed): number {
    this.#sortCells ??= new SortCells(scan, this.#query.order, this.#query.after);
    const count = this.#sortCells.select(block, this.best.bound);
    const place = only && count > 0 ? this.#sortCells.placeOf(block, only.keyText) : undefined;
    if (place === undefined) return count;
    if (this.best.admits(place)) this.#add(block.start, place);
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

  #add(id: number, place: Place): true {
    this.#textLengthMax = Math.max(this.#textLengthMax, place.text.length);
    this.best.add(id, place);
    return true;
  }
}

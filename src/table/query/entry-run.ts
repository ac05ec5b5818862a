import type { Document } from '../../formats/json/bytes.ts';
import { isJson } from '../../formats/query/documents.ts';
import type { Place } from '../../formats/query/order.ts';
import type { Path } from '../../formats/query/path.ts';
import type { Query } from '../../formats/query/query.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { pageBits } from '../columns/column.ts';
import type { ColumnScan } from '../columns/column-scan.ts';
import type { Block } from '../columns/row-pages.ts';
import { SortCells } from '../columns/sort-cells.ts';
import { Best, Counted } from './best.ts';
import type { Plan } from './plan.ts';
import { pageBytesMax, type QueryFacts, type QueryParts, type QueryResult, QueryRun } from './query-run.ts';
import { compareKey, type Walk, walksOf } from './walks.ts';

/** Finds a page of entries, or counts them. The result is that of the moment at which it ends: keys that change meanwhile are examined again. */
export class EntryRun extends QueryRun<QueryResult> {
  readonly #best: Best;
  readonly #counted: Counted | undefined;
  /** Ids to examine again, because they have changed, the indexes are behind with them, or their schema was missing. */
  readonly #again = new Set<number>();
  #sortCells: SortCells | undefined;

  constructor(parts: QueryParts, query: Query) {
    super(parts, query);
    this.#best = new Best(query.limit);
    this.#counted = query.isCount ? new Counted() : undefined;
  }

  protected get read(): readonly Path[] {
    return this.query.order.fields.map(({ path }) => path);
  }

  protected readonly visit = (id: number, first?: string): boolean => this.examine(id, first);

  protected walksOf(plan: Plan | undefined): Walk[] {
    const { rows, indexes, paging } = this.parts;
    if (this.isPaging) for (const id of paging!.changed) this.#again.add(id);
    if (indexes.backlog.size > 0) for (const id of indexes.backlog.ids) this.#again.add(id);
    return walksOf(this.query, plan, rows, this.#best, this);
  }

  protected mayCount(entry: EntryCursor): boolean {
    const { order, after } = this.query;
    const { bound } = this.#best;
    if (order.fields.length > 0) return true;
    return (
      (bound === undefined || compareKey(entry, bound.text) <= 0) &&
      (after === undefined || compareKey(entry, after.text) > 0)
    );
  }

  protected keep(id: number, document: Document, entry: Pick<EntryCursor, 'keyText'>): void {
    const { order } = this.query;
    const { bound } = this.#best;
    const [field] = order.fields;
    let place: Place | undefined;
    if (this.#counted === undefined) {
      const first = field?.textOf(document) ?? '';
      if (bound !== undefined && (field?.isDescending ? first < bound.first : first > bound.first)) return;
      place = order.placeOf(document, entry.keyText, first);
      if (!this.#isOnPage(place)) return;
    }
    if (!isJson(document)) this.notJson += 1;
    else if (place === undefined) this.#counted!.add(id);
    else this.#best.add(id, place);
  }

  protected keepDecided(id: number, entry: EntryCursor, first: string): boolean {
    const { order } = this.query;
    const place = this.#counted
      ? undefined
      : order.placeOfTexts(order.fields.length === 0 ? [] : [first], entry.keyText);
    if (place !== undefined && !this.#isOnPage(place)) return true;
    if (!this.parts.indexes.isSurelyDocument(id, entry)) return false;
    if (place === undefined) this.#counted!.add(id);
    else this.#best.add(id, place);
    return true;
  }

  protected takeAll(scan: ColumnScan, block: Block): number {
    const counted = this.#counted;
    if (counted === undefined) {
      this.#sortCells ??= new SortCells(scan, this.query.order, this.query.after);
      return this.#sortCells.select(block, this.#best.bound);
    }
    const { page, offsets, count } = block;
    for (let i = 0; i < count; i += 1) counted.add((page << pageBits) + offsets[i]!);
    return 0;
  }

  protected takeOne(scan: ColumnScan, block: Block, id: number): boolean {
    if (this.takeAll(scan, block) === 0) return true;
    const place = this.#sortCells!.placeOf(block, this.parts.rows.valueOf(id)!.keyText);
    if (place !== undefined && this.#isOnPage(place)) this.#best.add(id, place);
    return place !== undefined;
  }

  protected putOff(id: number): void {
    this.#again.add(id);
  }

  protected changing(id: number): void {
    this.#again.add(id);
  }

  protected catchUp(): boolean {
    for (const id of this.#again) {
      this.#again.delete(id);
      (this.#counted ?? this.#best).remove(id);
      if (!this.examine(id)) return false;
    }
    return true;
  }

  protected resultWith({ index, examined, notJson }: QueryFacts): QueryResult {
    const { rows, positions } = this.parts;
    const entries: QueryResult['entries'][number][] = [];
    const sorted = this.#best.sorted();
    let after = this.#best.bound;
    let bytes = 0;
    for (const [id, place] of sorted) {
      if (bytes >= pageBytesMax) {
        after = entries.at(-1)![2];
        break;
      }
      const entry = rows.valueOf(id)!;
      entries.push([entry.copyKey(), entry.copy(), place]);
      bytes += entry.bytes;
    }
    const [horizon, count] = [this.#best.beyond, this.#counted?.count];
    return { entries, after, horizon, count, index, examined, notJson, positions: [...positions()] };
  }

  #isOnPage({ text }: Place): boolean {
    const { bound } = this.#best;
    const { after } = this.query;
    return (bound === undefined || text <= bound.text) && (after === undefined || text > after.text);
  }
}

import { isJson } from '../../../formats/documents/documents.ts';
import type { Document } from '../../../formats/json/bytes.ts';
import type { EntryCursor } from '../../../store/entry-layout.ts';
import { IdSet } from '../../../store/id-set.ts';
import { pageBits } from '../../columns/column.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import type { Block } from '../../columns/row-pages.ts';
import type { FieldIndexes } from '../../index/field-indexes.ts';
import type { QueryFacts, QueryResult } from '../result.ts';
import type { Sink } from './sink.ts';

/** Counts matches. It keeps a bit for each id, because a walk may come to a row twice. */
export class CountSink implements Sink<QueryResult> {
  readonly paths = [];
  #count = 0;
  readonly #ids = new IdSet();

  get bytes(): number {
    return this.#ids.bits.length;
  }

  add(id: number, document: Document): boolean {
    return isJson(document) && this.#add(id);
  }

  addIndexed(id: number, row: EntryCursor, _first: string, indexes: FieldIndexes): boolean {
    return indexes.isSurelyDocument(id, row) && this.#add(id);
  }

  addCells(_scan: ColumnScan, { page, offsets, count }: Block): number {
    for (let i = 0; i < count; i += 1) this.#add((page << pageBits) + offsets[i]!);
    return 0;
  }

  remove(id: number): void {
    if (this.#ids.delete(id)) this.#count -= 1;
  }

  result(facts: QueryFacts): QueryResult {
    return { entries: [], after: undefined, count: this.#count, ...facts };
  }

  #add(id: number): true {
    if (!this.#ids.has(id)) this.#count += 1;
    this.#ids.add(id);
    return true;
  }
}

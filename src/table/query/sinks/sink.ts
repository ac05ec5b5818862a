import type { Document } from '../../../formats/json/bytes.ts';
import type { Path } from '../../../formats/query/path.ts';
import type { EntryCursor } from '../../../store/entry-layout.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import type { Block } from '../../columns/row-pages.ts';
import type { FieldIndexes } from '../../index/field-indexes.ts';
import type { QueryFacts } from '../result.ts';
import type { Best } from './best.ts';

export type Keyed = Pick<EntryCursor, 'keyText'>;

/** Collects the matches of a query, which arrive in any order, and builds its result. All optional members except `remove` are only optimizations. */
export interface Sink<Result> {
  /** The fields that the sink reads from each match. */
  readonly paths: readonly Path[];
  /** Estimates the memory that the sink holds. */
  readonly bytes: number;
  /** The best matches so far, which let a walk end early. Only the sink for a page has them. */
  readonly best?: Best;
  /** Returns false if the key alone rules the row out. */
  wants?(entry: EntryCursor): boolean;
  /** Takes a row that has passed the filter. Returns false if the row turns out not to be JSON. */
  add(id: number, document: Document, row: Keyed): boolean;
  /**
   * Adds a row whose index entry proves a match. `first` is its first sort field's text. Returns false if the sink needs the document to verify
   * that it is JSON.
   */
  addIndexed?(id: number, row: EntryCursor, first: string, indexes: FieldIndexes): boolean;
  /**
   * Adds the block's rows, whose cells have passed the filter. Rows that it cannot add from cells go to the front of `block.offsets`, and it returns
   * their number. The caller examines those one by one. `only` is the row being examined, if the block has just that row.
   */
  addCells(scan: ColumnScan, block: Block, only?: Keyed): number;
  /** Removes a row that has changed. If a sink has this method, its result reflects the table at the end of the query, and otherwise at the beginning. */
  remove?(id: number): void;
  result(facts: QueryFacts): Result;
}

import type { Path } from '../../../formats/documents/path.ts';
import type { Document } from '../../../formats/json/bytes.ts';
import type { EntryCursor } from '../../../store/entry-layout.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import type { Block } from '../../columns/row-pages.ts';
import type { FieldIndexes } from '../../index/field-indexes.ts';
import type { QueryFacts } from '../result.ts';
import type { Best } from './best.ts';

export type Keyed = Pick<EntryCursor, 'keyText'>;

/**
 * Collects the matches of a query, which arrive in any order, and builds its result. All optional members except
 * `remove` are only optimizations.
 */
export interface Sink<Result> {
  /** The fields that the sink reads from each match. */
  readonly paths: readonly Path[];
  /** Estimates the memory that the sink holds. */
  readonly bytes: number;
  /**
   * The matches that are on the page so far. With them, a query can stop reading once no further row can get onto the
   * page. Counts and groups have none.
   */
  readonly best?: Best;
  /** Returns false if the key alone rules the row out. */
  wants?(entry: EntryCursor): boolean;
  /** Takes a row that has passed the filter. Returns false if the row turns out not to be JSON. */
  add(id: number, document: Document, row: Keyed): boolean;
  /**
   * Adds a row without decoding it, because its index entry proves that it matches. `first` is the row's encoded value
   * of the first sort field. Returns false if the row may not be valid JSON; the caller must then decode it.
   */
  addIndexed?(id: number, row: EntryCursor, first: string, indexes: FieldIndexes): boolean;
  /**
   * Adds a block of matching rows from their values cached in columns, without decoding them. Rows for which those
   * values are not enough are moved to the front of `block.offsets`. Returns their number; the caller must read these
   * rows one by one. If the block is a single row that the caller has at hand, `only` is that row.
   */
  addCells(scan: ColumnScan, block: Block, only?: Keyed): number;
  /**
   * Removes a row that has changed. If a sink has this method, its result reflects the table at the end of the query,
   * and otherwise at the beginning.
   */
  remove?(id: number): void;
  result(facts: QueryFacts): Result;
}

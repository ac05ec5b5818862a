import type { Document } from '../../../formats/json/bytes.ts';
import type { Path } from '../../../formats/query/path.ts';
import type { EntryCursor } from '../../../store/entry-layout.ts';
import type { ColumnScan } from '../../columns/column-scan.ts';
import type { Block } from '../../columns/row-pages.ts';
import type { FieldIndexes } from '../../index/field-indexes.ts';
import type { QueryFacts } from '../result.ts';
import type { Best } from './best.ts';

export type Keyed = Pick<EntryCursor, 'keyText'>;

/** Makes a result from the matches of a query, which come in any order. The optional members only save work, except `remove`. */
export interface Sink<Result> {
  /** The fields that it reads of each match. */
  readonly paths: readonly Path[];
  /** Estimates the memory that it holds. */
  readonly bytes: number;
  /** Only a page has this, and lets a walk end early. */
  readonly best?: Best;
  /** Returns false if the key alone rules the row out. */
  wants?(entry: EntryCursor): boolean;
  /** Takes a row that the filter has let pass. Returns false if it has found that the row is not JSON. */
  add(id: number, document: Document, row: Keyed): boolean;
  /** Takes a row that matches by its entry in an index, if it surely is JSON. Returns false if that needs the document. See `Walk` for `first`. */
  addIndexed?(id: number, row: EntryCursor, first: string, indexes: FieldIndexes): boolean;
  /** Takes rows that match by their cells. See `Taker.take`. `only` is set if the block is that of one row, which is being examined. */
  addCells(scan: ColumnScan, block: Block, only?: Keyed): number;
  /** With this, the result is that of the moment at which the query ends, and else of its beginning. */
  remove?(id: number): void;
  result(facts: QueryFacts): Result;
}

import type { VectorPlan, Vectors } from '../../formats/vectors/vectors.ts';
import type { RecordSlices } from '../../kafka/log.ts';
import type { Candidate } from '../execute/row-matcher.ts';
import type { ViewedQuery } from '../view.ts';
import type { LogSource } from './source.ts';

export interface SinkTopic {
  readonly name: string;
  readonly source: LogSource;
  readonly query: ViewedQuery;
}

/** Consecutive records of one partition, with their vectors. Only the vectors outlast the sink's call. */
export interface LogBlock {
  readonly slices: RecordSlices;
  /** The index in `slices` of the vectors' first row. */
  readonly first: number;
  readonly decoded: Vectors;
  /**
   * The rows of the vectors that exist for the query and that no sieve has ruled out, in ascending order. Some may be
   * declined. The summaries describe no other rows.
   */
  readonly rows: Uint16Array;
  /** Returns a row as a table of records would store it. The result is valid until the next call. */
  load(row: number): Candidate & { readonly contentType: string | undefined };
  /** Gets the matches that a query's own sink takes. */
  readonly onMatch?: ((row: number) => void) | undefined;
}

export interface Taken {
  /** The number of matches among the rows that the sink has handled. */
  readonly matches: number;
  /** The rows that the query still has to examine one by one, in ascending order. */
  readonly left: readonly number[];
}

/** Takes the records of one topic a block at a time, and applies the query's filter itself. */
export interface VectorSink {
  /**
   * It may be replaced between two blocks. While it is undefined, the query examines records one by one. If it has no
   * paths and no summary, nothing is decoded, and all rows count as declined.
   */
  readonly plan: VectorPlan | undefined;
  /** The query waits for a promise. `plan` is the one by which the block was decoded, and may be an earlier one. */
  take(block: LogBlock, plan: VectorPlan): Taken | Promise<Taken>;
}

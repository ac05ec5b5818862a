import type { Columns } from '../columns/columns.ts';
import type { FieldIndexes } from '../index/field-indexes.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import { Allowance } from '../memory/allowance.ts';
import type { Basics } from '../parts.ts';
import { type Consistency, timed } from '../peers.ts';
import type { ConsistentReads } from '../read/consistent-reads.ts';
import { Scan, type ScanOptions } from '../read/scan.ts';
import type { ViewedQuery } from '../view.ts';
import { PagingIndex } from './paths/paging-index.ts';
import type { QueryResult } from './result.ts';
import { runAtOnce, runQuery } from './run.ts';
import type { QueryParts } from './search.ts';
import type { GroupsEnd } from './sinks/groups.ts';

export interface LocalQueriesOptions extends ScanOptions, Pick<Basics, 'format' | 'memory' | 'logger'> {
  readonly reads: ConsistentReads;
  readonly keys: KeyFinder | undefined;
  /** undefined: the table keeps no order, and so has no queries. */
  readonly indexes: FieldIndexes | undefined;
  readonly columns: Columns | undefined;
}

/** Answers queries from this node's memory, whatever part of the table that is. */
export class LocalQueries {
  readonly #options: LocalQueriesOptions;
  readonly #parts: QueryParts;

  constructor(options: LocalQueriesOptions) {
    const { store, replica, indexes, columns, keys, memory, clock } = options;
    const [rows, format] = [store.rows!, options.format.value];
    this.#options = options;
    this.#parts = {
      ...{ rows, format, columns, clock },
      indexes: indexes!,
      paging: indexes && new PagingIndex({ ...options, rows, indexes, format }),
      keys: keys?.values.areUnique ? undefined : keys,
      allowance: memory?.queries.local ?? new Allowance(),
      positions: () => replica.positions,
    };
  }

  async result(query: ViewedQuery, asked: Consistency, end?: GroupsEnd): Promise<QueryResult> {
    const consistency = timed(asked, this.#options);
    const { deadline } = consistency;
    const scan = new Scan(this.#options);
    const sorted = scan.sorted(undefined, deadline);
    if (sorted !== undefined) await sorted;
    if (consistency.level !== 'local') await this.#options.reads.reach(consistency);
    scan.check();
    return runQuery(this.#parts, query, deadline, end);
  }

  /** Returns undefined if the query would have to wait, or no index answers it. */
  resultAtOnce(query: ViewedQuery): QueryResult | undefined {
    const { replica, store } = this.#options;
    return replica.hasCaughtUp && store.isOrdered ? runAtOnce(this.#parts, query) : undefined;
  }
}

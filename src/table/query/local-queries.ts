import type { TableFormat } from '../../formats/format.ts';
import type { Query } from '../../formats/query/query.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Columns } from '../columns/columns.ts';
import type { FieldIndexes } from '../index/field-indexes.ts';
import type { Consistency } from '../peers.ts';
import type { ConsistentReads } from '../read/consistent-reads.ts';
import { Scan, type ScanOptions } from '../read/scan.ts';
import type { MemoryBudget } from '../replica/memory-budget.ts';
import type { KeyFinder } from '../rows/key-finder.ts';
import { EntryRun } from './entry-run.ts';
import { groupPage } from './group-page.ts';
import { type Grouped, GroupRun } from './group-run.ts';
import { PagingIndex } from './paging-index.ts';
import type { QueryParts, QueryResult } from './query-run.ts';

export interface LocalQueriesOptions extends ScanOptions {
  readonly format: TableFormat;
  readonly reads: ConsistentReads;
  readonly keys: KeyFinder | undefined;
  /** undefined: the table keeps no order, and so has no queries. */
  readonly indexes: FieldIndexes | undefined;
  readonly columns: Columns | undefined;
  readonly memory?: MemoryBudget | undefined;
  readonly logger: Logger;
}

/** Answers queries from this node's memory, whatever part of the table that is. With `partitions`, only values in those count. */
export class LocalQueries {
  readonly #options: LocalQueriesOptions;
  readonly #paging: PagingIndex | undefined;

  constructor(options: LocalQueriesOptions) {
    const { store, indexes, format } = options;
    this.#options = options;
    this.#paging = indexes && new PagingIndex({ ...options, rows: store.rows!, indexes, format: format.value });
  }

  async result(query: Query, consistency: Consistency, partitions?: ReadonlySet<number>): Promise<QueryResult> {
    if (query.grouping !== undefined) return groupPage(query, await this.groups(query, consistency, partitions));
    return this.#whenReady(consistency, () => new EntryRun(this.#partsFor(partitions), query).result());
  }

  groups(query: Query, consistency: Consistency, partitions?: ReadonlySet<number>): Promise<Grouped> {
    return this.#whenReady(consistency, () => new GroupRun(this.#partsFor(partitions), query).result());
  }

  /** undefined: it would have to wait, or no index answers it. */
  resultAtOnce(query: Query): QueryResult | undefined {
    const { keys, replica, store } = this.#options;
    if (query.grouping !== undefined || !replica.hasCaughtUp || !store.isOrdered) return undefined;
    if (keys?.haveSpellings && !keys.isWhole) return undefined;
    return new EntryRun(this.#partsFor(undefined), query).resultAtOnce();
  }

  async #whenReady<T>(consistency: Consistency, run: () => Promise<T>): Promise<T> {
    const { keys, reads } = this.#options;
    const scan = new Scan(this.#options);
    const sorted = scan.sorted();
    if (sorted !== undefined) await sorted;
    if (consistency.level !== 'local') await reads.reach(consistency);
    if (keys?.haveSpellings) await keys.ready(true);
    scan.check();
    return run();
  }

  #partsFor(partitions: ReadonlySet<number> | undefined): QueryParts {
    const { store, replica, indexes, columns, format, keys, readTimeoutMs: timeoutMs, clock } = this.#options;
    const [rows, positions] = [store.rows!, () => replica.positions];
    return {
      rows,
      indexes: indexes!,
      columns,
      paging: this.#paging,
      format: format.value,
      keys: keys?.index,
      partitions,
      positions,
      timeoutMs,
      clock,
    };
  }
}

import type { TableFormat } from '../../formats/format.ts';
import type { NamedView } from '../../query/named-view.ts';
import type { AuditLine } from '../../runtime/audit/audit-line.ts';
import { BitacoraError, orError } from '../../runtime/errors.ts';
import { bounded, type Consistency } from '../consistency.ts';
import type { OtherTables } from '../include/includes.ts';
import type { LogLimits } from '../log/limits.ts';
import type { NamedSource } from '../log/source.ts';
import { AnswerAge, type Measured } from '../read/answer-age.ts';
import { notYet } from '../read/consistent-reads.ts';
import { type Client, Rights, viewChanged } from '../rights.ts';
import { formatOfViews } from '../shown-value.ts';
import type { Table } from '../table.ts';
import { viewReadsOf } from './divided-view-reads.ts';
import { FeedApi, FollowApi } from './feeds.ts';
import { PastApi } from './past.ts';
import { PeerApi } from './peer-api.ts';
import { QueryApi } from './queries.ts';
import { ReadApi } from './reads.ts';
import { ScanApi } from './scans.ts';
import { ViewWriteApi, viewTakesNo } from './view-writes.ts';
import { WatchApi } from './watches.ts';
import { type OnWritten, WriteApi } from './writes.ts';

export { slowLimits } from '../execute/query-log.ts';
export { type IndexedRows, noRowId, type RowPage } from '../feed/followed-rows.ts';
export type { ListedBatch } from '../feed/listed-rows.ts';
export { type LogBatch, LogFeed, type LogSelection } from '../feed/log-feed.ts';
export type { PageRows, RowCutter } from '../feed/page-writer.ts';
export type { RowBatch } from '../feed/row-batch.ts';
export type { DecodedRow } from '../feed/row-decoder.ts';
export type { Feed, FeedBatch, FeedPoint, FoundRows } from '../feed/row-feed.ts';
export type { FeedNeeds, Run, VectorBatch } from '../feed/vector-batch.ts';
export type { KeyVersion } from '../history/history.ts';
export type { Included, IncludedTables } from '../include/inclusion.ts';
export type { Key } from '../keys/row.ts';
export { LiveResults } from '../live/live-results.ts';
export type { LiveOutcome, Subscription } from '../live/shared-query.ts';
export type { PageMemory } from '../memory/page-memory.ts';
export type { QueryPage } from '../query-page.ts';
export type { Measured } from '../read/answer-age.ts';
export { otherTopic } from '../read/consistent-reads.ts';
export { KeptFilters } from '../watch/kept-filters.ts';
export type { WatchFilter } from '../watch/watch-filter.ts';
export { noRecordNames, type PlainWrite, type Write } from './encoding.ts';
export type { FeedFacts, FeedState } from './feeds.ts';
export type { ChangedRow, DiffRequest, Moment, PastListener, PastRecord } from './past.ts';
export type { EachFound, Found, FoundIncluding } from './reads.ts';
export { type SampledRow, type TableSample, tableSample, unopenedFacts } from './sample.ts';
export type { RangeScan } from './scans.ts';
export { idempotencyKeyLengthMax } from './view-writes.ts';
export type { NextChanges } from './watches.ts';
export type { Failed } from './writes.ts';
export type { Client };

/**
 * The members of a `Table` that doors may use directly, without a check of the client's rights. They reveal none of the
 * stored keys or values.
 */
export type TableFacts = Pick<
  Table,
  'placement' | 'staleMs' | 'completeSince' | 'isCutByAge' | 'hasCompactedRecords' | 'hasKeysByValue' | 'hasMaxAge'
>;

/**
 * A table as one client may use it, for one request. Every door (HTTP, Avro, Redis, the library, `load`) parses a
 * request, makes a call here, and encodes the result. This layer and those below it check rights, find keys by their
 * decoded values, encode writes, enforce limits and cut results into pages. A door never does any of that. Methods
 * throw or reject with a `BitacoraError`, as those of `Table` do, or with `access_denied`. See
 * docs/adr/0029-one-layer-under-every-door.md.
 */
export class TableApi {
  readonly name: string;
  /** Names the table that has the rows. It differs from `name` only for a view. */
  readonly tableName: string;
  /** This member is set if `name` names a view. Doors then get only the shown fields of its rows, as JSON. */
  readonly view: NamedView | undefined;
  readonly topic: string;
  readonly format: TableFormat;
  readonly facts: TableFacts;
  readonly rights: Pick<Rights, 'client' | 'checkAny' | 'mayRead' | 'mayQueryLog' | 'summary' | 'shown'>;
  readonly #rights: Rights;
  readonly #others: OtherTables | undefined;
  readonly #onWritten: OnWritten | undefined;

  /** Without a `client`, the caller has all rights. Without `others`, includes are refused. */
  constructor(table: Table, client?: Client, others?: OtherTables, onWritten?: OnWritten, view?: NamedView) {
    this.name = view?.name ?? table.name;
    this.tableName = table.name;
    this.view = view;
    this.topic = table.topic;
    this.format = view === undefined ? table.format : formatOfViews(table.format);
    this.facts = table;
    this.#rights = new Rights(table, client, false, view);
    this.rights = this.#rights;
    this.#others = others;
    this.#onWritten = onWritten;
  }

  /**
   * The format that shows values as they were written, without what the setting `newestSchema` adds. Throws
   * `parameter_invalid` if the client can get only rows, and no records.
   */
  get formatAsWritten(): TableFormat {
    const { format } = this;
    if (this.view !== undefined || format.keep !== undefined) {
      const what = this.view === undefined ? 'keeps only rows' : 'is a view';
      const detail = `"${this.name}" ${what}, and so has no values as they were written. Leave "asWritten" out.`;
      throw new BitacoraError('parameter_invalid', detail);
    }
    return { ...format, value: format.versions?.asWritten ?? format.value };
  }

  /** The id of the topic in memory, or undefined until the node has opened the topic. */
  get topicId(): string | undefined {
    return this.#rights.table.topicId;
  }

  /**
   * Whether the client has sent topic ids, and none of them is the id of the table's topic. `topicIds` has the ids,
   * separated by commas. Throws `not_caught_up` if the node cannot tell yet.
   */
  isOtherTopic(topicIds: string | undefined): boolean {
    if (!topicIds) return false;
    const { topicId } = this;
    if (topicId === undefined) throw notYet(this.#rights.table.replica, 'not_caught_up');
    return topicIds !== topicId && !topicIds.split(',').some((each) => each.trim() === topicId);
  }

  /** Rejects a read for which `isOtherTopic` is true. It checks `right` first, because the error reveals positions. */
  async refuseOtherTopic(right: 'read' | 'history' | 'admin' = 'read'): Promise<never> {
    this.rights.checkAny(right);
    return this.#rights.table.reads.refuseOtherTopic();
  }

  /** Returns the consistency for a read whose response states its age. `maxStaleMs` limits that age. */
  measured(asked: Consistency, maxStaleMs: number | undefined): Measured {
    const consistency = bounded(asked, maxStaleMs);
    return { ...consistency, age: new AnswerAge(this.#rights.table.replica, consistency) };
  }

  get reads(): ReadApi {
    return this.view === undefined ? new ReadApi(this.#rights, this.#others) : viewReadsOf(this.#rights, this.#others);
  }

  get scans(): ScanApi {
    this.#rights.checkIsTable();
    return new ScanApi(this.#rights);
  }

  get queries(): QueryApi {
    return new QueryApi(this.#rights, this.#others);
  }

  /** Returns the table's topic for a query over the log. It needs the right `history`, and a view needs `log`. */
  get log(): NamedSource {
    const { table, log: own } = this.#rights;
    const checkRights = (): void => {
      own.checkRights?.();
      if (this.view === undefined) return;
      // A table that was swapped or removed keeps its former views.
      if (orError(() => this.#others?.find(table.name) ?? table) !== table) throw viewChanged(this.view);
    };
    const open = () => {
      if (table.openLog === undefined) throw new BitacoraError('topic_unreadable', 'This table has no log to query.');
      return { ...table.openLog(), ...own, checkRights };
    };
    return { name: this.name, open };
  }

  /** Returns the table's past. `limits` are those of the process's queries over the log. */
  past(limits: LogLimits, auditLine?: AuditLine): PastApi {
    return new PastApi(this.#rights, limits, auditLine);
  }

  get watches(): WatchApi {
    this.#rights.checkIsTable();
    return new WatchApi(this.#rights);
  }

  get feeds(): FeedApi {
    return new FeedApi(this.#rights);
  }

  get follows(): FollowApi {
    return new FollowApi(this.#rights);
  }

  get writes(): WriteApi {
    if (this.view !== undefined) throw viewTakesNo(this.view, 'such writes');
    return new WriteApi(this.#rights, this.#onWritten);
  }

  get viewWrites(): ViewWriteApi {
    return new ViewWriteApi(this.#rights);
  }

  get peers(): PeerApi {
    this.checkHasBytes();
    return new PeerApi(this.#rights);
  }

  /**
   * Throws `parameter_invalid` if the table cannot serve raw keys and values. A named view is refused too, unless
   * `takesViews` is set. Doors that serve raw bytes call this first.
   */
  checkHasBytes(takesViews = false): void {
    if (!takesViews) this.#rights.checkIsTable();
    this.#rights.table.kind.refuse?.('bytes', this.name);
  }

  /** Returns a copy of this API that adds the tables of includes to a line of the audit log. */
  auditedIn(line: AuditLine): TableApi {
    const onIncluded = (name: string): void => void line.tables.add(name);
    const others = this.#others && { find: this.#others.find.bind(this.#others), onIncluded };
    return new TableApi(this.#rights.table, this.#rights.client, others, this.#onWritten, this.view);
  }

  /** Returns a copy of this API that calls `onWritten` for each record that it writes. */
  telling(onWritten: OnWritten): TableApi {
    return new TableApi(this.#rights.table, this.#rights.client, this.#others, onWritten, this.view);
  }
}

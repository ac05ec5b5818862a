import { awaitSchema, DocumentReader, type NoDocument } from '../../formats/documents/documents.ts';
import { type RowFormat, ShownRow } from '../../formats/documents/shown-row.ts';
import type { Sought } from '../../formats/documents/sought.ts';
import { hasInflatedMuch } from '../../formats/encodings/gzip.ts';
import { plain } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { holdsInSteps, neededBy } from '../../query/expr.ts';
import { type Filter, searchBytesPerTurn } from '../../query/filter.ts';
import { Sieve } from '../../query/sieve.ts';
import { isUndecoded, isValueField, mayBe } from '../../query/undecoded.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { nextQueryTurn, WorkBudget } from '../../runtime/turns.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { StoredValue } from '../../store/store.ts';
import type { ColumnScan } from '../columns/column-scan.ts';
import type { Deadline } from '../consistency.ts';
import { documentIn, shownRowIn } from '../index/field-indexes.ts';
import type { Walk } from '../index/walk.ts';
import type { Fits } from '../memory/allowance.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { ViewedQuery } from '../view.ts';
import { indexAdvice, wantedIndexes } from './index-advice.ts';
import { Beginning, End, type Moment } from './moments.ts';
import { throughIndexes } from './paths/indexes.ts';
import { throughAllRows } from './paths/rows.ts';
import { cheapest, pays, walkOf } from './planner.ts';
import type { QueryResult } from './result.ts';
import { type AccessPath, costs, type Offer, type QueryParts, rowOf, type Search } from './search.ts';
import type { Best } from './sinks/best.ts';
import { CountSink } from './sinks/count.ts';
import { GroupSink, type GroupsEnd } from './sinks/groups.ts';
import { PageSink } from './sinks/page.ts';
import type { Sink } from './sinks/sink.ts';
import { TextSieve } from './text-sieve.ts';

/** The length of a *slice*: a query runs for this long before it yields to the event loop. */
const sliceMs = 2;
/** A query checks the clock each time that its conditions have searched this many bytes. */
const bytesPerClockCheck = 32 * 1024;
/**
 * A query that reads in key order or through an index begins to use columns only after this many rows, so that a small
 * query builds no columns.
 */
const rowsWithoutColumns = 1_024;
/**
 * A query starts with an allowance of this many rows that it may decode from stored JSON into columns, which speed up
 * later queries. Each match adds to the allowance, because columns pay off for matching rows. When the allowance is
 * used up, the query tests its remaining rows on the stored JSON, which is faster, and a background build completes the
 * columns.
 */
const storedRowsMax = 50_000;

/** A run checks whether its plan is still the cheapest each time that it has examined this many rows. */
const rowsPerPlanCheck = 256;
/**
 * A query estimates its work in bytes read, to know when to check the clock. In a grouped query, each row is charged
 * this many extra passes over its bytes. The factor is high because even a small row may belong to many groups.
 */
const groupPasses = 32;

/**
 * Answers a query. The store's keys must be sorted. Rejects with `query_too_slow`, `too_many_groups`,
 * `schema_unavailable` or `not_caught_up`.
 */
export function runQuery(
  parts: QueryParts,
  query: ViewedQuery,
  deadline: Deadline,
  end?: GroupsEnd,
): Promise<QueryResult> {
  const { indexes, keys, allowance } = parts;
  const { clearings } = indexes;
  let path = cheapest;
  let attempts = 0;
  return allowance.run(deadline, async (fits) => {
    if (indexes.backlog.size > 0 && attempts === 0) {
      await indexes.backlog.workedOff(Math.max(0, Math.min(deadline.leftMs, deadline.timeoutMs / 4)));
    }
    while (lacksKeys(parts) && deadline.leftMs > 0) await keys!.ready(true, false, deadline);
    if (indexes.clearings !== clearings) throw notCaughtUp('The query would leave keys out.');
    const sink = query.grouping ? new GroupSink(query, parts.clock, end) : sinkOf(parts, query);
    const run = new Run<QueryResult | Promise<QueryResult>>(parts, query, sink);
    if (lacksKeys(parts) || (attempts++ > 0 && deadline.leftMs < 0)) throw run.tooSlow(deadline);
    const result = await run.inSlices(path, deadline, fits);
    if (run.hasLostPlan) path = throughAllRows;
    return result;
  });
}

/**
 * Tries to answer a query synchronously through an index. Returns undefined if the query has a grouping, if no index
 * fits, or if the query would have to wait or to run for longer than `sliceMs`.
 */
export function runAtOnce(parts: QueryParts, query: ViewedQuery): QueryResult | undefined {
  if (query.grouping !== undefined || parts.indexes.backlog.size > 0 || lacksKeys(parts)) return undefined;
  return new Run(parts, query, sinkOf(parts, query)).atOnce();
}

/**
 * Whether the index of keys is still incomplete. Until it is complete, a query cannot tell which spelling of a key is
 * current.
 */
function lacksKeys({ keys }: QueryParts): boolean {
  return keys?.haveSpellings === true && !keys.isWhole;
}

function sinkOf({ rows }: QueryParts, query: ViewedQuery): Sink<QueryResult> {
  return query.isCount ? new CountSink() : new PageSink(query, (id) => rows.valueOf(id)!, rows);
}

/**
 * One attempt at a query. It reads the rows that the plan selects, applies the view and the filter to each, and gives
 * the matches to a `Sink`, which builds the result. It works in short time slices.
 */
class Run<Result> implements Search {
  readonly parts: QueryParts;
  readonly query: ViewedQuery;
  readonly best: Best | undefined;
  examined = 0;
  hasLostPlan = false;
  readonly #sink: Sink<Result>;
  readonly #moment: Moment;
  readonly #reader: DocumentReader;
  readonly #rowFormat: RowFormat;
  /**
   * The filter that each row must pass. Usually it combines the client's filter with that of the named view.
   *
   * It is only the client's filter if the query has a path such as `a.b`, and the named view shows `a` (`query.inner`).
   * Such a path would also match a hidden field named "a.b", and so reveal its value. The view's filter is then applied
   * first, to the whole row. The client's filter follows, after such hidden fields are removed.
   */
  readonly #filter: Filter;
  /** The texts of the `$search` conditions that every match must pass. */
  readonly #sought: readonly Sought[];
  readonly #textSieve: TextSieve | undefined;
  /**
   * The column scan that this run has set aside, because searching the stored bytes for the query's text is faster than
   * building the columns. They may be built after the run.
   */
  #postponed: ColumnScan | undefined;
  /** The cost of examining a row, as a number of passes over its bytes. */
  readonly #passes: number;
  #offer: Offer | undefined;
  /** The iteration over the plan's rows. It is undefined before the iteration begins and after it ends. */
  #walk: Walk | undefined;
  #keyCount: number | undefined;
  #notJson = 0;
  /**
   * The first field that the filter or the grouping reads from a record's value. The result names it if a record cannot
   * be decoded.
   */
  #valueField: string | undefined;
  #hasUndecoded = false;
  #hasUnsearched = false;
  #hasLostKeys = false;
  #scan: ColumnScan | undefined;
  #hasAskedForColumns = false;
  /**
   * A quick pre-filter for a query that requires a field to equal a string. It rejects rows whose bytes do not contain
   * that string. It is used only without an index, because most rows that an index finds match anyway.
   */
  #sieve: Sieve | undefined;
  #lacking: StoredValue | undefined;
  /**
   * A row that is too large to filter without yielding to the event loop, and that waits for `#considerLarge`. Its
   * value is copied, because the store may change while the filter pauses.
   */
  #large:
    | { readonly id: number; readonly key: string; readonly document: Document; readonly copy?: StoredValue }
    | undefined;
  /** The time at which the run began. The run ignores values that had expired by then. */
  #nowMs = 0;
  /**
   * The partitions' positions when the run began. They are set only for a grouped query, whose result reflects the
   * table at that time. Other results reflect the table when the run ends.
   */
  #positions: readonly number[] | undefined;
  #budget!: WorkBudget;
  /** How many bytes of large values the filter has searched since the query last yielded to the event loop. */
  #largeBytes = 0;
  #bytes = 0;

  constructor(parts: QueryParts, query: ViewedQuery, sink: Sink<Result>) {
    this.parts = parts;
    this.query = query;
    this.best = sink.best;
    this.#sink = sink;
    this.#reader = new DocumentReader(parts.format);
    const { names, key } = parts.keyFormat ?? plain;
    const { named } = query.view;
    const cutsDocument = query.inner.length > 0;
    const view = named && { shown: named.definition.shown, cutsDocument };
    this.#rowFormat = { names, key, value: parts.format, view };
    this.#filter = cutsDocument ? query.filter.second! : query.filter;
    this.#sought = query.filter.hasSearch
      ? neededBy(query.filter.expr).flatMap((each) => (each.op === 'search' ? each.sought : []))
      : [];
    this.#textSieve = TextSieve.of(query.filter, this.#rowFormat, this.#reader);
    this.#passes = query.filter.passes + (query.grouping === undefined ? 0 : groupPasses);
    this.#moment =
      sink.remove === undefined
        ? new Beginning(
            (id) => rowOf(parts.rows, query.view, id, this.#nowMs),
            (key, value) => this.#examineSaved(key, value),
          )
        : new End((id) => {
            sink.remove!(id);
            return this.#examine(id);
          });
  }

  /**
   * Runs the query, and yields to the event loop every `sliceMs`. Returns undefined if the caller must restart the
   * query, because memory is short, the plan was abandoned, or the table's keys or rows were invalidated meanwhile.
   */
  async inSlices(path: AccessPath, deadline: Deadline, fits: Fits): Promise<Awaited<Result> | undefined> {
    const { clearings } = this.parts.indexes;
    const offer = path(this, Number.POSITIVE_INFINITY)!;
    if (offer.index === undefined) this.#sieve = Sieve.of(this.#filter);
    let stopListening: (() => void) | undefined;
    const pause = async (): Promise<void> => {
      if (deadline.signal?.aborted) throw new BitacoraError('request_timeout', 'The client has left.');
      if (deadline.leftMs < 0) throw this.tooSlow(deadline);
      await (this.#lacking === undefined ? nextQueryTurn() : awaitSchema(this.parts.format, this.#lacking));
      this.#lacking = undefined;
      this.#beginSlice();
    };
    this.#begin(offer);
    let result: Result;
    try {
      while (!this.#slice()) {
        if (this.hasLostPlan || !fits(this.#sink.bytes + this.#moment.bytes)) return undefined;
        stopListening ??= this.#listen();
        await (this.#large === undefined ? pause() : this.#considerLarge(pause));
        this.hasLostPlan = offer.isIntact?.() === false;
        if (this.hasLostPlan || this.#hasLostKeys || this.parts.indexes.clearings !== clearings) return undefined;
      }
      // Check once more that the plan's index still exists. If it is the temporary `PagingIndex`, the memory budget may
      // have evicted it since the last pause, to make room for columns. The result would then lack rows.
      this.hasLostPlan = offer.isIntact?.() === false;
      if (this.hasLostPlan) return undefined;
      result = this.#result();
    } finally {
      stopListening?.();
      if (this.#unbuilt !== undefined) this.parts.columns!.build(this.#unbuilt.used.map(({ path }) => path.name));
    }
    return await result;
  }

  atOnce(): Result | undefined {
    const offer = throughIndexes(this, Number.POSITIVE_INFINITY);
    if (offer === undefined) return undefined;
    this.#begin(offer);
    return this.#slice() ? this.#result() : undefined;
  }

  get keyCount(): number {
    this.#keyCount ??= this.query.view.prefixes.reduce((sum, prefix) => sum + this.parts.rows.countWithin(prefix), 0);
    return this.#keyCount;
  }

  get hasColumns(): boolean {
    return this.#scan?.used.every(({ isBuilt }) => isBuilt) ?? false;
  }

  useColumns(): ColumnScan | undefined {
    if (this.#hasAskedForColumns) return this.#scan;
    this.#hasAskedForColumns = true;
    const { filter, grouping, inner } = this.query;
    const tested = filter.fields.map(({ path }) => path);
    // `$search` has to read the rows themselves, so columns are useful only if the filter has other conditions too.
    if (filter.hasSearch && tested.length === 0) return undefined;
    this.#scan = this.parts.columns?.scan(filter.expr, tested, filter.hasSearch ? [] : this.#sink.paths, inner);
    if (!this.hasColumns && this.#textSieve?.beatsNewColumns(this.parts.rows)) {
      this.#postponed = this.#scan;
      this.#scan = undefined;
    }
    // Limit how many rows this query decodes into columns. Beyond the limit it reads rows directly, and a background
    // build completes the columns. There is no limit for a grouped query, or for a scan that has no columns to build,
    // such as a count of all rows.
    if (this.#scan?.used.length && grouping === undefined) this.#scan.storedRowsLeft = storedRowsMax;
    return this.#scan;
  }

  walkCells(scan: ColumnScan): Walk {
    return scan.walk(this.parts.rows.idEnd, this.query.view, {
      take: (block) => this.#moment.take(block, () => this.#sink.addCells(scan, block)),
      passed: (count) => {
        this.examined += count;
      },
      spend: (units) => this.#budget.spend(units),
      nowMs: () => this.#nowMs,
    });
  }

  goesOn(bytes: number): boolean {
    if (this.#lacking !== undefined || this.#large !== undefined || this.hasLostPlan) return false;
    this.#bytes += bytes * this.#passes;
    if (this.#bytes < bytesPerClockCheck && !hasInflatedMuch()) return true;
    const goesOn = this.#budget.spend(this.#bytes);
    this.#bytes = 0;
    return goesOn;
  }

  tooSlow({ timeoutMs }: Deadline): BitacoraError {
    if (this.query.view.named !== undefined) {
      // Give only general advice, because the usual advice on indexes could name fields that the view hides.
      const detail = `The query did not end within ${timeoutMs} ms. Narrow it, or ask the node's administrator for an index.`;
      return new BitacoraError('query_too_slow', detail);
    }
    const cure = indexAdvice(wantedIndexes(this.query), this.parts.indexes.all).advice;
    const name = this.#offer?.index;
    const how = name === undefined ? 'without an index' : `with the index on ${name}`;
    const hope = this.#unbuilt ? ' Its columns are being built, and that goes on: try again in some seconds.' : '';
    return new BitacoraError('query_too_slow', `The query did not end within ${timeoutMs} ms ${how}.${hope} ${cure}`);
  }

  /**
   * The column scan whose columns are still missing and should be built in the background after this run, or undefined
   * if there is none.
   */
  get #unbuilt(): ColumnScan | undefined {
    return this.#scan?.isBuilding ? this.#scan : this.examined > costs.fewRows ? this.#postponed : undefined;
  }

  #begin(offer: Offer): void {
    this.#offer = offer;
    this.#walk = walkOf(offer, this);
    this.#beginSlice();
    this.#nowMs = this.parts.clock.nowMs();
    if (this.#sink.remove === undefined) this.#positions = [...this.parts.positions()];
    if (this.parts.format.documents?.comparableAt === undefined) return;
    const paths = [...this.query.filter.fields.map(({ path }) => path), ...this.#sink.paths];
    this.#reader.parts = paths.reduce((parts, { rowParts }) => parts | rowParts, 0);
    // Find a field to name in the hint about records that cannot be decoded. Ignore the sort's fields, because a sort
    // never excludes a record.
    const deciding = this.query.grouping ? paths : paths.slice(0, this.query.filter.fields.length);
    this.#valueField = deciding.find(isValueField)?.name;
  }

  #beginSlice(): void {
    this.#budget = new WorkBudget(this.parts.clock, sliceMs);
    this.#largeBytes = 0;
  }

  /**
   * Examines rows until the current time slice is used up, or until a row needs asynchronous work because its schema is
   * missing or its value is very large. Returns whether the run is done.
   */
  #slice(): boolean {
    this.#sieve?.forget();
    if (this.#walk !== undefined && this.#moment.catchUp(false) && this.#walk(this.#visit)) this.#walk = undefined;
    return this.#walk === undefined && this.#moment.catchUp(true);
  }

  #result(): Result {
    const positions = this.#positions ?? [...this.parts.positions()];
    const undecodedField = this.#hasUndecoded ? this.#valueField : this.#hasUnsearched ? '$search' : undefined;
    const { examined } = this;
    return this.#sink.result({
      index: this.#offer!.index,
      examined,
      notJson: this.#notJson,
      undecodedField,
      positions,
    });
  }

  readonly #visit = (id: number, first?: string): boolean =>
    this.#moment.enters?.(id) === false ? this.goesOn(1) : this.#examine(id, first);

  /**
   * Tests one row, and adds it to the result if it matches. Returns false if the query must pause.
   *
   * `first` is the row's encoded value of the first sort field, or "" if the query has no sort. The caller passes it
   * only if the row's index entry proves that the row matches, so that the row may not need decoding.
   */
  #examine(id: number, first?: string): boolean {
    const entry = rowOf(this.parts.rows, this.query.view, id, this.#nowMs);
    if (entry === undefined) return this.goesOn(64);
    const { bytes } = entry;
    this.examined += 1;
    if (this.#sink.wants?.(entry) !== false) this.#consider(id, entry, first);
    if (this.examined % rowsPerPlanCheck === 0 && this.#walk !== undefined) {
      this.hasLostPlan ||= !pays(this.#offer!, this);
    }
    return this.goesOn(bytes);
  }

  #examineSaved(keyText: string, value: StoredValue): boolean {
    const bytes = value.value;
    const row = this.query.filter.needsShownRow ? ShownRow.of(this.#rowFormat, keyText, value) : undefined;
    this.#applyFilter(
      -1,
      this.#reader.read(bytes, 0, bytes.length, value.contentType),
      { keyText, copy: () => value },
      row,
    );
    return this.goesOn(bytes.length + 1);
  }

  /**
   * Decides whether a row matches, in the cheapest way: first by its values cached in columns, then by its index entry.
   * It decodes the row only if neither is enough.
   */
  #consider(id: number, entry: EntryCursor, first: string | undefined): void {
    const { indexes } = this.parts;
    const sink = this.#sink;
    const scan = this.examined > rowsWithoutColumns ? this.useColumns() : this.#scan;
    const block = scan?.one(id);
    if (block !== undefined && (block.count === 0 || sink.addCells(scan!, block, entry) === 0)) return;
    const isIndexed = first !== undefined && !indexes.mayBeOutdated(id);
    if (isIndexed && sink.addIndexed?.(id, entry, first, indexes)) return;
    if (this.#textSieve?.rulesOut(entry)) return;
    const row = this.query.filter.needsShownRow ? shownRowIn(this.#rowFormat, this.#reader, entry) : undefined;
    if (this.#sought.length === 0 || !this.#isRuledOut(row!, entry)) {
      this.#applyFilter(id, documentIn(this.#reader, entry), entry, row);
    }
  }

  /**
   * Whether a row can be skipped because it lacks a text that the query requires with `$search`. This check is cheaper
   * than decoding the row for the whole filter. It works only in a table of records.
   */
  #isRuledOut(row: ShownRow, entry: EntryCursor): boolean {
    // Only a table of records, whose format has `searchedParts`, may reject a row without decoding it. Other tables
    // must decode each value, because the result counts the values that are not JSON. A row that is too large to search
    // without yielding to the event loop is not searched here either.
    if (this.parts.format.searchedParts === undefined || entry.bytes * this.#passes > searchBytesPerTurn) return false;
    const isSmall = row.bytes * this.#passes <= searchBytesPerTurn;
    return isSmall && this.#sought.some((sought) => !row.has(sought)) && !row.hasUnread;
  }

  /**
   * Tests one row against the filter, and adds it to the result if it matches. A row that is very large, or whose
   * schema is missing, is set aside for later.
   */
  #applyFilter(
    id: number,
    whole: Document | NoDocument,
    entry: Pick<EntryCursor, 'keyText' | 'copy'>,
    row?: ShownRow,
  ): void {
    const { view, inner } = this.query;
    const { format } = this.parts;
    const filter = this.#filter;
    let read = whole;
    if (inner.length > 0 && typeof whole === 'object') {
      if (!view.named!.filter.matches(whole, row?.whole)) return;
      read = view.named!.withoutDotted(whole, inner);
    }
    const searchedBytes = filter.hasSearch && typeof read === 'object' ? row!.bytes : 0;
    // `hasUnread` says that `$search` could not decode a part of the row. `read` does not show that if no other
    // condition needs this part. So check the stored value for a missing schema. If one is missing, the query fetches
    // it and examines the row again.
    const unread = row?.hasUnread ? entry.copy() : undefined;
    const document = unread && format.lacksSchema?.(unread.latin1, unread.contentType) ? 'lacking' : read;
    if (document === 'lacking') {
      this.#lacking = entry.copy();
      this.#moment.putOff(id, entry.keyText, this.#lacking);
    } else if (document === 'not JSON') {
      this.#notJson += 1;
    } else if (this.#valueField !== undefined) {
      this.#hasUndecoded ||= isUndecoded(format, document, entry) && mayBe(true, filter.expr, document, row);
    }
    if (typeof document === 'string' || this.#sieve?.mayMatch(document) === false) return;
    const { bytes, start, end, isTyped, types } = document;
    if (Math.max(end - start, searchedBytes) * filter.passes > searchBytesPerTurn && filter.passes > 1) {
      const copy = { bytes: Buffer.from(bytes.subarray(start, end)), start: 0, end: end - start, isTyped, types };
      this.#large = { id, key: entry.keyText, document: copy, ...(row && { copy: entry.copy() }) };
    } else if (!filter.matches(document, row)) this.#hasUnsearched ||= row?.hasUnread ?? false;
    else if (!this.#sink.add(id, document, entry)) this.#notJson += 1;
  }

  /**
   * Applies the filter to the large value that was copied into `#large`. It yields to the event loop between the
   * filter's conditions, so that other requests can run. The row may change meanwhile; `#moment` keeps the result
   * consistent, as it does for any row that changes during the query.
   */
  async #considerLarge(pause: () => Promise<void>): Promise<void> {
    const { id, key, document, copy } = this.#large!;
    this.#large = undefined;
    const row = copy && ShownRow.of(this.#rowFormat, key, copy);
    // `step` is called with the bytes that each condition of the filter has searched. It yields to the event loop only
    // after `sliceMs`, or after `searchBytesPerTurn` bytes. On a busy node each yield takes long, so a query that
    // yielded after every condition would time out.
    const step = async (bytes: number): Promise<void> => {
      this.#largeBytes += bytes;
      if (!this.#budget.spend(bytes) || this.#largeBytes > searchBytesPerTurn) await pause();
    };
    const matches = await holdsInSteps(this.#filter.expr, document, step, row);
    if (!matches) this.#hasUnsearched ||= row?.hasUnread ?? false;
    else if (!this.#sink.add(id, document, { keyText: key })) this.#notJson += 1;
    // Call `step` once more, so that this large value counts toward the time slice even if the filter has evaluated no
    // condition.
    await step(document.end);
  }

  #listen(): () => void {
    const { rows, keys } = this.parts;
    return rows.listeners.add({
      rowChanging: (id) => this.#moment.changing(id, false),
      rowChanged: (id, isNew) => void (isNew && this.#moment.changing(id, true)),
      keysChanged: () => {
        this.#hasLostKeys ||= keys?.isWhole === false;
      },
    });
  }
}

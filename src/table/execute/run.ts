import { awaitRowSchemas } from '../../formats/documents/documents.ts';
import { hasInflatedMuch } from '../../formats/encodings/gzip.ts';
import { plain } from '../../formats/format.ts';
import { searchBytesPerTurn } from '../../query/filter.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { SlicedWork } from '../../runtime/turns.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { StoredValue } from '../../store/store.ts';
import { ValueSpans } from '../../store/value-spans.ts';
import { pageRows } from '../columns/column.ts';
import type { ColumnScan } from '../columns/column-scan.ts';
import type { Deadline } from '../consistency.ts';
import type { Walk } from '../index/walk.ts';
import type { Fits } from '../memory/allowance.ts';
import { SavedRows } from '../memory/saved-rows.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { ViewedQuery } from '../view.ts';
import { indexAdvice, wantedIndexes } from './index-advice.ts';
import { Beginning, End, type Moment } from './moments.ts';
import { throughIndexes } from './paths/indexes.ts';
import { type Probed, probe, resultOf } from './paths/probe.ts';
import { throughAllRows } from './paths/rows.ts';
import { cheapest, pays, walkOf } from './planner.ts';
import { QueryColumns } from './query-columns.ts';
import type { QueryResult } from './result.ts';
import { RowMatcher } from './row-matcher.ts';
import { type AccessPath, type Offer, type QueryParts, rowOf, type Search } from './search.ts';
import type { Best } from './sinks/best.ts';
import { CountSink } from './sinks/count.ts';
import { GroupSink, type GroupsEnd } from './sinks/groups.ts';
import { PageSink } from './sinks/page.ts';
import type { Sink } from './sinks/sink.ts';

/** A query checks the clock each time that its conditions have searched this many bytes. */
const bytesPerClockCheck = 32 * 1024;
/** A run checks whether its plan is still the cheapest each time that it has examined this many rows. */
const rowsPerPlanCheck = 256;
/** In one step, a query unpacks this many bytes of values and searches them for the filter's text. */
const siftedBytesMax = 128 * 1024;
/** Locates the values that are being unpacked and searched. All queries share it, because it is empty between steps. */
const siftedSpans = new ValueSpans(pageRows);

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
  const { emptyings } = indexes;
  let path = cheapest;
  let attempts = 0;
  return allowance.run(
    deadline,
    async (fits) => {
      if (indexes.backlog.size > 0 && attempts === 0) {
        await indexes.backlog.workedOff(Math.max(0, Math.min(deadline.leftMs, deadline.timeoutMs / 4)));
      }
      while (keys?.lacksKeys && deadline.leftMs > 0) await keys.ready(true, false, deadline);
      const work = new SlicedWork(parts.clock, 'queries', query.user);
      try {
        if (!work.begin()) await work.next();
        if (indexes.emptyings !== emptyings) throw notCaughtUp('The query would leave keys out.');
        // The index of keys may have become incomplete while the query waited for its turn.
        if (keys?.lacksKeys && deadline.leftMs > 0) return undefined;
        const sink = query.grouping ? new GroupSink(query, parts.clock, end) : sinkOf(parts, query);
        const run = new Run<QueryResult | Promise<QueryResult>>(parts, query, sink, work);
        if (keys?.lacksKeys || (attempts++ > 0 && deadline.leftMs < 0)) throw run.tooSlow(deadline);
        const result = await run.inSlices(path, deadline, fits);
        if (run.hasLostPlan) path = throughAllRows;
        return result;
      } finally {
        work.end();
      }
    },
    query.user,
  );
}

/**
 * Tries to answer a query synchronously through an index. Returns undefined if the query has a grouping, if no index
 * fits, or if the query would have to wait or to run for longer than one slice.
 */
export function runAtOnce(parts: QueryParts, query: ViewedQuery): QueryResult | undefined {
  if (!mayRunAtOnce(parts, query)) return undefined;
  const probed = probe(parts, query);
  if (probed !== undefined) return resultOf(probed, parts.positions());
  const work = new SlicedWork(parts.clock, 'queries');
  try {
    return work.begin() ? new Run(parts, query, sinkOf(parts, query), work).atOnce() : undefined;
  } finally {
    work.end();
  }
}

/**
 * Answers an equality synchronously by `probe`, with `point` instead of the filter's constant. Returns undefined if
 * that is not possible.
 */
export function probeAtOnce(parts: QueryParts, query: ViewedQuery, point: string): Probed | undefined {
  return mayRunAtOnce(parts, query) ? probe(parts, query, point) : undefined;
}

function mayRunAtOnce(parts: QueryParts, { grouping }: ViewedQuery): boolean {
  return grouping === undefined && parts.indexes.backlog.size === 0 && !parts.keys?.lacksKeys;
}

function sinkOf({ rows }: QueryParts, query: ViewedQuery): Sink<QueryResult> {
  return query.isCount ? new CountSink() : new PageSink(query, (id) => rows.valueOf(id)!, rows);
}

/**
 * One attempt at a query. It walks the rows that the plan selects in short time slices, and gives those of the view to
 * a `RowMatcher`. Between slices, it checks its deadline and its memory, and whether it has to begin again.
 */
class Run<Result> implements Search {
  readonly parts: QueryParts;
  readonly query: ViewedQuery;
  readonly best: Best | undefined;
  examined = 0;
  hasLostPlan = false;
  readonly #sink: Sink<Result>;
  readonly #moment: Moment;
  readonly #matcher: RowMatcher;
  readonly #columns: QueryColumns;
  #offer: Offer | undefined;
  /** The iteration over the plan's rows. It is undefined before the iteration begins and after it ends. */
  #walk: Walk | undefined;
  #keyCount: number | undefined;
  #hasLostKeys = false;
  /** A value whose schema the run must fetch before it goes on. */
  #lacking: readonly [keyText: string, value: StoredValue] | undefined;
  /** The time at which the run began. The run ignores values that had expired by then. */
  #nowMs = 0;
  /**
   * The partitions' positions when the run began. They are set only for a grouped query, whose result reflects the
   * table at that time. Other results reflect the table when the run ends.
   */
  #positions: readonly number[] | undefined;
  readonly #work: SlicedWork;
  /** How many bytes of large values the filter has searched since the query last yielded to the event loop. */
  #largeBytes = 0;
  #bytes = 0;

  constructor(parts: QueryParts, query: ViewedQuery, sink: Sink<Result>, work: SlicedWork) {
    this.#work = work;
    this.parts = parts;
    this.query = query;
    this.best = sink.best;
    this.#sink = sink;
    this.#matcher = new RowMatcher(query, parts.keyFormat ?? plain, parts.format, sink);
    this.#columns = new QueryColumns(parts, query, sink.paths, this.#matcher);
    this.#moment =
      sink.remove === undefined
        ? new Beginning(
            (onLost) => new SavedRows(parts.allowance.account, onLost, query.user),
            (id) => rowOf(parts.rows, query.view, id, this.#nowMs),
            (key, value) => this.#examineSaved(key, value),
          )
        : new End((id) => {
            sink.remove!(id);
            return this.#examine(id);
          });
  }

  /**
   * Runs the query, and yields to the event loop between slices. Returns undefined if the caller must restart the
   * query, because memory is short, the plan was abandoned, or the table's keys or rows were invalidated meanwhile.
   */
  async inSlices(path: AccessPath, deadline: Deadline, fits: Fits): Promise<Awaited<Result> | undefined> {
    const { clearings } = this.parts.indexes;
    const offer = path(this, Number.POSITIVE_INFINITY)!;
    if (offer.index === undefined) this.#matcher.expectNeighbors();
    let stopListening: (() => void) | undefined;
    const pause = async (): Promise<void> => {
      if (deadline.signal?.aborted) throw new BitacoraError('request_timeout', 'The client has left.');
      if (deadline.leftMs < 0) throw this.tooSlow(deadline);
      await this.#work.next(this.#lacking && awaitRowSchemas(this.parts.format, ...this.#lacking));
      this.#lacking = undefined;
      this.#largeBytes = 0;
    };
    this.#begin(offer);
    let result: Result;
    try {
      while (!this.#slice()) {
        if (this.hasLostPlan || !fits(this.#sink.bytes + this.#moment.bytes)) return undefined;
        stopListening ??= this.#listen();
        await (this.#matcher.hasLargeRow ? this.#matchLarge(pause) : pause());
        this.hasLostPlan = offer.isIntact?.() === false;
        if (this.hasLostPlan || this.#hasLostKeys || this.parts.indexes.clearings !== clearings) return undefined;
      }
      // Check once more that the plan's index still exists. If it is the temporary `PagingIndex`, the memory budget may
      // have evicted it since the last pause, to make room for columns. The result would then lack rows.
      this.hasLostPlan = offer.isIntact?.() === false;
      if (this.hasLostPlan) return undefined;
      result = this.#result();
    } finally {
      // End the time slice before awaiting the result, which may take further turns of the event loop.
      this.#work.end();
      stopListening?.();
      this.#moment.release?.();
      const unbuilt = this.#columns.unbuiltAfter(this.examined);
      if (unbuilt !== undefined) this.parts.columns!.build(unbuilt);
    }
    return await result;
  }

  atOnce(): Result | undefined {
    const offer = throughIndexes(this, Number.POSITIVE_INFINITY);
    if (offer === undefined) return undefined;
    this.#begin(offer);
    try {
      return this.#slice() ? this.#result() : undefined;
    } finally {
      this.#moment.release?.();
    }
  }

  get keyCount(): number {
    this.#keyCount ??= this.query.view.prefixes.reduce((sum, prefix) => sum + this.parts.rows.countWithin(prefix), 0);
    return this.#keyCount;
  }

  get hasColumns(): boolean {
    return this.#columns.areBuilt;
  }

  useColumns(): ColumnScan | undefined {
    return this.#columns.use();
  }

  walkCells(scan: ColumnScan): Walk {
    return scan.walk(this.parts.rows.idEnd, this.query.view, {
      take: (block) => this.#moment.take(block, () => this.#sink.addCells(scan, block)),
      passed: (count) => {
        this.examined += count;
      },
      spend: (units) => this.#work.spend(units),
      nowMs: () => this.#nowMs,
      sift: this.parts.rows.arePacked && this.#matcher.sifts ? this.#sift : undefined,
    });
  }

  readonly #sift = (from: number, to: number, left: number[]): number => {
    const spans = siftedSpans;
    spans.count = to - from;
    for (let row = 0; row < spans.count; row += 1) spans.ids[row] = from + row;
    this.parts.rows.locate(spans, this.#nowMs, siftedBytesMax);
    this.examined += this.#matcher.sift(spans, left);
    spans.release();
    return from + spans.count;
  };

  goesOn(bytes: number): boolean {
    if (this.#lacking !== undefined || this.#matcher.hasLargeRow || this.hasLostPlan) return false;
    this.#bytes += bytes * this.#matcher.passes;
    if (this.#bytes < bytesPerClockCheck && !hasInflatedMuch()) return true;
    const goesOn = this.#work.spend(this.#bytes);
    this.#bytes = 0;
    return goesOn;
  }

  tooSlow({ timeoutMs }: Deadline): BitacoraError {
    if (this.query.view.hidesFields) {
      // Give only general advice, because the usual advice on indexes could name fields that the view hides.
      const detail = `The query did not end within ${timeoutMs} ms. Narrow it, or ask the node's administrator for an index.`;
      return new BitacoraError('query_too_slow', detail);
    }
    const cure = indexAdvice(wantedIndexes(this.query), this.parts.indexes.all).advice;
    const name = this.#offer?.index;
    const how = name === undefined ? 'without an index' : `with the index on ${name}`;
    const isBuilding = this.#columns.unbuiltAfter(this.examined) !== undefined;
    const hope = isBuilding ? ' Its columns are being built, and that goes on: try again in some seconds.' : '';
    const detail = `The query did not end within ${timeoutMs} ms ${how}.${hope} ${cure}`;
    return new BitacoraError('query_too_slow', detail, isBuilding ? { facts: { buildingColumns: true } } : {});
  }

  #begin(offer: Offer): void {
    this.#offer = offer;
    this.#walk = walkOf(offer, this);
    this.#nowMs = this.parts.clock.nowMs();
    if (this.#sink.remove === undefined) this.#positions = this.#markMoment();
  }

  /** Notes that the result shows the table as it is now, and returns the present positions. */
  #markMoment(): readonly number[] {
    this.query.keeper?.atMoment();
    return [...this.parts.positions()];
  }

  /**
   * Examines rows until the current time slice is used up, or until a row needs asynchronous work because its schema is
   * missing or its value is very large. Returns whether the run is done.
   */
  #slice(): boolean {
    this.#matcher.forgetBuffers();
    if (this.#walk !== undefined && this.#moment.catchUp(false) && this.#walk(this.#visit)) this.#walk = undefined;
    return this.#walk === undefined && this.#moment.catchUp(true);
  }

  #result(): Result {
    const positions = this.#positions ?? this.#markMoment();
    const { notJson, undecodedField } = this.#matcher;
    return this.#sink.result({
      index: this.#offer!.index,
      examined: this.examined,
      notJson,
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
    // Get the scan before the row, because `scanAfter` may read other rows, which would move this row's cursor.
    const scan = this.#columns.scanAfter(this.examined + 1);
    const entry = rowOf(this.parts.rows, this.query.view, id, this.#nowMs);
    if (entry === undefined) return this.goesOn(64);
    const { bytes } = entry;
    this.examined += 1;
    if (this.#sink.wants?.(entry) !== false) this.#consider(id, entry, first, scan);
    if (this.examined % rowsPerPlanCheck === 0 && this.#walk !== undefined) {
      this.hasLostPlan ||= !pays(this.#offer!, this);
    }
    return this.goesOn(bytes);
  }

  #examineSaved(keyText: string, value: StoredValue): boolean {
    const lacking = this.#matcher.matchCopy(-1, keyText, value);
    if (lacking !== undefined) this.#putOff(-1, keyText, lacking);
    return this.goesOn(value.latin1.length + 1);
  }

  /**
   * Decides whether a row matches, in the cheapest way: first by its values cached in columns, then by its index entry.
   * It decodes the row only if neither is enough.
   */
  #consider(id: number, entry: EntryCursor, first: string | undefined, scan: ColumnScan | undefined): void {
    const { indexes } = this.parts;
    const sink = this.#sink;
    const block = scan?.one(id);
    if (block !== undefined && (block.count === 0 || sink.addCells(scan!, block, entry) === 0)) return;
    const isIndexed = first !== undefined && !indexes.mayBeOutdated(id);
    if (isIndexed && sink.addIndexed?.(id, entry, first, indexes)) return;
    const lacking = this.#matcher.match(id, entry);
    if (lacking !== undefined) this.#putOff(id, entry.keyText, lacking);
  }

  #putOff(id: number, keyText: string, lacking: StoredValue): void {
    this.#lacking = [keyText, lacking];
    this.#moment.putOff(id, keyText, lacking);
  }

  /**
   * Lets the matcher finish a large row. The row may change meanwhile; `#moment` keeps the result consistent, as it
   * does for any row that changes during the query.
   */
  #matchLarge(pause: () => Promise<void>): Promise<void> {
    // The run yields to the event loop only after a slice, or after `searchBytesPerTurn` bytes. On a busy node each
    // yield takes long, so a query that yielded after every condition would time out.
    return this.#matcher.matchLarge(async (bytes) => {
      this.#largeBytes += bytes;
      if (!this.#work.spend(bytes) || this.#largeBytes > searchBytesPerTurn) await pause();
    });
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

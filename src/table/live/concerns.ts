import { DocumentReader } from '../../formats/documents/documents.ts';
import type { ShownRow } from '../../formats/documents/shown-row.ts';
import type { Document } from '../../formats/json/bytes.ts';
import type { Filter } from '../../query/filter.ts';
import type { Place } from '../../query/order.ts';
import { isUndecoded, isValueField, mayBe } from '../../query/undecoded.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { endMsOf, hasExpired } from '../../store/expiry.ts';
import type { Listener } from '../../store/listeners.ts';
import { documentIn, shownRowIn } from '../row-bytes.ts';
import type { Table } from '../table.ts';
import type { ViewedQuery } from '../view.ts';
import { ConstantIndex, type Entered } from '../watch/constant-index.ts';
import { IncludedReads } from './included-reads.ts';
import type { RowEvent } from './kept-forms.ts';
import type { Scheduler } from './scheduler.ts';

/**
 * Limits the work of testing one changed value against the filters of all live queries, in bytes searched. Once the
 * limit is reached, the remaining queries are assumed to be affected, and run again.
 */
const searchedBytesMax = 256 * 1024;
/**
 * Testing a changed value against live queries has a work budget, in bytes searched. Each filter condition costs the
 * size of the value, but at least this many bytes.
 */
const passBytesMin = 256;
/**
 * Testing a changed value against live queries has a work budget, `searchedBytesMax`. Each sort field of a query costs
 * as much as this many filter conditions.
 */
const sortPasses = 2;

/** A live query whose latest result is cached. */
export interface Kept {
  readonly query: ViewedQuery;
  /**
   * The place in the sort order of a matching row that did not fit within the query's limit. A change to a row that
   * sorts after this place cannot affect the cached result. The field is undefined if there is no such row, and while
   * the query runs.
   */
  readonly horizon: Place | undefined;
  /**
   * Whether the live query's cached result already has the hint that some records cannot be decoded. If so, a further
   * undecodable record needs no new run.
   */
  readonly tellsOfUndecoded: boolean;
  /**
   * Marks the live query for a new run, because its result may have changed. This is called while the store applies a
   * record, so it must not read the store.
   */
  outdate(): void;
  /**
   * Tells of a value that may concern the result. `event` returns undefined if the change cannot be applied to a kept
   * result. This is called while the store applies a record.
   */
  hear(event: () => RowEvent | undefined): void;
}

/**
 * Listens for changes to one table, and marks the live queries that they may affect as outdated. It exists only while a
 * live query reads or includes the table.
 */
export class Concerns {
  /** This counter grows with each change to the table, whether or not the change concerns a query. */
  changes = 0;
  /** This counter grows with each change to a value that is not JSON, which results count without matching it. */
  notJsonChanges = 0;
  readonly included: IncludedReads;
  readonly #table: Table;
  readonly #scheduler: Scheduler;
  readonly #reader: DocumentReader;
  readonly #entered = new Map<Kept, Entered<Set<Kept>> | undefined>();
  /**
   * The queries that do not wait for a new run. Writes check only these queries, so writes have no extra cost while all
   * queries wait to run.
   */
  readonly #armed = new Set<Kept>();
  readonly #withoutConstants = new Set<Kept>();
  readonly #found = new Set<Set<Kept>>();
  readonly #constants = new ConstantIndex<Set<Kept>>(
    () => new Set(),
    (queries) => this.#found.add(queries),
  );
  /**
   * The changed keys that still have to be checked. A live query must run again if its `include` has looked up one of
   * them in this table. This is a set, because the store reports most rows twice: before and after the change.
   */
  readonly #changedKeys = new Set<string>();
  #bytesLeft = 0;
  /**
   * Caches the row that is being checked, in the form in which responses show it. It is set when the first query needs
   * that form.
   */
  #row: ShownRow | undefined;
  readonly stop: () => void;

  constructor(table: Table, scheduler: Scheduler, onEnd: Pick<Listener, 'withdrawn' | 'viewsChanged'>) {
    this.#table = table;
    this.#scheduler = scheduler;
    this.#reader = new DocumentReader(table.format.value);
    this.included = new IncludedReads(table, () => this.changes);
    const { isWhole } = table.placement;
    const expired = (key: Buffer, id: number): void => {
      if (isWhole) this.#sift(() => this.#siftRow(id, undefined));
      if (this.included.hasKeys) this.#noteKey(key.toString('latin1'));
    };
    const rowChanging = (id: number): void => this.#onRowChange(id, true);
    const rowChanged = (id: number): void => this.#onRowChange(id, false);
    const invalidated = (): void => this.#outdateAll();
    // Listen for changes of rows only if this node keeps the whole table (`isWhole`). With SHARD, most changes happen
    // at other nodes, so live queries run at an interval instead.
    const ofRows = isWhole && { rowChanging, rowChanged, invalidated, keysChanged: invalidated };
    this.stop = table.store.listeners.add({ expired, ...onEnd, ...ofRows });
  }

  add(kept: Kept): void {
    this.#entered.set(kept, this.#constants.enter(coarseFilterOf(kept.query) ?? kept.query.filter));
  }

  remove(kept: Kept): void {
    this.disarm(kept);
    this.#entered.get(kept)?.leave();
    this.#entered.delete(kept);
  }

  /**
   * Starts to test the table's changes against the live query `kept`. The first change that may affect the query's
   * result marks the query for a new run.
   */
  arm(kept: Kept): void {
    this.#armed.add(kept);
    for (const queries of this.#setsOf(kept)) queries.add(kept);
  }

  disarm(kept: Kept): void {
    if (this.#armed.delete(kept)) for (const queries of this.#setsOf(kept)) queries.delete(kept);
  }

  #setsOf(kept: Kept): readonly Set<Kept>[] {
    return this.#entered.get(kept)?.postings ?? [this.#withoutConstants];
  }

  #outdateAll(): void {
    this.changes += 1;
    for (const kept of this.#armed) kept.outdate();
    this.included.outdateAll();
  }

  /** Handles a change to a row. The store calls this inside its write, before and after the change. */
  #onRowChange(id: number, isLeaving: boolean): void {
    this.changes += 1;
    if (this.included.hasKeys) this.#noteKey(this.#table.store.rows!.entryOf(id)?.keyText);
    if (this.#armed.size > 0 || this.included.hasChildren) this.#sift(() => this.#siftRow(id, isLeaving));
  }

  /**
   * Calls `look`, which finds the live queries that a change affects. The scheduler allows such checks only a share of
   * the thread's time. While they are over that share, all live queries of the table are marked for a new run without a
   * check.
   */
  #sift(look: () => void): void {
    if (!this.#scheduler.maySift) this.#outdateAll();
    if (this.#armed.size > 0 || this.included.armed.size > 0) this.#scheduler.sift(look);
  }

  #noteKey(key: string | undefined): void {
    if (key === undefined) return;
    if (this.#changedKeys.size === 0) queueMicrotask(() => this.#siftChangedKeys());
    this.#changedKeys.add(key);
  }

  #siftChangedKeys(): void {
    for (const key of this.#changedKeys) this.#sift(() => this.included.siftKey(key));
    this.#changedKeys.clear();
  }

  /**
   * Marks for a new run each live query whose result this row may affect. The row's value is tested even if it has
   * expired, because a cached result may still contain it. `isLeaving` is undefined for an expiry.
   */
  #siftRow(id: number, isLeaving: boolean | undefined): void {
    const entry = this.#table.store.rows!.currentOf(id);
    if (entry === undefined) return;
    const document = documentIn(this.#reader, entry);
    if (document === 'lacking') this.#outdateAll();
    if (document === 'not JSON') this.notJsonChanges += 1;
    if (typeof document === 'object') {
      let made: RowEvent | undefined;
      const event = (): RowEvent | undefined => {
        if (isLeaving === undefined) return undefined;
        made ??= { keyText: entry.keyText, value: entry.copy(), isLeaving };
        // Nobody knows whether a kept result has counted an expired value.
        const { store, clock } = this.#table;
        return hasExpired(endMsOf(made.value, store.maxAgeMs), clock.nowMs()) ? undefined : made;
      };
      this.#bytesLeft = searchedBytesMax;
      this.#constants.search(document);
      // A query with `$in` or `$or` may be in several of the sets, and must hear of the value only once.
      const found = this.#found.size > 1 ? [new Set([...this.#found].flatMap((queries) => [...queries]))] : this.#found;
      for (const queries of found) this.#tellMatching(queries, entry, document, event);
      if (this.#found.size > 0) this.#found.clear();
      this.#tellMatching(this.#withoutConstants, entry, document, event);
      this.included.siftChild(document);
      if (document.key?.wasRead && document.key.fault === 'lacking') this.#outdateAll();
      if (this.#armed.size > 0 && isUndecoded(this.#table.format.value, document, entry)) {
        this.#outdateForUndecoded(entry, document);
      }
    }
    this.#row = undefined;
    this.#reader.release();
  }

  /**
   * Marks for a new run each live query that an undecodable record might match. Their results must get a hint that such
   * a record may be missing.
   */
  #outdateForUndecoded(entry: EntryCursor, document: Document): void {
    for (const kept of this.#armed) {
      const { filter, view } = kept.query;
      if (
        kept.tellsOfUndecoded ||
        view.hidesFields ||
        !view.sees(entry) ||
        !(filter.hasSearch || filter.fields.some(({ path }) => isValueField(path)))
      ) {
        continue;
      }
      this.#bytesLeft -= filter.passes * Math.max(passBytesMin, document.end - document.start);
      if (this.#bytesLeft < 0 || mayBe(true, filter.expr, document, this.#rowFor(kept, entry))) kept.outdate();
    }
  }

  #rowFor({ query }: Kept, entry: EntryCursor): ShownRow | undefined {
    if (query.filter.needsShownRow) this.#row ??= shownRowIn(this.#table.format, this.#reader, entry);
    return this.#row;
  }

  #tellMatching(
    queries: ReadonlySet<Kept>,
    entry: EntryCursor,
    document: Document,
    event: () => RowEvent | undefined,
  ): void {
    for (const kept of queries) {
      const { order, view } = kept.query;
      const coarse = coarseFilterOf(kept.query);
      const filter = coarse ?? kept.query.filter;
      const horizon = coarse === undefined ? kept.horizon : undefined;
      if (!view.sees(entry)) continue;
      this.#bytesLeft -=
        (filter.passes + sortPasses * order.fields.length) * Math.max(passBytesMin, document.end - document.start);
      const isInSight = (): boolean =>
        horizon === undefined || order.placeOf(document, entry.keyText).text <= horizon.text;
      if (this.#bytesLeft < 0) kept.outdate();
      else if (filter.matches(document, this.#rowFor(kept, entry)) && isInSight()) kept.hear(event);
    }
  }
}

/**
 * Returns a broader filter to test changed rows with, in place of the query's own. Returns undefined if the query's own
 * filter will do.
 *
 * Changed rows are tested as they are stored, with the fields that a named view hides. That can give a wrong outcome
 * for `$search`, which would search hidden fields. It can also do so for a path such as `a.b` (`inner`), which would
 * match a hidden field named "a.b". For such a query, the view's filter is returned, so the query runs again whenever
 * any row of the view changes.
 */
function coarseFilterOf({ view, inner, filter }: ViewedQuery): Filter | undefined {
  return inner.length > 0 || filter.hasSearch ? view.filter : undefined;
}

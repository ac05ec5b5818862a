import type { Format } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { DocumentReader, type NoDocument } from '../../formats/query/documents.ts';
import { searchBytesPerTurn } from '../../formats/query/filter.ts';
import type { Place } from '../../formats/query/order.ts';
import type { Path } from '../../formats/query/path.ts';
import type { Query } from '../../formats/query/query.ts';
import { Sieve } from '../../formats/query/sieve.ts';
import { type Clock, workMs } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn, WorkBudget } from '../../runtime/turns.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import type { Rows } from '../../store/rows.ts';
import type { SortedTexts } from '../../store/sorted-texts.ts';
import type { StoredValue } from '../../store/store.ts';
import type { ColumnScan } from '../columns/column-scan.ts';
import type { Columns } from '../columns/columns.ts';
import type { Block } from '../columns/row-pages.ts';
import { documentIn, type FieldIndexes } from '../index/field-indexes.ts';
import type { KeyIndex } from '../index/key-index.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { indexAdvice, wantedIndexes } from './index-advice.ts';
import { OwnEntries } from './own-entries.ts';
import type { PagingIndex } from './paging-index.ts';
import { areMany, isSorted, isWide, type Plan, planOf, type Stretch } from './plan.ts';
import { privatePlanOf } from './private-plan.ts';
import { type EveryRow, hasPrefix, hasRecordKeyOf, idWalk, type Walk } from './walks.ts';

export interface QueryParts {
  readonly rows: Rows;
  readonly indexes: FieldIndexes;
  /** undefined: the query does without. */
  readonly columns?: Columns | undefined;
  readonly paging?: PagingIndex | undefined;
  readonly format: Format;
  /** undefined: a key is its bytes. */
  readonly keys: KeyIndex | undefined;
  /** Only values in these count. undefined: all. */
  readonly partitions: ReadonlySet<number> | undefined;
  /** By partition, the next offset to apply. */
  positions(): readonly number[];
  readonly timeoutMs: number;
  readonly clock: Clock;
}

export interface QueryResult {
  /** In the order of the query; none for a count or groups. */
  readonly entries: readonly (readonly [key: Buffer, value: StoredValue, place: Place])[];
  /** Where the next page begins; undefined: this is the last one. */
  readonly after: Place | undefined;
  /** No change to a row after this place alters the page, or `after`. undefined: any may. */
  readonly horizon?: Place | undefined;
  /** Only for a count. */
  readonly count: number | undefined;
  /** Only with `group`: the JSON of each. */
  readonly groups?: readonly string[] | undefined;
  /** The rows of all groups together. */
  readonly groupedRows?: number | undefined;
  /** See `Groups.idleFields`. */
  readonly idleFields?: readonly string[];
  /** The fields of the index, separated by commas; of several, by ` or `. undefined: none was used. */
  readonly index: string | undefined;
  readonly examined: number;
  /** How many of the examined values were found not to be JSON. */
  readonly notJson: number;
  readonly positions: readonly number[];
}

/** What every result says of the work. */
export type QueryFacts = Pick<QueryResult, 'index' | 'examined' | 'notJson'>;

/** Keys and values of one page, unless it has only one entry. */
export const pageBytesMax = 1024 * 1024;
/** A query keeps the event loop for this long at a time. */
const sliceMs = 2;
/** It looks at the clock after its conditions have searched so many bytes. */
const bytesPerLook = 32 * 1024;
/** A walk by keys or an index uses columns only after so many rows, so that a small query makes none. */
const rowsWithoutColumns = 1_024;
/** A filter reads a row of plain JSON several times faster than it is put into columns. So a query leaves further ones for later. */
const storedRowsMax = 50_000;

/** Works through the rows of one query in slices, with an index or columns where they help. A subclass collects the matches. */
export abstract class QueryRun<Result> implements EveryRow {
  protected readonly parts: QueryParts;
  protected readonly query: Query;
  protected readonly reader: DocumentReader;
  examined = 0;
  protected notJson = 0;
  /** How often a row may be searched. */
  protected passes: number;
  /** undefined: all keys. */
  readonly #prefixes: readonly Buffer[] | undefined;
  /** Only with prefixes and an index. */
  #own: OwnEntries | undefined;
  #scan: ColumnScan | undefined;
  #hasAskedForColumns = false;
  /** The plan is in `parts.paging`, of which clients need not know. */
  protected isPaging = false;
  /** Only without an index, whose keys mostly match. */
  #sieve: Sieve | undefined;
  #lacking: StoredValue | undefined;
  /** A copy of a value on which the filter would take longer than a slice. */
  #large: { readonly id: number; readonly key: string; readonly document: Document } | undefined;
  /** Values count that had not expired when the run began. */
  #nowMs = 0;
  #budget!: WorkBudget;
  /** The bytes of large values that conditions have searched in this slice. */
  #largeBytes = 0;
  #bytes = 0;

  constructor(parts: QueryParts, query: Query) {
    this.parts = parts;
    this.query = query;
    this.reader = new DocumentReader(parts.format);
    this.passes = query.filter.passes;
    this.#prefixes = query.prefixes[0]?.length === 0 ? undefined : query.prefixes;
  }

  /** The fields that are read of each match. */
  protected abstract get read(): readonly Path[];
  /** Together they come to every row that may count. */
  protected abstract walksOf(plan: Plan | undefined): Walk[];
  /** Gets each id of a walk, and returns whether the slice goes on. */
  protected abstract readonly visit: Parameters<Walk>[0];
  /** Whether a row may count, as far as its key tells. */
  protected abstract mayCount(entry: EntryCursor): boolean;
  /** Takes a row that the filter has let pass. It may not be JSON. */
  protected abstract keep(id: number, document: Document, entry: Pick<EntryCursor, 'keyText'>): void;
  /** Takes a row that matches by its entry in an index. Returns false if that needs its document. */
  protected abstract keepDecided(id: number, entry: EntryCursor, first: string): boolean;
  /** Takes rows that match by their cells. See `Taker.take`. */
  protected abstract takeAll(scan: ColumnScan, block: Block): number;
  /** Takes the one row in the block. Returns false if that needs the row itself. */
  protected abstract takeOne(scan: ColumnScan, block: Block, id: number): boolean;
  /** The schema of the row is missing, and will be here in the next slice. */
  protected abstract putOff(id: number, value: StoredValue): void;
  /** The row is about to change, or is new, between two slices. */
  protected abstract changing(id: number, isNew: boolean): void;
  /** Works on what `putOff` and `changing` have left. Returns whether it is done. */
  protected abstract catchUp(): boolean;
  protected abstract resultWith(facts: QueryFacts): Result;

  /** The keys must be sorted. Rejects with `query_too_slow`, `schema_unavailable` or `not_caught_up`. */
  async result(): Promise<Result> {
    const { indexes, clock, timeoutMs } = this.parts;
    const deadlineMs = workMs(clock) + timeoutMs;
    const { clearings } = indexes;
    if (indexes.backlog.size > 0) await indexes.backlog.workedOff(timeoutMs / 4);
    if (indexes.clearings !== clearings) throw notCaughtUp('The query would leave keys out.');
    let plan = this.#orPaging(this.#unlessColumnsAreFaster(this.#plan()));
    if (plan === undefined) this.#sieve = Sieve.of(this.query.filter);
    let stopListening: (() => void) | undefined;
    const pause = async (): Promise<void> => {
      if (workMs(clock) > deadlineMs) throw this.#tooSlow(plan);
      await (this.#lacking === undefined ? nextTurn() : this.#getSchema());
      this.#beginSlice();
    };
    let walks = this.#begin(plan);
    try {
      for (let done = this.#slice(walks, 0); done <= walks.length; done = this.#slice(walks, done)) {
        stopListening ??= this.#listen();
        await (this.#large === undefined ? pause() : this.#considerLarge(pause));
        if (indexes.clearings !== clearings) throw notCaughtUp('The query would leave keys out.');
        if (plan === undefined || plan.every(({ index }) => index.isBuilt)) continue;
        // The index was removed.
        plan = undefined;
        [walks, done] = [[idWalk(this.parts.rows)], 0];
      }
      return this.#resultOf(plan);
    } finally {
      stopListening?.();
      if (this.#scan?.isBuilding) this.parts.columns!.build(this.#scan.used.map(({ path }) => path.name));
    }
  }

  /** Like `result`, if an index answers within one slice. Otherwise it returns undefined, and the run cannot be used again. */
  resultAtOnce(): Result | undefined {
    const plan = this.parts.indexes.backlog.size > 0 ? undefined : this.#plan();
    if (plan === undefined) return undefined;
    const walks = this.#begin(plan);
    return this.#slice(walks, 0) > walks.length ? this.#resultOf(plan) : undefined;
  }

  #begin(plan: Plan | undefined): Walk[] {
    this.#beginSlice();
    this.#nowMs = this.parts.clock.nowMs();
    if (this.parts.format.documents?.comparableAt !== undefined) {
      const paths = [...this.query.filter.fields.map(({ path }) => path), ...this.read];
      this.reader.parts = paths.reduce((parts, { rowParts }) => parts | rowParts, 0);
    }
    const walks = this.walksOf(plan);
    if (plan === undefined || this.#prefixes === undefined) return walks;
    const own = new OwnEntries(plan, this.#prefixes, this.parts, (bytes) => this.goesOn(bytes));
    this.#own = own;
    return walks.map((walk) => own.beside(walk));
  }

  #beginSlice(): void {
    this.#budget = new WorkBudget(this.parts.clock, sliceMs);
    this.#largeBytes = 0;
  }

  /** Comes to every row that may match, in any order. */
  walkAll(): Walk {
    const { rows, partitions } = this.parts;
    this.examined = 0;
    this.notJson = 0;
    // Columns know neither the partitions of rows nor the keys of records.
    const scan = partitions === undefined && this.query.recordKeys === undefined ? this.#columns() : undefined;
    if (scan === undefined) return idWalk(rows);
    return scan.walk(rows.idEnd, {
      take: (block) => this.takeAll(scan, block),
      passed: (count) => {
        this.examined += count;
      },
      spend: (units) => this.#budget.spend(units),
      nowMs: () => this.#nowMs,
    });
  }

  hasColumns(): boolean {
    return this.#scan?.used.every(({ isBuilt }) => isBuilt) ?? false;
  }

  textsOf(stretch: Stretch): SortedTexts {
    return this.#own?.textsOf(stretch) ?? stretch.index.texts;
  }

  /** Returns whether the slice goes on. See `Walk` for `first`. */
  protected examine(id: number, first?: string): boolean {
    const entry = this.rowOf(id);
    const bytes = entry === undefined ? 64 : entry.bytes;
    if (entry !== undefined) this.#consider(id, entry, first);
    return this.goesOn(bytes);
  }

  /** undefined: the id is no row of the query. */
  protected rowOf(id: number): EntryCursor | undefined {
    const { rows, partitions, keys } = this.parts;
    const entry = rows.valueOf(id);
    if (entry === undefined) return undefined;
    const isOwn = this.#prefixes?.some((prefix) => hasPrefix(entry, prefix)) ?? true;
    this.#own?.pass(isOwn);
    if (!isOwn || !(partitions?.has(entry.partition) ?? true) || !entry.isLive(this.#nowMs)) return undefined;
    if (!hasRecordKeyOf(this.query, entry)) return undefined;
    return keys?.respelled && keys.isSuperseded(Buffer.from(entry.keyText, 'latin1')) ? undefined : entry;
  }

  /** After work on a row with so many bytes. */
  protected goesOn(bytes: number): boolean {
    if (this.#lacking !== undefined || this.#large !== undefined) return false;
    this.#bytes += bytes * this.passes;
    if (this.#bytes < bytesPerLook) return true;
    const goesOn = this.#budget.spend(this.#bytes);
    this.#bytes = 0;
    return goesOn;
  }

  /** Applies the filter, and keeps a match. */
  protected judge(id: number, document: Document | NoDocument, entry: Pick<EntryCursor, 'keyText' | 'copy'>): void {
    const { filter } = this.query;
    if (document === 'lacking') {
      this.#lacking = entry.copy();
      this.putOff(id, this.#lacking);
    } else if (document === 'not JSON') this.notJson += 1;
    if (typeof document === 'string' || this.#sieve?.mayMatch(document) === false) return;
    const { bytes, start, end, isTyped } = document;
    if ((end - start) * filter.passes > searchBytesPerTurn && filter.passes > 1) {
      const copy = { bytes: Buffer.from(bytes.subarray(start, end)), start: 0, end: end - start, isTyped };
      this.#large = { id, key: entry.keyText, document: copy };
    } else if (filter.matches(document)) this.keep(id, document, entry);
  }

  #plan(): Plan | undefined {
    const { rows, indexes } = this.parts;
    const { query } = this;
    const usable = query.index === undefined ? indexes.all : indexes.all.filter(({ name }) => name === query.index);
    return query.isPrivate ? privatePlanOf(query, usable, rows, this.reader) : planOf(query, usable);
  }

  /** A count or groups need every match. Columns find many of them faster than an index does, once they are built. */
  #unlessColumnsAreFaster(plan: Plan | undefined): Plan | undefined {
    const { rows, columns, partitions } = this.parts;
    const needsAll = this.query.isCount || this.query.grouping !== undefined;
    if (
      plan === undefined ||
      !needsAll ||
      this.#prefixes ||
      this.query.isPrivate ||
      partitions ||
      !isWide(plan, rows.idEnd)
    )
      return plan;
    const used = this.#columns()?.used;
    if (this.hasColumns()) return undefined;
    columns?.build(used?.map(({ path }) => path.name) ?? []);
    return plan;
  }

  /** Without an index in the order of the sort, each further page would pass over all matches again. */
  #orPaging(plan: Plan | undefined): Plan | undefined {
    const { rows, paging } = this.parts;
    const { order, after, grouping, isPrivate, index: named } = this.query;
    const [field] = order.fields;
    if (field === undefined || after === undefined || grouping || isPrivate || named || this.#prefixes) return plan;
    if (plan === undefined ? !areMany(rows.idEnd, 0) : isSorted(plan) || !isWide(plan, rows.idEnd)) return plan;
    const index = paging?.forPage(field.path.name);
    const sorted = index && planOf(this.query, [index]);
    if (sorted === undefined) return plan;
    this.isPaging = true;
    return sorted.map((stretch) => ({ ...stretch, hasOnlyMatches: false }));
  }

  #columns(): ColumnScan | undefined {
    if (this.#hasAskedForColumns) return this.#scan;
    this.#hasAskedForColumns = true;
    const { filter, grouping } = this.query;
    this.#scan = this.parts.columns?.scan(
      filter.logic,
      filter.fields.map(({ path }) => path),
      this.read,
    );
    // A count of all rows has no column that could be built later.
    if (this.#scan?.used.length && grouping === undefined) this.#scan.storedRowsLeft = storedRowsMax;
    return this.#scan;
  }

  /** A change to one spelling of a key decides whether the others count. */
  #listen(): () => void {
    const { rows, indexes, keys } = this.parts;
    const changing = (id: number, isNew: boolean): void => {
      this.changing(id, isNew);
      if (keys === undefined || !keys.isBuilt || (!isNew && keys.respelled === 0)) return;
      const key = Buffer.from(rows.entryOf(id)!.keyText, 'latin1');
      for (const other of isNew ? keys.siblings(key) : keys.respelledAs(key)) {
        const otherId = other.key.equals(key) ? undefined : rows.idOf(other.key);
        if (otherId !== undefined) this.changing(otherId, false);
      }
    };
    return indexes.listen({
      changing: (id) => changing(id, false),
      changed: (id, isNew) => void (isNew && changing(id, true)),
    });
  }

  /** Works until the slice ends or a value needs a wait. Returns how many walks are done, and one more once nothing is left to catch up with. */
  #slice(walks: readonly Walk[], first: number): number {
    this.#sieve?.forget();
    for (let done = first; done < walks.length; done += 1) if (!walks[done]!(this.visit)) return done;
    return this.catchUp() ? walks.length + 1 : walks.length;
  }

  /** Does the cheapest checks first. */
  #consider(id: number, entry: EntryCursor, first: string | undefined): void {
    this.examined += 1;
    if (!this.mayCount(entry)) return;
    const scan = this.examined > rowsWithoutColumns ? this.#columns() : this.#scan;
    const block = scan?.one(id);
    if (block !== undefined && (block.count === 0 || this.takeOne(scan!, block, id))) return;
    if (first === undefined || this.parts.indexes.backlog.has(id) || !this.keepDecided(id, entry, first))
      this.judge(id, documentIn(this.reader, entry), entry);
  }

  /** If the value changes meanwhile, that is a change like any other. */
  async #considerLarge(pause: () => Promise<void>): Promise<void> {
    const { id, key, document } = this.#large!;
    this.#large = undefined;
    // On a busy node each turn is a wait, so a query that took one for each condition would time out.
    const step = async (): Promise<void> => {
      this.#largeBytes += document.end;
      if (!this.#budget.spend(document.end) || this.#largeBytes > searchBytesPerTurn) await pause();
    };
    if (await this.query.filter.matchesInSteps(document, step)) this.keep(id, document, { keyText: key });
    // The filter may have needed no condition.
    await step();
  }

  async #getSchema(): Promise<void> {
    const { format } = this.parts;
    const { latin1, contentType } = this.#lacking!;
    this.#lacking = undefined;
    await format.prepare?.(latin1, contentType);
    if (format.lacksSchema?.(latin1, contentType)) throw missingSchema();
  }

  #resultOf(plan: Plan | undefined): Result {
    return this.resultWith({ index: this.#nameOf(plan), examined: this.examined, notJson: this.notJson });
  }

  #nameOf(plan: Plan | undefined): string | undefined {
    return plan === undefined || this.isPaging ? undefined : nameOf(plan);
  }

  #tooSlow(plan: Plan | undefined): BitacoraError {
    const { indexes, timeoutMs } = this.parts;
    const cure = indexAdvice(wantedIndexes(this.query), indexes.all).advice;
    const name = this.#nameOf(plan);
    const how = name === undefined ? 'without an index' : `with the index on ${name}`;
    const isBuilding = this.#scan?.isBuilding ?? false;
    const hope = isBuilding ? ' Its columns are being built, and that goes on: try again in some seconds.' : '';
    return new BitacoraError('query_too_slow', `The query did not end within ${timeoutMs} ms ${how}.${hope} ${cure}`);
  }
}

export function missingSchema(): BitacoraError {
  return new BitacoraError('schema_unavailable', 'The registry has not returned the schema of a value that may match.');
}

function nameOf(plan: Plan): string {
  if (plan.every(({ index }) => index === plan[0]!.index)) return plan[0]?.index.name ?? '';
  return [...new Set(plan.map(({ index }) => index.name))].join(' or ');
}

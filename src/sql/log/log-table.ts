import type { LogBatch, LogSelection } from '../../table/api/table-api.ts';
import { cellBytesOf, partsOf } from '../copy/batch-parts.ts';
import type { Fork } from '../copy/copies.ts';
import { earlyBatches } from '../copy/copy.ts';
import { bufferOf, type RowReader, recordColumnNames } from '../copy/row-reader.ts';
import { absentName, type CopiedTable } from '../copy/shape.ts';
import { StoredRows } from '../copy/stored-rows.ts';
import { aboutUndecoded } from '../copy/undecoded.ts';
import { sqlErrorOf } from '../dialect/errors.ts';
import { type Notice, notice } from '../notice.ts';
import { isOutOfMemory, SqlError } from '../sql-error.ts';
import type { LogAsk, LogReply } from './answers.ts';
import { allTime, overlapOf, type TimeRange } from './coverage.ts';
import type { KeptRead, Scope } from './kept-read.ts';
import type { Counted, PinnedCounts } from './pinned-counts.ts';
import { UndecodedRecords } from './undecoded-records.ts';
import { limitOf, type Wanted } from './wanted.ts';

/** The error of a statement that the log cannot answer, although memory could give a part of the result. */
export class LogFailure extends SqlError {}

export interface LogTableOptions {
  readonly fork: Fork;
  /** The range from --since and --until. */
  readonly range: TimeRange | undefined;
  /** Whether a transaction has pinned the table, so that no read may go beyond `ends`. */
  readonly isPinned: boolean;
  readonly counts: PinnedCounts | undefined;
  ask<T>(ask: LogAsk): Promise<T>;
}

interface Filling {
  /** Gets each batch after it has been parsed, with the times of all rows. If it returns true, the rows are dropped. */
  readonly givesUp?: (batch: LogBatch) => boolean;
  /** An earlier read, to whose rows only the records after its ends are added. */
  readonly resumed?: Pick<KeptRead, 'stored' | 'ends' | 'undecoded'> & { readonly topicId: string };
}

type Found = Omit<Counted, 'isDoubtful'> & Pick<KeptRead, 'starts'>;

export const narrowing = 'Let the statement begin later, with a lower bound on _timestamp';

/**
 * The rows of a table of records that one statement has read from the log. Its columns begin as those of the records in
 * memory, and grow with the records that it reads.
 */
export class LogTable {
  /** The offsets at which all reads end. A read moves them on if compaction may have moved keys beyond them. */
  ends: readonly number[];
  /** The reasons why the last read has missed records. */
  gaps: readonly string[] = [];
  unfilledFields: readonly string[];
  protected reader: RowReader;
  /** The rows that this table owns, and has to drop. */
  protected stored: StoredRows | undefined;
  protected undecoded = new UndecodedRecords();
  readonly #options: LogTableOptions;
  /** The signature by which the stored rows were chosen. It is undefined while there are no valid rows. */
  #signature: string | undefined;
  /** The stored names of the columns whose values are missing from some stored rows. */
  protected readonly skipped = new Set<string>();
  #isOvertaken = false;

  constructor(options: LogTableOptions) {
    this.#options = options;
    this.reader = options.fork.reader;
    this.ends = options.fork.positions;
    this.unfilledFields = options.fork.unfilledFields;
  }

  /** The table with only the columns of the records in memory. */
  get inMemory(): CopiedTable {
    return this.#options.fork.table;
  }

  get table(): CopiedTable {
    const { reader, inMemory: table } = this;
    const storedNames = reader.columns.map(({ storedName }) => storedName);
    return {
      ...reader.shapeOf(table.name, this.unfilledFields),
      storedNames,
      relation: this.stored?.relation ?? 'unread',
    };
  }

  /** The table as DuckDB has it after a read. */
  get asStored(): CopiedTable {
    const { table } = this;
    const storedNames = table.storedNames.map((name) => (this.skipped.has(name) ? absentName : name));
    const paths = this.reader.storedPaths.filter(({ storedName }) => !this.skipped.has(storedName));
    return { ...table, storedNames, paths };
  }

  /** Whether records of the log have added a column, or widened a type. */
  get hasOtherColumns(): boolean {
    return JSON.stringify(this.table.columns) !== JSON.stringify(this.inMemory.columns);
  }

  /** Estimates the memory of the rows, which only this statement uses. */
  get bytes(): number {
    return (this.stored?.insertedCount ?? 0) * this.reader.emptyRowBytes;
  }

  get notices(): Notice[] {
    return [...this.gapNotices, ...this.columnNotices];
  }

  get columnNotices(): Notice[] {
    return this.reader.noticesFor(this.inMemory.name);
  }

  get gapNotices(): Notice[] {
    const { table } = this.#options.fork;
    // This is no gap, because the holes may be older than the pin.
    const compacted = this.#isOvertaken ? [overtakenNotice(table.name)] : [];
    const missed = [...this.gaps, ...compacted].map((message) => notice('log_incomplete', message));
    return [...missed, ...this.undecoded.noticesFor(table.name)];
  }

  serves({ signature, storedNames, paths }: Wanted): boolean {
    const { pathColumns } = this.reader;
    if (!paths.every((path) => pathColumns.some(({ storedName }) => storedName === path.storedName))) return false;
    if (paths.some(({ storedName, onlyChooses }) => !onlyChooses && this.skipped.has(storedName))) return false;
    return signature === this.#signature && ![...storedNames].some((name) => this.skipped.has(name));
  }

  /**
   * Reads the log, and stores the wanted rows and columns. `want` is called after each batch, because new columns and
   * types may change what the statement wants. If that makes the stored rows invalid, `serves` is false afterwards, and
   * the caller has to read again.
   */
  async read(want: () => Wanted): Promise<void> {
    await this.drop();
    const found = await this.fill(want, this.scopeOf(want()));
    if (found !== undefined) await this.checkCount(found);
  }

  protected scopeOf({ range, places, storedNames, paths, page }: Wanted): Scope {
    const whole = this.reader.columns.flatMap(({ name, storedName }) => (storedNames.has(storedName) ? name : []));
    return {
      range: this.#boundsOf(range),
      flagRange: this.#options.range,
      // A transaction that compares counts needs all records of a range of time.
      places: this.#options.counts === undefined ? places : undefined,
      needsRecord: [...whole, ...paths.map(({ column }) => column)].some((name) => recordColumnNames.includes(name)),
      mayStopEarly: page?.order === '',
    };
  }

  /** Does the work of `read` for a table without rows. Returns undefined if it has stopped before the ends. */
  protected async fill(
    want: () => Wanted,
    scope: Scope,
    { givesUp, resumed }: Filling = {},
  ): Promise<Found | undefined> {
    const { reader } = this;
    const { range, places, needsRecord } = scope;
    let wanted = want();
    const stored = resumed?.stored ?? new StoredRows(this.#options.fork.snapshots);
    let batchCount = 0;
    const found = { range, starts: this.ends, count: 0, hasHoles: false, deletedOffsets: 0 };
    const isPlainLimit = wanted.page?.order === '';
    this.stored = stored;
    this.undecoded = resumed?.undecoded.within(allTime) ?? new UndecodedRecords();
    this.#signature = wanted.signature;
    this.skipped.clear();
    this.#keepOnly(wanted);
    reader.bufferPaths(wanted.paths);
    reader.hasLostCells = false;
    // Only a statement that wants all fields is likely to want those that the log adds.
    reader.wantedFields = reader.buffersAllFields ? undefined : new Set();
    const needs = reader.needs && { ...reader.needs, ...(givesUp && { times: true }) };
    const after = resumed && { topicId: resumed.topicId, ends: resumed.ends };
    for await (const batch of this.#batches(range, { mayStopEarly: isPlainLimit, places, needsRecord, needs, after })) {
      const { gaps, hasHoles = false, deletedOffsets = 0 } = batch;
      found.starts = batch.starts ?? found.starts;
      batchCount += 1;
      found.count += rowCountOf(batch);
      found.hasHoles = hasHoles;
      found.deletedOffsets = deletedOffsets;
      this.#parse(batch);
      if (givesUp?.(batch)) return void (await this.drop());
      // Once the rows are invalid, the rest of the log is only parsed, so that the next read knows all types.
      if (this.stored === undefined) continue;
      for (const { storedName, cells } of reader.columns) if (!cells.isWanted) this.skipped.add(storedName);
      wanted = want();
      if (reader.hasLostCells || !this.serves(wanted)) {
        await this.drop();
        if (batchCount <= earlyBatches || isPlainLimit) return undefined;
        continue;
      }
      this.#keepOnly(wanted);
      if (stored.needsFlush || isPlainLimit || gaps) await this.#flush(wanted, isPlainLimit || gaps !== undefined);
      if (isPlainLimit && stored.insertedCount >= wanted.page!.count) return undefined;
    }
    return found;
  }

  /**
   * Reads records only for their columns, until `isFound` says so. Returns false if `bytesMax` has ended the search.
   * Without a `range`, it reads the whole topic, whatever --since and --until say.
   */
  async search(range: TimeRange | undefined, bytesMax: number, isFound: () => boolean): Promise<boolean> {
    let bytes = 0;
    const needs = this.reader.typeNeeds;
    for await (const batch of this.#batches(this.#boundsOf(range), { mayStopEarly: true, needsRecord: true, needs })) {
      this.#parse(batch);
      if (isFound()) break;
      bytes += batch.rows.bytes.length + (batch.vectors?.storedBytes ?? 0);
      if (bytes > bytesMax) return false;
    }
    return true;
  }

  /** Frees the rows. Never rejects. */
  async drop(): Promise<void> {
    const stored = this.stored;
    this.stored = undefined;
    this.#signature = undefined;
    this.#clearCells();
    // If DuckDB cannot even drop a table, the next statement fails too and reports the cause.
    await stored?.drop().catch(() => {});
  }

  #boundsOf(needed: TimeRange | undefined): TimeRange {
    return needed === undefined ? allTime : overlapOf([needed, this.#options.range ?? allTime]);
  }

  /** Throws a `LogFailure` if Kafka has removed records that the transaction has read in or around the range. */
  protected async checkCount(found: Found): Promise<void> {
    const { counts } = this.#options;
    if (counts === undefined || this.gaps.length > 0) return;
    const verdict = await counts.judge({ ...found, isDoubtful: this.#isOvertaken }, (range) => this.#count(range));
    if (verdict === 'removed') throw pinnedRecordsGone(this.inMemory.name);
    this.#isOvertaken = verdict === 'doubtful';
  }

  async #count(range: TimeRange): Promise<number> {
    // Another table reads, so that this one keeps its gaps and notices.
    const other = new LogTable(this.#options);
    let count = 0;
    other.ends = this.ends;
    for await (const batch of other.#batches(range, { mayStopEarly: true, needsRecord: false, needs: { paths: [] } })) {
      count += rowCountOf(batch);
    }
    return count;
  }

  /** Yields the records in the range. Throws a `LogFailure` after the last ones if the read was cut short. */
  async *#batches(
    bounds: TimeRange,
    manner: Pick<LogSelection, 'mayStopEarly' | 'needsRecord' | 'places' | 'needs' | 'after'>,
  ): AsyncGenerator<LogBatch> {
    const { ask, isPinned } = this.#options;
    const table = this.inMemory.name;
    const ends = bounds.sinceMs < bounds.untilMs ? this.ends : [];
    const selection: LogSelection = { ...bounds, ends, readsOn: !isPinned, ...manner };
    this.gaps = [];
    try {
      for (let request: LogAsk = { kind: 'read', table, selection }; ; request = { kind: 'next' }) {
        const reply: LogReply = await ask<LogReply>(request);
        if ('trouble' in reply) throw unreadable(`The log of "${table}" cannot be read. ${reply.trouble}`);
        if (reply.ends?.length) this.ends = reply.ends;
        this.#isOvertaken = reply.overtaken === true;
        yield reply;
        if (reply.gaps === undefined) continue;
        const broken = reply.gaps.find(({ code }) => code === 'unreadable');
        if (broken !== undefined) throw unreadable(broken.message);
        if (reply.gaps.some(({ code }) => code === 'bytes_limit')) throw tooManyBytes(table);
        // Records behind an open transaction are not committed yet, and the node has its own notice about them.
        this.gaps = reply.gaps.flatMap(({ code, message }) => (code === 'hidden' ? [] : message));
        return;
      }
    } finally {
      await ask({ kind: 'stop' }).catch(() => {});
    }
  }

  #parse({ rows, vectors }: LogBatch): void {
    const { reader } = this;
    const bytes = bufferOf(rows);
    const vectorRowBytes = cellBytesOf(vectors, reader);
    for (const part of partsOf(rows, vectors)) {
      const stored = reader.hasLostCells ? undefined : this.stored;
      if (typeof part !== 'number') {
        reader.readRun(vectors!, part, stored?.nextRow ?? -1);
        stored?.append(part.to - part.from, (part.to - part.from) * vectorRowBytes);
        continue;
      }
      const isRead = reader.read(rows, bytes, part, stored?.nextRow ?? -1);
      if (isRead) stored?.append(1, rows.valueEnds[part]! - (rows.valueEnds[part - 1] ?? 0) + reader.emptyRowBytes);
      if (isRead && rows.forms[part] !== 'partial') continue;
      this.undecoded.add(rows.timestampsMs[part]!, () => aboutUndecoded(rows, bytes, part));
    }
    reader.endBatch();
  }

  #keepOnly({ storedNames }: Wanted): void {
    const { reader } = this;
    for (const { storedName } of reader.columns) if (!storedNames.has(storedName)) this.skipped.add(storedName);
    reader.bufferOnly(({ storedName }) => storedNames.has(storedName));
  }

  /** Hands the buffered rows to DuckDB, which keeps those that are wanted. */
  async #flush({ storedNames, paths, filter, texts, hasOnlyTexts, page }: Wanted, waits: boolean): Promise<void> {
    const stored = this.stored!;
    const { reader } = this;
    const columns = [...reader.columns.filter(({ storedName }) => storedNames.has(storedName)), ...reader.pathColumns];
    const choosing = paths.flatMap(({ storedName, onlyChooses }) => (onlyChooses ? storedName : []));
    for (const name of choosing) this.skipped.add(name);
    const emptied = choosing.map((name) => `null::text as ${name}`);
    const kept = emptied.length > 0 ? `select * replace (${emptied}) ` : '';
    const choice = `${kept}where ${hasOnlyTexts && !page ? 'true' : filter}${page ? limitOf(page) : ''}`;
    try {
      await stored.flush(columns, { sql: /^where \(*true\)*$/.test(choice) ? undefined : choice, texts });
      this.#clearCells();
      if (waits) await stored.written();
    } catch (error) {
      failInSql(error);
    }
  }

  #clearCells(): void {
    const { columns, pathColumns } = this.reader;
    for (const { cells } of [...columns, ...pathColumns]) cells.clear();
  }
}

/** Throws an error of DuckDB as the statement's own, unless more memory would help. */
export function failInSql(error: unknown): never {
  throw isOutOfMemory(error) ? error : sqlErrorOf(error);
}

function rowCountOf({ rows, vectors }: LogBatch): number {
  return rows.ids.length + (vectors?.count ?? 0);
}

function overtakenNotice(table: string): string {
  return `Compaction may have removed records of "${table}" since the transaction began. To see their successors, run the statement outside of REPEATABLE READ.`;
}

function pinnedRecordsGone(table: string): LogFailure {
  const message = `Kafka has removed records of "${table}" that this transaction has read.`;
  return new LogFailure({ state: '40001', message, hint: 'Run the whole transaction again.' });
}

function unreadable(message: string): LogFailure {
  return new LogFailure({ state: '40001', message, hint: 'Run the statement again later.' });
}

function tooManyBytes(table: string): LogFailure {
  return new LogFailure({
    state: '54000',
    message: `The statement needs more of the log of "${table}" than one read may fetch.`,
    hint: `${narrowing}, or raise BITACORA_LOG_BYTES_MAX (--log-bytes-max).`,
  });
}

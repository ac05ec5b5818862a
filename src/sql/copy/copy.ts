import { setImmediate } from 'node:timers/promises';
import type { DuckDBConnection } from '@duckdb/node-api';
import { shown } from '../../formats/documents/path.ts';
import { unavailableAdvice } from '../../formats/documents/placeholders.ts';
import { keylessHint } from '../../query/hints/keyless.ts';
import { unlessAborted } from '../../runtime/clock.ts';
import { deferred } from '../../runtime/promises.ts';
import { withRoomFor } from '../../runtime/with-room.ts';
import type { FeedBatch, FeedPoint, RowBatch, Run, VectorBatch } from '../../table/api/table-api.ts';
import { type Notice, notice } from '../notice.ts';
import { isSamePath, type StoredPath } from '../paths/path.ts';
import { isOutOfMemory } from '../sql-error.ts';
import { bufferedColumnsOf, joinColumns } from './added-columns.ts';
import { cellBytesOf, partsOf } from './batch-parts.ts';
import { literalSql } from './cells.ts';
import { ChunkWriter } from './chunk-writer.ts';
import type { Ask, FeedReply, Sought } from './messages.ts';
import { nextPart } from './next-part.ts';
import { bufferOf, type ReadColumn, RowReader, recordColumnNames } from './row-reader.ts';
import { absentName, type Part, storedType, type TableShape } from './shape.ts';
import type { Snapshots } from './snapshots.ts';
import { StoredRows } from './stored-rows.ts';
import { aboutUndecoded, undecodedNotice } from './undecoded.ts';

export type OpenedFeed = NonNullable<FeedReply['opened']>;

/**
 * When a column changes its type, the rows copied so far may become invalid, and copying must start over. Within this
 * many batches, it starts over immediately. After that, the remaining rows are read first, so that the second attempt
 * knows the types of all rows.
 */
export const earlyBatches = 4;
const examplesMax = 20;
/** For up to this many rows, DuckDB plans literals faster than it fills a table. */
const literalRowsMax = 2;

/**
 * DuckDB's copy of one of the node's tables, shared by all statements of a SQL process. It always reads every row to
 * infer the columns, but it stores the rows in DuckDB only once a statement needs them, and at first only the columns
 * that the statement names. Callers of its methods must hold its lock.
 */
export class Copy {
  readonly name: string;
  /**
   * The positions and the time of the table's state that the copy shows. It is undefined while an update is running,
   * and after an update has failed.
   */
  moment: FeedPoint | undefined;
  readonly #snapshots: Snapshots;
  readonly #wholeBytesMax: number;
  #opened: OpenedFeed | undefined;
  #reader!: RowReader;
  #stored: StoredRows | undefined;
  /** `#received` is the serial number of the last batch. `#batchCount` counts the batches since `#restart`. */
  #received = 0;
  #batchCount = 0;
  /** Whether rows have come as vectors since `#restart`. */
  #hasVectors = false;
  readonly #chunks = new ChunkWriter();
  /** A flag for each row id. It is 1 if the row's value cannot be decoded. */
  #undecoded = new Uint8Array(0);
  #undecodedCount = 0;
  /** Describes some of the rows that cannot be decoded, by their ids. */
  readonly #examples = new Map<number, string>();
  /** The expiry time for each row id, or 0 if the row does not expire. */
  #expiriesMs = new Float64Array(0);
  #nextExpiryMs = Number.POSITIVE_INFINITY;
  #lockCount = 0;
  #unlocked: Promise<void> = Promise.resolve();

  /**
   * If all rows travel whole and a statement needs further columns, the copy takes all columns, so that the rows are
   * sent again only once, unless they would have more than `wholeBytesMax` bytes.
   */
  constructor(name: string, snapshots: Snapshots, wholeBytesMax: number) {
    this.name = name;
    this.#wholeBytesMax = wholeBytesMax;
    this.#snapshots = snapshots;
  }

  get shape(): TableShape {
    const typing = () => (this.moment && this.#undecodedCount === 0 ? this.#reader.typing : undefined);
    return { ...this.#reader.shapeOf(this.name, this.#opened!.unfilledFields), typing };
  }

  /** Returns the copy's columns, for a statement that goes on to read older records. */
  fork(): { readonly reader: RowReader; readonly unfilledFields: readonly string[] } {
    return { reader: this.#reader.fork(), unfilledFields: this.#opened!.unfilledFields };
  }

  get storedNames(): string[] {
    return this.#reader.columns.map(({ storedName, cells }) => (cells.isWanted ? storedName : absentName));
  }

  get storedPaths(): StoredPath[] {
    return this.#reader.storedPaths;
  }

  /** The name of the copy's table in DuckDB, or undefined if the copy keeps no rows. */
  get relation(): string | undefined {
    return this.#stored?.relation;
  }

  get storedBytes(): number {
    return this.#stored?.bytes ?? 0;
  }

  get columnNotices(): Notice[] {
    return this.#reader.noticesFor(this.name);
  }

  /** Returns the notice that the copy lacks older records, if it does. It is one of `gapNotices`. */
  get #windowNotice(): Notice | undefined {
    const { completeSince = 'beginning', isCutByAge } = this.#opened!;
    return completeSince === 'beginning' ? undefined : windowNotice(this.name, completeSince, isCutByAge);
  }

  /** Returns notices about the rows and values that the copy lacks. */
  get gapNotices(): Notice[] {
    const { name } = this;
    const { hasRecords, unavailable, keylessCount } = this.#opened!;
    const count = this.#undecodedCount;
    const notices: Notice[] = [];
    if (count > 0) notices.push(undecodedNotice(name, hasRecords, count, [...this.#examples.values()][0]));
    if (keylessCount > 0) {
      notices.push(notice('keyless_records', `"${name}": ${keylessHint(keylessCount, name).message}`));
    }
    if (this.#windowNotice !== undefined) notices.push(this.#windowNotice);
    for (const field of unavailable) {
      notices.push(
        notice(
          'values_missing',
          `The field ${shown(field)} of "${name}" is null in rows that lack its value. ${unavailableAdvice}`,
        ),
      );
    }
    return notices;
  }

  /** Whether the copy keeps rows, and no statement holds or awaits its lock. */
  get isDroppable(): boolean {
    return this.#stored !== undefined && this.#lockCount === 0;
  }

  /**
   * Returns whether DuckDB has a consistent copy of the part's columns, and that copy was filled from this feed (stream
   * of rows from the node).
   */
  isWhole({ feed }: OpenedFeed, part: Part): boolean {
    return feed === this.#opened?.feed && this.moment !== undefined && this.stores(part);
  }

  /** Whether the copy keeps rows with all columns of the part. A whole column serves every path into it. */
  stores(part: Part): boolean {
    if (this.#stored === undefined) return false;
    const { storedPaths } = this;
    const otherPaths = part.paths?.filter((path) => !storedPaths.some((stored) => isSamePath(path, stored))) ?? [];
    const isLacking = (column: ReadColumn): boolean =>
      !column.cells.isWanted && (this.#isIn(part, column) || otherPaths.some((path) => path.column === column.name));
    return !this.#reader.columns.some(isLacking);
  }

  /** --since and --until choose records by their time, whatever a statement names. */
  #isIn({ columns }: Part, { name }: ReadColumn): boolean {
    return columns === undefined || columns.has(name) || (name === '_timestamp' && this.#opened!.hasRecords);
  }

  /**
   * Acquires the copy's lock in order of arrival, and returns a function that releases it. Rejects if the signal is
   * aborted.
   */
  async lock(signal: AbortSignal | undefined): Promise<() => void> {
    const earlier = this.#unlocked;
    const { promise, resolve } = deferred();
    this.#lockCount += 1;
    this.#unlocked = Promise.all([earlier, promise]).then(() => {
      this.#lockCount -= 1;
    });
    await (signal === undefined ? earlier : unlessAborted(earlier, signal));
    if (signal?.aborted) resolve();
    signal?.throwIfAborted();
    return resolve;
  }

  /**
   * Brings the copy up to date from the feed, which is the node's stream of the table's rows and changes. Returns false
   * if that feed has ended, so that the caller must open a new one. If it rejects, the next call resumes where it
   * stopped. Without a `part`, only the columns' types are needed.
   */
  async refresh(opened: OpenedFeed, ask: Ask, part: Part | undefined): Promise<boolean> {
    if (opened.feed < (this.#opened?.feed ?? 0)) return false;
    if (opened.feed !== this.#opened?.feed) {
      if (this.#opened !== undefined) void this.dropRows();
      this.#reader = new RowReader(opened);
      this.#restart();
    }
    this.#opened = opened;
    if (opened.expectedFields !== undefined) this.#reader.declare(opened.expectedFields);
    if (part?.columns !== undefined && this.#stored !== undefined && this.#hasVectors && !this.stores(part)) {
      if (!(await this.refresh(opened, ask, undefined))) return false;
      await this.#addColumns(part, ask);
    }
    // If a column changes its type while the rows are fetched, those stored so far may become invalid. With a `part`,
    // the loop then fetches them all again. It ends because types can narrow only after its first whole pass, and
    // afterwards can only widen.
    let needed = part;
    for (let mayNarrow = true; ; ) {
      if (needed !== undefined && !this.stores(needed)) needed = await this.#beginRows(needed);
      const isOpen = this.#skipPass(opened) || (await this.#pass(ask, needed !== undefined));
      if (!isOpen) return false;
      // A field that appears from now on has NULL in all stored rows, and costs little.
      if (this.moment !== undefined) this.#reader.wantedFields = undefined;
      if (mayNarrow && this.moment !== undefined) {
        this.#reader.narrow();
        mayNarrow = false;
      }
      this.#dropRowsIfCellsLost();
      if (needed === undefined || this.stores(needed)) return true;
    }
  }

  #nextPart(part: Part): Part {
    const reader = this.#reader;
    const former = this.#stored && {
      columns: new Map(reader.columns.map(({ name, cells }) => [name, cells.isWanted])),
      paths: reader.storedPaths,
      isSmall: !this.#hasVectors && this.#stored.bytes <= this.#wholeBytesMax,
    };
    return nextPart(part, former);
  }

  /**
   * Adds the part's columns to the stored rows if it can, after a complete pass. A row that has changed since then may
   * get NULL, so another pass must follow, which replaces that row.
   */
  async #addColumns(part: Part, ask: Ask): Promise<void> {
    const reader = this.#reader;
    const { columns, paths = [] } = this.#nextPart(part);
    const { storedPaths } = reader;
    const lacking = reader.columns.filter((column) => !column.cells.isWanted && this.#isIn({ columns }, column));
    const names = new Set(lacking.map(({ storedName }) => storedName));
    // `_unfit` depends on all fields, and a whole column replaces those of its paths.
    const needsNewCopy = names.has('_unfit') || storedPaths.some(({ column }) => columns?.has(column));
    // A fork converts the values, so that no row counts twice for the columns' types.
    const fork = reader.fork();
    fork.bufferOnly(({ storedName }) => names.has(storedName));
    fork.bufferPaths(paths.filter((path) => !storedPaths.some((stored) => isSamePath(path, stored))));
    fork.wantedFields = new Set();
    const added = bufferedColumnsOf(fork);
    if (this.#stored === undefined || needsNewCopy || fork.needs === undefined || added.length === 0) return;
    const hasMembers = recordColumnNames.some(
      (name) => columns?.has(name) || paths.some((path) => path.column === name),
    );
    const wanted = { ...fork.needs, knowsTypes: true, ...(!hasMembers && { members: [] }) };
    const fetch = async (ids: Int32Array) =>
      (await ask({ kind: 'repeat', table: this.name, feed: this.#opened!.feed, ids, wanted })).repeated;
    await this.flush(true);
    try {
      // DuckDB holds the rows twice for a while, which must not take the memory of other statements.
      if ((await this.#stored.instanceBytes()) > this.#wholeBytesMax) return;
      if (!(await this.#stored.addColumns(added, (move) => joinColumns(move, fork, fetch)))) return;
    } catch (error) {
      // A new copy needs less memory, because the former one is dropped first.
      if (isOutOfMemory(error)) return;
      throw error;
    }
    for (const { cells } of lacking) cells.isWanted = true;
    reader.bufferPaths(paths);
    this.moment = undefined;
  }

  /** Begins a new table in DuckDB, and returns the part that it will have. */
  async #beginRows(part: Part): Promise<Part> {
    const reader = this.#reader;
    const { columns, paths = [] } = this.#nextPart(part);
    await this.dropRows();
    reader.bufferOnly((column) => this.#isIn({ columns }, column));
    reader.bufferPaths(paths);
    reader.wantedFields = columns;
    this.#stored = new StoredRows(this.#snapshots);
    this.#restart();
    return { columns, paths };
  }

  /**
   * Fetches a few rows from the node into a temporary view or table named `relation`, and returns that with the rows'
   * positions. Returns undefined if the node has ended its stream of the table's rows (the feed), so that the caller
   * must open a new one.
   */
  async find(sought: Sought, ask: Ask, connection: DuckDBConnection, relation: string) {
    const { found } = await ask({ kind: 'find', table: this.name, feed: this.#opened!.feed, sought });
    if (found === undefined) return undefined;
    const bytes = bufferOf(found.rows);
    // Parse the fetched rows a first time, and keep the indexes of those that are valid JSON. Parsing also updates the
    // column types: these rows may be newer than DuckDB's copy of the table, and so may need wider types. The argument
    // -1 means that their values are not yet collected for DuckDB.
    const rows = [...found.rows.ids.keys()].filter((i) => {
      this.#reader.forget(found.rows.ids[i]!);
      return this.#reader.read(found.rows, bytes, i, -1);
    });
    this.#reader.endBatch();
    this.#dropRowsIfCellsLost();
    if ('rowCount' in sought && rows.length < sought.rowCount) return 'too few';
    // The copy's own buffers may lack some columns, and may hold other rows that are not written to DuckDB yet.
    const reader = this.#reader.fork();
    // Counting the rows twice could give the fork other types than the copy has.
    reader.forgetRows();
    for (const [row, i] of rows.entries()) reader.read(found.rows, bytes, i, row);
    const storedNames = this.#reader.columns.map(({ storedName }) => storedName);
    const forked = new Map(reader.columns.map((column) => [column.storedName, column]));
    const columns = storedNames.map((name) => forked.get(name)!);
    if (rows.length > literalRowsMax) {
      const definitions = columns.map(({ storedName, type }) => `${storedName} ${storedType(type)}`);
      const taken = columns.map(({ type, cellType, cells }) => ({
        type: cellType ?? type,
        values: cells.take(rows.length),
      }));
      await connection.run(`create or replace temp table ${relation} (${definitions})`);
      await this.#chunks.append(connection, `temp.${relation}`, taken, Int32Array.from(rows.keys()));
    } else {
      // If no row was found, one row of NULLs gives the view its column types. `where false` hides that row.
      const values = columns.map(({ type, cellType = type, cells }) =>
        cells.texts(rows.length || 1).map((cell) => literalSql(cell, cellType)),
      );
      const selects = values[0]!.map((_, row) => `select ${values.map((all, i) => `${all[row]} ${storedNames[i]}`)}`);
      const sql = `${selects.join(' union all ')}${rows.length === 0 ? ' where false' : ''}`;
      await connection.run(`create or replace temp view ${relation} as ${sql}`);
    }
    return { table: { ...this.shape, relation, storedNames, paths: [] }, positions: found.moment.positions };
  }

  /** Drops the copy's rows, and resolves when DuckDB has dropped them too. Never rejects. */
  async dropRows(): Promise<void> {
    const stored = this.#stored;
    this.#stored = undefined;
    const { columns, pathColumns } = this.#reader;
    for (const { cells } of [...columns, ...pathColumns]) cells.clear();
    // An error is ignored here. If DuckDB cannot even drop a table, the next statement fails too and reports the cause.
    await stored?.drop().catch(() => {});
  }

  /**
   * Resets the copy's progress, so that the next update asks the node for all rows again, and not only for the changed
   * ones.
   */
  #restart(): void {
    this.#received = 0;
    this.#batchCount = 0;
    this.#hasVectors = false;
    this.#undecodedCount = 0;
    this.#undecoded = new Uint8Array(0);
    this.#examples.clear();
    this.#expiriesMs = new Float64Array(0);
    this.#reader.forgetRows();
  }

  #dropRowsIfCellsLost(): void {
    if (this.#reader.hasLostCells) void this.dropRows();
    this.#reader.hasLostCells = false;
  }

  /**
   * A shortcut for a table that has not changed since the last update: marks the copy as current, without fetching rows
   * from the node. Returns false, and does nothing, if a row may have changed.
   */
  #skipPass({ unchanged }: OpenedFeed): boolean {
    if (this.moment === undefined || unchanged?.serial !== this.#received) return false;
    const { moment } = unchanged;
    // Never move the copy back in time: a later statement may already have updated it beyond these positions.
    if (this.moment.positions.some((position, i) => position > moment.positions[i]!)) return false;
    this.#expire(moment.nowMs);
    this.moment = moment;
    return true;
  }

  /**
   * Fetches batches of rows from the node, and applies them to the copy. There are three outcomes:
   * - The copy is up to date. The method sets `this.moment` and returns true.
   * - A new column type invalidates the stored rows in the first `earlyBatches` batches. The method returns true
   *   without `this.moment`, and the caller restarts.
   * - The node has stopped sending the table's rows. The method returns false.
   */
  async #pass(ask: Ask, needsRows: boolean): Promise<boolean> {
    const needs = this.#stored === undefined ? this.#reader.typeNeeds : this.#reader.needs;
    const pull = (received: number, beginsPass: boolean): Promise<FeedReply> => {
      const reply = ask({ kind: 'pull', table: this.name, feed: this.#opened!.feed, received, beginsPass, needs });
      // The loop below may return without awaiting this reply. Prevent an unhandled rejection in that case.
      reply.catch(() => {});
      return reply;
    };
    this.moment = undefined;
    for (let reply = pull(this.#received, true); ; ) {
      const { pulled } = await reply;
      if (pulled === undefined) return false;
      // Only the last batch has a `moment`. If more batches follow, request the next one now, so that the node builds
      // it while this one is applied. The request leaves only in a later tick.
      if (pulled.moment === undefined) {
        reply = pull(pulled.serial, false);
        await setImmediate();
      }
      await this.#apply(pulled);
      if (needsRows && this.#stored === undefined && this.#batchCount <= earlyBatches) return true;
      this.moment = pulled.moment;
      if (this.moment !== undefined) return true;
    }
  }

  /** Applies one batch to the copy. If this rejects, the node sends the batch again. */
  async #apply({ serial, rows, vectors, removedIds, moment }: FeedBatch): Promise<void> {
    const reader = this.#reader;
    const stored = this.#stored;
    const bytes = bufferOf(rows);
    const cellBytes = cellBytesOf(vectors, reader);
    for (const id of removedIds) this.#remove(id);
    for (const part of partsOf(rows, vectors)) {
      // Write to DuckDB in the middle of a batch if needed. With many columns, a batch can have millions of values, too
      // many for one DuckDB statement.
      if (stored?.needsFlush && !reader.hasLostCells) await this.flush(false);
      const row = stored === undefined || reader.hasLostCells ? -1 : stored.nextRow;
      if (typeof part === 'number') this.#applyRow(rows, bytes, part, row);
      else this.#applyRun(vectors!, part, row, cellBytes);
    }
    if (moment !== undefined) this.#expire(moment.nowMs);
    this.#received = serial;
    this.#batchCount += 1;
    reader.endBatch();
    this.#dropRowsIfCellsLost();
  }

  #applyRow(rows: RowBatch, bytes: Buffer, i: number, row: number): void {
    const reader = this.#reader;
    const id = rows.ids[i]!;
    this.#remove(id);
    const isRead = reader.read(rows, bytes, i, row);
    if (isRead) {
      this.#stored?.add(id, rows.valueEnds[i]! - (i === 0 ? 0 : rows.valueEnds[i - 1]!) + reader.emptyRowBytes);
    }
    if (!isRead || rows.forms[i] === 'partial') {
      this.#undecoded = withRoomFor(id, this.#undecoded);
      this.#undecoded[id] = 1;
      this.#undecodedCount += 1;
      if (this.#examples.size < examplesMax) this.#examples.set(id, aboutUndecoded(rows, bytes, i));
    }
    if (Number.isFinite(rows.expiriesMs[i])) this.#expireAt(id, rows.expiriesMs[i]!);
  }

  #applyRun(batch: VectorBatch, run: Run, row: number, cellBytes: number): void {
    const { ids, sizes, expiriesMs } = batch;
    const { emptyRowBytes } = this.#reader;
    for (let i = run.from; i < run.to; i += 1) {
      this.#remove(ids[i]!);
      this.#stored?.add(ids[i]!, sizes[i]! + emptyRowBytes, cellBytes);
      if (i < expiriesMs.length && expiriesMs[i] !== 0) this.#expireAt(ids[i]!, expiriesMs[i]!);
    }
    this.#reader.readRun(batch, run, row);
    this.#hasVectors = true;
  }

  #expireAt(id: number, expiryMs: number): void {
    this.#expiriesMs = withRoomFor(id, this.#expiriesMs);
    this.#expiriesMs[id] = expiryMs;
    this.#nextExpiryMs = Math.min(expiryMs, this.#nextExpiryMs);
  }

  #remove(id: number): void {
    this.#reader.forget(id);
    this.#stored?.remove(id);
    if (id < this.#expiriesMs.length) this.#expiriesMs[id] = 0;
    if (id >= this.#undecoded.length) return;
    this.#undecodedCount -= this.#undecoded[id]!;
    this.#undecoded[id] = 0;
    this.#examples.delete(id);
  }

  #expire(nowMs: number): void {
    if (nowMs < this.#nextExpiryMs) return;
    const expiriesMs = this.#expiriesMs;
    let nextMs = Number.POSITIVE_INFINITY;
    for (let id = 0; id < expiriesMs.length; id += 1) {
      const expiryMs = expiriesMs[id]!;
      if (expiryMs > nowMs) nextMs = Math.min(nextMs, expiryMs);
      else if (expiryMs > 0) this.#remove(id);
    }
    this.#nextExpiryMs = nextMs;
  }

  /** Hands the pending changes to DuckDB. If `waits` is true, it resolves only when DuckDB has applied them all. */
  async flush(waits: boolean): Promise<void> {
    const stored = this.#stored!;
    try {
      await stored.flush(bufferedColumnsOf(this.#reader));
      if (waits) await stored.written();
    } catch (error) {
      await this.dropRows();
      throw error;
    }
  }
}

/** Returns the notice that a table of records begins at `completeSince`. */
export function windowNotice(name: string, completeSince: string, isCutByAge: boolean): Notice {
  const cause = isCutByAge
    ? '--since, or the setting "since" of the table, leaves them out'
    : "they do not fit into memory. Raise --memory-max or the table's memoryMax, or choose a shorter time with --since. With BITACORA_SQL_RECORDS (--sql-records) or the session's bitacora.records set to 'complete', SQL reads them from Kafka";
  const message = `"${name}" lacks records from before ${completeSince}, because ${cause}.`;
  return { code: 'older_records_missing', message, table: name };
}

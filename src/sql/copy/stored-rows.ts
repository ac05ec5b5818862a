import type { DuckDBConnection, DuckDBPreparedStatement } from '@duckdb/node-api';
import { withRoomFor } from '../../runtime/with-room.ts';
import { blobValue } from '../duckdb.ts';
import { isExact } from '../types/column-type.ts';
import { CellBuffer } from './cells.ts';
import { ChunkWriter, type TakenColumn } from './chunk-writer.ts';
import { type RequiredText, rowsWithText } from './required-text.ts';
import type { ReadColumn } from './row-reader.ts';
import { type ColumnType, storedType } from './shape.ts';
import type { Snapshots } from './snapshots.ts';

/**
 * DuckDB does not free deleted rows. So a table is rebuilt once its deleted rows take this many bytes more than its
 * live rows.
 */
const deletedBytesSlack = 8 * 1024 * 1024;
/** A cell takes at most this much in DuckDB, apart from the content of a text or a `bytea`. */
const cellBytesMax = 16;
/** Pending changes are flushed to DuckDB when they exceed this many bytes, or when a statement needs them. */
export const waitingBytesMax = 8 * 1024 * 1024;

let databaseCount = 0;

/** Chooses among new rows. */
interface Choice {
  /** The SQL that follows FROM. */
  readonly sql?: string | undefined;
  readonly texts?: readonly RequiredText[] | undefined;
}

/** A statement that changes a table's columns or its database, or a function that changes its rows. */
type Write = string | ((connection: DuckDBConnection) => Promise<void>);

/** Names a table, and the empty one to which its rows move. */
export interface Move {
  readonly connection: DuckDBConnection;
  readonly from: string;
  readonly to: string;
}

/**
 * Stores the rows of one table in DuckDB. Changes are buffered until `flush`.
 *
 * The table has a database of its own, and each rebuild moves it to a new one. While a transaction is open, DuckDB
 * frees nothing that is dropped in a database that the transaction has used. In a shared database, one idle cursor
 * would therefore keep every later version of every table in memory. This way, it keeps only the versions that it
 * reads.
 */
export class StoredRows {
  /** Counts the rows that DuckDB has inserted. */
  insertedCount = 0;
  #database = newDatabaseName();
  /** The table's places before its latest rebuilds. They are dropped once the rows have moved. */
  readonly #formerRelations: string[] = [];
  readonly #snapshots: Snapshots;
  readonly #connection: Promise<DuckDBConnection>;
  /**
   * Maps each column's name in DuckDB to its type there, in the table's order. The map already includes the changes of
   * statements that DuckDB is still running.
   */
  #types: Map<string, ColumnType> | undefined;
  /**
   * The ids of the rows that wait to be written to DuckDB, in the order of their buffered values. An entry is -1 if
   * that row was changed or removed since.
   */
  #addedIds: number[] = [];
  /** Counts the waiting rows that have no ids. A table has either only such rows, or none. */
  #appendedCount = 0;
  #hasIds = true;
  /**
   * For each row id, the index in `#addedIds` at which the row was last added. `remove` uses it to find a row that is
   * not written to DuckDB yet. The index is stale after a flush.
   */
  #addedRows = new Int32Array(0);
  #removedIds: number[] = [];
  /** The size in bytes for each row id, or 0 if no row has the id. */
  #sizes = new Int32Array(0);
  #liveBytes = 0;
  #deletedBytes = 0;
  #waitingBytes = 0;
  /** This statement stays prepared, because planning it takes longer than running it. */
  #deletion: DuckDBPreparedStatement | undefined;
  readonly #ids = new CellBuffer();
  readonly #chunks = new ChunkWriter();
  #writing: Promise<void> = Promise.resolve();

  constructor(snapshots: Snapshots) {
    this.#snapshots = snapshots;
    this.#connection = snapshots.instance.connect();
  }

  /** The name of the table in DuckDB. A `flush` may change it. */
  get relation(): string {
    return `${this.#database}.t`;
  }

  /** Estimates the memory of the table in DuckDB, with the deleted rows that it still holds. */
  get bytes(): number {
    return this.#liveBytes + this.#deletedBytes;
  }

  /** The row number that the caller must use when it writes the next row's values into the columns' buffers. */
  get nextRow(): number {
    return this.#addedIds.length + this.#appendedCount;
  }

  get needsFlush(): boolean {
    return this.#waitingBytes > waitingBytesMax;
  }

  /**
   * Adds a row whose values the caller has just buffered under the number `nextRow`. `bytes` is the row's approximate
   * size, and `bufferedBytes` that of its cells. Any earlier row with this id must have been removed.
   */
  add(id: number, bytes: number, bufferedBytes = bytes): void {
    if (id >= this.#sizes.length) {
      this.#addedRows = withRoomFor(id, this.#addedRows);
      this.#sizes = withRoomFor(id, this.#sizes);
    }
    this.#addedRows[id] = this.#addedIds.push(id) - 1;
    this.#sizes[id] = bytes;
    this.#liveBytes += bytes;
    this.#waitingBytes += bufferedBytes;
  }

  /** Adds rows as `add` does, but without ids. Such rows cannot be removed, and take no memory outside DuckDB. */
  append(count: number, bytes: number): void {
    this.#appendedCount += count;
    this.#waitingBytes += bytes;
  }

  /** Removes the id's row, if it has one. */
  remove(id: number): void {
    const bytes = id < this.#sizes.length ? this.#sizes[id]! : 0;
    if (bytes === 0) return;
    this.#sizes[id] = 0;
    this.#liveBytes -= bytes;
    const row = this.#addedRows[id]!;
    if (this.#addedIds[row] === id) this.#addedIds[row] = -1;
    else {
      this.#removedIds.push(id);
      this.#deletedBytes += bytes;
    }
  }

  /** Waits for the previous write, and then starts writing all pending changes. */
  async flush(columns: readonly ReadColumn[], choice: Choice = {}): Promise<void> {
    await this.written();
    const writes = this.#statements(columns, choice);
    if (writes.length === 0) return;
    this.#writing = this.#snapshots.changing(() => this.#write(writes)).then(() => this.#dropFormer());
    // The next call of `written` gets the error.
    this.#writing.catch(() => {});
  }

  /** Resolves when the last write has finished. Rejects if a write has failed, and the rows are then invalid. */
  written(): Promise<void> {
    return this.#writing;
  }

  /**
   * Lets `fill` move the rows to a table that also has these columns. All changes must have been written. If `fill`
   * returns false or rejects, so does this method, and the rows stay as they were.
   */
  async addColumns(columns: readonly ReadColumn[], fill: (move: Move) => Promise<boolean>): Promise<boolean> {
    const database = newDatabaseName();
    const move = { connection: await this.#connection, from: this.relation, to: `${database}.t` };
    const added = columns.map(({ storedName, type }) => `null::${storedType(type)} as ${storedName}`);
    try {
      await this.#write([
        attachSql(database),
        `create table ${move.to} as select *, ${added} from ${move.from} limit 0`,
      ]);
      if (!(await fill(move))) return false;
      await this.#snapshots.drop(move.from);
      this.#database = database;
      this.#deletedBytes = 0;
      for (const { storedName, type } of columns) this.#types!.set(storedName, type);
      return true;
    } finally {
      if (this.#database !== database) await this.#snapshots.drop(move.to);
    }
  }

  /** Creates the table from the rows of a query. Nothing else may be written before or afterwards. */
  async copy(query: string): Promise<void> {
    const writes = [attachSql(this.#database), `create table ${this.relation} as ${query}`];
    await this.#snapshots.changing(() => this.#write(writes));
    this.insertedCount = await this.#count();
  }

  /** Returns the memory that DuckDB uses for all of its tables and statements. */
  async instanceBytes(): Promise<number> {
    const connection = await this.#connection;
    const result = await connection.runAndReadAll('select sum(memory_usage_bytes) from duckdb_memory()');
    return Number(result.getRows()[0]![0]);
  }

  /** Estimates the memory of the written rows by a scan. Unlike `bytes`, it also covers rows without ids. */
  async measure(): Promise<number> {
    const sizes = [...this.#types!].map(([name, type]) => {
      if (type === 'bytea') return `coalesce(octet_length(${name}), 0)`;
      return storedType(type) === 'text' ? `coalesce(strlen(${name}), 0)` : '0';
    });
    const sums = sizes.map((size) => `sum(${cellBytesMax} + ${size})`);
    const connection = await this.#connection;
    const result = await connection.runAndReadAll(`select ${['count(*)', ...sums]} from ${this.relation}`);
    return result.getRows()[0]!.reduce((total: number, sum) => total + Number(sum), 0);
  }

  /** Counts the written rows for which a condition holds. */
  async #count(): Promise<number> {
    const connection = await this.#connection;
    const result = await connection.runAndReadAll(`select count(*) from ${this.relation}`);
    return Number(result.getRows()[0]![0]);
  }

  /** Frees the rows as soon as no statement reads them. */
  async drop(): Promise<void> {
    await this.#writing.catch(() => {});
    const connection = await this.#connection;
    this.#forgetPrepared();
    connection.closeSync();
    this.#formerRelations.push(this.relation);
    await this.#dropFormer();
  }

  async #dropFormer(): Promise<void> {
    for (const relation of this.#formerRelations.splice(0)) await this.#snapshots.drop(relation);
  }

  #forgetPrepared(): void {
    this.#deletion?.destroySync();
    this.#deletion = undefined;
  }

  async #write(writes: readonly Write[]): Promise<void> {
    const connection = await this.#connection;
    for (const write of writes) {
      if (typeof write === 'string') this.#forgetPrepared();
      await (typeof write === 'string' ? connection.run(write) : write(connection));
    }
  }

  #deleting(ids: readonly number[]): Write {
    const listed = `select unnest(string_split(decode(ids), ','))::integer from (select $1::blob ids)`;
    const sql = `delete from ${this.relation} where id in (${listed})`;
    return async (connection) => {
      this.#deletion ??= await connection.prepare(sql);
      this.#deletion.bind([blobValue(Buffer.from(ids.join()))]);
      await this.#deletion.run();
      this.#deletion.clearBindings();
    };
  }

  /** Takes the waiting rows out of the columns. For a choice in SQL, they pass through a table of their own. */
  #inserting(columns: readonly ReadColumn[], { sql: choice, texts = [] }: Choice): Write {
    const { relation, nextRow: count } = this;
    const ids = this.#ids;
    const live = new Int32Array(count);
    let liveCount = 0;
    for (; liveCount < this.#appendedCount; liveCount += 1) live[liveCount] = liveCount;
    for (let row = 0; row < this.#addedIds.length; row += 1) {
      if (this.#addedIds[row]! < 0) continue;
      ids.putNumber(row, this.#addedIds[row]!);
      live[liveCount++] = row;
    }
    let rows: Int32Array = live.subarray(0, liveCount);
    const byName = new Map(columns.map((column) => [column.storedName, column]));
    const taken: TakenColumn[] = this.#hasIds ? [{ type: 'integer', values: ids.take(count) }] : [];
    for (const [name, type] of this.#types!) {
      const { cells = new CellBuffer(), cellType = type } = byName.get(name) ?? {};
      const values = cells.take(count);
      for (const { storedName, text } of texts) if (storedName === name) rows = rowsWithText(rows, values, text);
      taken.push({ type: cellType, values });
    }
    const added = `${this.#database}.added`;
    return async (connection) => {
      if (choice === undefined) {
        await this.#chunks.append(connection, relation, taken, rows);
        this.insertedCount += rows.length;
        return;
      }
      await connection.run(`create table ${added} as from ${relation} limit 0`);
      await this.#chunks.append(connection, added, taken, rows);
      const { rowsChanged } = await connection.run(`insert into ${relation} from ${added} ${choice}`);
      this.insertedCount += rowsChanged;
      await connection.run(`drop table ${added}`);
    };
  }

  #statements(columns: readonly ReadColumn[], choice: Choice): Write[] {
    const removed = this.#removedIds;
    const hasChanges = this.nextRow + removed.length + this.#changed(columns).length > 0;
    // A pinned table must stay as it is, so the changes go to a copy of it.
    const statements = hasChanges && this.#snapshots.isPinned(this.relation) ? this.#rebuilding() : [];
    statements.push(...this.#reshaping(columns));
    if (removed.length > 0) statements.push(this.#deleting(removed));
    if (this.#deletedBytes > this.#liveBytes + deletedBytesSlack) statements.push(...this.#rebuilding());
    if (this.nextRow > 0) statements.push(this.#inserting(columns, choice));
    this.#appendedCount = 0;
    this.#addedIds = [];
    this.#removedIds = [];
    this.#waitingBytes = 0;
    return statements;
  }

  /** Returns the statements that move the live rows to a new database, and changes `relation` to their new place. */
  #rebuilding(): Write[] {
    const former = this.relation;
    this.#formerRelations.push(former);
    this.#database = newDatabaseName();
    this.#deletedBytes = 0;
    return [attachSql(this.#database), `create table ${this.relation} as from ${former}`];
  }

  #changed(columns: readonly ReadColumn[]): ReadColumn[] {
    return columns.filter(({ storedName, type }) => this.#types?.get(storedName) !== type);
  }

  /**
   * Returns the statements that create or alter the table to have these columns. A column's type may change only if it
   * holds exact numbers, or only NULLs.
   */
  #reshaping(columns: readonly ReadColumn[]): string[] {
    const table = this.relation;
    const types = this.#types;
    const definition = ({ storedName, type }: ReadColumn): string => `${storedName} ${storedType(type)}`;
    const changed = this.#changed(columns);
    if (changed.length === 0 && types !== undefined) return [];
    this.#types = new Map(types);
    for (const { storedName, type } of changed) this.#types.set(storedName, type);
    if (types === undefined) {
      // A table needs at least one column.
      this.#hasIds = this.#appendedCount === 0 || columns.length === 0;
      const definitions = [...(this.#hasIds ? ['id integer'] : []), ...columns.map(definition)];
      return [attachSql(this.#database), `create table ${table} (${definitions})`];
    }
    const alter = (column: ReadColumn): string => {
      const { storedName: name, type } = column;
      const before = types.get(name);
      if (before === undefined) return `alter table ${table} add column ${definition(column)}`;
      // Choose the column's values under its new type. If the old type is no integer or decimal, the column holds only
      // NULLs. Between integers and decimals, cast directly. To any other type, such as double, cast through text,
      // because DuckDB's direct cast of a decimal may not give the nearest double.
      const value = !isExact(before) ? 'null' : isExact(type) ? name : `${name}::text`;
      return `alter table ${table} alter ${name} type ${storedType(type)} using (${value})::${storedType(type)}`;
    };
    return changed.map(alter);
  }
}

function newDatabaseName(): string {
  return `copy${++databaseCount}`;
}

function attachSql(database: string): string {
  return `attach ':memory:' as ${database}`;
}

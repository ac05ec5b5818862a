import { blobValue, type DuckDBConnection, type DuckDBPreparedStatement, type DuckDBValue } from '@duckdb/node-api';
import { withRoomFor } from '../../runtime/with-room.ts';
import { Cells, cellsSql, rowsSql, valueSql } from './cells.ts';
import { isExact } from './column.ts';
import type { ReadColumn } from './row-reader.ts';
import { type ColumnType, storedType } from './shape.ts';
import type { Snapshots } from './snapshots.ts';

/**
 * DuckDB does not free deleted rows. So a table is rebuilt once its deleted rows take this many bytes more than its
 * live rows.
 */
const deletedBytesSlack = 8 * 1024 * 1024;
/** Pending changes are flushed to DuckDB when they exceed this many bytes, or when a statement needs them. */
const waitingBytesMax = 8 * 1024 * 1024;

let databaseCount = 0;

/**
 * A statement for DuckDB. One with a `purpose` stays prepared, because planning it takes longer than writing a thousand
 * rows.
 */
type Write = readonly [sql: string, purpose?: 'delete' | 'insert', parameters?: DuckDBValue[]];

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
   * Maps each column's name in DuckDB to its type there. The map already includes the changes of statements that DuckDB
   * is still running.
   */
  #types: Map<string, ColumnType> | undefined;
  /**
   * The ids of the rows that wait to be written to DuckDB, in the order of their buffered values. An entry is -1 if
   * that row was changed or removed since.
   */
  #addedIds: number[] = [];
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
  readonly #prepared = new Map<Write[1], { readonly sql: string; readonly statement: DuckDBPreparedStatement }>();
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
    return this.#addedIds.length;
  }

  get needsFlush(): boolean {
    return this.#waitingBytes > waitingBytesMax;
  }

  /**
   * Adds a row whose values the caller has just buffered under the number `nextRow`. `bytes` is their approximate size.
   * Any earlier row with this id must have been removed.
   */
  add(id: number, bytes: number): void {
    this.#addedRows = withRoomFor(id, this.#addedRows);
    this.#addedRows[id] = this.#addedIds.push(id) - 1;
    this.#sizes = withRoomFor(id, this.#sizes);
    this.#sizes[id] = bytes;
    this.#liveBytes += bytes;
    this.#waitingBytes += bytes;
  }

  /** Adds a row as `add` does, but without an id. Such a row cannot be removed, and takes no memory outside DuckDB. */
  append(bytes: number): void {
    this.#addedIds.push(0);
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

  /**
   * Waits for the previous write, and then starts writing all pending changes. `choice` may have SQL from WHERE on,
   * which chooses among the new rows.
   */
  async flush(columns: readonly ReadColumn[], choice?: string): Promise<void> {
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
    for (const { statement } of this.#prepared.values()) statement.destroySync();
    this.#prepared.clear();
  }

  async #write(writes: readonly Write[]): Promise<void> {
    const connection = await this.#connection;
    for (const [sql, purpose, parameters = []] of writes) {
      if (purpose === undefined) {
        // The statement changes the table or its database, so the prepared statements are of no further use.
        this.#forgetPrepared();
        await connection.run(sql);
        continue;
      }
      if (this.#prepared.get(purpose)?.sql !== sql) {
        this.#prepared.get(purpose)?.statement.destroySync();
        this.#prepared.set(purpose, { sql, statement: await connection.prepare(sql) });
      }
      const { statement } = this.#prepared.get(purpose)!;
      statement.bind(parameters);
      const { rowsChanged } = await statement.run();
      if (purpose === 'insert') this.insertedCount += rowsChanged;
      statement.clearBindings();
    }
  }

  #statements(columns: readonly ReadColumn[], choice: string | undefined): Write[] {
    const added = this.#addedIds;
    const removed = this.#removedIds;
    const hasChanges = added.length + removed.length + this.#changed(columns).length > 0;
    // A pinned table must stay as it is, so the changes go to a copy of it.
    const statements = hasChanges && this.#snapshots.isPinned(this.relation) ? this.#rebuilding() : [];
    statements.push(...this.#reshaping(columns).map((sql): Write => [sql]));
    if (removed.length > 0) {
      const ids = `select ${cellsSql('ids')}::integer from (select $1::blob ids)`;
      statements.push([
        `delete from ${this.relation} where id in (${ids})`,
        'delete',
        [blobValue(cellsOf(removed).take(removed.length))],
      ]);
    }
    if (this.#deletedBytes > this.#liveBytes + deletedBytesSlack) statements.push(...this.#rebuilding());
    if (added.length > 0) {
      const all: ReadColumn[] = [...columns, { name: '', storedName: 'id', type: 'integer', cells: cellsOf(added) }];
      const names = all.map(({ storedName }) => storedName);
      const rows = `${rowsSql(all)} where ${valueSql('id', 'integer')} is not null`;
      const chosen = choice === undefined ? rows : `select * from (${rows}) added(${names}) ${choice}`;
      const sql = `insert into ${this.relation} (${names}) ${chosen}`;
      statements.push([sql, 'insert', all.map((column) => blobValue(column.cells.take(added.length)))]);
    }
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
    return [[attachSql(this.#database)], [`create table ${this.relation} as from ${former}`]];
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
    this.#types = new Map(columns.map(({ storedName, type }) => [storedName, type]));
    if (types === undefined) {
      return [attachSql(this.#database), `create table ${table} (${['id integer', ...columns.map(definition)]})`];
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

function cellsOf(ids: readonly number[]): Cells {
  const cells = new Cells();
  for (let row = 0; row < ids.length; row += 1) if (ids[row]! >= 0) cells.putIntegers(row, ids[row]!);
  return cells;
}

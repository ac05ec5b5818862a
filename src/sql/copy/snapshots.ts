import type { DuckDBConnection, DuckDBInstance } from '@duckdb/node-api';
import { addToCount } from '../../runtime/maps.ts';

/** A DuckDB connection with an open transaction. It sees DuckDB's tables as they were when the transaction began. */
export interface Snapshot {
  readonly connection: DuckDBConnection;
  /**
   * Releases the connection. Pass `isClean` if its last result was read to the end without an error and is closed; a
   * later statement may then reuse it.
   */
  close(isClean?: boolean): Promise<void>;
}

/**
 * Gives each statement a DuckDB connection with an open transaction. As long as no copied table changes, one such
 * connection is kept and reused, together with its prepared statements.
 */
export class Snapshots {
  readonly instance: DuckDBInstance;
  /** The connection that is kept for reuse. `opening` is the SQL that began its transaction. */
  #spare: { readonly connection: DuckDBConnection; readonly opening: string } | undefined;
  /** Counts the pins of each table, by its relation. */
  readonly #pinCounts = new Map<string, number>();
  /** The relations that are kept only for their pins. */
  readonly #abandoned = new Set<string>();
  #changeCount = 0;

  constructor(instance: DuckDBInstance) {
    this.instance = instance;
  }

  /** Returns a transaction on these tables. It keeps no rows of other tables in memory. */
  async take(relations: readonly string[]): Promise<Snapshot> {
    const spare = this.#spare;
    this.#spare = undefined;
    const changeCount = this.#changeCount;
    const connection = spare?.connection ?? (await this.instance.connect());
    // DuckDB takes its snapshot of a database only when the transaction first uses it. These statements force that now.
    const opening = ['begin', ...relations.map((relation) => `select 1 from ${relation} limit 0`)].join(';');
    const close: Snapshot['close'] = async (isClean) => {
      const mayBeKept = isClean && changeCount === this.#changeCount && this.#spare === undefined;
      if (mayBeKept) this.#spare = { connection, opening };
      else await disconnect(connection);
    };
    if (spare?.opening !== opening) {
      await connection.run(spare === undefined ? opening : `rollback;${opening}`).catch(async (error: unknown) => {
        await close();
        throw error;
      });
    }
    return { connection, close };
  }

  /**
   * Runs `change`, which modifies a table in DuckDB. Every such change must go through this method. This class keeps
   * one read transaction open for reuse by later statements, and this method discards it. That transaction would
   * otherwise miss the change, and hold the old rows in memory.
   */
  async changing(change: () => Promise<unknown>): Promise<void> {
    await this.#invalidateSpare();
    try {
      await change();
    } finally {
      await this.#invalidateSpare();
    }
  }

  /**
   * Keeps a table as it is, until the returned function is called. A DuckDB transaction cannot do that for several
   * statements, because it has one open result at a time, and does not survive an error. So the table's writer must ask
   * `isPinned`, and move to another database before a change.
   */
  pin(relation: string): () => Promise<void> {
    addToCount(this.#pinCounts, relation, 1);
    return async () => {
      addToCount(this.#pinCounts, relation, -1);
      if (this.isPinned(relation) || !this.#abandoned.delete(relation)) return;
      // If DuckDB cannot even drop a table, the next statement fails too and reports the cause.
      await this.drop(relation).catch(() => {});
    };
  }

  isPinned(relation: string): boolean {
    return this.#pinCounts.has(relation);
  }

  /** Drops the database of a table, if it exists. If the table is pinned, that happens after its last pin. */
  async drop(relation: string): Promise<void> {
    if (this.isPinned(relation)) return void this.#abandoned.add(relation);
    const connection = await this.instance.connect();
    const sql = `detach database if exists ${relation.split('.')[0]}`;
    await this.changing(() => connection.run(sql)).finally(() => connection.closeSync());
  }

  async #invalidateSpare(): Promise<void> {
    const spare = this.#spare;
    this.#spare = undefined;
    this.#changeCount += 1;
    if (spare !== undefined) await disconnect(spare.connection);
  }
}

/**
 * Rolls back and closes the connection, and never rejects. Without the rollback, a partly read result would keep the
 * transaction open.
 */
export async function disconnect(connection: DuckDBConnection): Promise<void> {
  await connection.run('rollback').catch(() => {});
  connection.closeSync();
}

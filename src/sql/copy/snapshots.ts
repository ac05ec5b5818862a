import type { DuckDBConnection, DuckDBInstance } from '@duckdb/node-api';

/** A DuckDB connection with an open transaction. It sees DuckDB's tables as they were when the transaction began. */
export interface Snapshot {
  readonly connection: DuckDBConnection;
  /** Releases the connection. Pass `isClean` if its last result was read to the end without an error and is closed; a later statement may then reuse it. */
  close(isClean?: boolean): void;
}

/**
 * Gives each statement a DuckDB connection with an open transaction. As long as no copied table changes, one such connection is kept and reused, together with
 * its prepared statements.
 */
export class Snapshots {
  readonly instance: DuckDBInstance;
  #spare: Snapshot | undefined;
  #changeCount = 0;

  constructor(instance: DuckDBInstance) {
    this.instance = instance;
  }

  async take(): Promise<Snapshot> {
    const spare = this.#spare;
    this.#spare = undefined;
    if (spare !== undefined) return spare;
    const changeCount = this.#changeCount;
    const connection = await this.instance.connect();
    const snapshot: Snapshot = {
      connection,
      close: (isClean) => {
        if (isClean && changeCount === this.#changeCount && this.#spare === undefined) this.#spare = snapshot;
        else void disconnect(connection);
      },
    };
    // DuckDB takes a transaction's snapshot only when the transaction first uses the database. `txid_current()` forces that now.
    await connection.run('begin; select txid_current()').catch((error: unknown) => {
      snapshot.close();
      throw error;
    });
    return snapshot;
  }

  /**
   * Runs `change`, which modifies a table in DuckDB. Every such change must go through this method.
   * This class keeps one read transaction open for reuse by later statements, and this method discards it. That transaction would otherwise miss the change,
   * and hold the old rows in memory.
   */
  async changing(change: () => Promise<unknown>): Promise<void> {
    await this.#invalidateSpare();
    try {
      await change();
    } finally {
      await this.#invalidateSpare();
    }
  }

  async #invalidateSpare(): Promise<void> {
    const spare = this.#spare;
    this.#spare = undefined;
    this.#changeCount += 1;
    if (spare !== undefined) await disconnect(spare.connection);
  }
}

/** Rolls back and closes the connection, and never rejects. Without the rollback, a partly read result would keep the transaction open. */
export async function disconnect(connection: DuckDBConnection): Promise<void> {
  await connection.run('rollback').catch(() => {});
  connection.closeSync();
}

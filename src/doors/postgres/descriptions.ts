import { areSameColumns, type ResultColumn } from '../../sql/statement.ts';

/** PgBouncer gives a statement one such name for all of its clients, and on all of its connections. */
export const pooledName = /^PGBOUNCER_\d+$/;

/** Compares the descriptions of a prepared statement. Behind a pooler, a client may rely on any one of them. */
export class Descriptions {
  haveDiffered = false;
  #last: readonly ResultColumn[] | undefined;

  add(columns: readonly ResultColumn[] = []): void {
    this.haveDiffered ||= this.#last !== undefined && this.#last !== columns && !areSameColumns(this.#last, columns);
    this.#last = columns;
  }
}

import type { Postgres } from '../catalogue/postgres.ts';
import type { TableShape } from '../copy/shape.ts';
import type { Question, ResultHead } from '../link.ts';
import { unsupported } from '../sql-error.ts';
import type { Cell, ResultColumn, Statement } from '../statement.ts';

/** One job of the node, as the process works on it. */
export interface Task {
  /** Aborts when the node closes the job. */
  readonly signal: AbortSignal;
  ask<T>(question: Question): Promise<T>;
}

interface Opened extends Omit<ResultHead, 'columns'> {
  run(
    statement: Statement,
    define: (shape: TableShape) => void,
  ): Promise<{ columns: readonly ResultColumn[]; next(): Promise<Cell[][] | undefined> }>;
}

/** Holds DuckDB, with the copies of tables. */
export class Duck {
  readonly started: Promise<unknown>;

  constructor(_bytesMax: number, postgres: Promise<Postgres>) {
    this.started = postgres;
  }

  async shapes(_names: readonly string[], _task: Task): Promise<TableShape[]> {
    throw unsupported('Reading a table');
  }

  async open(_names: readonly string[], _key: string | undefined, _task: Task): Promise<Opened> {
    throw unsupported('Reading a table');
  }
}

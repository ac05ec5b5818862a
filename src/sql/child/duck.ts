import { DuckDBInstance } from '@duckdb/node-api';
import type { Postgres } from '../catalogue/postgres.ts';
import { Copies, type OpenTables } from '../copy/copies.ts';
import type { Ask, FeedReply, FeedRequest } from '../copy/messages.ts';
import type { TableShape } from '../copy/shape.ts';
import { Dialect, duckSettings, type Rows } from '../dialect/dialect.ts';
import { type Health, outOfMemory, type Phase, type Question, type ResultHead } from '../link.ts';
import { shortName } from '../routing/names.ts';
import { isOutOfMemory, SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';

/** One job of the node, as the process works on it. */
export interface Task {
  /** Aborts when the node closes the job. */
  readonly signal: AbortSignal;
  ask<T>(question: Question): Promise<T>;
  enter(phase: Phase): void;
}

export interface DuckOptions {
  /** The whole process may have this much memory. */
  readonly bytesMax: number;
  readonly postgres: Promise<Postgres>;
  /** Called if a table does not fit into memory beside the existing copies, or if DuckDB has had a fatal error. */
  onUnwell(health: Health): void;
}

export interface DuckRun {
  readonly statement: Statement;
  readonly tables: readonly string[];
  /** If this is set, the statement reads only the row with this `_key`. */
  readonly key: string | undefined;
  /** Resolves with a function that gives PGlite a table's columns. */
  readonly definer: Promise<(shape: TableShape) => void>;
}

export type DuckResult = Omit<Rows, 'close'> & Omit<ResultHead, 'columns'>;

/** Node.js, PGlite and DuckDB's code take about this much memory. */
const baseBytes = 448 * 2 ** 20;
/**
 * DuckDB's limit is this share of the remaining memory, because DuckDB does not count all that it uses. It should report its own error before the
 * watchdog kills the process.
 */
const countedShare = 0.75;
/** Interrupts are repeated at this interval, because DuckDB forgets one that comes before a query has begun. */
const interruptEveryMs = 20;

/** Holds DuckDB with the copies of tables, and runs statements there. */
export class Duck {
  readonly started: Promise<unknown>;
  readonly #options: DuckOptions;
  readonly #copies: Promise<Copies>;
  readonly #dialect: Promise<Dialect>;
  #hasStarted = false;

  constructor(options: DuckOptions) {
    this.#options = options;
    const starting = startInstance(options.bytesMax);
    this.#copies = starting.then((instance) => new Copies(instance));
    this.#dialect = Promise.all([options.postgres, starting]).then((parts) => Dialect.start(...parts));
    this.started = this.#dialect.then(() => {
      this.#hasStarted = true;
    });
  }

  async shapes(names: readonly string[], task: Task): Promise<TableShape[]> {
    const copies = await this.#copies;
    return copying(task, [], (ask) => copies.shapes(names, ask, task.signal)).catch(this.#fail);
  }

  /** Runs a statement on the copies of its tables. The result is freed when the task ends. */
  async run({ statement, tables, key, definer }: DuckRun, task: Task): Promise<DuckResult> {
    const copies = await this.#copies;
    const openTables = (): Promise<OpenTables> =>
      copying(task, tables, (ask) => copies.open(tables, ask, key, task.signal)).catch((error: unknown) => {
        if (isOutOfMemory(error)) this.#options.onUnwell('full');
        return this.#fail(error);
      });
    // Copying may overlap the start, but a transaction does not see the functions that the dialect registers after it has begun.
    if (!this.#hasStarted) {
      (await openTables()).close();
      await this.started;
    }
    const open = await openTables();
    const running = Promise.all([this.#dialect, definer]).then(([dialect, define]) => {
      task.signal.throwIfAborted();
      // Another statement may need other columns, so nothing is awaited before the dialect has analysed this one.
      for (const table of open.tables) define(table);
      const named = open.tables.map((table) => ({ ...table, name: shortName(table.name) }));
      return dialect.run(statement, named, open.connection);
    });
    let work: Promise<unknown> = running;
    let isRead = false;
    const end = (): void => void closeAfter(work, running, open, isRead);
    if (task.signal.aborted) end();
    else task.signal.addEventListener('abort', end);
    const rows = await running.catch(this.#fail);
    const next: Rows['next'] = async () => {
      task.signal.throwIfAborted();
      const chunk = rows.next();
      work = chunk;
      const batch = await chunk.catch(this.#fail);
      isRead = batch === undefined;
      return batch;
    };
    return { columns: rows.columns, positions: open.positions, notices: open.notices, next };
  }

  readonly #fail = (error: unknown): never => {
    const message = error instanceof SqlError ? error.fault.detail : (error as Error).message;
    // After such an error, DuckDB refuses all further statements.
    if (/^(Failed to [\w ]+: )?FATAL Error/.test(message ?? '')) this.#options.onUnwell('broken');
    throw isOutOfMemory(error) ? outOfMemory(this.#options.bytesMax) : error;
  };
}

async function startInstance(bytesMax: number): Promise<DuckDBInstance> {
  const instance = await DuckDBInstance.create(':memory:', {
    memory_limit: `${Math.floor((bytesMax - baseBytes) * countedShare)}B`,
    temp_directory: '',
    autoinstall_known_extensions: 'false',
    autoload_known_extensions: 'false',
  });
  const settings = {
    // Without these three, DuckDB keeps the memory that copying a table has taken.
    allocator_background_threads: 'true',
    allocator_flush_threshold: '8MB',
    allocator_bulk_deallocation_flush_threshold: '8MB',
    ...duckSettings,
    enable_external_access: 'false',
    lock_configuration: 'true',
  };
  const connection = await instance.connect();
  const statements = Object.entries(settings).map(([name, value]) => `set global ${name} = '${value}'`);
  await connection.run(statements.join(';'));
  connection.closeSync();
  return instance;
}

/**
 * Runs `work`, which copies tables from the node. The copying does not count against the statement's time limit. The statement's consistency level
 * applies to `tables`.
 */
function copying<T>(task: Task, tables: readonly string[], work: (ask: Ask) => Promise<T>): Promise<T> {
  // The requests of one turn share a message, so opening all tables of a statement takes one round trip.
  const waiting: FeedRequest[] = [];
  let replies: Promise<FeedReply[]>;
  const ask: Ask = async (request) => {
    const index = waiting.push(request) - 1;
    if (index === 0)
      replies = Promise.resolve().then(() => task.ask({ kind: 'feed', tables, requests: waiting.splice(0) }));
    return (await replies)[index]!;
  };
  return work(ask).finally(() => task.enter('working'));
}

/** Interrupts the work if it is under way, and then frees the result and its transaction. */
async function closeAfter(
  work: Promise<unknown>,
  running: Promise<Rows>,
  open: OpenTables,
  isRead: boolean,
): Promise<void> {
  const timer = setInterval(() => open.connection.interrupt(), interruptEveryMs);
  const [, rows] = await Promise.allSettled([work, running]);
  clearInterval(timer);
  // DuckDB's threads may still work on a streaming result, and closing it would block this thread until they have finished.
  open.connection.interrupt();
  if (rows.status === 'fulfilled') rows.value.close();
  open.close(isRead);
}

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

/** A job of the node, as the code in the SQL process sees it. */
export interface Task {
  /** Aborts when the node closes the job. */
  readonly signal: AbortSignal;
  ask<T>(question: Question): Promise<T>;
  enter(phase: Phase): void;
}

export interface DuckOptions {
  /** The memory limit of the whole process. */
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
  /** Resolves with a function that defines a table's columns in PGlite. */
  readonly definer: Promise<(shape: TableShape) => void>;
}

export type DuckResult = Omit<Rows, 'close'> & Omit<ResultHead, 'columns'>;

/** Node.js, PGlite and DuckDB's code take about this much memory. */
const baseBytes = 448 * 2 ** 20;
/**
 * DuckDB's memory limit is set to this share of what remains of the process's memory after `baseBytes`. DuckDB does not count all the memory that it uses, so
 * it needs a margin to report its own error before the watchdog kills the process.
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
    // Opening the tables copies their rows into DuckDB, and begins a transaction. The copying need not wait for the translator from PostgreSQL's SQL
    // (`Dialect`) to start. But the translator registers functions in DuckDB when it starts, and an earlier transaction cannot see them. So copy the rows now,
    // end that transaction, and open the tables again once the translator has started.
    if (!this.#hasStarted) {
      (await openTables()).close();
      await this.started;
    }
    const open = await openTables();
    const running = Promise.all([this.#dialect, definer]).then(([dialect, define]) => {
      task.signal.throwIfAborted();
      // Do not await anything between defining the tables and `dialect.run`. Another statement could redefine their columns before this one is analysed.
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
    // After a fatal error, DuckDB refuses all further statements.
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
    // Without these three allocator settings, DuckDB would not release the memory that it used to copy a table.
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
 * Runs `work`, which copies tables from the node. The copying does not count against the statement's time limit.
 * `tables` lists the tables that must meet the statement's consistency level before they are copied.
 */
function copying<T>(task: Task, tables: readonly string[], work: (ask: Ask) => Promise<T>): Promise<T> {
  // Requests made in the same tick are sent in one message, so opening all tables of a statement takes one round trip.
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
  // Interrupt once more. DuckDB's threads may still be working on a streaming result, and closing the result would block this thread until they finish.
  open.connection.interrupt();
  if (rows.status === 'fulfilled') rows.value.close();
  open.close(isRead);
}

import type { Clock } from '../../runtime/clock.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import { Copies, type OpenTables } from '../copy/copies.ts';
import type { Ask, FeedReply, FeedRequest } from '../copy/messages.ts';
import { LacksColumns, type Part, type TableShape } from '../copy/shape.ts';
import { Dialect, duckSettings, type Rows } from '../dialect/dialect.ts';
import type { Reach } from '../direct/plan.ts';
import { DuckDBInstance } from '../duckdb.ts';
import type { Health, Question, ResultHead } from '../link.ts';
import { KeptReads } from '../log/kept-reads.ts';
import type { Define } from '../log/log-reading.ts';
import { LogPlanner } from '../log/planner.ts';
import { runWithLog } from '../log/run.ts';
import { mayHaveNewest } from '../log/wanted.ts';
import { shortName } from '../routing/names.ts';
import { isOutOfMemory, outOfMemory, SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';
import { batchSizeMax } from './batches.ts';
import { OpenResults } from './open-results.ts';
import { PinnedTables } from './pinned-tables.ts';

/** A job of the node, as the code in the SQL process sees it. */
export interface Task {
  /** Aborts when the node closes the job. */
  readonly signal: AbortSignal;
  ask<T>(question: Question): Promise<T>;
  /** Tells the node that the copying is over, so that the time limit applies again. */
  onWorking(): void;
}

export interface DuckOptions {
  /** The memory limit of the whole process. */
  readonly bytesMax: number;
  readonly postgres: Promise<Postgres>;
  readonly clock: Clock;
  /** Called if a table does not fit into memory beside the existing copies, or if DuckDB has had a fatal error. */
  onUnwell(health: Health): void;
}

/** Says which rows a statement reads. */
export interface Reading {
  readonly tables: readonly string[];
  /** The tables of the statement's transaction, if it pins them. */
  readonly pinned: PinnedTables | undefined;
  readonly part?: Part | undefined;
}

export interface DuckRun extends Reading {
  readonly statement: Statement;
  /** Resolves with a function that defines a table's columns in PGlite. */
  readonly definer: Promise<Define>;
  /** Set if the statement has lacked memory. It then neither uses nor keeps a read. */
  keepsNoReads?: boolean;
}

export type DuckResult = Omit<Rows, 'close'> & Omit<ResultHead, 'columns'>;

/** Node.js, PGlite and DuckDB's code take about this much memory. */
const baseBytes = 448 * 2 ** 20;
/**
 * DuckDB's memory limit is set to this share of what remains of the process's memory after `baseBytes`. DuckDB does not
 * count all the memory that it uses, so it needs a margin to report its own error before the watchdog kills the
 * process.
 */
const countedShare = 0.75;
/**
 * DuckDB gets one thread for each so many bytes of its memory limit. Each thread has buffers of its own, so with one
 * thread for each processor, a statement that fits on a small machine would fail on a large one.
 */
const threadBytes = 64 * 2 ** 20;

/** Holds DuckDB with the copies of tables, and runs statements there. */
export class Duck {
  readonly started: Promise<unknown>;
  readonly #options: DuckOptions;
  readonly #copies: Promise<Copies>;
  readonly #results: OpenResults;
  readonly #kept: KeptReads;
  readonly #dialect: Promise<Dialect>;
  #hasStarted = false;

  constructor(options: DuckOptions) {
    this.#options = options;
    const duckBytesMax = Math.floor((options.bytesMax - baseBytes) * countedShare);
    const starting = startInstance(duckBytesMax);
    this.#results = new OpenResults(() => starting.then(workBytesOf), duckBytesMax, options.clock);
    this.#kept = new KeptReads(() => starting.then(usedBytesOf), duckBytesMax, options.clock);
    this.#copies = starting.then((instance) => new Copies(instance, duckBytesMax));
    this.#dialect = Promise.all([options.postgres, starting]).then((parts) => Dialect.start(...parts, duckBytesMax));
    this.started = this.#dialect.then(() => {
      this.#hasStarted = true;
    });
  }

  /** Begins a transaction that pins tables. It lasts until the task ends. */
  begin(task: Task): PinnedTables {
    const pinned = new PinnedTables(this.#options.clock);
    this.#results.addTransaction(pinned, task.signal);
    return pinned;
  }

  /** Returns the columns of the tables. With `pinned`, it pins the tables, so that they keep these columns. */
  async shapes(tables: readonly string[], task: Task, pinned?: PinnedTables): Promise<readonly TableShape[]> {
    if (pinned !== undefined) {
      const open = await this.#open({ tables, pinned }, task).catch(this.#fail);
      await open.close();
      return open.tables;
    }
    const copies = await this.#copies;
    return copying(task, [], (ask) => copies.shapes(tables, ask, task.signal)).catch(this.#fail);
  }

  /** Finds the bounds that a read of the log would have, without any read. `define` defines the tables in PGlite. */
  async reaches(statement: Statement, shapes: readonly TableShape[], define: () => void): Promise<Reach[]> {
    const [dialect, postgres] = await Promise.all([this.#dialect, this.#options.postgres]);
    const tables = shapes.map((shape) => {
      const storedNames = shape.columns.map(({ name }, i) => (name === '_timestamp' ? name : `f${i}`));
      return { ...shape, relation: 'unread', storedNames };
    });
    define();
    const plan = new LogPlanner({ statement, dialect, postgres, defining: (_, work) => work() }).plan(tables);
    return shapes.map(({ name }) => {
      const wanted = plan instanceof SqlError ? undefined : plan.get(name);
      return {
        table: name,
        range: wanted?.range,
        isNewestFirst: wanted !== undefined && mayHaveNewest(wanted, statement),
      };
    });
  }

  /** Runs a statement on the copies of its tables. The result is freed when the task ends. */
  run(run: DuckRun, task: Task): Promise<DuckResult> {
    const own = { ...run };
    const running =
      run.statement.records === undefined
        ? this.#trying(own, task, () => this.#run(own, task))
        : this.#runWithLog(own, task);
    return running.catch(this.#fail);
  }

  /** Calls `run` again if others could give it memory, or with all columns if `reading.part` has lacked one. */
  #trying(
    reading: { part?: Part | undefined; keepsNoReads?: boolean },
    { signal }: Task,
    run: () => Promise<DuckResult>,
  ): Promise<DuckResult> {
    const work = (): Promise<DuckResult> =>
      this.#kept.givingWay(signal, run, () => {
        reading.keepsNoReads = true;
        return run();
      });
    return this.#results.withRoom(work).catch((error: unknown) => {
      if (!(error instanceof LacksColumns)) throw error;
      reading.part = { ...reading.part, columns: undefined };
      return this.#results.withRoom(work);
    });
  }

  async #runWithLog(run: DuckRun, task: Task): Promise<DuckResult> {
    const copies = await this.#copies;
    return runWithLog({
      ...run,
      isPinned: run.pinned !== undefined,
      logCounts: run.statement.records === 'complete' ? run.pinned?.logCounts : undefined,
      hasStarted: this.#hasStarted,
      dialect: this.#dialect,
      postgres: this.#options.postgres,
      ask: (ask) => task.ask({ kind: 'log', ask }),
      onWorking: () => task.onWorking(),
      openMemory: (tables, hasRange) => {
        const part = tables.length === 0 ? {} : hasRange ? { ...run.part, rowCount: undefined } : run.part;
        return this.#open({ ...run, tables, part }, task);
      },
      fork: (name) => copying(task, run.tables, (ask) => copies.fork(name, ask, task.signal)),
      snapshots: copies.snapshots,
      keptReads: () => (run.keepsNoReads ? undefined : this.#kept),
      dropCopies: (kept) => copies.dropIdle(kept),
      run: (statement, definer, open) =>
        this.#trying(run, task, () => this.#run({ ...run, statement, definer }, task, open)),
    });
  }

  async #open({ tables, part, pinned }: Reading, task: Task): Promise<OpenTables> {
    const copies = await this.#copies;
    const { signal } = task;
    const open = (ask: Ask) => pinned?.open(copies, tables, ask, signal) ?? copies.open(tables, ask, part, signal);
    return this.#results
      .withRoom(() => this.#kept.givingWay(signal, () => copying(task, tables, open)))
      .catch((error: unknown) => {
        if (isOutOfMemory(error)) this.#options.onUnwell('full');
        throw error;
      });
  }

  async #run(
    { statement, definer, ...reading }: DuckRun,
    task: Task,
    opener?: () => Promise<OpenTables>,
  ): Promise<DuckResult> {
    // Opening the tables copies their rows into DuckDB, and begins a transaction. The copying need not wait for the
    // translator from PostgreSQL's SQL (`Dialect`) to start. But the translator registers functions in DuckDB when it
    // starts, and an earlier transaction cannot see them. So copy the rows now, end that transaction, and open the
    // tables again once the translator has started.
    if (!this.#hasStarted && opener === undefined) {
      await (await this.#open(reading, task)).close();
      await this.started;
    }
    const { snapshots } = await this.#copies;
    const open = await (opener?.() ?? this.#open(reading, task));
    const running = Promise.all([this.#dialect, definer]).then(([dialect, define]) => {
      task.signal.throwIfAborted();
      // Do not await anything between defining the tables and `dialect.run`. Another statement could redefine their
      // columns before this one is analysed.
      for (const table of open.tables) define(table);
      const named = open.tables.map((table) => ({ ...table, name: shortName(table.name) }));
      return dialect.run(statement, named, open.connection);
    });
    const rows = await this.#results.add(open, running, task.signal, {
      aheadBytes: this.#kept.isEmpty ? 0 : batchSizeMax,
      later: (next) => this.#kept.givingWayEarly(next, ({ stored }) => !snapshots.isPinned(stored.relation)),
    });
    const next: Rows['next'] = () => rows.next().catch(this.#fail);
    const notices = [...(await running).notices, ...open.notices];
    return { columns: rows.columns, positions: open.positions, notices, next };
  }

  readonly #fail = (error: unknown): never => {
    const message = error instanceof SqlError ? error.fault.detail : (error as Error).message;
    // After a fatal error, DuckDB refuses all further statements.
    if (/^(Failed to [\w ]+: )?FATAL Error/.test(message ?? '')) this.#options.onUnwell('broken');
    throw isOutOfMemory(error) ? outOfMemory(this.#options.bytesMax) : error;
  };
}

/** Starts DuckDB with this memory limit. */
export async function startInstance(bytesMax: number): Promise<DuckDBInstance> {
  const instance = await DuckDBInstance.create(':memory:', {
    memory_limit: `${bytesMax}B`,
    temp_directory: '',
    autoinstall_known_extensions: 'false',
    autoload_known_extensions: 'false',
  });
  const connection = await instance.connect();
  // DuckDB's default is the number of processors that the machine or container allows.
  const processors = Number((await connection.runAndReadAll(`select current_setting('threads')`)).getRows()[0]![0]);
  const settings = {
    threads: Math.min(processors, Math.max(1, Math.floor(bytesMax / threadBytes))),
    // Without these three allocator settings, DuckDB would not release the memory that it used to copy a table.
    allocator_background_threads: 'true',
    allocator_flush_threshold: '8MB',
    allocator_bulk_deallocation_flush_threshold: '8MB',
    ...duckSettings,
    enable_external_access: 'false',
    lock_configuration: 'true',
  };
  const statements = Object.entries(settings).map(([name, value]) => `set global ${name} = '${value}'`);
  await connection.run(statements.join(';'));
  connection.closeSync();
  return instance;
}

/** Returns how much memory DuckDB uses for anything but the rows of tables. */
export function workBytesOf(instance: DuckDBInstance): Promise<number> {
  return usedBytesOf(instance, `tag not in ('BASE_TABLE', 'IN_MEMORY_TABLE')`);
}

async function usedBytesOf(instance: DuckDBInstance, condition = 'true'): Promise<number> {
  const connection = await instance.connect();
  try {
    const sql = `select sum(memory_usage_bytes) from duckdb_memory() where ${condition}`;
    return Number((await connection.runAndReadAll(sql)).getRows()[0]![0]);
  } finally {
    connection.closeSync();
  }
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
    if (index === 0) {
      replies = Promise.resolve().then(() => task.ask({ kind: 'feed', tables, requests: waiting.splice(0) }));
    }
    return (await replies)[index]!;
  };
  return work(ask).finally(() => task.onWorking());
}

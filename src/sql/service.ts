import { attempt } from '../formats/codec.ts';
import type { Clock } from '../runtime/clock.ts';
import { BitacoraError, orError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Metrics } from '../runtime/metrics.ts';
import { onDemand } from '../runtime/on-demand.ts';
import { Recent } from '../runtime/recent.ts';
import { withCommas } from '../runtime/with-commas.ts';
import { checkGuessedTypes } from './advice/notices.ts';
import { auditedRun, auditFailure, type SqlClient } from './audit.ts';
import type { Parsed } from './command.ts';
import { type Answered, type Asked, Direct, type HandedOver } from './direct/direct.ts';
import { explanationOf, isExplain } from './direct/explain.ts';
import { explainColumns } from './direct/plan.ts';
import { Splits } from './direct/splits.ts';
import { cellsOf, type RowList } from './encoded-rows.ts';
import type { Call, NamedDescription, Replies, ResultHead } from './link.ts';
import { recordsModeOf } from './log/coverage.ts';
import { Job, type ReadTable, rightsChanged, type StatementOptions } from './parent/job.ts';
import { LauncherLink } from './parent/launcher-link.ts';
import { checkPackages } from './parent/packages.ts';
import type { Pins } from './parent/pins.ts';
import { type EndReason, SqlProcess } from './parent/process.ts';
import { type MemoryFacts, type Room, roomFor } from './parent/room.ts';
import { spawnChild } from './parent/spawn.ts';
import { SqlError } from './sql-error.ts';
import type { Cell, Statement } from './statement.ts';

export type { Command, CopyForm, InnerQuery, Parsed, TransactionModes } from './command.ts';
export type { ListedTable, NamedColumn, NamedDescription } from './link.ts';
export type { Coverage, ExploredTopics, Feed, Unstored } from './log/coverage.ts';
export { Pins } from './parent/pins.ts';
export { sqlIsOff } from './parent/room.ts';
export { changeableSettings, checkSetting } from './settings.ts';
export type { ReadTable, SqlClient };

export interface RunOptions extends StatementOptions {
  /** Makes the statement part of a transaction that pins its tables. */
  readonly pins?: Pins | undefined;
}

/** The result of one statement. The caller must close it, unless `next` has returned undefined or has rejected. */
export interface SqlResult extends Omit<ResultHead, 'positions'> {
  readonly tables: readonly ReadTable[];
  /** Set if the node has the whole result. The first batch then has all rows, and the signal no longer matters. */
  readonly isWhole?: boolean;
  /**
   * Returns the next batch of rows, which is never empty, or undefined after the last one. Values of the types in
   * `binaryForms` may come as text even if the client asked for binary form. The caller must then convert them.
   */
  next(): Promise<Cell[][] | undefined>;
  /** Works like `next`, but may leave the rows in PostgreSQL's encoding. */
  nextAsIs?(): Promise<RowList | undefined>;
  /**
   * Throws if the client's rights or one of the statement's views have changed. `next` checks that itself. A caller
   * that keeps rows for later must call this method before it hands them out.
   */
  checkRights(): void;
  /** Frees the result, and cancels a call of `next` that is under way. */
  close(): void;
}

/** A number of SQL processes, and the memory that each may take. */
export interface SqlDemand {
  readonly processes: number;
  readonly bytesMax: number;
}

export interface SqlServiceOptions extends MemoryFacts {
  /** Called before a process starts, with all processes that will then run. */
  readonly onGrowth?: ((demand: SqlDemand) => void) | undefined;
  /** The launcher starts once the node has this much resident memory. Until then, the node starts processes itself. */
  readonly launcherFromBytes?: number | undefined;
  readonly timeoutMs: number;
  readonly idleMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** The size limit for a statement's text and its parameters together. */
export const statementBytesMax = 1024 * 1024;
const parametersMax = 65_535;
const settingCharactersMax = 100_000;
/** A process with open results gives way to other rights only if nobody has read any of them for this long. */
const givesWayAfterMs = 10_000;
/** A process that has started ahead of any statement is listed under these rights, which no client has. */
const noRights = '';
const sizeCheckEveryMs = 250;

/**
 * Runs SQL in child processes, one for each set of read rights, and simple statements in the node itself. Every door
 * uses only this class. Its methods reject with a `SqlError`, or with the `BitacoraError` of a table or of the client's
 * rights. See docs/adr/0045-sql.md.
 */
export class SqlService {
  readonly #options: SqlServiceOptions;
  /** Holds the processes by the rights that they serve, the least recently used one first. */
  readonly #processes = new Map<string, SqlProcess>();
  readonly #statements = { started: 0, failed: 0, direct: 0 };
  readonly #direct: Direct;
  readonly #splits = new Splits();
  /** Holds the results of `setting`. */
  readonly #settings = new Recent<string>(settingCharactersMax);
  readonly #ends = { idle: 0, room: 0, time: 0, memory: 0, crash: 0, stop: 0 };
  /** Checks the packages' versions. After the first success, it does not read them again. */
  readonly #checkPackages = onDemand(() => {
    checkPackages();
    return true;
  });
  #launcher: LauncherLink | undefined;
  #stopWatching: () => void = () => {};
  #isStopped = false;

  constructor(options: SqlServiceOptions) {
    this.#options = options;
    this.#direct = new Direct(options.clock);
    const { gauge, counter } = options.metrics;
    const open = (): number => [...this.#processes.values()].reduce((sum, each) => sum + each.jobCount, 0);
    gauge('bitacora_sql_processes', 'Child processes that run SQL.', () => this.#processes.size);
    gauge('bitacora_sql_open_statements', 'SQL statements that run, wait, or have rows left to read.', open);
    counter('bitacora_sql_statements_total', 'SQL statements that were started.', () => this.#statements.started);
    counter(
      'bitacora_sql_direct_total',
      'SQL statements that the node answered itself, without a child process.',
      () => this.#statements.direct,
    );
    counter(
      'bitacora_sql_failures_total',
      'SQL statements that failed, or were refused or canceled.',
      () => this.#statements.failed,
    );
    counter(
      'bitacora_sql_process_ends_total',
      'SQL processes that ended: idle, to make room, over a limit of time or memory, by a crash, or at the stop.',
      () => this.#ends,
      'reason',
    );
    this.#watchSize();
  }

  /** Starts the launcher once the node has grown. If that fails, the node goes on starting each process itself. */
  #watchSize(): void {
    const { launcherFromBytes, clock } = this.#options;
    if (launcherFromBytes === undefined) return;
    this.#stopWatching = clock.after(sizeCheckEveryMs, () => {
      if (process.memoryUsage.rss() < launcherFromBytes) this.#watchSize();
      else if (this.warmUp({ onlyChecks: true }) === undefined) this.#launcher = attempt(() => new LauncherLink());
    });
  }

  /** Throws unless the client has the right to SQL, and this node can run it. It starts no process. */
  check(client: SqlClient): void {
    client.rights();
    roomFor(this.#options);
    this.#checkPackages();
  }

  /**
   * Starts a process for the first statement, whatever its rights will be. Call it before the topics are read if the
   * user has asked for SQL. Returns the reason if this node cannot run SQL.
   */
  warmUp({ onlyChecks = false } = {}): string | undefined {
    try {
      roomFor(this.#options);
      this.#checkPackages();
      if (!onlyChecks && this.#processes.size === 0 && !this.#isStopped) this.#processes.set(noRights, this.#start());
      return undefined;
    } catch (error) {
      return (error as Error).message;
    }
  }

  /** Returns what SQL may take for this many different sets of rights, or undefined if no process may run. */
  demandOf(rightsCount: number): SqlDemand | undefined {
    const room = orError(() => roomFor(this.#options));
    if (room instanceof BitacoraError) return undefined;
    return { processes: Math.min(rightsCount, room.processesMax), bytesMax: room.bytesMax };
  }

  /**
   * Splits a text into its statements, and omits empty ones. Rejects on a syntax error. A statement that writes is
   * returned with the kind `refused`.
   */
  async split(client: SqlClient, text: string, signal: AbortSignal): Promise<readonly Parsed[]> {
    const call = { kind: 'split', text } as const;
    try {
      const all = await this.#splits.of(this.#admit(client, call), text, () => this.#once(client, call, { signal }));
      const refused = all.find((parsed) => parsed.kind === 'refused');
      if (refused !== undefined) auditFailure(client, { text: refused.text }, new SqlError(refused.fault), signal);
      return all;
    } catch (error) {
      auditFailure(client, { text }, error, signal);
      throw error;
    }
  }

  /**
   * Checks the value of one of `changeableSettings`, and returns it as PostgreSQL shows it. Only such values may be in
   * `Statement.settings`.
   */
  async setting(client: SqlClient, name: string, value: string, signal: AbortSignal): Promise<string> {
    const call = { kind: 'setting', name, value } as const;
    const key = JSON.stringify([this.#admit(client, call), name, value]);
    const shown = this.#settings.get(key) ?? (await this.#once(client, call, { signal }));
    this.#settings.set(key, shown);
    return shown;
  }

  /** With `pins`, describing a statement counts as a use of its tables, so a later run has the same columns. */
  describe(client: SqlClient, statement: Statement, options: RunOptions): Promise<NamedDescription> {
    return this.#describe(client, statement, options).catch((error: unknown) => {
      auditFailure(client, statement, error, options.signal);
      throw error;
    });
  }

  async #describe(client: SqlClient, statement: Statement, options: RunOptions): Promise<NamedDescription> {
    if (isExplain(statement.text)) {
      const { parameterTypes } = await this.#once(client, { kind: 'explain', statement }, { signal: options.signal });
      return { parameterTypes, columns: explainColumns };
    }
    const described = await this.#direct.describe(this.#asked(client, statement, options));
    return described ?? this.#once(client, { kind: 'describe', statement, transaction: options.pins?.id }, options);
  }

  /**
   * Runs one SELECT, VALUES, TABLE, SHOW or EXPLAIN. Batches are fetched only on request, so the node holds at most one
   * batch for a slow reader.
   */
  run(client: SqlClient, statement: Statement, options: RunOptions): Promise<SqlResult> {
    if (client.audit === undefined) return this.#run(client, statement, options);
    return auditedRun(client, statement, options.signal, (watched) => this.#run(watched, statement, options));
  }

  /** Returns the whole result of a look-up that has nothing to wait for, and else undefined; call `run` then. */
  runAtOnce(client: SqlClient, statement: Statement, options: RunOptions): Answered | undefined {
    if (client.audit !== undefined) return undefined;
    const release = client.hold?.();
    const counts = this.#statements;
    try {
      const answered = this.#direct.runAtOnce(this.#asked(client, statement, options));
      if (answered === undefined) return undefined;
      counts.started += 1;
      counts.direct += 1;
      return answered;
    } catch (error) {
      counts.started += 1;
      counts.failed += 1;
      throw error;
    } finally {
      release?.();
    }
  }

  async #run(client: SqlClient, statement: Statement, options: RunOptions): Promise<SqlResult> {
    const release = client.hold?.();
    const fail = (error: unknown): never => {
      release?.();
      this.#statements.failed += 1;
      throw error;
    };
    this.#statements.started += 1;
    let way: Answered | HandedOver;
    try {
      const asked = this.#asked(client, statement, options);
      way = await (isExplain(statement.text) ? this.#explain(asked, options) : this.#direct.run(asked));
      if ('rows' in way) way.checkRights();
    } catch (error) {
      return fail(error);
    }
    if ('rows' in way) {
      release?.();
      if (way.columns !== explainColumns) this.#statements.direct += 1;
      return wholeResult(way);
    }
    const records = recordsModeOf(client, statement);
    const call = { kind: 'run', statement: { ...statement, records }, transaction: options.pins?.id } as const;
    const job = await this.#job(client, call, options).catch(fail);
    if (release !== undefined) job.ended.addEventListener('abort', release);
    const { rows, isLast, positions, notices, ...head } = await job.call(call).catch(fail);
    try {
      checkGuessedTypes(statement, { ...head, tables: Object.keys(positions), notices }, client.hasGuessedTypes);
    } catch (error) {
      job.close();
      return fail(error);
    }
    way.onColumns?.(head.columns);
    const tables = Object.entries(positions).map(([name, own]) => ({
      // The job has not opened an unstored topic.
      ...(job.tables.get(name) ?? { name, topic: name, staleMs: undefined }),
      positions: own,
    }));
    let first: RowList | undefined = rows;
    let isOver = isLast;
    if (isOver) job.close();
    const next = async (): Promise<RowList | undefined> => {
      let batch = first;
      first = undefined;
      if (batch !== undefined) job.checkRights();
      else if (!isOver) ({ rows: batch, isLast: isOver } = await job.call({ kind: 'next' }));
      if (isOver) job.close();
      return batch?.length ? batch : undefined;
    };
    const all = [...tables.flatMap(({ name }) => client.noticesOf?.(name) ?? []), ...notices];
    return {
      ...head,
      tables,
      notices: all,
      next: () => next().then((batch) => batch && cellsOf(batch), fail),
      nextAsIs: () => next().catch(fail),
      checkRights: () => job.checkRights(),
      close: () => job.close(),
    };
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopWatching();
    this.#direct.stop();
    await Promise.all([...this.#processes.values()].map((each) => each.end('stop', shuttingDown())));
    this.#launcher?.stop();
  }

  #asked(client: SqlClient, statement: Statement, { consistency, signal, pins }: RunOptions): Asked {
    const rights = this.#admit(client, { kind: 'run', statement });
    const plan: Asked['plan'] = (facts) => this.#once(client, { kind: 'plan', statement, facts }, { signal });
    return { client, rights, statement, consistency, signal, isPinned: pins !== undefined, plan };
  }

  /** The node tries the query, because its way may depend on the rows. DuckDB does not run it. */
  async #explain(asked: Asked, options: RunOptions): Promise<Answered> {
    const { client, rights, signal } = asked;
    const statement = { ...asked.statement, records: recordsModeOf(client, asked.statement) };
    const explained = await this.#once(client, { kind: 'explain', statement }, { signal });
    const way = await this.#direct.run(this.#asked(client, { ...statement, text: explained.text }, options));
    const checkRights = (): void => {
      if (client.rights() !== rights) throw rightsChanged();
    };
    const rows = await explanationOf({ ...asked, statement }, way, explained, this.#options.clock.nowMs());
    return { columns: explainColumns, rows, tables: [], notices: [], index: undefined, checkRights };
  }

  /** Throws unless the client may make this call now. Returns the client's rights. */
  #admit(client: SqlClient, call: Call): string {
    const rights = client.rights();
    checkSize(call);
    if (this.#isStopped) throw shuttingDown();
    return rights;
  }

  async #once<C extends Call>(client: SqlClient, call: C, options: RunOptions): Promise<Replies[C['kind']]> {
    const job = await this.#job(client, call, options);
    return job.call(call).finally(() => job.close());
  }

  async #job(client: SqlClient, call: Call, options: RunOptions): Promise<Job> {
    const rights = this.#admit(client, call);
    options.pins?.check();
    const process = this.#processes.get(rights) ?? this.#processes.get(noRights) ?? this.#start();
    this.#processes.delete(noRights);
    this.#processes.delete(rights);
    this.#processes.set(rights, process);
    const { timeoutMs, idleMs, clock } = this.#options;
    const common = { process, client, rights, timeoutMs, idleMs, clock };
    const transaction = options.pins?.use(
      () => new Job({ ...common, isTransaction: true, signal: new AbortController().signal }),
    );
    return new Job({ ...options, ...common, transaction });
  }

  #start(): SqlProcess {
    const { idleMs, clock, logger } = this.#options;
    const room = roomFor(this.#options);
    this.#checkPackages();
    if (this.#processes.size >= room.processesMax) this.#makeRoom(room);
    this.#options.onGrowth?.({ processes: this.#processes.size + 1, bytesMax: room.bytesMax });
    const onEnd = (reason: EndReason): void => {
      for (const [rights, each] of this.#processes) if (each === process) this.#processes.delete(rights);
      this.#ends[reason] += 1;
    };
    if (this.#launcher?.isRunning === false) this.#launcher = new LauncherLink();
    const spawn = this.#launcher?.spawn ?? spawnChild;
    const process = new SqlProcess({ bytesMax: room.bytesMax, idleMs, spawn, onEnd, clock, logger });
    return process;
  }

  #makeRoom({ processesMax, setting }: Room): void {
    const all = [...this.#processes.values()];
    const idle = all.find(({ jobCount }) => jobCount === 0) ?? all.find(({ unreadMs }) => unreadMs >= givesWayAfterMs);
    if (idle !== undefined) return void idle.end('room', displaced(setting));
    throw new SqlError({
      state: '53300',
      message: `Each set of rights needs a SQL process of its own. This node may have ${processesMax}, and none is idle.`,
      hint: `Try again later, or ${setting}.`,
    });
  }
}

function wholeResult({ columns, rows, tables, notices, checkRights }: Answered): SqlResult {
  let batch = rows.length > 0 ? rows : undefined;
  const next = async (): Promise<Cell[][] | undefined> => {
    const taken = batch;
    batch = undefined;
    if (taken !== undefined) checkRights();
    return taken;
  };
  return { columns, tables, notices, isWhole: true, next, checkRights, close: () => {} };
}

function displaced(setting: string): SqlError {
  return new SqlError({
    state: '40001',
    message: 'The result was closed, because nobody was reading it and a client with other rights needed its process.',
    hint: `Run the statement again, and read its rows without a pause, or ${setting}.`,
  });
}

function shuttingDown(): BitacoraError {
  return new BitacoraError('shutting_down', 'This node is shutting down. Send the statement to another node.');
}

function checkSize(call: Call): void {
  const parameters = 'statement' in call ? (call.statement.parameters ?? []) : [];
  const text = 'statement' in call ? call.statement.text : 'text' in call ? call.text : '';
  const bytes = parameters.reduce((sum, cell) => sum + Buffer.byteLength(cell ?? ''), Buffer.byteLength(text));
  if (bytes <= statementBytesMax && parameters.length <= parametersMax) return;
  const message = `A statement may have ${withCommas(parametersMax)} parameters, and ${withCommas(statementBytesMax)} bytes with them.`;
  throw new SqlError({ state: '54000', message, hint: 'Split it into several statements.' });
}

import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { type Consistency, local } from '../../table/consistency.ts';
import type { FeedReply, FeedRequest } from '../copy/messages.ts';
import {
  type Call,
  canceled,
  errorOf,
  type ListedTable,
  type Outcome,
  type Question,
  type Replies,
  type Sampled,
} from '../link.ts';
import { LogAnswers, type OnLogProgress } from '../log/answers.ts';
import type { LogClient } from '../log/coverage.ts';
import type { Notice } from '../notice.ts';
import { SqlError } from '../sql-error.ts';
import type { JobEvents, SqlProcess } from './process.ts';

/** A client that sends SQL statements. Each method uses the rights that the client has at the time of the call. */
export interface SqlClient extends LogClient {
  /**
   * Returns a text that identifies the client's read rights. Two clients get the same text only if they may read the
   * same rows. Throws `access_denied` if the client has no `sql` right at all.
   */
  rights(): string;
  /** Lists the tables that the client may use in SQL. */
  tables(): Promise<readonly ListedTable[]>;
  /** Rejects with `table_unknown` or `access_denied` unless the table is one of `tables`. */
  table(name: string, signal: AbortSignal): Promise<TableApi>;
  /** Returns one of `tables` if the node keeps it open, so that it can answer simple statements on it itself. */
  openTable?(name: string): TableApi | undefined;
  /** Returns the named view that has this name now, or undefined if the name is a table's or is unknown. */
  view(name: string): TableApi | undefined;
  /** Returns an object that stays the same for as long as no view changes. */
  viewsVersion?(): object;
  /** Estimates how many rows the client may read in each of `tables`. A table without an estimate is left out. */
  estimates?(): Promise<ReadonlyMap<string, number>>;
  /** Reads some rows of each of these `tables`, which are not open, and does not open them. */
  samples?(names: readonly string[], signal: AbortSignal): Promise<Sampled>;
  /** Returns further notices for a result that has read the table. */
  noticesOf?(name: string): readonly Notice[];
  /** Whether the table's types are a guess, and not the user's choice. */
  readonly hasGuessedTypes?: ((name: string) => boolean) | undefined;
  /**
   * Counts a statement among the user's running queries, until the returned function is called. Throws
   * `too_many_requests`.
   */
  hold?(): (() => void) | undefined;
}

export interface StatementOptions {
  /**
   * Returns the consistency level for one table. `topics` lists the topics of all tables that the statement reads. The
   * default is `local`.
   */
  readonly consistency?: ((table: TableApi, topics: readonly string[]) => Consistency) | undefined;
  /**
   * Cancels the statement at any time before its result is closed. If the signal's reason is a `SqlError`, the
   * statement fails with that error.
   */
  readonly signal: AbortSignal;
  readonly onLogProgress?: OnLogProgress | undefined;
}

/** Tells how current a table was when a statement read it. */
export interface ReadTable {
  readonly name: string;
  /**
   * If the statement read a view, the name of the view's underlying table. A view has no positions of its own, so
   * `positions` are those of that table.
   */
  readonly tableName?: string;
  readonly topic: string;
  /** For each partition, the offset below which the statement saw all records. */
  readonly positions: readonly number[];
  readonly staleMs: number | undefined;
}

interface JobOptions extends StatementOptions {
  readonly process: SqlProcess;
  /** The job that keeps the pinned tables of the statement's transaction. */
  readonly transaction?: Job | undefined;
  readonly isTransaction?: boolean;
  readonly client: SqlClient;
  /** The `SqlClient.rights` for which the process was started. */
  readonly rights: string;
  readonly timeoutMs: number;
  readonly idleMs: number;
  readonly clock: Clock;
}

/**
 * Time spent waiting for other statements' calls of PGlite extends a statement's time limit, by at most this many times
 * that limit. The extension is capped because DuckDB may go on computing for the statement meanwhile.
 */
const waitsMax = 10;

/**
 * One statement in the node, from its first call until its result is closed. The job enforces the time limits, and
 * checks the client's rights. A transaction that pins tables has a job too, and the jobs of its statements share that
 * job's knowledge of tables and views.
 */
export class Job implements JobEvents {
  /** The topic and staleness of each table that the SQL process has opened for this job, by name. */
  readonly tables: Map<string, Omit<ReadTable, 'positions'>>;
  /**
   * Holds the result of `definitionOf` for each name that the job has opened, from the time when it was first opened.
   */
  readonly #definitions: Map<string, string | undefined>;
  /** The `viewsVersion` at which `#definitions` last held. A statement on the catalogue has one for every table. */
  #checkedVersion: object | undefined;
  /** The open statements of the transaction, if this is its job. */
  readonly #statements = new Set<Job>();
  readonly #options: JobOptions;
  readonly #id: number;
  readonly #ending = new AbortController();
  readonly #log: LogAnswers;
  #pending: { resolve(value: never): void; reject(error: Error): void } | undefined;
  #topics: Promise<string[]> | undefined;
  #isRunning = false;
  #isCopying = false;
  #usedMs = 0;
  /** The part of `#usedMs` in which the SQL process was blocked by other jobs. It extends the time limit. */
  #waitedMs = 0;
  #readAtMs: number;
  #stopTimer: () => void = () => {};

  constructor(options: JobOptions) {
    const { transaction } = options;
    this.#options = options;
    this.tables = transaction?.tables ?? new Map();
    this.#definitions = transaction === undefined ? new Map() : transaction.#definitions;
    const nowMs = transaction === undefined ? onDemand(() => options.clock.nowMs()) : transaction.#log.nowMs;
    this.#log = new LogAnswers(options.client, nowMs, this.ended, options.onLogProgress);
    this.#readAtMs = options.clock.monotonicMs();
    this.#id = options.process.open(this);
    if (transaction !== undefined) transaction.#statements.add(this);
    if (options.signal.aborted) this.#abort();
    else options.signal.addEventListener('abort', this.#abort);
  }

  /** Sends a call to the SQL process, and resolves with the reply. The job is closed if the call fails. */
  call<C extends Call>(call: C): Promise<Replies[C['kind']]> {
    return new Promise((resolve, reject) => {
      this.#ending.signal.throwIfAborted();
      this.checkRights();
      this.#pending = { resolve, reject };
      this.#setTimer();
      this.#options.process.call(this.#id, call);
    });
  }

  /**
   * Closes the job and throws if the client may no longer see what the job has read, because its rights or one of the
   * statement's views have changed. It also works after the job has ended.
   */
  checkRights(): void {
    const { client, rights, clock } = this.#options;
    // This check precedes all rows that the client gets, also those that a door has buffered.
    this.#readAtMs = clock.monotonicMs();
    try {
      if (client.rights() !== rights) throw rightsChanged();
      const version = client.viewsVersion?.();
      if (version === undefined || version !== this.#checkedVersion) {
        for (const name of this.#definitions.keys()) if (this.#hasChanged(name)) throw viewChanged(name);
      }
      this.#checkedVersion = version;
      this.#log.checkRights();
    } catch (error) {
      this.onEnd(error as Error);
      throw error;
    }
  }

  #hasChanged(name: string): boolean {
    return definitionOf(this.#options.client.view(name)) !== this.#definitions.get(name);
  }

  get isTransaction(): boolean {
    return this.#options.isTransaction ?? false;
  }

  get unreadMs(): number {
    const ownMs = this.#pending === undefined ? this.#options.clock.monotonicMs() - this.#readAtMs : 0;
    return Math.min(ownMs, ...[...this.#statements].map(({ unreadMs }) => unreadMs));
  }

  /** Aborts when the job has ended, for whatever reason. */
  get ended(): AbortSignal {
    return this.#ending.signal;
  }

  close(): void {
    if (!this.#ending.signal.aborted) this.onEnd(canceled());
  }

  onRunning(): void {
    this.#isRunning = true;
    this.#setTimer();
  }

  onWorking(): void {
    this.#isCopying = false;
    this.#setTimer();
  }

  onHeld(ms: number, isHolder: boolean): void {
    const { timeoutMs } = this.#options;
    if (this.#isTimed) {
      if (!isHolder) this.#waitedMs = Math.min(this.#waitedMs + ms, waitsMax * timeoutMs);
    } else if (isHolder) {
      // Charge the job for blocking the process even while its timer is stopped. That happens when DuckDB computes
      // ahead between calls, or when a read of the log, which counts as copying, needs constants from PGlite.
      this.#usedMs += ms;
      if (this.#leftMs <= 0) this.onEnd(tooSlow(timeoutMs));
    }
  }

  get #isTimed(): boolean {
    return this.#pending !== undefined && this.#isRunning && !this.#isCopying;
  }

  get #leftMs(): number {
    return this.#options.timeoutMs + this.#waitedMs - this.#usedMs;
  }

  onReply(outcome: Outcome): void {
    // The rights may have changed while the SQL process worked. An error is withheld too, because it may quote a value.
    try {
      this.checkRights();
    } catch {
      return; // The job has ended, and its pending call has got the error.
    }
    if (!('value' in outcome)) {
      this.onEnd(errorOf(outcome));
      return;
    }
    this.#pending!.resolve(outcome.value as never);
    this.#pending = undefined;
    this.#isRunning = false;
    this.#setTimer();
  }

  async onQuestion(question: Question): Promise<unknown> {
    this.checkRights();
    const answer = await this.#reply(question);
    // Check again, because the rights may have changed meanwhile. Rows that were read with other rights must not reach
    // the process.
    this.checkRights();
    return answer;
  }

  onEnd(error: Error): void {
    if (this.#ending.signal.aborted) return;
    const { transaction, clock } = this.#options;
    if (transaction !== undefined) {
      transaction.#readAtMs = clock.monotonicMs() - transaction.unreadMs;
      transaction.#statements.delete(this);
    }
    this.#ending.abort(error);
    this.#setTimer();
    this.#options.signal.removeEventListener('abort', this.#abort);
    this.#options.process.close(this.#id);
    this.#pending?.reject(error);
  }

  async #reply(question: Question): Promise<unknown> {
    const { client } = this.#options;
    if (question.kind !== 'feed' && question.kind !== 'samples' && question.kind !== 'log') {
      return client[question.kind]?.();
    }
    this.#isCopying = true;
    this.#setTimer();
    if (question.kind === 'log') return this.#log.answer(question.ask);
    if (question.kind === 'samples') return (await client.samples?.(question.tables, this.ended)) ?? new Map();
    return Promise.all(question.requests.map((request) => this.#answer(request, question.tables)));
  }

  #answer(request: FeedRequest, tables: readonly string[]): Promise<FeedReply> {
    const { process, client, consistency } = this.#options;
    const find = (name: string): Promise<TableApi> => client.table(name, this.#ending.signal);
    let asked: Consistency = local;
    const table = async (name: string): Promise<TableApi> => {
      this.#topics ??= Promise.all(tables.map(async (each) => (await find(each)).topic));
      const topics = await this.#topics;
      const found = await find(name);
      // A statement on the catalogue pins nothing, so its transaction must not remember the table.
      if (tables.length === 0 && this.#options.transaction !== undefined) return found;
      if (!this.#definitions.has(name)) this.#definitions.set(name, definitionOf(found));
      // The view may have changed since it was found, and before the last check.
      if (this.#hasChanged(name)) this.#checkedVersion = undefined;
      this.tables.set(name, {
        name,
        topic: found.topic,
        staleMs: found.facts.staleMs,
        ...(found.view && { tableName: found.tableName }),
      });
      if (topics.length > 0 && consistency !== undefined) asked = consistency(found, topics);
      return found;
    };
    const onStale = (name: string, staleMs: number): void => {
      const read = this.tables.get(name);
      if (read !== undefined) this.tables.set(name, { ...read, staleMs: Math.max(staleMs, read.staleMs ?? 0) });
    };
    return process.feeds.answer(request, { table, consistency: () => asked, onStale });
  }

  readonly #abort = (): void => {
    const { reason } = this.#options.signal;
    this.onEnd(reason instanceof SqlError ? reason : canceled());
  };

  /**
   * Restarts the job's timer. While the SQL process works on a call, the timer enforces the rest of `timeoutMs`.
   * Between calls, it enforces `idleMs`. No timer runs while a call is queued or is copying tables.
   */
  #setTimer(): void {
    const { timeoutMs, idleMs, clock } = this.#options;
    this.#stopTimer();
    this.#stopTimer = () => {};
    if (this.#ending.signal.aborted) return;
    if (this.#pending === undefined) {
      const check = (): void => (this.unreadMs < idleMs ? this.#setTimer() : this.onEnd(unread(idleMs)));
      this.#stopTimer = clock.after(Math.max(0, idleMs - this.unreadMs), check);
    } else if (this.#isTimed) {
      const sinceMs = clock.monotonicMs();
      const waitedMs = this.#waitedMs;
      const check = (): void => (this.#waitedMs > waitedMs ? this.#setTimer() : this.onEnd(tooSlow(timeoutMs)));
      const cancel = clock.after(Math.max(0, this.#leftMs), check);
      this.#stopTimer = () => {
        cancel();
        this.#usedMs += clock.monotonicMs() - sinceMs;
      };
    }
  }
}

/** Returns a text that changes if a view shows other rows or fields. Returns undefined for anything but a view. */
export function definitionOf(table: TableApi | undefined): string | undefined {
  const settings = table?.view?.settings;
  return settings && JSON.stringify([table.tableName, settings.where, settings.fields]);
}

export function rightsChanged(): BitacoraError {
  return new BitacoraError('access_denied', 'The rights of the token have changed. Run the statement again.');
}

export function viewChanged(name: string): SqlError {
  const message = `The result was closed, because the view "${name}" was changed or removed.`;
  return new SqlError({ state: '40001', message, hint: 'Run the statement again.' });
}

function tooSlow(timeoutMs: number): SqlError {
  const message = `The statement was canceled after ${withCommas(timeoutMs)} ms (BITACORA_SQL_TIMEOUT_MS).`;
  return new SqlError({ state: '57014', message, hint: 'Let it read fewer rows, or raise BITACORA_SQL_TIMEOUT_MS.' });
}

function unread(idleMs: number): SqlError {
  const message = `The result was closed, because nobody read it for ${withCommas(idleMs)} ms (BITACORA_SQL_IDLE_MS).`;
  return new SqlError({ state: '57014', message, hint: 'Run the statement again.' });
}

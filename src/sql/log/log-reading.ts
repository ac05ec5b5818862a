import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { inMiB } from '../../runtime/size-text.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import { type Fork, noticesOf, type OpenTables } from '../copy/copies.ts';
import type { CopiedTable, TableShape } from '../copy/shape.ts';
import type { Snapshots } from '../copy/snapshots.ts';
import type { Dialect } from '../dialect/dialect.ts';
import { firstNotices } from '../limits.ts';
import type { Notice } from '../notice.ts';
import { isOutOfMemory, SqlError } from '../sql-error.ts';
import { areSameColumns, type Statement } from '../statement.ts';
import type { Coverages, LogAsk } from './answers.ts';
import { allTime, type Coverage, lacksRecords, type TimeRange, whyLog } from './coverage.ts';
import { KeepingTable } from './keeping-table.ts';
import type { KeptReads } from './kept-reads.ts';
import { LogFailure, LogTable, narrowing } from './log-table.ts';
import { PinnedCounts } from './pinned-counts.ts';
import { concernsColumns, LogPlanner, type Plan } from './planner.ts';
import { NeedsStore, UnstoredTable } from './unstored-table.ts';
import { mayHaveNewest } from './wanted.ts';

/** Defines a table's columns in PGlite. The columns of a trial are not those with which the statement runs. */
export type Define = (shape: TableShape, isTrial?: boolean) => void;

export interface ReadingParts {
  readonly statement: Statement;
  readonly tables: readonly string[];
  readonly isPinned: boolean;
  /** This is set if the statement must fail when records that its transaction has read are gone. */
  readonly logCounts: Map<string, PinnedCounts> | undefined;
  /** Whether the dialect has started. Until then, tables can be copied but not opened for a statement. */
  readonly hasStarted: boolean;
  readonly dialect: Promise<Dialect>;
  readonly postgres: Promise<Postgres>;
  readonly definer: Promise<Define>;
  /** Asks the node. That suspends the statement's time limit until `onWorking` is called. */
  ask<T>(ask: LogAsk): Promise<T>;
  onWorking(): void;
  /** `hasRange` says that --since or --until will hide some of the rows. */
  openMemory(tables: readonly string[], hasRange: boolean): Promise<OpenTables>;
  fork(name: string): Promise<Fork>;
  readonly snapshots: Snapshots;
  /** Returns undefined once the statement has lacked memory. */
  keptReads(): KeptReads | undefined;
}

const noticesMax = 20;
/** The search for a column that memory lacks ends after this many bytes of each table's rows. */
const searchedBytesMax = 128 * 2 ** 20;
/** A statement begins to read a table's log at most this often. Each change of its columns may cause a new read. */
const readsMax = 32;

/** Opens the tables of one statement, each from memory or from the log. */
export class LogReading {
  /** The names of the tables that come from the log. */
  readonly fromLog = new Set<string>();
  /** Set if the statement has stopped fitting its tables' columns while their records were read. */
  misfit: SqlError | undefined;
  readonly #parts: ReadingParts;
  /** The tables of which memory lacks some records. The statement's bounds decide whether it needs those. */
  readonly #lacking = new Map<string, LogTable>();
  /** Holds each table as it was last seen in memory. */
  readonly #inMemory = new Map<string, CopiedTable>();
  /** The tables whose records in memory include the newest matches that the statement asks for. */
  readonly #withNewest = new Set<string>();
  #coverages: Coverages = new Map();
  #planner!: LogPlanner;
  #readCount = 0;
  #hasOpened = false;
  #define: Define | undefined;

  constructor(parts: ReadingParts) {
    this.#parts = parts;
  }

  async open(): Promise<OpenTables> {
    try {
      await this.#askCoverages();
      for (let isFirst = true; ; isFirst = false) {
        await this.#prepare();
        if (this.#lacking.size > 0) {
          if (isFirst) await this.#searchColumns();
          await this.#readLog();
        }
        const open = await this.#tryToOpen();
        this.#hasOpened = open !== undefined;
        if (open !== undefined) return open;
      }
    } catch (error) {
      // The hint for an error is made from the columns that were last defined outside a trial.
      const isOfStatement = error instanceof SqlError && !(error instanceof LogFailure) && this.#lacking.size > 0;
      await this.#drop();
      if (this.needsStoreAfter(error)) throw error;
      for (const table of isOfStatement && this.#define ? this.#tables : []) this.define(this.#define!, table);
      throw error;
    } finally {
      this.#parts.onWorking();
    }
  }

  /**
   * Defines a table for the statement, and then puts back the columns of memory. Clients without the right to the log
   * share PGlite, and must not see its columns there. The statement needs no definition, because it has been analysed.
   */
  define(define: Define, shape: TableShape): void {
    try {
      define(shape);
    } catch (error) {
      // The catalogue has only the columns of memory, so it would not help the client to list them again.
      const isOfLog = this.fromLog.has(shape.name) && this.#lacking.get(shape.name)!.hasOtherColumns;
      throw isOfLog && error instanceof SqlError && error.fault.state === '0A000' ? otherColumns(shape.name) : error;
    } finally {
      if (this.fromLog.has(shape.name)) define(this.#lacking.get(shape.name)!.inMemory, true);
    }
  }

  /** Whether a statement that has failed with this error might succeed if its unstored topics had tables. */
  needsStoreAfter(error: unknown): boolean {
    if (error instanceof NeedsStore) return true;
    if (this.#unstored.length === 0) return false;
    if (error instanceof LogFailure || isOutOfMemory(error)) return true;
    if (this.#hasOpened || !(error instanceof SqlError)) return false;
    // A table might have fewer records than a survey has seen, and so narrower types, but no further columns.
    const concernsTypes = concernsColumns(error) && error.fault.state !== '42703';
    return concernsTypes || this.#unstored.some(({ isSurveyed }) => !isSurveyed);
  }

  get #unstored(): UnstoredTable[] {
    return [...this.#lacking.values()].filter((table) => table instanceof UnstoredTable);
  }

  get #tables(): CopiedTable[] {
    const tableOf = (name: string) => (this.fromLog.has(name) ? this.#lacking.get(name)!.table : undefined);
    return this.#parts.tables.flatMap((name) => tableOf(name) ?? this.#inMemory.get(name) ?? []);
  }

  #plan(): Plan {
    const plan = this.#planner.plan(this.#tables);
    if (!(plan instanceof SqlError)) return plan;
    if (concernsColumns(plan)) this.misfit = plan;
    throw plan;
  }

  #needsLog(name: string, plan: Plan | undefined): boolean {
    return whyLog(this.#parts.statement.records, this.#coverages.get(name), plan?.get(name)?.range) !== undefined;
  }

  async #askCoverages(): Promise<void> {
    this.#coverages = await this.#parts.ask({ kind: 'coverage', tables: this.#parts.tables });
    for (const table of this.#unstored) {
      table.unfilledFields = this.#coverages.get(table.inMemory.name)!.unstored!.facts.unfilledFields;
    }
  }

  #openMemory(tables: readonly string[]): Promise<OpenTables> {
    const hasRange = tables.some((name) => this.#coverages.get(name)?.range !== undefined);
    return this.#parts.openMemory(tables, hasRange);
  }

  /** Lists the tables that lack records, and have no `LogTable` yet. */
  get #newlyLacking(): string[] {
    const { statement, tables } = this.#parts;
    if (statement.records === 'memory') return [];
    const lacks = (coverage: Coverage | undefined): boolean => coverage?.isEmpty || lacksRecords(coverage);
    return tables.filter((name) => lacks(this.#coverages.get(name)) && !this.#lacking.has(name));
  }

  /** Finds the columns that the tables have in memory, and the offsets at which reads of the log end. */
  async #prepare(): Promise<void> {
    const { statement, tables, isPinned, logCounts, hasStarted, ask, onWorking } = this.#parts;
    for (const [name, coverage] of this.#coverages) {
      if (coverage?.unstored === undefined || this.#lacking.has(name)) continue;
      const table = await UnstoredTable.open(name, coverage, this.#parts.snapshots, ask);
      this.#lacking.set(name, table);
      this.#inMemory.set(name, table.inMemory);
      this.fromLog.add(name);
    }
    for (const name of this.#newlyLacking) {
      const fork = await this.#parts.fork(name);
      const counts = logCounts && getOrAdd(logCounts, name, () => new PinnedCounts());
      const options = { fork, range: this.#coverages.get(name)?.range, isPinned, counts, ask };
      const kept = this.#parts.keptReads();
      const settings = JSON.stringify(statement.settings ?? {});
      this.#lacking.set(name, kept === undefined ? new LogTable(options) : new KeepingTable(options, kept, settings));
      this.#inMemory.set(name, fork.table);
    }
    const others = tables.filter((name) => isPinned || !this.#inMemory.has(name));
    if (others.length > 0 && (this.#lacking.size > 0 || !hasStarted)) {
      const open = await this.#openMemory(others);
      await open.close();
      for (const table of open.tables) this.#inMemory.set(table.name, table);
      // All statements of a transaction read the log up to the positions at which it has pinned the table.
      for (const [name, table] of isPinned ? this.#lacking : []) table.ends = open.positions[name]!;
    }
    const [dialect, postgres, define] = await Promise.all([
      this.#parts.dialect,
      this.#parts.postgres,
      this.#parts.definer,
    ]);
    const defining = <T>(shapes: readonly TableShape[], work: () => T): T => {
      onWorking();
      try {
        for (const shape of shapes) define(shape, true);
        return work();
      } finally {
        for (const { inMemory } of this.#lacking.values()) define(inMemory, true);
      }
    };
    this.#define = define;
    this.#planner ??= new LogPlanner({ statement, dialect, postgres, defining });
  }

  /** If the statement does not fit the columns of memory, looks for further ones in the records that it would read. */
  async #searchColumns(): Promise<void> {
    const outcome = () => this.#planner.plan(this.#tables);
    const isFound = (): boolean => !concernsColumns(outcome());
    for (const table of this.#unstored) if (outcome() instanceof SqlError) await table.survey();
    if (isFound()) return;
    const guessed = this.#planner.guess(this.#tables, [...this.#lacking.keys()]);
    let detail: string | undefined;
    for (const [name, table] of this.#lacking) {
      if (table instanceof UnstoredTable) continue;
      const needsLog = this.#needsLog(name, guessed);
      if (!needsLog && !this.#coverages.get(name)?.isEmpty) continue;
      const range = needsLog ? (guessed?.get(name)?.range ?? allTime) : undefined;
      this.fromLog.add(name);
      try {
        if (!(await table.search(range, searchedBytesMax, isFound))) {
          detail = `Only ${inMiB(searchedBytesMax)} MiB of older records of "${name}" were searched for columns. ${narrowing}.`;
        }
      } catch (error) {
        // The statement's own error is the more helpful one, because its cause is usually a misspelled name.
        if (!(error instanceof LogFailure || error instanceof BitacoraError)) throw error;
        const cause = error instanceof BitacoraError ? error.detail : error.message;
        detail = `Not all older records of "${name}" were searched for columns. ${cause}`;
      }
      if (!table.hasOtherColumns) this.fromLog.delete(name);
      if (isFound()) return;
    }
    const { fault } = outcome() as SqlError;
    throw new SqlError({ ...fault, detail: fault.detail ?? detail });
  }

  /** Reads until each table from the log has what the statement wants. One table's columns may affect the others. */
  async #readLog(): Promise<void> {
    for (;;) {
      const plan = this.#plan();
      const names = [...this.#lacking.keys()];
      const next = names.find(
        (name) =>
          !this.fromLog.has(name) &&
          this.#needsLog(name, plan) &&
          !mayHaveNewest(plan.get(name)!, this.#parts.statement),
      );
      if (next !== undefined) {
        this.fromLog.add(next);
        continue;
      }
      const name = [...this.fromLog].find((each) => !this.#lacking.get(each)!.serves(plan.get(each)!));
      if (name === undefined) return;
      if (++this.#readCount > readsMax * this.#lacking.size) {
        const message = `The types of the columns of "${name}" keep changing while its log is read.`;
        throw new LogFailure({ state: '55000', message, hint: 'Give the fields that the statement names a type.' });
      }
      await this.#lacking.get(name)!.read(() => this.#plan().get(name)!);
    }
  }

  /** Opens the tables that come from memory. Returns undefined if they have changed so that more has to be read. */
  async #tryToOpen(): Promise<OpenTables | undefined> {
    const open = await this.#openMemory(this.#parts.tables.filter((name) => !this.fromLog.has(name)));
    let isSettled = false;
    try {
      // Memory may have dropped records while the tables were copied, or the log was read.
      await this.#askCoverages();
      for (const table of open.tables) {
        this.#inMemory.set(table.name, within(table, this.#coverages.get(table.name)?.range));
      }
      if (this.#newlyLacking.length > 0) return undefined;
      const plan = this.#lacking.size > 0 ? this.#plan() : undefined;
      for (const [name, table] of this.#lacking) {
        if (!this.fromLog.has(name) && this.#needsLog(name, plan)) {
          if (await this.#hasNewest(name, plan!, open)) this.#withNewest.add(name);
          else this.fromLog.add(name);
        }
        if (this.fromLog.has(name) && !table.serves(plan!.get(name)!)) return undefined;
      }
      const all = this.#joined(open, plan);
      isSettled = true;
      return all;
    } finally {
      if (!isSettled) await open.close();
    }
  }

  async #hasNewest(name: string, plan: Plan, { connection }: OpenTables): Promise<boolean> {
    if (!mayHaveNewest(plan.get(name)!, this.#parts.statement)) return false;
    const { filter, page } = plan.get(name)!;
    const whole = { ...allTime, sinceMs: this.#coverages.get(name)!.completeSinceMs };
    const { relation } = within(this.#inMemory.get(name)!, whole);
    const sql = `select count(*) from ${relation} where ${filter}`;
    return Number((await connection.runAndReadAll(sql)).getRows()[0]![0]) >= page!.count;
  }

  /** Joins the tables from the log to those from memory. Throws if the statement must be complete, and is not. */
  #joined(open: OpenTables, plan: Plan | undefined): OpenTables {
    const fromLog = [...this.#lacking].filter(([name]) => this.fromLog.has(name));
    const { toldColumns } = this.#parts.statement;
    const [widened] = fromLog.find(([, table]) => table.hasOtherColumns) ?? [];
    if (widened && toldColumns && !areSameColumns(toldColumns, this.#planner.columns)) throw otherColumns(widened);
    const gaps = fromLog.flatMap(([, table]) => table.gaps);
    // The notices of an unstored topic stand where those of its table would.
    const asTables = new Map(open.tableNotices);
    for (const table of this.#unstored) asTables.set(table.inMemory.name, table);
    const ofLog = fromLog.flatMap(([name, table]) => (asTables.has(name) ? [] : table.notices));
    let notices = noticesOf(this.#parts.tables.flatMap((name) => asTables.get(name) ?? []));
    for (const { name } of open.tables) {
      const coverage = this.#coverages.get(name);
      const needed = plan?.get(name)?.range ?? allTime;
      const lacks: boolean = lacksRecords(coverage, needed) && !this.#withNewest.has(name);
      const isLimitedByFlag = coverage?.isCutByAge && coverage.range && needed.sinceMs < coverage.completeSinceMs;
      const isOfWindow = ({ code, table }: Notice): boolean => code === 'older_records_missing' && table === name;
      if (lacks) gaps.push(notices.find(isOfWindow)?.message ?? `"${name}" lacks older records.`);
      else if (!isLimitedByFlag) notices = notices.filter((notice) => !isOfWindow(notice));
    }
    if (gaps.length > 0 && this.#parts.statement.records === 'complete') {
      const message = `The result would be incomplete. ${gaps.join(' ')}`;
      throw new LogFailure({ state: '55000', message, hint: `${narrowing}.` });
    }
    return {
      ...open,
      tables: this.#tables.map((table) =>
        this.fromLog.has(table.name) ? this.#lacking.get(table.name)!.asStored : table,
      ),
      positions: { ...open.positions, ...Object.fromEntries(fromLog.map(([name, { ends }]) => [name, ends])) },
      notices: firstNotices([...ofLog, ...notices], noticesMax),
      outdatedBytes: () => fromLog.reduce((sum, [, table]) => sum + table.bytes, open.outdatedBytes()),
      close: async (isClean) => {
        await open.close(isClean);
        await this.#drop();
      },
    };
  }

  async #drop(): Promise<void> {
    for (const table of this.#lacking.values()) await table.drop();
  }
}

function otherColumns(table: string): LogFailure {
  return new LogFailure({
    state: '0A000',
    message: `Older records of "${table}" have further fields or wider types than the client has been told.`,
    hint: 'Name the columns of the result, and cast them to types that hold all values, as in amount::numeric.',
  });
}

/** Returns the table with only the records in the range. A record without a timestamp counts as the oldest. */
function within(table: CopiedTable, { sinceMs, untilMs }: TimeRange = allTime): CopiedTable {
  const timeOf = (ms: number): string => `make_timestamptz(1000 * (${ms})::bigint)`;
  const tests = [
    Number.isFinite(sinceMs) && `_timestamp >= ${timeOf(sinceMs)}`,
    Number.isFinite(untilMs) && `(_timestamp < ${timeOf(untilMs)}) is not false`,
  ].filter(Boolean);
  return tests.length === 0 ? table : { ...table, relation: `(from ${table.relation} where ${tests.join(' and ')})` };
}

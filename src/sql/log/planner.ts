import type { Postgres } from '../catalogue/postgres.ts';
import type { ColumnType, CopiedTable, TableShape } from '../copy/shape.ts';
import type { Dialect } from '../dialect/dialect.ts';
import { shortName } from '../routing/names.ts';
import { SqlError } from '../sql-error.ts';
import type { ResultColumn, Statement } from '../statement.ts';
import { type Wanted, wantedOf } from './wanted.ts';

/** Holds what a statement wants of each table, by the table's name. */
export type Plan = ReadonlyMap<string, Wanted>;

export interface PlannerParts {
  readonly statement: Statement;
  readonly dialect: Dialect;
  readonly postgres: Postgres;
  /** Defines the tables in PGlite while `work` runs. */
  defining<T>(tables: readonly TableShape[], work: () => T): T;
}

/** A column that no record in memory has is tried with these types, in at most `guessesMax` analyses. */
const guessedTypes: readonly ColumnType[] = ['text', 'bigint', 'json', 'boolean', 'timestamptz'];
const guessesMax = 24;

/** Whether further columns or wider types could mend the error of a statement's analysis. */
export function concernsColumns(error: unknown): error is SqlError {
  return error instanceof SqlError && /^(42703|42883|42804|42846|22P02|22003)$/.test(error.fault.state);
}

/** Analyses one statement again whenever the columns of its tables have changed. */
export class LogPlanner {
  /** The columns of the statement's result in the last plan. */
  columns: readonly ResultColumn[] = [];
  readonly #parts: PlannerParts;
  #last: { readonly key: string; readonly outcome: Plan | SqlError } | undefined;

  constructor(parts: PlannerParts) {
    this.#parts = parts;
  }

  /** Returns the plan for these columns, or the statement's error. */
  plan(tables: readonly CopiedTable[]): Plan | SqlError {
    const key = JSON.stringify(tables.map(({ columns, storedNames, paths }) => [columns, storedNames, paths]));
    if (this.#last?.key !== key) this.#last = { key, outcome: this.#analyse(tables) };
    return this.#last.outcome;
  }

  /**
   * Plans a statement that names unknown columns, by making them up in the tables that are `open` to new ones. Only the
   * ranges of the plan have a meaning. Returns undefined if no guess works.
   */
  guess(tables: readonly CopiedTable[], open: readonly string[], budget = { left: guessesMax }): Plan | undefined {
    if (budget.left-- <= 0) return undefined;
    const outcome = this.plan(tables);
    if (!(outcome instanceof SqlError)) return outcome;
    const [, bare, name = bare] = /^column (?:"(.+)"|.+?\.(.+)) does not exist$/s.exec(outcome.message) ?? [];
    if (name === undefined) return undefined;
    for (const table of tables) {
      const { columns, storedNames } = table;
      if (!open.includes(table.name) || columns.some((column) => column.name === name)) continue;
      for (const type of guessedTypes) {
        const wider = { ...table, columns: [...columns, { name, type }], storedNames: [...storedNames, 'guessed'] };
        const plan = this.guess(tables.with(tables.indexOf(table), wider), open, budget);
        if (plan !== undefined) return plan;
      }
    }
    return undefined;
  }

  #analyse(tables: readonly CopiedTable[]): Plan | SqlError {
    const { statement, dialect, postgres, defining } = this.#parts;
    const named = tables.map((table) => ({ ...table, name: shortName(table.name) }));
    try {
      return defining(tables, () => {
        const foreseen = dialect.foresee(statement, named);
        // A statement that the dialect refuses should fail before the log is read.
        this.columns = dialect.translate(statement, named).columns;
        return new Map(wantedOf(foreseen, named, postgres).map((wanted, i) => [tables[i]!.name, wanted]));
      });
    } catch (error) {
      if (error instanceof SqlError) return error;
      throw error;
    }
  }
}

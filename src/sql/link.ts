import { BitacoraError, type ErrorCode } from '../runtime/errors.ts';
import type { TableSample } from '../table/api/table-api.ts';
import type { Parsed } from './command.ts';
import type { FeedRequest } from './copy/messages.ts';
import type { Explained, PlanFacts, Planned } from './direct/plan.ts';
import type { RowList } from './encoded-rows.ts';
import type { LogAsk } from './log/answers.ts';
import type { Notice } from './notice.ts';
import { SqlError, type SqlFault } from './sql-error.ts';
import type { ListedTypes, NamedColumn, NamedDescription, SettingChange, Statement } from './statement.ts';

// The messages between a node and its SQL process. They must be plain data, because V8's serializer copies them.

export type { NamedColumn, NamedDescription };

export interface ResultHead {
  readonly columns: readonly NamedColumn[];
  /** Holds the position of each partition, for each table that the statement reads. */
  readonly positions: Readonly<Record<string, readonly number[]>>;
  readonly notices: readonly Notice[];
  /** Lists the statement's calls of `set_config`, in the order in which they take effect. */
  readonly changes?: readonly SettingChange[] | undefined;
  /** A statement that asks the catalogue for columns tells a door with sessions which types it may have shown. */
  readonly listedTypes?: ListedTypes | undefined;
}

export interface Batch {
  readonly rows: RowList;
  readonly isLast: boolean;
}

export interface ListedTable {
  readonly name: string;
  /** Whether the table is open. It is false for a topic that `explore` would have to read first. */
  readonly isOpen: boolean;
}

/** Holds a sample for each topic that was read in time, or the reason for which the topic cannot be read. */
export type Sampled = ReadonlyMap<string, TableSample | string>;

/** A request from the node to the SQL process. The node makes one call at a time for each job. */
export type Call =
  | { readonly kind: 'split'; readonly text: string }
  | { readonly kind: 'setting'; readonly name: string; readonly value: string }
  /** Begins a transaction that pins tables. It lasts as long as this call's job. */
  | { readonly kind: 'begin'; readonly transaction: string }
  /** With `transaction`, the statement sees each table as it was when that transaction first used it. */
  | { readonly kind: 'describe' | 'run'; readonly statement: Statement; readonly transaction?: string | undefined }
  /** Asks how the node can answer a statement itself. Without `facts`, the process looks at no table. */
  | { readonly kind: 'plan'; readonly statement: Statement; readonly facts: PlanFacts | undefined }
  | { readonly kind: 'explain'; readonly statement: Statement }
  | { readonly kind: 'next' };

export interface Replies {
  readonly split: Parsed[];
  readonly setting: string;
  readonly begin: undefined;
  readonly describe: NamedDescription;
  readonly run: ResultHead & Batch;
  readonly plan: Planned;
  readonly explain: Explained;
  readonly next: Batch;
}

/** A request from the SQL process to the node, on behalf of a job. */
export type Question =
  | { readonly kind: 'tables' | 'estimates' }
  | { readonly kind: 'log'; readonly ask: LogAsk }
  | { readonly kind: 'samples'; readonly tables: readonly string[] }
  /**
   * Asks for rows. `tables` lists the tables that must meet the statement's consistency level. It is empty for a
   * statement on the catalogue.
   */
  | { readonly kind: 'feed'; readonly tables: readonly string[]; readonly requests: readonly FeedRequest[] };

export type Outcome =
  | { readonly value: unknown }
  | { readonly fault: SqlFault }
  | { readonly code: ErrorCode; readonly detail: string; readonly ends: BitacoraError['ends'] }
  | { readonly bug: string };

export type ToChild =
  | { readonly kind: 'begin' }
  | { readonly kind: 'call'; readonly job: number; readonly call: Call }
  /** Ends the job. A call that is under way still gets its reply, once its work has stopped. */
  | { readonly kind: 'close'; readonly job: number }
  | { readonly kind: 'answer'; readonly job: number; readonly id: number; readonly outcome: Outcome };

/**
 * The state of a SQL process. `broken` means that it cannot go on, and the node kills it immediately. `full` means that
 * it lacked memory for a table. The node then kills it after its last job, to free the copies of tables that are no
 * longer used.
 */
export type Health = 'well' | 'full' | 'broken';

export type ToNode =
  | { readonly kind: 'ready' }
  /** The process has copied the call's tables, so the call's time limit applies again. */
  | { readonly kind: 'working'; readonly job: number }
  | { readonly kind: 'reply'; readonly job: number; readonly outcome: Outcome; readonly health: Health }
  | { readonly kind: 'question'; readonly job: number; readonly id: number; readonly question: Question };

/** The SQL process writes this text to standard error before it kills itself for using too much memory. */
export const memoryMark = 'bitacora: out of memory';

export async function outcomeOf(work: () => unknown): Promise<Outcome> {
  try {
    return { value: await work() };
  } catch (error) {
    if (error instanceof SqlError) return { fault: error.fault };
    if (error instanceof BitacoraError) return { code: error.code, detail: error.detail, ends: error.ends };
    return { bug: (error as Error | undefined)?.stack ?? String(error) };
  }
}

export function errorOf(outcome: Exclude<Outcome, { value: unknown }>): Error {
  if ('fault' in outcome) return new SqlError(outcome.fault);
  if ('bug' in outcome) return new Error(outcome.bug);
  return new BitacoraError(outcome.code, outcome.detail, outcome.ends && { ends: outcome.ends });
}

export function canceled(): SqlError {
  return new SqlError({ state: '57014', message: 'canceling statement due to user request' });
}

/** Returns the error of a transaction whose pinned tables are gone. `cause` is what an open result would be told. */
export function lostPins(cause: string): SqlError {
  return new SqlError({
    state: '40001',
    message: `The transaction has lost the rows that it began with. ${cause.replace(/^The result/, 'Its copy')}`,
    hint: 'Roll back, and run the whole transaction again.',
  });
}

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Cell } from './statement.ts';

/** The part of a job (one statement in the SQL process) that the code which calls PGlite needs. */
export interface Cancelable {
  readonly id: number;
  /** Is set once the node has closed the job. That may happen in the middle of any synchronous work. */
  readonly isCanceled: boolean;
  /**
   * The constants that PGlite has computed for the job. It is set only while the statement is translated or planned.
   */
  constants?: KeptConstants | undefined;
}

/** The part of `Constants` that the translator uses during one attempt to translate or plan a statement. */
export interface KeptConstants {
  readonly now: Date;
  rowsOf(key: string, steps: Generator<void, Cell[][], void>): Cell[][];
}

/** Holds the job for which the SQL process is working at this moment. */
export const runningJob = new AsyncLocalStorage<Cancelable | undefined>();

/**
 * Thrown to end the work of a canceled job, or to end one attempt at translating its statement (see `Constants`). It is
 * not a `SqlError`, because the translator embeds those in the translated statement, which is cached for other clients.
 */
export class Canceled extends Error {}

/** Returns the value of `now()` for the running statement. */
export function statementNow(): Date {
  return runningJob.getStore()?.constants?.now ?? new Date();
}

export function throwIfCanceled(): void {
  if (runningJob.getStore()?.isCanceled) throw new Canceled('The statement was canceled.');
}

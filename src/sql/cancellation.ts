import { AsyncLocalStorage } from 'node:async_hooks';
import type { Cell } from './statement.ts';

/** A job of the SQL process, as far as PGlite needs to know it. */
export interface Cancelable {
  readonly id: number;
  /** Is set once the node has closed the job. That may happen in the middle of any synchronous work. */
  readonly isCanceled: boolean;
  /** Is set while the job's statement is translated or planned. */
  constants?: KeptConstants | undefined;
}

/** What `Constants` offers to the code that runs inside a try. */
export interface KeptConstants {
  readonly now: Date;
  rowsOf(key: string, steps: Generator<void, Cell[][], void>): Cell[][];
}

/** Holds the job for which the SQL process is working at this moment. */
export const runningJob = new AsyncLocalStorage<Cancelable | undefined>();

/**
 * Ends the work of a job that was canceled, or one try of it. It is no `SqlError`, because the translator turns those
 * into a part of the statement, and keeps that for other clients.
 */
export class Canceled extends Error {}

/** Returns the value of `now()` for the running statement. */
export function statementNow(): Date {
  return runningJob.getStore()?.constants?.now ?? new Date();
}

export function throwIfCanceled(): void {
  if (runningJob.getStore()?.isCanceled) throw new Canceled('The statement was canceled.');
}

import { AsyncLocalStorage } from 'node:async_hooks';

/** A job of the SQL process, as far as PGlite needs to know it. */
export interface Cancelable {
  readonly id: number;
  /** Is set once the node has closed the job. That may happen in the middle of any synchronous work. */
  readonly isCanceled: boolean;
}

/** Holds the job for which the SQL process is working at this moment. */
export const runningJob = new AsyncLocalStorage<Cancelable | undefined>();

/**
 * Ends the work of a job that was canceled. It is no `SqlError`, because the translator turns those into a part of the
 * statement, and keeps that for other clients.
 */
export class Canceled extends Error {}

export function throwIfCanceled(): void {
  if (runningJob.getStore()?.isCanceled) throw new Canceled('The statement was canceled.');
}

import { randomUUID } from 'node:crypto';
import { BitacoraError } from '../../runtime/errors.ts';
import { lostPins } from '../link.ts';
import type { Job } from './job.ts';

/**
 * The tables that one transaction has pinned. Each statement that gets this object sees a table as it was when the
 * first of them used it, or fails with the SQLSTATE 40001. The SQL process keeps the rows for a job that lasts until
 * `close`, so the limits of open results apply to them.
 */
export class Pins {
  /** Names the transaction in calls to the SQL process. */
  readonly id = randomUUID();
  #job: Job | undefined;

  /** Throws if the transaction has pinned tables, and has lost them. */
  check(): void {
    const job = this.#job;
    try {
      job?.checkRights();
    } catch {
      // The check has ended the job, which is handled below.
    }
    if (job?.ended.aborted && job.tables.size > 0) {
      const cause = job.ended.reason as Error;
      throw lostPins(cause instanceof BitacoraError ? cause.detail : cause.message);
    }
  }

  /** Returns the job that keeps the tables, for another statement. `open` makes that job if there is none. */
  use(open: () => Job): Job {
    if (this.#job?.ended.aborted === false) return this.#job;
    this.#job = open();
    // A failure ends the job. The statement's own call follows this one, and then fails too.
    this.#job.call({ kind: 'begin', transaction: this.id }).catch(() => {});
    return this.#job;
  }

  close(): void {
    this.#job?.close();
  }
}

import { Canceled, runningJob } from '../cancellation.ts';
import { SqlError } from '../sql-error.ts';
import type { Cell } from '../statement.ts';
import { awaitSteps, type Steps, takeSteps } from './steps.ts';

/** One attempt to translate a statement may block the main thread for this long while PGlite computes constants. */
const blocksMsMax = 500;
/**
 * The most attempts that may end without using the constant that the previous attempt waited for. After that, an
 * attempt blocks until it has all its constants, so that the translation is sure to finish.
 */
const vainTriesMax = 16;

/**
 * Holds the constant expressions that PGlite has computed for one statement. The translator is synchronous, and cannot
 * wait without blocking other statements. So if a constant takes long, the attempt (or "try") to translate is
 * abandoned, and a new one begins when that constant is known.
 */
export class Constants {
  #now: Date | undefined;
  readonly #known = new Map<string, Cell[][] | SqlError>();
  #leftMs = blocksMsMax;
  #vainCount = 0;
  /** The slow constant that ended the last attempt. It is cleared when a later attempt asks for that constant. */
  #awaited: { readonly key: string; steps?: Steps<Cell[][]> | undefined } | undefined;

  /**
   * Calls `work`, and calls it again whenever a slow constant has ended it, once that constant is known. `onWaiting` is
   * called before each such wait.
   */
  static async trying<T>(work: () => Promise<T>, onWaiting: () => void): Promise<T> {
    const job = runningJob.getStore();
    if (job === undefined) return work();
    const constants = new Constants();
    job.constants = constants;
    try {
      for (;;) {
        try {
          return await work();
        } catch (error) {
          if (constants.#awaited?.steps === undefined) throw error;
        }
        onWaiting();
        await constants.#finish();
      }
    } finally {
      job.constants = undefined;
    }
  }

  /** The statement's `now()`. It is the same in all attempts, so that they ask for the same constants. */
  get now(): Date {
    this.#now ??= new Date();
    return this.#now;
  }

  /**
   * Returns the rows that `steps` computes, or throws its error. If that takes long, it throws `Canceled` to end the
   * attempt.
   */
  rowsOf(key: string, steps: Steps<Cell[][]>): Cell[][] {
    if (this.#awaited?.steps !== undefined) throw new Canceled('The try has ended.');
    if (this.#awaited?.key === key) this.#awaited = undefined;
    const known = this.#known.get(key) ?? this.#compute(key, steps);
    if (known instanceof SqlError) throw known;
    return known;
  }

  #compute(key: string, steps: Steps<Cell[][]>): Cell[][] | SqlError {
    const startMs = performance.now();
    try {
      const withinMs = this.#vainCount < vainTriesMax ? this.#leftMs : Number.POSITIVE_INFINITY;
      const rows = withinMs > 0 ? takeSteps(steps, withinMs) : undefined;
      if (rows !== undefined) {
        this.#known.set(key, rows);
        return rows;
      }
      if (this.#awaited !== undefined) this.#vainCount += 1;
      this.#awaited = { key, steps };
      throw new Canceled('The try has ended.');
    } catch (error) {
      return this.#failed(key, error);
    } finally {
      this.#leftMs -= performance.now() - startMs;
    }
  }

  async #finish(): Promise<void> {
    const { key, steps } = this.#awaited!;
    await awaitSteps(steps!).then(
      (rows) => this.#known.set(key, rows),
      (error: unknown) => this.#failed(key, error),
    );
    this.#awaited = { key };
    this.#leftMs = blocksMsMax;
  }

  #failed(key: string, error: unknown): SqlError {
    if (!(error instanceof SqlError)) throw error;
    this.#known.set(key, error);
    return error;
  }
}

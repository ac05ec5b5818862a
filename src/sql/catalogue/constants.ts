import { Canceled, runningJob } from '../cancellation.ts';
import { SqlError } from '../sql-error.ts';
import type { Cell } from '../statement.ts';
import { awaitSteps, type Steps, takeSteps } from './steps.ts';

/** A try may block the main thread for this long while PGlite computes its constants. */
const blocksMsMax = 500;
/** After this many tries that have not used what the one before waited for, a try blocks, so that there is an end. */
const vainTriesMax = 16;

/**
 * Holds what PGlite has computed for one statement. The translator is synchronous, and cannot wait without blocking
 * other statements. So a constant that takes long ends the try, and the next try begins when that constant is known.
 */
export class Constants {
  #now: Date | undefined;
  readonly #known = new Map<string, Cell[][] | SqlError>();
  #leftMs = blocksMsMax;
  #vainCount = 0;
  /** The constant that has ended the last try, until a try asks for it again. */
  #awaited: { readonly key: string; steps?: Steps<Cell[][]> | undefined } | undefined;

  /** Calls `work` until it needs no constant that takes long. `onWaiting` is called between two tries. */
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

  /** The statement's `now()`. It is the same in all tries, so that they ask for the same constants. */
  get now(): Date {
    this.#now ??= new Date();
    return this.#now;
  }

  /** Returns the rows that `steps` computes, or throws their error. Throws `Canceled` to end the try. */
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

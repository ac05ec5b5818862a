import { type Cancelable, runningJob, throwIfCanceled } from '../cancellation.ts';
import { PGliteInstance } from './pglite-instance.ts';
import { type Result, reserveBytes } from './pglite-messages.ts';
import { type Steps, takeSteps } from './steps.ts';

export interface LinkOptions {
  /** The limit for the resident memory of the whole process. */
  readonly bytesMax: number;
  /**
   * Called to show that this thread is not stuck: for each request, and often while it waits for one that can be
   * canceled.
   */
  readonly onLife?: () => void;
  /** Called when this thread begins to block on PGlite, with the job whose request it waits for. */
  readonly onHold?: (job: Cancelable | undefined) => void;
  /** Returns whether the process has more than one job. */
  readonly isShared?: () => boolean;
}

const stepMs = 4;
/** Unfinished requests are checked at this interval, because a statement may fail and stop waiting for its request. */
const tendEveryMs = 500;
/** An instance takes about this much time and memory to start from the cache. */
const startMs = 500;
const instanceBytes = 160 * 1024 * 1024;

/**
 * Sends requests to the current instance of PGlite. An instance is replaced if it fails, or if it is busy with a long
 * statement. A busy instance that was replaced is stopped when its statement ends.
 */
export class PGliteLink {
  /** Resolves when the first instance is ready. Later ones start while requests wait for them. */
  readonly started: Promise<void>;
  /** Counts how often the instance has been replaced. */
  instance = 0;
  readonly #options: LinkOptions;
  #current: PGliteInstance;
  /** The replaced instances that are still busy with their last statement. */
  readonly #retired = new Set<PGliteInstance>();
  /** Whether PGlite's files are in the cache. Without them, starting an instance takes most of the process's memory. */
  #isCached = false;
  readonly #tending = setInterval(() => {
    if (this.#current.isBusy) this.#look(this.#current, 0);
    else this.#lookAtRetired();
  }, tendEveryMs).unref();

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#current = new PGliteInstance(options.bytesMax);
    this.started = this.#current.started().then((isCached) => {
      this.#isCached = isCached;
    });
  }

  /**
   * Blocks until the current instance can take a request. Call it before every series of requests. If the instance has
   * been busy with one statement for longer than a new instance takes to start and to be restored, a new one replaces
   * it, provided that there is room. The statement goes on in the old instance.
   */
  makeFree(restoreMs: number): void {
    while (!this.#isFreeAfterStep(restoreMs));
  }

  /**
   * Works like `makeFree`, but in steps. If the instance is busy with a request of the running job itself, this method
   * waits for that request instead of replacing the instance.
   */
  *freeing(restoreMs: number): Steps<void> {
    const job = runningJob.getStore();
    while (!this.#isFreeAfterStep(this.#current.exchange?.job === job ? Number.POSITIVE_INFINITY : restoreMs)) {
      yield;
      throwIfCanceled();
    }
  }

  /**
   * Sends our own messages to PostgreSQL, and blocks until its reply has come. If there is no reply, the instance has
   * been replaced, which also frees its memory.
   */
  exchange(messages: readonly Uint8Array[], firstOid: number | undefined): Result {
    return takeSteps(this.#exchanging(messages, undefined, firstOid))!;
  }

  /** Works like `exchange` for a client's statement, in steps. It throws `Canceled` if the running job is canceled. */
  *exchanging(messages: readonly Uint8Array[]): Steps<Result> {
    throwIfCanceled();
    const result = yield* this.#exchanging(messages, runningJob.getStore());
    // If the job was canceled meanwhile, throw `Canceled` instead of returning PostgreSQL's own error for that.
    throwIfCanceled();
    return result;
  }

  replace(): void {
    if (this.#current.isBusy) this.#retired.add(this.#current);
    else void this.#current.stop();
    this.instance += 1;
    this.#current = new PGliteInstance(this.#options.bytesMax);
  }

  async stop(): Promise<void> {
    clearInterval(this.#tending);
    await Promise.all([this.#current, ...this.#retired].map((instance) => instance.stop()));
  }

  #isFreeAfterStep(restoreMs: number): boolean {
    const instance = this.#current;
    if (!instance.isBusy) return true;
    const exchange = instance.exchange!;
    this.#options.onHold?.(exchange.job);
    this.#look(instance, stepMs);
    if (exchange.result !== undefined) return true;
    const hasRoom = (): boolean => this.#isCached && this.#freeBytes() >= instanceBytes + reserveBytes;
    if (performance.now() - exchange.sentAtMs < startMs + restoreMs || !hasRoom()) return false;
    this.replace();
    return true;
  }

  *#exchanging(messages: readonly Uint8Array[], job: Cancelable | undefined, firstOid?: number): Steps<Result> {
    const instance = this.#current;
    instance.isShared = this.#options.isShared?.() ?? false;
    const exchange = instance.send(messages, job, firstOid);
    while (exchange.result === undefined) {
      this.#options.onHold?.(runningJob.getStore());
      this.#look(instance, stepMs);
      if (exchange.result === undefined) yield;
    }
    return exchange.result;
  }

  #look(instance: PGliteInstance, waitMs: number): void {
    instance.isShared = this.#options.isShared?.() ?? false;
    instance.look(waitMs);
    const { job, result } = instance.exchange!;
    if (job !== undefined || result !== undefined) this.#options.onLife?.();
    if (typeof result === 'string' && instance === this.#current) this.replace();
    this.#lookAtRetired();
  }

  #lookAtRetired(): void {
    for (const instance of this.#retired) {
      instance.isShared = this.#options.isShared?.() ?? false;
      if (instance.isBusy) instance.look(0);
      // Give up a replaced instance when memory runs short, before the watchdog kills the process. DuckDB's memory
      // limit leaves no room for a second instance.
      if (this.#freeBytes() < reserveBytes / 2) instance.exchange!.result ??= 'no memory';
      if (instance.isBusy) continue;
      this.#retired.delete(instance);
      void instance.stop();
    }
  }

  #freeBytes(): number {
    return this.#options.bytesMax - process.memoryUsage.rss();
  }
}

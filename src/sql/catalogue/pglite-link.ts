import { setTimeout as sleep } from 'node:timers/promises';
import { type Cancelable, runningJob } from '../cancellation.ts';
import { type Exchange, PGliteInstance } from './pglite-instance.ts';
import { type Result, reserveBytes } from './pglite-messages.ts';

export interface LinkOptions {
  /** The limit for the resident memory of the whole process. */
  readonly bytesMax: number;
  /** Is called for each request, and often while this thread waits for one that can be canceled. */
  readonly onLife?: () => void;
  /** Is called when this thread begins to block for the job. */
  readonly onHold?: (job: Cancelable | undefined) => void;
  /** Returns whether the process has more than one job. */
  readonly isShared?: () => boolean;
}

const lookEveryMs = 10;
/** An instance takes about this much time and memory to start from the cache. */
const startMs = 500;
const instanceBytes = 160 * 1024 * 1024;

/**
 * Sends requests to the current instance of PGlite. An instance is replaced if it fails, or if it is busy with a long
 * statement. It then ends with that statement.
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
  /** Without the cache, a start takes most of the process's memory. */
  #isCached = false;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#current = new PGliteInstance(options.bytesMax);
    this.started = this.#current.started().then((isCached) => {
      this.#isCached = isCached;
    });
  }

  /**
   * Blocks until the current instance can take a request. Call it before every series of requests. A statement that has
   * run for longer than a new instance would take to start and to be restored keeps the old one for itself.
   */
  makeFree(restoreMs: number): void {
    const instance = this.#current;
    if (!instance.isBusy) return;
    const exchange = instance.exchange!;
    const mayReplace = (): boolean =>
      ageMsOf(exchange) >= startMs + restoreMs && this.#isCached && this.#freeBytes() >= instanceBytes + reserveBytes;
    this.#options.onHold?.(exchange.job);
    do this.#look(instance, lookEveryMs);
    while (exchange.result === undefined && !mayReplace());
    if (exchange.result === undefined) this.replace();
  }

  /**
   * Sends messages to PostgreSQL, and blocks until its reply has come. With `isCancelable`, it gives up once the
   * running job is canceled. If there is no reply, the instance has been replaced, which also frees its memory.
   */
  exchange(messages: readonly Uint8Array[], how: { isCancelable: boolean; firstOid: number | undefined }): Result {
    const instance = this.#current;
    const exchange = this.#send(messages, how.isCancelable, how.firstOid);
    while (exchange.result === undefined) this.#look(instance, lookEveryMs);
    return exchange.result;
  }

  /** Works like `exchange` for a request that can be canceled, but blocks only briefly. */
  async exchangeLater(messages: readonly Uint8Array[]): Promise<Result> {
    const instance = this.#current;
    const exchange = this.#send(messages, true);
    this.#look(instance, lookEveryMs);
    while (exchange.result === undefined) {
      await sleep(ageMsOf(exchange) < startMs ? 1 : lookEveryMs);
      if (instance !== this.#current) this.#lookAtRetired();
      else if (exchange.result === undefined) this.#look(instance, 0);
    }
    return exchange.result;
  }

  replace(): void {
    if (this.#current.isBusy) this.#retired.add(this.#current);
    else void this.#current.stop();
    this.instance += 1;
    this.#current = new PGliteInstance(this.#options.bytesMax);
  }

  async stop(): Promise<void> {
    await Promise.all([this.#current, ...this.#retired].map((instance) => instance.stop()));
  }

  #send(messages: readonly Uint8Array[], isCancelable: boolean, firstOid?: number): Exchange {
    const job = runningJob.getStore();
    this.#options.onHold?.(job);
    this.#current.isShared = this.#options.isShared?.() ?? false;
    return this.#current.send(messages, isCancelable ? job : undefined, firstOid);
  }

  #look(instance: PGliteInstance, waitMs: number): void {
    instance.isShared = this.#options.isShared?.() ?? false;
    instance.look(waitMs);
    const { job, result } = instance.exchange!;
    if (job !== undefined || result !== undefined) this.#options.onLife?.();
    if (typeof result === 'string') this.replace();
    this.#lookAtRetired();
  }

  #lookAtRetired(): void {
    for (const instance of this.#retired) {
      instance.isShared = this.#options.isShared?.() ?? false;
      instance.look(0);
      // DuckDB's limit leaves no room for a second instance, so that gives way before the process would be killed.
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

function ageMsOf({ sentAtMs }: Exchange): number {
  return performance.now() - sentAtMs;
}

import { Worker } from 'node:worker_threads';
import { systemClock } from './clock.ts';
import { packageFile } from './package-file.ts';
import { processorCount } from './processors.ts';

/** One main thread cannot feed more threads than this. */
const usualSizeMax = 8;
/** A thread has this many jobs at hand, so that it need not wait while the main thread is busy. */
export const jobsPerThread = 4;
const idleMs = 30_000;
/** After a thread has failed to start, the pool starts none for this long. */
const restMs = 10_000;

interface Thread {
  readonly worker: Worker;
  /** Each function takes the result of a job, in the order of the jobs. */
  readonly waiting: ((result: unknown) => void)[];
  isReady: boolean;
  cancelEnd(): void;
}

/** Returns how many threads the machine has room for beside the main one. */
export function spareProcessors(): number {
  return Math.min(usualSizeMax, processorCount() - 1);
}

/**
 * Runs jobs in threads, which start one by one as the work demands, and end when they are idle. A thread sends one
 * message when it is ready, and then one for each job, in their order. See docs/adr/0065-blocks-and-threads.md.
 */
export class ThreadPool {
  readonly #newWorker: () => Worker;
  readonly #threads = new Set<Thread>();
  #size: number | undefined;
  #restUntilMs = Number.NEGATIVE_INFINITY;

  constructor(newWorker: () => Worker) {
    this.#newWorker = newWorker;
  }

  /** The most threads. By default, even a single processor gets one, so that a long job does not stall the process. */
  get size(): number {
    this.#size ??= Math.max(1, spareProcessors());
    return this.#size;
  }

  set size(size: number | undefined) {
    this.#size = size;
  }

  get runningCount(): number {
    return this.#threads.size;
  }

  /** Returns whether a thread could take a job now. If none can, it starts another one for later jobs. */
  seekRoom(): boolean {
    const thread = this.#leastBusy();
    if (thread?.isReady && thread.waiting.length < jobsPerThread) return true;
    this.#grow();
    return false;
  }

  /** Resolves with undefined if no thread can run, or if the thread dies. The caller must then do the job itself. */
  async run<Result>(job: object, moved: readonly ArrayBuffer[]): Promise<Result | undefined> {
    if (this.#threads.size === 0) this.#grow();
    const thread = this.#leastBusy();
    if (thread === undefined) return undefined;
    thread.worker.postMessage(job, moved);
    thread.cancelEnd();
    thread.worker.ref();
    return (await new Promise<unknown>((resolve) => thread.waiting.push(resolve))) as Result | undefined;
  }

  #leastBusy(): Thread | undefined {
    const byLoad = (a: Thread, b: Thread): number =>
      Number(b.isReady) - Number(a.isReady) || a.waiting.length - b.waiting.length;
    return [...this.#threads].sort(byLoad)[0];
  }

  #grow(): void {
    if (this.#threads.size >= this.size || systemClock.monotonicMs() < this.#restUntilMs) return;
    // The rest ends as soon as the thread is ready.
    this.#restUntilMs = systemClock.monotonicMs() + restMs;
    let worker: Worker;
    try {
      worker = this.#newWorker();
    } catch {
      return;
    }
    const thread: Thread = { worker, waiting: [], isReady: false, cancelEnd: () => {} };
    const end = (): void => this.#end(thread);
    worker.on('message', (result) => this.#receive(thread, result));
    worker.on('error', end).on('messageerror', end).on('exit', end).unref();
    this.#threads.add(thread);
  }

  #receive(thread: Thread, result: unknown): void {
    if (thread.isReady) thread.waiting.shift()?.(result);
    else this.#restUntilMs = Number.NEGATIVE_INFINITY;
    thread.isReady = true;
    if (thread.waiting.length > 0) return;
    thread.worker.unref();
    thread.cancelEnd = systemClock.after(idleMs, () => this.#end(thread));
  }

  #end(thread: Thread): void {
    if (!this.#threads.delete(thread)) return;
    thread.cancelEnd();
    void thread.worker.terminate();
    for (const resolve of thread.waiting.splice(0)) resolve(undefined);
  }
}

/** A thread needs neither the loader nor the debugger of this process, so it gets an empty `execArgv`. */
export function newLogWorker(): Worker {
  const resourceLimits = { maxYoungGenerationSizeMb: 4 };
  return new Worker(packageFile('dist/table/log/blocks/thread.js'), { execArgv: [], resourceLimits });
}

/** The threads of this process that unpack and decode Kafka's batches. */
export const logThreads = new ThreadPool(newLogWorker);

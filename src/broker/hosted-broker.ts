import { basename, dirname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { Backoff, type Clock, pause } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { LogLevel } from '../runtime/log-levels.ts';
import { type Logger, logWriter } from '../runtime/logger.ts';
import type { IssuerSettings } from '../runtime/logins/settings.ts';
import { packageFile } from '../runtime/package-file.ts';
import type { Guards } from '../runtime/view-guards.ts';
import { newLockToken } from './folder-lock.ts';
import type { BrokerOptions } from './options.ts';

export interface WorkerInput {
  readonly options: BrokerOptions;
  readonly logLevel: LogLevel;
  readonly terminal: boolean;
}

export interface WorkerData extends WorkerInput {
  /**
   * All threads of a `HostedBroker` get the same token, so that a new thread can take over the folder lock of the
   * previous one.
   */
  readonly lockToken: string;
}

export type ToWorker =
  | { readonly kind: 'start'; readonly data: WorkerData }
  | { readonly kind: 'access'; readonly issuers: readonly IssuerSettings[]; readonly guards: Guards }
  | { readonly kind: 'stop' }
  | { readonly kind: 'metrics'; readonly id: number };

export type FromWorker =
  /**
   * A log line for the main thread to write. Only that thread writes the log, so that lines of different threads do not
   * mix.
   */
  | { readonly kind: 'log'; readonly json: string }
  | { readonly kind: 'damage'; readonly path: string; readonly message: string }
  | { readonly kind: 'started'; readonly addresses: readonly string[] }
  /** The broker could not start. `isTaken` is true if its folder or its port is already in use. */
  | { readonly kind: 'failed'; readonly isTaken: boolean; readonly message: string }
  | { readonly kind: 'metrics'; readonly id: number; readonly text: string };

export interface HostedBrokerOptions {
  readonly input: WorkerInput;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The broker's folder or port is already in use. If another broker uses it, the caller may be able to connect to that
 * broker instead.
 */
export class BrokerTakenError extends FatalError {}

const restartFirstMs = 500;
const restartCapMs = 30_000;
const metricsTimeoutMs = 2_000;
const stopTimeoutMs = 15_000;

/** A thread that was started ahead of time and has no broker yet. */
let spare: Worker | undefined;

/**
 * Starts a spare thread that preloads the broker's modules. The next broker runs in that thread, and so starts sooner.
 */
export function prepareThread(): void {
  const worker = newThread();
  spare = worker;
  worker.unref();
  // If the spare thread fails, the next broker starts its own thread and reports any error.
  worker
    .once('error', () => {})
    .once('exit', () => {
      if (spare === worker) spare = undefined;
    });
}

/**
 * Ends the thread that `prepareThread` started in advance for a broker. Call this if no broker will be started after
 * all, because another program's broker has taken the port.
 */
export function discardThread(): void {
  void spare?.terminate();
  spare = undefined;
}

function takeThread(): Worker {
  const worker = spare ?? newThread();
  spare = undefined;
  worker.removeAllListeners('error').removeAllListeners('exit').ref();
  return worker;
}

function newThread(): Worker {
  return new Worker(packageFile('dist/broker/worker.js'));
}

/**
 * Runs a broker in a worker thread, so that the broker and the main thread do not delay each other. If the thread ends
 * unexpectedly, a new one is started. That is safe, because acknowledged records are on disk.
 */
export class HostedBroker implements Service {
  readonly name = 'broker';
  readonly #options: HostedBrokerOptions;
  readonly #backoff = new Backoff(restartFirstMs, restartCapMs);
  readonly #stopped = new AbortController();
  readonly #scrapes = new Map<number, (text: string) => void>();
  /** Messages about damaged files, by the name of the partition's folder. */
  readonly #damages = new Map<string, string>();
  readonly #lockToken = newLockToken();
  #input: WorkerInput;
  #nextScrape = 0;
  /** The broker's thread. It is already set while the broker is starting. */
  #worker: Worker | undefined;
  #isStarted = false;

  constructor(options: HostedBrokerOptions) {
    this.#options = options;
    this.#input = options.input;
  }

  /**
   * Updates the identity providers whose JWTs the broker accepts, and the views by which it judges the access file.
   * Both also apply if the broker's thread is restarted.
   */
  changeAccess(issuers: readonly IssuerSettings[], guards: Guards): void {
    this.#input = { ...this.#input, options: { ...this.#input.options, issuers, guards } };
    this.#send({ kind: 'access', issuers, guards });
  }

  /** Starts the broker. Rejects with a `BrokerTakenError` or another `FatalError` if it cannot start. */
  async run(): Promise<void> {
    await this.#start();
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    const worker = this.#worker;
    if (worker === undefined) return;
    // Tell the thread to stop, and wait for its exit. This also works while the broker is starting: it handles the
    // message once its start has finished.
    const ended = new Promise<void>((resolve) => worker.once('exit', () => resolve()));
    this.#send({ kind: 'stop' });
    const cancel = this.#options.clock.after(stopTimeoutMs, () => void worker.terminate());
    await ended;
    cancel();
  }

  /** Returns the broker's metrics in Prometheus' format, or an empty text if the broker does not answer. */
  metrics(): Promise<string> {
    if (!this.#isStarted) return Promise.resolve('');
    const id = this.#nextScrape;
    this.#nextScrape += 1;
    return new Promise((resolve) => {
      const finish = (text: string): void => {
        cancel();
        this.#scrapes.delete(id);
        resolve(text);
      };
      const cancel = this.#options.clock.after(metricsTimeoutMs, () => finish(''));
      this.#scrapes.set(id, finish);
      this.#send({ kind: 'metrics', id });
    });
  }

  /**
   * Returns a message that names the partition's damaged file and how to repair it, or undefined if no reader has found
   * damage there.
   */
  damageOf(topic: string, partition: number): string | undefined {
    return this.#damages.get(`${topic}-${partition}`);
  }

  #send(message: ToWorker): void {
    this.#worker?.postMessage(message);
  }

  #start(): Promise<void> {
    return new Promise((resolve, reject) => {
      const worker = takeThread();
      this.#worker = worker;
      this.#send({ kind: 'start', data: { ...this.#input, lockToken: this.#lockToken } });
      const log = logWriter(this.#options.input);
      worker.on('message', (message: FromWorker) => {
        if (message.kind === 'log') return log(message.json);
        if (message.kind === 'damage') return void this.#damages.set(basename(dirname(message.path)), message.message);
        if (message.kind === 'metrics') return this.#scrapes.get(message.id)?.(message.text);
        if (message.kind === 'failed') {
          return reject(message.isTaken ? new BrokerTakenError(message.message) : new FatalError(message.message));
        }
        this.#isStarted = true;
        this.#backoff.reset();
        resolve();
      });
      worker.on('error', (error) => {
        this.#options.logger.error({ err: error }, 'The broker failed');
        reject(new FatalError(`the broker failed: ${error.message}`, { cause: error }));
      });
      worker.on('exit', () => {
        reject(new FatalError('the broker ended during its start'));
        // Ignore the exit of a thread that has been replaced. After a failed start, a new thread may be running
        // already.
        if (this.#worker !== worker) return;
        const wasStarted = this.#isStarted;
        this.#isStarted = false;
        this.#worker = undefined;
        if (wasStarted && !this.#stopped.signal.aborted) void this.#restart();
      });
    });
  }

  async #restart(): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#stopped;
    for (;;) {
      const delayMs = this.#backoff.nextMs();
      logger.warn(`The broker ended unexpectedly; restarting it in ${delayMs} ms`);
      await pause(clock, delayMs, signal);
      if (signal.aborted) return;
      try {
        await this.#start();
        return;
      } catch (error) {
        if (signal.aborted) return;
        logger.error(`Cannot restart the broker: ${(error as Error).message}`);
      }
    }
  }
}

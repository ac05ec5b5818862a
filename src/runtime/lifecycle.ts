import { type Clock, withDeadline } from './clock.ts';
import type { Logger } from './logger.ts';

/** A long-running part of the program. */
export interface Service {
  readonly name: string;
  /** Starts. Resolves once the service works, or retries in the background. */
  run(): Promise<void>;
  /**
   * Announces that the service will stop soon, while it goes on working. Called on every service before any of them
   * drains.
   */
  retire?(): void;
  /** Refuses new work and finishes what has begun. */
  drain?(): Promise<void>;
  /** Stops at once and releases everything. */
  stop(): Promise<void>;
}

/**
 * The time limits of `Services.stop`. All count from the call, or from when its `notice` resolves if it has one. When a
 * limit has passed, `stop` no longer waits for that service, and moves on to the next.
 */
export interface StopLimits {
  readonly clock: Clock;
  /** How long `stop` waits for a service that is still starting. */
  readonly startMs: number;
  /**
   * The time limit for draining and stopping each service, by the service's name. A service that is not listed gets
   * `othersMs`.
   */
  readonly byNameMs: Readonly<Record<string, number>>;
  readonly othersMs: number;
}

/** Starts services in order, and drains and stops them in reverse order. */
export class Services {
  readonly #services: readonly Service[];
  readonly #logger: Logger;
  readonly #limits: StopLimits | undefined;
  readonly #started: Service[] = [];
  #running: Promise<void> = Promise.resolve();
  #stopped: Promise<void> | undefined;

  constructor(services: readonly Service[], logger: Logger, limits?: StopLimits) {
    this.#limits = limits;
    this.#services = services;
    this.#logger = logger;
  }

  /** Starts the services. Resolves early if `stop` is called; services that have not started by then never do. */
  run(): Promise<void> {
    this.#running = this.#start();
    return this.#running;
  }

  /**
   * Drains and stops the services. If one fails to stop, that is logged and the next one follows. With `notice`, the
   * services announce at once that they will stop, but go on working until that promise resolves.
   */
  stop(notice?: Promise<void>): Promise<void> {
    this.#stopped ??= this.#end(notice);
    return this.#stopped;
  }

  async #start(): Promise<void> {
    for (const service of this.#services) {
      if (this.#stopped !== undefined) return;
      this.#started.push(service);
      await service.run();
    }
  }

  async #end(notice: Promise<void> | undefined): Promise<void> {
    for (const service of this.#started) service.retire?.();
    if (notice !== undefined) await notice;
    const limits = this.#limits;
    const sinceMs = limits?.clock.monotonicMs() ?? 0;
    const isInTime = async (work: Promise<unknown>, limitMs = 0): Promise<boolean> => {
      const ended = work.then(() => true);
      if (limits === undefined) return ended;
      const leftMs = Math.max(0, sinceMs + limitMs - limits.clock.monotonicMs());
      return (await withDeadline(ended, leftMs, limits.clock)) ?? false;
    };
    // Wait for a start that is still in progress. Ignore its error here, because the caller of `run` handles it.
    await isInTime(
      this.#running.catch(() => {}),
      limits?.startMs,
    );
    for (const service of this.#started.reverse()) {
      const { name } = service;
      const limitMs = limits?.byNameMs[name] ?? limits?.othersMs;
      for (const [step, failure] of [
        ['drain', 'did not drain'],
        ['stop', 'did not stop cleanly'],
      ] as const) {
        try {
          const work = service[step]?.();
          if (work === undefined || (await isInTime(work, limitMs))) continue;
          this.#logger.warn(`${name} did not ${step} in time; going on without waiting`);
        } catch (error) {
          this.#logger.warn({ err: error }, `${name} ${failure}`);
        }
      }
    }
  }
}

/** Joins services that start in order, but drain and stop at the same time, so that their waits do not add up. */
export function together(name: string, services: readonly Service[]): Service {
  const all = async (step: 'drain' | 'stop'): Promise<void> => {
    const results = await Promise.allSettled(services.map(async (service) => service[step]?.()));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  };
  return {
    name,
    async run() {
      for (const service of services) await service.run();
    },
    retire() {
      for (const service of services) service.retire?.();
    },
    drain: () => all('drain'),
    stop: () => all('stop'),
  };
}

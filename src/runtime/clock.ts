/** The source of time and timers. Tests pass in a clock of their own. */
export interface Clock {
  /** Milliseconds since the epoch. May jump when the system clock is set. */
  nowMs(): number;
  /** Milliseconds from an arbitrary start, for durations and deadlines. Never goes back. */
  monotonicMs(): number;
  /**
   * Calls `callback` once after `delayMs`, and returns a function that cancels. A pending call does not keep the
   * process alive.
   */
  after(delayMs: number, callback: () => void): () => void;
  /**
   * Adds `units` to the work done so far, and returns all work as milliseconds. A unit is the work on one byte of a row. Tests count work, so that a
   * busy machine changes no query's path. Without this method, work is measured by `monotonicMs`.
   */
  workMs?(units: number): number;
}

/** Adds `units` of work, and returns the time by which slices of work and pages of results are limited. */
export function workMs(clock: Clock, units = 0): number {
  return clock.workMs === undefined ? clock.monotonicMs() : clock.workMs(units);
}

export const systemClock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    timer.unref();
    return () => clearTimeout(timer);
  },
};

/** One timer for many deadlines that are nearly always met. A timer for each write would be set only to be canceled. */
export class DeadlineTimer {
  readonly #clock: Clock;
  readonly #expire: (nowMs: number) => number;
  #setForMs = Number.POSITIVE_INFINITY;
  #cancel: () => void = () => {};

  /** `expire` ends what is due by `nowMs`, and returns the next deadline, or Infinity if there is none. Times are monotonic. */
  constructor(clock: Clock, expire: (nowMs: number) => number) {
    this.#clock = clock;
    this.#expire = expire;
  }

  /** Makes sure that `expire` is called at `deadlineMs`; it may also be called earlier. */
  watch(deadlineMs: number): void {
    if (deadlineMs >= this.#setForMs) return;
    this.#cancel();
    this.#setForMs = deadlineMs;
    this.#cancel = this.#clock.after(Math.max(0, deadlineMs - this.#clock.monotonicMs()), () => {
      this.#setForMs = Number.POSITIVE_INFINITY;
      this.watch(this.#expire(this.#clock.monotonicMs()));
    });
  }

  /** Cancels the timer. Call it when nothing is left to expire. */
  stop(): void {
    this.#cancel();
    this.#setForMs = Number.POSITIVE_INFINITY;
  }
}

/** Resolves after `delayMs`, or as soon as `signal` aborts. */
export function pause(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = () => {
      cancel();
      signal?.removeEventListener('abort', finish);
      resolve();
    };
    const cancel = clock.after(delayMs, finish);
    signal?.addEventListener('abort', finish);
  });
}

/**
 * Resolves like `promise`, or with undefined as soon as `signal` aborts. Unlike `Promise.race` with a promise that
 * outlives it, it leaks nothing.
 */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const giveUp = () => resolve(undefined);
    if (signal.aborted) giveUp();
    signal.addEventListener('abort', giveUp, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', giveUp));
  });
}

/** The promise's value, or undefined if it takes longer than `timeoutMs`. */
export function withDeadline<T>(promise: Promise<T>, timeoutMs: number, clock: Clock): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(timeoutMs, () => resolve(undefined));
    promise.then(resolve, reject).finally(cancel);
  });
}

/**
 * Delays that double from `firstMs` to `capMs`. Each is shortened at random by up to a fifth, so that many nodes do not
 * retry in step.
 */
export class Backoff {
  readonly #firstMs: number;
  readonly #capMs: number;
  #nextMs: number;

  constructor(firstMs: number, capMs: number) {
    this.#firstMs = firstMs;
    this.#capMs = capMs;
    this.#nextMs = firstMs;
  }

  nextMs(): number {
    const delayMs = this.#nextMs;
    this.#nextMs = Math.min(delayMs * 2, this.#capMs);
    return Math.round(delayMs * (1 - Math.random() / 5));
  }

  reset(): void {
    this.#nextMs = this.#firstMs;
  }
}

/**
 * Returns the least amount by which another machine's clock is ahead of this one's. It compares the time that the machine showed with the period of
 * the request. The result is 0 if the clocks may agree, and negative if the other clock is behind.
 */
export function clockAhead(
  [shownFromMs, shownToMs]: readonly [number, number],
  [askedAtMs, answeredAtMs]: readonly [number, number],
): number {
  if (shownFromMs > answeredAtMs) return shownFromMs - answeredAtMs;
  return shownToMs < askedAtMs ? shownToMs - askedAtMs : 0;
}

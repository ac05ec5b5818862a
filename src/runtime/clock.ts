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
   * A simulated clock for work, for tests. It adds `units` to the work done so far, and returns the total as
   * milliseconds. A unit is the work on one byte of a row. This makes queries behave the same on a busy machine.
   * Without this method, work is measured by `monotonicMs`.
   */
  workMs?(units: number): number;
}

/**
 * Returns the current time for measuring how long a task has worked. Normally, this is the monotonic time. A test's
 * clock may instead add up the `units` of work that callers report, and return their total.
 */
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

  /**
   * The callback `expire` handles all deadlines up to `nowMs`. It returns the next deadline, or Infinity if there is
   * none. Times are monotonic.
   */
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
 * Resolves like `promise`, or with undefined as soon as `signal` aborts. Use it instead of `Promise.race` with a
 * long-lived promise, which leaks memory at each call.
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
 * Estimates by how many milliseconds another machine's clock is ahead of this one's. The first pair bounds the time
 * that the machine reported. The second pair is the start and end of the request for that time, by this machine's
 * clock. Returns the gap between the two intervals: 0 if they overlap, and negative if the other clock is behind.
 */
export function clockAhead(
  [shownFromMs, shownToMs]: readonly [number, number],
  [askedAtMs, answeredAtMs]: readonly [number, number],
): number {
  if (shownFromMs > answeredAtMs) return shownFromMs - answeredAtMs;
  return shownToMs < askedAtMs ? shownToMs - askedAtMs : 0;
}

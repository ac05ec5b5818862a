import { type Clock, workMs } from '../runtime/clock.ts';

/** The time of one request. All of its waits and all of its work share it. */
export class Deadline {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly #endMs: number;

  constructor(clock: Clock, timeoutMs: number) {
    this.clock = clock;
    this.timeoutMs = timeoutMs;
    this.#endMs = workMs(clock) + timeoutMs;
  }

  /** Negative once the time is over. */
  get leftMs(): number {
    return this.#endMs - workMs(this.clock);
  }
}

/** How long one wait of a request may take. A request without a deadline has only this wait. */
export function waitMsOf(deadline: Deadline | undefined, readTimeoutMs: number): number {
  return Math.max(0, deadline?.leftMs ?? readTimeoutMs);
}

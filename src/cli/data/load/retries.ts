import { setTimeout as delay } from 'node:timers/promises';
import { Backoff } from '../../../runtime/clock.ts';
import { NodeError } from '../../node-request.ts';

/** A request is retried for this long, which is enough for a node or a broker to restart. */
const patienceMs = 60_000;

/**
 * The codes of temporary errors, after which a request is retried. `swap_in_progress` is not listed, because after the
 * swap the remaining rows would go to another topic.
 */
export const passingCodes: ReadonlySet<string> = new Set([
  'log_unavailable',
  'write_outcome_unknown',
  'overloaded',
  'too_many_requests',
  'quota_exceeded',
  'owner_changed',
  'not_caught_up',
  'scan_not_ready',
  'partition_unavailable',
  'position_not_reached',
  'shutting_down',
]);

/** Spaces the retries of one request with a growing delay, for up to `patienceMs`. */
export class Retries {
  readonly #backoff = new Backoff(50, 2_000);
  #untilMs: number | undefined;

  /**
   * Waits until the next attempt is due, and returns true. Returns false without waiting if `patienceMs` has passed
   * since the first call.
   */
  async next(): Promise<boolean> {
    this.#untilMs ??= performance.now() + patienceMs;
    if (performance.now() > this.#untilMs) return false;
    await delay(this.#backoff.nextMs());
    return true;
  }
}

/** Calls `ask`, and retries it after temporary errors. The request must not change anything at the node. */
export async function patiently<T>(ask: () => Promise<T>): Promise<T> {
  const retries = new Retries();
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      const isPassing = error instanceof NodeError && (error.code === undefined || passingCodes.has(error.code));
      if (!isPassing || !(await retries.next())) throw error;
    }
  }
}

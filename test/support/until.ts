// The one way in which tests wait for something that has no event.
import { setTimeout as sleep } from 'node:timers/promises';

const firstPauseMs = 2;
const longestPauseMs = 150;
/** The default is shorter than a test's own limit, so that the failure names what did not happen. */
const defaultTimeoutMs = 45_000;

export class WaitError extends Error {}

export interface WaitOptions {
  /** Says what is awaited. The default is the source text of the question. */
  readonly what?: string | (() => string);
  readonly timeoutMs?: number;
  /** Replaces the pause between two questions, for a test that drives a fake clock or goes turn by turn. */
  readonly pause?: () => unknown;
}

/** The options for slow work of other processes, in tests whose own limit is longer than the default. */
export const patiently: WaitOptions = { timeoutMs: 300_000 };

/** Asks until the answer is neither false nor undefined, and returns it. Rejects with a `WaitError` at the deadline. */
export async function until<T>(
  ask: () => T | false | undefined | Promise<T | false | undefined>,
  { what = String(ask), timeoutMs = defaultTimeoutMs, pause }: WaitOptions = {},
): Promise<T> {
  // Some tests replace `performance.now` and `Date.now`.
  const startMs = process.uptime() * 1_000;
  for (;;) {
    const waitedMs = process.uptime() * 1_000 - startMs;
    const answer = await ask();
    if (answer !== undefined && answer !== false) return answer;
    if (waitedMs > timeoutMs) {
      throw new WaitError(`Waited ${timeoutMs} ms in vain for ${typeof what === 'string' ? what : what()}`);
    }
    // The pauses grow, because questions take processor time from the work that they wait for.
    await (pause ? pause() : sleep(Math.min(Math.max(firstPauseMs, waitedMs / 5), longestPauseMs)));
  }
}

/** Repeats assertions until they hold. Rejects with their last failure at the deadline. */
export async function eventually(check: () => unknown, options: WaitOptions = {}): Promise<void> {
  let failure: unknown;
  const holds = async (): Promise<boolean> => {
    try {
      await check();
      return true;
    } catch (error) {
      failure = error;
      return false;
    }
  };
  await until(holds, options).catch((error: unknown) => {
    throw error instanceof WaitError ? failure : error;
  });
}

/**
 * Resolves once the event loop has slept, which it does only if no callback is due and no socket has anything to read.
 * This takes longer on a busy machine, unlike a sleep. It does not wait for timers, files or other processes.
 */
export async function idle(): Promise<void> {
  const idleMs = performance.nodeTiming.idleTime;
  await until(() => performance.nodeTiming.idleTime > idleMs, { what: 'this process to be idle' });
}

/** A handler for `catch`, where a comparison follows that says more than the `WaitError` does. */
export function ignoreTimeout(error: unknown): void {
  if (!(error instanceof WaitError)) throw error;
}

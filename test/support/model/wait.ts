import { setTimeout as sleep } from 'node:timers/promises';

const [pauseFirstMs, pauseMaxMs] = [2, 100];

export class WaitError extends Error {}

/** Asks until the answer is neither false nor undefined. After `timeoutMs`, it rejects with a `WaitError` that names `what`. */
export async function waitFor<T>(
  what: string | (() => string),
  ask: () => T | false | undefined | Promise<T | false | undefined>,
  timeoutMs = 30_000,
): Promise<T> {
  const deadlineMs = performance.now() + timeoutMs;
  for (let pauseMs = pauseFirstMs; ; pauseMs = Math.min(2 * pauseMs, pauseMaxMs)) {
    const isLastTry = performance.now() > deadlineMs;
    const answer = await ask();
    if (answer !== undefined && answer !== false) return answer;
    if (isLastTry) throw new WaitError(`waited ${timeoutMs} ms for ${typeof what === 'string' ? what : what()}`);
    await sleep(pauseMs);
  }
}

/** For `catch`, where a comparison follows that says more than the timeout does. */
export function ignoreTimeout(error: unknown): void {
  if (!(error instanceof WaitError)) throw error;
}

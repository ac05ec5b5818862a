import { setTimeout as sleep } from 'node:timers/promises';

/** The pause before the next question grows with the time waited, because questions take processor time from what they wait for. */
export function pauseAfter(startedAtMs: number, shortestMs: number): Promise<void> {
  return sleep(Math.max(shortestMs, Math.min((performance.now() - startedAtMs) / 10, 150)));
}

/** Asks again and again until there is an answer. Gives up before the test does, so that nothing of it lives on. */
export async function until<T>(
  question: () => T | undefined | Promise<T | undefined>,
  { timeoutMs = 40_000 }: { timeoutMs?: number } = {},
): Promise<T> {
  for (
    const startedAt = performance.now();
    performance.now() - startedAt < timeoutMs;
    await pauseAfter(startedAt, 50)
  ) {
    const answer = await question();
    if (answer !== undefined && answer !== false) return answer;
  }
  throw new Error(`not so within ${timeoutMs} ms: ${question}`);
}

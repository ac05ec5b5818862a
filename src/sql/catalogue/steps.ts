import { setTimeout as sleep } from 'node:timers/promises';

/** Work that waits for PGlite. Each step blocks for a few milliseconds, and other work may run between two steps. */
export type Steps<T> = Generator<void, T, void>;

const pauseMs = 4;

/** Takes steps until the work is done, or `withinMs` have passed. Returns the result if it is done. */
export function takeSteps<T>(steps: Steps<T>, withinMs = Number.POSITIVE_INFINITY): T | undefined {
  const endMs = performance.now() + withinMs;
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    if (performance.now() >= endMs) return undefined;
  }
}

/** Takes the first step at once, and lets the event loop turn before each later one. */
export async function awaitSteps<T>(steps: Steps<T>): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    await sleep(pauseMs);
  }
}

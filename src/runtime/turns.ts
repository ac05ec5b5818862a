const waiting: (() => void)[] = [];

/**
 * Resolves in a later turn of the event loop. Each turn resolves one call only, so that many tasks that work in steps
 * do not add up to one long stall.
 */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(giveTurn);
  });
}

/** Whether a task will take its turn before an immediate that is set now. */
export function isTurnDue(): boolean {
  return waiting.length > 0;
}

function giveTurn(): void {
  waiting.shift()?.();
  // Events that have arrived meanwhile are handled before the next call.
  if (waiting.length > 0) setImmediate(giveTurn);
}

/** How long one task may keep the event loop from others. */
export const turnMs = 5;

/** For a loop over what others have sent: await the function in each round, and long work gives others a turn in between. */
export function paced(): () => Promise<void> | undefined {
  let sinceMs = performance.now();
  return () => {
    if (performance.now() - sinceMs < turnMs) return undefined;
    return nextTurn().then(() => {
      sinceMs = performance.now();
    });
  };
}

import type { Clock } from '../runtime/clock.ts';

/** A timer that fires this late shows that this process was stalled. */
const stalledMs = 100;
const afterStallMsMax = 1_000;

/**
 * Sets a timer, and extends it once if this process was stalled. Returns a function that cancels it. Node.js runs
 * timers before it reads sockets. Without the extension, a node would report a timeout after a stall, although the
 * response has arrived or the request was never sent.
 */
export function afterTimeout(clock: Clock, timeoutMs: number, callback: () => void): () => void {
  const dueMs = clock.monotonicMs() + timeoutMs;
  let cancel = clock.after(timeoutMs, () => {
    if (clock.monotonicMs() - dueMs < stalledMs) callback();
    else cancel = clock.after(Math.min(timeoutMs, afterStallMsMax), callback);
  });
  return () => cancel();
}

// How long a run takes depends on the machine's load. So it has no limit as a whole, and fails only if it stops making
// progress.

const stalledAfterMs = 240_000;
const timers = new Set<NodeJS.Timeout>();

/** Tells that the current run has got a response, or has taken a step. */
export function noteProgress(): void {
  for (const timer of timers) timer.refresh();
}

/** Resolves like `work`, but rejects if the run makes no progress for four minutes. */
export function unlessStalled<T>(work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`The run has made no progress for ${stalledAfterMs} ms.`)),
      stalledAfterMs,
    );
    timers.add(timer);
    work.then(resolve, reject).finally(() => {
      clearTimeout(timer);
      timers.delete(timer);
    });
  });
}

/**
 * Keeps the process alive until the promise settles. The timers of a `Clock` do not, so a command would otherwise end
 * without a word while it waits for a broker and has no connection.
 */
export function keepingAlive<T>(work: Promise<T>): Promise<T> {
  const timer = setInterval(() => {}, 60_000);
  return work.finally(() => clearInterval(timer));
}

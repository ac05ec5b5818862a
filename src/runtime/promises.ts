export interface Deferred<T> {
  readonly promise: Promise<T>;
  resolve(value: T): void;
}

/** Stands in for `Promise.withResolvers`, which Node.js 20 lacks. */
export function deferred<T = void>(): Deferred<T> {
  let resolve!: (value: T) => void;
  const promise = new Promise<T>((given) => {
    resolve = given;
  });
  return { promise, resolve };
}

/**
 * Runs one asynchronous task at a time. A caller of `join` gets the promise of the running task, or starts a new task
 * if none is running.
 */
export class SharedWork {
  /** The promise of the work that is under way, if there is any. */
  running: Promise<void> | undefined;

  join(work: () => Promise<void>): Promise<void> {
    this.running ??= work().finally(() => {
      this.running = undefined;
    });
    return this.running;
  }
}

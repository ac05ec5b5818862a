/**
 * A generator for work that can usually finish synchronously. To wait, it yields a promise, and is resumed with the
 * promise's result or error. It may instead yield a function that starts the asynchronous work. A caller that will not
 * wait (`atOnce`) then avoids starting that work at all.
 */
export type Steps<Result> = Generator<Promise<unknown> | (() => Promise<unknown>), Result, unknown>;

export async function inSteps<Result>(steps: Steps<Result>): Promise<Result> {
  let step = steps.next();
  while (!step.done) {
    step = await (typeof step.value === 'function' ? step.value() : step.value).then(
      (result) => steps.next(result),
      (error: unknown) => steps.throw(error),
    );
  }
  return step.value;
}

/** Runs the steps without waiting. Returns undefined if they would have to wait. */
export function atOnce<Result>(steps: Steps<Result>): Result | undefined {
  const step = steps.next();
  if (step.done) return step.value;
  // Run the `finally` blocks of the steps, which may have to release something.
  steps.return(undefined as never);
  return undefined;
}

/** Waits for a promise inside `Steps`. Use it with `yield*`. */
export function* awaited<T>(begin: () => Promise<T>): Steps<T> {
  return (yield begin) as T;
}

/**
 * Work that usually needs no wait. The generator yields a promise to wait for, and gets its result or error back.
 * It may yield a function instead, which is called only if the work goes on, so that `atOnce` starts nothing that nobody would wait for.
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
  return step.done ? step.value : undefined;
}

/** Waits for a promise inside `Steps`. Use it with `yield*`. */
export function* awaited<T>(begin: () => Promise<T>): Steps<T> {
  return (yield begin) as T;
}

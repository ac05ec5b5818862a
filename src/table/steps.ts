/**
 * Work that mostly needs no wait. It yields what it has to wait for, and gets the result or the error back. A function is called only if the work
 * goes on, so that `atOnce` starts nothing that nobody would wait for.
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

/** undefined: it would have to wait. */
export function atOnce<Result>(steps: Steps<Result>): Result | undefined {
  const step = steps.next();
  return step.done ? step.value : undefined;
}

/** For `yield*`. */
export function* awaited<T>(begin: () => Promise<T>): Steps<T> {
  return (yield begin) as T;
}

import { asError } from '../../runtime/errors.ts';
import type { Written } from './after-append.ts';

/**
 * Receives the outcomes of the writes of one call, possibly before that call returns. `outcome` applies to `count`
 * writes from the index `place` on. Only the writes of a `RecordRun` share an outcome, which then describes the last of
 * them. The callback must not throw, because the partition's queue calls it.
 */
export type OnEnded = (outcome: Written | Error, place: number, count: number) => void;

export function failAll(onEnded: OnEnded, count: number, error: unknown): void {
  const failure = asError(error);
  for (let place = 0; place < count; place += 1) onEnded(failure, place, 1);
}

/** Passes on the outcomes of `count` writes that succeed or fail together. */
export function reportTo(onEnded: OnEnded, count: number, written: Promise<readonly Written[]>): void {
  written.then(
    (all) => {
      for (const [place, each] of all.entries()) onEnded(each, place, 1);
    },
    (error: unknown) => failAll(onEnded, count, error),
  );
}

/** Calls `submit` to start a list of `count` writes that succeed or fail together, and returns their outcomes. */
export function allWritten(count: number, submit: (onEnded: OnEnded) => void): Promise<readonly Written[]> {
  return new Promise((resolve, reject) => {
    const written = new Array<Written>(count);
    let left = count;
    if (count === 0) return resolve(written);
    submit((outcome, place) => {
      if (outcome instanceof Error) return reject(outcome);
      written[place] = outcome;
      left -= 1;
      if (left === 0) resolve(written);
    });
  });
}

import { setTimeout as sleep } from 'node:timers/promises';
import { nextTurn } from './turns.ts';

// Scripts and transactions cannot be cut into steps. Once they have filled a turn of the event loop, all of them rest, and the process
// serves others. One turn would not be enough for that: a new connection or a write takes several.

const busyMsMax = 40;
/** The length of a rest, as a part of the work before it. */
const restPart = 0.1;
/** Work seems to take very long if the process was frozen meanwhile. */
const restMsMax = 100;

/** The work in this turn of the event loop; undefined: there was none. */
let busyMs: number | undefined;
let rest: Promise<void> | undefined;
let lastInLine = Promise.resolve();

export function isResting(): boolean {
  return rest !== undefined;
}

/** Resolves when the caller may begin its work, in the order of the calls. undefined: it may now. */
export function afterRest(): Promise<void> | undefined {
  if (rest === undefined) return undefined;
  // The turn lets the caller before this one do its work, which may begin another rest.
  lastInLine = lastInLine.then(nextTurn).then(() => rest);
  return lastInLine;
}

/** Does the work at once, and counts its time. */
export function asLongWork<Result>(work: () => Result): Result {
  const beganMs = performance.now();
  try {
    return work();
  } finally {
    count(performance.now() - beganMs);
  }
}

/** Like `asLongWork`, but waits for the end of a rest. */
export function whenRested<Result>(work: () => Result): Result | Promise<Result> {
  return afterRest()?.then(() => asLongWork(work)) ?? asLongWork(work);
}

function count(workMs: number): void {
  if (busyMs === undefined) {
    setImmediate(() => {
      busyMs = undefined;
    });
  }
  busyMs = (busyMs ?? 0) + workMs;
  if (busyMs <= busyMsMax) return;
  const latest: Promise<void> = sleep(Math.min(restMsMax, busyMs * restPart))
    .then(nextTurn)
    .then(() => {
      if (rest === latest) rest = undefined;
    });
  rest = latest;
}

import { setTimeout as sleep } from 'node:timers/promises';
import { nextTurn } from './turns.ts';

// Scripts and transactions cannot be cut into steps. Once they have used `busyMsMax` in one turn of the event loop, further ones wait for a short time,
// called a "rest". The process serves other requests meanwhile. A rest lasts several turns, because a new connection or a write needs more than one.

const busyMsMax = 40;
/** The length of a rest, as a fraction of the time that the work before it took. */
const restPart = 0.1;
/** The longest rest. Without a limit, a process that was frozen during its work would rest for very long. */
const restMsMax = 100;
/**
 * After a script that takes this long, further scripts pause for the same time, up to `writesTurnMsMax`, if writes may be in progress. A normal rest is
 * too short for a write, which takes several round trips to Kafka.
 */
const slowScriptMs = 200;
const writesTurnMsMax = 1_000;

/** The time spent on long work in this turn of the event loop, or undefined if there was none. */
let busyMs: number | undefined;
let rest: Promise<void> | undefined;
let lastInLine = Promise.resolve();
/** Until this time, by `performance.now()`, a write may be under way. */
let writesEndMs = 0;
let writesTurn: Promise<void> | undefined;
/** Scripts have a queue of their own, so that writes do not wait behind them. */
let lastScript = Promise.resolve();

/** Records that a write begins, which may take up to `timeoutMs`. */
export function expectWrite(timeoutMs: number): void {
  writesEndMs = Math.max(writesEndMs, performance.now() + timeoutMs);
}

export function isResting(): boolean {
  return rest !== undefined;
}

/** Resolves when the caller may begin its work, in the order of the calls. Returns undefined if it may begin now. */
export function afterRest(): Promise<void> | undefined {
  if (rest === undefined) return undefined;
  // Wait one turn first, so that the previous caller can do its work. That work may begin another rest.
  lastInLine = lastInLine.then(nextTurn).then(() => rest);
  return lastInLine;
}

/** Runs `work` at once, and counts its duration toward the next rest. */
export function asLongWork<Result>(work: () => Result): Result {
  const beganMs = performance.now();
  try {
    return work();
  } finally {
    count(performance.now() - beganMs);
  }
}

/** Runs a read-only script, and counts its duration toward the next rest. It first waits for the end of a rest, and of a pause for writes. */
export function whenRested<Result>(script: () => Result): Result | Promise<Result> {
  if (rest === undefined && afterWrites() === undefined) return runScript(script);
  lastScript = lastScript.then(nextTurn).then(afterRest).then(afterWrites);
  return lastScript.then(() => runScript(script));
}

function afterWrites(): Promise<void> | undefined {
  return writesTurn !== undefined && performance.now() < writesEndMs ? writesTurn : undefined;
}

function runScript<Result>(script: () => Result): Result {
  const beganMs = performance.now();
  try {
    return script();
  } finally {
    const workMs = performance.now() - beganMs;
    count(workMs);
    if (workMs >= slowScriptMs) {
      const latest: Promise<void> = sleep(Math.min(writesTurnMsMax, workMs)).then(() => {
        if (writesTurn === latest) writesTurn = undefined;
      });
      writesTurn = latest;
    }
  }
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

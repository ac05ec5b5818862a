import { setTimeout as sleep } from 'node:timers/promises';
import { nextTurn } from './turns.ts';

// Scripts and transactions cannot be cut into steps. Once they have used `busyMsMax` in one turn of the event loop, further ones wait for a short time,
// called a "rest". The process serves other requests meanwhile. A rest lasts several turns, because a new connection or a write needs more than one.

const busyMsMax = 40;
/** The length of a rest (the pause in which other requests are served), as a fraction of the time that the scripts and transactions before it took. */
const restPart = 0.1;
/**
 * The longest time for which Redis scripts and transactions are held back so that other requests can run. That pause is proportional to how long the preceding
 * ones ran. Without a limit, a process that was frozen in the middle of a script would hold them back for very long afterwards.
 */
const restMsMax = 100;
/**
 * A script that takes this long delays further read-only scripts, so that writes in progress can finish. The delay equals the script's duration, up to
 * `writesTurnMsMax`. The normal pause after long work is too short for a write, which takes several round trips to Kafka.
 */
const slowScriptMs = 200;
const writesTurnMsMax = 1_000;

/** The time spent on long work in this turn of the event loop, or undefined if there was none. */
let busyMs: number | undefined;
let rest: Promise<void> | undefined;
let lastInLine = Promise.resolve();
/**
 * The time at which the latest write to a table times out, by `performance.now()`. The ends of writes are not tracked, so any write is assumed to be in
 * progress until then. Read-only scripts wait for writes only before this time.
 */
let writesEndMs = 0;
let writesTurn: Promise<void> | undefined;
/** Scripts have a queue of their own, so that writes do not wait behind them. */
let lastScript = Promise.resolve();

/**
 * Records that a write to a table begins, and may take up to `timeoutMs`. During that time, each slow read-only Redis script is followed by a pause before the
 * next one. Scripts block the event loop, so a series of slow ones would otherwise keep the write from finishing its round trips to Kafka.
 */
export function expectWrite(timeoutMs: number): void {
  writesEndMs = Math.max(writesEndMs, performance.now() + timeoutMs);
}

export function isResting(): boolean {
  return rest !== undefined;
}

/**
 * Waits for the end of the current rest, the pause in which other requests are served after long work. Callers resume in the order of their calls. Returns
 * undefined if there is no rest.
 */
export function afterRest(): Promise<void> | undefined {
  if (rest === undefined) return undefined;
  // Queue up behind the other callers of this function, so that they resume one at a time, one turn of the event loop apart. The work of the caller in front
  // may start a new pause (`rest`). If so, wait for the end of that pause too.
  lastInLine = lastInLine.then(nextTurn).then(() => rest);
  return lastInLine;
}

/** Runs `work` synchronously, and measures it. If too much such work falls into one turn of the event loop, later scripts and transactions pause briefly. */
export function asLongWork<Result>(work: () => Result): Result {
  const beganMs = performance.now();
  try {
    return work();
  } finally {
    count(performance.now() - beganMs);
  }
}

/**
 * Runs a read-only Redis script without starving other requests. Scripts and transactions block the event loop, so two kinds of pause may delay the script:
 * - a short one, after scripts and transactions have used more than `busyMsMax` in one turn of the event loop;
 * - a longer one, after a read-only script has taken `slowScriptMs` or more, if a write may be in progress.
 */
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

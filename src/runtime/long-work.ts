import { setTimeout as sleep } from 'node:timers/promises';
import { nextTurn } from './turns.ts';

// Scripts and transactions cannot be cut into steps. Once they have used `busyMsMax` in one turn of the event loop, further ones wait for a short time,
// called a "rest". The process serves other requests meanwhile. A rest lasts several turns, because a new connection or a write needs more than one.

const busyMsMax = 40;
/** The length of a rest (the pause in which other requests are served), as a fraction of the time that the scripts and transactions before it took. */
const restPart = 0.1;
/** The longest pause after scripts and transactions. Without a limit, a process that was frozen during such work would pause for very long afterwards. */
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
/** Until this time, by `performance.now()`, a write may be under way. */
let writesEndMs = 0;
let writesTurn: Promise<void> | undefined;
/** Scripts have a queue of their own, so that writes do not wait behind them. */
let lastScript = Promise.resolve();

/** Records that a write begins and may take up to `timeoutMs`. During that time, read-only scripts pause after a slow one, so that the write can finish. */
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
  // Wait one turn of the event loop first, so that the previous caller can do its work. If that work causes another pause, wait for that one too.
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
 * Runs a read-only script without starving other requests. It first waits for any pause that earlier long work has caused, including the longer pause that
 * lets writes finish. The script's own duration may cause the next pause.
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

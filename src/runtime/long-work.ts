import { setTimeout as sleep } from 'node:timers/promises';
import { nextTurn } from './turns.ts';

// Redis scripts and transactions block the event loop while they run. Once they have used this much time in one turn of
// the loop, further ones wait for a short pause, called a *rest*, in which other requests are served. A rest lasts
// several turns, because accepting a connection or finishing a write takes several turns.

const busyMsMax = 40;
/**
 * After Redis scripts and transactions have blocked the event loop for long, further ones pause so that other requests
 * can run. The pause lasts this fraction of the blocked time.
 */
const restPart = 0.1;
/**
 * After Redis scripts and transactions have blocked the event loop, further ones pause in proportion to the blocked
 * time. This is the upper limit of that pause. Without a limit, a process that was suspended in the middle of a script
 * would pause for very long afterwards.
 */
const restMsMax = 100;
/**
 * A script that takes this long delays further read-only scripts, so that writes in progress can finish. The delay
 * equals the script's duration, up to `writesTurnMsMax`. The normal pause after long work is too short for a write,
 * which takes several round trips to Kafka.
 */
const slowScriptMs = 200;
const writesTurnMsMax = 1_000;

/** The time spent on long work in this turn of the event loop, or undefined if there was none. */
let busyMs: number | undefined;
let rest: Promise<void> | undefined;
let lastInLine = Promise.resolve();
/**
 * Until this time, by `performance.now()`, a write to a table may be in progress. It is the latest deadline of any
 * write, because the actual ends of writes are not tracked.
 */
let writesEndMs = 0;
let writesTurn: Promise<void> | undefined;
/** Scripts have a queue of their own, so that writes do not wait behind them. */
let lastScript = Promise.resolve();

/**
 * Records that a write to a table begins, and may take up to `timeoutMs`. During that time, each slow read-only Redis
 * script is followed by a pause before the next one. Scripts block the event loop, so a series of slow ones would
 * otherwise keep the write from finishing its round trips to Kafka.
 */
export function expectWrite(timeoutMs: number): void {
  writesEndMs = Math.max(writesEndMs, performance.now() + timeoutMs);
}

export function isResting(): boolean {
  return rest !== undefined;
}

/**
 * Waits for the end of the current rest, the pause in which other requests are served after long work. Callers resume
 * in the order of their calls. Returns undefined if there is no rest.
 */
export function afterRest(): Promise<void> | undefined {
  if (rest === undefined) return undefined;
  // `rest` is a promise for the end of the pause that follows long Redis scripts. Waiting callers resume one at a time,
  // one turn of the event loop apart. Each checks `rest` again at its turn, because the script of the caller before it
  // may have started another pause.
  lastInLine = lastInLine.then(nextTurn).then(() => rest);
  return lastInLine;
}

/**
 * Runs `work` synchronously, and measures it. If too much such work falls into one turn of the event loop, later
 * scripts and transactions pause briefly.
 */
export function asLongWork<Result>(work: () => Result): Result {
  const beganMs = performance.now();
  try {
    return work();
  } finally {
    count(performance.now() - beganMs);
  }
}

/**
 * Runs a read-only Redis script without starving other requests. Scripts and transactions block the event loop, so the
 * script may first have to wait:
 * - If earlier ones have just blocked the loop for more than `busyMsMax`, it waits briefly, so that other requests are
 *   served.
 * - If an earlier read-only script has taken `slowScriptMs` or more while any client's write may be in progress, it
 *   waits for up to a second. That lets the write finish its round trips to Kafka.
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

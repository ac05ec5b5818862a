import { type Clock, systemClock } from '../../../src/runtime/clock.ts';

/** An idle machine filters about this many bytes of rows in a millisecond. */
const unitsPerMs = 128 * 1024;

/** Returns a `Clock.workMs` that moves only by work, so that load changes no query's path and ends no page. */
export function countedWork(): (units: number) => number {
  let done = 0;
  return (units) => {
    done += units;
    return done / unitsPerMs;
  };
}

/** The system's clock, except that it counts work. */
export function countingClock(): Clock {
  return { ...systemClock, workMs: countedWork() };
}
